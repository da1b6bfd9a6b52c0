#include "pg/import/dump_script.h"

#include <assert.h>
#include <ctype.h>
#include <errno.h>
#include <stdlib.h>
#include <string.h>

#include "base/array.h"
#include "base/cancel.h"
#include "base/textfile.h"
#include "pg/sql/sql_lexer.h"

#define STATEMENT_BYTES_MAX (1u << 30) /* as in Postgres */
#define JUNK_BYTES_MAX      (1u << 20) /* a dump may have a few stray messages */
#define TOKENS_MAX          (1u << 18)
#define PIECE_BYTES         (64 << 10)
#define TITLE_BYTES_MAX     120

#define MARK "-- PostgreSQL database "

#define NO_DUMP                                                                                    \
    "it isn't a dump of Postgres: give a file that pg_dump has written, or an SQL script"

void pfs_dump_script_init(struct pfs_dump_script *s, FILE *in)
{
    *s = (struct pfs_dump_script){.in = in};
    pfs_buf_init(&s->text, STATEMENT_BYTES_MAX);
    pfs_buf_init(&s->line, STATEMENT_BYTES_MAX + PIECE_BYTES);
}

void pfs_dump_script_release(struct pfs_dump_script *s)
{
    pfs_buf_release(&s->text);
    free(s->tokens);
    pfs_buf_release(&s->line);
}

/* --- lines ------------------------------------------------------------------------------------ */

static char *line_of(const struct pfs_dump_script *s)
{
    return (char *)s->line.data;
}

/* Whether a text begins as a statement or a command of psql does. */
static bool begins_as_sql(const char *p)
{
    static const char verbs[] =
        " abort alter analyze begin call checkpoint cluster comment commit copy create declare "
        "delete discard do drop end execute explain grant import insert load lock merge prepare "
        "reassign refresh reindex release reset revoke rollback savepoint security select set show "
        "start truncate update vacuum values with ";
    char word[16] = " ";
    size_t n = 0;

    for (p += strspn(p, " \t\xef\xbb\xbf"); n < 12 && isalpha((unsigned char)p[n]); n++)
        word[n + 1] = (char)tolower((unsigned char)p[n]);
    word[n + 1] = ' ';
    if (n == 0)
        return *p == '\\' && islower((unsigned char)p[1]);
    return strchr(" \t\r\n;", p[n]) && strstr(verbs, word);
}

/* Append to the line; false if it is complete, and after an error. A wrong file may have no line
 * ends, so each piece is checked before the next is read. */
static bool read_piece(struct pfs_dump_script *s)
{
    if (pfs_buf_reserve(&s->line, PIECE_BYTES)) {
        s->err =
            pfs_context(PFS_ENOMEM, "line %llu is too long", (unsigned long long)s->n_lines + 1);
        return false;
    }
    char *piece = line_of(s) + s->line.len;

    if (!fgets_unlocked(piece, PIECE_BYTES, s->in)) {
        s->err = feof(s->in) ? 0 : pfs_fail_errno(errno, "reading the dump");
        return false;
    }
    const size_t len = strlen(piece);
    const bool goes_on = len == 0 || (piece[len - 1] != '\n' && !feof(s->in));

    s->line.len += len;
    s->junk_bytes += s->is_sql || !strncmp(line_of(s), "--", 2) ? 0 : len;
    if (goes_on && len < PIECE_BYTES - 1) /* a '\0' has ended it */
        s->err =
            pfs_fail(PFS_EINVAL,
                     "it is damaged, or isn't a dump: line %llu isn't text: " PFS_TEXTFILE_HAS_NUL,
                     (unsigned long long)s->n_lines + 1);
    else if (s->junk_bytes > JUNK_BYTES_MAX && !begins_as_sql(line_of(s)))
        s->err = pfs_fail(PFS_EINVAL, NO_DUMP " (line %llu isn't SQL)",
                          (unsigned long long)s->first_line + !s->first_line);
    return goes_on && !s->err;
}

static bool read_line(struct pfs_dump_script *s)
{
    s->at = s->line.len = 0;
    while (!s->err && read_piece(s))
        continue;
    if (s->err || s->line.len == 0)
        return false;
    char *line = line_of(s);
    const bool has_crlf = s->line.len >= 2 && strcmp(line + s->line.len - 2, "\r\n") == 0;

    s->read_bytes += s->line.len;
    if (s->n_lines++ == 0) {
        s->has_crlf = has_crlf;
        s->at = strncmp(line, "\xef\xbb\xbf", 3) == 0 ? 3 : 0;
    }
    if (s->has_crlf && has_crlf)
        memcpy(line + --s->line.len - 1, "\n", 2);
    if (s->n_lines % 4096 == 0)
        s->err = pfs_canceled();
    return !s->err;
}

