/* Provides the directories for the scratch databases of a `dev run`
 * (pg/scratch/scratch_databases.h), and removes them. A run has this entry beside the volume:
 *
 *     volume.scratch/BRANCH/data     a link to its data directory
 *                          /memory   a link to a directory in /dev/shm
 *                          /disk/    for databases that are created while memory is short
 *                          /tmp/     for Postgres' temporary files, which may be of any size
 *
 * A database stays where it was created. So memory is used only while it has room for several more
 * copies of all that the cluster had when the run began. */
#ifndef PFS_APPS_DEV_DEV_SCRATCH_H
#define PFS_APPS_DEV_DEV_SCRATCH_H

#include "apps/dev/dev_project.h"
#include "pg/cluster/cluster.h"

/* Begins as zeros. */
struct dev_scratch {
    const struct pfs_pg_cluster *cluster;
    struct pfs_path entry;
    uint64_t needed_bytes; /* free memory, for further databases to go there */
    bool uses_memory;      /* new databases go there */
    /* Once they no longer do: when to look there for dropped ones, in monotonic time. */
    uint64_t next_sweep_ns;
};

/* Call this when the run's server has started. Borrows the cluster. Errors: those of files; the
 * cluster is then as it was. */
int dev_scratch_begin(struct dev_scratch *s, const struct dev_project *p, const char *branch,
                      const struct pfs_pg_cluster *c) PFS_MUST_USE;
/* Call this often during the run, with the struct dev_scratch. */
void dev_scratch_watch(void *scratch);

/* Whether a branch's cluster has its databases in a scratch directory. */
bool dev_scratch_is_used(const struct dev_project *p, const char *branch);
/* Move them into the volume. The branch's server must be stopped. Errors: those of
 * pfs_pg_scratch_move_in(). */
int dev_scratch_move_in(const struct dev_project *p, const char *branch) PFS_MUST_USE;

/* Remove the entries of runs that have ended, and whose servers have stopped. */
int dev_scratch_remove_ended(const struct dev_project *p) PFS_MUST_USE;

#endif
