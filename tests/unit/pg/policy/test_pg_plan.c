/* The plan of each kind of start, against everything that a copy could take from its original.
 * tests/sh/pg/servers/copy_table.t tries the same with real servers. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <string.h>

#include <cmocka.h>

#include "pg/policy/outage.h"
#include "pg/policy/plan.h"

#define COUNT(all) (sizeof(all) / sizeof(*(all)))

static const struct pfs_pg_needs all_needs[] = {
    {0},
    {.is_delegated = true},
    {.is_relayed = true, .dies_with_parent = true},
    PFS_PG_COMMAND_NEEDS,
    {.is_private = true, .is_confined = true},
    {.fails_over = true, .dies_with_parent = true},
};

static struct pfs_pg_plan plan_of(enum pfs_pg_instance_role role, enum pfs_pg_mode mode,
                                  const struct pfs_pg_needs *needs, struct pfs_pg_plan_facts facts)
{
    return pfs_pg_plan(&(struct pfs_pg_spec){.role = role, .mode = mode}, needs, &facts);
}

/* A standby's links were turned when its branch was made, and it has no slots. */
static void test_pg_plan__a_copy_takes_nothing(void **state)
{
    (void)state;
    for (const struct pfs_pg_needs *n = all_needs; n < all_needs + COUNT(all_needs); n++)
        for (enum pfs_pg_mode mode = 0; mode < PFS_PG_MODES; mode++) {
            const struct pfs_pg_plan plan =
                plan_of(PFS_PG_COPY, mode, n, (struct pfs_pg_plan_facts){0});
            const bool standby = mode == PFS_PG_STANDBY;

            assert_true(plan.apart && !plan.runs_jobs);
            assert_true(standby || (plan.own_links && plan.drops_slots && plan.owns_catalogs));
            assert_true(n->fails_over ||
                        (plan.own_port && plan.listening != PFS_PG_LISTEN_CONFIGURED));
            assert_int_equal(plan.sandbox, n->is_confined || (!standby && !n->fails_over));
        }
}

static void test_pg_plan__an_original_keeps_all(void **state)
{
    const struct pfs_pg_needs needs[] = {{0}, {.is_relayed = true}, {.fails_over = true}};

    (void)state;
    for (const struct pfs_pg_needs *n = needs; n < needs + COUNT(needs); n++)
        for (enum pfs_pg_mode mode = 0; mode < PFS_PG_MODES; mode++) {
            const struct pfs_pg_plan plan =
                plan_of(PFS_PG_ORIGINAL, mode, n, (struct pfs_pg_plan_facts){0});
            const bool standby = mode == PFS_PG_STANDBY;

            assert_false(plan.own_links || plan.detach || plan.sandbox);
            assert_false(plan.drops_slots || plan.apart || plan.sized);
            assert_true(standby || (plan.attach && plan.installs_slots && !plan.own_port));
            assert_int_equal(plan.owns_catalogs, !standby);
            assert_int_equal(plan.listening, PFS_PG_LISTEN_CONFIGURED);
        }
}

static void test_pg_plan__a_follower_changes_nothing_of_its_source(void **state)
{
    const struct pfs_pg_plan plan =
        plan_of(PFS_PG_COPY, PFS_PG_PRIMARY, &(struct pfs_pg_needs){.follows = true},
                (struct pfs_pg_plan_facts){0});

    (void)state;
    assert_true(plan.follows && plan.apart && plan.listening == PFS_PG_LISTEN_PRIVATE);
    assert_false(plan.attach || plan.detach || plan.owns_catalogs);
}

static void test_pg_plan__a_copy_keeps_its_own_slots(void **state)
{
    const struct pfs_pg_plan_facts here = {.ran_as_copy = true, .ran_here = true},
                                   elsewhere = {.ran_as_copy = true};
    const struct pfs_pg_needs user = {0}, fails_over = {.fails_over = true};

    (void)state;
    assert_false(plan_of(PFS_PG_COPY, PFS_PG_PRIMARY, &user, here).drops_slots);
    assert_true(plan_of(PFS_PG_COPY, PFS_PG_PRIMARY, &user, elsewhere).drops_slots);
    assert_false(plan_of(PFS_PG_COPY, PFS_PG_PRIMARY, &fails_over, elsewhere).drops_slots);
}

