/* Recognizes that files are being read in order, and decides which of their pages to prefetch. It
 * knows only page numbers, so a scan goes on across layers, runs and ancestors.
 *
 * The kernel and a served mount ask for several parts of a file at once, and the workers of a
 * parallel scan take turns. So a read belongs to a scan if it is near the scan's position, or among
 * the pages that were prefetched for it.
 *
 *     pages    0 ........ position ................ prefetched ......
 *                         |<-- at most GROWTH times what was read -->|
 *
 * Invariant: a read of n pages advances `position` by at most 2 n, and widens the window by at most
 * GROWTH * n. So random reads that happen to join a scan can't make it race through the file.
 * Private to fs/store. */
#ifndef PFS_FS_STORE_FILE_SCANS_H
#define PFS_FS_STORE_FILE_SCANS_H

#include <pthread.h>
#include <stdatomic.h>
#include <stdbool.h>
#include <stdint.h>

#define PFS_FILE_SCANS      16 /* scans that a store tracks at the same time */
#define PFS_SCAN_READ_PAGES 16 /* a read of at least this many pages isn't a lookup */
#define PFS_SCAN_GROWTH     16
#define PFS_SCAN_STEP_PAGES 2048 /* the most pages that one step prefetches */
/* How far prefetching may be ahead of a scan (its *window*): in pages, and in stored bytes. */
#define PFS_SCAN_PAGES_MAX 32768
#define PFS_SCAN_BYTES_MAX (UINT64_C(32) << 20)

struct pfs_file_scan {
    uint64_t ino; /* 0: unused */
    uint64_t position, prefetched;
    uint64_t read_pages;
    uint64_t page_bytes; /* what a page of the last step took in object storage */
    uint64_t used;       /* `clock` at its last read */
};

/* Initialize `mu`, and the rest with zeros. */
struct pfs_file_scans {
    pthread_mutex_t mu;
    struct pfs_file_scan at[PFS_FILE_SCANS]; /* guarded by mu, like clock */
    uint64_t clock;
    _Atomic uint32_t short_ends[64]; /* where recent short reads ended, by a hash */
};

/* Prefetch the pages [first, end), and set *bytes to their stored size. `window_end`: the pages up
 * to there will follow. Returns false if that has to be repeated later. Must not block. */
typedef bool pfs_scan_prefetch_cb(void *ctx, uint64_t first, uint64_t end, uint64_t window_end,
                                  uint64_t *bytes);

/* Record a read of the pages [first, first + n) of a file with `file_pages` pages, and call
 * `prefetch` for what is due. A short read that continues no other takes no lock. Threads: any. */
void pfs_file_scans_read(struct pfs_file_scans *scans, uint64_t ino, uint64_t first, uint64_t n,
                         uint64_t file_pages, pfs_scan_prefetch_cb *prefetch, void *ctx);

#endif
