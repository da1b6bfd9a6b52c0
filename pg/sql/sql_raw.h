/* Opens sessions as an application would, and gives access to their raw bytes. It is for a caller
 * that speaks the protocol itself once libpq has handled TLS and the login. Threads: one for each
 * session. */
#ifndef PFS_PG_SQL_SQL_RAW_H
#define PFS_PG_SQL_SQL_RAW_H

#include "pg/sql/sql.h"

/* Open a session by a connection string or URI, with nothing guessed or added, and no notices
 * printed. Ownership: the caller closes it; *out is NULL after an error. Errors: PFS_EIO. */
int pfs_pg_sql_open_plain(const char *conninfo, struct pfs_pg_session **out) PFS_MUST_USE;
/* A connection string that reaches the same server in the same way, even if the environment
 * changes. It contains the password. */
struct pfs_path pfs_pg_sql_full_conninfo(const struct pfs_pg_session *s);

/* pfs_pg_sql_reported() returns a setting that the server has reported, or NULL. pfs_pg_sql_pid()
 * returns the pid of the session's backend. */
const char *pfs_pg_sql_reported(const struct pfs_pg_session *s, const char *name);
int pfs_pg_sql_pid(const struct pfs_pg_session *s);

/* Like recv() and send() on the session's nonblocking socket. Once these are used, the only other
 * operations allowed on the session are to cancel and to close. */
ssize_t pfs_pg_raw_receive(struct pfs_pg_session *s, void *buf, size_t size);
ssize_t pfs_pg_raw_send(struct pfs_pg_session *s, const void *bytes, size_t len);

#endif
