/* The versioned store of one branch: one interface to its journal, memtables, layers and manifest.
 *
 *   commit ──▶ journal ──▶ memtable (points into the journal) ──flush──▶ delta layers
 *   get, read_page, scan at any LSN ◀── memtable, frozen memtables, layers
 *
 * get(key, lsn) is a pure function of history: the newest version whose record ended at or below
 * lsn. PFS_LSN_MAX reads the *head*, the state after the last commit. A *retention rule* (retain.h)
 * says which earlier states stay readable: all from its *horizon* LSN on, and the *pinned* LSNs
 * below that. A *run* is a group of layers that cover the same LSNs (run.h). */
#ifndef PFS_STORE_STORE_H
#define PFS_STORE_STORE_H

#include <stdatomic.h>
#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "base/buf.h"
#include "base/err.h"
#include "base/io.h"
#include "base/metrics.h"
#include "fs/store/version.h"
#include "wal/lsn.h"
#include "wal/record.h"

struct pfs_store;
struct pfs_block_cache;
struct pfs_liveness;
struct pfs_replication;
struct pfs_reserve;
struct pfs_retain;
struct pfs_index_memory;
struct pfs_layers_server;
struct pfs_workers;

/* What a store is opened for. Only a writer takes part in elections. So if another machine writes
 * the branch, a new writer here fences it, but followers and readers don't disturb it. */
enum pfs_store_role {
    PFS_STORE_WRITER, /* appends to the journal */
    /* Reads a replicated journal: shows what was committed, creates layers from it, and can become
     * the writer (pfs_store_lead()). */
    PFS_STORE_FOLLOWER,
    PFS_STORE_READER, /* shows what is committed when it is opened, and changes no file */
};

/* A branch reads the data that it hasn't written itself from its parent as it was at `fork`. LSNs
 * continue: the branch's own journal begins at `start`, the first byte of a segment at or past the
 * fork. So each LSN in its history identifies the branch that wrote it. */