/* The rest of the line, or else the next one; "" at the end, and after an error. */
static const char *ahead(struct pfs_dump_script *s)
{
    if (s->err || (s->at == s->line.len && (s->is_command || !read_line(s))))
        return "";
    return line_of(s) + s->at;
}

static int cut_short(struct pfs_dump_script *s)
{
    if (s->err || s->is_command)
        return s->err;
    if (!s->has_sql && !s->has_marks)
        s->err = pfs_fail(PFS_EINVAL, NO_DUMP);
    else if (s->has_rows)
        s->err = pfs_fail(PFS_EINVAL,
                          "it is cut short: the rows of the COPY at line %llu don't end with a "
                          "line that has only \\.; copy or dump it again",
                          (unsigned long long)s->first_line);
    else if (s->n_tokens)
        s->err = pfs_fail(PFS_EINVAL,
                          "it is cut short: the statement at line %llu doesn't end with a "
                          "semicolon; copy or dump it again",
                          (unsigned long long)s->first_line);
    else if (s->open_dump_line && !s->n_open_clusters && !s->n_open_restricts)
        s->err = pfs_fail(PFS_EINVAL,
                          "it is cut short: pg_dump's output begins at line %llu, and doesn't end; "
                          "copy or dump it again. If you know that it is whole, add the last line "
                          "`" MARK "dump complete`",
                          (unsigned long long)s->open_dump_line);
    else
        s->err = pfs_fail(PFS_EINVAL, "it is cut short at line %llu: copy or dump it again",
                          (unsigned long long)s->n_lines);
    return s->err;
}

/* Editors leave blanks after the mark. Only in CSV could such a line be a row. */
static bool ends_rows(const struct pfs_dump_script *s)
{
    return strncmp(line_of(s), "\\.", 2) == 0 &&
           strspn(line_of(s) + 2, s->is_csv ? "\r\n" : " \t\r\n") == s->line.len - 2;
}

int pfs_dump_rows(struct pfs_dump_script *s, struct pfs_buf *out, size_t bytes)
{
    if (out && s->has_rows && !s->err) /* the last row usually goes a little beyond */
        s->err = pfs_buf_reserve(out, bytes + bytes / 8);
    while (s->has_rows && !s->err && (!out || out->len < bytes)) {
        if (!read_line(s))
            return cut_short(s);
        s->at = s->line.len;
        if (ends_rows(s))
            s->has_rows = false;
        else if (out)
            s->err = pfs_buf_add(out, line_of(s), s->line.len);
    }
    return s->err;
}

/* --- tokens ----------------------------------------------------------------------------------- */

/* Move bytes from the line into the statement. */
static void take(struct pfs_dump_script *s, size_t len)
{
    assert(s->at + len <= s->line.len);
    if (!s->err)
        s->err = pfs_buf_add(&s->text, line_of(s) + s->at, len);
    s->at += len;
}

/* Move a token into the statement, with all further lines that it spans. */
static void take_whole(struct pfs_dump_script *s, struct pfs_sql_token *t)
{
    const size_t at = s->text.len;

    take(s, pfs_sql_token_len(t));
    while (t->is_unterminated) {
        const char *line = ahead(s);

        if (!*line) {
            cut_short(s);
            return;
        }
        pfs_sql_token_resume(t, pfs_dump_sql(s) + at, line);
        take(s, pfs_sql_token_len(t));
    }
}

/* The same, and add it to the statement's list of tokens. */
static void take_token(struct pfs_dump_script *s, struct pfs_sql_token *t)
{
    const size_t at = s->text.len;

    take_whole(s, t);
    if (s->n_tokens == TOKENS_MAX) {
        s->n_tokens--;
        s->tokens[s->n_tokens - 1] = s->tokens[s->n_tokens];
    }
    if (!s->err)
        s->err = pfs_array_grow(&s->tokens, s->n_tokens, 1, sizeof(*s->tokens));
    if (!s->err)
        s->tokens[s->n_tokens++] = (struct pfs_dump_token){at, s->text.len - at};
}

/* Whether the rest of a line has only these words. */
static bool is_only(const char *p, const char *words)
{
    const size_t len = strlen(words);

    return strncmp(p, words, len) == 0 && !p[len + strspn(p + len, " \t\r\n")];
}

