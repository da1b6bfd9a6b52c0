/* Decodes a heap page into the first bytes of each row, which is enough to read Postgres' catalogs,
 * and replays the WAL records that add and remove rows. Numbers have the machine's byte order. A
 * page begins with
 *
 *      0  8  the end of the last record that changed it: the high half first
 *     12  2  the end of the item pointers
 *     24     item pointers of 32 bits: offset (15), state (2; 1 is a row), length (15)
 *
 * and a row with
 *
 *      0  4  xmin: the transaction that added it
 *      4  4  xmax: the one that removed or locked it
 *     20  2  flags
 *     22  1  where its columns begin
 *
 * Pruning, freezing, locks and updates in place need no redo. A row keeps its item number until it
 * is dead and another row reuses the number, and Postgres never updates a relation's name, file or
 * kind in place. */
#ifndef PFS_FS_POSTGRES_PG_HEAP_PAGE_H
#define PFS_FS_POSTGRES_PG_HEAP_PAGE_H

#include "fs/postgres/wal/pg_record_parts.h"

#define PFS_PG_PAGE_HEADER_BYTES 24
#define PFS_PG_ROW_HEADER_BYTES  23
#define PFS_PG_ITEM_IS_ROW       1

struct pfs_pg_item_id {
    unsigned at : 15, state : 2, len_bytes : 15;
};

/* A row as the WAL has it lacks the first bytes of its header. It begins with the number of its
 * columns (2 bytes), flags (2), where its columns begin in the whole row (1), and a bitmap. */
#define PFS_PG_ROW_CUT_BYTES  18
#define PFS_PG_ROW_HEAD_BYTES 5

/* The types of the records that add and remove rows. */
enum {
    PFS_PG_HEAP_MULTI_INSERT = 9 << 8 | 0x50,
    PFS_PG_HEAP_INSERT = 10 << 8 | 0x00,
    PFS_PG_HEAP_DELETE = 10 << 8 | 0x10,
    PFS_PG_HEAP_UPDATE = 10 << 8 | 0x20,
    PFS_PG_HEAP_HOT_UPDATE = 10 << 8 | 0x40,
    PFS_PG_HEAP_NEW_PAGE = 0x80, /* a flag in the type */
};

/* Flags in the main data of these records. */
enum {
    PFS_PG_HEAP_LEAVES_PARTITION = 1 << 4, /* of a delete */
    PFS_PG_HEAP_HAS_PREFIX = 1 << 5,       /* of an update */
    PFS_PG_HEAP_HAS_SUFFIX = 1 << 6,
};

#define PFS_PG_ROW_BYTES 136 /* how many bytes of a row's columns are kept */

struct pfs_pg_heap_row {
    uint32_t xmin, xmax;                 /* xmin 0: there is no row; xmax 0: it isn't deleted */
    bool xmin_committed, xmax_committed; /* false: not known to have committed */
    bool xmax_is_multi;                  /* xmax is a MultiXactId */
    uint16_t len_bytes;                  /* of all its columns */
    uint16_t known_bytes;                /* how many bytes of `columns` are valid */
    unsigned char columns[PFS_PG_ROW_BYTES];
};

/* A zeroed struct is an empty page. */
struct pfs_pg_heap_page {
    pfs_lsn lsn;
    struct pfs_pg_heap_row *rows;
    size_t n_rows;
};

/* Replace the rows with those in a page's bytes. Errors: PFS_ECORRUPT, PFS_ENOMEM. */
int pfs_pg_heap_page_decode(struct pfs_pg_heap_page *page, const unsigned char *bytes,
                            size_t page_bytes) PFS_MUST_USE;
void pfs_pg_heap_page_release(struct pfs_pg_heap_page *page);

/* Whether a record adds or removes rows, or consists of images of pages. */
bool pfs_pg_heap_has_redo(const struct pfs_pg_record *record);

/* Replay a record that pfs_pg_heap_has_redo() accepts on one of its blocks, unless the page already
 * reflects the record. Then call cb for each row that the record has added (sign +1) or removed
 * (-1) in that block. A row that the page lacks has known_bytes 0.
 * Errors: PFS_ECORRUPT, PFS_ENOMEM; those of cb. */
struct pfs_pg_heap_redo {
    const struct pfs_pg_record *record;
    const struct pfs_pg_record_parts *parts;
    const struct pfs_pg_block_ref *block;
    size_t page_bytes;
    int (*cb)(void *ctx, const struct pfs_pg_heap_row *row, int sign); /* may be NULL */
    void *ctx;
};
int pfs_pg_heap_page_redo(struct pfs_pg_heap_page *page,
                          const struct pfs_pg_heap_redo *redo) PFS_MUST_USE;

/* Read a number from an address that may be unaligned. */
uint16_t pfs_pg_uint16(const unsigned char *bytes);
uint32_t pfs_pg_uint32(const unsigned char *bytes);

#endif
