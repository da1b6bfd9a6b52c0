#include "fs/store/file_scans.h"

#include "base/bytes.h"

#define NEAR_PAGES 512 /* the kernel has a few reads of 1 MiB under way */
#define SLOT_PAGES 128 /* short reads further apart are different readers' */

/* Programs that bypass the kernel's cache read page by page. Returns true once in
 * PFS_SCAN_READ_PAGES pages of such a sequence. */
static bool continues_short_read(struct pfs_file_scans *scans, uint64_t ino, uint64_t first,
                                 uint64_t n)
{
    const uint64_t end = first + n, slots = sizeof(scans->short_ends) / sizeof(*scans->short_ends);
    _Atomic uint32_t *slot = &scans->short_ends[(ino * 7 + first / SLOT_PAGES) % slots];
    const uint32_t before = atomic_exchange_explicit(slot, (uint32_t)end, memory_order_relaxed);

    return first > 0 && before == (uint32_t)first &&
           first / PFS_SCAN_READ_PAGES != end / PFS_SCAN_READ_PAGES;
}

static bool belongs(const struct pfs_file_scan *scan, uint64_t ino, uint64_t first)
{
    const uint64_t behind =
        pfs_max64(NEAR_PAGES, scan->prefetched - pfs_min64(scan->prefetched, scan->position));

    return scan->ino == ino && first + behind >= scan->position &&
           first <= pfs_max64(scan->prefetched, scan->position) + NEAR_PAGES;
}

/* The scan that a read belongs to. Otherwise the least recently used one begins anew. */
static struct pfs_file_scan *find(struct pfs_file_scans *scans, uint64_t ino, uint64_t first)
{
    struct pfs_file_scan *oldest = &scans->at[0];

    for (struct pfs_file_scan *scan = scans->at; scan < scans->at + PFS_FILE_SCANS; scan++) {
        if (belongs(scan, ino, first))
            return scan;
        if (scan->used < oldest->used)
            oldest = scan;
    }
    *oldest = (struct pfs_file_scan){.ino = ino, .position = first, .prefetched = first};
    return oldest;
}

/* A single read isn't a scan yet. */
static uint64_t window_pages(const struct pfs_file_scan *scan, uint64_t n)
{
    const uint64_t by_bytes = PFS_SCAN_BYTES_MAX / pfs_max64(scan->page_bytes, 1);
    const uint64_t earned = scan->read_pages > n ? PFS_SCAN_GROWTH * scan->read_pages : 0;

    return pfs_min64(pfs_min64(earned, by_bytes), PFS_SCAN_PAGES_MAX);
}

/* Prefetch in steps of at least a quarter of the window, so that requests are large. */
static void fill_window(struct pfs_file_scan *scan, uint64_t n, uint64_t file_pages,
                        pfs_scan_prefetch_cb *prefetch, void *ctx)
{
    for (;;) {
        const uint64_t window = window_pages(scan, n);
        const uint64_t window_end = pfs_min64(scan->position + window, file_pages);
        const uint64_t end = pfs_min64(scan->prefetched + PFS_SCAN_STEP_PAGES, window_end);
        const uint64_t least = pfs_min64(window / 4, PFS_SCAN_STEP_PAGES);
        uint64_t bytes = 0;

        if (end <= scan->prefetched || (end - scan->prefetched < least && end < file_pages))
            return;
        if (!prefetch(ctx, scan->prefetched, end, window_end, &bytes))
            return;
        if (end - scan->prefetched >= NEAR_PAGES) /* fewer pages are mostly rounding */
            scan->page_bytes = bytes / (end - scan->prefetched);
        scan->prefetched = end;
    }
}

void pfs_file_scans_read(struct pfs_file_scans *scans, uint64_t ino, uint64_t first, uint64_t n,
                         uint64_t file_pages, pfs_scan_prefetch_cb *prefetch, void *ctx)
{
    struct pfs_file_scan *scan;

    if (n < PFS_SCAN_READ_PAGES && !continues_short_read(scans, ino, first, n))
        return;
    n = pfs_max64(n, PFS_SCAN_READ_PAGES);
    pthread_mutex_lock(&scans->mu);
    scan = find(scans, ino, first);
    scan->used = ++scans->clock;
    scan->read_pages += n;
    /* A reader that has overtaken the window doesn't need what it has left behind. */
    scan->prefetched = pfs_max64(scan->prefetched, pfs_min64(scan->position, first));
    scan->position = pfs_max64(scan->position, pfs_min64(first + n, scan->position + 2 * n));
    fill_window(scan, n, file_pages, prefetch, ctx);
    pthread_mutex_unlock(&scans->mu);
}
