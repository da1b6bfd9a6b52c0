/* Finds the pages in which some transactions have changed rows. Threads: any. */
#ifndef PFS_FS_POSTGRES_WAL_XACT_PAGES_H
#define PFS_FS_POSTGRES_WAL_XACT_PAGES_H

#include "fs/postgres/skipped_changes.h"
#include "fs/postgres/wal/pg_heap_record.h"
#include "fs/postgres/wal/wal_range.h"
#include "fs/postgres/wal/xid_set.h"

#define PFS_PG_RUNS_MAX 100000

/* The files and pages that a set of transactions has changed. A zeroed struct is empty. */
struct pfs_pg_touched {
    struct pfs_xid_set xids;
    size_t n_files, n_runs;
    struct pfs_pg_touched_file {
        struct pfs_pg_file_id id;
        bool is_created, is_dropped;
        struct pfs_pg_row_counts rows; /* of any heap, also TOAST, catalogs and copies */
        size_t last_run;               /* private */
    } * files;                         /* sorted by id */
    struct pfs_pg_block_run {
        struct pfs_pg_file_id id;
        uint32_t first, last;
    } * runs; /* sorted by id and block; about PFS_PG_RUNS_MAX at most, or one for each file */
    /* If not 0, a run may include up to this many consecutive untouched pages. */
    uint32_t gap_blocks;
    struct pfs_pg_skipped skipped;

    /* Set by pfs_pg_touched_by_commit(). The first of `xids` is the transaction itself. */
    uint64_t time_ns;
    pfs_lsn commit;
    /* The transaction's earliest change such that no other transaction ended between that change
     * and the commit; or 0. */
    pfs_lsn alone;
    uint32_t database;
    bool is_replicated; /* a logical follower has applied it */
};

/* Free the contents of *t, and leave it empty. */
void pfs_pg_touched_release(struct pfs_pg_touched *t);

/* Find the LSN from which the WAL must be read to see all changes of the transaction `xid` and of
 * later transactions.
 * Errors: PFS_ERANGE the transaction began before the retained WAL. */
int pfs_pg_find_beginning(struct pfs_pg_wal_range *range, uint64_t xid, pfs_lsn *out) PFS_MUST_USE;

/* Fill *t with the changes of the transactions in t->xids, whether they committed or not. Errors:
 * PFS_ERANGE one of them began before the retained WAL; those of pfs_pg_wal_range_walk(). */
int pfs_pg_touched_find(struct pfs_pg_wal_range *range, struct pfs_pg_touched *t) PFS_MUST_USE;

/* Find the LSN of a transaction's commit record; for a subtransaction, that of its parent. Errors:
 * PFS_ERANGE the range has no such commit; the message says why. */
int pfs_pg_find_commit(struct pfs_pg_wal_range *range, uint64_t xid, pfs_lsn *out) PFS_MUST_USE;

/* Fill an empty *t for the transaction whose commit pfs_pg_find_commit() finds for xid, including
 * the subtransactions that weren't rolled back. */
int pfs_pg_touched_by_commit(struct pfs_pg_wal_range *range, uint64_t xid,
                             struct pfs_pg_touched *t) PFS_MUST_USE;

/* Several transactions, and the others that committed between them. */
struct pfs_pg_window {
    struct pfs_pg_touched chosen, others; /* `commit` is that of the last chosen transaction */
    uint64_t first_xid, last_xid;         /* in the order of their commits */
};

/* Fill an empty *w for the chosen transactions `xids`, a sorted set that isn't empty. Release
 * w->chosen and w->others even after an error.
 * Errors: PFS_ERANGE one of the transactions has no commit in the range. */
int pfs_pg_touched_by_commits(struct pfs_pg_wal_range *range, const struct pfs_xid_set *xids,
                              struct pfs_pg_window *w) PFS_MUST_USE;

#endif
