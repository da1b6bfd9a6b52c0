/* Finds the pages in which some transactions have changed rows. Threads: any. */
#ifndef PFS_PG_FILES_XACT_PAGES_H
#define PFS_PG_FILES_XACT_PAGES_H

#include "pg/files/pg_heap_record.h"
#include "pg/files/wal_range.h"

#define PFS_PG_RUNS_MAX 100000

struct pfs_pg_xid_run {
    uint64_t first, last; /* with their epoch */
};

/* Zeros are an empty one. */
struct pfs_pg_touched {
    size_t n_xids, n_files, n_runs;
    struct pfs_pg_xid_run *xids;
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
    uint32_t gap_blocks; /* not 0: runs include up to so many untouched pages in a row */

    /* Of pfs_pg_touched_by_commit(). The first of `xids` is the transaction itself. */
    uint64_t time_ns;
    pfs_lsn commit;
    uint32_t database;
};

/* Leaves it empty. */
void pfs_pg_touched_release(struct pfs_pg_touched *t);

/* Add transactions, in any order. Errors: PFS_ENOMEM. */
int pfs_pg_touched_add_xids(struct pfs_pg_touched *t, uint64_t first, uint64_t last) PFS_MUST_USE;

/* Find what they did in the range, whether they committed or not. Errors: PFS_ERANGE one began
 * before the kept WAL does; those of pfs_pg_wal_range_walk(). */
int pfs_pg_touched_find(struct pfs_pg_wal_range *range, struct pfs_pg_touched *t) PFS_MUST_USE;

/* Find where the commit of a transaction, or of its parent, is. Errors: PFS_ERANGE the range has
 * none; the message says why. */
int pfs_pg_find_commit(struct pfs_pg_wal_range *range, uint64_t xid, pfs_lsn *out) PFS_MUST_USE;

/* Fill an empty *t for that commit's transaction, with the subtransactions that it has kept. */
int pfs_pg_touched_by_commit(struct pfs_pg_wal_range *range, uint64_t xid,
                             struct pfs_pg_touched *t) PFS_MUST_USE;

#endif
