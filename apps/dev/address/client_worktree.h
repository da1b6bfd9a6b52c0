/* Detects a local client that has connected to a worktree's address (its fixed Postgres port; see
 * dev_address.h) although it should use another database. */
#ifndef PFS_APPS_DEV_ADDRESS_CLIENT_WORKTREE_H
#define PFS_APPS_DEV_ADDRESS_CLIENT_WORKTREE_H

#include "apps/dev/text_list.h"
#include "base/path.h"

/* `dev run` sets this environment variable to the project's directory for its command. */
#define PFS_DEV_RUN_VARIABLE "PAGEFS_DEV_RUN"
/* The name prefix of a run's lock file in the project's directory. Unless the run is a rehearsal,
 * the file contains the pid of `dev run`. */
#define PFS_DEV_RUN_LOCK "run-"

/* The worktree and project that an address serves. */
struct pfs_client_scope {
    struct pfs_path worktree, project_dir;
    struct pfs_path git_common;     /* the directory that all worktrees share */
    struct pfs_text_list same_port; /* the worktrees of other projects that want this port */
};

/* Why the process at the other end of a TCP connection is refused: it works in another worktree, or
 * was given a copy by `dev run`. Returns "" if the process is accepted, or can't be inspected.
 * Threads: any. */
struct pfs_path pfs_client_refusal(int fd, const struct pfs_client_scope *scope);

#endif
