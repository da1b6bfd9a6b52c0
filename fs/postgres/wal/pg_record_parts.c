#include "fs/postgres/wal/pg_record_parts.h"

#include <string.h>

#define HEADER_BYTES 24

enum { TOP_XID = 252, ORIGIN, LONG_DATA, SHORT_DATA }; /* tags of parts; lower ones are pages */
enum { FORK = 0x0F, HAS_IMAGE = 0x10, HAS_DATA = 0x20, IS_NEW = 0x40, SAME_FILE = 0x80 };
enum { HAS_HOLE = 0x01 };

struct cursor {
    const unsigned char *at, *end;
    bool is_short; /* the record has ended too soon */
};

static inline void take(struct cursor *c, void *out, size_t len_bytes)
{
    if (len_bytes > (size_t)(c->end - c->at)) {
        c->is_short = true;
        memset(out, 0, len_bytes);
        return;
    }
    memcpy(out, c->at, len_bytes);
    c->at += len_bytes;
}

static enum pfs_pg_compression compression_of(uint8_t flags, uint16_t magic)
{
    if (magic < PFS_PG_MAGIC_15)
        return flags & 0x02 ? PFS_PG_PGLZ : PFS_PG_PLAIN;
    return flags & 0x04   ? PFS_PG_PGLZ
           : flags & 0x08 ? PFS_PG_LZ4
           : flags & 0x10 ? PFS_PG_ZSTD
                          : PFS_PG_PLAIN;
}

/* Decode the header of the next page, behind its number. */
static void take_block(struct cursor *c, uint16_t magic, uint8_t id,
                       struct pfs_pg_record_parts *out)
{
    struct pfs_pg_block_ref *b = &out->blocks[out->n_blocks++];
    uint8_t flags;

    take(c, &flags, sizeof(flags));
    *b = (struct pfs_pg_block_ref){.id = id, .fork = flags & FORK, .is_new = flags & IS_NEW};
    take(c, &b->data_bytes, sizeof(b->data_bytes));
    if (flags & HAS_IMAGE) {
        take(c, &b->image_bytes, sizeof(b->image_bytes));
        take(c, &b->hole_at, sizeof(b->hole_at));
        take(c, &b->image_flags, sizeof(b->image_flags));
        b->compression = compression_of(b->image_flags, magic);
        if (b->compression != PFS_PG_PLAIN && b->image_flags & HAS_HOLE)
            take(c, &b->hole_bytes, sizeof(b->hole_bytes));
    }
    if (!(flags & SAME_FILE))
        take(c, &b->file, sizeof(b->file));
    else if (out->n_blocks > 1)
        b->file = b[-1].file;
    else
        c->is_short = true;
    take(c, &b->block, sizeof(b->block));
}

static int unknown_format(const struct pfs_pg_record *record)
{
    return pfs_fail(PFS_ECORRUPT, "the WAL record at %s has an unknown format",
                    pfs_lsn_print(record->lsn).s);
}

/* Point to the parts, which begin at `at`. */
static int place_parts(const struct pfs_pg_record *record, const unsigned char *at,
                       struct pfs_pg_record_parts *out)
{
    size_t left = record->kept_bytes - (size_t)(at - record->bytes);

    for (struct pfs_pg_block_ref *b = out->blocks; b < out->blocks + out->n_blocks; b++) {
        const size_t both = (size_t)b->image_bytes + b->data_bytes;

        if (both > left)
            return unknown_format(record);
        b->image = b->image_bytes ? at : NULL;
        b->data = b->data_bytes ? at + b->image_bytes : NULL;
        at += both;
        left -= both;
    }
    out->main = at;
    out->main_bytes = left;
    return 0;
}

static __attribute__((noinline)) int decode_any(const struct pfs_pg_record *record,
                                                struct pfs_pg_record_parts *out)
{
    struct cursor c = {record->bytes + HEADER_BYTES, record->bytes + record->kept_bytes, false};
    uint64_t end = HEADER_BYTES; /* of the headers so far, and their parts */

    out->n_blocks = 0;
    while (end < record->len_bytes && !c.is_short) {
        const unsigned char *header = c.at;
        uint32_t number = 0;
        uint8_t tag, length;

        take(&c, &tag, sizeof(tag));
        if (tag == SHORT_DATA) {
            take(&c, &length, sizeof(length));
            end += length;
        } else if (tag == LONG_DATA) {
            take(&c, &number, sizeof(number));
            end += number;
        } else if (tag == TOP_XID || tag == ORIGIN) {
            take(&c, &number, tag == TOP_XID ? 4 : 2);
        } else if (tag < PFS_PG_BLOCKS_MAX &&
                   (out->n_blocks == 0 || tag > out->blocks[out->n_blocks - 1].id)) {
            take_block(&c, record->magic, tag, out);
            end += (size_t)out->blocks[out->n_blocks - 1].image_bytes +
                   out->blocks[out->n_blocks - 1].data_bytes;
        } else {
            return unknown_format(record);
        }
        end += (size_t)(c.at - header);
        if (tag >= LONG_DATA)
            break;
    }
    if (c.is_short || end != record->len_bytes)
        return unknown_format(record);
    return place_parts(record, c.at, out);
}

/* Nearly all records have one page without an image, and a little main data. */
int pfs_pg_record_parts_decode(const struct pfs_pg_record *record, struct pfs_pg_record_parts *out)
{
    enum { DATA_BYTES_AT = 2, FILE_AT = 4, BLOCK_AT = 16, MAIN_AT = 20, PARTS_AT = 22 };
    const unsigned char *at = record->bytes + HEADER_BYTES;
    struct pfs_pg_block_ref *b = out->blocks;
    uint16_t data_bytes;

    if (record->kept_bytes < HEADER_BYTES + PARTS_AT || record->kept_bytes != record->len_bytes ||
        at[0] != 0 || at[1] & (HAS_IMAGE | SAME_FILE) || at[MAIN_AT] != SHORT_DATA)
        return decode_any(record, out);
    memcpy(&data_bytes, at + DATA_BYTES_AT, sizeof(data_bytes));
    if (record->len_bytes != (uint32_t)(HEADER_BYTES + PARTS_AT + data_bytes + at[MAIN_AT + 1]))
        return unknown_format(record);
    *b = (struct pfs_pg_block_ref){.fork = at[1] & FORK,
                                   .is_new = at[1] & IS_NEW,
                                   .data = data_bytes ? at + PARTS_AT : NULL,
                                   .data_bytes = data_bytes};
    memcpy(&b->file, at + FILE_AT, sizeof(b->file));
    memcpy(&b->block, at + BLOCK_AT, sizeof(b->block));
    out->n_blocks = 1;
    out->main = at + PARTS_AT + data_bytes;
    out->main_bytes = at[MAIN_AT + 1];
    return 0;
}
