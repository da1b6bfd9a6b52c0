/* Recognizes the transactions of `pagefs undo` in the WAL. An undo records what it takes back as
 * replication origins, which are rows of the shared catalog pg_replication_origin with names such
 * as pagefs_undo_7421+2_16390 (apps/undo/plan/plan_marks.sql). Threads: any. */
#ifndef PFS_FS_POSTGRES_WAL_UNDO_MARKS_H
#define PFS_FS_POSTGRES_WAL_UNDO_MARKS_H

#include "fs/postgres/wal/pg_record_parts.h"

/* What one transaction takes back. */
struct pfs_pg_undone {
    uint64_t first_xid; /* with its epoch; 0: the transaction isn't an undo */
    bool has_more;
};

/* The undos that are open. Starts out zeroed. The caller frees `open`. */
struct pfs_pg_undo_marks {
    size_t n;
    struct pfs_pg_open_undo {
        uint32_t xid;
        struct pfs_pg_undone undone;
    } * open;
};

/* Note the marks that a record inserts into a shared catalog. Errors: PFS_ECORRUPT, PFS_ENOMEM. */
int pfs_pg_undo_marks_add(struct pfs_pg_undo_marks *marks, const struct pfs_pg_record *record,
                          size_t page_bytes) PFS_MUST_USE;

/* Return what a transaction has taken back, and forget the transaction. */
struct pfs_pg_undone pfs_pg_undo_marks_take(struct pfs_pg_undo_marks *marks, uint32_t xid);

#endif
