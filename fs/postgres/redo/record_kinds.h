/* Classifies WAL records for lazy redo (lazy_recovery.h): which records the server must replay
 * itself, and which can be replayed later, page by page. All of lazy redo's knowledge of record
 * types is here. */
#ifndef PFS_FS_POSTGRES_REDO_RECORD_KINDS_H
#define PFS_FS_POSTGRES_REDO_RECORD_KINDS_H

#include "fs/postgres/wal/pg_record_types.h"

enum { PFS_TAG_LONG_DATA = 254, PFS_TAG_SHORT_DATA }; /* the first byte of the main data's header */

enum pfs_record_treatment {
    PFS_RECORD_REFUSED, /* rules out lazy redo: Postgres must do the whole recovery */
    /* The server replays it at its original LSN, and also all other records of its relation. */
    PFS_RECORD_PINNED,
    PFS_RECORD_MOVABLE, /* the server replays it in its order, at any LSN */
    PFS_RECORD_LAZY,    /* it can be replayed for each of its pages alone */
};

/* Whether lazy redo has been verified, by `pg check-redo`, for the version of Postgres whose WAL
 * pages have this magic. */
bool pfs_record_version_is_covered(uint16_t magic);

/* Decide how a record of a covered version is replayed. The result is PFS_RECORD_REFUSED if the
 * record's type isn't known for its version (record->magic), and PFS_RECORD_PINNED if the record
 * has flags or pages that aren't known for its type. */
enum pfs_record_treatment pfs_record_treatment(const struct pfs_pg_record *record,
                                               const struct pfs_pg_record_parts *parts);

/* Whether the record clears this page's bits in the visibility map. A record can do so without
 * referring to the map's page. */
bool pfs_record_clears_visible(unsigned type, const struct pfs_pg_record_parts *parts,
                               const struct pfs_pg_block_ref *page);

/* Whether the record changes rows of a table, so that the next VACUUM will visit its pages. */
bool pfs_record_changes_rows(unsigned type);

/* The later of two transactions; 0 stands for none. */
static inline uint32_t pfs_record_newer_xid(uint32_t a, uint32_t b)
{
    return b && (!a || (int32_t)(b - a) > 0) ? b : a;
}

#endif
