/* Caches chunks of immutable objects on the local disk, in one file, DIR/objects, shared by all
 * mounts that name this directory. It survives restarts.
 *
 * A fault in the cache can only cost speed. Whatever concurrent processes, crashes, a full disk or
 * other programs do to the file, a chunk is either returned as it was put or not at all, since each
 * of its pages has a checksum. Problems with the file are logged once and counted.
 *
 * The file contains data as it was read, so chunks of an encrypted store are in it in plaintext;
 * only the file's owner may read it. Threads: any. Calls never wait for a lock, only for the
 * disk. */
#ifndef PFS_OBJSTORE_CACHE_H
#define PFS_OBJSTORE_CACHE_H

#include <stdbool.h>
#include <stdint.h>

#include "base/err.h"
#include "objstore/fetch_policy.h"

#define PFS_OBJ_CHUNK 65536
#define PFS_OBJ_PART  4096 /* the unit in which a chunk is read and verified */

struct pfs_obj_cache;

/* Identifies a chunk: a hash of the store, the object's name, and the chunk's number. */
struct pfs_obj_key {
    uint64_t a, b;
};

static inline bool pfs_obj_key_equal(const struct pfs_obj_key *x, const struct pfs_obj_key *y)
{
    return x->a == y->a && x->b == y->b;
}

struct pfs_obj_cache_stats {
    uint64_t hits, misses;
    uint64_t errors;     /* read or write errors, and checksum mismatches */
    uint64_t used_bytes; /* disk space taken, by all processes that share the file */
    uint64_t size_bytes; /* the maximum */
};

/* Open the cache in dir, with a capacity of `size_bytes` (rounded to MiB). Creates dir, but not its
 * parents. An existing cache is resized and keeps what fits, unless another process uses it: then
 * it keeps its size. A file that can't be written is only read.
 * Errors: PFS_ENOENT, PFS_ENOTDIR, PFS_EACCES, PFS_EROFS, PFS_ENOMEM; PFS_EINVAL the existing file
 * isn't a cache. */
int pfs_obj_cache_open(const char *dir, uint64_t size_bytes,
                       struct pfs_obj_cache **out) PFS_MUST_USE;
/* Like pfs_obj_cache_open() in dir/sub, but checks that no other user can read the file, or has
 * redirected the path to it. Errors: those of pfs_obj_cache_open(); PFS_EACCES also if that check
 * fails. */
int pfs_obj_cache_open_private(const char *dir, const char *sub, uint64_t size_bytes,
                               struct pfs_obj_cache **out) PFS_MUST_USE;
void pfs_obj_cache_close(struct pfs_obj_cache *cache); /* may be NULL */

/* Read bytes [at, at + len) of a chunk. Returns false if they aren't cached; buf is then
 * undefined. */
bool pfs_obj_cache_get(struct pfs_obj_cache *cache, const struct pfs_obj_key *key, uint32_t at,
                       uint32_t len, void *buf);
/* pfs_obj_cache_get() in two steps, of which only the second writes to the file. If
 * pfs_obj_cache_peek() succeeds and sets *due, the caller should record the hit with
 * pfs_obj_cache_credit(), which protects the chunk from eviction. */
bool pfs_obj_cache_peek(struct pfs_obj_cache *cache, const struct pfs_obj_key *key, uint32_t at,
                        uint32_t len, void *buf, bool *due);
void pfs_obj_cache_credit(struct pfs_obj_cache *cache, const struct pfs_obj_key *key);
/* Store a chunk of 1 to PFS_OBJ_CHUNK bytes. Returns false if it wasn't stored. */
bool pfs_obj_cache_put(struct pfs_obj_cache *cache, const struct pfs_obj_key *key, const void *data,
                       uint32_t len);
/* Store or replace whole parts (PFS_OBJ_PART bytes each) of a chunk, at [at, at + len), and keep
 * its other parts. Does nothing while the disk is short of space. */
void pfs_obj_cache_put_parts(struct pfs_obj_cache *cache, const struct pfs_obj_key *key,
                             uint32_t at, const void *data, uint32_t len);
/* Return a bitmap of the chunk's parts that a get will probably find. With `soon`, the kernel also
 * starts reading the chunk. */
uint32_t pfs_obj_cache_parts(struct pfs_obj_cache *cache, const struct pfs_obj_key *key, bool soon);
/* Empty the cache if the disk is nearly full: other files have used up half of the space that
 * pfs_obj_cache_put_parts() leaves free. */
void pfs_obj_cache_clear_if_disk_full(struct pfs_obj_cache *cache);
/* Remove a chunk whose bytes may be wrong. */
void pfs_obj_cache_drop(struct pfs_obj_cache *cache, const struct pfs_obj_key *key);
/* Remove a chunk that is no longer wanted, and free its disk space. Best effort. */
void pfs_obj_cache_discard(struct pfs_obj_cache *cache, const struct pfs_obj_key *key);
/* What this process may still prefetch into the cache. It lives as long as the cache. */
struct pfs_fetch_account *pfs_obj_cache_account(struct pfs_obj_cache *cache);
void pfs_obj_cache_stats(struct pfs_obj_cache *cache, struct pfs_obj_cache_stats *out);

#endif
