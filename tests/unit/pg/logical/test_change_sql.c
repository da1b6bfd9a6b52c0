/* The statement that is made of a changed row, and the changes for which there is none. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <string.h>

#include <cmocka.h>

#include "base/path.h"
#include "pg/logical/change_sql.h"

#define COUNT(all) (sizeof(all) / sizeof(*(all)))

#define OTHER_COLUMNS "a row has other columns"
#define NO_KEY        "it has no key, and rows were updated or deleted"
#define AS_TEXT       "::text collate \"C\" is not distinct from "

/* A column is a letter, and then: '*' it is in the key; 'G' generated; 'I' an identity; '+' added
 * in this window. A table that begins with '!' has REPLICA IDENTITY FULL. */
static json_t *layout_of(const char *table)
{
    struct pfs_path columns = pfs_path("%s", table + (*table == '!'));
    json_t *layout = json_array();

    for (char *rest = columns.s; rest;) {
        const char *column = strsep(&rest, " "), name[] = {*column, '\0'};

        json_array_append_new(
            layout,
            json_pack("[ssssssssssss]", "1", "t", "apply", "", *table == '!' ? "t" : "f", name,
                      name, "int", strchr(column, '*') ? "==" : "", strchr(column, 'G') ? "t" : "f",
                      strchr(column, 'I') ? "t" : "f", strchr(column, '+') ? "t" : "f"));
    }
    return layout;
}

/* The statement, without the frame that counts its rows, and its arguments; or the obstacle. */
static struct pfs_path sql_for(const char *table, const char *row, bool in_window)
{
    static const char before[] = "with changed as (";
    static const char after[] =
        " returning 1) select where 1 / ((select count(*) from changed) = 1)::int = 1";
    static struct pfs_pg_change c;
    struct pfs_path message = pfs_path("table s.t: %s", row), sql = {""}, arguments = {""};
    FILE *sql_f = fmemopen(sql.s, sizeof(sql.s), "w");
    FILE *arguments_f = fmemopen(arguments.s, sizeof(arguments.s), "w");
    json_t *layout = layout_of(table);
    unsigned n_arguments = 0;

    assert_int_equal(pfs_pg_change_from_text(message.s, &c), 0);
    const char *obstacle =
        pfs_pg_change_sql(&c, layout, in_window, sql_f, arguments_f, &n_arguments);

    fclose(sql_f);
    fclose(arguments_f);
    json_decref(layout);
    pfs_pg_change_release(&c);
    if (obstacle)
        return pfs_path("%s", obstacle);
    assert_true(n_arguments == 0 || strstr(sql.s, pfs_path("$%u::", n_arguments).s));
    assert_null(strstr(sql.s, pfs_path("$%u::", n_arguments + 1).s));
    if (c.kind == PFS_PG_CHANGE_INSERT)
        return pfs_path("%s (%s", sql.s, arguments.s);
    const size_t len = strlen(sql.s) - strlen(after);

    assert_memory_equal(sql.s, before, strlen(before));
    assert_string_equal(sql.s + len, after);
    return pfs_path("%.*s (%s", (int)(len - strlen(before)), sql.s + strlen(before), arguments.s);
}

static void expect_all(const char *const (*cases)[3], size_t n, bool in_window)
{
    for (size_t i = 0; i < n; i++)
        assert_string_equal(sql_for(cases[i][0], cases[i][1], in_window).s, cases[i][2]);
}

#define INSERT(columns, values)                                                                    \
    "insert into t (" columns ") overriding system value select " values " where true "

static void test_change_sql__inserts(void **state)
{
    static const char *const cases[][3] = {
        {"a* b", "INSERT: a[i]:1 b[i]:null", INSERT("a,b", "$1::int,$2::int") "('1',NULL"},
        {"a* b c", "INSERT: c[i]:3 a[i]:1 b[i]:2",
         INSERT("a,b,c", "$1::int,$2::int,$3::int") "('1','2','3'"},
        {"a", "INSERT: a[i]:'it''s \\'", INSERT("a", "$1::int") "(E'it''s \\\\'"},
        {"aI", "INSERT: a[i]:1", INSERT("a", "$1::int") "('1'"},
        {"a bG", "INSERT: a[i]:1 b[i]:2", INSERT("a", "$1::int") "('1'"},
        {"a bG", "INSERT: a[i]:1", INSERT("a", "$1::int") "('1'"},
        {"", "INSERT:", "insert into t select where true ("},
        {"", "INSERT: (no-tuple-data)", OTHER_COLUMNS},
        {"a b", "INSERT: a[i]:1", OTHER_COLUMNS},
        {"a", "INSERT: a[i]:1 b[i]:2", OTHER_COLUMNS},
        {"a b", "INSERT: a[i]:1 c[i]:2", OTHER_COLUMNS},
        {"a", "INSERT: a[i]:unchanged-toast-datum", "a value is missing in the stream"},
    };

    (void)state;
    expect_all(cases, COUNT(cases), false);
}

