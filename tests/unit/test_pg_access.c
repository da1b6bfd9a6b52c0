/* Who calls a server on request, what its processes do, and the rules for users with a grant. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <unistd.h>

#include <cmocka.h>

#include "pg/server/activity.h"
#include "pg/server/hba_rules.h"
#include "pg/server/proxy.h"

#define CALLER(bytes) pfs_pg_caller_of((const unsigned char *)(bytes), sizeof(bytes) - 1)

static void test_pg_access__callers(void **state)
{
    (void)state;
    assert_int_equal(CALLER("\0\0\0\x29\0\3\0\0"), PFS_PG_CALLER_CLIENT);
    assert_int_equal(CALLER("\0\0\0\x08\x04\xd2\x16\x2f"), PFS_PG_CALLER_CLIENT);
    assert_int_equal(CALLER("\0\0\0\x08\x04\xd2\x16\x30"), PFS_PG_CALLER_CLIENT);
    assert_int_equal(CALLER("\x16\3\1\0\x0d..\012postgresql"), PFS_PG_CALLER_CLIENT);
    assert_int_equal(CALLER("\0\0\0\x10\x04\xd2\x16\x2e"), PFS_PG_CALLER_CANCEL);
    assert_int_equal(CALLER("\0\0\0\x29\0"), PFS_PG_CALLER_UNKNOWN);
    assert_int_equal(CALLER("\x16\3\1\0\x0d..\012post"), PFS_PG_CALLER_UNKNOWN);
    assert_int_equal(CALLER("\x16\3\1\0\x0b..\010http/1.1"), PFS_PG_CALLER_STRANGER);
    assert_int_equal(CALLER("G"), PFS_PG_CALLER_STRANGER);
    assert_int_equal(CALLER("\0\0\0\0\0\0\0\0"), PFS_PG_CALLER_STRANGER);
}

static void test_pg_access__titles(void **state)
{
    static const struct {
        const char *title;
        enum pfs_pg_process kind;
    } all[] = {
        {"postgres: app shop [local] idle", PFS_PG_PROCESS_IDLE},
        {"postgres: 15/main: app shop ::1(4711) idle", PFS_PG_PROCESS_IDLE},
        {"postgres: app shop [local] idle in transaction", PFS_PG_PROCESS_BUSY},
        {"postgres: archiver shop [local] COPY", PFS_PG_PROCESS_BUSY},
        {"postgres: walsender rep 127.0.0.1(4711) streaming 0/3000148", PFS_PG_PROCESS_BUSY},
        {"postgres: 15/main: autovacuum worker shop", PFS_PG_PROCESS_WORK},
        {"/usr/lib/postgresql/15/bin/postgres", PFS_PG_PROCESS_WORK},
        {"postgres: 15/main: checkpointer", PFS_PG_PROCESS_SERVICE},
        {"postgres: pg_cron launcher", PFS_PG_PROCESS_OTHER},
    };

    (void)state;
    for (size_t i = 0; i < sizeof(all) / sizeof(*all); i++)
        assert_int_equal(pfs_pg_process_of(all[i].title), all[i].kind);
}

/* A file in /proc/self/fd. */
static int file_with(const char *text)
{
    const int fd = memfd_create("rules", MFD_CLOEXEC);

    assert_int_equal(write(fd, text, strlen(text)), strlen(text));
    return fd;
}

static void becomes(const char *rules, bool loopback_only, bool adds_logins, const char *expected)
{
    json_t *peers = json_pack("[s, s]", "ann", "a\" trust");
    struct pfs_pg_hba_rewrite h = {.peers = peers, .loopback_only = loopback_only};
    const int fd = file_with(rules);

    assert_int_equal(pfs_pg_hba_rewrite(pfs_path("/proc/self/fd/%d", fd).s, &h), 0);
    assert_int_equal(h.adds_logins, adds_logins);
    assert_string_equal(strchr(h.text, '\n') + 1, expected);
    free(h.text);
    json_decref(peers);
    close(fd);
}

static void test_pg_access__only_passwords_are_added(void **state)
{
    const int included = file_with("host all all ::1/128 md5");

    (void)state;
    becomes("local all all peer # \\\nlocal all all trust\n"
            "host all all 127.0.0.1/32 trust\n"
            "hostssl all boss all md5 clientcert=verify-ca\n"
            "host \"a #\", b  @apps \\\n 10.0.0.0 255.0.0.0 md5\n",
            false, true,
            "local all \"ann\" peer\n"
            "local all boss reject\n"
            "local \"a #\",b @\"/proc/self/fd/\"apps md5\n"
            "local all all peer\n"
            "host all all 127.0.0.1/32 trust\n"
            "hostssl all boss all md5 clientcert=verify-ca\n"
            "host \"a #\",b @\"/proc/self/fd/\"apps 10.0.0.0 255.0.0.0 md5\n");
    becomes("host all all 10.0.0.0/8 md5\n", true, false, "host all all 10.0.0.0/8 md5\n");
    becomes("local all all reject\nhost all all all md5\n", false, false,
            "local all all reject\nhost all all all md5\n");
    becomes(pfs_path("include_if_exists none\ninclude \"%d\"\n", included).s, true, true,
            "host all all ::1/128 md5\nlocal all all md5\n");
    close(included);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_pg_access__callers),
        cmocka_unit_test(test_pg_access__titles),
        cmocka_unit_test(test_pg_access__only_passwords_are_added),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
