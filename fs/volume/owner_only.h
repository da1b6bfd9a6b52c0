/* Checks that keep callers with limited rights (a grant, see grants.h, or the role compute) from
 * using what is reserved for the user who owns the volume: the branches that the owner relies on,
 * and the names and ids that these branches will need. */
#ifndef PFS_VOLUME_OWNER_ONLY_H
#define PFS_VOLUME_OWNER_ONLY_H

#include "fs/volume/catalog/catalog.h"

/* Refuse the default branch, protected branches, and their predecessors, which hold their history
 * after a restore, promotion or fail-over. Errors: PFS_EACCES; the message says which case
 * applies. */
int pfs_owner_only_check_branch(const struct pfs_catalog *c,
                                const struct pfs_branch_ref *ref) PFS_MUST_USE;

/* Refuse a new name that a schedule of snapshots will use. Errors: PFS_EACCES. */
int pfs_owner_only_check_scheduled(const struct pfs_catalog *c, const char *name) PFS_MUST_USE;
/* Like pfs_owner_only_check_scheduled(), but also refuses names that `pagefs ha` uses for
 * standbys of the owner's branches. */
int pfs_owner_only_check_name(const struct pfs_catalog *c, const char *name) PFS_MUST_USE;

/* Refuse a new branch if only a sixteenth of the catalog's entries or ids is left. A restore or a
 * standby needs one of each, and ids are never used again. Errors: PFS_ENOSPC. */
int pfs_owner_only_check_capacity(const struct pfs_catalog *c) PFS_MUST_USE;

#endif
