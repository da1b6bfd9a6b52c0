#include "fs/postgres/redo/record_kinds.h"

#include "base/bytes.h"
#include "fs/postgres/redo/wal_writer.h"

/* --- types ------------------------------------------------------------------------------------ */

/* The magics of WAL pages. */
enum { PG14 = 0xD10D, PG15 = 0xD110, PG16 = 0xD113, PG17 = 0xD116, PG18 = 0xD118, PG19 = 0xD122 };

#define SLOT(type) ((type) >> 4)

/* What isn't listed is refused: a change of timeline, an overwritten record, tablespaces, and the
 * managers of extensions; and the copying of a database's files, since a later recovery would
 * repeat it after clients have changed them. */
static const uint8_t treatments[] = {
    /* Postgres notes their LSNs. */
    [SLOT(XLOG_CHECKPOINT_SHUTDOWN)] = PFS_RECORD_PINNED,
    [SLOT(XLOG_CHECKPOINT_ONLINE)] = PFS_RECORD_PINNED,
    [SLOT(XLOG_CHECKPOINT_REDO)] = PFS_RECORD_PINNED,
    [SLOT(XLOG_SWITCH)] = PFS_RECORD_PINNED,
    [SLOT(XLOG_BACKUP_END)] = PFS_RECORD_PINNED,
    [SLOT(XLOG_PARAMETER_CHANGE)] = PFS_RECORD_PINNED,
    [SLOT(XLOG_FPW_CHANGE)] = PFS_RECORD_PINNED,
    [SLOT(XLOG_XACT_PREPARE)] = PFS_RECORD_PINNED,
    /* It changes a setting, as two of those do. */
    [SLOT(XLOG_LOGICAL_DECODING_STATUS_CHANGE)] = PFS_RECORD_PINNED,

    /* They refer to no page. */
    [SLOT(XLOG_NOOP)] = PFS_RECORD_MOVABLE,
    [SLOT(XLOG_NEXTOID)] = PFS_RECORD_MOVABLE,
    [SLOT(XLOG_ASSIGN_LSN)] = PFS_RECORD_MOVABLE,
    [SLOT(XLOG_RESTORE_POINT)] = PFS_RECORD_MOVABLE,
    [SLOT(XLOG_XACT_COMMIT)] = PFS_RECORD_MOVABLE,
    [SLOT(XLOG_XACT_COMMIT | XLOG_XACT_HAS_INFO)] = PFS_RECORD_MOVABLE,
    [SLOT(XLOG_XACT_ABORT)] = PFS_RECORD_MOVABLE,
    [SLOT(XLOG_XACT_ABORT | XLOG_XACT_HAS_INFO)] = PFS_RECORD_MOVABLE,
    [SLOT(XLOG_XACT_COMMIT_PREPARED)] = PFS_RECORD_MOVABLE,
    [SLOT(XLOG_XACT_COMMIT_PREPARED | XLOG_XACT_HAS_INFO)] = PFS_RECORD_MOVABLE,
    [SLOT(XLOG_XACT_ABORT_PREPARED)] = PFS_RECORD_MOVABLE,
    [SLOT(XLOG_XACT_ABORT_PREPARED | XLOG_XACT_HAS_INFO)] = PFS_RECORD_MOVABLE,
    [SLOT(XLOG_XACT_ASSIGNMENT)] = PFS_RECORD_MOVABLE,
    [SLOT(XLOG_XACT_INVALIDATIONS)] = PFS_RECORD_MOVABLE,
    [SLOT(XLOG_SMGR_CREATE)] = PFS_RECORD_MOVABLE,
    [SLOT(XLOG_SMGR_TRUNCATE)] = PFS_RECORD_MOVABLE,
    [SLOT(CLOG_ZEROPAGE)] = PFS_RECORD_MOVABLE,
    [SLOT(CLOG_TRUNCATE)] = PFS_RECORD_MOVABLE,
    [SLOT(XLOG_DBASE_CREATE_WAL_LOG)] = PFS_RECORD_MOVABLE,
    [SLOT(XLOG_DBASE_DROP)] = PFS_RECORD_MOVABLE,
    [SLOT(XLOG_MULTIXACT_ZERO_OFF_PAGE)] = PFS_RECORD_MOVABLE,
    [SLOT(XLOG_MULTIXACT_ZERO_MEM_PAGE)] = PFS_RECORD_MOVABLE,
    [SLOT(XLOG_MULTIXACT_CREATE_ID)] = PFS_RECORD_MOVABLE,
    [SLOT(XLOG_MULTIXACT_TRUNCATE_ID)] = PFS_RECORD_MOVABLE,
    [SLOT(XLOG_RELMAP_UPDATE)] = PFS_RECORD_MOVABLE,
    [SLOT(XLOG_STANDBY_LOCK)] = PFS_RECORD_MOVABLE,
    [SLOT(XLOG_RUNNING_XACTS)] = PFS_RECORD_MOVABLE,
    [SLOT(XLOG_INVALIDATIONS)] = PFS_RECORD_MOVABLE,
    [SLOT(XLOG_HEAP2_REWRITE)] = PFS_RECORD_MOVABLE,
    [SLOT(XLOG_HEAP2_NEW_CID)] = PFS_RECORD_MOVABLE,
    [SLOT(XLOG_HEAP_TRUNCATE)] = PFS_RECORD_MOVABLE,
    [SLOT(XLOG_BTREE_REUSE_PAGE)] = PFS_RECORD_MOVABLE,
    [SLOT(XLOG_GIST_PAGE_REUSE)] = PFS_RECORD_MOVABLE,
    [SLOT(XLOG_GIST_ASSIGN_LSN)] = PFS_RECORD_MOVABLE,
    [SLOT(COMMIT_TS_ZEROPAGE)] = PFS_RECORD_MOVABLE,
    [SLOT(COMMIT_TS_TRUNCATE)] = PFS_RECORD_MOVABLE,
    [SLOT(XLOG_REPLORIGIN_SET)] = PFS_RECORD_MOVABLE,
    [SLOT(XLOG_REPLORIGIN_DROP)] = PFS_RECORD_MOVABLE,
    [SLOT(XLOG_LOGICAL_MESSAGE)] = PFS_RECORD_MOVABLE,

    /* Only types that tests/sh/fs/redo/oracle.t has seen, which that test checks. */
    [SLOT(XLOG_FPI)] = PFS_RECORD_LAZY,
    [SLOT(XLOG_FPI_FOR_HINT)] = PFS_RECORD_LAZY,
    [SLOT(XLOG_HEAP_INSERT)] = PFS_RECORD_LAZY,
    [SLOT(XLOG_HEAP_INSERT | XLOG_HEAP_INIT_PAGE)] = PFS_RECORD_LAZY,
    [SLOT(XLOG_HEAP_DELETE)] = PFS_RECORD_LAZY,
    [SLOT(XLOG_HEAP_UPDATE)] = PFS_RECORD_LAZY,
    [SLOT(XLOG_HEAP_UPDATE | XLOG_HEAP_INIT_PAGE)] = PFS_RECORD_LAZY,
    [SLOT(XLOG_HEAP_HOT_UPDATE)] = PFS_RECORD_LAZY,
    [SLOT(XLOG_HEAP_CONFIRM)] = PFS_RECORD_LAZY,
    [SLOT(XLOG_HEAP_LOCK)] = PFS_RECORD_LAZY,
    [SLOT(XLOG_HEAP_INPLACE)] = PFS_RECORD_LAZY,
    [SLOT(XLOG_HEAP2_PRUNE_ON_ACCESS)] = PFS_RECORD_LAZY,
    [SLOT(XLOG_HEAP2_PRUNE_VACUUM_SCAN)] = PFS_RECORD_LAZY,
    [SLOT(XLOG_HEAP2_PRUNE_VACUUM_CLEANUP)] = PFS_RECORD_LAZY,
    [SLOT(XLOG_HEAP2_VISIBLE)] = PFS_RECORD_LAZY,
    [SLOT(XLOG_HEAP2_MULTI_INSERT)] = PFS_RECORD_LAZY,
    [SLOT(XLOG_HEAP2_MULTI_INSERT | XLOG_HEAP_INIT_PAGE)] = PFS_RECORD_LAZY,
    [SLOT(XLOG_HEAP2_LOCK_UPDATED)] = PFS_RECORD_LAZY,
    [SLOT(XLOG_BTREE_INSERT_LEAF)] = PFS_RECORD_LAZY,
    [SLOT(XLOG_BTREE_INSERT_UPPER)] = PFS_RECORD_LAZY,
    [SLOT(XLOG_BTREE_INSERT_META)] = PFS_RECORD_LAZY,
    [SLOT(XLOG_BTREE_SPLIT_L)] = PFS_RECORD_LAZY,
    [SLOT(XLOG_BTREE_SPLIT_R)] = PFS_RECORD_LAZY,
    [SLOT(XLOG_BTREE_INSERT_POST)] = PFS_RECORD_LAZY,
    [SLOT(XLOG_BTREE_DEDUP)] = PFS_RECORD_LAZY,
    [SLOT(XLOG_BTREE_DELETE)] = PFS_RECORD_LAZY,
    [SLOT(XLOG_BTREE_UNLINK_PAGE)] = PFS_RECORD_LAZY,
    [SLOT(XLOG_BTREE_UNLINK_PAGE_META)] = PFS_RECORD_LAZY,
    [SLOT(XLOG_BTREE_NEWROOT)] = PFS_RECORD_LAZY,
    [SLOT(XLOG_BTREE_MARK_PAGE_HALFDEAD)] = PFS_RECORD_LAZY,
    [SLOT(XLOG_BTREE_VACUUM)] = PFS_RECORD_LAZY,
    [SLOT(XLOG_BTREE_META_CLEANUP)] = PFS_RECORD_LAZY,
    [SLOT(XLOG_HASH_INIT_META_PAGE)] = PFS_RECORD_LAZY,
    [SLOT(XLOG_HASH_INIT_BITMAP_PAGE)] = PFS_RECORD_LAZY,
    [SLOT(XLOG_HASH_INSERT)] = PFS_RECORD_LAZY,
    [SLOT(XLOG_HASH_ADD_OVFL_PAGE)] = PFS_RECORD_LAZY,
    [SLOT(XLOG_HASH_SPLIT_ALLOCATE_PAGE)] = PFS_RECORD_LAZY,
    [SLOT(XLOG_HASH_SPLIT_PAGE)] = PFS_RECORD_LAZY,
    [SLOT(XLOG_HASH_SPLIT_COMPLETE)] = PFS_RECORD_LAZY,
    [SLOT(XLOG_HASH_MOVE_PAGE_CONTENTS)] = PFS_RECORD_LAZY,
    [SLOT(XLOG_HASH_SQUEEZE_PAGE)] = PFS_RECORD_LAZY,
    [SLOT(XLOG_HASH_DELETE)] = PFS_RECORD_LAZY,
    [SLOT(XLOG_HASH_SPLIT_CLEANUP)] = PFS_RECORD_LAZY,
    [SLOT(XLOG_HASH_UPDATE_META_PAGE)] = PFS_RECORD_LAZY,
    [SLOT(XLOG_HASH_VACUUM_ONE_PAGE)] = PFS_RECORD_LAZY,
    [SLOT(XLOG_GIN_CREATE_PTREE)] = PFS_RECORD_LAZY,
    [SLOT(XLOG_GIN_INSERT)] = PFS_RECORD_LAZY,
    [SLOT(XLOG_GIN_SPLIT)] = PFS_RECORD_LAZY,
    [SLOT(XLOG_GIN_VACUUM_PAGE)] = PFS_RECORD_LAZY,
    [SLOT(XLOG_GIN_DELETE_PAGE)] = PFS_RECORD_LAZY,
    [SLOT(XLOG_GIN_UPDATE_META_PAGE)] = PFS_RECORD_LAZY,
    [SLOT(XLOG_GIN_INSERT_LISTPAGE)] = PFS_RECORD_LAZY,
    [SLOT(XLOG_GIN_DELETE_LISTPAGE)] = PFS_RECORD_LAZY,
    [SLOT(XLOG_GIN_VACUUM_DATA_LEAF_PAGE)] = PFS_RECORD_LAZY,
    [SLOT(XLOG_GIST_PAGE_UPDATE)] = PFS_RECORD_LAZY,
    [SLOT(XLOG_GIST_DELETE)] = PFS_RECORD_LAZY,
    [SLOT(XLOG_GIST_PAGE_SPLIT)] = PFS_RECORD_LAZY,
    [SLOT(XLOG_GIST_PAGE_DELETE)] = PFS_RECORD_LAZY,
    [SLOT(XLOG_SPGIST_ADD_LEAF)] = PFS_RECORD_LAZY,
    [SLOT(XLOG_SPGIST_MOVE_LEAFS)] = PFS_RECORD_LAZY,
    [SLOT(XLOG_SPGIST_ADD_NODE)] = PFS_RECORD_LAZY,
    [SLOT(XLOG_SPGIST_SPLIT_TUPLE)] = PFS_RECORD_LAZY,
    [SLOT(XLOG_SPGIST_PICKSPLIT)] = PFS_RECORD_LAZY,
    [SLOT(XLOG_SPGIST_VACUUM_LEAF)] = PFS_RECORD_LAZY,
    [SLOT(XLOG_SPGIST_VACUUM_ROOT)] = PFS_RECORD_LAZY,
    [SLOT(XLOG_SPGIST_VACUUM_REDIRECT)] = PFS_RECORD_LAZY,
    [SLOT(XLOG_BRIN_CREATE_INDEX)] = PFS_RECORD_LAZY,
    [SLOT(XLOG_BRIN_INSERT)] = PFS_RECORD_LAZY,
    [SLOT(XLOG_BRIN_INSERT | XLOG_BRIN_INIT_PAGE)] = PFS_RECORD_LAZY,
    [SLOT(XLOG_BRIN_UPDATE)] = PFS_RECORD_LAZY,
    [SLOT(XLOG_BRIN_UPDATE | XLOG_BRIN_INIT_PAGE)] = PFS_RECORD_LAZY,
    [SLOT(XLOG_BRIN_SAMEPAGE_UPDATE)] = PFS_RECORD_LAZY,
    [SLOT(XLOG_BRIN_REVMAP_EXTEND)] = PFS_RECORD_LAZY,
    [SLOT(XLOG_BRIN_DESUMMARIZE)] = PFS_RECORD_LAZY,
    [SLOT(XLOG_SEQ_LOG)] = PFS_RECORD_LAZY,
    [SLOT(RM_GENERIC)] = PFS_RECORD_LAZY,
};

