/* Which changes of a schema belong to a later commit. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "apps/dev/early_migration.h"
#include "base/clock.h"

#define S PFS_NS_PER_S

static void test_early_migration__is_the_first_run_that_the_diff_names(void **state)
{
    static struct pfs_schema_change items[] = {
        {10 * S, "users", false, true},          {10 * S, "orders", false, true},
        {11 * S, "line_items", false, true},     {20 * S, "shop_categories", false, true},
        {20 * S, "categories_pkey", true, true}, {20 * S, "categories_id_seq", true, true},
        {30 * S, "orders", false, false},        {40 * S, "orders_by_day", true, true},
    };
    static const struct {
        char *line;
        uint64_t before_s;
        char *earlier;
    } cases[] = {
        {"+Notes on borders, and on the username", 0, ""},
        {"+class Category(models.Model):", 19, ""},
        {"+ALTER TABLE ORDERS ADD note text;", 29, ""},
        {" model Order { lines LineItem[] }", 9, ""},
        {"+create index orders_by_day", 29, ""},
        {"+drop index by_day", 39, ""},
        {"+Category.all", 0, "+create table shop_categories"},
        {"+alter table orders", 29, "+select from orders"},
    };
    const struct pfs_schema_changes changes = {items, sizeof(items) / sizeof(*items)};

    (void)state;
    for (size_t i = 0; i < sizeof(cases) / sizeof(*cases); i++) {
        const struct pfs_commit_diffs diffs = {{(char *[]){cases[i].earlier}, 1},
                                               {(char *[]){cases[i].line}, 1}};

        if (pfs_before_early_migration(&changes, &diffs) != cases[i].before_s * S)
            fail_msg("%s", cases[i].line);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_early_migration__is_the_first_run_that_the_diff_names),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
