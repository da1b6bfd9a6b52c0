/* Prefetches the pages that a scan of a file will read, from all runs of a store and its
 * ancestors. */
#include "base/blocking.h"
#include "base/bytes.h"
#include "fs/store/layer/layer_prefetch.h"
#include "fs/store/store_impl.h"

#define LONG_PAGES 1024

struct scanned_file {
    struct pfs_store *store;
    uint64_t ino, pages;
    pfs_lsn lsn;
};

/* A layer's blocks can be located only once its index has arrived, so indexes are prefetched
 * further ahead than pages. */
static bool prefetch_pages(void *ctx, uint64_t first, uint64_t end, uint64_t window_end,
                           uint64_t *bytes)
{
    const struct scanned_file *file = ctx;
    const uint64_t indexes_end = pfs_min64(window_end + PFS_SCAN_PAGES_MAX / 2, file->pages);
    const bool is_long = end - first >= LONG_PAGES && end < file->pages;
    const struct pfs_key from = pfs_key(PFS_KEY_PAGE, file->ino, first);
    const struct pfs_key last = pfs_key(PFS_KEY_PAGE, file->ino, end - 1);
    const struct pfs_key indexes_last = pfs_key(PFS_KEY_PAGE, file->ino, indexes_end - 1);
    bool is_complete = true;
    struct pfs_walk walk;

    pfs_walk_begin(&walk, file->store, file->lsn);
    do {
        const struct pfs_source_set *sources = pfs_walk_sources(&walk);

        for (unsigned i = 0; sources && i < sources->n_runs; i++) {
            const struct pfs_run *run = sources->runs[i];

            if (run->from >= walk.lsn)
                continue;
            is_complete &= pfs_run_prefetch_keys(run, &from, &last, is_long, bytes);
            if (is_long)
                pfs_run_prefetch_indexes(run, &last, &indexes_last);
        }
    } while (pfs_walk_up(&walk));
    pfs_walk_end(&walk);
    return is_complete;
}

void pfs_store_expect_pages(struct pfs_store *s, uint64_t ino, uint64_t first, uint64_t n,
                            uint64_t end, pfs_lsn lsn)
{
    struct scanned_file file = {.store = s, .ino = ino, .pages = end, .lsn = lsn};

    /* A client of a pageserver can name any page. */
    if (s->config.remote_io && first < UINT64_MAX / 2 && !pfs_is_impatient())
        pfs_file_scans_read(&s->scans, ino, first, n, end, prefetch_pages, &file);
}
