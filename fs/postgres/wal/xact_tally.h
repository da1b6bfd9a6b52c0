/* During a scan of the WAL, counts the rows that each open transaction has changed in each file. A
 * subtransaction is counted separately until its parent commits.
 * Threads: one at a time. */
#ifndef PFS_FS_POSTGRES_WAL_XACT_TALLY_H
#define PFS_FS_POSTGRES_WAL_XACT_TALLY_H

#include "fs/postgres/wal/pg_heap_record.h"

struct pfs_pg_file_tally {
    struct pfs_pg_file_id file;
    struct pfs_pg_row_counts rows;
    /* If the file was created for a new relation: the number of rows that were inserted before the
     * next deletion in any file. This identifies the rows of a rewrite, which creates a relation,
     * copies the rows there, and finally deletes it from the catalogs. A new file for an existing
     * relation is recognized by the update of pg_class that follows. */
    uint64_t first_rows;
    uint64_t first_change; /* sequence number of its first change among all changes added, from 1 */
};

/* A zeroed struct is an empty tally. */
struct pfs_pg_tally {
    struct pfs_pg_tally_entry *entries; /* the first is unused, so that 0 means none */
    uint32_t *buckets;
    uint32_t capacity; /* of `entries` and `buckets`; a power of two */
    uint32_t n, unused;
    uint32_t last_head; /* the first entry of the transaction that was counted last; or 0 */
    uint64_t n_changes;
};

/* Free the tally's memory, and leave it empty. */
void pfs_pg_tally_release(struct pfs_pg_tally *t);

/* Count a change by the transaction xid. Errors: PFS_ENOMEM, also for more than about four million
 * open subtransactions. */
int pfs_pg_tally_add(struct pfs_pg_tally *t, uint32_t xid,
                     const struct pfs_pg_heap_change *change) PFS_MUST_USE;

/* Remove a transaction's counts for one of its files from the tally, and return them in *out.
 * False: no file is left. */
bool pfs_pg_tally_take(struct pfs_pg_tally *t, uint32_t xid, struct pfs_pg_file_tally *out);

/* Move the counts of the subtransaction `subxid` to its parent `xid`. */
void pfs_pg_tally_merge(struct pfs_pg_tally *t, uint32_t subxid, uint32_t xid);

#endif
