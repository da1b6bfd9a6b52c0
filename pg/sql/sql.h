/* SQL sessions with Postgres servers. Nothing else in pagefs knows libpq.
 *
 * Every session is opened in the same way: with the rights of the cluster's owner, and the
 * .pgpass and service file in that user's home; to the database postgres, or another if that is
 * refused; as a superuser (roles.h) unless the connection string or PGUSER names a role; with a
 * limit on the time to connect, and keepalives. It has an empty search_path, ISO dates, no
 * conversion of encodings, and none of the limits that are meant for applications.
 * Threads: one for each session. */
#ifndef PFS_PG_SQL_SQL_H
#define PFS_PG_SQL_SQL_H

#include "base/child.h"
#include "base/path.h"
#include "pg/cluster/postmaster_files.h"

struct pfs_pg_session;

/* Open a session by a connection string, or with a server on this machine.
 * Ownership: the caller closes it; *out is NULL after an error.
 * Errors:    PFS_EIO, with libpq's message; also if a pooler shares the session with others. */
int pfs_pg_sql_open(const struct pfs_pg_cluster *c, const char *conninfo,
                    struct pfs_pg_session **out) PFS_MUST_USE;
int pfs_pg_sql_open_local(const struct pfs_pg_cluster *c, const struct pfs_pg_server *server,
                          struct pfs_pg_session **out) PFS_MUST_USE;
/* As pfs_pg_sql_open_local(), with more parameters of a connection string. */
int pfs_pg_sql_open_local_with(const struct pfs_pg_cluster *c, const struct pfs_pg_server *server,
                               const char *more, struct pfs_pg_session **out) PFS_MUST_USE;
/* As pfs_pg_sql_open(), but any pooler may be in between. If pfs_pg_sql_is_pooled() returns true,
 * the session may lack our settings, and nothing that is set in it may outlast a transaction. */
int pfs_pg_sql_open_pooled(const struct pfs_pg_cluster *c, const char *conninfo,
                           struct pfs_pg_session **out) PFS_MUST_USE;
bool pfs_pg_sql_is_pooled(const struct pfs_pg_session *s);
/* Open a session through the socket in `dir`, without guessing any parameter or printing notices.
 * Without a password, the session is meant for a superuser, and no login trigger runs. With a
 * password, it is like an application's session, in UTF-8, but without time limits. */
int pfs_pg_sql_open_as(const struct pfs_pg_cluster *c, const char *dir, const char *port,
                       const char *role, const char *password, const char *database,
                       struct pfs_pg_session **out) PFS_MUST_USE;
/* Open a replication connection, as a standby on the cluster would. The connection accepts no SQL,
 * but its temporary slot makes the server keep its WAL until the connection is closed. */
int pfs_pg_sql_hold_wal(const struct pfs_pg_cluster *c, const char *conninfo,
                        struct pfs_pg_session **out) PFS_MUST_USE;

enum pfs_pg_password_trial {
    PFS_PG_PASSWORD_ACCEPTED,
    PFS_PG_PASSWORD_REJECTED,
    PFS_PG_PASSWORD_UNTRIED, /* the server has asked for none, or refuses for another reason */
};
/* Log in once to the server and database of `s`, as another role, and log out again. *why explains
 * a result other than PFS_PG_PASSWORD_ACCEPTED.
 * Errors: PFS_EIO the server doesn't answer; PFS_ECANCELED. */
int pfs_pg_sql_try_password(const struct pfs_pg_cluster *c, const struct pfs_pg_session *s,
                            const char *role, const char *password, enum pfs_pg_password_trial *out,
                            struct pfs_path *why) PFS_MUST_USE;

/* Close *s, if there is one, and set it to NULL. */
void pfs_pg_sql_close(struct pfs_pg_session **s);

/* Run a statement, with $1 unless arg is NULL, and copy the first value of its result, which is ""
 * if there is none. size may be 0. Errors: PFS_EIO, with the server's message. */
int pfs_pg_sql(struct pfs_pg_session *s, const char *sql, const char *arg, char *value,
               size_t size) PFS_MUST_USE;
/* Like pfs_pg_sql(), but open a session with `server` for this one statement. */
int pfs_pg_sql_once(const struct pfs_pg_cluster *c, const struct pfs_pg_server *server,
                    const char *sql, char *value, size_t size) PFS_MUST_USE;

/* Run a statement that gives one bytea, and copy at most `size` bytes of it. SQL's NULL gives 0
 * bytes. */
int pfs_pg_sql_bytes(struct pfs_pg_session *s, const char *sql, void *buf, size_t size,
                     size_t *got) PFS_MUST_USE;

/* The result of the last statement: its number of rows; a value, or ""; and if the server has
 * refused it, the SQLSTATE, or "". Texts are valid until the next statement. */
int pfs_pg_sql_rows(const struct pfs_pg_session *s);
const char *pfs_pg_sql_value(const struct pfs_pg_session *s, int row, int column);
const char *pfs_pg_sql_state(const struct pfs_pg_session *s);
/* The last statement's error message without its details, which may contain a whole row; or "". */
const char *pfs_pg_sql_primary_message(const struct pfs_pg_session *s);
/* Those details; or "". */
const char *pfs_pg_sql_detail(const struct pfs_pg_session *s);

