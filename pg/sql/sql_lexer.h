/* Splits SQL into tokens, by the rules of "Lexical Structure" in Postgres' manual. Its job is to
 * find where strings, quoted names and comments end. It refuses nothing: each byte belongs to
 * exactly one token, and errors are left to the server.
 *
 * Where that makes no difference to quoting, one token of Postgres may be several here:
 *
 *     a::int <= 1e-3      a  :  :  int  <  =  1e  -  3
 *     U&'d\0061' x'ff'    U  &  'd\0061'  x  'ff'
 *
 * All bytes above 127 count as letters. That is right for each encoding that a server can have, but
 * not for client encodings such as SJIS, in which a character may end with the byte of a backslash.
 *
 * Ownership: tokens point into the caller's text, which ends with a '\0'. Threads: any. */
#ifndef PFS_PG_SQL_SQL_LEXER_H
#define PFS_PG_SQL_SQL_LEXER_H

#include <stdbool.h>
#include <stddef.h>

#define PFS_SQL_WHITESPACE " \t\r\n\f\v"

enum pfs_token_kind {
    PFS_TOKEN_END, /* of the text; the only token that is empty */
    PFS_TOKEN_WHITESPACE,
    PFS_TOKEN_LINE_COMMENT,  /* without the end of its line */
    PFS_TOKEN_BLOCK_COMMENT, /* with those that are nested in it */
    PFS_TOKEN_WORD,          /* a keyword, a name without quotes, or a parameter such as $1 */
    PFS_TOKEN_QUOTED_NAME,   /* "a ""b""" */
    PFS_TOKEN_STRING,        /* 'it''s' or E'it\'s' */
    PFS_TOKEN_DOLLAR_STRING, /* $$it's$$ or $tag$it's$tag$ */
    PFS_TOKEN_NUMBER,        /* a digit, and all digits, letters and dots after it */
    PFS_TOKEN_SYMBOL,        /* any other single byte */
};

struct pfs_sql_token {
    enum pfs_token_kind kind;
    const char *begin, *end;
    bool is_unterminated; /* the text ends before its closing quote, or within the comment */

    /* Private: state for pfs_sql_token_resume(). */
    bool escapes; /* a backslash in this string escapes the next byte */
    size_t depth; /* the number of comments that are open */
};

/* Read the token at the start of a text. escapes: standard_conforming_strings is off, so strings
 * in single quotes are read like E'...'. */
struct pfs_sql_token pfs_sql_token_at(const char *text, bool escapes);

/* For text that arrives in whole lines: read on in an unterminated token. Afterwards, *t describes
 * its part of `line`. so_far: the caller's copy of the earlier parts, which needs no '\0'. Only a
 * dollar quote's tag is read from it, so the time doesn't grow with the token's length.
 *
 * A string that is closed and then continued on the next line is one token in a whole text, as for
 * the server. Line by line it is two, as for psql. */
void pfs_sql_token_resume(struct pfs_sql_token *t, const char *so_far, const char *line);

/* Whether the token is a string of either kind, or a quoted name. */
bool pfs_sql_token_is_quoted(const struct pfs_sql_token *t);

static inline size_t pfs_sql_token_len(const struct pfs_sql_token *t)
{
    return (size_t)(t->end - t->begin);
}

#endif
