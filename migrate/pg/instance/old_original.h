/* Recognizes a cluster that version 0.8 has started with --original. */
#ifndef PFS_MIGRATE_PG_INSTANCE_OLD_ORIGINAL_H
#define PFS_MIGRATE_PG_INSTANCE_OLD_ORIGINAL_H

#include <jansson.h>

#include "pg/cluster/cluster.h"

/* Version 0.8 had the role only on the command line, which Postgres keeps in postmaster.opts. */
bool pfs_old_original_ran_here(const struct pfs_pg_cluster *c, const json_t *branch);

#endif