struct pfs_store_config {
    struct pfs_io *io; /* borrowed */
    const char *dir;   /* the branch's directory below io: "branches/1" */
    uint8_t uuid[16];  /* of the volume */
    uint32_t branch_id;
    uint32_t page_size; /* bytes */
    enum pfs_store_role role;
    /* Flush, merge and prepare segments in the background; otherwise only on request. */
    bool background;
    struct pfs_workers *workers; /* borrowed: for background work; NULL: the default pool */
    size_t memtable_bytes;       /* index memory before a memtable is frozen (0: default 24 MiB) */
    /* Journal bytes before a memtable is frozen (0: default 256 MiB). */
    uint64_t flush_journal_bytes;
    uint64_t rest_ns; /* delete spare journal segments this long after the last write (0: never) */
    size_t cache_bytes;       /* decompressed blocks (0: default 32 MiB) */
    uint32_t segment_bytes;   /* of the journal: 0 except in tests, see wal/segment.h */
    struct pfs_store *parent; /* borrowed; must outlive the store; NULL: there is none */
    pfs_lsn fork;             /* the parent is visible up to here */
    pfs_lsn start;            /* of the branch's own journal (0: PFS_LSN_FIRST) */
    pfs_lsn reaches;          /* the journal is known to be durable up to here (0: not known) */
    uint64_t first_ino;       /* for a new branch; 0: 2 */
    struct pfs_block_cache *cache;  /* borrowed, shared by stores; NULL: create one */
    struct pfs_index_memory *index; /* borrowed, shared by stores; NULL: none */
    /* Finds the pages of deleted and truncated files (liveness.h); NULL: none. */
    const struct pfs_liveness *liveness;
    /* The threads for one flush or merge, whatever its size. 0: as many as there are CPUs, if there
     * is enough work for them. */
    unsigned threads;
    uint64_t layer_bytes; /* raw size at which a merge starts another layer (0: 128 MiB) */
    /* The volume's replication (wal/replica.h), borrowed. It decides what is durable: opening and
     * syncing wait for it, and the local journal files are a cache. NULL: there is none. */
    struct pfs_replication *replication;
    /* The journal is replicated. This is also set for a store that only reads and has no
     * `replication`; such a store shows only the records that are known to be committed. */
    bool replicated;
    bool if_free; /* a writer fails with PFS_EBUSY instead of fencing another one */
    bool fresh;   /* the start of the journal hasn't been recorded on the safekeepers yet */
    /* Minimum time between time marks, the journal's timestamps (0: 100 ms; UINT64_MAX: none). */
    uint64_t mark_ns;
    pfs_lsn hold; /* keep journal from here on until it was uploaded (store_mirror.h); 0: don't */
    pfs_lsn uploaded; /* object storage has the branch up to here; 0: nothing is uploaded */
    /* Borrowed: object storage as files, including layers (pfs_manifest_object_name()). Layers
     * without a local file are read from there. NULL: all layers are local. */
    struct pfs_io *remote_io;
    /* At the first lookup, prefetch from `remote_io` what a server's start will need. */
    bool prefetches_start;
    struct pfs_reserve *reserve; /* borrowed: keeps some disk space free; NULL: none */
    /* Borrowed: a pageserver that has the layers of the branch and its ancestors, and creates them
     * from the committed journal. Then `parent` is NULL, and `dir` contains only the journal, or
     * nothing for a reader. NULL: the store has its own layers. */
    struct pfs_layers_server *server;
    /* For a reader with a `server`: a writer's store is about to replace this store. So the reader
     * requests its first state as a writer does, and the server keeps that state only while it is
     * in use. */
    bool precedes_writer;
    /* Merged layers will be discarded, as on a standby, so don't merge just to speed up reads. */
    bool layers_are_temporary;
    const atomic_uint *layer_style; /* borrowed: the style of new layers (layer.h); NULL: 0 */
    /* Called before each commit that frees no space; an error makes the commit fail. May be
     * NULL. */
    int (*may_grow)(void *ctx, uint32_t branch_id);
    /* Returns how many bytes of free disk space the branch must leave to other branches
     * (reserve.h). May be NULL. */
    uint64_t (*headroom)(void *ctx, uint32_t branch_id);
    /* Called when a write doesn't fit on the disk, to have space freed in the background, or the
     * problem reported. NULL: the store reports it. */
    void (*lacks_space)(void *ctx, uint32_t branch_id);
    /* Returns the LSN up to which a backup has the branch's layers. Those layers aren't merged just
     * to speed up reads. The call may wait for object storage, and can be canceled. NULL: there are
     * no backups. */
    pfs_lsn (*backed_up)(void *ctx, uint32_t branch_id);
    /* Implements pfs_store_await_upload(). May be NULL. */
    int (*await_upload)(void *ctx, struct pfs_store *store, pfs_lsn lsn);
    /* Called after each commit, and when the layers have changed, perhaps under the store's locks.
     * It must be as cheap as pfs_task_nudge(). May be NULL. */
    void (*changed)(void *ctx);
    void *ctx; /* passed to the callbacks above */
};

/* Create an empty branch in an existing, empty directory. Durable on return. */
int pfs_store_create(const struct pfs_store_config *config) PFS_MUST_USE;

/* Open and recover the branch; replays only the journal after the last flush. Errors: PFS_ECORRUPT
 * durable data is damaged or missing (with file and offset); PFS_EVERSION. */
int pfs_store_open(const struct pfs_store_config *config, struct pfs_store **out) PFS_MUST_USE;

/* The first LSN of the journal of a child forked at `fork`. */
pfs_lsn pfs_store_child_start(const struct pfs_store *store, pfs_lsn fork);

/* Open a *view*: a read-only store that shows the parent as it was at lsn (<= its head). It has no
 * directory, journal or task of its own. Close it with pfs_store_close(). The caller must keep lsn
 * pinned.
 * Errors: PFS_ENOMEM. */
int pfs_store_view_open(struct pfs_store *parent, pfs_lsn lsn, struct pfs_store **out) PFS_MUST_USE;

/* The end of the last record, and its checksum: needed to continue the journal from here. */
void pfs_store_end(struct pfs_store *store, pfs_lsn *end, uint64_t *prev);

/* Return `parent`, `fork` and `start` from the store's configuration. The fork is 0 if there is no
 * parent. */
struct pfs_store *pfs_store_parent(const struct pfs_store *store);
pfs_lsn pfs_store_fork(const struct pfs_store *store);
pfs_lsn pfs_store_start(const struct pfs_store *store);

/* Sync, record a clean end in the manifest, and free the store. Returns the error of the sync;
 * always frees. */
int pfs_store_close(struct pfs_store *store);

/* For tests of recovery: free the store without writing anything, as after a power failure. */
void pfs_store_abandon(struct pfs_store *store);

