/* Decodes the row versions that a WAL record adds and removes, with all their bytes. pg_heap_page.h
 * has the layout of pages and rows. Threads: any. */
#ifndef PFS_FS_POSTGRES_WAL_PG_ROW_WRITE_H
#define PFS_FS_POSTGRES_WAL_PG_ROW_WRITE_H

#include "fs/postgres/pg_heap_page.h"

struct pfs_pg_row_write {
    uint32_t xid;
    /* Block << 16 | item; old_tid is 0 for an insert, new_tid for a delete. */
    uint64_t old_tid, new_tid;
    bool leaves_partition;
    /* The new row, without the prefix and suffix of its column data that it shares with the old
     * row. */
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
