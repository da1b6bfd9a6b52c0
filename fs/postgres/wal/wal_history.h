/* Presents all WAL that a cluster has written in a branch's history as one struct pfs_pg_wal_source
 * (pg_wal_reader.h). A segment that has since been recycled is read from the last state that needed
 * it, so it takes one search of the history for each checkpoint that a walk passes. LSNs of states
 * are pagefs's, all others Postgres'.
 * Threads: one at a time. */
#ifndef PFS_FS_POSTGRES_WAL_WAL_HISTORY_H
#define PFS_FS_POSTGRES_WAL_WAL_HISTORY_H

#include "fs/postgres/cluster_state.h"

struct pfs_pg_wal_history {
    struct pfs_pg_lifetime life;  /* the cluster exists at history.last */
    struct pfs_pg_wal_source wal; /* reading it may also fail with PFS_ECANCELED */
    struct pfs_pg_cluster_state last;
    struct pfs_pg_cluster_state older; /* has the segments in [older_from, older_to) */
    pfs_lsn older_from, older_to;
};

/* Open the WAL of the cluster whose data directory has the inode `data` in the state `at`. The WAL
 * extends until the history ends, or the cluster is removed. out->last.exists is false if there is
 * no such cluster. Call pfs_pg_wal_history_close() even after an error, and don't move *out until
 * then. */
int pfs_pg_wal_history_open(const struct pfs_history *h, uint64_t data, pfs_lsn at,
                            struct pfs_pg_wal_history *out) PFS_MUST_USE;
void pfs_pg_wal_history_close(struct pfs_pg_wal_history *w);

/* Find the first state that passes a test. If a state passes, all later states must pass, too.
 * States in which the cluster doesn't exist yet don't pass. *out is 0 if not even the last state
 * passes. */
typedef int pfs_pg_state_test(struct pfs_pg_cluster_state *s, uint64_t what, bool *passes);
int pfs_pg_wal_history_first(struct pfs_pg_wal_history *w, pfs_pg_state_test *test, uint64_t what,
                             pfs_lsn *out) PFS_MUST_USE;

/* A pfs_pg_state_test: whether a recovery of the state would replay the record that ends at
 * `end`. */
int pfs_pg_wal_history_has(struct pfs_pg_cluster_state *s, uint64_t end, bool *has) PFS_MUST_USE;
/* A pfs_pg_state_test: whether a recovery of the state would begin at this LSN or later. */
int pfs_pg_wal_history_is_past(struct pfs_pg_cluster_state *s, uint64_t lsn,
                               bool *is_past) PFS_MUST_USE;

/* Open the last state of the cluster before `state`, or `state` itself if it is the first. */
int pfs_pg_wal_history_before(struct pfs_pg_wal_history *w, pfs_lsn state,
                              struct pfs_pg_cluster_state *out) PFS_MUST_USE;

#endif
