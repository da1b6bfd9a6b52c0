/* The *skeleton* is the WAL that a lazily recovering server replays: the real WAL without the
 * records of *lazy* relations, whose pages the mount redoes on first use (lazy_recovery.h). Movable
 * records (record_kinds.h) are packed to the front, the others keep their LSNs, and the gaps are
 * skipped. Its last record has the LSN and the length of the real last record, so both WALs end at
 * the same LSN. Threads: any, once it is built. */
#ifndef PFS_FS_POSTGRES_REDO_SKELETON_H
#define PFS_FS_POSTGRES_REDO_SKELETON_H

#include "fs/postgres/map_repair.h"
#include "fs/postgres/redo/redo_index.h"

struct pfs_skeleton {
    pfs_lsn first_page, last_page;
    struct pfs_buf bytes; /* the pages, without the zeros at their ends */
    struct pfs_skeleton_page {
        uint32_t at, len_bytes;
    } * pages;
    struct pfs_map_repair repair; /* the visibility map pages that its records need */
};

/* Build the skeleton, once it is decided which relations are *eager*: replayed entirely by the
 * server. Call pfs_skeleton_release() even after an error; it also accepts a zeroed struct.
 * Errors: PFS_ENOMEM; those of reading. */
int pfs_skeleton_build(struct pfs_redo_index *x, struct pfs_skeleton *out) PFS_MUST_USE;
void pfs_skeleton_release(struct pfs_skeleton *s);

/* Copy the skeleton's WAL page at `lsn` into `page`. `lsn` must be between first_page and
 * last_page. */
void pfs_skeleton_read(const struct pfs_skeleton *s, pfs_lsn lsn, unsigned char *page);

#endif
