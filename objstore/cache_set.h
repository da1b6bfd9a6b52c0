/* One set of the set-associative disk cache (cache.h): the entries of 16 chunks, and their eviction
 * policy. No I/O.
 *
 * The policy is S3-FIFO (Yang et al., "FIFO queues are all you need for cache eviction", SOSP 2023)
 * within a set. A new chunk has frequency 0, and the next chunk with frequency 0 in clock order is
 * evicted first, so a scan that reads everything once evicts little but its own chunks. Each hit
 * raises the frequency, up to 3. If no chunk has frequency 0, all are lowered by 1. A chunk that
 * comes back soon after its eviction, which the ghost entries detect, starts with 1, so a new
 * working set takes over quickly.
 *
 * The structures are stored in the file as they are, in this machine's byte order. Whatever is read
 * from there may be damaged. */
#ifndef PFS_OBJSTORE_CACHE_SET_H
#define PFS_OBJSTORE_CACHE_SET_H

#include <stdbool.h>
#include <stdint.h>

#include "objstore/cache.h"

#define PFS_CACHE_WAYS          16
#define PFS_CACHE_GHOSTS        32
#define PFS_CACHE_FREQUENCY_MAX 3
#define PFS_CACHE_PAGE          PFS_OBJ_PART
#define PFS_CACHE_PAGES         (PFS_OBJ_CHUNK / PFS_CACHE_PAGE)

struct pfs_cache_entry {
    struct pfs_obj_key key;
    uint32_t len; /* bytes; 0: the slot was never used, or its chunk was removed */
    uint8_t frequency;
    uint8_t unused[3];
    /* One checksum per page, over key, len, page number and data; 0: the page is absent. */
    uint64_t sums[PFS_CACHE_PAGES];
};

struct pfs_cache_set {
    uint8_t hand;  /* the slot at which the next search for a victim begins */
    uint8_t ghost; /* the ghost entry to be overwritten next */
    uint8_t unused[6];
    uint32_t ghosts[PFS_CACHE_GHOSTS]; /* parts of the keys of the chunks evicted last */
    struct pfs_cache_entry entries[PFS_CACHE_WAYS];
};

_Static_assert(sizeof(struct pfs_cache_entry) == 152, "no padding");
_Static_assert(sizeof(struct pfs_cache_set) == 2568, "no padding; less than a page");

/* The chunk's entry, or NULL. */
struct pfs_cache_entry *pfs_cache_set_find(struct pfs_cache_set *set,
                                           const struct pfs_obj_key *key);
/* Create an entry with checksums for a chunk of len bytes, evicting the chunk that had its slot.
 * may_grow: slots that were never used may be taken. Returns NULL if no slot is available. */
struct pfs_cache_entry *pfs_cache_set_insert(struct pfs_cache_set *set,
                                             const struct pfs_obj_key *key, const void *data,
                                             uint32_t len, bool may_grow);
/* Like pfs_cache_set_insert(), but only for the whole pages at [at, at + len) of a full-length
 * chunk. The chunk's other pages stay cached. */
struct pfs_cache_entry *pfs_cache_set_insert_pages(struct pfs_cache_set *set,
                                                   const struct pfs_obj_key *key, uint32_t at,
                                                   const void *data, uint32_t len);
/* The checksum of one page of a chunk; data is the page. */
uint64_t pfs_cache_entry_sum(const struct pfs_cache_entry *entry, uint32_t page, const void *data);

#endif