/* Find a committed LSN of a follower's journal that covers all that was acknowledged before the
 * call (wal/replica.h). Waits until such an LSN can be determined. Errors: PFS_ECANCELED,
 * PFS_ENOMEM. Threads: any. */
int pfs_store_barrier(struct pfs_store *store, pfs_lsn *out) PFS_MUST_USE;
/* Fetch and apply committed records, at least up to lsn (0: up to a barrier). A large backlog is
 * applied in pieces, each of which is flushed before the next. Errors: those of fetching
 * (wal/replica.h) and of recovery; PFS_EAGAIN there isn't enough disk space now. Threads: any,
 * alongside readers. */
int pfs_store_follow(struct pfs_store *store, pfs_lsn lsn) PFS_MUST_USE;
/* Apply a piece of committed journal that the caller has: [begin, end), verified whole records and
 * padding of one segment; len bytes of data, followed by zeros. Records that the store already has
 * are skipped. Readers may see each record as soon as it is applied. If flushing is far behind,
 * this thread flushes. Errors: PFS_ENOENT journal before `begin` is missing, call
 * pfs_store_follow(); PFS_ENOSPC, PFS_EIO, PFS_ENOMEM, PFS_ECORRUPT: the store is valid up to its
 * head, and the call can be repeated. Threads: any, alongside readers. */
int pfs_store_receive(struct pfs_store *store, pfs_lsn begin, pfs_lsn end, const void *data,
                      size_t len) PFS_MUST_USE;
/* Whether closing an unused follower would cost more than it saves: its branch is being written, or
 * opening it again would replay much journal. The store's background task flushes that journal
 * within minutes. Threads: any. */
bool pfs_store_stays_open(const struct pfs_store *store);
/* For a store that reads through a pageserver: move its head to the pageserver's current one.
 * Errors: those of the server. Threads: one at a time, alongside readers. */
int pfs_store_follow_server(struct pfs_store *store) PFS_MUST_USE;
/* Become the writer. On return, this store has every acknowledged record, and nobody else can
 * append. Does nothing if the store is already the writer. Errors: those of acquiring
 * (wal/replica.h). Threads: one at a time, alongside readers. */
int pfs_store_lead(struct pfs_store *store) PFS_MUST_USE;

uint32_t pfs_store_page_size(const struct pfs_store *store); /* as configured */
enum pfs_store_role pfs_store_role(const struct pfs_store *store);

/* Journal one operation atomically, and make it visible. It is durable only after a sync up to
 * *lsn_out.
 * Ownership: borrows the entries and their data for the call. Errors: PFS_ENOSPC nothing was
 * changed, and later calls may work; PFS_EIO the journal is poisoned, and all later calls fail;
 * PFS_EROFS, PFS_ENOMEM. Threads: any; takes the commit lock; may wait if flushing is far
 * behind. */
int pfs_store_commit(struct pfs_store *store, enum pfs_op op, const struct pfs_entry *entries,
                     unsigned n_entries, pfs_lsn *lsn_out) PFS_MUST_USE;

/* Report that all of Postgres's WAL below pg_lsn was written by commits that have returned; the
 * next time mark records it (fs/store/marks/marks.h). Lower values than before are ignored.
 * Threads: any. */
void pfs_store_note_pg_lsn(struct pfs_store *store, uint64_t pg_lsn);

/* Return when everything below lsn is durable. One fdatasync serves all waiting threads. Errors:
 * PFS_EIO, permanent: everything written since the last successful sync may be lost. */
int pfs_store_sync(struct pfs_store *store, pfs_lsn lsn) PFS_MUST_USE;
/* For a sync that an application has asked for, after pfs_store_sync(): wait for object storage, if
 * the branch's commits do. Errors: those of config.await_upload(). */
int pfs_store_await_upload(struct pfs_store *store, pfs_lsn lsn) PFS_MUST_USE;

pfs_lsn pfs_store_head(const struct pfs_store *store);    /* end of the last commit */
pfs_lsn pfs_store_durable(const struct pfs_store *store); /* everything below is on disk; <= head */

/* Get the newest version at lsn of a key that isn't a page. `value` is cleared and receives the
 * value; *version_out (may be NULL) receives the version's LSN. Errors: PFS_ENOENT; PFS_ECORRUPT,
 * PFS_EIO. */
int pfs_store_get(struct pfs_store *store, const struct pfs_key *key, pfs_lsn lsn,
                  struct pfs_buf *value, pfs_lsn *version_out) PFS_MUST_USE;

