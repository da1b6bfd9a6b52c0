/* Resources that all nodes of one process share, so that an open volume costs little and the limits
 * on memory and disk apply to all volumes together. Each resource is divided so that one node can't
 * crowd the others out:
 *
 *   resource                  how it is divided                               where
 *   ------------------------  ----------------------------------------------  --------------
 *   threads for tasks         volumes take turns in each thread pool          base/workers.h
 *   block cache, open layers  evicted from the volume that has the most       block_cache.h
 *   memtables                 the larger memtables are flushed                memtable.h
 *   the disk's reserve        one for all volumes, in DIR/.reserve            reserve.h
 *   space granted to writers  the largest volume runs out of space first      space_grants.h
 *   disk cache, local layers  each volume may keep an equal share of layers   remote.h
 *   objects read ahead        each volume may keep an equal share             objio.h
 *
 * Connections to an object store, and its keys, are shared by the process (net/http_client.h).
 * Threads: any, except create and destroy. */
#ifndef PFS_NODE_SHARED_RESOURCES_H
#define PFS_NODE_SHARED_RESOURCES_H

#include "fs/node/mount_options.h"
#include "fs/remote/remote.h"
#include "fs/volume/volume.h"

struct pfs_resources;

/* Create the shared resources. dir: the local directory that contains the volumes' directories. The
 * sizes in opt are for all volumes together. Errors: PFS_ENOMEM; those of opening dir. */
int pfs_resources_create(const struct pfs_mount_options *opt, const char *dir,
                         struct pfs_resources **out) PFS_MUST_USE;
/* Free `resources`, which may be NULL. All nodes that use them must be closed. */
void pfs_resources_destroy(struct pfs_resources *resources);

/* Make a part of a node use the shared resources. Call these before the part is opened or used.
 * They do nothing if `resources` is NULL. */
void pfs_resources_join_remote(struct pfs_resources *resources, struct pfs_remote_config *config);
void pfs_resources_join_disk(struct pfs_resources *resources, struct pfs_volume_dir *volume_dir);
void pfs_resources_join_volume(struct pfs_resources *resources, struct pfs_volume_config *config);

#endif
