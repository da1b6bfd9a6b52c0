/* Moving much data through SQL sessions: batches of statements, COPY, and replication streams. A
 * Ctrl-C cancels whatever waits here. Errors: PFS_EIO, with the server's message; PFS_ECANCELED. */
#ifndef PFS_PG_SQL_SQL_BULK_H
#define PFS_PG_SQL_SQL_BULK_H

#include <stdio.h>

#include "pg/sql/sql.h"
#include "pg/wire/wal_stream.h"
#include "wal/lsn.h"

/* Like pfs_pg_sql_run(), but with printf-formatted SQL of any length. The format's arguments may
 * point into the last result. */
int pfs_pg_sql_runf(struct pfs_pg_session *s, const char *fmt, ...)
    __attribute__((format(printf, 2, 3))) PFS_MUST_USE;
/* Run a single statement. The server refuses `sql` if it has more than one. */
int pfs_pg_sql_run_one(struct pfs_pg_session *s, const char *sql) PFS_MUST_USE;
/* How many statements of the last text have succeeded. */
size_t pfs_pg_sql_succeeded(const struct pfs_pg_session *s);

/* A value in the result's first row, as a number or a boolean. */
uint64_t pfs_pg_sql_number(const struct pfs_pg_session *s, int column);
bool pfs_pg_sql_is_true(const struct pfs_pg_session *s, int column);
/* pfs_pg_sql_keep() copies the last result into a JSON array of rows, which the caller releases.
 * pfs_pg_kept() returns one value of such a copy, or "". */
json_t *pfs_pg_sql_keep(const struct pfs_pg_session *s) PFS_MUST_USE;
const char *pfs_pg_kept(const json_t *rows, size_t row, size_t column);

/* Run `sql`, a COPY FROM STDIN, in the session `to`, and feed it the rows of the COPY TO STDOUT
 * that has begun in the session `from`. */
int pfs_pg_sql_copy(struct pfs_pg_session *from, struct pfs_pg_session *to,
                    const char *sql) PFS_MUST_USE;

/* Send rows to a COPY FROM STDIN that has begun. After the last ones, wait for its result. */
int pfs_pg_sql_put_rows(struct pfs_pg_session *s, const void *rows, size_t len_bytes,
                        bool are_last) PFS_MUST_USE;

/* --- after START_REPLICATION ------------------------------------------------------------------ */

/* Receive a message, waiting briefly if `waits` is set. Returns 1 if there is a message, and
 * otherwise 0. The data is followed by a '\0', and is valid until the next message.
 * Errors: the end of the stream is an error, too; pfs_pg_sql_state() may say why it ended. */
int pfs_pg_sql_receive(struct pfs_pg_session *s, bool waits,
                       struct pfs_pg_wal_message *out) PFS_MUST_USE;
/* Tell the server that it needn't keep the WAL before this position, and ask for a keepalive. */
int pfs_pg_sql_confirm(struct pfs_pg_session *s, pfs_lsn lsn) PFS_MUST_USE;

/* As pfs_pg_sql_stream(), but the server refuses a text that has several statements. */
int pfs_pg_sql_stream_single(struct pfs_pg_session *s, const char *sql) PFS_MUST_USE;
/* The name of one of the result's columns; or "". */
const char *pfs_pg_sql_column_name(const struct pfs_pg_session *s, int column);

#endif