bool pfs_record_version_is_covered(uint16_t magic)
{
    return magic == PG14 || magic == PG15 || magic == PG16 || magic == PG17 || magic == PG18 ||
           magic == PG19;
}

static bool version_has_type(uint16_t magic, unsigned type)
{
    switch (type) {
    case XLOG_HEAP2_VISIBLE:
    case XLOG_GIST_ASSIGN_LSN:
        return magic < PG19;
    case XLOG_ASSIGN_LSN:
    case XLOG_LOGICAL_DECODING_STATUS_CHANGE:
        return magic >= PG19;
    default:
        return true;
    }
}

static enum pfs_record_treatment usual_treatment(uint16_t magic, unsigned type)
{
    if (SLOT(type) >= sizeof(treatments) || !version_has_type(magic, type))
        return PFS_RECORD_REFUSED;
    return treatments[SLOT(type)];
}

/* --- the records of tables -------------------------------------------------------------------- */

#define ID(n) (1u << (n)) /* of a page within its record */

/* The lowest flag says that the record clears a page's bits in the visibility map. An update has
 * that flag for the old row's page, and the next one for the new row's. */
enum { CLEARS_MAP = 1, CLEARS_MAP_OF_NEW = 2 };

/* Minor releases have added the references to the map. Postgres 19 has one more flag for a delete,
 * which only REPACK CONCURRENTLY sets. The oracle hasn't seen that, so it counts as unknown. */
