/* Turns off the foreign servers and dblink that a copy has inherited, and turns them on again.
 * Through them a statement on the copy would change other servers, or the original itself.
 *
 * No setting of Postgres does that, so the catalogs are changed in single-user mode, and the change
 * holds whoever starts the server. A server of postgres_fdw gets an option with which it can't
 * connect. The functions of dblink and the handlers of other wrappers, except file_fdw, get a
 * setting with which they fail. pg_upgrade accepts both. */
#ifndef PFS_PG_POLICY_FOREIGN_SERVERS_H
#define PFS_PG_POLICY_FOREIGN_SERVERS_H

#include "pg/process/server.h"

/* The option --foreign-servers is passed as this Postgres setting. The cluster's configuration may
 * have it, too. */
#define PFS_PG_FOREIGN_SERVERS "pagefs.foreign_servers"

/* Whether the cluster may have foreign servers or dblink. Runs no program. */
bool pfs_pg_foreign_servers_may_exist(const struct pfs_pg_cluster *c);
/* Whether the user has asked for them, in `given` or in the cluster's configuration. */
bool pfs_pg_foreign_servers_are_wanted(const struct pfs_pg_cluster *c,
                                       const struct pfs_pg_settings *given);

/* Turn them off, or on again, in a cluster on which no server runs. No program is run if there is
 * nothing to change. May be repeated after a crash. s: the settings of its server.
 * Errors: PFS_EIO, with Postgres's message; PFS_ECANCELED. */
int pfs_pg_foreign_servers_turn_off(const struct pfs_pg_cluster *c,
                                    const struct pfs_pg_settings *s) PFS_MUST_USE;
int pfs_pg_foreign_servers_turn_on(const struct pfs_pg_cluster *c,
                                   const struct pfs_pg_settings *s) PFS_MUST_USE;

#endif
