/* Detects a local client that has connected to a worktree's address (its fixed Postgres port; see
 * dev_address.h) although it should use another database. */
#ifndef PFS_APPS_DEV_ADDRESS_CLIENT_WORKTREE_H
#define PFS_APPS_DEV_ADDRESS_CLIENT_WORKTREE_H

#include "apps/dev/text_list.h"

#include "base/path.h"
#include <sys/types.h>

/* The name prefix of a run's lock file in the project's directory. The file has four lines: the
 * fields of struct pfs_dev_run. */
#define PFS_DEV_RUN_LOCK "run-"

/* A `pagefs dev run`, and its copy. */
struct pfs_dev_run {
    pid_t pid;
    char name[64]; /* as in its command's PAGEFS_DB */
    char superuser[64];
    struct pfs_path data; /* the copy's data directory */
};

/* Write a run to its lock file. */
void pfs_dev_run_write(int lock_fd, const struct pfs_dev_run *run);

/* The worktree and project that an address serves. */
struct pfs_client_scope {
    struct pfs_path worktree, project_dir;
    struct pfs_path mount;          /* without symbolic links */
    struct pfs_path git_common;     /* the directory that all worktrees share */
    struct pfs_text_list same_port; /* the worktrees of other projects that want this port */
};

/* Zeroed for a client that belongs to this worktree, or can't be inspected. */
struct pfs_client_origin {
    /* The data directory of the server that it must reach: its run's copy, or its own if it is a
     * server's process, as for postgres_fdw or a subscription. */
    struct pfs_path data;
    char superuser[64];      /* a superuser of the server on `data`; "": none is known */
    struct pfs_path refusal; /* why the client is refused, as from another worktree; or "" */
};

/* Find out about the process at the other end of a connection. Threads: any. */
struct pfs_client_origin pfs_client_origin(int fd, const struct pfs_client_scope *scope);

#endif
