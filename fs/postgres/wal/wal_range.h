/* Reads the WAL that one cluster has written in a branch's history, up to a given point. The range
 * begins where the cluster's servers began to run in this volume, or where the retained history
 * begins. Threads: one at a time. */
#ifndef PFS_FS_POSTGRES_WAL_WAL_RANGE_H
#define PFS_FS_POSTGRES_WAL_WAL_RANGE_H

#include "base/path.h"
#include "fs/postgres/wal/wal_history.h"
#include "fs/volume/volume.h"

struct pfs_pg_wal_range {
    struct pfs_pg_wal_history wal;
    struct pfs_path dir; /* of the cluster, from the branch's root: "/data" */
    bool has_siblings;   /* the branch has other clusters */
    pfs_lsn first_state; /* the branch's state at the start of the range, as a pagefs LSN */
    pfs_lsn first, end;  /* Postgres LSNs: the end of the WAL in first_state, and at the point */
    struct pfs_follow_mark mark; /* zeros unless the cluster is a follower */
    /* Called now and then during a walk; may be NULL. A nonzero result ends the walk. */
    int (*progress)(void *ctx, uint64_t done_bytes, uint64_t total_bytes);
    void *ctx;
    uint64_t read_bytes, told_ns;
};

/* Open the range that ends at `point`. dir: the data directory; NULL for the branch's only cluster.
 * Call pfs_pg_wal_range_close() even after an error, and don't move *out until then. Errors:
 * PFS_ENOENT there is no such cluster; PFS_EINVAL there are several; PFS_ENOTSUP it is older than
 * Postgres 12; those of pfs_history_open(). */
int pfs_pg_wal_range_open(struct pfs_volume *vol, const struct pfs_point *point, const char *dir,
                          struct pfs_pg_wal_range *out) PFS_MUST_USE;
void pfs_pg_wal_range_close(struct pfs_pg_wal_range *r);

/* A checkpoint, as a place to begin a walk. */
struct pfs_pg_walk_start {
    pfs_lsn state;     /* the first state of the range that has the checkpoint */
    pfs_lsn redo;      /* where to begin */
    uint64_t next_xid; /* this transaction, and all later ones, began after `redo` */
};

/* Find the last checkpoint that was complete before a transaction began, before the WAL went beyond
 * an LSN, or before a time. If there is none, the result is the range's first checkpoint. */
int pfs_pg_wal_range_before_xid(struct pfs_pg_wal_range *r, uint64_t xid,
                                struct pfs_pg_walk_start *out) PFS_MUST_USE;
int pfs_pg_wal_range_before_lsn(struct pfs_pg_wal_range *r, pfs_lsn lsn,
                                struct pfs_pg_walk_start *out) PFS_MUST_USE;
int pfs_pg_wal_range_before_time(struct pfs_pg_wal_range *r, uint64_t time_ns,
                                 struct pfs_pg_walk_start *out) PFS_MUST_USE;

/* Call cb for each record of the range that begins in [from, until). A nonzero result of cb ends
 * the walk and is returned. Errors: PFS_ERANGE the WAL has a gap; PFS_ECANCELED; those of
 * reading. */
int pfs_pg_wal_range_walk(struct pfs_pg_wal_range *r, pfs_lsn from, pfs_lsn until,
                          pfs_pg_record_cb *cb, void *ctx) PFS_MUST_USE;

#endif
