#include "pg/history/redo_hints.h"

#include <fcntl.h>
#include <stdlib.h>
#include <unistd.h>

#include "base/bytes.h"
#include "fs/postgres/pg_heap_page.h"
#include "fs/postgres/redo/control_image.h"
#include "pg/cluster/owner.h"

#define FILE_XACTS (4 * 32 * (uint32_t)PFS_REDO_PAGE)

enum { ITEMS_END_AT = 12, SPECIAL_AT = 16, PRUNE_AT = 20, ROW_FLAGS_AT = 20 };

/* A hint may be added if none of these flags is set, and its transaction has this status. */
static const struct row_hint {
    uint16_t flag, unless;
    unsigned xid_at, status;
} row_hints[] = {
    {0x0100, 0x0200, 0, 1}, /* xmin has committed */
    {0x0200, 0x0100, 0, 2}, /* ... has aborted; both together would mean frozen */
    {0x0400, 0x1880, 4, 1}, /* xmax has committed, and is neither a lock nor a group */
    {0x0800, 0x1400, 4, 2}, /* ... has aborted */
};

int pfs_hint_check_init(struct pfs_hint_check *c, const char *data)
{
    struct pfs_control_image control = {0};
    int fd;
    const int err = pfs_pg_open_as_owner(data, "global/pg_control", O_RDONLY, &fd);

    if (err)
        return err;
    (void)!read(fd, &control, sizeof(control));
    close(fd);
    c->data = data;
    c->has_checksums = pfs_control_image_has_checksums(&control);
    c->loaded = UINT32_MAX;
    return 0;
}

/* What can't be read counts as in progress, so no hint is accepted for it. */
static unsigned status_of(struct pfs_hint_check *c, uint32_t xid)
{
    int fd;

    if (c->loaded != xid / FILE_XACTS) {
        c->loaded = xid / FILE_XACTS;
        memset(c->statuses, 0, sizeof(c->statuses));
        if (!pfs_pg_open_as_owner(c->data, pfs_path("pg_xact/%04X", c->loaded).s, O_RDONLY, &fd)) {
            (void)!read(fd, c->statuses, sizeof(c->statuses));
            close(fd);
        }
    }
    return c->statuses[xid % FILE_XACTS / 4] >> (2 * (xid & 3)) & 3;
}

/* Give the row those of the wanted flags that are right. */
static void add_right_hints(struct pfs_hint_check *c, unsigned char *row, uint16_t wanted)
{
    for (size_t i = 0; i < sizeof(row_hints) / sizeof(*row_hints); i++) {
        const struct row_hint *h = &row_hints[i];
        const uint16_t flags = pfs_get16(row + ROW_FLAGS_AT);

        if (wanted & ~flags & h->flag && !(flags & h->unless) &&
            status_of(c, pfs_get32(row + h->xid_at)) == h->status)
            pfs_put16(row + ROW_FLAGS_AT, flags | h->flag);
    }
}

static void add_right_hints_to_page(struct pfs_hint_check *c, unsigned char *page,
                                    const unsigned char *hinted)
{
    const size_t end = pfs_min64(pfs_get16(page + ITEMS_END_AT), PFS_REDO_PAGE);

    for (size_t at = PFS_PG_PAGE_HEADER_BYTES; at + 4 <= end; at += 4) {
        const uint32_t item = pfs_get32(page + at), row = item & 0x7FFF;

        if ((item >> 15 & 3) == PFS_PG_ITEM_IS_ROW &&
            row + PFS_PG_ROW_HEADER_BYTES <= PFS_REDO_PAGE)
            add_right_hints(c, page + row, pfs_get16(hinted + row + ROW_FLAGS_AT));
    }
    if (pfs_get32(hinted + PRUNE_AT) == 0)
        pfs_put32(page + PRUNE_AT, 0);
}

bool pfs_hint_check_page(struct pfs_hint_check *c, const char *file, uint64_t block,
                         const unsigned char *hinted, const unsigned char *original)
{
    const char *part = strrchr(file, '.');
    const uint32_t first = part ? (uint32_t)atoi(part + 1) * PFS_FILE_BLOCKS : 0;
    unsigned char expected[PFS_REDO_PAGE];

    memcpy(expected, original, sizeof(expected));
    if (c->has_checksums && !pfs_data_page_checksum_ok(expected, first + (uint32_t)block))
        return false;
    if (pfs_get16(expected + SPECIAL_AT) == PFS_REDO_PAGE)
        add_right_hints_to_page(c, expected, hinted);
    if (c->has_checksums)
        pfs_data_page_set_checksum(expected, first + (uint32_t)block);
    return memcmp(expected, hinted, sizeof(expected)) == 0;
}
