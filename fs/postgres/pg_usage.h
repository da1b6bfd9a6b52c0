/* Computes the disk space that each Postgres table takes in a branch. Threads: any. */
#ifndef PFS_FS_POSTGRES_PG_USAGE_H
#define PFS_FS_POSTGRES_PG_USAGE_H

#include "fs/postgres/names/pg_names.h"
#include "fs/tree/file_usage.h"

enum pfs_pg_usage_kind {
    PFS_PG_USAGE_TABLE,    /* with its indexes and TOAST; or a sequence */
    PFS_PG_USAGE_FILE,     /* of a relation whose name isn't known */
    PFS_PG_USAGE_CATALOGS, /* of one database, or the shared ones */
    PFS_PG_USAGE_WAL,
    PFS_PG_USAGE_OTHER, /* all other files of the branch */
};

struct pfs_pg_usage_row {
    enum pfs_pg_usage_kind kind;
    uint64_t cluster; /* the inode of its data directory; 0 for other files */
    uint32_t number;  /* the table's oid, or the file's number */
    struct pfs_pg_relation relation;
    struct pfs_space_used usage;
};

struct pfs_pg_usage {
    struct pfs_file_usages files;
    struct pfs_pg_usage_row *rows; /* sorted by size including history, largest first */
    size_t n_rows;
};

/* Measure the clusters that exist in the last state of `h`. view: a read-only store of that state.
 * If tables have been dropped or rewritten within the range, the WAL since then is read for their
 * names. Call pfs_pg_usage_release() even after an error.
 * Errors: PFS_ENOENT there is no cluster; PFS_ECANCELED; PFS_ENOMEM; those of reading. */
int pfs_pg_usage_measure(const struct pfs_history *h, struct pfs_store *view,
                         const struct pfs_usage_range *range,
                         struct pfs_pg_usage *out) PFS_MUST_USE;
void pfs_pg_usage_release(struct pfs_pg_usage *usage);

/* Add `more` to *sum. */
void pfs_pg_usage_add(struct pfs_space_used *sum, const struct pfs_space_used *more);

#endif
