/* Finds out whether a client on this machine is meant for another database than an address has. */
#ifndef PFS_APPS_DEV_ADDRESS_CLIENT_WORKTREE_H
#define PFS_APPS_DEV_ADDRESS_CLIENT_WORKTREE_H

#include "apps/dev/text_list.h"
#include "base/path.h"

/* A command of `dev run` has the project's directory in this variable. */
#define PFS_DEV_RUN_VARIABLE "PAGEFS_DEV_RUN"
/* The name of its lock in that directory begins with this. Unless the run is a rehearsal, that
 * file has the pid of `dev run`. */
#define PFS_DEV_RUN_LOCK "run-"

/* Where an address belongs. */
struct pfs_client_scope {
    struct pfs_path worktree, project_dir;
    struct pfs_path git_common;     /* the directory that all worktrees share */
    struct pfs_text_list same_port; /* the worktrees of other projects that want this port */
};

/* Why the process at the other end of a TCP connection is refused: it works in another worktree, or
 * was given a copy by `dev run`. "": it isn't, or it is hidden from us. Threads: any. */
struct pfs_path pfs_client_refusal(int fd, const struct pfs_client_scope *scope);

#endif
