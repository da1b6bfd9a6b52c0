/* The private structure of an SQL session (sql.h), and the helpers that the files sql*.c share. */
#ifndef PFS_PG_SQL_SQL_IMPL_H
#define PFS_PG_SQL_SQL_IMPL_H

#include <libpq-fe.h>
#include <string.h>

#include "pg/sql/sql.h"

struct pfs_pg_session {
    PGconn *conn;
    bool is_pooled;
    PGresult *result; /* of the last statement; or NULL */
    size_t n_succeeded;
    char *message; /* the last message received from a COPY or a replication stream; or NULL */
    void (*tick)(void *ctx);
    void *tick_ctx;
    uint64_t tick_ns; /* monotonic: when `tick` is next due */
};

static inline int fail(const PGconn *conn)
{
    const char *text = PQerrorMessage(conn);

    return pfs_fail(PFS_EIO, "%.*s", (int)strcspn(text, "\n"), text);
}

static inline void drop_notice(void *ctx, const char *message)
{
    (void)ctx;
    (void)message;
}

/* --- sql.c ------------------------------------------------------------------------------------ */

/* Begin or end a time in which libpq reads the files in the home of the cluster's owner. */
void pfs_pg_sql_use_home(const struct pfs_pg_cluster *c, bool begin);

/* The connection string with which pfs_pg_sql_open_local_with() logs in. */
struct pfs_path pfs_pg_sql_local_conninfo(const struct pfs_pg_server *server, const char *more);

/* --- sql_login.c ------------------------------------------------------------------------------ */

/* Wait until a login that was begun with PQconnectStart() has succeeded or failed.
 * Errors: PFS_EIO the server doesn't answer; PFS_ECANCELED; PFS_ENOMEM conn is NULL. */
int pfs_pg_sql_await_login(PGconn *conn) PFS_MUST_USE;
/* After that: whether the server has refused it with this SQLSTATE, or class of them. */
bool pfs_pg_sql_login_has_state(const PGconn *conn, const char *state);

/* --- conninfo.c ------------------------------------------------------------------------------- */

/* Whether libpq would take a part of the password for something else, and so repeat it in an
 * error: as a host that it can't find, say. */
bool pfs_pg_conninfo_spills_password(const char *conninfo);

/* --- sql_pooler.c ----------------------------------------------------------------------------- */

/* The settings of pagefs' own sessions, for libpq's `options`. They are sent with the request to
 * connect, since a timeout could end even the first SET, and since programs and standbys can be
 * given them in the same way. version: the server's major version; 0 gives "". */
struct pfs_path pfs_pg_sql_options(int version);
/* Find out whether the session started with pfs_pg_sql_options() in effect, and whether the server
 * itself, rather than a pooler, answered the login. */
int pfs_pg_sql_probe_session(PGconn *conn, bool *has_options, bool *is_direct) PFS_MUST_USE;
/* Test whether two connections to the same address share server processes, as they may through a
 * pooler. */
int pfs_pg_sql_is_shared(PGconn *one, PGconn *other, bool *is_shared) PFS_MUST_USE;
/* Apply the settings of pfs_pg_sql_options() to an open session, which no pooler may share with
 * other clients. */
int pfs_pg_sql_set_options(PGconn *conn) PFS_MUST_USE;

#endif
