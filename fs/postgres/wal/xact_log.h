/* Lists the transactions that a cluster has committed, with what each did. Threads: any. */
#ifndef PFS_FS_POSTGRES_WAL_XACT_LOG_H
#define PFS_FS_POSTGRES_WAL_XACT_LOG_H

#include "fs/postgres/names/pg_names.h"
#include "fs/postgres/skipped_changes.h"
#include "fs/postgres/wal/pg_heap_record.h"
#include "fs/postgres/wal/pg_xact_record.h"
#include "fs/postgres/wal/undo_marks.h"
#include "fs/postgres/wal/wal_range.h"

/* Selects the commits to list, which are consecutive in the WAL. As for points, a time bound lies
 * at the first commit that reaches that time, although later commits may have slightly earlier
 * timestamps. */
struct pfs_pg_log_span {
    pfs_lsn since, until; /* the commit records begin in [since, until) */
    uint64_t since_ns, until_ns;
    bool only_commits; /* don't determine what the transactions changed */
};

struct pfs_pg_table_rows {
    struct pfs_pg_relation relation; /* its oid is 0 if it isn't known */
    struct pfs_pg_file_id file;      /* one of its files */
    struct pfs_pg_row_counts rows;
    uint64_t first_change; /* lower for the tables that the transaction changed earlier */
};

struct pfs_pg_commit {
    uint64_t xid;                   /* with its epoch */
    const struct pfs_pg_xact *xact; /* its record, which lists the subtransactions */
    uint64_t time_ns;
    pfs_lsn lsn;
    pfs_lsn source_lsn; /* on a logical follower: where the commit ends in the source's WAL; or 0 */
    bool is_partial; /* the transaction began before the retained WAL, so changes may be missing */
    bool changes_catalogs; /* other than statistics */
    bool is_unreadable;    /* it changes catalogs that can't be read, so `ddl` is incomplete */
    uint32_t database_oid; /* 0: unknown, or only shared catalogs were changed */
    char database[PFS_PG_NAME_BYTES];
    size_t n_tables, n_ddl;
    struct pfs_pg_table_rows *tables; /* users' tables in which it changed rows, by oid */
    struct pfs_pg_ddl *ddl;
    struct pfs_pg_skipped skipped;    /* changes that a logical follower didn't apply */
    struct pfs_pg_undone undone;      /* for an undo: the transactions that it takes back */
    const struct pfs_pg_names *names; /* the names just after this commit; or NULL */
};

/* The commit is borrowed. A nonzero result ends the list and is returned. */
typedef int pfs_pg_commit_cb(void *ctx, const struct pfs_pg_commit *commit);

/* Call cb for each commit, in their order. Errors: PFS_ENOTSUP the catalogs can't be read;
 * PFS_ECORRUPT; PFS_ENOMEM; those of pfs_pg_wal_range_walk(). */
int pfs_pg_xact_log(struct pfs_pg_wal_range *range, const struct pfs_pg_log_span *span,
                    pfs_pg_commit_cb *cb, void *ctx) PFS_MUST_USE;

#endif
