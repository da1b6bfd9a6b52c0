/* Reads a Postgres cluster in one past state of a branch: its control file, its WAL, and the status
 * of its transactions. Threads: one at a time. */
#ifndef PFS_FS_POSTGRES_CLUSTER_STATE_H
#define PFS_FS_POSTGRES_CLUSTER_STATE_H

#include "fs/postgres/follower_mark.h"
#include "fs/postgres/wal/pg_wal_reader.h"
#include "fs/volume/history.h"

/* Identifies one cluster throughout a branch's history. A cluster that is created anew in the same
 * directory counts as a different one. */
struct pfs_pg_lifetime {
    struct pfs_history history;
    uint64_t data;      /* the inode of its directory */
    uint64_t system_id; /* 0: accept any cluster in that directory */
};

struct pfs_pg_cluster_state {
    const struct pfs_pg_lifetime *of;
    bool lacks_wal; /* a server is running, but its pg_wal is outside the branch */
    /* The cluster exists, and has the WAL of its last checkpoint. If not, nothing below is
     * valid. */
    bool exists;
    bool runs; /* a server is running on the cluster, or has crashed */
    struct pfs_pg_control control;
    uint64_t next_xid;            /* at its last checkpoint, with the epoch; 0: not known */
    struct pfs_pg_wal_source wal; /* of the newest timeline */

    struct pfs_tree *tree;
    uint64_t wal_dir;
    uint32_t newest_timeline, block_bytes;
    struct pfs_handle *file; /* of the segment that was read last; or NULL */
    uint64_t file_ino;
    pfs_lsn file_lsn;
};

/* Open the cluster in the state at `lsn`. Call pfs_pg_cluster_state_close() even after an error,
 * and don't move *out until then. Borrows `of`.
 * Errors: those of pfs_history_open() and of reading. It is no error if the files aren't a
 * cluster's, or the state is no longer kept. */
int pfs_pg_cluster_state_open(const struct pfs_pg_lifetime *of, pfs_lsn lsn,
                              struct pfs_pg_cluster_state *out) PFS_MUST_USE;
/* May be called twice, or on a zeroed struct. */
void pfs_pg_cluster_state_close(struct pfs_pg_cluster_state *s);

/* Check that pagefs supports the cluster's version. Call this before decoding the contents of its
 * WAL records or catalogs. Errors: those of pfs_pg_version_check() and of reading. */
int pfs_pg_cluster_state_check_version(const struct pfs_pg_cluster_state *s) PFS_MUST_USE;

/* Find the end of the WAL and the latest timeline of the cluster whose data directory has the inode
 * `data`. Both results are 0 if that directory has no cluster with this system_id. */
int pfs_pg_wal_end_in(struct pfs_tree *tree, uint64_t data, uint64_t system_id, pfs_lsn *end,
                      uint32_t *timeline) PFS_MUST_USE;

/* Like pfs_pg_wal_read(), for the WAL that recovery would replay for the cluster in a tree's
 * directory. Reads nothing unless there is such WAL and the cluster's page size is block_bytes. */
int pfs_pg_wal_read_in(struct pfs_tree *tree, uint64_t data, uint32_t block_bytes,
                       pfs_pg_record_cb *cb, void *ctx) PFS_MUST_USE;

/* Find the inode of the segment that has this LSN. Errors: PFS_ENOENT. */
int pfs_pg_cluster_state_segment(struct pfs_pg_cluster_state *s, pfs_lsn lsn,
                                 uint64_t *ino) PFS_MUST_USE;

/* Whether the cluster's commits come from a server outside the volume: it is a follower, or a
 * standby that isn't a replica of another branch. *mark is zeros unless `pagefs follow` has run
 * it. */
int pfs_pg_cluster_state_follows(struct pfs_pg_cluster_state *s, bool *follows,
                                 struct pfs_follow_mark *mark) PFS_MUST_USE;

/* Whether the cluster is a logical follower that is being copied from its source
 * (pg/policy/follower_gaps.h). */
int pfs_pg_cluster_state_is_copying(struct pfs_pg_cluster_state *s, bool *out) PFS_MUST_USE;

/* Check an xid that a user has given. A logical follower and its copies have their own xids, in an
 * epoch of their own, so for them the xid must include the epoch. Errors: PFS_ERANGE. */
int pfs_pg_cluster_state_check_xid(struct pfs_pg_cluster_state *s, uint64_t xid) PFS_MUST_USE;

/* Whether the cluster's files show that a transaction has ended. They show it at the latest once a
 * checkpoint that began after the transaction's end is complete. */
int pfs_pg_cluster_state_has_ended(struct pfs_pg_cluster_state *s, uint64_t xid,
                                   bool *out) PFS_MUST_USE;

/* Resolve a path from a directory, without following symlinks. *out is 0 if it doesn't exist. */
int pfs_pg_find_path(struct pfs_tree *tree, uint64_t from, const char *path,
                     uint64_t *out) PFS_MUST_USE;
/* Find a data directory's pg_wal. It may be a link to another directory of the branch, with a path
 * that begins at the volume's mount point. *out is 0 if it isn't in the branch. */
int pfs_pg_find_wal(struct pfs_tree *tree, uint64_t data, uint64_t *out) PFS_MUST_USE;

#endif
