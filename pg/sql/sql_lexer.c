#include "pg/sql/sql_lexer.h"

#include <assert.h>
#include <string.h>

/* --- characters, whatever the locale ---------------------------------------------------------- */

static bool is_digit(char c)
{
    return c >= '0' && c <= '9';
}

static bool is_letter(char c)
{
    return (c >= 'a' && c <= 'z') || (c >= 'A' && c <= 'Z') || c == '_' || (c & 0x80);
}

static bool is_whitespace(char c)
{
    return c == ' ' || (c >= '\t' && c <= '\r');
}

static bool begins_with(const char *p, const char pair[2])
{
    return p[0] == pair[0] && p[1] == pair[1];
}

/* Skip letters, digits and one other character. */
static const char *skip_word(const char *p, char also)
{
    while (is_letter(*p) || is_digit(*p) || *p == also)
        p++;
    return p;
}

static const char *skip_whitespace(const char *p)
{
    while (is_whitespace(*p))
        p++;
    return p;
}

static const char *skip_line_comment(const char *p)
{
    return p + strcspn(p, "\r\n");
}

/* --- tokens that may span lines ------------------------------------------------------------------
 *
 * Each find_*_end() starts within the token, and returns the position after it. NULL: the text ends
 * first. */

/* Unlike in C, comments nest. Quotes mean nothing in them. */
static const char *find_comment_end(const char *p, size_t *depth)
{
    while (*p && *depth > 0) {
        if (begins_with(p, "/*")) {
            ++*depth;
            p += 2;
        } else if (begins_with(p, "*/")) {
            --*depth;
            p += 2;
        } else {
            p++;
        }
    }
    return *depth == 0 ? p : NULL;
}

static const char *find_quoted_end(const char *p, char quote, bool escapes)
{
    const char special[] = {quote, escapes ? '\\' : '\0', '\0'};

    while ((p = strpbrk(p, special)) != NULL) {
        if (*p == quote && p[1] != quote)
            return p + 1;
        /* Skip a doubled quote, or a backslash and what it escapes. */
        p += p[1] ? 2 : 1;
    }
    return NULL;
}

/* Two strings are one if a line break is between them, and otherwise only whitespace and line
 * comments. The second has escapes if the first has, so this is "it's":
 *
 *     E'it' -- a comment
 *     '\'s'
 *
 * Returns the opening quote of the second; NULL if there is none. */
static const char *find_continuation(const char *end)
{
    const char *next = skip_whitespace(end);

    while (begins_with(next, "--"))
        next = skip_whitespace(skip_line_comment(next));
    if (*next != '\'')
        return NULL;
    for (const char *p = end; p < next; p++)
        if (*p == '\n' || *p == '\r')
            return next;
    return NULL;
}

static const char *find_string_end(const char *p, bool escapes)
{
    for (;;) {
        const char *end = find_quoted_end(p, '\'', escapes);
        const char *quote = end ? find_continuation(end) : NULL;

        if (!quote)
            return end;
        p = quote + 1;
    }
}

/* The length of $$ or $tag$; 0 if neither is here. A tag can't begin with a digit, since $1 is a
 * parameter. */
static size_t dollar_quote_len(const char *p)
{
    size_t len = 1;

    if (*p != '$' || is_digit(p[1]))
        return 0;
    while (is_letter(p[len]) || is_digit(p[len]))
        len++;
    return p[len] == '$' ? len + 1 : 0;
}

/* Only the same tag closes it, in the same case: $a$ $$ $A$ $a$ is one string. */
static const char *find_dollar_string_end(const char *p, const char *opening)
{
    const size_t len = dollar_quote_len(opening);

    assert(len > 0);
    for (; (p = strchr(p, '$')) != NULL; p++)
        if (strncmp(p, opening, len) == 0)
            return p + len;
    return NULL;
}

/* Set the end of such a token. opening: its first bytes. */
static void scan_body(struct pfs_sql_token *t, const char *opening, const char *body)
{
    const char *end;

    switch (t->kind) {
    case PFS_TOKEN_BLOCK_COMMENT:
        end = find_comment_end(body, &t->depth);
        break;
    case PFS_TOKEN_QUOTED_NAME:
        end = find_quoted_end(body, '"', false);
        break;
    case PFS_TOKEN_STRING:
        end = find_string_end(body, t->escapes);
        break;
    default:
        assert(t->kind == PFS_TOKEN_DOLLAR_STRING);
        end = find_dollar_string_end(body, opening);
    }
    t->is_unterminated = end == NULL;
    t->end = end ? end : body + strlen(body);
}

/* --- any token -------------------------------------------------------------------------------- */

static struct pfs_sql_token simple(enum pfs_token_kind kind, const char *begin, const char *end)
{
    return (struct pfs_sql_token){.kind = kind, .begin = begin, .end = end};
}

static struct pfs_sql_token delimited(enum pfs_token_kind kind, const char *begin,
                                      size_t opening_len, bool escapes)
{
    struct pfs_sql_token t = {.kind = kind, .begin = begin, .escapes = escapes, .depth = 1};

    scan_body(&t, begin, begin + opening_len);
    return t;
}

struct pfs_sql_token pfs_sql_token_at(const char *text, bool escapes)
{
    const size_t dollar_len = dollar_quote_len(text);

    if (!*text)
        return simple(PFS_TOKEN_END, text, text);
    if (is_whitespace(*text))
        return simple(PFS_TOKEN_WHITESPACE, text, skip_whitespace(text));
    if (begins_with(text, "--"))
        return simple(PFS_TOKEN_LINE_COMMENT, text, skip_line_comment(text));
    if (begins_with(text, "/*"))
        return delimited(PFS_TOKEN_BLOCK_COMMENT, text, 2, false);
    if (*text == '"')
        return delimited(PFS_TOKEN_QUOTED_NAME, text, 1, false);
    if (*text == '\'')
        return delimited(PFS_TOKEN_STRING, text, 1, escapes);
    if (begins_with(text, "E'") || begins_with(text, "e'"))
        return delimited(PFS_TOKEN_STRING, text, 2, true);
    if (dollar_len > 0)
        return delimited(PFS_TOKEN_DOLLAR_STRING, text, dollar_len, false);
    if (is_digit(*text))
        return simple(PFS_TOKEN_NUMBER, text, skip_word(text, '.'));
    /* A word takes all that it can: a$$ opens no string, and that of date'\' has no escapes. */
    if (is_letter(*text) || *text == '$')
        return simple(PFS_TOKEN_WORD, text, skip_word(text, '$'));
    return simple(PFS_TOKEN_SYMBOL, text, text + 1);
}

void pfs_sql_token_resume(struct pfs_sql_token *t, const char *so_far, const char *line)
{
    assert(t->is_unterminated);
    t->begin = line;
    scan_body(t, so_far, line);
}

bool pfs_sql_token_is_quoted(const struct pfs_sql_token *t)
{
    return t->kind == PFS_TOKEN_STRING || t->kind == PFS_TOKEN_DOLLAR_STRING ||
           t->kind == PFS_TOKEN_QUOTED_NAME;
}
