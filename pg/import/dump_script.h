/* Splits the SQL of a dump into statements and their tokens, as psql would. A byte-order mark is
 * skipped, and if the first line ends with CR LF, all lines lose that CR. */
#ifndef PFS_PG_IMPORT_DUMP_SCRIPT_H
#define PFS_PG_IMPORT_DUMP_SCRIPT_H

#include <stdio.h>

#include "base/buf.h"
#include "base/path.h"

#define PFS_DUMP_ENCODING_SIZE 24

/* A token of pg/cluster/sql_lexer.h, other than whitespace or a comment. */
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
    unsigned n_begun, n_ended;
    /* May be set: the last statement needs no semicolon, unless there are such brackets. */
    bool may_lack_semicolon;

    /* Private. */
    FILE *in;
    struct pfs_buf line; /* followed by a '\0' */
    size_t at;
    uint64_t n_lines;
    uint64_t junk_bytes; /* read since a statement last began as SQL does */
    bool is_sql;         /* the current statement did, or else the last one */
    bool has_sql;        /* any did */
    bool is_command;     /* it is one of psql, and so ends with its line */
    bool has_crlf, has_escapes;
    int err;
};

/* Ownership: borrows the stream. */
void pfs_dump_script_init(struct pfs_dump_script *s, FILE *in);
void pfs_dump_script_release(struct pfs_dump_script *s);

/* Go to the next statement, past any unread rows. Returns 1, or 0 at the end.
 * Errors: PFS_EINVAL the dump is cut short, or isn't SQL; PFS_EIO; PFS_ENOMEM; PFS_ECANCELED. */
int pfs_dump_next(struct pfs_dump_script *s) PFS_MUST_USE;
/* Append whole rows until the buffer has that many bytes, or they end. out NULL: drop them all. */
int pfs_dump_rows(struct pfs_dump_script *s, struct pfs_buf *out, size_t bytes) PFS_MUST_USE;

/* The statement, and its beginning on one line for messages, without any values. */
const char *pfs_dump_sql(const struct pfs_dump_script *s);
struct pfs_path pfs_dump_title(const struct pfs_dump_script *s);
/* Whether these tokens stand at position i. They are separated by blanks, and "?" is any one. */
bool pfs_dump_has(const struct pfs_dump_script *s, size_t i, const char *tokens);
/* The position after their first occurrence; 0 if there is none. */
size_t pfs_dump_after(const struct pfs_dump_script *s, const char *tokens);
/* What a token stands for: a word in lower case, a name or a string without its quotes; or "". */
struct pfs_path pfs_dump_value(const struct pfs_dump_script *s, size_t i);
/* Overwrite n tokens with blanks; replace one. All tokens keep their positions. */
void pfs_dump_erase(struct pfs_dump_script *s, size_t i, size_t n);
int pfs_dump_replace(struct pfs_dump_script *s, size_t i, const char *text) PFS_MUST_USE;

#endif