/* Scripts are often put together by hand from several dumps, whose comments then don't come in
 * pairs. A cut loses the end of a file, so only the last of those comments counts. */
static void note_mark(struct pfs_dump_script *s, const char *p)
{
    if (is_only(p, MARK "dump")) {
        s->has_marks = true;
        s->has_lone_mark |= s->open_dump_line != 0;
        s->open_dump_line = s->n_lines;
    } else if (is_only(p, MARK "dump complete")) {
        s->open_dump_line = 0;
    } else if (is_only(p, MARK "cluster dump")) {
        s->has_marks = true;
        s->n_open_clusters++;
    } else if (is_only(p, MARK "cluster dump complete") && s->n_open_clusters > 0) {
        s->n_open_clusters--;
    }
}

static void take_line_comment(struct pfs_dump_script *s, const char *p)
{
    note_mark(s, p);
    if (!s->has_sql && (!strncmp(p, "-- MySQL dump", 13) || !strncmp(p, "-- MariaDB dump", 15)))
        s->err = pfs_fail(PFS_EINVAL, "it is a dump of MySQL or MariaDB, not of Postgres");
    take(s, strlen(p));
}

/* --- statements ------------------------------------------------------------------------------- */

/* Semicolons end nothing between parentheses, or in a function's BEGIN ATOMIC. */
static int nesting_step(const struct pfs_dump_script *s, bool *is_atomic)
{
    const size_t last = s->n_tokens - 1;

    if (last > 0 && pfs_dump_has(s, last - 1, "BEGIN ATOMIC")) {
        *is_atomic = true;
        return 1;
    }
    if (pfs_dump_has(s, last, "(") || (*is_atomic && pfs_dump_has(s, last, "CASE")))
        return 1;
    return pfs_dump_has(s, last, ")") || (*is_atomic && pfs_dump_has(s, last, "END")) ? -1 : 0;
}

static void note_encoding(struct pfs_dump_script *s, const char *name)
{
    memset(s->encoding, 0, sizeof(s->encoding));
    for (size_t i = 0; name[i] && i + 1 < sizeof(s->encoding); i++)
        s->encoding[i] = (char)toupper((unsigned char)name[i]);
}

static void begin_statement(struct pfs_dump_script *s, const char *p)
{
    s->text.len = 0;
    s->first_line = s->n_lines;
    s->is_command = *p == '\\';
    s->is_sql = begins_as_sql(p);
    s->has_sql |= s->is_sql;
    if (s->is_sql)
        s->junk_bytes = 0;
}

/* pg_dump begins no transaction before its first comment. So a COMMIT of one that has begun there
 * is the editor's, and stands after all that was taken from the dump. */
static void note_brackets(struct pfs_dump_script *s)
{
    if (pfs_dump_has(s, 0, "\\ restrict")) {
        s->has_marks = true;
        s->n_open_restricts++;
    } else if (pfs_dump_has(s, 0, "\\ unrestrict") && s->n_open_restricts > 0) {
        s->n_open_restricts--;
    } else if (pfs_dump_has(s, 0, "BEGIN") || pfs_dump_has(s, 0, "START TRANSACTION")) {
        s->transaction_line = s->first_line;
    } else if (pfs_dump_has(s, 0, "COMMIT") || pfs_dump_has(s, 0, "END")) {
        if (s->transaction_line && s->transaction_line < s->open_dump_line) {
            s->has_lone_mark = true;
            s->open_dump_line = 0;
        }
        s->transaction_line = 0;
    }
}

static int end_statement(struct pfs_dump_script *s)
{
    const int err = pfs_buf_add(&s->text, "", 1);

    s->has_rows = pfs_dump_has(s, s->is_command, "COPY") && pfs_dump_after(s, "FROM stdin");
    s->is_command = false;
    s->is_csv = s->has_rows && pfs_dump_after(s, "CSV") > pfs_dump_after(s, "FROM stdin");
    note_brackets(s);
    if (pfs_dump_has(s, 0, "SET standard_conforming_strings"))
        s->has_escapes = strcmp(pfs_dump_value(s, 3).s, "off") == 0;
    if (pfs_dump_has(s, 0, "SET client_encoding"))
        note_encoding(s, pfs_dump_value(s, 3).s);
    return err ? err : 1;
}

