/* What a server's processes do, and the rules for users with a grant. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <unistd.h>

#include <cmocka.h>

#include "pg/policy/grant_login.h"
#include "pg/wake/activity.h"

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
        {"postgres: pg_cron launcher", PFS_PG_PROCESS_SERVICE},
        {"postgres: pg_cron worker", PFS_PG_PROCESS_OTHER},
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

static bool want_passwords(const char *rules)
{
    const struct pfs_pg_cluster c = {.data = "/", .uid = getuid(), .gid = getgid()};
    const int fd = file_with(rules);
    const bool result = pfs_pg_rules_want_passwords(&c, pfs_path("/proc/self/fd/%d", fd).s);

    close(fd);
    return result;
}

#define MD5 "host all all ::1/128 md5\n"

static void test_pg_access__tcp_needs_passwords(void **state)
{
    const int md5 = file_with(MD5), trust = file_with("host all all all trust");

    (void)state;
    assert_true(want_passwords("local all all trust\n# host all all all trust\n" MD5));
    assert_true(want_passwords("host a, b @apps \\\r\n 10.0.0.0 255.0.0.0 scram-sha-256"));
    assert_true(want_passwords(pfs_path("include_if_exists none\ninclude \"%d\"\n", md5).s));
    assert_false(want_passwords(""));
    assert_false(want_passwords("local all all md5\nhost all all all reject\n"));
    assert_false(want_passwords(MD5 "hostssl \"a #\" all 10.0.0.0/8 \"trust\"\n"));
    assert_false(want_passwords(MD5 "host all all all id\\\nent map=x\n"));
    assert_false(want_passwords(MD5 "# \\\nhost all all all trust\n"));
    assert_false(want_passwords(MD5 "host all all all @method\n"));
    assert_false(want_passwords(MD5 "include none\n"));
    assert_false(want_passwords(pfs_path(MD5 "include %d\n", trust).s));
    close(md5);
    close(trust);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_pg_access__titles),
        cmocka_unit_test(test_pg_access__tcp_needs_passwords),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