/* Describes the page found by read_page, for marks, deltas and SEEK_HOLE. A hole has lsn 0 or kind
 * DELETE. */
struct pfs_page_version {
    pfs_lsn lsn;
    uint8_t kind;  /* of the newest version */
    uint8_t depth; /* at most so many deltas were applied (delta.h) */
};

/* Read a page as it was at lsn into `page`, which has page_size bytes (NULL: get only *version_out,
 * without reading data). Holes and zeros read as zeros. File truncations aren't applied; fs/tree
 * does that. */
int pfs_store_read_page(struct pfs_store *store, uint64_t ino, uint64_t block, pfs_lsn lsn,
                        void *page, struct pfs_page_version *version_out) PFS_MUST_USE;
/* Like pfs_store_read_page(), as part of a long sequential read that began at the page `first`.
 * Blocks that this read has finished with aren't kept in the cache. */
int pfs_store_sweep_page(struct pfs_store *store, uint64_t ino, uint64_t first, uint64_t block,
                         pfs_lsn lsn, void *page,
                         struct pfs_page_version *version_out) PFS_MUST_USE;

/* Announce that the pages [first, first + n) of a file are about to be read. If they are many, or
 * continue a scan, they and the following pages below `end` are prefetched from object storage.
 * Never waits for that storage. Threads: any. */
void pfs_store_expect_pages(struct pfs_store *store, uint64_t ino, uint64_t first, uint64_t n,
                            uint64_t end, pfs_lsn lsn);

/* Read the newest version of a page, to journal the next one as a delta. Never waits for a busy
 * disk or the network (base/blocking.h). Returns false if the read would have to wait, if it fails,
 * or if the page's chain of deltas must end (delta.h). File truncations aren't applied; fs/tree
 * does that. If the caller has the page, it passes NULL: then only the newest version is looked at,
 * and only its depth ends the chain.
 * Threads: any; the caller keeps others from writing the page. */
bool pfs_store_delta_base(struct pfs_store *store, uint64_t ino, uint64_t block, void *page,
                          struct pfs_page_version *version_out);

/* For serving other machines: get the newest version of any key at lsn, including deletes. A page
 * delta is returned as the complete page. The version's data is appended to `data`, where out->data
 * points until more is appended. PFS_ENOENT, without a message: there is none. */
int pfs_store_newest(struct pfs_store *store, const struct pfs_key *key, pfs_lsn lsn,
                     struct pfs_buf *data, struct pfs_version *out) PFS_MUST_USE;

/* Call cb for each version of a key in (from, to], newest first, including those of ancestors. A
 * nonzero result ends the loop and is returned. */
typedef int pfs_versions_cb(void *ctx, const struct pfs_page_version *version);
int pfs_store_versions(struct pfs_store *store, const struct pfs_key *key, pfs_lsn from, pfs_lsn to,
                       pfs_versions_cb *cb, void *ctx) PFS_MUST_USE;

/* Find the end of the last record that ends at or below lsn (<= head). The head counts as the end
 * of a record. For a child branch that has no records yet, its fork LSN, or the LSN that the fork
 * was rounded to, also counts. For history flushed before layers recorded these ends, lsn is
 * returned unchanged, which shows the same state. */
int pfs_store_round(struct pfs_store *store, pfs_lsn lsn, pfs_lsn *out) PFS_MUST_USE;

/* --- scans: the newest version at lsn of each key in [from, to], without deletes -------------- */

struct pfs_scan;

/* Start a scan. Ownership: the caller frees *out with pfs_scan_end(). A scan pins what it reads, so
 * keep it short. */
int pfs_scan_begin(struct pfs_store *store, const struct pfs_key *from, const struct pfs_key *to,
                   pfs_lsn lsn, struct pfs_scan **out) PFS_MUST_USE;
/* Like pfs_scan_begin(), but scan for changes: the keys with a version in (lsn_from, lsn_to], each
 * with its newest version there, including deletes. */
int pfs_scan_changes_begin(struct pfs_store *store, const struct pfs_key *from,
                           const struct pfs_key *to, pfs_lsn lsn_from, pfs_lsn lsn_to,
                           struct pfs_scan **out) PFS_MUST_USE;
/* Get the next key, or PFS_ENOENT at the end. v->data, which pages don't have, is borrowed until
 * the next call. */
int pfs_scan_next(struct pfs_scan *scan, struct pfs_version *v) PFS_MUST_USE;
void pfs_scan_end(struct pfs_scan *scan);

