/* A temporary branch that is deleted after use, with a mount and a private directory. If the volume
 * isn't mounted, it is mounted in that directory, because a mount shows all branches, and the
 * volume itself may be in a place that few users can access. */
#ifndef PFS_PG_COPY_TEMP_BRANCH_H
#define PFS_PG_COPY_TEMP_BRANCH_H

#include <limits.h>
#include <stdbool.h>
#include <sys/types.h>

#include "base/err.h"
#include "fs/node/wait_notice.h"

struct pfs_temp_branch {
    const char *volume; /* borrowed from the caller, or points to `local` */
    char *local;        /* the directory that our own mount has given to a pagefs:// URL */
    pfs_tell_fn *tell;
    char dir[32];            /* private, below /tmp; others may traverse it */
    char own[40];            /* in `dir`, accessible to root and the cluster's owner */
    char branch[64];         /* "" until it is created */
    char root[PATH_MAX];     /* the branch's root directory */
    char mount[64], log[64]; /* our own mount, if the volume had none */
    pid_t mount_pid;         /* 0: the volume was mounted already */
    pid_t renewal;           /* the process that extends the branch's expiry time, or did so last */
    uint64_t renewed_ns;     /* monotonic time of the last extension */
};

/* Create a branch from a point in history (NULL: none), and mount the volume if necessary. `tell`
 * learns what the mount is waiting for. Returns 1 if the thread is canceled. In that case and
 * after an error, everything is removed again. Errors: those of branch.create and of the mount. */
int pfs_temp_branch_make(const char *volume, const char *point, pfs_tell_fn *tell,
                         struct pfs_temp_branch *out) PFS_MUST_USE;
/* Make the cluster's owner the owner of the private directory. */
int pfs_temp_branch_let_in(const struct pfs_temp_branch *t, uid_t uid, gid_t gid) PFS_MUST_USE;
/* Keep the branch from expiring. Cheap, and never waits; call it every few minutes. */
void pfs_temp_branch_renew(struct pfs_temp_branch *t);
/* Delete the branch, end the mount, and remove the directory with its contents. Continues after a
 * failure, or if the thread is canceled while the mount doesn't answer; the message says what is
 * left. Waits for a mount of our own until it has saved everything, or the thread is canceled.
 * Errors: PFS_EIO that mount couldn't; PFS_ECANCELED; those of branch.delete. */
int pfs_temp_branch_end(struct pfs_temp_branch *t) PFS_MUST_USE;

#endif
