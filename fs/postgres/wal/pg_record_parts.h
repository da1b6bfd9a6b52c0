/* Decodes the parts of a WAL record: the pages that it refers to, and its main data. After the
 * record's header (pg_wal_reader.h) comes a header for each part. The header of a page is:
 *
 *      0  1  its number within the record, up to 32
 *      1  1  the fork; in the upper bits: has an image, has data, is new, same file as previous
 *      2  2  length of its data
 *         5  with an image: its length, where its hole begins, and flags, which differ since 15
 *         2  with a compressed image that has a hole: the hole's length
 *        12  unless the file is the previous page's: tablespace, database and file number
 *         4  block
 *
 * The headers are followed by the image and the data of each page, and finally by the main data. */
#ifndef PFS_FS_POSTGRES_WAL_PG_RECORD_PARTS_H
#define PFS_FS_POSTGRES_WAL_PG_RECORD_PARTS_H

#include "fs/postgres/wal/pg_wal_reader.h"

#define PFS_PG_BLOCKS_MAX 33

/* The files of a relation: base/DATABASE/NUMBER. Shared catalogs have the database 0. */
struct pfs_pg_file_id {
    uint32_t tablespace, database, number;
};

enum pfs_pg_compression { PFS_PG_PLAIN, PFS_PG_PGLZ, PFS_PG_LZ4, PFS_PG_ZSTD };

struct pfs_pg_block_ref {
    struct pfs_pg_file_id file;
    uint32_t block;
    uint8_t id;   /* its number within the record */
    uint8_t fork; /* 0: the main one */
    bool is_new;  /* the record initializes the page */
    /* The page after the change, without its hole; NULL: there is none. If it isn't compressed,
     * hole_bytes is 0, and the hole's length is the page size minus image_bytes. */
    const unsigned char *image;
    uint16_t image_bytes, hole_at, hole_bytes;
    uint8_t image_flags;
    enum pfs_pg_compression compression;
    const unsigned char *data; /* often left out if there is an image */
    uint16_t data_bytes;
};

struct pfs_pg_record_parts {
    const unsigned char *main; /* the main data; only its beginning if the record has several MiB */
    size_t main_bytes;
    unsigned n_blocks;
    struct pfs_pg_block_ref blocks[PFS_PG_BLOCKS_MAX]; /* by rising id */
};

/* Decode a record's block references and main data. Ownership: *out points into the record. Errors:
 * PFS_ECORRUPT. */
int pfs_pg_record_parts_decode(const struct pfs_pg_record *record,
                               struct pfs_pg_record_parts *out) PFS_MUST_USE;

#endif
