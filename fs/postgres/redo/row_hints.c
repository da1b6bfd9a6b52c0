#include "fs/postgres/redo/row_hints.h"

#include <stdlib.h>

#include "base/bytes.h"
#include "base/failpoint.h"
#include "fs/postgres/data_page.h"
#include "fs/postgres/pg_heap_page.h"

/* Offsets in a page's header, and in a row's (pg_heap_page.h). */
enum { LOWER_AT = 12, SPECIAL_AT = 16, PRUNE_XID_AT = 20 };
enum { XMIN_AT = 0, XMAX_AT = 4, FLAGS_AT = 20 };

/* A row's flags, by their names in Postgres. */
enum {
    HEAP_XMAX_KEYSHR_LOCK = 0x0010,
    HEAP_XMAX_EXCL_LOCK = 0x0040,
    HEAP_XMAX_LOCK_ONLY = 0x0080,
    HEAP_XMIN_COMMITTED = 0x0100,
    HEAP_XMIN_INVALID = 0x0200,
    HEAP_XMAX_COMMITTED = 0x0400,
    HEAP_XMAX_INVALID = 0x0800,
    HEAP_XMAX_IS_MULTI = 0x1000,
    HEAP_MOVED = 0xC000,
};

/* pg_xact has two bits for each transaction. */
enum xact_status { IN_PROGRESS, COMMITTED, ABORTED, SUB_COMMITTED };
#define PAGE_XACTS   (4 * (uint32_t)PFS_REDO_PAGE)
#define FILE_PAGES   32
#define FIRST_XID    3
#define CACHED_PAGES 64

/* The rows' transactions all began before the copy did, so their status no longer changes. */
struct pfs_row_hints {
    const struct pfs_crashed_cluster *cluster;
    struct xact_page {
        bool is_loaded;
        uint32_t number;
        unsigned char bits[PFS_REDO_PAGE];
    } cached[CACHED_PAGES];
};

struct pfs_row_hints *pfs_row_hints_create(const struct pfs_crashed_cluster *c)
{
    struct pfs_row_hints *h = calloc(1, sizeof(*h));

    if (h)
        h->cluster = c;
    return h;
}

void pfs_row_hints_destroy(struct pfs_row_hints *h)
{
    free(h);
}

static void load_xacts(const struct pfs_crashed_cluster *c, uint32_t number, struct xact_page *out)
{
    const uint64_t off = number % FILE_PAGES * PFS_REDO_PAGE;
    struct pfs_crashed_file f;
    int err = pfs_crashed_open_file(c, pfs_path("pg_xact/%04X", number / FILE_PAGES).s, &f);

    if (!err)
        err = f.handle ? pfs_crashed_read(c, &f, out->bits, sizeof(out->bits), off) : PFS_ENOENT;
    if (err)
        memset(out->bits, IN_PROGRESS, sizeof(out->bits));
    pfs_crashed_close_file(c, &f);
    out->is_loaded = true;
    out->number = number;
}

/* The one of two flags that fits the transaction, or 0. */
static uint16_t hint_for(struct pfs_row_hints *h, uint32_t xid, uint16_t committed,
                         uint16_t aborted)
{
    struct xact_page *page = &h->cached[xid / PAGE_XACTS % CACHED_PAGES];
    enum xact_status status;

    if (xid < FIRST_XID)
        return 0;
    if (!page->is_loaded || page->number != xid / PAGE_XACTS)
        load_xacts(h->cluster, xid / PAGE_XACTS, page);
    status = page->bits[xid % PAGE_XACTS / 4] >> xid % 4 * 2 & 3;
    if (status == ABORTED && PFS_FAILPOINT("redo-wrong-hint")) /* which the oracle must find */
        return committed;
    return status == COMMITTED ? committed : status == ABORTED ? aborted : 0;
}

/* A lock that was taken before Postgres 9.3 has only HEAP_XMAX_EXCL_LOCK. */
static bool xmax_has_removed(uint16_t flags)
{
    const uint16_t lock = flags & (HEAP_XMAX_EXCL_LOCK | HEAP_XMAX_KEYSHR_LOCK);

    return !(flags & (HEAP_XMAX_IS_MULTI | HEAP_XMAX_LOCK_ONLY)) && lock != HEAP_XMAX_EXCL_LOCK;
}

static bool hint_row(struct pfs_row_hints *h, unsigned char *row)
{
    const uint16_t flags = pfs_get16(row + FLAGS_AT);
    uint16_t hints = 0;

    if (flags & HEAP_MOVED)
        return false;
    if (!(flags & (HEAP_XMIN_COMMITTED | HEAP_XMIN_INVALID)))
        hints |= hint_for(h, pfs_get32(row + XMIN_AT), HEAP_XMIN_COMMITTED, HEAP_XMIN_INVALID);
    if (!(flags & (HEAP_XMAX_COMMITTED | HEAP_XMAX_INVALID)) && xmax_has_removed(flags))
        hints |= hint_for(h, pfs_get32(row + XMAX_AT), HEAP_XMAX_COMMITTED, HEAP_XMAX_INVALID);
    pfs_put16(row + FLAGS_AT, flags | hints);
    return hints != 0;
}

bool pfs_row_hints_set(struct pfs_row_hints *h, unsigned char *page, bool is_scanned)
{
    const size_t lower = pfs_get16(page + LOWER_AT);
    struct pfs_pg_item_id item;
    bool has_changed = false;

    if (pfs_get16(page + SPECIAL_AT) != PFS_REDO_PAGE || lower > PFS_REDO_PAGE)
        return false;
    for (size_t at = PFS_PG_PAGE_HEADER_BYTES; at + sizeof(item) <= lower; at += sizeof(item)) {
        memcpy(&item, page + at, sizeof(item));
        if (item.state == PFS_PG_ITEM_IS_ROW && item.at >= lower &&
            item.at <= PFS_REDO_PAGE - PFS_PG_ROW_HEADER_BYTES)
            has_changed |= hint_row(h, page + item.at);
    }
    if (is_scanned && pfs_get32(page + PRUNE_XID_AT) != 0) {
        pfs_put32(page + PRUNE_XID_AT, 0);
        has_changed = true;
    }
    return has_changed;
}