static void test_change_sql__new_columns_appear_in_order(void **state)
{
    static const char *const cases[][3] = {
        {"a b+ c+", "INSERT: a[i]:1", INSERT("a", "$1::int") "('1'"},
        {"a b+ c+", "INSERT: a[i]:1 b[i]:2", INSERT("a,b", "$1::int,$2::int") "('1','2'"},
        {"a+ b+", "INSERT: a[i]:1 b[i]:2", INSERT("a,b", "$1::int,$2::int") "('1','2'"},
        {"a b+", "INSERT: b[i]:2", INSERT("b", "$1::int") "('2'"}, /* a was dropped */
        {"a b+ c+", "INSERT: a[i]:1 c[i]:2", OTHER_COLUMNS},
        {"a b+ c+", "INSERT: a[i]:1 c[i]:2 b[i]:3", OTHER_COLUMNS},
        {"a b+", "INSERT: a[i]:1 z[i]:2", OTHER_COLUMNS},
        {"a* b+", "UPDATE: a[i]:1",
         "update only t set a = $1::int where true and a == $2::int ('1','1'"},
    };

    (void)state;
    expect_all(cases, COUNT(cases), true);
}

static void test_change_sql__rows_are_found_by_their_key(void **state)
{
    static const char *const cases[][3] = {
        {"a* b", "UPDATE: a[i]:1 b[i]:null",
         "update only t set a = $1::int, b = $2::int where true and a == $3::int ('1',NULL,'1'"},
        {"a*", "UPDATE: old-key: a[i]:1 new-tuple: a[i]:2",
         "update only t set a = $1::int where true and a == $2::int ('2','1'"},
        {"a* b cG", "UPDATE: a[i]:1 b[i]:unchanged-toast-datum c[i]:3",
         "update only t set a = $1::int where true and a == $2::int ('1','1'"},
        {"a* b*", "DELETE: a[i]:1 b[i]:2",
         "delete from only t where true and a == $1::int and b == $2::int ('1','2'"},
        {"!a b*", "DELETE: a[i]:1 b[i]:2", "delete from only t where true and b == $1::int ('2'"},
        {"a* b", "UPDATE: a[i]:1", OTHER_COLUMNS},
        /* An identity can't be assigned, so a new one must find no row. */
        {"aI b*", "UPDATE: a[i]:1 b[i]:2",
         "update only t set b = $1::int where true and a = $2::int and b == $3::int ('2','1','2'"},
        {"aI*", "UPDATE: a[i]:1", "an identity column was updated"},
        {"aI*", "DELETE: a[i]:1", "delete from only t where true and a == $1::int ('1'"},
        /* A part of the key is no key. */
        {"a* b*", "DELETE: a[i]:1", NO_KEY},
        {"a* b", "DELETE: a[i]:null b[i]:2", NO_KEY},
        {"a* b", "UPDATE: a[i]:unchanged-toast-datum b[i]:2", NO_KEY},
        {"a*", "DELETE: (no-tuple-data)",
         "rows were deleted, and it has no primary key or REPLICA IDENTITY"},
    };

    (void)state;
    expect_all(cases, COUNT(cases), false);
}

static void test_change_sql__without_a_key_one_equal_row_is_changed(void **state)
{
    static const char *const cases[][3] = {
        {"!a b cG", "DELETE: a[i]:1 c[i]:3",
         "delete from only t where true and ctid = (select ctid from only t where true and "
         "a" AS_TEXT "$1::int::text and b" AS_TEXT "$2::int::text limit 1) ('1',NULL"},
        {"!a", "UPDATE: old-key: a[i]:1 new-tuple: a[i]:2",
         "update only t set a = $1::int where true and ctid = (select ctid from only t where true "
         "and a" AS_TEXT "$2::int::text limit 1) ('2','1'"},
        {"!a", "UPDATE: a[i]:2", NO_KEY},
        {"a", "DELETE: a[i]:1", NO_KEY},
    };

    (void)state;
    expect_all(cases, COUNT(cases), false);
}

static void test_change_sql__rows_for_copy(void **state)
{
    static const char *const cases[][3] = {
        {"a b c", "c[i]:'' a[i]:null b[i]:'\\N\t\r\n\\.'", "\\N\t\\\\N\\t\\r\\n\\\\.\t\n"},
        {"aG b cI", "a[i]:1 b[i]:2 c[i]:3", "2\t3\n"},
        /* These need an INSERT, or can't be applied at all. */
        {"a b+", "a[i]:1", NULL},
        {"a", "a[i]:unchanged-toast-datum", NULL},
        {"aG", "a[i]:1", NULL},
        {"", "", NULL},
    };
    static struct pfs_pg_change c;

    (void)state;
    for (size_t i = 0; i < COUNT(cases); i++) {
        struct pfs_path message = pfs_path("table s.t: INSERT: %s", cases[i][1]), row = {""};
        FILE *f = fmemopen(row.s, sizeof(row.s), "w");
        json_t *layout = layout_of(cases[i][0]);

        assert_int_equal(pfs_pg_change_from_text(message.s, &c), 0);
        assert_int_equal(pfs_pg_change_can_be_copied(&c, layout), cases[i][2] != NULL);
        if (cases[i][2])
            pfs_pg_change_copy_row(&c, layout, f);
        fclose(f);
        assert_string_equal(row.s, cases[i][2] ? cases[i][2] : "");
        json_decref(layout);
        pfs_pg_change_release(&c);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_change_sql__inserts),
        cmocka_unit_test(test_change_sql__new_columns_appear_in_order),
        cmocka_unit_test(test_change_sql__rows_are_found_by_their_key),
        cmocka_unit_test(test_change_sql__without_a_key_one_equal_row_is_changed),
        cmocka_unit_test(test_change_sql__rows_for_copy),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
