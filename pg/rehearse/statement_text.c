/* The rules are those of "Lexical Structure" in Postgres' manual. */
#include "pg/rehearse/statement_text.h"

#include <string.h>
#include <strings.h>

#define SHOWN_MAX 2000
#define BLANKS    " \t\r\n\f\v"

/* --- tokens ----------------------------------------------------------------------------------- */

enum token_kind { END, WORD, VALUE, OTHER };

struct token {
    enum token_kind kind;
    const char *begin, *end;
};

static bool is_digit(char c)
{
    return c >= '0' && c <= '9';
}

static bool is_letter(char c)
{
    return ((c | 0x20) >= 'a' && (c | 0x20) <= 'z') || c == '_' || (c & 0x80);
}

/* NULL: it doesn't end. */
static const char *skip_nested_comment(const char *p)
{
    unsigned depth = 0;

    do {
        const bool opens = strncmp(p, "/*", 2) == 0, closes = strncmp(p, "*/", 2) == 0;

        depth += (unsigned)opens - closes;
        p += opens || closes ? 2 : 1;
    } while (*p && depth > 0);
    return depth > 0 ? NULL : p;
}

/* A comment that doesn't end stays, since the server has to refuse it. */
static const char *skip_blanks(const char *p)
{
    for (const char *end;; p = end) {
        p += strspn(p, BLANKS);
        if (strncmp(p, "--", 2) == 0)
            end = p + strcspn(p, "\r\n");
        else if (strncmp(p, "/*", 2) != 0 || !(end = skip_nested_comment(p)))
            return p;
    }
}

/* A string goes on in another that follows after a line break. */
static const char *skip_quoted(const char *p, bool escapes)
{
    const char quote = *p++;

    while (*p) {
        if (*p != quote) {
            p += escapes && *p == '\\' && p[1] ? 2 : 1;
            continue;
        }
        const size_t gap = quote == '\'' ? strspn(p + 1, BLANKS) : 0;

        if (p[1 + gap] != quote || (gap > 0 && !memchr(p + 1, '\n', gap)))
            return p + 1;
        p += gap + 2;
    }
    return p;
}

/* NULL: no dollar quote begins here. */
static const char *skip_dollar_quoted(const char *p)
{
    size_t len = 1;

    while (is_letter(p[len]) || (len > 1 && is_digit(p[len])))
        len++;
    if (p[len++] != '$')
        return NULL;
    for (const char *end = p + len; (end = strchr(end, '$')); end++)
        if (strncmp(end, p, len) == 0)
            return end + len;
    return p + strlen(p);
}

static const char *skip_word(const char *p, char also)
{
    do
        p++;
    while (is_letter(*p) || is_digit(*p) || *p == also);
    return p;
}

static struct token token_at(const char *text, bool escapes)
{
    const char *p = skip_blanks(text), *end;

    if (!*p)
        return (struct token){END, p, p};
    if (strncmp(p, "/*", 2) == 0)
        return (struct token){VALUE, p, p + strlen(p)};
    if ((*p | 0x20) == 'e' && p[1] == '\'')
        return (struct token){VALUE, p, skip_quoted(p + 1, true)};
    if (*p == '\'')
        return (struct token){VALUE, p, skip_quoted(p, escapes)};
    if (*p == '"')
        return (struct token){OTHER, p, skip_quoted(p, false)};
    if (*p == '$' && (end = skip_dollar_quoted(p)))
        return (struct token){VALUE, p, end};
    if (is_digit(*p))
        return (struct token){VALUE, p, skip_word(p, '.')};
    if (is_letter(*p) || *p == '$')
        return (struct token){WORD, p, skip_word(p, '$')};
    return (struct token){OTHER, p, p + 1};
}

/* Whether it is one of these words, which have blanks between them. */
static bool is(struct token t, const char *words)
{
    for (size_t len; (len = strcspn(words, " ")) > 0; words += len + (words[len] == ' '))
        if ((size_t)(t.end - t.begin) == len && strncasecmp(t.begin, words, len) == 0)
            return true;
    return false;
}

