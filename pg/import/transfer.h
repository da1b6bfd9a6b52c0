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

/* What becomes of a cluster that the target has. */
enum pfs_pg_transfer_mode {
    PFS_TRANSFER_NEW,      /* it is an error */
    PFS_TRANSFER_REPLACES, /* it is removed when the transfer finishes */
    PFS_TRANSFER_UPDATES,  /* it is taken up like an incomplete copy */
};

struct pfs_pg_transfer {
    const struct pfs_pg_cluster *from; /* borrowed; its `data` is "" if it is on another machine */
    struct pfs_pg_cluster to;          /* the copy, where it is at the moment */
    struct pfs_path target, work;
    int target_fd, work_fd; /* `work_fd` is locked */
    bool replaces, resumes, patches, progress;
    /* Set by the caller: apart from the WAL, files of the same size and time are equal. */
    bool is_patched;
};

/* Begin a transfer; call pfs_pg_transfer_release() even after an error.
 * Errors: PFS_EEXIST the target has a cluster; PFS_EBUSY another command is copying there. */
int pfs_pg_transfer_begin(const struct pfs_pg_cluster *from, const char *target,
                          enum pfs_pg_transfer_mode mode, struct pfs_pg_transfer *t) PFS_MUST_USE;
void pfs_pg_transfer_release(struct pfs_pg_transfer *t);

/* Remove what an earlier attempt has left. */
int pfs_pg_transfer_clear(const struct pfs_pg_transfer *t) PFS_MUST_USE;
/* Call cb for the data directory and for each tablespace, with its paths in the source and in the
 * copy. A nonzero result ends the loop and is returned. */
typedef int pfs_pg_transfer_part_cb(void *ctx, const char *from, const char *to);
int pfs_pg_transfer_each_part(const struct pfs_pg_transfer *t, pfs_pg_transfer_part_cb *cb,
                              void *ctx) PFS_MUST_USE;
/* Remove the tablespaces of an earlier attempt that the source has dropped since. */
int pfs_pg_transfer_drop_stale(const struct pfs_pg_transfer *t) PFS_MUST_USE;
/* Copy the files of a cluster that nobody changes. */
int pfs_pg_transfer_files(const struct pfs_pg_transfer *t) PFS_MUST_USE;
/* Like pfs_pg_transfer_files(), but overwrite the files of the cluster that is replaced, writing
 * only the pages that differ. The old cluster is unusable as soon as this begins. */
int pfs_pg_transfer_patch(struct pfs_pg_transfer *t) PFS_MUST_USE;
/* Make the copy durable, and move it to its place. */
int pfs_pg_transfer_finish(struct pfs_pg_transfer *t) PFS_MUST_USE;

#endif
