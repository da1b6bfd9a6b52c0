/* Tells the user which unlogged tables a copy's recovery has emptied. */
#ifndef PFS_PG_INSTANCE_UNLOGGED_NOTICE_H
#define PFS_PG_INSTANCE_UNLOGGED_NOTICE_H

#include "pg/process/server.h"

/* Whether the next start of a stopped cluster empties its unlogged tables. */
bool pfs_pg_start_empties_unlogged(const struct pfs_pg_cluster *c);

/* A warning that names the unlogged tables which are empty on a running server; "" if there are
 * none. Only databases whose files show unlogged relations are queried. If that fails, or `server`
 * is NULL, the warning has no names. */
struct pfs_path pfs_pg_unlogged_notice(const struct pfs_pg_cluster *c,
                                       const struct pfs_pg_server *server);

#endif
