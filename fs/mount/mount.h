/* The parts of a mount. Private to fs/mount. */
#ifndef PFS_MOUNT_MOUNT_H
#define PFS_MOUNT_MOUNT_H

#include <stdatomic.h>
#include <stdint.h>
#include <sys/types.h>

#include "fs/api/unmount_result.h"
#include "fs/mount/fuse_api.h"
#include "fs/mount/handles.h"
#include "fs/mount/mount_trees.h"
#include "fs/mount/notify.h"
#include "fs/mount/snapshot_rmdir.h"
#include "fs/node/node.h"
#include "fs/volume/relative_names.h"

struct pfs_mount {
    struct pfs_node *node;
    struct pfs_mount_trees trees;
    struct pfs_handles handles;
    struct fuse_session *se;
    struct pfs_notifier notifier;
    struct pfs_relative_names relative;
    struct pfs_snapshot_rmdirs rmdirs;
    struct pfs_unmount_result outcome; /* tells waiting umount processes how the mount ended */
    _Atomic uint32_t root; /* the branch or view that is the mount's root; 0: a synthetic root */
    uid_t owner_uid; /* of the volume; the owner may create and delete branches and snapshots */
    gid_t owner_gid;
    _Atomic uint64_t changed_ns; /* when a branch or snapshot was last created or deleted */
    atomic_uint asking;          /* requests in pfs_synthetic_refresh() */
    /* The setting direct_io has applied to a file; a supervised mount records this in handover.h
     * instead. */
    atomic_bool had_direct;
};

#endif
