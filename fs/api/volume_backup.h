/* Backs up the volume of a node, and finds out what the backup lacks although it has all of the
 * volume. Threads: as for pfs_clone_out(). */
#ifndef PFS_FS_API_VOLUME_BACKUP_H
#define PFS_FS_API_VOLUME_BACKUP_H

#include "fs/backup/clone.h"
#include "fs/node/node.h"

/* The names for --ignore. The first refuses a backup, and the others make it incomplete:
 *
 *     gone      the destination has lost the backup that this volume has made there
 *     outside   a part of a cluster is outside the volume (fs/postgres/outside_parts.h)
 *     stale     the volume lacks later commits: it has stopped following its source
 *               (follower_report.h), or it has crashed and its safekeepers are away */
#define PFS_BACKUP_OBSTACLES "gone,outside,stale"

/* Like pfs_clone_out(), but also set stats->outside and stats->stale, unless how.consent accepts
 * them. how.outside is ignored. Errors: also PFS_EINVAL the store is on the volume's own mount. */
int pfs_volume_back_up(struct pfs_node *node, struct pfs_objstore *to, struct pfs_clone_how how,
                       struct pfs_clone_stats *stats) PFS_MUST_USE;

#endif
