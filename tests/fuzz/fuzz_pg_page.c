/* The input is a page of a catalog, or a record that changes one. Decoding, decompression and redo
 * stay within their buffers, and each row that comes out can be taken for a fact.
 *
 *     byte 0    the kind of record; with bit 3 it has an image, compressed as bits 4 and 5 say;
 *               with bit 6 it has a second block; with bit 7 it begins a page
 *     1 to 4    where the hole begins, and its length
 *     5 to 20   the main data
 *     then      the image, or the data; also, padded with zeros, the page before */
#include <assert.h>
#include <stdlib.h>
#include <string.h>

#include "base/bytes.h"
#include "fs/postgres/names/pg_names_impl.h"

#define PAGE 1024u
#define HEAD 21u

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

static int check_row(void *ctx, const struct pfs_pg_heap_row *row, int sign)
{
    struct names_fact fact;

    (void)ctx;
    assert(sign == 1 || sign == -1);
    assert(row->known_bytes <= PFS_PG_ROW_BYTES && row->known_bytes <= row->len_bytes);
    for (enum names_catalog catalog = 0; catalog < NAMES_CATALOGS; catalog++)
        if (names_fact_of(row, row->xmin & 1 ? 18 : 13, 5, catalog, &fact))
            assert(fact.name[sizeof(fact.name) - 1] == '\0');
    return 0;
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    static const unsigned types[8] = {0xA00, 0xA10, 0xA20, 0xA40, 0x950, 0x0B0, 0xA20, 0x950};
    struct pfs_pg_record record = {.end = PFS_LSN_MAX - 1, .xid = 700};
    struct pfs_pg_record_parts parts = {.main_bytes = 16};
    struct pfs_pg_block_ref *block = &parts.blocks[0];
    struct pfs_pg_heap_page page = {0};
    unsigned char before[PAGE] = {0};

    if (size < HEAD || size - HEAD > UINT16_MAX)
        return 0;
    record.type = types[data[0] & 7] | (data[0] & 0x80);
    parts.main = data + 5;
    parts.n_blocks = data[0] & 0x40 ? 2 : 1;
    parts.blocks[1].id = 1;
    *block = (struct pfs_pg_block_ref){.is_new = data[0] & 0x80,
                                       .image = data[0] & 8 ? data + HEAD : NULL,
                                       .image_bytes = (uint16_t)(size - HEAD),
                                       .hole_at = pfs_get16(data + 1),
                                       .hole_bytes = pfs_get16(data + 3),
                                       .compression = data[0] >> 4 & 3,
                                       .data = data + HEAD,
                                       .data_bytes = (uint16_t)(size - HEAD)};
    memcpy(before, data + HEAD, pfs_min64(size - HEAD, PAGE));
    if (pfs_pg_heap_page_decode(&page, before, PAGE))
        pfs_pg_heap_page_release(&page);
    for (unsigned i = 0; i < parts.n_blocks; i++, record.end++) {
        const struct pfs_pg_heap_redo redo = {&record, &parts, block + i, PAGE, check_row, NULL};
        const int err = pfs_pg_heap_page_redo(&page, &redo);

        assert(!err || err == PFS_ECORRUPT);
    }
    for (size_t i = 0; i < page.n_rows; i++)
        (void)check_row(NULL, &page.rows[i], 1);
    pfs_pg_heap_page_release(&page);
    return 0;
}
