/* Collects, from WAL records, the pages of tables and indexes that a Postgres recovery will change,
 * and which of them it has to read first. This is only an estimate, for speed: no result of a
 * recovery depends on it. */
#ifndef PFS_FS_POSTGRES_REDO_PAGES_H
#define PFS_FS_POSTGRES_REDO_PAGES_H

#include "fs/postgres/names/oid_map.h"
#include "fs/postgres/wal/pg_record_parts.h"

/* Zeros at first. */
struct pfs_redo_pages {
    uint64_t n_changed, n_read;
    struct pfs_oid_map groups;
};

/* Count a page that a record refers to. Pass records in their order. Errors: PFS_ENOMEM. */
int pfs_redo_pages_add(struct pfs_redo_pages *p, const struct pfs_pg_block_ref *ref) PFS_MUST_USE;

/* Call cb for each run of pages that are read, sorted by file and block. No run crosses a multiple
 * of 64 blocks, and so none crosses the end of a segment. Errors: PFS_ENOMEM. */
typedef void pfs_redo_run_cb(void *ctx, const struct pfs_pg_file_id *file, uint32_t block,
                             unsigned n);
int pfs_redo_pages_each_run(const struct pfs_redo_pages *p, pfs_redo_run_cb *cb,
                            void *ctx) PFS_MUST_USE;

/* Free the memory of *p. */
void pfs_redo_pages_release(struct pfs_redo_pages *p);

#endif
