/* What the nodes of one process share, so that an open volume costs little and the bounds on memory
 * and disk hold for all volumes together. Each node has a share, which keeps it from crowding the
 * others out:
 *
 *   what                        how it is divided                                  where
 *   --------------------------  -------------------------------------------------  ----------------
 *   threads for tasks           volumes take turns in each lane                    base/workers.h
 *   block cache, open layers    the volume that has the most gives way             block_cache.h
 *   memtables                   the larger ones are flushed                        memtable.h
 *   the disk's reserve          one for all, in DIR/.reserve                       reserve.h
 *   room promised to writers    one ledger; a larger volume is full earlier        room_grants.h
 *   disk cache, local layers    a volume may always have an equal part of layers   remote.h
 *   objects read ahead          likewise                                           objio.h
 *
 * Connections to an object store, and its keys, are shared by the process (net/http_client.h).
 * Threads: any, except create and destroy. */
#ifndef PFS_NODE_COMMONS_H
#define PFS_NODE_COMMONS_H

#include "fs/node/mount_options.h"
#include "fs/remote/remote.h"
#include "fs/volume/volume.h"

struct pfs_commons;

/* dir: the directory of this machine that has the volumes' directories. The sizes in opt are for
 * all volumes together. Errors: PFS_ENOMEM; those of opening dir. */
int pfs_commons_create(const struct pfs_mount_options *opt, const char *dir,
                       struct pfs_commons **out) PFS_MUST_USE;
/* All its nodes must be closed. commons may be NULL. */
void pfs_commons_destroy(struct pfs_commons *commons);

/* For a node's parts, before they are opened or used. Without commons, these do nothing. */
void pfs_commons_join_remote(struct pfs_commons *commons, struct pfs_remote_config *config);
void pfs_commons_join_disk(struct pfs_commons *commons, struct pfs_volume_dir *volume_dir);
void pfs_commons_join_volume(struct pfs_commons *commons, struct pfs_volume_config *config);

#endif
