/* A temporary directory outside a volume, in which a cluster is loaded at the speed of the disk.
 * Like the scratch databases of a test run, the load never reaches FUSE, and has no history.
 *
 * Invariants:
 * 1. The directory is on the volume's own filesystem, so the data reaches no other disk, which
 *    might lack encryption. It is beside the volume or, if the cluster's owner can't get there, in
 *    the directory for temporary files.
 * 2. A tenth of the disk stays free, and at least 2 GiB: with less, volumes give up history. The
 *    load may use half of the other free space, since its copy may need as much again.
 * 3. The directory is locked while it is in use. The next load removes one that a killed command
 *    has left. */
#ifndef PFS_PG_SCRATCH_LOAD_DIRECTORY_H
#define PFS_PG_SCRATCH_LOAD_DIRECTORY_H

#include <pthread.h>
#include <stdatomic.h>

#include "pg/cluster/cluster.h"

struct pfs_load_directory {
    struct pfs_path path;    /* this process owns it, and others may traverse it */
    int fd;                  /* holds the lock */
    uint64_t share_bytes;    /* what the load may use, and as much must stay for its copy */
    atomic_bool has_run_out; /* the load needs more space than it may use */

    /* While a server is watched. */
    pid_t server;
    pthread_t watcher;
    int stop_fd;
};

/* Make a directory for a cluster of at least `bytes`. `volume` is the volume's directory. Returns
 * false if there is no place that keeps the invariants. */
bool pfs_load_directory_make(const char *volume, const char *temp_dir,
                             const struct pfs_pg_cluster *owner, uint64_t bytes,
                             struct pfs_load_directory *out) PFS_MUST_USE;
/* Remove the directory with its contents. A failure is only a warning. */
void pfs_load_directory_remove(struct pfs_load_directory *dir);

/* Watch the free space until pfs_load_directory_unwatch(). If it runs out, set has_run_out, and
 * shut the server down at once. The server must be a child that isn't reaped meanwhile.
 * Errors: there is no thread or descriptor to spare. */
int pfs_load_directory_watch(struct pfs_load_directory *dir, pid_t server) PFS_MUST_USE;
void pfs_load_directory_unwatch(struct pfs_load_directory *dir);

#endif
