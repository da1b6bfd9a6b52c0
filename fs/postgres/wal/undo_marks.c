#include "fs/postgres/wal/undo_marks.h"

#include <inttypes.h>
#include <stdio.h>
#include <string.h>

#include "base/array.h"
#include "base/bytes.h"
#include "fs/postgres/wal/pg_row_write.h"

#define ORIGIN_COLUMNS    2      /* an oid and a text; no other shared catalog has two columns */
#define COLUMN_COUNT      0x07FF /* Postgres' HEAP_NATTS_MASK */
#define SHORT_TEXT        0x01   /* this bit marks a text value with a 1-byte header */
#define NAME_BYTES_NEEDED 40

/* Read the undone transactions from a new row of pg_replication_origin. Returns false for a row of
 * another catalog, and for an origin whose name isn't pagefs_undo_XID... */
static bool decode(const struct pfs_pg_row_write *row, struct pfs_pg_undone *out)
{
    char name[NAME_BYTES_NEEDED] = "", separator;

    if (row->old_tid || (pfs_pg_uint16(row->bytes) & COLUMN_COUNT) != ORIGIN_COLUMNS)
        return false;
    size_t at = row->bytes[PFS_PG_ROW_HEAD_BYTES - 1] + sizeof(uint32_t) - PFS_PG_ROW_CUT_BYTES;

    if (at >= row->len_bytes)
        return false;
    at += row->bytes[at] & SHORT_TEXT ? 1 : 4;
    if (at >= row->len_bytes)
        return false;
    memcpy(name, row->bytes + at, pfs_min64(row->len_bytes - at, sizeof(name) - 1));
    if (sscanf(name, "pagefs_undo_%" SCNu64 "%c", &out->first_xid, &separator) != 2)
        return false;
    out->has_more = separator == '+';
    return true;
}

static struct pfs_pg_open_undo *find(struct pfs_pg_undo_marks *marks, uint32_t xid)
{
    for (size_t i = 0; i < marks->n; i++)
        if (marks->open[i].xid == xid)
            return &marks->open[i];
    return NULL;
}

/* An undo has a mark for each table and each 64 transactions. */
static int add_row(void *ctx, const struct pfs_pg_row_write *row)
{
    struct pfs_pg_undo_marks *marks = ctx;
    struct pfs_pg_open_undo *known = find(marks, row->xid);
    struct pfs_pg_undone undone;

    if (!decode(row, &undone))
        return 0;
    if (known) {
        known->undone.has_more |= undone.has_more;
        known->undone.first_xid = pfs_min64(known->undone.first_xid, undone.first_xid);
        return 0;
    }
    if (pfs_array_grow(&marks->open, marks->n, 1, sizeof(*marks->open)))
        return pfs_fail(PFS_ENOMEM, "out of memory");
    marks->open[marks->n++] = (struct pfs_pg_open_undo){row->xid, undone};
    return 0;
}

int pfs_pg_undo_marks_add(struct pfs_pg_undo_marks *marks, const struct pfs_pg_record *record,
                          size_t page_bytes)
{
    struct pfs_pg_record_parts parts;
    const int err = pfs_pg_record_parts_decode(record, &parts);

    return err ? err : pfs_pg_row_writes(record, &parts, page_bytes, add_row, marks);
}

struct pfs_pg_undone pfs_pg_undo_marks_take(struct pfs_pg_undo_marks *marks, uint32_t xid)
{
    struct pfs_pg_open_undo *known = find(marks, xid);

    if (!known)
        return (struct pfs_pg_undone){0};
    const struct pfs_pg_undone undone = known->undone;

    *known = marks->open[--marks->n];
    return undone;
}