/* --- upkeep ---------------------------------------------------------------------------------- */

/* Freeze the memtable, and write all frozen memtables to layers in this thread. */
int pfs_store_flush(struct pfs_store *store) PFS_MUST_USE;

/* Set the retention rule. Until the first call after opening, all states stay readable. A running
 * merge keeps what the previous rule needed, so if an LSN is readable when it is pinned, it stays
 * readable. The horizon only grows; a lower one is ignored. On return, the horizon and the journal
 * up to it are durable, and only then is anything below it removed. Ownership: copies `retain`.
 * Errors: PFS_EINVAL the horizon is past the head; PFS_EROFS, PFS_ENOSPC, PFS_EIO, PFS_ENOMEM.
 * After an error nothing has changed. Threads: any. */
int pfs_store_set_retain(struct pfs_store *store, const struct pfs_retain *retain) PFS_MUST_USE;

/* Make reads above `ceiling`, the last LSN that a deleted branch retains (retain.h), fail with
 * PFS_ESTALE. pfs_store_set_retain() also sets the ceiling; this function is for a store whose
 * layers another process garbage-collects. Threads: any. */
void pfs_store_set_ceiling(struct pfs_store *store, pfs_lsn ceiling);
/* The newest state that can be read: the head, or the ceiling. */
pfs_lsn pfs_store_last_kept(const struct pfs_store *store);

/* The horizon: every LSN at or above it can be read; below it, only pinned LSNs. A child's horizon
 * is never below its `start`, because the parent decides which earlier LSNs are retained. */
pfs_lsn pfs_store_horizon(const struct pfs_store *store);

/* Whether the state at `lsn`, an earlier head that nobody has pinned, may have been
 * garbage-collected: `lsn` is below the horizon, or below the state that a pageserver retains for
 * this store. */
bool pfs_store_has_moved_on(const struct pfs_store *store, pfs_lsn lsn);

enum pfs_compact_mode {
    PFS_COMPACT_NORMAL, /* merge only if that is due */
    /* Flush, then merge everything into one run: exactly what must be kept remains. Damaged blocks
     * are given up. */
    PFS_COMPACT_FULL,
};
/* Reports the bytes read so far (of layers, raw), and the total. */
typedef void pfs_compact_progress(void *ctx, uint64_t done_bytes, uint64_t total_bytes);

/* Merge layers in this thread, after waiting for a running merge. cb may be NULL. Errors:
 * PFS_ENOSPC there isn't enough space for new layers, later calls may work; PFS_ECORRUPT (with file
 * and block); PFS_EBUSY the store is being closed; PFS_EROFS, PFS_EIO, PFS_ENOMEM. No error loses
 * data, and except after PFS_ENOSPC, the next merge continues the work. */
int pfs_store_compact(struct pfs_store *store, enum pfs_compact_mode mode, pfs_compact_progress *cb,
                      void *ctx) PFS_MUST_USE;

/* --- layers that are also objects (config.remote_io) ------------------------------------------ */

struct pfs_store_layer {
    uint64_t number, size_bytes;
    uint64_t reads; /* blocks loaded into the cache since the last pfs_store_layers() */
    bool here;      /* it has a local file */
};
/* Call cb for each layer, newest first. */
typedef void pfs_store_layer_cb(void *ctx, const struct pfs_store_layer *layer);
void pfs_store_layers(struct pfs_store *store, pfs_store_layer_cb *cb, void *ctx);

/* Delete the file of a layer whose object the caller knows to be durable and intact; the layer is
 * read from object storage from now on. Does nothing if there is no file. Errors: PFS_ENOENT the
 * branch doesn't have this layer, or no longer; PFS_EIO the file may remain, and the call can be
 * repeated.
 * Threads: any, alongside all other calls. */
int pfs_store_evict_layer(struct pfs_store *store, uint64_t number) PFS_MUST_USE;

/* For a writer whose layers are on a pageserver: check that the pageserver has `bytes` of free disk
 * space.
 * Errors: PFS_ENOSPC; those of the pageserver. Threads: any. */
int pfs_store_check_granted(struct pfs_store *store, uint64_t bytes) PFS_MUST_USE;
/* Call this when disk space is low: removes spare segments and replaced layers, and flushes if that
 * frees space. The store must have `config.reserve`, and must not be a reader. Threads: any. */
