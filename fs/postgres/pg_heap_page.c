#include "fs/postgres/pg_heap_page.h"

#include <stdlib.h>
#include <string.h>

#include "base/array.h"
#include "base/bytes.h"
#include "fs/postgres/wal/pg_page_image.h"
#include "fs/postgres/wal/pg_record_types.h"

enum { /* flags of a row */
       XMAX_LOCKS = 0x0080,
       XMIN_COMMITTED = 0x0100,
       XMIN_ABORTED = 0x0200, /* with XMIN_COMMITTED: frozen */
       XMAX_COMMITTED = 0x0400,
       XMAX_ABORTED = 0x0800,
       XMAX_IS_MULTI = 0x1000,
};

static const struct pfs_pg_heap_row no_row;

uint16_t pfs_pg_uint16(const unsigned char *bytes)
{
    uint16_t n;

    memcpy(&n, bytes, sizeof(n));
    return n;
}

uint32_t pfs_pg_uint32(const unsigned char *bytes)
{
    uint32_t n;

    memcpy(&n, bytes, sizeof(n));
    return n;
}

static int damaged(void)
{
    return pfs_fail(PFS_ECORRUPT, "a page of a catalog, or a change to it, has an unknown format");
}

/* --- rows ------------------------------------------------------------------------------------- */

/* Append n bytes to a row's columns, of which the first known_bytes are at `from`. */
static void add_columns(struct pfs_pg_heap_row *row, const unsigned char *from, size_t known_bytes,
                        size_t n)
{
    if (row->known_bytes == row->len_bytes) {
        known_bytes = pfs_min64(pfs_min64(known_bytes, n), PFS_PG_ROW_BYTES - row->known_bytes);
        memcpy(row->columns + row->known_bytes, from, known_bytes);
        row->known_bytes += (uint16_t)known_bytes;
    }
    row->len_bytes += (uint16_t)n;
}

/* Rows are numbered from 1. */
static int put_row(struct pfs_pg_heap_page *page, size_t number, size_t page_bytes,
                   const struct pfs_pg_heap_row *row)
{
    if (number == 0 || number > page_bytes / PFS_PG_ROW_HEADER_BYTES)
        return damaged();
    while (page->n_rows < number) {
        const int err = pfs_array_grow(&page->rows, page->n_rows, 1, sizeof(*row));

        if (err)
            return err;
        page->rows[page->n_rows++] = no_row;
    }
    page->rows[number - 1] = *row;
    return 0;
}

static const struct pfs_pg_heap_row *row_at(const struct pfs_pg_heap_page *page, size_t number)
{
    return number > 0 && number <= page->n_rows ? &page->rows[number - 1] : &no_row;
}

static struct pfs_pg_heap_row decode_row(const unsigned char *bytes, size_t len_bytes)
{
    const unsigned flags = pfs_pg_uint16(bytes + 20), columns_at = bytes[22];
    struct pfs_pg_heap_row row = {.xmin_committed = flags & XMIN_COMMITTED};

    if (row.xmin_committed || !(flags & XMIN_ABORTED))
        row.xmin = pfs_pg_uint32(bytes);
    if (!(flags & (XMAX_LOCKS | XMAX_ABORTED))) {
        row.xmax = pfs_pg_uint32(bytes + 4);
        row.xmax_committed = flags & XMAX_COMMITTED;
        row.xmax_is_multi = flags & XMAX_IS_MULTI;
    }
    add_columns(&row, bytes + columns_at, len_bytes - columns_at, len_bytes - columns_at);
    return row;
}

int pfs_pg_heap_page_decode(struct pfs_pg_heap_page *page, const unsigned char *bytes,
                            size_t page_bytes)
{
    const size_t items_end = pfs_pg_uint16(bytes + 12);
    int err = items_end > page_bytes ? damaged() : 0;

    page->lsn = (uint64_t)pfs_pg_uint32(bytes) << 32 | pfs_pg_uint32(bytes + 4);
    page->n_rows = 0;
    for (size_t at = PFS_PG_PAGE_HEADER_BYTES, number = 1; !err && at + 4 <= items_end;
         at += 4, number++) {
        struct pfs_pg_item_id item;
        struct pfs_pg_heap_row row;

        memcpy(&item, bytes + at, sizeof(item));
        if (item.state != PFS_PG_ITEM_IS_ROW)
            continue;
        if ((size_t)item.at + item.len_bytes > page_bytes ||
            item.len_bytes < PFS_PG_ROW_HEADER_BYTES || bytes[item.at + 22] > item.len_bytes)
            return damaged();
        row = decode_row(bytes + item.at, item.len_bytes);
        err = put_row(page, number, page_bytes, &row);
    }
    return err;
}

