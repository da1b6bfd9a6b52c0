/* The input is a series of Postgres' WAL records, past the check of their checksums. Their parts
 * lie within them, and the tally gives back exactly the rows that went into it.
 *
 * Each record is five bytes: its kind, its resource manager, its transaction, how much of it isn't
 * kept, and the length of what follows its header; and then that. */
#include <assert.h>
#include <stdlib.h>
#include <string.h>

#include "base/bytes.h"
#include "fs/postgres/crc32c.h"
#include "fs/postgres/wal/xact_tally.h"

#define HEADER_BYTES 24

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

static void check_part(const struct pfs_pg_record *r, const unsigned char *part, size_t len)
{
    assert(len == 0 || (part >= r->bytes + HEADER_BYTES && part + len <= r->bytes + r->kept_bytes));
    assert(pfs_crc32c(7, part, len) == pfs_crc32c_by_tables(7, part, len));
}

static void check_parts(const struct pfs_pg_record *r)
{
    struct pfs_pg_record_parts parts;

    if (pfs_pg_record_parts_decode(r, &parts))
        return;
    check_part(r, parts.main, parts.main_bytes);
    for (unsigned i = 0; i < parts.n_blocks; i++) {
        check_part(r, parts.blocks[i].image, parts.blocks[i].image_bytes);
        check_part(r, parts.blocks[i].data, parts.blocks[i].data_bytes);
    }
}

static uint64_t sum_of(const struct pfs_pg_row_counts *rows)
{
    return rows->inserted + rows->updated + rows->deleted;
}

static uint64_t take_all(struct pfs_pg_tally *tally, uint32_t xid)
{
    struct pfs_pg_file_tally f;
    uint64_t rows = 0;

    while (pfs_pg_tally_take(tally, xid, &f)) {
        assert(f.first_rows <= f.rows.inserted);
        rows += sum_of(&f.rows);
    }
    return rows;
}

/* Any other record ends its transaction, or gives it to the parent that its kind names. */
static void count(const struct pfs_pg_record *r, struct pfs_pg_tally *tally, uint64_t rows[256])
{
    const uint32_t parent = r->type & 0xFF;
    struct pfs_pg_heap_change change;

    if (pfs_pg_heap_is_change(r)) {
        if (pfs_pg_heap_decode(r, &change) == 0 && pfs_pg_tally_add(tally, r->xid, &change) == 0)
            rows[r->xid] += sum_of(&change.rows);
        return;
    }
    if (parent != r->xid) {
        pfs_pg_tally_merge(tally, r->xid, parent);
        rows[parent] += rows[r->xid];
    } else if (take_all(tally, r->xid) != rows[r->xid]) {
        abort();
    }
    rows[r->xid] = 0;
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    struct pfs_pg_tally tally = {0};
    uint64_t rows[256] = {0};

    for (size_t at = 0, len; at + 5 <= size; at += 5 + len) {
        const uint8_t *head = data + at;
        struct pfs_pg_record r = {.type = (unsigned)head[1] << 8 | (head[0] & 0xF0u),
                                  .magic = head[0] & 1 ? PFS_PG_MAGIC_15 : 0,
                                  .xid = head[2]};
        unsigned char *bytes;

        len = pfs_min64(head[4], size - at - 5);
        r.kept_bytes = HEADER_BYTES + len;
        r.len_bytes = (uint32_t)r.kept_bytes + head[3];
        r.bytes = bytes = calloc(1, r.kept_bytes);
        if (!bytes)
            abort();
        memcpy(bytes + HEADER_BYTES, head + 5, len);
        check_parts(&r);
        count(&r, &tally, rows);
        free(bytes);
    }
    for (uint32_t xid = 0; xid < 256; xid++)
        if (take_all(&tally, xid) != rows[xid])
            abort();
    pfs_pg_tally_release(&tally);
    return 0;
}