void pfs_store_free_space(struct pfs_store *store);
/* Delete the files that the journal keeps for reuse. Returns whether there were any. */
bool pfs_store_drop_spares(struct pfs_store *store);
/* Remove layers that were still being read when a merge replaced them. Returns whether there were
 * any. A running merge does this itself. */
bool pfs_store_drop_replaced(struct pfs_store *store);

/* How many stores a read may have to search: the branch's own, and those of ancestors. */
unsigned pfs_store_chain(struct pfs_store *store);
/* If a read may have to search more than `max` (>= 2) stores, have one of these stores copy what
 * some of the others contain (store_inherit.c). The copy is created by that store's background
 * merges, or else by pfs_store_compact() on it. Threads: any. */
void pfs_store_shorten_chain(struct pfs_store *store, unsigned max);

/* Estimate how many bytes of layers a full compaction would free with this rule. It reads samples,
 * unless the store is small, or damage is met or suspected (store_estimate.c). cb: may be NULL.
 * Errors: PFS_ECORRUPT, also if the compaction would lose versions in damaged blocks. */
int pfs_store_gc_estimate(struct pfs_store *store, const struct pfs_retain *retain,
                          bool suspects_damage, pfs_compact_progress *cb, void *ctx,
                          uint64_t *bytes_out) PFS_MUST_USE;
/* Like pfs_store_gc_estimate(), but from this many samples. `retain` NULL: use the store's rule.
 * With PFS_GC_SAMPLES, the standard error is at most 1.6 % of the layers. */
#define PFS_GC_SAMPLES 1024
int pfs_store_gc_sample(struct pfs_store *store, const struct pfs_retain *retain, unsigned samples,
                        uint64_t *bytes_out) PFS_MUST_USE;

#define PFS_TOUCHED_MAX 5

/* Counters of an open store. Each one added here becomes a field of struct pfs_store, to be counted
 * with s->NAME++, and of the statistics. */
#define PFS_STORE_COUNTERS(number)                                                                 \
    struct {                                                                                       \
        number commits, payload_bytes, delta_bases, flushes, stalls;                               \
        number merges, merged_bytes_in, merged_bytes_out, merged_bytes_kept, merge_stalls;         \
        number journal_writes, commit_busy_ns, flush_busy_ns, merge_busy_ns;                       \
        number commit_wait_ns, sync_wait_ns, flush_wait_ns, merge_wait_ns;                         \
    }
#define PFS_STORE_N_COUNTERS (sizeof(PFS_STORE_COUNTERS(uint64_t)) / sizeof(uint64_t))

/* pfs_store_metrics describes each field. */
struct pfs_store_stats {
    pfs_lsn head, durable, flushed, journal_start, start, fork, horizon;
    uint64_t parent_id;
    uint64_t journal_bytes, layer_bytes, layer_raw_bytes, layer_versions;
    uint64_t layers, runs, memtables, stores;
    uint64_t memtable_bytes, memtable_versions;
    union {
        PFS_STORE_COUNTERS(uint64_t);
        uint64_t counters[PFS_STORE_N_COUNTERS];
    };
    uint64_t syncs, syncs_shared;
    uint64_t cache_hits, cache_misses, cache_bytes, index_bytes;
    uint64_t touched[PFS_TOUCHED_MAX];
    uint64_t merge_done_bytes, merge_total_bytes;
    uint64_t doomed_layers;
    uint64_t next_ino;
    uint64_t recovered_records, recovery_ms;
    uint64_t disk_free, disk_total, disk_room;
    bool poisoned;
};
/* The size of a branch: its layers, and the journal that isn't in them yet. */
uint64_t pfs_store_own_bytes(const struct pfs_store_stats *stats);
/* Describes the fields of struct pfs_store_stats, in the order of the JSON output. The last entry
 * has no name. */
extern const struct pfs_metric pfs_store_metrics[];

/* For a view, only its LSN, the branch's next_ino and the disk space are set; the rest is 0. */
void pfs_store_stats(struct pfs_store *store, struct pfs_store_stats *out);

/* A new inode number, which no inode of the branch ever had. */
uint64_t pfs_store_new_ino(struct pfs_store *store);

/* Verify all layers, and the journal since the last flush, and report all damage. */
typedef void pfs_store_damage_cb(void *ctx, const char *file, uint64_t offset, const char *text);
int pfs_store_verify(struct pfs_store *store, pfs_store_damage_cb *cb, void *ctx) PFS_MUST_USE;

#endif
