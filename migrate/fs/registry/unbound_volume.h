/* Records the place of a volume below a prefix, where an earlier release has left it out. */
#ifndef PFS_MIGRATE_FS_REGISTRY_UNBOUND_VOLUME_H
#define PFS_MIGRATE_FS_REGISTRY_UNBOUND_VOLUME_H

#include "fs/registry/registry.h"

/* Bind a closed volume in a store to its place (binding.h), if an older program has left its root
 * unbound. This is done only if one of the volume's safekeepers is in `given`, or no safekeepers
 * are given. Opening the volume would do the same. */
int pfs_registry_bind(struct pfs_registry *r, const struct pfs_registry_entry *entry,
                      const struct pfs_members *given) PFS_MUST_USE;

#endif
