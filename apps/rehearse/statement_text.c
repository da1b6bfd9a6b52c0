#include "apps/rehearse/statement_text.h"

#include <assert.h>
#include <string.h>
#include <strings.h>

#define SHOWN_MAX 2000 /* bytes */

/* --- tokens ----------------------------------------------------------------------------------- */

/* A comment that doesn't end counts as a statement, since the server has to refuse it. */
static bool is_ignored(struct pfs_sql_token t)
{
    return t.kind == PFS_TOKEN_WHITESPACE || t.kind == PFS_TOKEN_LINE_COMMENT ||
           (t.kind == PFS_TOKEN_BLOCK_COMMENT && !t.is_unterminated);
}

static struct pfs_sql_token next_token(const char *text, bool escapes)
{
    struct pfs_sql_token t = pfs_sql_token_at(text, escapes);

    while (is_ignored(t))
        t = pfs_sql_token_at(t.end, escapes);
    return t;
}

/* Whether it is one of these words, which have blanks between them. */
static bool is(struct pfs_sql_token t, const char *words)
{
    for (size_t len; (len = strcspn(words, " ")) > 0; words += len + (words[len] == ' '))
        if (pfs_sql_token_len(&t) == len && strncasecmp(t.begin, words, len) == 0)
            return true;
    return false;
}

/* Skips empty statements. */
static struct pfs_sql_token first_token(const char *sql, bool escapes)
{
    struct pfs_sql_token t = next_token(sql, escapes);

    while (is(t, ";"))
        t = next_token(t.end, escapes);
    return t;
}

/* --- encodings -------------------------------------------------------------------------------- */

enum pfs_statement_encoding pfs_statement_encoding_named(const char *name)
{
    const struct pfs_sql_token t = next_token(name ? name : "", false);

    if (is(t, "sjis shift_jis_2004"))
        return PFS_ENCODING_SJIS;
    /* A character of four bytes in GB18030 reads as two pairs. */
    return is(t, "big5 gbk gb18030 uhc johab") ? PFS_ENCODING_PAIRS : PFS_ENCODING_ASCII_SAFE;
}

char *pfs_statement_lexable(const char *sql, enum pfs_statement_encoding encoding)
{
    char *copy = strdup(sql);

    if (!copy || encoding == PFS_ENCODING_ASCII_SAFE)
        return copy;
    for (unsigned char *p = (unsigned char *)copy; *p; p++) {
        const bool is_narrow_kana = encoding == PFS_ENCODING_SJIS && *p >= 0xa1 && *p <= 0xdf;

        if (*p >= 0x80 && !is_narrow_kana && p[1])
            *++p |= 0x80;
    }
    return copy;
}

/* --- statements ------------------------------------------------------------------------------- */

/* A semicolon ends nothing within parentheses, or within BEGIN ATOMIC. Each of these is one
 * statement:
 *
 *     CREATE RULE r AS ON INSERT TO t DO (NOTIFY a; NOTIFY b);
 *     CREATE PROCEDURE p() BEGIN ATOMIC SELECT CASE WHEN a THEN t.end END FROM t; END; */
size_t pfs_statement_len(const char *sql, bool escapes)
{
    struct pfs_sql_token t = first_token(sql, escapes), before = t;
    const bool creates = is(t, "create");
    int parentheses = 0, blocks = 0;

    if (t.kind == PFS_TOKEN_END)
        return 0;
    while (t.kind != PFS_TOKEN_END && !(is(t, ";") && parentheses <= 0 && blocks == 0)) {
        parentheses += is(t, "(") - is(t, ")");
        /* CASE has an END of its own. After a dot or AS, both words are only names. */
        if (blocks > 0 && !is(before, ". as"))
            blocks += is(t, "case") - is(t, "end");
        else if (creates && parentheses == 0 && is(before, "begin") && is(t, "atomic"))
            blocks = 1;
        before = t;
        t = next_token(t.end, escapes);
    }
    return (size_t)(t.end - sql);
}

static bool has_word(struct pfs_sql_token t, const char *word, bool escapes)
{
    while (t.kind != PFS_TOKEN_END && !is(t, word))
        t = next_token(t.end, escapes);
    return t.kind != PFS_TOKEN_END;
}

