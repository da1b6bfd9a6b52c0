#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "pg/history/changed_pages.h"
#include "tests/lib/pg/pg_cluster.h"

static void expect_whole_tables(const struct pg_cluster *x, const char *file, const char *text)
{
    struct pfs_pg_side sides[2] = {{.cluster = x->c}, {.cluster = x->c}};
    struct pfs_pg_changed_pages pages;

    pg_cluster_put(&x->c, file, text);
    assert_int_equal(pfs_pg_changed_pages_find(sides, &pages), 0);
    assert_true(pfs_pg_changed_pages_of(&pages, "base/5/16384")->all);
    pfs_pg_changed_pages_release(&pages);
}

/* Its pg_xact may have another layout. */
static void test_changed_pages__an_unknown_version_is_compared_whole(void **state)
{
    expect_whole_tables(*state, "PG_VERSION", "99\n");
}

static void test_changed_pages__so_is_an_unreadable_control_file(void **state)
{
    expect_whole_tables(*state, "global/pg_control", "another format");
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup_teardown(test_changed_pages__an_unknown_version_is_compared_whole,
                                        pg_cluster_setup, pg_cluster_teardown),
        cmocka_unit_test_setup_teardown(test_changed_pages__so_is_an_unreadable_control_file,
                                        pg_cluster_setup, pg_cluster_teardown),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
