/* The row versions that a WAL record adds and removes, with all their bytes. pg_heap_page.h has the
 * layout of pages and rows. Threads: any. */
#ifndef PFS_FS_POSTGRES_WAL_PG_ROW_WRITE_H
#define PFS_FS_POSTGRES_WAL_PG_ROW_WRITE_H

#include "fs/postgres/pg_heap_page.h"

struct pfs_pg_row_write {
    uint32_t xid;
    uint64_t old_tid, new_tid; /* block << 16 | item; 0: it is inserted, or deleted */
    bool leaves_partition;
    /* The new row, without the first and last bytes of its columns that the old one has, too. */
    const unsigned char *bytes;
    size_t len_bytes, prefix_bytes, suffix_bytes;
};

/* The write is borrowed. A nonzero result ends the loop and is returned. */
typedef int pfs_pg_row_write_cb(void *ctx, const struct pfs_pg_row_write *write);

/* Call cb for each row that the record writes. Errors: PFS_ECORRUPT. */
int pfs_pg_row_writes(const struct pfs_pg_record *record, const struct pfs_pg_record_parts *parts,
                      size_t page_bytes, pfs_pg_row_write_cb *cb, void *ctx) PFS_MUST_USE;

/* Set the xid and the bytes of *row to those of an item of a page. False: it has no such row. */
bool pfs_pg_row_on_page(const unsigned char *page, size_t page_bytes, uint16_t item,
                        struct pfs_pg_row_write *row);

#endif
