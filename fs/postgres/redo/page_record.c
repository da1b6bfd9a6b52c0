#include "fs/postgres/redo/page_record.h"

#include "base/bytes.h"
#include "fs/postgres/redo/record_kinds.h"
#include "fs/postgres/redo/wal_writer.h"

enum { HAS_IMAGE = 0x10, HAS_DATA = 0x20, IS_NEW = 0x40 }; /* see pg_record_parts.h */
#define PART_HEADER_MAX 27

static struct pfs_pg_file_id file_of(enum pfs_redo_relation_number number)
{
    return (struct pfs_pg_file_id){PFS_TABLESPACE_DEFAULT, PFS_REDO_DATABASE, number};
}

static unsigned char *put(unsigned char *at, const void *bytes, size_t len)
{
    return len ? mempcpy(at, bytes, len) : at;
}

static unsigned char *put_page_header(unsigned char *at, const struct pfs_pg_block_ref *b)
{
    *at++ = b->id;
    *at++ = (unsigned char)(b->fork | (b->image_bytes ? HAS_IMAGE : 0) |
                            (b->data_bytes ? HAS_DATA : 0) | (b->is_new ? IS_NEW : 0));
    at = put(at, &b->data_bytes, sizeof(b->data_bytes));
    if (b->image_bytes) {
        at = put(at, &b->image_bytes, sizeof(b->image_bytes));
        at = put(at, &b->hole_at, sizeof(b->hole_at));
        *at++ = b->image_flags;
        if (b->hole_bytes)
            at = put(at, &b->hole_bytes, sizeof(b->hole_bytes));
    }
    at = put(at, &b->file, sizeof(b->file));
    return put(at, &b->block, sizeof(b->block));
}

static int encode(const unsigned char *head, const struct pfs_pg_record_parts *parts,
                  struct pfs_buf *out)
{
    const struct pfs_pg_block_ref *const end = parts->blocks + parts->n_blocks;
    size_t max_bytes = PFS_RECORD_HEAD + PART_HEADER_MAX + parts->main_bytes;
    unsigned char *record, *at;
    int err;

    for (const struct pfs_pg_block_ref *b = parts->blocks; b < end; b++)
        max_bytes += (size_t)PART_HEADER_MAX + b->image_bytes + b->data_bytes;
    if ((err = pfs_buf_reserve(out, max_bytes)))
        return err;
    record = out->data + out->len;
    at = put(record, head, PFS_RECORD_HEAD);
    for (const struct pfs_pg_block_ref *b = parts->blocks; b < end; b++)
        at = put_page_header(at, b);
    if (parts->main_bytes) {
        *at++ = PFS_TAG_LONG_DATA;
        pfs_put32(at, (uint32_t)parts->main_bytes);
        at += sizeof(uint32_t);
    }
    for (const struct pfs_pg_block_ref *b = parts->blocks; b < end; b++) {
        at = put(at, b->image, b->image_bytes);
        at = put(at, b->data, b->data_bytes);
    }
    at = put(at, parts->main, parts->main_bytes);
    pfs_put32(record, (uint32_t)(at - record));
    out->len += (size_t)(at - record);
    return 0;
}

int pfs_page_record_decode(const unsigned char *record, uint16_t magic,
                           struct pfs_pg_record_parts *out)
{
    const uint32_t len_bytes = pfs_get32(record);
    const struct pfs_pg_record whole = {
        .len_bytes = len_bytes, .magic = magic, .bytes = record, .kept_bytes = len_bytes};

    return pfs_pg_record_parts_decode(&whole, out);
}

/* Other pages must exist: BRIN, for one, takes a block's number from its buffer. */
static void lead_beside_page(struct pfs_pg_block_ref *b)
{
    const bool is_read = b->fork == PFS_FORK_MAIN && !b->is_new && !b->image;

    b->file = file_of(is_read ? PFS_REDO_APPLIED : PFS_REDO_DISCARDED);
}

/* A heap record finds the map by its table, so that stays. Its page goes to a fork that doesn't
 * exist, where Postgres takes it for a dropped one, and so needs neither its image nor its rows. */
static void lead_beside_map(struct pfs_pg_block_ref *b)
{
    if (b->fork == PFS_FORK_MAIN)
        *b = (struct pfs_pg_block_ref){.id = b->id, .fork = PFS_FORK_INIT, .block = b->block};
    b->file = file_of(PFS_REDO_WANTED);
}

int pfs_page_record_isolate(const unsigned char *record, uint16_t magic, unsigned fork,
                            uint32_t block, struct pfs_buf *out)
{
    struct pfs_pg_truncation truncation = {0, file_of(PFS_REDO_WANTED), SMGR_TRUNCATE_VM};
    const unsigned type = pfs_get16(record + PFS_RECORD_TYPE_AT) & ~PFS_RECORD_FLAGS;
    unsigned char head[PFS_RECORD_HEAD];
    struct pfs_pg_record_parts parts;
    const int err = pfs_page_record_decode(record, magic, &parts);

    if (err)
        return err;
    memcpy(head, record, sizeof(head));
    if (fork == PFS_FORK_VISIBLE && pfs_pg_type_is_of_heap(type)) /* it would create that page */
        head[PFS_RECORD_TYPE_AT] &= (unsigned char)~XLOG_HEAP_INIT_PAGE;
    if (type == XLOG_SMGR_TRUNCATE) {
        truncation.blocks = pfs_get32(parts.main);
        parts.main = (const unsigned char *)&truncation;
        parts.main_bytes = sizeof(truncation);
    }
    for (struct pfs_pg_block_ref *b = parts.blocks; b < parts.blocks + parts.n_blocks; b++) {
        if (b->fork == fork && b->block == block)
            b->file = file_of(PFS_REDO_WANTED);
        else if (fork == PFS_FORK_VISIBLE)
            lead_beside_map(b);
        else
            lead_beside_page(b);
    }
    return encode(head, &parts, out);
}

int pfs_page_record_image(const unsigned char *page, uint16_t magic, unsigned fork, uint32_t block,
                          struct pfs_buf *out)
{
    static const unsigned char head[PFS_RECORD_HEAD] = {[PFS_RECORD_TYPE_AT] = XLOG_FPI};
    const uint8_t is_applied = magic < PFS_PG_MAGIC_15 ? 0x04 : 0x02;
    const struct pfs_pg_record_parts parts = {.n_blocks = 1,
                                              .blocks = {{.file = file_of(PFS_REDO_WANTED),
                                                          .block = block,
                                                          .fork = (uint8_t)fork,
                                                          .image = page,
                                                          .image_bytes = PFS_REDO_PAGE,
                                                          .image_flags = is_applied}}};

    return encode(head, &parts, out);
}