static enum pfs_statement_kind kind_of_ending(struct pfs_sql_token t, bool escapes)
{
    /* COMMIT PREPARED ends another transaction, not the session's. */
    if (has_word(t, "prepared", escapes))
        return PFS_STATEMENT_PLAIN;
    /* ROLLBACK TO SAVEPOINT stays in the transaction. */
    if (has_word(t, "to", escapes))
        return PFS_STATEMENT_SAVEPOINT;
    /* AND CHAIN begins the next transaction at once; AND NO CHAIN is the default. */
    if (has_word(t, "chain", escapes) && !has_word(t, "no", escapes))
        return PFS_STATEMENT_CHAIN;
    return PFS_STATEMENT_END;
}

enum pfs_statement_kind pfs_statement_kind(const char *sql, bool escapes)
{
    const struct pfs_sql_token t = first_token(sql, escapes);

    if (t.kind == PFS_TOKEN_END)
        return PFS_STATEMENT_EMPTY;
    if (is(t, "begin start"))
        return PFS_STATEMENT_BEGIN;
    if (is(t, "commit end rollback abort"))
        return kind_of_ending(t, escapes);
    if (is(t, "prepare") && is(next_token(t.end, escapes), "transaction"))
        return PFS_STATEMENT_END;
    if (is(t, "savepoint release"))
        return PFS_STATEMENT_SAVEPOINT;
    if (is(t, "set reset show lock listen unlisten notify discard checkpoint"))
        return PFS_STATEMENT_QUIET;
    if (is(t, "create drop reindex alter") && has_word(t, "concurrently", escapes))
        return PFS_STATEMENT_CONCURRENT;
    if (is(t, "do call vacuum analyze analyse cluster reindex repack"))
        return PFS_STATEMENT_ROUTINE;
    return PFS_STATEMENT_PLAIN;
}

bool pfs_statement_needs_query(const char *sql, bool escapes)
{
    struct pfs_sql_token t = first_token(sql, escapes);

    /* Bind overrides a binary cursor's format, and a query finds Bind's portal in pg_cursors. */
    if (is(t, "fetch select with values table ( execute explain"))
        return true;
    /* Parse would take $1 for a parameter that Bind has to supply. */
    while (t.kind != PFS_TOKEN_END && !(t.kind == PFS_TOKEN_WORD && *t.begin == '$'))
        t = next_token(t.end, escapes);
    return t.kind != PFS_TOKEN_END;
}

bool pfs_statement_has(const char *sql, const char *words)
{
    struct pfs_sql_token t = first_token(sql, false);

    for (const char *word = words; *word; t = next_token(t.end, false)) {
        const size_t len = strcspn(word, " ");

        if (pfs_sql_token_len(&t) == len && strncasecmp(t.begin, word, len) == 0)
            word += len + (word[len] == ' ');
        else if (word == words || t.kind == PFS_TOKEN_END)
            return false;
    }
    return true;
}

bool pfs_statement_changes(const char *sql)
{
    const struct pfs_sql_token t = first_token(sql, false);

    if (is(t, "with"))
        return has_word(t, "into update delete setval", false);
    if (is(t, "select values table ("))
        return has_word(t, "into setval", false);
    if (is(t, "explain prepare deallocate declare fetch move close vacuum analyze analyse load"))
        return false;
    return pfs_statement_kind(sql, false) < PFS_STATEMENT_QUIET;
}

/* --- names ------------------------------------------------------------------------------------ */

static bool is_name(struct pfs_sql_token t)
{
    return t.kind == PFS_TOKEN_WORD || t.kind == PFS_TOKEN_QUOTED_NAME;
}

void pfs_statement_unquote(struct pfs_sql_token t, char *out, size_t size)
{
    char quote = '\0';
    size_t len = 0;

    if (t.kind == PFS_TOKEN_DOLLAR_STRING && !t.is_unterminated) {
        const size_t tag_len = strcspn(t.begin + 1, "$") + 2;

        t.begin += tag_len;
        t.end -= tag_len;
    } else if (pfs_sql_token_is_quoted(&t) && !t.is_unterminated) {
        t.begin += strcspn(t.begin, "'\""); /* after the E of E'...' */
        quote = *t.begin++;
        t.end--;
    }
    for (const char *p = t.begin; p < t.end && len + 1 < size; p += *p == quote ? 2 : 1) {
        const bool is_folded = t.kind == PFS_TOKEN_WORD && *p >= 'A' && *p <= 'Z';

        out[len++] = (char)(is_folded ? *p - 'A' + 'a' : *p);
    }
    out[len] = '\0';
}

