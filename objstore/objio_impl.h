/* Internals of objio.h, which reads objects as files, in chunks of 64 KiB. A *part* is a range of
 * chunks that one request fetches into memory. Private to objstore/objio*.c.
 *
 *   objio.c         files: splits a read into what is in memory, cached, or missing
 *   objio_parts.c   chunks in memory or being fetched; one request for all threads that need them
 *   objio_ahead.c   the queue of ranges to prefetch, and the tasks that fetch them */
#ifndef PFS_OBJSTORE_OBJIO_IMPL_H
#define PFS_OBJSTORE_OBJIO_IMPL_H

#include <pthread.h>
#include <stdatomic.h>

#include "base/clock.h"
#include "objstore/objio.h"

#define PFS_PART_CHUNKS_MAX  64   /* 4 MiB: maximum of one request */
#define PFS_OBJIO_CHUNKS     1024 /* 64 MiB: in all parts together */
#define PFS_OBJIO_PARTS      128  /* few enough for a linear search */
#define PFS_OBJIO_ALL_CHUNKS 2048 /* in all instances that share a memory budget */
#define PFS_OBJIO_FETCHERS   12
#define PFS_OBJIO_SPARE      8 /* buffers kept for reuse by long parts */
/* After that, what was announced but not read may be dropped. */
#define PFS_OBJIO_STALE_NS (5 * PFS_NS_PER_S)

struct pfs_obj_file {
    struct pfs_file file;
    struct pfs_obj_io *io;
    struct pfs_obj_key object; /* a hash of store and name */
    _Atomic uint64_t size;     /* UINT64_MAX: not known yet */
    char name[PFS_OBJ_NAME_MAX + 1];
};

enum pfs_objio_part_state {
    PFS_PART_COMING, /* a thread is fetching it */
    PFS_PART_HERE,
    PFS_PART_FAILED, /* no longer in the list */
};

/* The chunks [first, end) of an object. */
struct pfs_objio_range {
    struct pfs_obj_key object;
    uint64_t first, end;
};

static inline bool pfs_objio_range_has(const struct pfs_objio_range *range,
                                       const struct pfs_obj_key *object, uint64_t chunk)
{
    return pfs_obj_key_equal(&range->object, object) && chunk >= range->first && chunk < range->end;
}

/* Chunks that one request fetches. Parts may overlap. */
struct pfs_objio_part {
    struct pfs_objio_part *older, *newer; /* guarded by io->mu, like all fields without a comment */
    struct pfs_objio_range range;
    enum pfs_objio_part_state state;
    bool listed;
    bool ahead;      /* it is prefetched; never changes, like is_guess */
    bool is_guess;   /* it is fetched for the disk cache, not for a certain reader */
    uint64_t due_ns; /* while COMING: when it is expected */
    bool used_up;    /* a read has reached the part's end */
    bool stored;     /* the whole part is in the disk cache */
    unsigned users;  /* reference count */
    uint64_t at_ns;  /* when it was last used */
    int err;         /* the error if FAILED; 0: check the cache again */
    char why[512];   /* the message of err */
    struct pfs_buf
        data; /* Changes only while COMING. Shorter than the range if the object ends there. */
    char name[PFS_OBJ_NAME_MAX + 1]; /* never changes */
};

/* At most PFS_PART_CHUNKS_MAX chunks that wait to be prefetched. */
struct pfs_objio_wish {
    struct pfs_objio_wish *next;
    struct pfs_objio_range range;
    uint64_t at_ns; /* when it was queued */
    char name[];
};

/* A task that prefetches one part at a time. */
struct pfs_objio_fetcher {
    struct pfs_task task;
    struct pfs_obj_io *io;
    bool is_busy; /* guarded by io->mu: it will look at the queue again */
};

struct pfs_obj_io {
    struct pfs_io io;
    struct pfs_objstore *store;
    struct pfs_obj_cache *cache;       /* or NULL */
    struct pfs_fetch_account *account; /* the cache's; or NULL */
    struct pfs_fetch_cost cost;
    atomic_uint long_requests; /* under way, and longer than a lookup's */
    _Atomic uint64_t hits, requests, fetched_bytes, ahead_bytes, read_bytes;
    struct pfs_workers *workers;
    struct pfs_obj_memory *memory; /* or NULL */
    struct pfs_task sweeper;       /* with `memory`: frees what is no longer used */
    atomic_bool canceled;          /* requests are to be canceled */
    pthread_mutex_t mu;
    pthread_cond_t fetched; /* a part is no longer COMING */
    /* guarded by mu */
    struct pfs_objio_part list; /* a ring: list.newer is the oldest part */
    unsigned n_parts;
    uint64_t n_chunks; /* of all parts */
    unsigned char *spare[PFS_OBJIO_SPARE];
    unsigned n_spare;
    struct pfs_objio_wish *wishes[PFS_PREFETCH_NEEDS]; /* each list is in order of arrival */
    unsigned n_wishes;
    uint64_t n_counted; /* chunks of parts and spare buffers that are charged to `memory` */
    struct pfs_objio_fetcher fetchers[PFS_OBJIO_FETCHERS];
};

