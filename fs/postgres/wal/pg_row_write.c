#include "fs/postgres/wal/pg_row_write.h"

#include <string.h>

#include "base/bytes.h"
#include "fs/postgres/wal/pg_page_image.h"

bool pfs_pg_row_on_page(const unsigned char *page, size_t page_bytes, uint16_t item,
                        struct pfs_pg_row_write *row)
{
    const size_t end = PFS_PG_PAGE_HEADER_BYTES + 4 * (size_t)item;
    struct pfs_pg_item_id id;

    if (!item || end > pfs_min64(pfs_pg_uint16(page + 12), page_bytes))
        return false;
    memcpy(&id, page + end - 4, sizeof(id));
    if (id.state != PFS_PG_ITEM_IS_ROW || (size_t)id.at + id.len_bytes > page_bytes ||
        id.len_bytes < PFS_PG_ROW_HEADER_BYTES)
        return false;
    row->xid = pfs_pg_uint32(page + id.at);
    row->bytes = page + id.at + PFS_PG_ROW_CUT_BYTES;
    row->len_bytes = (size_t)id.len_bytes - PFS_PG_ROW_CUT_BYTES;
    row->prefix_bytes = row->suffix_bytes = 0;
    return true;
}

struct write_decoder {
    const struct pfs_pg_record *record;
    const struct pfs_pg_record_parts *parts;
    const unsigned char *page; /* of the new rows, if the record has its image */
    size_t page_bytes;
    pfs_pg_row_write_cb *cb;
    void *ctx;
};

static int damaged(const struct write_decoder *d)
{
    return pfs_fail(PFS_ECORRUPT, "the record of a row at %s has an unknown format",
                    pfs_lsn_print(d->record->lsn).s);
}

static size_t take_length(struct pfs_pg_row_write *w)
{
    if (w->len_bytes < 2)
        return w->len_bytes = 0;
    w->bytes += 2;
    w->len_bytes -= 2;
    return pfs_pg_uint16(w->bytes - 2);
}

static int add(const struct write_decoder *d, uint16_t item, struct pfs_pg_row_write w)
{
    if (d->page ? !pfs_pg_row_on_page(d->page, d->page_bytes, item, &w)
                : w.len_bytes < PFS_PG_ROW_HEAD_BYTES)
        return damaged(d);
    w.xid = d->record->xid;
    w.new_tid = (uint64_t)d->parts->blocks[0].block << 16 | item;
    return d->cb(d->ctx, &w);
}

/* Each row begins at an even offset, with its length. A new page's are numbered from 1. */
static int add_several(const struct write_decoder *d, struct pfs_pg_row_write rest)
{
    const bool is_new = d->record->type & PFS_PG_HEAP_NEW_PAGE;
    const size_t n = pfs_pg_uint16(d->parts->main + 2);
    int err = !is_new && d->parts->main_bytes < 4 + 2 * n ? damaged(d) : 0;

    for (size_t i = 0; i < n && !err; i++) {
        struct pfs_pg_row_write w = {0};

        if (!d->page) {
            w.len_bytes = take_length(&rest) + PFS_PG_ROW_HEAD_BYTES;
            w.bytes = rest.bytes;
            if (w.len_bytes > rest.len_bytes)
                return damaged(d);
            const size_t step = pfs_min64(pfs_round_up(w.len_bytes, 2), rest.len_bytes);

            rest.bytes += step;
            rest.len_bytes -= step;
        }
        err = add(d, is_new ? (uint16_t)(i + 1) : pfs_pg_uint16(d->parts->main + 4 + 2 * i), w);
    }
    return err;
}

/* The old row of an update is in the block with the id 1, if there is one. */
static uint64_t old_tid(const struct pfs_pg_record_parts *p)
{
    const bool is_apart = p->n_blocks > 1 && p->blocks[1].id == 1 && p->blocks[1].fork == 0;

    return (uint64_t)p->blocks[is_apart].block << 16 | pfs_pg_uint16(p->main + 4);
}

int pfs_pg_row_writes(const struct pfs_pg_record *record, const struct pfs_pg_record_parts *parts,
                      size_t page_bytes, pfs_pg_row_write_cb *cb, void *ctx)
{
    const struct pfs_pg_block_ref *block = &parts->blocks[0];
    unsigned char page[PFS_PG_PAGE_BYTES_MAX];

    if (parts->n_blocks == 0)
        return 0;
    const struct write_decoder d = {record, parts, block->image ? page : NULL, page_bytes, cb, ctx};
    struct pfs_pg_row_write w = {.bytes = block->data, .len_bytes = block->data_bytes};

    if (block->image && !pfs_pg_page_image_restore(block, page, page_bytes))
        return damaged(&d);
    switch (record->type & ~(unsigned)PFS_PG_HEAP_NEW_PAGE) {
    case PFS_PG_HEAP_INSERT:
        return parts->main_bytes < 2 ? damaged(&d) : add(&d, pfs_pg_uint16(parts->main), w);
    case PFS_PG_HEAP_MULTI_INSERT:
        return parts->main_bytes < 4 ? damaged(&d) : add_several(&d, w);
    case PFS_PG_HEAP_DELETE:
        if (parts->main_bytes < 8)
            return damaged(&d);
        w = (struct pfs_pg_row_write){.xid = record->xid,
                                      .old_tid = old_tid(parts),
                                      .leaves_partition =
                                          parts->main[7] & PFS_PG_HEAP_LEAVES_PARTITION};
        return cb(ctx, &w);
    case PFS_PG_HEAP_UPDATE:
    case PFS_PG_HEAP_HOT_UPDATE:
        if (parts->main_bytes < 14)
            return damaged(&d);
        w.old_tid = old_tid(parts);
        w.prefix_bytes = parts->main[7] & PFS_PG_HEAP_HAS_PREFIX ? take_length(&w) : 0;
        w.suffix_bytes = parts->main[7] & PFS_PG_HEAP_HAS_SUFFIX ? take_length(&w) : 0;
        return add(&d, pfs_pg_uint16(parts->main + 12), w);
    default:
        return 0;
    }
}
