/* Rewrites a WAL record so that the redo process, a helper Postgres (redo_process.h), applies it to
 * one page alone. That process has three relations, and the record's other pages are redirected to
 * relations where they do no harm. */
#ifndef PFS_FS_POSTGRES_REDO_PAGE_RECORD_H
#define PFS_FS_POSTGRES_REDO_PAGE_RECORD_H

#include "base/buf.h"
#include "fs/postgres/wal/pg_record_parts.h"

#define PFS_REDO_DATABASE 1

enum pfs_redo_relation_number {
    PFS_REDO_WANTED = 1, /* holds the page that is being redone */
    PFS_REDO_DISCARDED,  /* gets the pages that the record overwrites */
    PFS_REDO_APPLIED,    /* its pages have an LSN so late that the record leaves them alone */
};

/* Decode a whole record in memory. magic: the WAL page magic, which identifies the version of
 * Postgres. Errors: PFS_ECORRUPT. */
int pfs_page_record_decode(const unsigned char *record, uint16_t magic,
                           struct pfs_pg_record_parts *out) PFS_MUST_USE;

/* Rewrite `record` so that it changes only the page at `fork` and `block`, and append it to `out`.
 * Errors: PFS_ECORRUPT, PFS_ENOMEM. */
int pfs_page_record_isolate(const unsigned char *record, uint16_t magic, unsigned fork,
                            uint32_t block, struct pfs_buf *out) PFS_MUST_USE;

/* Append a record to `out` that sets the page at `fork` and `block` of PFS_REDO_WANTED to the
 * content of `page`. */
int pfs_page_record_image(const unsigned char *page, uint16_t magic, unsigned fork, uint32_t block,
                          struct pfs_buf *out) PFS_MUST_USE;

#endif