void pfs_pg_heap_page_release(struct pfs_pg_heap_page *page)
{
    free(page->rows);
    *page = (struct pfs_pg_heap_page){0};
}

/* --- redo ------------------------------------------------------------------------------------- */

struct redoing {
    const struct pfs_pg_heap_redo *redo;
    struct pfs_pg_heap_page *page;
    bool is_due; /* the page lacks the change */
};

static int report(const struct redoing *r, size_t number, int sign)
{
    const struct pfs_pg_heap_row *row = row_at(r->page, number);

    /* A page that is ahead of the record may have given the number to another row. */
    if (r->page->lsn > r->redo->record->end)
        row = &no_row;
    return r->redo->cb ? r->redo->cb(r->redo->ctx, row, sign) : 0;
}

static int remove_row(const struct redoing *r, size_t number)
{
    if (r->is_due && row_at(r->page, number)->xmin) {
        struct pfs_pg_heap_row *row = &r->page->rows[number - 1];

        row->xmax = r->redo->record->xid;
        row->xmax_committed = row->xmax_is_multi = false;
    }
    return report(r, number, -1);
}

/* What a record has of a new row: two words of flags, where the columns begin, and the row without
 * its fixed header. An update leaves out the columns' first and last bytes if they stay. */
struct logged_row {
    const unsigned char *bytes;
    size_t len_bytes;
    const struct pfs_pg_heap_row *old;
    size_t prefix_bytes, suffix_bytes;
};

static int add_row(const struct redoing *r, size_t number, const struct logged_row *logged)
{
    const struct pfs_pg_heap_row *old = logged->old ? logged->old : &no_row;
    struct pfs_pg_heap_row row = {.xmin = r->redo->record->xid};
    size_t at, suffix_at = old->len_bytes - logged->suffix_bytes;
    int err;

    if (!r->is_due)
        return report(r, number, 1);
    if (logged->len_bytes < PFS_PG_ROW_HEAD_BYTES || logged->bytes[4] < PFS_PG_ROW_HEADER_BYTES)
        return damaged();
    at = (size_t)PFS_PG_ROW_HEAD_BYTES + logged->bytes[4] - PFS_PG_ROW_HEADER_BYTES;
    if (at > logged->len_bytes ||
        logged->prefix_bytes + logged->len_bytes + logged->suffix_bytes > UINT16_MAX)
        return damaged();
    suffix_at = pfs_min64(suffix_at, old->known_bytes);
    add_columns(&row, old->columns, old->known_bytes, logged->prefix_bytes);
    add_columns(&row, logged->bytes + at, logged->len_bytes - at, logged->len_bytes - at);
    add_columns(&row, old->columns + suffix_at, old->known_bytes - suffix_at, logged->suffix_bytes);
    err = put_row(r->page, number, r->redo->page_bytes, &row);
    return err ? err : report(r, number, 1);
}

static size_t take_length(struct logged_row *logged)
{
    if (logged->len_bytes < 2)
        return logged->len_bytes = 0;
    logged->bytes += 2;
    logged->len_bytes -= 2;
    return pfs_pg_uint16(logged->bytes - 2);
}

/* The first block has the new row. The old one is in block 1, if there is such a block.
 * Recent releases of Postgres may also name pages of the visibility map. */