/* Send a statement without waiting for it. The session can then only be polled with
 * pfs_pg_sql_is_busy(), and closed. */
void pfs_pg_sql_send(struct pfs_pg_session *s, const char *sql);
bool pfs_pg_sql_is_busy(struct pfs_pg_session *s);
/* Ask the postmaster to cancel the session's statement, if it has one, and wait for its answer. If
 * none comes, the session is terminated, since the request could still hit a later statement. */
void pfs_pg_sql_cancel(struct pfs_pg_session *s);

/* The session's role, whether that is a superuser, and the server's address and major version. */
const char *pfs_pg_sql_user(const struct pfs_pg_session *s);
bool pfs_pg_sql_is_superuser(const struct pfs_pg_session *s);
const char *pfs_pg_sql_host(const struct pfs_pg_session *s);
const char *pfs_pg_sql_port(const struct pfs_pg_session *s);
int pfs_pg_sql_version(const struct pfs_pg_session *s);
/* The descriptor of the session's socket. */
int pfs_pg_sql_socket(const struct pfs_pg_session *s);

/* The database for a user who names none: postgres, unless the cluster's server refuses that. */
struct pfs_path pfs_pg_sql_default_database(const struct pfs_pg_cluster *c);

/* --- long statements and large results: a Ctrl-C cancels these (base/cancel.h) ---------------- */

/* Run a statement with n parameters, of which any may be NULL. Without parameters it may be
 * several statements; the result is that of the last. Errors: PFS_EIO; PFS_ECANCELED. */
int pfs_pg_sql_run(struct pfs_pg_session *s, const char *sql, unsigned n,
                   const char *const *args) PFS_MUST_USE;
/* Send a query whose rows are fetched one at a time. pfs_pg_sql_next() returns 1 if there is one,
 * which is then row 0 of the result, and 0 at the end. pfs_pg_sql_abandon() ends it early. */
int pfs_pg_sql_stream(struct pfs_pg_session *s, const char *sql) PFS_MUST_USE;
int pfs_pg_sql_next(struct pfs_pg_session *s) PFS_MUST_USE;
void pfs_pg_sql_abandon(struct pfs_pg_session *s);
/* Run a user's statements, and drop their results. Errors: also PFS_EINVAL they leave a transaction
 * or a COPY open. */
int pfs_pg_sql_script(struct pfs_pg_session *s, const char *sql) PFS_MUST_USE;
/* Return a value of the result, or NULL for SQL's NULL; and the result's number of columns. */
const char *pfs_pg_sql_nullable(const struct pfs_pg_session *s, int row, int column);
int pfs_pg_sql_columns(const struct pfs_pg_session *s);
/* The session's database. */
const char *pfs_pg_sql_database(const struct pfs_pg_session *s);
/* Register `tick` to be called about once a second while the functions of this section wait. */
void pfs_pg_sql_on_wait(struct pfs_pg_session *s, void (*tick)(void *ctx), void *ctx);

/* --- values as text --------------------------------------------------------------------------- */

/* With these, a value has the same text in every session, and is read back from it exactly. */
#define PFS_PG_TEXT_SETTINGS                                                                       \
    "SET standard_conforming_strings = on;\n"                                                      \
    "SET search_path = '';\n"                                                                      \
    "SET DateStyle = 'ISO, YMD';\n"                                                                \
    "SET IntervalStyle = postgres;\n"                                                              \
    "SET TimeZone = 'UTC';\n"                                                                      \
    "SET extra_float_digits = 3;\n"                                                                \
    "SET bytea_output = hex;\n"                                                                    \
    "SET lc_monetary = 'C';\n"                                                                     \
    "SET xmloption = content;\n"                                                                   \
    "SET array_nulls = on;\n"                                                                      \
    "SET quote_all_identifiers = off;\n"                                                           \
    "SET row_security = off;\n"

/* Write a quoted SQL identifier or literal; a NULL value is written as SQL's NULL. Values are right
 * whatever standard_conforming_strings is; the session's client_encoding must be the database's. */
void pfs_pg_put_name(FILE *f, const char *name);
void pfs_pg_put_value(FILE *f, const char *value);
/* Return a name as a quoted SQL identifier. */
struct pfs_path pfs_pg_quoted_name(const char *name);

/* --- connection strings ----------------------------------------------------------------------- */

/* The connection string for a server on this machine. */
struct pfs_path pfs_pg_conninfo_local(const struct pfs_pg_server *server);
/* Append KEY='VALUE'. */
void pfs_pg_conninfo_add(struct pfs_path *conninfo, const char *key, const char *value);
/* Append all parameters of a user's connection string or URI. Returns false if `given` is
 * neither. */
bool pfs_pg_conninfo_merge(struct pfs_path *conninfo, const char *given) PFS_MUST_USE;
/* The string with which other programs make the same connection, with the same settings. Everybody
 * can read command lines, so a password goes into a file in `dir`, unless that is NULL. */
int pfs_pg_conninfo_of(struct pfs_pg_session *s, const char *dir,
                       struct pfs_path *out) PFS_MUST_USE;
/* Whether a server responds at `conninfo`, even if it rejects all logins. */
bool pfs_pg_conninfo_answers(const char *conninfo);
/* Whether the server at `conninfo` is neither starting nor shutting down. */
bool pfs_pg_conninfo_is_ready(const char *conninfo);

#endif
