/* Copies a cluster into a directory, for `pagefs import` and `pagefs export`:
 *
 *     TARGET/data              the data directory, with pg_wal inside
 *     TARGET/tablespaces/OID   its tablespaces, behind relative links
 *
 * Until the copy is complete, both are in TARGET/.incomplete, where nobody starts a server on them
 * by mistake, and where the next attempt resumes. Files are read and written as the cluster's
 * owner. */
#ifndef PFS_PG_IMPORT_TRANSFER_H
#define PFS_PG_IMPORT_TRANSFER_H

#include "base/path.h"
#include "pg/cluster/cluster.h"

struct pfs_pg_transfer {
    const struct pfs_pg_cluster *from; /* borrowed; its `data` is "" if it is on another machine */
    struct pfs_pg_cluster to;          /* the copy, where it is at the moment */
    struct pfs_path target, work;
    int target_fd, work_fd; /* `work_fd` is locked */
    bool replaces, resumes, patches, progress;
};

/* Begin a transfer; call pfs_pg_transfer_release() even after an error. replaces: any cluster in
 * the target is removed when the transfer finishes.
 * Errors: PFS_EEXIST the target has a cluster; PFS_EBUSY another command is copying there. */
int pfs_pg_transfer_begin(const struct pfs_pg_cluster *from, const char *target, bool replaces,
                          struct pfs_pg_transfer *t) PFS_MUST_USE;
void pfs_pg_transfer_release(struct pfs_pg_transfer *t);

/* Remove what an earlier attempt has left. */
int pfs_pg_transfer_clear(const struct pfs_pg_transfer *t) PFS_MUST_USE;
/* Copy the files of a cluster that nobody changes. */
int pfs_pg_transfer_files(const struct pfs_pg_transfer *t) PFS_MUST_USE;
/* Like pfs_pg_transfer_files(), but overwrite the files of the cluster that is replaced, writing
 * only the pages that differ. The old cluster is unusable as soon as this begins. */
int pfs_pg_transfer_patch(struct pfs_pg_transfer *t) PFS_MUST_USE;
/* Make the copy durable, and move it to its place. */
int pfs_pg_transfer_finish(struct pfs_pg_transfer *t) PFS_MUST_USE;

#endif
