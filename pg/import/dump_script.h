/* Splits the SQL of a dump into statements and their tokens, as psql would. A byte-order mark is
 * skipped, and if the first line ends with CR LF, all lines lose that CR. */
#ifndef PFS_PG_IMPORT_DUMP_SCRIPT_H
#define PFS_PG_IMPORT_DUMP_SCRIPT_H

#include <stdio.h>

#include "base/buf.h"
#include "base/path.h"

#define PFS_DUMP_ENCODING_SIZE 24

/* A token of pg/sql/sql_lexer.h, other than whitespace or a comment. */
struct pfs_dump_token {
    size_t at, len; /* in the statement's text */
};

struct pfs_dump_script {
    /* The current statement without its semicolon, or a command of psql; followed by a '\0'. */
    struct pfs_buf text;
    struct pfs_dump_token *tokens; /* of a huge statement, only the first ones and the last two */
    size_t n_tokens;
    uint64_t first_line;
    bool has_rows; /* it is a COPY, and some of its rows are still unread */

    uint64_t read_bytes;
    char encoding[PFS_DUMP_ENCODING_SIZE]; /* the last client_encoding, in capitals; or "" */
    /* pg_dump brackets its output with comments, and newer versions also with \restrict. */
    bool has_marks;     /* an opening one was seen */
    bool has_lone_mark; /* one wasn't closed, but what follows shows that the script was edited */
    /* The caller may set this: the last statement needs no semicolon, unless the dump has such
     * marks. */
    bool may_lack_semicolon;

    /* Private. */
    FILE *in;
    struct pfs_buf line; /* followed by a '\0' */
    size_t at;
    uint64_t n_lines;
    uint64_t junk_bytes; /* bytes read since the last statement that began like SQL */
    bool is_sql;         /* the current statement, or else the last one, began like SQL */
    bool has_sql;        /* some statement began like SQL */
    bool is_command;     /* the statement is a psql command, and so ends with its line */
    bool has_crlf, has_escapes;
    bool is_csv; /* of the current COPY */
    /* The marks that are still open. */
    unsigned n_open_clusters, n_open_restricts;
    uint64_t open_dump_line;   /* 0: none is */
    uint64_t transaction_line; /* of the script's open BEGIN; or 0 */
    int err;
};

/* Initialize a parser that reads from `in`. Ownership: borrows the stream. */
void pfs_dump_script_init(struct pfs_dump_script *s, FILE *in);
void pfs_dump_script_release(struct pfs_dump_script *s);

/* Go to the next statement, past any unread rows. Returns 1, or 0 at the end.
 * Errors: PFS_EINVAL the dump is cut short, or isn't SQL; PFS_EIO; PFS_ENOMEM; PFS_ECANCELED. */
int pfs_dump_next(struct pfs_dump_script *s) PFS_MUST_USE;
/* Append whole COPY rows to `out` until it holds `bytes` bytes, or no rows are left. If `out` is
 * NULL, discard all rows. */
int pfs_dump_rows(struct pfs_dump_script *s, struct pfs_buf *out, size_t bytes) PFS_MUST_USE;

/* pfs_dump_sql() returns the current statement. pfs_dump_title() returns its beginning for
 * messages: on one line, and without any values. */
const char *pfs_dump_sql(const struct pfs_dump_script *s);
struct pfs_path pfs_dump_title(const struct pfs_dump_script *s);
/* Whether the statement has these tokens at position i. `tokens` is separated by blanks, and "?"
 * matches any token. */
bool pfs_dump_has(const struct pfs_dump_script *s, size_t i, const char *tokens);
/* The position after the first occurrence of `tokens`; 0 if there is none. */
size_t pfs_dump_after(const struct pfs_dump_script *s, const char *tokens);
/* What a token stands for: a word in lower case, a name or a string without its quotes; or "". */
struct pfs_path pfs_dump_value(const struct pfs_dump_script *s, size_t i);
/* pfs_dump_erase() overwrites n tokens, from token i on, with blanks. pfs_dump_replace() replaces
 * token i with `text`. All tokens keep their indexes. */
void pfs_dump_erase(struct pfs_dump_script *s, size_t i, size_t n);
int pfs_dump_replace(struct pfs_dump_script *s, size_t i, const char *text) PFS_MUST_USE;

#endif
