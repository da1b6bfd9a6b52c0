/* Adds missing visibility map pages to a data directory before a server starts. Without them, some
 * releases of Postgres panic during recovery (fs/postgres/map_repair.h). */
#ifndef PFS_PG_POLICY_VISIBILITY_MAPS_H
#define PFS_PG_POLICY_VISIBILITY_MAPS_H

#include "pg/cluster/cluster.h"

/* Add the pages that the recovery of a stopped cluster would miss. Whatever fails is left out:
 * Postgres then reports it. It stops early if the thread is canceled. */
void pfs_pg_visibility_maps_fill(const struct pfs_pg_cluster *c);

#endif