static int update(const struct redoing *r, struct logged_row *logged)
{
    const struct pfs_pg_record_parts *parts = r->redo->parts;
    const size_t old = pfs_pg_uint16(parts->main + 4), new = pfs_pg_uint16(parts->main + 12);
    const bool is_one_page = parts->n_blocks == 1 || parts->blocks[1].id != 1;
    int err = r->redo->block->id == 1 || is_one_page ? remove_row(r, old) : 0;

    if (err || r->redo->block->id != 0)
        return err;
    logged->old = row_at(r->page, old);
    logged->prefix_bytes = parts->main[7] & PFS_PG_HEAP_HAS_PREFIX ? take_length(logged) : 0;
    logged->suffix_bytes = parts->main[7] & PFS_PG_HEAP_HAS_SUFFIX ? take_length(logged) : 0;
    return add_row(r, new, logged);
}

/* Each row begins at an even offset, with its length. A new page's are numbered from 1. */
static int multi_insert(const struct redoing *r, struct logged_row *rest)
{
    const struct pfs_pg_record_parts *parts = r->redo->parts;
    const bool is_new = r->redo->record->type & PFS_PG_HEAP_NEW_PAGE;
    const size_t n = pfs_pg_uint16(parts->main + 2);
    int err = !is_new && parts->main_bytes < 4 + 2 * n ? damaged() : 0;

    for (size_t i = 0; i < n && !err; i++) {
        struct logged_row logged = {0};

        if (r->is_due) {
            size_t step;

            logged.len_bytes = take_length(rest) + PFS_PG_ROW_HEAD_BYTES;
            logged.bytes = rest->bytes;
            if (logged.len_bytes > rest->len_bytes)
                return damaged();
            step = pfs_min64(pfs_round_up(logged.len_bytes, 2), rest->len_bytes);
            rest->bytes += step;
            rest->len_bytes -= step;
        }
        err = add_row(r, is_new ? i + 1 : pfs_pg_uint16(parts->main + 4 + 2 * i), &logged);
    }
    return err;
}

static int change_rows(const struct redoing *r)
{
    const struct pfs_pg_record_parts *parts = r->redo->parts;
    struct logged_row logged = {.bytes = r->redo->block->data,
                                .len_bytes = r->redo->block->data_bytes};

    switch (r->redo->record->type & ~(unsigned)PFS_PG_HEAP_NEW_PAGE) {
    case PFS_PG_HEAP_INSERT:
        return parts->main_bytes < 2 ? damaged() : add_row(r, pfs_pg_uint16(parts->main), &logged);
    case PFS_PG_HEAP_DELETE:
        return parts->main_bytes < 6 ? damaged() : remove_row(r, pfs_pg_uint16(parts->main + 4));
    case PFS_PG_HEAP_UPDATE:
    case PFS_PG_HEAP_HOT_UPDATE:
        return parts->main_bytes < 14 ? damaged() : update(r, &logged);
    case PFS_PG_HEAP_MULTI_INSERT:
        return parts->main_bytes < 4 ? damaged() : multi_insert(r, &logged);
    default:
        return 0;
    }
}

bool pfs_pg_heap_has_redo(const struct pfs_pg_record *record)
{
    const unsigned type = record->type & ~(unsigned)PFS_PG_HEAP_NEW_PAGE;

    return record->type == XLOG_FPI || type == PFS_PG_HEAP_INSERT || type == PFS_PG_HEAP_DELETE ||
           type == PFS_PG_HEAP_UPDATE || type == PFS_PG_HEAP_HOT_UPDATE ||
           type == PFS_PG_HEAP_MULTI_INSERT;
}

int pfs_pg_heap_page_redo(struct pfs_pg_heap_page *page, const struct pfs_pg_heap_redo *redo)
{
    const pfs_lsn end = redo->record->end;
    struct redoing r = {.redo = redo, .page = page};

    if (redo->block->image) {
        unsigned char bytes[PFS_PG_PAGE_BYTES_MAX];
        const int err = pfs_pg_page_image_restore(redo->block, bytes, redo->page_bytes)
                            ? pfs_pg_heap_page_decode(page, bytes, redo->page_bytes)
                            : damaged();

        if (err)
            return err;
        page->lsn = end;
    } else if (redo->block->is_new) {
        page->n_rows = 0;
        page->lsn = 0;
    }
    r.is_due = page->lsn < end;
    page->lsn = pfs_max64(page->lsn, end);
    return change_rows(&r);
}