const char *pfs_statement_find_name(const char *sql, const char *name)
{
    char text[64]; /* Postgres cuts names in the same way */

    for (struct pfs_sql_token t = first_token(sql, false); t.kind != PFS_TOKEN_END;
         t = next_token(t.end, false)) {
        if (!is_name(t))
            continue;
        pfs_statement_unquote(t, text, sizeof(text));
        if (strcmp(text, name) == 0)
            return t.begin;
    }
    return NULL;
}

struct pfs_path pfs_statement_target(const char *sql)
{
    static const char keywords[] =
        "all column concurrently domain exists extension from function if index into materialized "
        "not on only or policy procedure replace role rule schema sequence table temp temporary "
        "trigger type unique unlogged view";
    const struct pfs_sql_token first = first_token(sql, false);
    struct pfs_sql_token t = next_token(first.end, false);

    while (is(t, keywords))
        t = next_token(t.end, false);
    if (!is_name(t))
        return is_name(first) ? pfs_path("%.*s", (int)pfs_sql_token_len(&first), first.begin)
                              : pfs_path("statement");
    const char *end = t.end;

    while (*end == '.' && is_name(pfs_sql_token_at(end + 1, false)))
        end = pfs_sql_token_at(end + 1, false).end;
    return pfs_path("%.*s", (int)(end - t.begin), t.begin);
}

/* --- showing a statement ---------------------------------------------------------------------- */

/* A comment that doesn't end may contain anything, so it is hidden like a value. */
static bool is_value(struct pfs_sql_token t)
{
    return t.kind == PFS_TOKEN_STRING || t.kind == PFS_TOKEN_DOLLAR_STRING ||
           t.kind == PFS_TOKEN_NUMBER || t.kind == PFS_TOKEN_BLOCK_COMMENT;
}

/* Whether standard_conforming_strings decides where it ends. If the author of 'it\'s secret' took
 * that setting to be off, but it is on, the tokens that follow are part of the secret. */
static bool has_uncertain_end(struct pfs_sql_token t)
{
    return *t.begin == '\'' && memmem(t.begin, pfs_sql_token_len(&t), "\\'", 2);
}

/* Append as much of a token as fits, with one space for each run of whitespace in it. Returns the
 * new length. */
static size_t append_on_one_line(char *out, size_t len, struct pfs_sql_token t)
{
    for (const char *p = t.begin; p < t.end && len < SHOWN_MAX; p++) {
        const bool is_space = strchr(PFS_SQL_WHITESPACE, *p) != NULL;

        assert(!is_space || len > 0);
        if (!is_space)
            out[len++] = *p;
        else if (out[len - 1] != ' ')
            out[len++] = ' ';
    }
    return len;
}

struct pfs_path pfs_statement_shown(const char *sql, bool escapes, bool hides_values)
{
    struct pfs_sql_token t = first_token(sql, escapes), before = {.begin = t.begin, .end = t.begin};
    struct pfs_path out = {""};
    bool is_secret = false;
    size_t len = 0;

    for (; t.kind != PFS_TOKEN_END && len < SHOWN_MAX; before = t, t = next_token(t.end, escapes)) {
        const bool hides = is_value(t) && (hides_values || is_secret);

        if (t.begin != before.end)
            out.s[len++] = ' ';
        if (hides)
            out.s[len++] = '?';
        else
            len = append_on_one_line(out.s, len, t);
        if (hides && has_uncertain_end(t)) {
            strcpy(out.s + len, " ...");
            return out;
        }
        /* The CONNECTION of a subscription may have a password, too. A string with Unicode escapes
         * comes after two more tokens: PASSWORD U&'secret'. */
        is_secret = is(t, "password connection") || (is_secret && is(t, "u &"));
    }
    if (len >= SHOWN_MAX) {
        while (len > 0 && out.s[len - 1] & 0x80) /* it may be half a character */
            len--;
        strcpy(out.s + len, "...");
    } else if (is(before, ";")) {
        out.s[len - 1] = '\0';
    }
    return out;
}
