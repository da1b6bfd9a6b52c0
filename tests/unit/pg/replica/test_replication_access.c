/* Which rules of a pg_hba.conf keep pagefs ha from adding its own, or from listening. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "pg/replica/replication_access.h"

#define OF_INITDB                                                                                  \
    "# host replication all 10.0.0.0/8 trust\n\n"                                                  \
    "local all all peer\nhost all all 127.0.0.1/32 trust\nhost all all ::1/128 trust\n"            \
    "local replication all peer\nhost\treplication all 127.0.0.1/32 md5 # pagefs_replicator\r\n"

static void test_replication_access__in_doubt_rules_are_the_users(void **state)
{
    static const struct {
        const char *line;
        struct pfs_pg_rules rules;
    } cases[] = {
        {"", {0}},
        {"host a, b all localhost trust", {0}},
        {PFS_REPLICATION_RULE, {.has_ours = true}},
        {"hostssl replication pagefs_replicator 10.0.0.0/8 scram-sha-256", {.has_ours = true}},
        {"host all all all trust", {.any = true}},
        {"host all all 127.0.0.1.example trust", {.any = true}},
        {"host all a, localhost all trust", {.any = true}},
        {"host replication all 10.0.0.0/8 trust", {.any = true, .replication = true}},
        {"hostssl all,replication r samenet cert", {.any = true, .replication = true}},
        {"host @databases all all md5", {.any = true, .replication = true}},
        {"host \\\n replication all all md5", {.any = true, .replication = true}},
        {"include_dir rules.d", {.any = true, .replication = true}},
    };

    (void)state;
    for (size_t i = 0; i < sizeof(cases) / sizeof(*cases); i++) {
        struct pfs_path text = pfs_path(OF_INITDB "%s", cases[i].line);
        const struct pfs_pg_rules got = pfs_pg_rules_judge(text.s), *want = &cases[i].rules;

        if (got.has_ours != want->has_ours || got.replication != want->replication ||
            got.any != want->any)
            fail_msg("%s", cases[i].line);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_replication_access__in_doubt_rules_are_the_users),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