struct heap_layout {
    unsigned table_ids, map_ids;
    unsigned flags_at, known_flags; /* a byte of the main data; without flags, it clears no bits */
};

static struct heap_layout layout_of(unsigned type)
{
    switch (type & ~(unsigned)XLOG_HEAP_INIT_PAGE) {
    case XLOG_HEAP_INSERT:
        return (struct heap_layout){ID(0), ID(1), .flags_at = 2, .known_flags = 0x3F};
    case XLOG_HEAP2_MULTI_INSERT:
        return (struct heap_layout){ID(0), ID(1), .flags_at = 0, .known_flags = 0x3F};
    case XLOG_HEAP_DELETE:
        return (struct heap_layout){ID(0), ID(1), .flags_at = 7, .known_flags = 0x1F};
    case XLOG_HEAP_LOCK:
    case XLOG_HEAP2_LOCK_UPDATED:
        return (struct heap_layout){ID(0), ID(1), .flags_at = 7, .known_flags = 0x01};
    case XLOG_HEAP_UPDATE:
    case XLOG_HEAP_HOT_UPDATE:
        return (struct heap_layout){ID(0) | ID(1), ID(2) | ID(3), .flags_at = 7,
                                    .known_flags = 0x7F};
    case XLOG_HEAP2_VISIBLE:
        return (struct heap_layout){.table_ids = ID(1), .map_ids = ID(0)};
    default:
        return (struct heap_layout){.table_ids = ID(0)};
    }
}

