/* Splitting scripts into statements, and refusing what isn't one. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <string.h>

#include <cmocka.h>

#include "pg/import/dump.h"

/* A beginning, and then a text over and over. */
struct endless {
    const char *head, *body;
    size_t body_len, at;
};

#define READ_BYTES_MAX (2 << 20)

static ssize_t read_endless(void *cookie, char *buf, size_t size)
{
    struct endless *e = cookie;
    const size_t head_len = strlen(e->head);

    if (e->at > READ_BYTES_MAX)
        return 0;
    for (size_t i = 0; i < size; i++, e->at++)
        buf[i] =
            (char)(e->at < head_len ? e->head[e->at] : e->body[(e->at - head_len) % e->body_len]);
    return (ssize_t)size;
}

/* Returns how the script ends. */
static int read_all(struct endless *e, size_t *n_tokens)
{
    FILE *f = fopencookie(e, "r", (cookie_io_functions_t){.read = read_endless});
    struct pfs_dump_script s;
    int err;

    pfs_dump_script_init(&s, f);
    while ((err = pfs_dump_next(&s)) == 1)
        continue;
    *n_tokens = s.n_tokens;
    pfs_dump_script_release(&s);
    fclose(f);
    return err;
}

static void test_dump_script__wrong_files_are_refused_early(void **state)
{
    static const struct {
        const char *head, *body, *message;
    } files[] = {
        {"", "", "isn't text"},
        {"CREATE TABLE t ();\nCOPY t FROM stdin;\n1\n", "", "line 4 isn't text"},
        {"", "1,2,3\n", "isn't a dump of Postgres"},
        {"comment,id\n", "a,2\n", "isn't a dump of Postgres"},
        {"id;name\n", "1;a\n", "isn't a dump of Postgres"},
        {"", "{\"a\": [1, 2]}, ", "isn't a dump of Postgres"},
        {"SET a = 1;\n", "1,2,3\n", "line 2 isn't SQL"},
        {"-- MySQL dump 10.13\n", "INSERT INTO `t` VALUES (1);\n", "MySQL"},
    };
    size_t n_tokens;

    (void)state;
    for (size_t i = 0; i < sizeof(files) / sizeof(*files); i++) {
        const char *body = files[i].body;
        struct endless e = {files[i].head, body, *body ? strlen(body) : 1, 0};

        assert_int_equal(read_all(&e, &n_tokens), PFS_EINVAL);
        assert_non_null(strstr(pfs_err_message(), files[i].message));
        assert_true(e.at < READ_BYTES_MAX);
    }
}

static void test_dump_script__a_long_statement_keeps_few_tokens(void **state)
{
    struct endless e = {"insert into t values ", "(1),", 4, 0};
    size_t n_tokens;

    (void)state;
    assert_int_equal(read_all(&e, &n_tokens), PFS_EINVAL);
    assert_non_null(strstr(pfs_err_message(), "cut short"));
    assert_true(e.at > READ_BYTES_MAX);
    assert_true(n_tokens < READ_BYTES_MAX / 4);
}

/* The first word of each statement, and the file that it names. */
static struct pfs_path outline(const char *text)
{
    struct pfs_path copy = pfs_path("%s", text), out = {""};
    FILE *f = fmemopen(copy.s, strlen(text), "r");
    struct pfs_dump_script s;
    int err;

    pfs_dump_script_init(&s, f);
    while ((err = pfs_dump_next(&s)) == 1)
        out = pfs_path("%s%s(%s)", out.s, pfs_dump_value(&s, pfs_dump_has(&s, 0, "\\")).s,
                       pfs_dump_named_by(&s).path.s);
    assert_int_equal(err, 0);
    pfs_dump_script_release(&s);
    fclose(f);
    return out;
}

