/* Internals of objio.h, which reads objects as files, in chunks of 64 KiB. A *part* is a range of
 * chunks that one request fetches into memory. Private to objstore/objio*.c.
 *
 *   objio.c         files: splits a read into what is in memory, cached, or missing
 *   objio_parts.c   chunks in memory or being fetched; one request for all threads that need them
 *   objio_ahead.c   detects sequential reads, and the tasks that read ahead */
#ifndef PFS_OBJSTORE_OBJIO_IMPL_H
#define PFS_OBJSTORE_OBJIO_IMPL_H

#include <pthread.h>
#include <stdatomic.h>

#include "objstore/objio.h"

#define PFS_PART_CHUNKS_MAX  64   /* 4 MiB: maximum of one request */
#define PFS_OBJIO_CHUNKS     1024 /* 64 MiB: in all parts together */
#define PFS_OBJIO_PARTS      128  /* few enough for a linear search */
#define PFS_OBJIO_ALL_CHUNKS 2048 /* in all instances that share a memory budget */
#define PFS_OBJIO_FETCHERS   8
#define PFS_OBJIO_STREAMS    32
#define PFS_OBJIO_SPARE      8 /* buffers kept for reuse by long parts */
/* In chunks: how far threads that read one stream in parallel may be apart. */
#define PFS_STREAM_WINDOW 64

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

/* Chunks [first, first + n) of an object, fetched by one request. Parts in the list don't
 * overlap. */
struct pfs_objio_part {
    struct pfs_objio_part *older, *newer; /* guarded by io->mu, like all fields without a comment */
    struct pfs_obj_key object;
    uint64_t first;
    uint32_t n;
    enum pfs_objio_part_state state;
    bool listed;
    bool ahead;            /* fetched by read-ahead */
    struct pfs_task *task; /* the read-ahead task that fetches the part */
    bool used_up;          /* a read has reached the part's end */
    bool stored;           /* the whole part is in the disk cache */
    unsigned users;        /* reference count */
    uint64_t at_ns;        /* when it was last used */
    int err;               /* the error if FAILED; 0: check the cache again */
    char why[512];         /* the message of err */
    struct pfs_buf
        data; /* Changes only while COMING. Shorter than n chunks if the object ends there. */
    char name[PFS_OBJ_NAME_MAX + 1]; /* never changes */
};

/* A sequence of reads that continue from chunk to chunk. */
struct pfs_stream {
    struct pfs_obj_key object;
    uint64_t next;  /* the chunk after the last one read */
    uint64_t seen;  /* bit n: chunk next - 1 - n was read */
    uint64_t run;   /* number of chunks read in sequence */
    uint64_t ahead; /* everything before this chunk was fetched or requested */
    uint64_t end;   /* the object's length in chunks, if known */
    uint64_t at_ns;
};

/* A task that fetches one part ahead at a time. */
struct pfs_objio_fetcher {
    struct pfs_task task;
    struct pfs_obj_io *io;
    struct pfs_objio_part *part; /* guarded by io->mu; NULL: the fetcher is idle */
};

struct pfs_obj_io {
    struct pfs_io io;
    struct pfs_objstore *store;
    struct pfs_obj_cache *cache; /* or NULL */
    _Atomic uint64_t hits, requests, fetched_bytes, ahead_bytes;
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
    struct pfs_stream streams[PFS_OBJIO_STREAMS];
    uint64_t n_counted; /* chunks of parts and spare buffers that are charged to `memory` */
    struct pfs_objio_fetcher fetchers[PFS_OBJIO_FETCHERS];
};

/* The cache's key for a chunk of an object. */
struct pfs_obj_key pfs_obj_chunk_key(const struct pfs_obj_key *object, uint64_t chunk);

/* --- objio_parts.c ---------------------------------------------------------------------------- */

/* Find the part that contains a chunk, wait while it is COMING, and take a reference. Returns NULL
 * if there is none. */
struct pfs_objio_part *pfs_objio_part_get(struct pfs_obj_io *io, const struct pfs_obj_key *object,
                                          uint64_t chunk);
/* Like pfs_objio_part_get(), but if no part contains the chunk, create a part of at most `n` chunks
 * and set *mine. The new part is COMING, and the caller must call pfs_objio_part_fetch() or
 * pfs_objio_part_give_up(). Returns NULL if out of memory. */
struct pfs_objio_part *pfs_objio_part_get_or_begin(struct pfs_obj_file *file, uint64_t chunk,
                                                   uint32_t n, bool *mine);
/* The first chunk at or after this one that is in no part. The caller holds io->mu. */
uint64_t pfs_objio_first_missing_chunk(struct pfs_obj_io *io, const struct pfs_obj_key *object,
                                       uint64_t chunk);
/* Whether a thread is fetching the chunk. The caller holds io->mu. */
bool pfs_objio_part_is_coming(struct pfs_obj_io *io, const struct pfs_obj_key *object,
                              uint64_t chunk);
/* Start a part for read-ahead, COMING and with one reference. It has at most n chunks, the first of
 * which must be in no part. Returns NULL if no memory is available for it. The caller holds
 * io->mu. */
struct pfs_objio_part *pfs_objio_part_begin_ahead(struct pfs_obj_file *file, uint64_t first,
                                                  uint32_t n);
/* Reduce a COMING part to these chunks. Threads that wait for its other chunks repeat their
 * lookup. */
void pfs_objio_part_shrink(struct pfs_obj_io *io, struct pfs_objio_part *part, uint64_t first,
                           uint32_t n);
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

/* Chunks [first, end) are about to be read. If this continues a stream, request what comes next. */
void pfs_ahead(struct pfs_obj_file *file, uint64_t first, uint64_t end);
/* Record an object's size. The caller holds io->mu. */
void pfs_ahead_ends(struct pfs_obj_io *io, const struct pfs_obj_key *object, uint64_t size_bytes);
/* Cancel running requests, and wait for the tasks. */
void pfs_ahead_stop(struct pfs_obj_io *io);

#endif
