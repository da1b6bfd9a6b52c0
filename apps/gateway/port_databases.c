/* Implements the callbacks of the Postgres port (port.h) with the gateway's databases
 * (databases.h). */
#include "apps/gateway/database/databases.h"
#include "apps/gateway/port.h"

static int route(void *databases, const char *user, const char *min_lsn, void **out)
{
    struct pfs_db_route *r = NULL;
    const int err = pfs_databases_route(databases, user, min_lsn, &r);

    *out = r;
    return err;
}

static int poll_route(void *r, struct pfs_path *socket)
{
    return pfs_db_route_poll(r, socket);
}

static void logged_in(void *r)
{
    pfs_db_route_logged_in(r);
}

static void release(void *r)
{
    pfs_db_route_release(r);
}

static bool find_backend(void *databases, pid_t pid, struct pfs_path *socket)
{
    return pfs_databases_find_backend(databases, pid, socket);
}

static enum pfs_session_end session_end(void *r)
{
    return pfs_db_route_end(r);
}

const struct pfs_port_servers pfs_port_databases = {route,   poll_route,   logged_in,
                                                    release, find_backend, session_end};
