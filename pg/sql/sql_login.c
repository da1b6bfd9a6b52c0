/* Finds out why a server refuses a login, and whether it accepts a role's password. sql.h and
 * sql_impl.h declare the functions.
 *
 * libpq has no function for the SQLSTATE of a refused login. But it puts that into its message if
 * the connection is set to be verbose, which needs a connection that is opened step by step. */
#include <poll.h>

#include "base/cancel.h"
#include "base/clock.h"
#include "pg/cluster/owner.h"
#include "pg/sql/sql_impl.h"
#include "pg/sql/sql_states.h"

#define LOGIN_MS       30000
#define POLL_MS        100
#define PARAMETERS_MAX 128 /* libpq has about 50 */

struct parameters {
    const char *keys[PARAMETERS_MAX + 1], *values[PARAMETERS_MAX + 1];
    unsigned n;
};

/* Of two parameters with one key, the later one counts. */
static void add(struct parameters *p, const char *key, const char *value)
{
    if (value && p->n < PARAMETERS_MAX) {
        p->keys[p->n] = key;
        p->values[p->n++] = value;
    }
}

/* Use the address and the TLS parameters of `model`, but not its settings for the session. */
static PGconn *start_login(PGconn *model, const char *role, const char *password)
{
    PQconninfoOption *all = PQconninfo(model);
    struct parameters p = {0};

    for (const PQconninfoOption *o = all; o && o->keyword; o++)
        if (strcmp(o->keyword, "options") != 0 && strcmp(o->keyword, "hostaddr") != 0)
            add(&p, o->keyword, o->val);
    add(&p, "host", PQhost(model));
    add(&p, "hostaddr", PQhostaddr(model));
    add(&p, "port", PQport(model));
    add(&p, "target_session_attrs", "any");
    add(&p, "user", role);
    add(&p, "password", password);
    PGconn *conn = all ? PQconnectStartParams(p.keys, p.values, 0) : NULL;

    PQconninfoFree(all);
    return conn;
}

int pfs_pg_sql_await_login(PGconn *conn)
{
    const uint64_t until_ms = pfs_mono_ms() + LOGIN_MS;
    PostgresPollingStatusType next =
        PQstatus(conn) == CONNECTION_BAD ? PGRES_POLLING_FAILED : PGRES_POLLING_WRITING;

    if (!conn)
        return pfs_fail(PFS_ENOMEM, "out of memory");
    PQsetErrorVerbosity(conn, PQERRORS_VERBOSE);
    PQsetNoticeProcessor(conn, drop_notice, NULL);
    while (next != PGRES_POLLING_OK && next != PGRES_POLLING_FAILED) {
        struct pollfd socket = {.fd = PQsocket(conn),
                                .events = next == PGRES_POLLING_READING ? POLLIN : POLLOUT};

        if (pfs_canceled())
            return PFS_ECANCELED;
        if (pfs_mono_ms() > until_ms)
            return pfs_fail(PFS_EIO, "%s, port %s, doesn't answer", PQhost(conn), PQport(conn));
        if (poll(&socket, 1, POLL_MS) > 0)
            next = PQconnectPoll(conn);
    }
    return 0;
}

/* The state follows the severity, as in "FATAL:  28P01: password authentication failed". */
bool pfs_pg_sql_login_has_state(const PGconn *conn, const char *state)
{
    return strstr(PQerrorMessage(conn), pfs_path(":  %s", state).s) != NULL;
}

/* LDAP, PAM and PgBouncer report a wrong password with less specific states. */
static bool rejects_password(const PGconn *conn)
{
    return pfs_pg_sql_login_has_state(conn, PFS_SQL_INVALID_PASSWORD) ||
           (PQconnectionUsedPassword(conn) &&
            (pfs_pg_sql_login_has_state(conn, PFS_SQL_INVALID_AUTHORIZATION) ||
             pfs_pg_sql_login_has_state(conn, PFS_SQL_PROTOCOL_VIOLATION)));
}

static enum pfs_pg_password_trial result_of(const PGconn *conn, struct pfs_path *why)
{
    const char *message = PQerrorMessage(conn);

    if (PQstatus(conn) == CONNECTION_OK) {
        *why = pfs_path("the server asks this machine for none");
        return PQconnectionUsedPassword(conn) ? PFS_PG_PASSWORD_ACCEPTED : PFS_PG_PASSWORD_UNTRIED;
    }
    *why = pfs_path("%.*s", (int)strcspn(message, "\n"), message);
    return rejects_password(conn) ? PFS_PG_PASSWORD_REJECTED : PFS_PG_PASSWORD_UNTRIED;
}

int pfs_pg_sql_try_password(const struct pfs_pg_cluster *c, const struct pfs_pg_session *s,
                            const char *role, const char *password, enum pfs_pg_password_trial *out,
                            struct pfs_path *why)
{
    pfs_pg_sql_use_home(c, true);
    pfs_pg_owner_begin(c);
    PGconn *conn = start_login(s->conn, role, password);
    const int err = pfs_pg_sql_await_login(conn);

    pfs_pg_owner_end();
    pfs_pg_sql_use_home(c, false);
    if (!err)
        *out = result_of(conn, why);
    PQfinish(conn);
    return err;
}
