/* Keeps rmdir(2) of a snapshot from misleading the snapshot's readers.
 *
 * While a program is reading the snapshot, rmdir fails. But a program can also be in the snapshot
 * without the mount's knowledge: by its working directory, as a stalled rsync is, or by a bind
 * mount. The kernel marks a removed directory as dead, and then lists it as empty without asking.
 * So the kernel must never remove the directory that readers have:
 *
 *     RMDIR    is answered with ESTALE, and the kernel repeats the system call once
 *     LOOKUP   by that thread gets a *stand-in*, a directory in which every request fails; the
 *              kernel drops the name of the real one, which stays usable for those who are in it
 *     RMDIR    deletes the snapshot, and the stand-in dies
 *
 * Threads: any. */
#ifndef PFS_MOUNT_SNAPSHOT_RMDIR_H
#define PFS_MOUNT_SNAPSHOT_RMDIR_H

#include <pthread.h>
#include <stdbool.h>
#include <stdint.h>

#include "fs/mount/fuse_api.h"
#include "fs/volume/catalog/catalog.h"

#define PFS_RMDIRS_MAX 256

struct pfs_mount;

/* The calls between their two RMDIR requests; a ring, guarded by mu. */
struct pfs_snapshot_rmdirs {
    pthread_mutex_t mu;
    uint32_t n_begun;
    struct pfs_snapshot_rmdir {
        pid_t thread;        /* 0: the entry is free */
        uint64_t created_ns; /* of the snapshot */
        uint32_t number;     /* of the call, and of its stand-in */
    } calls[PFS_RMDIRS_MAX];
};

/* Handle a RMDIR up to the deletion. Returns 0 if the caller should now ask for that. Errors:
 * PFS_EBUSY it is being read; PFS_ESTALE this was the first of the two requests. */
int pfs_snapshot_rmdir_prepare(fuse_req_t req, const char *name) PFS_MUST_USE;

/* If this thread is removing the snapshot, fill in the stand-in and return true. */
bool pfs_snapshot_rmdir_stand_in(struct pfs_mount *m, const struct pfs_snapshot_ref *snapshot,
                                 pid_t thread, struct fuse_entry_param *e);

#endif
