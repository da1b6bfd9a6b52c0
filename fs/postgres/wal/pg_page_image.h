/* Restores the image of a page that a WAL record carries. Threads: any. */
#ifndef PFS_FS_POSTGRES_WAL_PG_PAGE_IMAGE_H
#define PFS_FS_POSTGRES_WAL_PG_PAGE_IMAGE_H

#include "fs/postgres/wal/pg_record_parts.h"

#define PFS_PG_PAGE_BYTES_MAX 32768

/* Decompress the block's image into `page`, and fill its hole with zeros. False: it is damaged. */
bool pfs_pg_page_image_restore(const struct pfs_pg_block_ref *block, unsigned char *page,
                               size_t page_bytes);

#endif
