/* The interface to a snapshot of a branch's flushed data: all of its own versions that are older
 * than its memtables. Reads and scans access these versions only through this interface.
 *
 * The usual implementation has runs of layers (layers_in_runs.c), as local files or remote objects.
 * Code that flushes, merges and collects them works with the runs directly. */
#ifndef PFS_FS_STORE_LAYER_LAYERS_H
#define PFS_FS_STORE_LAYER_LAYERS_H

#include <stdatomic.h>
#include <stdbool.h>

#include "fs/store/layer/run.h"
#include "fs/store/memtable.h"

/* Immutable. Shared by the source sets (source_set.h) that refer to it. */
struct pfs_layers {
    const struct pfs_layers_ops *ops;
    atomic_uint refs;
    /* The store's memtables have every version after this LSN, and are searched first. A store
     * whose layers are on a pageserver sets this before it shows the layers to readers; 0: not
     * known. */
    pfs_lsn floor;
};

/* A version that was found. Release it with ops->let_go. */
struct pfs_layers_found {
    struct pfs_version at; /* data is borrowed until let_go */
    /* The data are the whole page, even if the version's kind is a delta: no older version is
     * needed. */
    bool whole;
    const struct pfs_sweep *sweep; /* set by the caller of find; may be NULL */
    struct pfs_layer_cursor cursor;
    pfs_lsn run_from; /* where the run of the cursor's layer begins */
    void *memory;     /* memory that this result owns */
};

/* The versions in a range of LSNs, in the order of version.h. */
struct pfs_layers_stream {
    const struct pfs_layers_stream_ops *ops;
    bool valid;            /* false: past the last one */
    struct pfs_version at; /* borrowed until the stream moves */
};

struct pfs_layers_stream_ops {
    /* `seek` moves to the first version at or after (key, lsn); `next` moves to the next
     * version. */
    int (*seek)(struct pfs_layers_stream *stream, const struct pfs_key *key, pfs_lsn lsn);
    int (*next)(struct pfs_layers_stream *stream);
    void (*end)(struct pfs_layers_stream *stream); /* frees the stream */
};

/* Receives a stream, and takes it over. */
typedef int pfs_layers_stream_cb(void *ctx, struct pfs_layers_stream *stream);

struct pfs_layers_ops {
    /* Find the newest version of the key at or below lsn. Adds the number of layers read to
     * *touched. PFS_ENOENT, without a message: there is none. */
    int (*find)(const struct pfs_layers *layers, const struct pfs_key *key, pfs_lsn lsn,
                struct pfs_layers_found *found, unsigned *touched);
    /* Replace a found version by the next older one of the same key. After an error, let_go must
     * not be called. */
    int (*find_older)(const struct pfs_layers *layers, struct pfs_layers_found *found,
                      unsigned *touched);
    void (*let_go)(struct pfs_layers_found *found);
    /* Add streams that together contain the versions in (from, to]: at least the newest of each
     * key, and a key's newer versions in earlier streams. Nothing after the key `last` will be
     * read. */
    int (*scan)(const struct pfs_layers *layers, pfs_lsn from, pfs_lsn to,
                const struct pfs_key *last, pfs_layers_stream_cb *add, void *ctx);
    /* Round `lsn` down to the end of a record. NULL: the layers contain the ends of records
     * (record_ends.h). */
    int (*round)(const struct pfs_layers *layers, pfs_lsn lsn, pfs_lsn *out);
    void (*release)(struct pfs_layers *layers);
};

static inline struct pfs_layers *pfs_layers_get(struct pfs_layers *layers)
{
    atomic_fetch_add(&layers->refs, 1);
    return layers;
}

static inline void pfs_layers_put(struct pfs_layers *layers)
{
    if (atomic_fetch_sub(&layers->refs, 1) == 1)
        layers->ops->release(layers);
}

/* Create layers from runs, newest first; takes a reference on each. NULL: out of memory. */
struct pfs_layers *pfs_layers_of_runs(struct pfs_run *const *runs, unsigned n_runs);
/* The runs of layers from pfs_layers_of_runs(); none for other implementations. */
struct pfs_run **pfs_layers_runs(struct pfs_layers *layers, unsigned *n_out);

/* The layers of a branch as provided by a pageserver (fs/serve), which creates them. */
struct pfs_layers_state {
    /* Everything up to `end`, including the branch's ancestors; release with pfs_layers_put(). */
    struct pfs_layers *layers;
    pfs_lsn end;       /* the end of a record */
    uint64_t end_prev; /* checksum of that record */
    pfs_lsn horizon;
    uint64_t next_ino;
    pfs_lsn published; /* safekeepers may drop the journal below, see pfs_store_note_published() */
    unsigned backlog;  /* the pageserver's number of runs while it is merging; otherwise 0 */
};
/* A cache of a served volume's pages on this machine's disk (fs/serve/disk_pages.h). Readers verify
 * each copy against the pageserver's checksum, so it is safe to put any bytes at any time. No call
 * waits for the disk; writes are dropped if the disk can't keep up. Threads: any. */
struct pfs_page_copies {
    /* Replace the copies of n successive pages, at most 64. */
    void (*put)(struct pfs_page_copies *copies, uint32_t branch, const struct pfs_key *first,
                unsigned n, const void *pages);
    /* Apply concatenated deltas to a page's copy, if there is one. */
    void (*patch)(struct pfs_page_copies *copies, uint32_t branch, const struct pfs_key *key,
                  const void *deltas, uint32_t len);
    /* Whether so many writes are queued for the disk that the caller should pause. */
    bool (*is_busy)(struct pfs_page_copies *copies);
    atomic_bool in_use;
};
struct pfs_layers_server {
    /* Get the server's state of the branch at lsn; PFS_LSN_MAX: its newest. `all`: include
     * everything committed before the call, which may require waiting. The server retains the state
     * while out->layers is referenced. Waits while no server answers. Errors: PFS_ENOENT no such
     * branch; PFS_ERANGE the state is no longer kept; PFS_ECANCELED. Threads: any. */
    int (*state)(struct pfs_layers_server *server, uint32_t branch, pfs_lsn lsn, bool all,
                 struct pfs_layers_state *out);
    /* Called when this process has pinned or released an older state. Never waits. May be NULL. */
    void (*pins_changed)(struct pfs_layers_server *server);
    /* A writer is about to drop a memtable, which has all of the branch's versions from its start
     * to `end`. They are committed. Never waits. May be NULL. */
    void (*retiring)(struct pfs_layers_server *server, uint32_t branch,
                     const struct pfs_memtable *mt, pfs_lsn end);
    /* Grants space on the server's disk (disk_space.h); NULL: there is no limit. */
    struct pfs_space_source *space;
    struct pfs_page_copies *copies; /* or NULL */
};

#endif
