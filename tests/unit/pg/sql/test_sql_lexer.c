/* Where the tokens of SQL end. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "base/path.h"
#include "pg/sql/sql_lexer.h"

/* Each token but whitespace as KIND<text>. One that is unterminated lacks the '>'. */
static struct pfs_path outline(const char *sql, bool escapes)
{
    static const char *const kinds[] = {
        [PFS_TOKEN_LINE_COMMENT] = "line", [PFS_TOKEN_BLOCK_COMMENT] = "block",
        [PFS_TOKEN_WORD] = "word",         [PFS_TOKEN_QUOTED_NAME] = "name",
        [PFS_TOKEN_STRING] = "string",     [PFS_TOKEN_DOLLAR_STRING] = "dollar",
        [PFS_TOKEN_NUMBER] = "number",     [PFS_TOKEN_SYMBOL] = "",
    };
    struct pfs_sql_token t = pfs_sql_token_at(sql, escapes);
    struct pfs_path out = {""};

    for (; t.kind != PFS_TOKEN_END; t = pfs_sql_token_at(t.end, escapes))
        if (t.kind != PFS_TOKEN_WHITESPACE)
            out = pfs_path("%s%s%s<%.*s%s", out.s, *out.s ? " " : "", kinds[t.kind],
                           (int)pfs_sql_token_len(&t), t.begin, t.is_unterminated ? "" : ">");
    return out;
}

static void test_sql_lexer__splits_a_text(void **state)
{
    static const char *const cases[][2] = {
        {PFS_SQL_WHITESPACE, ""},
        {"_a1.\xc3\xa4::b;", "word<_a1> <.> word<\xc3\xa4> <:> <:> word<b> <;>"},
        {"1.5e3-0x1f/$2", "number<1.5e3> <-> number<0x1f> </> word<$2>"},
        /* Comments. */
        {"a--'/*\nb--\rc--", "word<a> line<--'/*> word<b> line<--> word<c> line<-->"},
        {"/* /* ' */ -- */a", "block</* /* ' */ -- */> word<a>"},
        {"/**/*/*/ */", "block</**/> <*> block</*/ */>"},
        /* Doubled quotes, and backslashes. */
        {"'' '''' 'a''--\"'", "string<''> string<''''> string<'a''--\"'>"},
        {"\"a\"\"'\\\"b", "name<\"a\"\"'\\\"> word<b>"},
        {"'\\'a", "string<'\\'> word<a>"},
        {"E'\\'''' e'\\\\'a", "string<E'\\''''> string<e'\\\\'> word<a>"},
        {"date'\\' e '\\'", "word<date> string<'\\'> word<e> string<'\\'>"},
        {"U&'\\' UESCAPE '!'", "word<U> <&> string<'\\'> word<UESCAPE> string<'!'>"},
        {"u&\"\\0061\" x'f'", "word<u> <&> name<\"\\0061\"> word<x> string<'f'>"},
        /* Strings that are continued. */
        {"E'a' \n '\\''\n'b' 'c'", "string<E'a' \n '\\''\n'b'> string<'c'>"},
        {"E'a' -- b'\n--\n'\\''\r'c' --'", "string<E'a' -- b'\n--\n'\\''\r'c'> line<--'>"},
        {"'a'/**/\n'b'", "string<'a'> block</**/> string<'b'>"},
        {"\"a\"\n\"b\"", "name<\"a\"> name<\"b\">"},
        /* Dollar quotes. */
        {"$$$$ $$'\\$$a", "dollar<$$$$> dollar<$$'\\$$> word<a>"},
        {"$a1$ $$ $A1$ $a$a1$;", "dollar<$a1$ $$ $A1$ $a$a1$> <;>"},
        {"a$$ $1$ $a $", "word<a$$> word<$1$> word<$a> word<$>"},
        /* The text ends too early. */
        {"'", "string<'"},
        {"'a''", "string<'a''"},
        {"E'a\\", "string<E'a\\"},
        {"'a'\n'", "string<'a'\n'"},
        {"\"a;", "name<\"a;"},
        {"$a$a$", "dollar<$a$a$"},
        {"/* /* */", "block</* /* */"},
    };

    (void)state;
    for (size_t i = 0; i < sizeof(cases) / sizeof(*cases); i++)
        assert_string_equal(outline(cases[i][0], false).s, cases[i][1]);
}

static void test_sql_lexer__the_setting_affects_only_single_quotes(void **state)
{
    (void)state;
    assert_string_equal(outline("'\\'' \"\\\" $$\\$$", true).s,
                        "string<'\\''> name<\"\\\"> dollar<$$\\$$>");
}

static void test_sql_lexer__resumes_a_token_in_later_lines(void **state)
{
    /* Each token ends at the semicolon in its third line. */
    static const char *const cases[][3] = {
        {"'a\n", "''\n", "\\';"},         {"E'a\\\n", "\\'\n", "';"},
        {"\"a\n", "'\"\"\n", "\";"},      {"$a$\n", "$$ $b$\n", "$a$;"},
        {"/* /*\n", "*/ /*\n", "*/ */;"},
    };

    (void)state;
    for (size_t i = 0; i < sizeof(cases) / sizeof(*cases); i++) {
        struct pfs_sql_token t = pfs_sql_token_at(cases[i][0], false);

        for (size_t line = 1; line < 3; line++) {
            assert_true(t.is_unterminated);
            pfs_sql_token_resume(&t, cases[i][0], cases[i][line]);
            assert_ptr_equal(t.begin, cases[i][line]);
        }
        assert_false(t.is_unterminated);
        assert_string_equal(t.end, ";");
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_sql_lexer__splits_a_text),
        cmocka_unit_test(test_sql_lexer__the_setting_affects_only_single_quotes),
        cmocka_unit_test(test_sql_lexer__resumes_a_token_in_later_lines),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
