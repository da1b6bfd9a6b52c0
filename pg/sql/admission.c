#include "pg/sql/admission.h"

#include <stdlib.h>

#include "base/clock.h"
#include "pg/cluster/owner.h"
#include "pg/sql/sql_impl.h"
#include "pg/sql/sql_states.h"

#define PATIENCE_S 10

/* Log in again, for the SQLSTATE. These states don't depend on who logs in. */
static bool is_refused_by_servers_fault(const struct pfs_pg_cluster *c, const char *conninfo)
{
    static const char *const faults[] = {
        PFS_SQL_INSUFFICIENT_RESOURCES, PFS_SQL_OPERATOR_INTERVENTION, PFS_SQL_SYSTEM_ERROR,
        PFS_SQL_INTERNAL_ERROR,         PFS_SQL_DATA_CORRUPTED,        PFS_SQL_INDEX_CORRUPTED};
    bool is_fault = false;
    PGconn *conn;
    int err;

    pfs_pg_sql_use_home(c, true);
    pfs_pg_owner_begin(c);
    conn = PQconnectStart(conninfo);
    err = pfs_pg_sql_await_login(conn);
    pfs_pg_owner_end();
    pfs_pg_sql_use_home(c, false);
    for (size_t i = 0; !err && i < sizeof(faults) / sizeof(*faults); i++)
        is_fault |= pfs_pg_sql_login_has_state(conn, faults[i]);
    PQfinish(conn);
    return is_fault;
}

/* Our own session takes one of the connections, and is about to end. */
static int check_has_room(struct pfs_pg_session *s)
{
    char free_connections[16];
    const int err = pfs_pg_sql(s, "select " PFS_PG_FREE_CONNECTIONS " + 1", NULL, free_connections,
                               sizeof(free_connections));

    if (err || atoi(free_connections) > 0)
        return err;
    return pfs_fail(PFS_EBUSY, "all connections but the reserved ones are in use: end sessions, or "
                               "raise max_connections");
}

int pfs_pg_admission_open(const struct pfs_pg_cluster *c, const struct pfs_pg_server *server,
                          const char *more, struct pfs_pg_session **out)
{
    const struct pfs_path limited = pfs_path("connect_timeout=%d %s", PATIENCE_S, more);
    const uint64_t began_ms = pfs_mono_ms();
    int err = pfs_pg_sql_open_local_with(c, server, limited.s, out);
    const struct pfs_path why = pfs_path("%s", pfs_err_message());

    if (!err) {
        if ((err = check_has_room(*out)))
            pfs_pg_sql_close(out);
        return err;
    }
    /* Older versions of libpq count whole seconds, and so may give up one second early. */
    if (pfs_mono_ms() - began_ms >= (PATIENCE_S - 1) * 1000)
        return pfs_fail(PFS_EBUSY, "it hasn't answered a login within %d s", PATIENCE_S);
    if (is_refused_by_servers_fault(c, pfs_pg_sql_local_conninfo(server, more).s))
        err = PFS_EBUSY;
    return pfs_fail(err, "%s", why.s);
}
