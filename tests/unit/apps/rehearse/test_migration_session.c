/* A migration's connection, with scripted peers and without an observer: who gets in, and which of
 * the server's answers reach the client. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <unistd.h>

#include <cmocka.h>

#include "apps/rehearse/migration_session.h"

#define SEND(fd, text) assert_int_equal(write(fd, text, sizeof(text) - 1), sizeof(text) - 1)

#define STARTUP   "\0\0\0\x10\0\3\0\0user\0a\0\0"
#define PREPARED  "1\0\0\0\0042\0\0\0\4" /* ParseComplete and BindComplete */
#define CLOSED    "3\0\0\0\0043\0\0\0\4" /* CloseComplete, twice */
#define ROW       "D\0\0\0\13\0\1\0\0\0\1x"
#define NOTICE    "N\0\0\0\5\0"
#define ERROR     "E\0\0\0\5\0"
#define PARAMETER "S\0\0\0\10a\0b\0"
#define COMPLETE  "C\0\0\0\7DO\0"
#define SUSPENDED "s\0\0\0\4"
#define READY     "Z\0\0\0\5I"

static const struct pfs_rehearsal_config config;
static struct pfs_rehearsal r;
static struct pfs_migration_client c;
static struct pfs_migration_session s;
static int client[2]; /* the test writes to the second */

/* Each write arrives as one read. With is_ending, nothing waits for more than the script has. The
 * connection string is invalid, so a login with the right password connects nowhere. */
static int set_up(void **state)
{
    (void)state;
    assert_int_equal(socketpair(AF_UNIX, SOCK_SEQPACKET | SOCK_NONBLOCK, 0, client), 0);
    r = (struct pfs_rehearsal){
        .config = &config, .conninfo = {"invalid=1"}, .password = {"abc"}, .is_ending = true};
    pthread_mutex_init(&r.mu, NULL);
    c = (struct pfs_migration_client){.r = &r};
    s = (struct pfs_migration_session){.r = &r, .link = &c.link};
    pfs_pg_link_init(&c.link, client[0]);
    return 0;
}

static int tear_down(void **state)
{
    (void)state;
    close(client[0]);
    close(client[1]);
    pfs_pg_link_release(&c.link);
    pfs_rehearsal_facts_release(&r.facts);
    return pthread_mutex_destroy(&r.mu);
}

static void expect_refusal(const char *sqlstate)
{
    const struct pfs_conn_buf *out = &c.link.client.queue;

    assert_false(pfs_migration_log_in(&c));
    assert_non_null(memmem(out->data, out->end, sqlstate, strlen(sqlstate)));
}

static void test_migration_session__checks_the_password(void **state)
{
    (void)state;
    SEND(client[1], STARTUP);
    SEND(client[1], "p\0\0\0\10abd\0");
    expect_refusal(PFS_SQLSTATE_INVALID_PASSWORD);
    SEND(client[1], STARTUP);
    SEND(client[1], "p\0\0\0\10abc\0");
    expect_refusal(PFS_SQLSTATE_CONNECTION_REJECTED);
}

static void test_migration_session__keeps_little_before_a_login(void **state)
{
    static const char filler[8000];

    (void)state;
    SEND(client[1], STARTUP);
    SEND(client[1], "p\1\0\0\0");
    for (int i = 0; i < 4; i++)
        SEND(client[1], filler);
    assert_false(pfs_migration_log_in(&c));
    assert_in_range(pfs_conn_buf_len(&c.link.client.inbox), 1, 3 * sizeof(filler));
}

#define ANSWER(text) assert_true(pfs_conn_buf_put(&c.link.server.inbox, text, sizeof(text) - 1))
#define EXPECT(text) expect_forwarded(text, sizeof(text) - 1)

static void expect_forwarded(const char *bytes, size_t len)
{
    assert_false(s.is_over);
    assert_int_equal(pfs_conn_buf_len(&c.link.server.inbox), 0);
    assert_int_equal(pfs_pg_end_queued(&c.link.client), len);
    assert_memory_equal(c.link.client.queue.data, bytes, len);
}

static void test_migration_session__hides_our_query(void **state)
{
    char *answer;

    (void)state;
    ANSWER(CLOSED PREPARED NOTICE ROW PARAMETER COMPLETE CLOSED);
    answer = pfs_migration_ask(&s, "select", false);
    assert_string_equal(answer, "x");
    assert_null(r.facts.incomplete);
    EXPECT(PARAMETER);
    free(answer);
}

static void test_migration_session__gives_up_if_our_query_fails(void **state)
{
    (void)state;
    ANSWER(CLOSED ERROR READY);
    assert_null(pfs_migration_ask(&s, "select", true));
    assert_non_null(r.facts.incomplete);
    EXPECT(ERROR);
}

static void test_migration_session__holds_back_the_success_of_a_query(void **state)
{
    (void)state;
    ANSWER(PREPARED NOTICE ROW COMPLETE READY);
    pfs_migration_await_ready(&s, PFS_FROM_SPLIT_QUERY);
    assert_string_equal(s.tag, "DO");
    EXPECT(NOTICE ROW);
}

static void test_migration_session__stops_at_a_suspended_portal(void **state)
{
    (void)state;
    ANSWER(PREPARED ROW SUSPENDED);
    pfs_migration_await_executed(&s, PFS_FROM_CLIENT);
    EXPECT(PREPARED ROW SUSPENDED);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup_teardown(test_migration_session__checks_the_password, set_up,
                                        tear_down),
        cmocka_unit_test_setup_teardown(test_migration_session__keeps_little_before_a_login, set_up,
                                        tear_down),
        cmocka_unit_test_setup_teardown(test_migration_session__hides_our_query, set_up, tear_down),
        cmocka_unit_test_setup_teardown(test_migration_session__gives_up_if_our_query_fails, set_up,
                                        tear_down),
        cmocka_unit_test_setup_teardown(test_migration_session__holds_back_the_success_of_a_query,
                                        set_up, tear_down),
        cmocka_unit_test_setup_teardown(test_migration_session__stops_at_a_suspended_portal, set_up,
                                        tear_down),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