int pfs_dump_next(struct pfs_dump_script *s)
{
    bool is_atomic = false;
    int depth = 0;

    s->err = pfs_dump_rows(s, NULL, 0);
    s->n_tokens = 0;
    for (const char *p; *(p = ahead(s));) {
        struct pfs_sql_token t = pfs_sql_token_at(p, s->has_escapes);

        if (s->n_tokens == 0)
            s->text.len = 0;
        if (*p == ';' && depth <= 0 && !s->is_command) {
            s->at++;
            if (s->n_tokens)
                return end_statement(s);
        } else if (*p == '\\' && s->n_tokens && !s->is_command && s->is_sql) {
            return end_statement(s); /* as \gset and \gexec do */
        } else if (t.kind == PFS_TOKEN_WHITESPACE || (*p == ';' && s->is_command)) {
            take(s, pfs_sql_token_len(&t));
        } else if (t.kind == PFS_TOKEN_LINE_COMMENT) {
            take_line_comment(s, p);
        } else if (t.kind == PFS_TOKEN_BLOCK_COMMENT) {
            take_whole(s, &t);
        } else {
            if (s->n_tokens == 0)
                begin_statement(s, p);
            take_token(s, &t);
            depth += s->err ? 0 : nesting_step(s, &is_atomic);
        }
    }
    if (!s->err && (s->is_command || (s->n_tokens && s->may_lack_semicolon && !s->has_marks)))
        return end_statement(s);
    if (s->n_tokens || s->open_dump_line || s->n_open_clusters || s->n_open_restricts)
        return cut_short(s);
    return s->err;
}

const char *pfs_dump_sql(const struct pfs_dump_script *s)
{
    return (const char *)s->text.data;
}

struct pfs_path pfs_dump_title(const struct pfs_dump_script *s)
{
    struct pfs_path title = {""};
    size_t n = 0;

    for (const char *p = pfs_dump_sql(s); !strchr("('", *p) && n < TITLE_BYTES_MAX; p++)
        if ((unsigned char)*p > ' ')
            title.s[n++] = *p;
        else if ((unsigned char)p[1] > ' ' && !strchr("('", p[1]))
            title.s[n++] = ' ';
    return title;
}

bool pfs_dump_has(const struct pfs_dump_script *s, size_t i, const char *tokens)
{
    for (size_t len; *tokens; tokens += len + (tokens[len] == ' '), i++) {
        len = strcspn(tokens, " ");
        if (i >= s->n_tokens)
            return false;
        if (*tokens != '?' && (s->tokens[i].len != len ||
                               strncasecmp(pfs_dump_sql(s) + s->tokens[i].at, tokens, len) != 0))
            return false;
    }
    return true;
}

size_t pfs_dump_after(const struct pfs_dump_script *s, const char *tokens)
{
    size_t n = 1;

    for (const char *p = tokens; *p; p++)
        n += *p == ' ';
    for (size_t i = 0; i < s->n_tokens; i++)
        if (pfs_dump_has(s, i, tokens))
            return i + n;
    return 0;
}

struct pfs_path pfs_dump_value(const struct pfs_dump_script *s, size_t i)
{
    struct pfs_path value = {""};

    if (i >= s->n_tokens)
        return value;
    const char *p = pfs_dump_sql(s) + s->tokens[i].at;
    const bool is_quoted = *p == '"' || *p == '\'';

    for (size_t at = is_quoted, n = 0; at + is_quoted < s->tokens[i].len && n + 1 < PATH_MAX;) {
        value.s[n++] = (char)(is_quoted ? p[at] : tolower((unsigned char)p[at]));
        at += is_quoted && p[at] == *p ? 2 : 1;
    }
    return value;
}

void pfs_dump_erase(struct pfs_dump_script *s, size_t i, size_t n)
{
    for (; n > 0 && i < s->n_tokens; i++, n--)
        memset(s->text.data + s->tokens[i].at, ' ', s->tokens[i].len);
}

int pfs_dump_replace(struct pfs_dump_script *s, size_t i, const char *text)
{
    assert(i < s->n_tokens);
    const struct pfs_dump_token old = s->tokens[i];
    const size_t len = strlen(text), end = old.at + old.len;
    const int err = pfs_buf_reserve(&s->text, len);

    if (err)
        return err;
    memmove(s->text.data + old.at + len, s->text.data + end, s->text.len - end);
    memmove(s->text.data + old.at, text, len);
    s->text.len = s->text.len + len - old.len;
    s->tokens[i].len = len;
    while (++i < s->n_tokens)
        s->tokens[i].at = s->tokens[i].at + len - old.len;
    return 0;
}