static bool has_layout(const struct pfs_pg_record_parts *parts, struct heap_layout layout)
{
    for (unsigned i = 0; i < parts->n_blocks; i++) {
        const struct pfs_pg_block_ref *ref = &parts->blocks[i];
        const unsigned ids = ref->fork == PFS_FORK_MAIN      ? layout.table_ids
                             : ref->fork == PFS_FORK_VISIBLE ? layout.map_ids
                                                             : 0;

        if (!((uint64_t)ids >> ref->id & 1))
            return false;
    }
    if (!layout.known_flags)
        return true;
    return layout.flags_at < parts->main_bytes &&
           !(parts->main[layout.flags_at] & ~layout.known_flags);
}

/* Since Postgres 19, pruning can set bits in the map. It refers to the map exactly when it does. */
static bool is_usual_pruning(const struct pfs_pg_record_parts *parts)
{
    enum { KNOWN_FLAGS = 0x3FE, SETS_VISIBLE = 0x100 };
    const struct heap_layout layout = {.table_ids = ID(0), .map_ids = ID(1)};
    unsigned flags;

    if (parts->main_bytes < sizeof(uint16_t) || !has_layout(parts, layout))
        return false;
    flags = pfs_get16(parts->main);
    return !(flags & ~(unsigned)KNOWN_FLAGS) && parts->n_blocks == (flags & SETS_VISIBLE ? 2 : 1);
}

