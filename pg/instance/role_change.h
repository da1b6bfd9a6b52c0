/* Gives a cluster the role that the user has named with --copy or --original. */
#ifndef PFS_PG_INSTANCE_ROLE_CHANGE_H
#define PFS_PG_INSTANCE_ROLE_CHANGE_H

#include "pg/process/pg_place.h"

/* Record the role of the stopped cluster `c` in branch `name`; do nothing if it has that role. A
 * cluster has one original, so another branch that holds it becomes a copy. The new original has
 * left that one's history, so it begins a new timeline.
 * Errors: PFS_EBUSY the former original runs, or the branch is in use; those of the volume. */
int pfs_pg_role_change(const struct pfs_pg_place *p, const char *name,
                       const struct pfs_pg_cluster *c, enum pfs_pg_instance_role role) PFS_MUST_USE;

#endif
