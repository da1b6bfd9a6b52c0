/* The pages of tables and indexes, as far as a recovery needs to know them, in Postgres' default
 * sizes. Each page begins with:
 *
 *      0  8  the end of the last record that changed it, upper half first
 *      8  2  checksum
 *     12  2  where its free space begins
 *     14  2  where its free space ends; 0: the page isn't initialized
 *     16  2  where the part begins that belongs to its access method
 *     18  2  its size, plus the version of the layout */
#ifndef PFS_FS_POSTGRES_DATA_PAGE_H
#define PFS_FS_POSTGRES_DATA_PAGE_H

#include <stdbool.h>
#include <stdint.h>

#include "wal/lsn.h"

#define PFS_REDO_PAGE      ((size_t)8192) /* the page size of data files and of WAL */
#define PFS_FILE_BLOCKS    131072u        /* a longer fork continues in another file */
#define PFS_VISIBLE_BLOCKS 32672u         /* table blocks per page of the visibility map */
#define PFS_SPACE_BLOCKS   4069u          /* table blocks per leaf of the free space map */

enum { PFS_FORK_MAIN, PFS_FORK_SPACE, PFS_FORK_VISIBLE, PFS_FORK_INIT };
#define PFS_FORKS PFS_FORK_INIT /* the number of forks that can be redone lazily */

enum { PFS_TABLESPACE_DEFAULT = 1663, PFS_TABLESPACE_GLOBAL };

/* The tablespace of a relation that isn't in a user-created one: pg_default, or pg_global for
 * database 0. */
static inline uint32_t pfs_usual_tablespace(uint32_t database)
{
    return database ? PFS_TABLESPACE_DEFAULT : PFS_TABLESPACE_GLOBAL;
}

struct pfs_fork_name {
    char s[48];
};
/* The path of a fork's nth segment file, relative to the data directory, in the default or the
 * global tablespace. */
struct pfs_fork_name pfs_fork_name(uint32_t database, uint32_t number, unsigned fork, uint32_t nth);

/* Read and write an LSN in the form that pages have. */
pfs_lsn pfs_data_page_lsn(const unsigned char *at);
void pfs_data_page_set_lsn(unsigned char *at, pfs_lsn lsn);

/* Initialize an empty page that has no special space. */
void pfs_data_page_init(unsigned char *page);
/* Whether the page isn't initialized. */
bool pfs_data_page_is_new(const unsigned char *page);

/* Set or verify the checksum. A page that isn't initialized has none. */
void pfs_data_page_set_checksum(unsigned char *page, uint32_t block);
bool pfs_data_page_checksum_ok(const unsigned char *page, uint32_t block);

/* pfs_space_leaf_of() returns the leaf page of the free space map that covers a table's block.
 * pfs_space_first_of() returns the first table block that a leaf covers. */
uint32_t pfs_space_leaf_of(uint32_t block);
uint32_t pfs_space_first_of(uint32_t leaf);
/* Note in a leaf that a table's block is full. Postgres corrects the pages above it by itself. */
void pfs_space_set_full(unsigned char *leaf, uint32_t block);

#endif
