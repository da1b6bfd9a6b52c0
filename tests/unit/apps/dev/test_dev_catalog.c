/* The branches of a project: their names, their kinds, and which one has a past moment. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <string.h>

#include <cmocka.h>

#include "apps/dev/dev_catalog.h"
#include "apps/dev/dev_names.h"
#include "base/json.h"

static void test_dev_catalog__each_name_has_its_own_branch(void **state)
{
    static const char *const cases[][2] = {
        {"v1.2-fix", "v1.2-fix"}, {"fix/login", "fix%2Flogin"}, {"fix%2Flogin", "fix%252Flogin"},
        {"a@b:c", "a%40b%3Ac"},   {"imported", "%69mported"},   {"caf\xe9", "caf%E9"},
    };
    const struct pfs_path shortened = pfs_dev_branch_of(pfs_path("a/%0300d", 1).s);

    (void)state;
    for (size_t i = 0; i < sizeof(cases) / sizeof(*cases); i++) {
        assert_string_equal(pfs_dev_branch_of(cases[i][0]).s, cases[i][1]);
        assert_string_equal(pfs_dev_name_of(cases[i][1]).s, cases[i][0]);
    }
    assert_string_not_equal(pfs_dev_branch_of(pfs_path("a/%0300d", 2).s).s, shortened.s);
    assert_string_equal(pfs_dev_branch_of(pfs_dev_name_of(shortened.s).s).s, shortened.s);
}

static int decode(json_t *branch, struct pfs_dev_catalog *c)
{
    json_t *reply = json_pack("{s:[O]}", "branches", branch);
    const int err = pfs_dev_catalog_decode(reply, c);

    json_decref(reply);
    return err;
}

static void test_dev_catalog__a_reply_needs_every_field(void **state)
{
    json_t *branch = json_pack("{s:s, s:i, s:i, s:n, s:i, s:s, s:i, s:i, s:i, s:b, s:s, s:[s]}",
                               "name", "imported", "id", 1, "line_id", 1, "parent", "parent_id", 0,
                               "fork", "0/0", "created_ns", 5, "expires_ns", 0, "port", 0,
                               "default", true, "purpose", "new", "snapshots", "imported~last");
    struct pfs_dev_catalog c;
    const json_t *unused;
    const char *key;

    (void)state;
    assert_int_equal(decode(branch, &c), 0);
    assert_int_equal(c.branches[0].purpose, PFS_PURPOSES);
    assert_string_equal(pfs_dev_import_point(&c), "imported~last");
    pfs_dev_catalog_release(&c);
    json_object_foreach(branch, key, unused) {
        json_t *incomplete = json_copy(branch);

        json_object_del(incomplete, key);
        assert_int_equal(decode(incomplete, &c), PFS_EINVAL);
        assert_non_null(strstr(pfs_err_message(), key));
        json_decref(incomplete);
    }
    json_decref(branch);
}

static void test_dev_catalog__tells_databases_from_other_branches(void **state)
{
    static const struct {
        struct pfs_dev_branch branch;
        bool is_database, is_retired; /* at the time 10 */
    } cases[] = {
        {{.name = "main"}, true, false},
        {{.name = "~mine"}, true, false},
        {{.name = "imported", .is_default = true}, false, false},
        {{.name = "diff", .purpose = PFS_FOR_SCRATCH}, false, false},
        {{.name = "kept", .purpose = PFS_FOR_KEPT, .expires_ns = 11}, false, false},
        {{.name = "expired", .purpose = PFS_FOR_KEPT, .expires_ns = 10}, false, true},
        {{.name = "~7", .expires_ns = 11}, false, true},
    };

    (void)state;
    for (size_t i = 0; i < sizeof(cases) / sizeof(*cases); i++)
        if (pfs_dev_is_database(&cases[i].branch) != cases[i].is_database ||
            pfs_dev_is_retired(&cases[i].branch, 10) != cases[i].is_retired)
            fail_msg("%s", cases[i].branch.name);
}

/* main was reset at 20, 30 and 40. Its branch from 20 to 30 was deleted, and the last reset wasn't
 * recorded. The first branch of demo was deleted. */
static void test_dev_catalog__a_moment_is_in_one_branch_or_none(void **state)
{
    enum { MAIN = 2, FIX = 6, DEMO = 7 };
    struct pfs_dev_branch branches[] = {
        {.name = "imported", .id = 1, .line_id = 1, .created_ns = 1},
        {.name = "first", .id = 2, .line_id = MAIN, .parent_id = 1, .created_ns = 10},
        {.name = "third", .id = 4, .line_id = MAIN, .parent_id = 1, .created_ns = 30},
        {.name = "main", .id = 5, .line_id = MAIN, .parent_id = 1, .created_ns = 40},
        {.name = "fix", .id = 6, .line_id = FIX, .parent_id = 5, .created_ns = 50},
        {.name = "demo", .id = 8, .line_id = DEMO, .parent_id = 1, .created_ns = 70},
    };
    static const struct {
        uint64_t line_id, time_ns;
        const char *branch;
    } cases[] = {
        {MAIN, 9, "first"},  {MAIN, 10, "first"}, {MAIN, 19, "first"}, {MAIN, 20, ""},
        {MAIN, 39, "third"}, {MAIN, 40, "main"},  {FIX, 45, "fix"},    {FIX, 35, "third"},
        {FIX, 25, ""},       {DEMO, 65, ""},
    };
    const struct pfs_dev_catalog c = {.branches = branches,
                                      .n_branches = sizeof(branches) / sizeof(*branches)};
    struct pfs_dev_reset reset = {.branch_id = 2, .time_ns = 20};
    struct pfs_dev_record record = {.line_id = MAIN, .resets = &reset, .n_resets = 1};
    const struct pfs_dev_state project = {.records = &record};

    (void)state;
    for (size_t i = 0; i < sizeof(cases) / sizeof(*cases); i++) {
        const struct pfs_dev_branch *b =
            pfs_dev_branch_at(&c, &project, cases[i].line_id, cases[i].time_ns);

        if (strcmp(b ? b->name : "", cases[i].branch) != 0)
            fail_msg("case %zu", i);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_dev_catalog__each_name_has_its_own_branch),
        cmocka_unit_test(test_dev_catalog__a_reply_needs_every_field),
        cmocka_unit_test(test_dev_catalog__tells_databases_from_other_branches),
        cmocka_unit_test(test_dev_catalog__a_moment_is_in_one_branch_or_none),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
