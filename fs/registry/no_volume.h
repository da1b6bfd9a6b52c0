/* Tells the user what a store holds in place of the volume that they expected, and what to type
 * next. After a disaster, the URL of a bucket may be all that they know. Threads: any. */
#ifndef PFS_REGISTRY_NO_VOLUME_H
#define PFS_REGISTRY_NO_VOLUME_H

#include "base/path.h"
#include "objstore/objstore.h"

/* Call this if pfs_root_get() has found no root. Fails with PFS_ENOENT, and a message about what is
 * there instead: a volume that has lost its root, a cluster's volumes, volumes or clusters one
 * level down, or nothing, followed by `hint`. options: those of the store that the printed commands
 * need, without secrets; or NULL. May also return errors of the store. */
int pfs_no_volume_explain(struct pfs_objstore *store, const char *options,
                          const char *hint) PFS_MUST_USE;

/* One line for a shell, with the commands that start Postgres from the volume at `url` on this
 * machine. `recovers`: the first one gives up the volume's safekeepers. */
struct pfs_path pfs_no_volume_commands(const char *url, const char *options, bool recovers);

#endif