static void test_pg_plan__a_copy_keeps_only_what_its_caller_names(void **state)
{
    (void)state;
    for (unsigned keeps = 0; keeps < 2 * PFS_PG_KEEPS_SUBSCRIPTIONS; keeps++) {
        const struct pfs_pg_plan plan = plan_of(PFS_PG_COPY, PFS_PG_PRIMARY, all_needs,
                                                (struct pfs_pg_plan_facts){.keeps = keeps});

        assert_true(plan.apart);
        assert_int_equal(plan.runs_jobs, (keeps & PFS_PG_KEEPS_JOBS) != 0);
        assert_int_equal(plan.drops_slots, (keeps & PFS_PG_KEEPS_SLOTS) == 0);
    }
}

static void test_pg_plan__an_unknown_record_is_a_copy_that_is_left_alone(void **state)
{
    static const char *const texts[] = {"", "follower,primary,user", "copy,primary,cron", "copy"};

    (void)state;
    for (size_t i = 0; i < COUNT(texts); i++) {
        struct pfs_pg_spec spec = {0};

        pfs_pg_spec_read(&spec, pfs_path(PFS_PG_SPEC_SETTING "=%s", texts[i]).s);
        assert_int_equal(spec.role, PFS_PG_COPY);
        assert_false(pfs_pg_spec_is_restarted(&spec));
    }
}

/* Spaces separate the arguments. */
static void assert_given(const char *line, const char *wanted)
{
    struct pfs_path text = pfs_path("/bin/postgres %s ", line), got = {""};
    const size_t len = strlen(text.s);
    struct pfs_pg_settings given = {0};
    struct pfs_pg_outage o = {0};
    FILE *f;

    for (char *at = text.s; at < text.s + len; at++)
        *at = *at == ' ' ? '\0' : *at;
    f = fmemopen(text.s, len, "r");
    assert_int_equal(pfs_pg_outage_read(f, &o), 0);
    assert_int_equal(pfs_pg_outage_given(&o, &given), 0);
    for (unsigned i = 0; i < given.n; i++)
        got = pfs_path("%s%s%s", got.s, i ? " " : "", given.all[i]);
    assert_string_equal(got.s, wanted);
    fclose(f);
    pfs_pg_settings_release(&o.settings);
    pfs_pg_settings_release(&given);
}

static void test_pg_plan__a_restart_keeps_what_the_user_has_given(void **state)
{
    (void)state;
    assert_given("-D /d -c archive_mode=off -c pagefs.instance=copy,primary,user -c a=1", "a=1");
    assert_given("-D -e -p 1 -ca=1 --b=-2 -c listen-addresses= -c c=-S", "a=1 b=-2 c=-S");
    assert_given("-e -S 65536 -FiN9", "datestyle=euro work_mem=65536 fsync=off "
                                      "listen_addresses=* max_connections=9");
    assert_given("-lk /tmp -fs -t planner -T",
                 "ssl=on unix_socket_directories=/tmp enable_seqscan=off log_planner_stats=on");
    assert_given("-d 2", "log_connections=on log_disconnections=on log_statement=all "
                         "log_min_messages=debug2");
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_pg_plan__a_copy_takes_nothing),
        cmocka_unit_test(test_pg_plan__an_original_keeps_all),
        cmocka_unit_test(test_pg_plan__a_follower_changes_nothing_of_its_source),
        cmocka_unit_test(test_pg_plan__a_copy_keeps_its_own_slots),
        cmocka_unit_test(test_pg_plan__a_copy_keeps_only_what_its_caller_names),
        cmocka_unit_test(test_pg_plan__an_unknown_record_is_a_copy_that_is_left_alone),
        cmocka_unit_test(test_pg_plan__a_restart_keeps_what_the_user_has_given),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
