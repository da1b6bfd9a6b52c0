/* A mount of one branch of a served volume, in a child process that dies with this one. It is the
 * branch's writer for a single term: once it is fenced, everything on it fails for good. */
#ifndef PFS_CLIENT_COMPUTE_MOUNT_H
#define PFS_CLIENT_COMPUTE_MOUNT_H

#include <stdatomic.h>
#include <stdint.h>
#include <sys/types.h>

#include "base/path.h"

struct pfs_compute {
    _Atomic pid_t pid; /* the mount's process, which any thread may kill; 0: nothing is mounted */
    _Atomic uint32_t branch;
    char device[32];
    struct pfs_path dir;
    struct pfs_path volume; /* the volume's directory on this machine, for pfs_client_ask() */
};

/* The id of the branch that contains `path`, as the mount reports it now. 0: the path can't be
 * reached. */
uint32_t pfs_client_branch_id(const char *path);

/* The path /run/pagefs/KIND-HASH, where HASH is derived from `dir`. Creates /run/pagefs if
 * necessary. */
struct pfs_path pfs_runtime_path(const char *kind, const char *dir);

/* Remove a dead mount from dir, and stop its servers. Errors: PFS_EBUSY a live mount is there. */
int pfs_compute_clear(const char *dir) PFS_MUST_USE;

/* Mount a branch on dir, an absolute path without links, and fence the branch's previous writer.
 * The mount logs to our standard error. Errors: PFS_EBUSY; PFS_EIO the mount failed; PFS_ECANCELED
 * (base/cancel.h). */
int pfs_compute_mount(struct pfs_compute *m, const char *url, const char *options,
                      const char *branch, const char *dir) PFS_MUST_USE;
/* Whether the mount was fenced, or its process has exited. */
bool pfs_compute_is_lost(const struct pfs_compute *m);
/* Stop the mount, if there is one, and the servers on it. With SIGTERM the mount gets some time to
 * save unsynced data; SIGKILL stops it at once. */
void pfs_compute_end(struct pfs_compute *m, int signal);

#endif
