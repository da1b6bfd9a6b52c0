/* Lexical analysis of SQL for a rehearsal: finds where statements end, classifies them, and formats
 * them for the report. Locks are never inferred from a statement's text. */
#ifndef PFS_APPS_REHEARSE_STATEMENT_TEXT_H
#define PFS_APPS_REHEARSE_STATEMENT_TEXT_H

#include <stdbool.h>
#include <stddef.h>

#include "base/path.h"
#include "pg/sql/sql_lexer.h"

enum pfs_statement_kind {
    PFS_STATEMENT_EMPTY,
    PFS_STATEMENT_PLAIN,
    PFS_STATEMENT_ROUTINE,    /* DO, CALL, VACUUM and others that may commit */
    PFS_STATEMENT_CONCURRENT, /* with CONCURRENTLY */
    /* This kind and the following kinds take no snapshot, so the rehearsal must not run its own
     * query after them. */
    PFS_STATEMENT_QUIET,
    PFS_STATEMENT_BEGIN,
    PFS_STATEMENT_SAVEPOINT, /* also RELEASE and ROLLBACK TO */
    PFS_STATEMENT_END,       /* COMMIT, ROLLBACK and PREPARE TRANSACTION */
    PFS_STATEMENT_CHAIN,     /* COMMIT or ROLLBACK with AND CHAIN */
};

/* In some encodings that only clients can have, a character's second byte may look like ASCII. */
enum pfs_statement_encoding { PFS_ENCODING_ASCII_SAFE, PFS_ENCODING_SJIS, PFS_ENCODING_PAIRS };

/* Classify an encoding. name: client_encoding as the server reports it; or NULL. */
enum pfs_statement_encoding pfs_statement_encoding_named(const char *name);
/* Copy `sql` for the functions below, replacing second bytes that look like ASCII by bytes above
 * 127. The length stays the same.
 * Ownership: the caller frees it. NULL: there is no memory. */
char *pfs_statement_lexable(const char *sql, enum pfs_statement_encoding encoding);

/* `escapes`: standard_conforming_strings is off. */

/* The length of the first statement that isn't empty, with its semicolon; 0 if there is none. */
size_t pfs_statement_len(const char *sql, bool escapes);
/* The kind of a single statement. */
enum pfs_statement_kind pfs_statement_kind(const char *sql, bool escapes);
/* Whether the statement may give a different result in the extended protocol than in a simple
 * Query. All such statements can run in a transaction block. */
bool pfs_statement_needs_query(const char *sql, bool escapes);
/* Whether the statement's words say that it changes schema or data. Unknown words do. */
bool pfs_statement_changes(const char *sql);
/* The name of what a statement changes, as it is written there; or else its first word. */
struct pfs_path pfs_statement_target(const char *sql);
/* Format a statement for the report: on one line, without comments and passwords, and cut if it is
 * long. With hides_values, each string, number and body of a function is a question mark. */
struct pfs_path pfs_statement_shown(const char *sql, bool escapes, bool hides_values);
/* Whether the statement begins with the first of these words, and contains the others later, in
 * this order. */
bool pfs_statement_has(const char *sql, const char *words);
/* Find the first occurrence of a name in the statement; NULL if there is none. name: as the catalog
 * spells it. */
const char *pfs_statement_find_name(const char *sql, const char *name);
/* Copy what fits of a token: a word in lower case, and anything else without its quotes.
 * Backslashes stay as they are. */
void pfs_statement_unquote(struct pfs_sql_token t, char *out, size_t size);

#endif