/* The cache's key for a chunk of an object. */
struct pfs_obj_key pfs_obj_chunk_key(const struct pfs_obj_key *object, uint64_t chunk);
/* Whether the disk cache has a chunk. With `soon`, the kernel starts to read it. */
bool pfs_objio_is_cached(struct pfs_obj_io *io, const struct pfs_obj_key *object, uint64_t chunk,
                         bool soon);

/* --- objio_parts.c ---------------------------------------------------------------------------- */

/* Find a part that has a chunk in memory, and take a reference. Returns NULL if there is none. */
struct pfs_objio_part *pfs_objio_part_get(struct pfs_obj_io *io, const struct pfs_obj_key *object,
                                          uint64_t chunk);
/* Get a reference to a part for a reader that lacks the chunks [chunk, end), after waiting for it
 * if another thread is fetching it. Otherwise *mine is set: the part is COMING, and the caller must
 * fetch it or give it up. That may be a prefetch which no task has begun yet. Returns NULL if out
 * of memory. */
struct pfs_objio_part *pfs_objio_part_get_or_begin(struct pfs_obj_file *file, uint64_t chunk,
                                                   uint64_t end, bool *mine);
/* Remove the chunks that are in parts from both ends of a range. The caller holds io->mu. */
void pfs_objio_parts_trim(struct pfs_obj_io *io, struct pfs_objio_range *range);
/* Start a part for a prefetch, COMING and with one reference. Returns NULL if no memory is
 * available for it. The caller holds io->mu. */
struct pfs_objio_part *pfs_objio_part_begin_ahead(struct pfs_obj_io *io, const char *name,
                                                  const struct pfs_objio_range *range,
                                                  enum pfs_prefetch need);
/* Reduce a COMING part to the chunks [first, end). Threads that wait for its other chunks repeat
 * their lookup. */
void pfs_objio_part_shrink(struct pfs_obj_io *io, struct pfs_objio_part *part, uint64_t first,
                           uint64_t end);
/* Fetch a part with one request and store it in the cache. It is then HERE or FAILED. */
void pfs_objio_part_fetch(struct pfs_obj_io *io, struct pfs_objio_part *part);
/* Abandon a part that needn't be fetched. Threads that wait for it repeat their lookup. */
void pfs_objio_part_give_up(struct pfs_obj_io *io, struct pfs_objio_part *part);
/* Drop a reference; used_up: its holder has read the part's last byte. */
void pfs_objio_part_put(struct pfs_obj_io *io, struct pfs_objio_part *part, bool used_up);
/* Drop the fetched (HERE) parts that contain any of the chunks [first, end). Other threads may
 * still hold references to these parts. */
void pfs_objio_parts_drop(struct pfs_obj_io *io, const struct pfs_obj_key *object, uint64_t first,
                          uint64_t end);
/* Free all parts. No part may be in use. */
void pfs_objio_parts_release(struct pfs_obj_io *io);

/* --- objio_ahead.c ---------------------------------------------------------------------------- */

/* Queue the chunks [first, end) for prefetching. */
void pfs_ahead_add(struct pfs_obj_file *file, uint64_t first, uint64_t end, enum pfs_prefetch need);
/* A reader needs a request for this chunk: queue its region if the policy says so. */
void pfs_ahead_note_miss(struct pfs_obj_file *file, uint64_t chunk);
/* Take the wish that has a chunk out of the queue, and begin its part. Returns NULL if there is no
 * such wish, or no memory for it. The caller holds io->mu. */
struct pfs_objio_part *pfs_ahead_take(struct pfs_obj_io *io, const struct pfs_obj_key *object,
                                      uint64_t chunk, enum pfs_prefetch need);
/* Fetch what the disk cache lacks of a prefetch's part. The part is then HERE or FAILED. */
void pfs_ahead_fetch(struct pfs_obj_io *io, struct pfs_objio_part *part);
/* Start the first task now. Otherwise that is done when it is needed, perhaps by a merge, whose low
 * priority all threads of the lane would inherit. */
void pfs_ahead_start(struct pfs_obj_io *io);
/* Wake tasks for what is queued. The caller holds io->mu. */
void pfs_ahead_wake(struct pfs_obj_io *io);
/* Cancel running requests, and wait for the tasks. */
void pfs_ahead_stop(struct pfs_obj_io *io);

#endif
