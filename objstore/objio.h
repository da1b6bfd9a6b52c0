/* Presents a store's immutable objects as read-only files, through the disk cache.
 *
 * Objects are read in chunks of 64 KiB. One request fetches all missing chunks of a read, so
 * reading bytes that span two chunks costs at most one request, of 128 KiB. Threads that need the
 * same chunk share a request.
 *
 * Background tasks fetch the ranges that readers announce (prefetch() in base/io.h), and the
 * regions in which misses keep falling (fetch_policy.h). They send up to 12 requests of 4 MiB at a
 * time. A short read doesn't wait for a guess that would take longer than a request of its own.
 *
 * If the store is a directory, a request costs little beyond the bytes that it reads. In that case,
 * instances that share a memory budget (pfs_obj_io_share()) fetch only the requested bytes for a
 * read of less than a chunk, and cache the chunk on its second miss. */
#ifndef PFS_OBJSTORE_OBJIO_H
#define PFS_OBJSTORE_OBJIO_H

#include "base/io.h"
#include "base/workers.h"
#include "objstore/cache.h"
#include "objstore/objstore.h"

struct pfs_obj_io_stats {
    uint64_t hits;          /* chunks found in memory or in the cache */
    uint64_t requests;      /* gets, including prefetches */
    uint64_t fetched_bytes; /* bytes that `requests` have fetched */
    uint64_t ahead_bytes;   /* the part of `fetched_bytes` that was prefetched */
    uint64_t read_bytes;    /* bytes that readers have read, whether fetched or cached */
};

/* Create an I/O object (base/io.h) whose files are the store's objects. Its open() sends no
 * request, so a missing object is noticed only when it is read. size() makes one request per file.
 * list(), space() and all calls that would change something fail with PFS_EROFS. distrust() drops
 * chunks from memory and from the cache.
 *
 * A read fails with the store's error after the store's timeout, for all threads that waited for
 * the same request. If that request was a prefetch, a waiting thread first retries with a request
 * of its own. PFS_ENOENT: the object was deleted, and these bytes aren't cached; PFS_ECORRUPT: the
 * object ends before the requested range does.
 *
 * Memory: at most 64 MiB of fetched chunks, or more only while that many reads are running, plus 32
 * MiB of spare buffers.
 * Ownership: store and cache (which may be NULL) are borrowed until destroy(), before which all
 * files must be closed. Errors: PFS_ENOMEM. */
int pfs_obj_io_create(struct pfs_objstore *store, struct pfs_obj_cache *cache,
                      struct pfs_io **out) PFS_MUST_USE;

#define PFS_OBJ_MISSES 16384

/* A memory budget of 128 MiB that several instances share. Once it is used up, an instance may read
 * ahead only if it has less than an equal share. An idle instance soon frees its memory. Initialize
 * with zeros. */
struct pfs_obj_memory {
    _Atomic uint64_t chunks;
    atomic_uint holders;
    _Atomic uint32_t missed[PFS_OBJ_MISSES]; /* hashes of chunks that were read, but not cached */
};
/* Make `io` read ahead on these workers, and within this memory budget. Both are borrowed, and may
 * be NULL. Call this before `io` is used. Here and below, `io` must come from
 * pfs_obj_io_create(). */
void pfs_obj_io_share(struct pfs_io *io, struct pfs_workers *workers,
                      struct pfs_obj_memory *memory);

/* Remove an object's chunks from the disk cache, and free their space. Threads: any. */
void pfs_obj_io_uncache(struct pfs_io *io, const char *name, uint64_t size_bytes);

/* Makes running and future requests fail with
 * PFS_ECANCELED; what is in memory or cached can still be read. Threads: any. */
void pfs_obj_io_cancel(struct pfs_io *io);
void pfs_obj_io_stats(struct pfs_io *io, struct pfs_obj_io_stats *out);

#endif