static void test_dump_script__commands_of_psql(void **state)
{
    static const char *const scripts[][2] = {
        {"\\echo a; it's $$\nselect 1;", "echo()select()"},
        {"\\c shop -- why\nselect 1;", "c()select()"},
        {"select 1 as a \\gset\n\\ir ../A-1.sql", "select()gset()ir(../A-1.sql)"},
        {"\\i 'it''s here.sql';\r\n\\include b.sql;\r\n", "i(it's here.sql)include(b.sql)"},
        {"\\copy t (a) from t.csv csv delimiter ';'\n", "copy(t.csv)"},
        {"\\copy (select * from t) to t.csv\n", "copy()"},
        {"\\copy t from stdin\nO'Neil\n\\.\nselect 1;", "copy()select()"},
    };

    (void)state;
    for (size_t i = 0; i < sizeof(scripts) / sizeof(*scripts); i++)
        assert_string_equal(outline(scripts[i][0]).s, scripts[i][1]);
}

static void test_dump_script__tokens_span_lines(void **state)
{
    static const char *const scripts[][2] = {
        {"/* a;\n/* b; */\nc; */ select 'd;\ne;', \"f;\ng\"; end;", "select()end()"},
        {"do $a$\n$$;\nb; $a$; end;", "do()end()"},
        {"set standard_conforming_strings = off;\nselect '\n\\'; a'; end;", "set()select()end()"},
    };

    (void)state;
    for (size_t i = 0; i < sizeof(scripts) / sizeof(*scripts); i++)
        assert_string_equal(outline(scripts[i][0]).s, scripts[i][1]);
}

#define BEGINS "-- PostgreSQL database dump\n"
#define ENDS   "-- PostgreSQL database dump complete\n"
#define ROWS   "COPY t FROM stdin;\n1\n\\.\n"

static void test_dump_script__whole_or_cut_short(void **state)
{
    static const char *const scripts[][2] = {
        {BEGINS ROWS ENDS, NULL},
        {BEGINS ROWS BEGINS ROWS ENDS "ANALYZE;", NULL},
        {"BEGIN;\n" BEGINS ROWS "COMMIT;\nANALYZE;", NULL},
        {"COPY t FROM stdin;\n1\n\\. \t\r\n", NULL},
        {BEGINS ROWS, "dump complete"},
        {"CREATE ROLE r;\n" BEGINS ROWS, "begins at line 2"},
        {BEGINS ROWS ENDS BEGINS ROWS, "begins at line 6"},
        {ENDS BEGINS ROWS, "cut short"},
        {BEGINS "BEGIN;\nSELECT 1;\nCOMMIT;\n", "cut short"},
        {"BEGIN;\nCOMMIT;\n" BEGINS "COMMIT;\n", "cut short"},
        {"-- PostgreSQL database cluster dump\n" BEGINS ROWS ENDS, "cut short at line 6"},
        {BEGINS "\\restrict a\n" ROWS BEGINS ENDS, "cut short at line 7"},
        {"COPY t FROM stdin (FORMAT csv);\n\\. \n", "the rows of the COPY at line 1"},
        {ROWS "ANALYZE", "line 4 doesn't end with a semicolon"},
    };

    (void)state;
    for (size_t i = 0; i < sizeof(scripts) / sizeof(*scripts); i++) {
        struct pfs_path text = pfs_path("%s", scripts[i][0]);
        FILE *f = fmemopen(text.s, strlen(text.s), "r");
        struct pfs_dump_script s;
        int err;

        pfs_dump_script_init(&s, f);
        while ((err = pfs_dump_next(&s)) == 1)
            continue;
        assert_int_equal(err, scripts[i][1] ? PFS_EINVAL : 0);
        if (err)
            assert_non_null(strstr(pfs_err_message(), scripts[i][1]));
        pfs_dump_script_release(&s);
        fclose(f);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_dump_script__wrong_files_are_refused_early),
        cmocka_unit_test(test_dump_script__a_long_statement_keeps_few_tokens),
        cmocka_unit_test(test_dump_script__commands_of_psql),
        cmocka_unit_test(test_dump_script__tokens_span_lines),
        cmocka_unit_test(test_dump_script__whole_or_cut_short),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
