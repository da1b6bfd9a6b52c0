#include "fs/postgres/wal/pg_heap_record.h"

#include <string.h>

#include "fs/postgres/wal/pg_record_types.h"

/* Places in the main data, and flags there. */
#define INSERT_FLAGS_AT  2
#define IS_SPECULATIVE   0x04
#define DELETE_FLAGS_AT  7
#define TAKES_BACK       0x08
#define LEAVES_PARTITION 0x10
#define UPDATE_BITS_AT   6
#define CHANGES_KEY      0x10
#define ROWS_AT          2 /* of a multi-insert */

static unsigned kind_of(const struct pfs_pg_record *record)
{
    return record->type & ~(unsigned)XLOG_HEAP_INIT_PAGE;
}

bool pfs_pg_heap_is_change(const struct pfs_pg_record *record)
{
    const unsigned kind = kind_of(record);

    return kind == XLOG_HEAP_INSERT || kind == XLOG_HEAP_DELETE || kind == XLOG_HEAP_UPDATE ||
           kind == XLOG_HEAP_HOT_UPDATE || kind == XLOG_HEAP_CONFIRM ||
           kind == XLOG_HEAP2_MULTI_INSERT || kind == XLOG_SMGR_CREATE;
}

/* False: the data is too short. */
static bool count_rows(unsigned kind, const unsigned char *data, size_t len_bytes,
                       struct pfs_pg_row_counts *out)
{
    uint16_t n;

    switch (kind) {
    case XLOG_HEAP_INSERT:
        out->inserted = len_bytes > INSERT_FLAGS_AT && !(data[INSERT_FLAGS_AT] & IS_SPECULATIVE);
        return len_bytes > INSERT_FLAGS_AT;
    case XLOG_HEAP_CONFIRM:
        out->inserted = 1;
        return true;
    case XLOG_HEAP2_MULTI_INSERT:
        if (len_bytes < ROWS_AT + sizeof(n))
            return false;
        memcpy(&n, data + ROWS_AT, sizeof(n));
        out->inserted = n;
        return true;
    case XLOG_HEAP_DELETE:
        out->deleted = len_bytes > DELETE_FLAGS_AT && !(data[DELETE_FLAGS_AT] & TAKES_BACK);
        out->moved = out->deleted && data[DELETE_FLAGS_AT] & LEAVES_PARTITION;
        return len_bytes > DELETE_FLAGS_AT;
    default:
        out->updated = 1;
        out->moved = len_bytes > UPDATE_BITS_AT && data[UPDATE_BITS_AT] & CHANGES_KEY;
        return true;
    }
}

int pfs_pg_heap_decode(const struct pfs_pg_record *record, struct pfs_pg_heap_change *out)
{
    const unsigned kind = kind_of(record);
    struct pfs_pg_record_parts parts;
    const int err = pfs_pg_record_parts_decode(record, &parts);
    uint32_t fork;

    *out = (struct pfs_pg_heap_change){0};
    if (err)
        return err;
    if (kind == XLOG_SMGR_CREATE && parts.main_bytes >= sizeof(out->file) + sizeof(fork)) {
        memcpy(&out->file, parts.main, sizeof(out->file));
        memcpy(&fork, parts.main + sizeof(out->file), sizeof(fork));
        out->creates = fork == 0;
        return 0;
    }
    if (kind == XLOG_SMGR_CREATE || parts.n_blocks == 0 ||
        !count_rows(kind, parts.main, parts.main_bytes, &out->rows))
        return pfs_fail(PFS_ECORRUPT, "the record of a row at %s has an unknown format",
                        pfs_lsn_print(record->lsn).s);
    out->file = parts.blocks[0].file;
    for (unsigned i = 0; i < parts.n_blocks && i < 2; i++)
        if (parts.blocks[i].fork == 0)
            out->blocks[out->n_blocks++] = parts.blocks[i].block;
    return 0;
}