bool pfs_record_clears_visible(unsigned type, const struct pfs_pg_record_parts *parts,
                               const struct pfs_pg_block_ref *page)
{
    const struct heap_layout layout = layout_of(type);
    /* An update puts the new row on its page 0. The old one is on page 1, if there is one. */
    const bool has_two =
        parts->n_blocks > 1 && parts->blocks[1].id == 1 && parts->blocks[1].fork == PFS_FORK_MAIN;
    const bool has_old = page->id == (has_two ? 1 : 0);
    const bool has_new = page->id == 0 && layout.table_ids & ID(1);

    if (page->fork != PFS_FORK_MAIN || !layout.known_flags || layout.flags_at >= parts->main_bytes)
        return false;
    return parts->main[layout.flags_at] &
           ((has_old ? CLEARS_MAP : 0) | (has_new ? CLEARS_MAP_OF_NEW : 0));
}

bool pfs_record_changes_rows(unsigned type)
{
    return (type & PFS_RM_MASK) == RM_HEAP ||
           (type & ~(unsigned)XLOG_HEAP_INIT_PAGE) == XLOG_HEAP2_MULTI_INSERT;
}

/* --- any record ------------------------------------------------------------------------------- */

static bool has_usual_parts(uint16_t magic, unsigned type, const struct pfs_pg_record_parts *parts)
{
    if (magic >= PG19 && pfs_pg_type_is_pruning(type))
        return is_usual_pruning(parts);
    if (pfs_pg_type_is_of_heap(type))
        return has_layout(parts, layout_of(type));
    if (type == XLOG_FPI || type == XLOG_FPI_FOR_HINT) /* of any fork */
        return true;
    for (unsigned i = 0; i < parts->n_blocks; i++)
        if (parts->blocks[i].fork != PFS_FORK_MAIN)
            return false;
    return true;
}

enum pfs_record_treatment pfs_record_treatment(const struct pfs_pg_record *record,
                                               const struct pfs_pg_record_parts *parts)
{
    const enum pfs_record_treatment usual = usual_treatment(record->magic, record->type);
    /* It changes files in other ways, too, or has images only for wal_consistency_checking. */
    const bool is_special = record->bytes[PFS_RECORD_TYPE_AT] & PFS_RECORD_FLAGS;

    if (usual == PFS_RECORD_REFUSED)
        return usual;
    if (parts->n_blocks == 0)
        return usual == PFS_RECORD_MOVABLE ? usual : PFS_RECORD_PINNED;
    if (usual == PFS_RECORD_LAZY && !is_special &&
        has_usual_parts(record->magic, record->type, parts))
        return usual;
    return PFS_RECORD_PINNED;
}