static struct token first_token(const char *sql, bool escapes)
{
    struct token t = token_at(sql, escapes);

    while (is(t, ";"))
        t = token_at(t.end, escapes);
    return t;
}

/* --- statements ------------------------------------------------------------------------------- */

/* A semicolon ends nothing within parentheses, as in CREATE RULE, or within BEGIN ATOMIC. */
size_t pfs_statement_len(const char *sql, bool escapes)
{
    struct token t = first_token(sql, escapes), before = t;
    const bool creates = is(t, "create");
    int parentheses = 0, blocks = 0;

    if (t.kind == END)
        return 0;
    while (t.kind != END && !(is(t, ";") && parentheses <= 0 && blocks == 0)) {
        parentheses += is(t, "(") - is(t, ")");
        if (blocks > 0 && !is(before, ". as"))
            blocks += is(t, "case") - is(t, "end");
        else if (creates && parentheses == 0 && is(before, "begin") && is(t, "atomic"))
            blocks = 1;
        before = t;
        t = token_at(t.end, escapes);
    }
    return (size_t)(t.end - sql);
}

static bool has_word(struct token t, const char *word, bool escapes)
{
    while (t.kind != END && !is(t, word))
        t = token_at(t.end, escapes);
    return t.kind != END;
}

static enum pfs_statement_kind kind_of_ending(struct token t, bool escapes)
{
    if (has_word(t, "prepared", escapes))
        return PFS_STATEMENT_PLAIN;
    if (has_word(t, "to", escapes))
        return PFS_STATEMENT_SAVEPOINT;
    if (has_word(t, "chain", escapes) && !has_word(t, "no", escapes))
        return PFS_STATEMENT_CHAIN;
    return PFS_STATEMENT_END;
}

enum pfs_statement_kind pfs_statement_kind(const char *sql, bool escapes)
{
    const struct token t = first_token(sql, escapes);

    if (t.kind == END)
        return PFS_STATEMENT_EMPTY;
    if (is(t, "begin start"))
        return PFS_STATEMENT_BEGIN;
    if (is(t, "commit end rollback abort"))
        return kind_of_ending(t, escapes);
    if (is(t, "prepare") && is(token_at(t.end, escapes), "transaction"))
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

struct pfs_path pfs_statement_shown(const char *sql, bool escapes, bool hides_values)
{
    struct token t = first_token(sql, escapes), before = {OTHER, t.begin, t.begin};
    struct pfs_path out = {""};
    size_t len = 0;

    for (; t.kind != END && len < SHOWN_MAX; before = t, t = token_at(t.end, escapes)) {
        const bool hides = t.kind == VALUE && (hides_values || is(before, "password connection"));

        if (t.begin != before.end)
            out.s[len++] = ' ';
        if (hides)
            out.s[len++] = '?';
        if (hides && *t.begin == '\'' && memmem(t.begin, (size_t)(t.end - t.begin), "\\'", 2)) {
            strcpy(out.s + len, " ..."); /* a setting decides where that string ends */
            return out;
        }
        for (const char *p = t.begin; !hides && p < t.end && len < SHOWN_MAX; p++)
            if (!strchr(BLANKS, *p))
                out.s[len++] = *p;
            else if (out.s[len - 1] != ' ')
                out.s[len++] = ' ';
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

bool pfs_statement_has(const char *sql, const char *words)
{
    struct token t = first_token(sql, false);

    for (const char *word = words; *word; t = token_at(t.end, false)) {
        const size_t len = strcspn(word, " ");

        if ((size_t)(t.end - t.begin) == len && strncasecmp(t.begin, word, len) == 0)
            word += len + (word[len] == ' ');
        else if (word == words || t.kind == END)
            return false;
    }
    return true;
}
