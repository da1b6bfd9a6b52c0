/* Copies of a served volume's pages on this machine's disk, in a cache of objstore/cache.h. They
 * outlive the mount, and the mounts of a machine share the file.
 *
 * A copy isn't trusted. It is stored under the key (volume, branch, inode, block), and may be of
 * any age, uncommitted, or of another volume with the same uuid. page_fetch.h uses it only if it
 * has the checksum that the pageserver gives for the wanted version. So nothing is ever synced,
 * recovered or invalidated here. Writes are queued (copy_queue.h). Threads: any. */
#ifndef PFS_SERVE_DISK_PAGES_H
#define PFS_SERVE_DISK_PAGES_H

#include <jansson.h>

#include "base/metrics.h"
#include "fs/store/layer/layers.h"

struct pfs_disk_pages_config {
    const char *dir; /* borrowed for the call; the file is DIR/served/objects */
    uint64_t bytes;
    uint8_t uuid[16];
    uint32_t page_size;
    /* Cache even an encrypted volume: the user has asked for it, although the cache holds
     * plaintext. */
    bool even_encrypted;
};

struct pfs_disk_pages {
    struct pfs_page_copies base; /* for stores, and for reading and writing runs of pages */
    struct pfs_obj_cache *cache;
    struct pfs_copy_queue *queue;
    struct pfs_disk_pages_config config;
    _Atomic uint64_t hits, misses; /* pages; counted by whoever verifies them */
};

/* Open the cache. It isn't used until a pageserver has reported flags that allow it
 * (pfs_disk_pages_review()).
 * Errors: those of pfs_obj_cache_open_private(). */
int pfs_disk_pages_open(const struct pfs_disk_pages_config *config,
                        struct pfs_disk_pages **out) PFS_MUST_USE;
/* Waits for the queued writes. NULL is fine. */
void pfs_disk_pages_close(struct pfs_disk_pages *disk);

/* Update the cache's state from `traits`, the flags that the pageserver has reported (PFS_SERVED_…
 * in calls.h), and from the disk's free space. Call this periodically. `disk` may be NULL. */
void pfs_disk_pages_review(struct pfs_disk_pages *disk, uint64_t traits);

/* Returns a bit for each of n pages (at most 64) of which there probably is a copy. soon: all of
 * them will be read, so the kernel may start reading ahead. */
uint64_t pfs_disk_pages_present(struct pfs_disk_pages *disk, uint32_t branch,
                                const struct pfs_key *first, unsigned n, bool soon);
/* Read the copies of the pages first + i, for each bit i of `which`, to pages + i * page_size.
 * Returns the bits of those that were read. */
uint64_t pfs_disk_pages_read(struct pfs_disk_pages *disk, uint32_t branch,
                             const struct pfs_key *first, uint64_t which, void *pages);
/* Store versions[i] as the copy of first + i soon, for each bit i of `which`. */
void pfs_disk_pages_write(struct pfs_disk_pages *disk, uint32_t branch, const struct pfs_key *first,
                          uint64_t which, const struct pfs_version *versions);

struct pfs_disk_pages_stats {
    uint64_t hits, misses, used_bytes, size_bytes;
    bool in_use;
};
extern const struct pfs_metric pfs_disk_pages_metrics[]; /* the last row has no name */
/* A JSON object with the fields of struct pfs_disk_pages_stats. */
json_t *pfs_disk_pages_status(struct pfs_disk_pages *disk);

#endif
