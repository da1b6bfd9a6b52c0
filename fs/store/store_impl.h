/* Internals of a store (store.h). A *source set* is a snapshot of the store's memtables and layers
 * (source_set.h). A *run* is a group of layers that cover the same LSNs (run.h). A *collection*
 * rewrites layers without the versions that the retention *rule* (retain.h) doesn't need. Private
 * to fs/store/store*.c and scan.c.
 *
 * Lock order: follow_mu, compact_mu, space_mu, flush_mu, commit_mu, manifest_mu, sources_mu;
 * stall_mu and queue.mu are leaves. Only follow_mu, space_mu, flush_mu, manifest_mu and compact_mu
 * may be held during a sync; commit_mu is held while one group of records is written.
 *
 * Invariants
 * - A record is written to the journal before its versions are added to the active memtable, and
 *   all of them are added before head passes the record. So a reader that first reads head and then
 *   takes the source set sees every record below head completely.
 * - The memtables of a source set cover (flushed, head] without gaps, its runs (start, flushed].
 * - Nobody reads journal below the start of the oldest existing memtable. */
#ifndef PFS_STORE_STORE_IMPL_H
#define PFS_STORE_STORE_IMPL_H

#include <pthread.h>
#include <stdatomic.h>

#include "base/workers.h"
#include "fs/store/file_scans.h"
#include "fs/store/layer/block_cache.h"
#include "fs/store/manifest.h"
#include "fs/store/marks/marks.h"
#include "fs/store/merge/low_priority.h"
#include "fs/store/merge/retain.h"
#include "fs/store/merge/store_reclaim.h"
#include "fs/store/source_set.h"
#include "fs/store/space/reserve.h"
#include "fs/store/store.h"
#include "fs/store/store_mirror.h"
#include "wal/journal.h"

#define PFS_FROZEN_MAX 2 /* frozen memtables; see pfs_store_frozen_max() */

/* A memtable waiting to be flushed. */
struct pfs_frozen {
    struct pfs_memtable_ref *memtable;
    pfs_lsn end;   /* of its last record */
    uint64_t prev; /* checksum of that record, for continuing the journal */
};

/* A record on its way into the journal (store_commit.c). */
struct pfs_commit {
    struct pfs_commit *next;  /* the next commit in the queue */
    struct pfs_append record; /* its entries have a spare element, for a time mark */
    uint32_t len;             /* the length of the record in the journal */
    size_t index_bytes;       /* the memory that the record's entries need in the memtable */
    bool is_done;             /* guarded by queue.mu: a leader has committed the record */
};

struct pfs_store {
    struct pfs_store_config config;
    struct pfs_segment_id segment_id; /* of the journal */
    char *dir;
    char *journal_dir;
    char *layers_dir;
    bool is_view;     /* shows only config.parent at config.fork, and has no data of its own */
    bool lacks_pages; /* it is the view of a closed fork (store_prune.h) */
    struct pfs_io *io;
    struct pfs_block_cache *cache;
    _Atomic(enum pfs_store_role) role;
    _Atomic(struct pfs_journal *) journal;
    /* The journal from before the store became the writer; may still have readers. */
    struct pfs_journal *followed;
    /* The journal's replica on the safekeepers. NULL: the journal isn't replicated, or another
     * machine is the writer. */
    _Atomic(struct pfs_replica *) replica;

    pthread_mutex_t follow_mu; /* held while records written by others are added */
    /* Guarded by follow_mu: the journal's files, while received records are written to them
     * (store_stream.c); else NULL. */
    struct pfs_rawlog *incoming;
    /* Guarded by follow_mu: work area for the entries of a record. */
    struct pfs_entry *incoming_entries;
    unsigned cap_incoming_entries;
    _Atomic uint64_t received_ns; /* monotonic: when journal data last arrived; 0: never */

    /* The commits that wait for the thread that is writing to the journal (store_commit.c). */
    struct {
        pthread_mutex_t mu;
        pthread_cond_t changed;
        struct pfs_commit *first; /* guarded by mu, like has_leader */
        bool has_leader;
    } queue;

    /* Never held while syncing, or waiting for a sync: all writers of the branch would wait for the
     * disk. Appends to the journal don't sync; pfs_journal_settle() does, without this lock. */
    pthread_mutex_t commit_mu;
    struct pfs_memtable_ref *active; /* guarded by commit_mu: receives new versions */
    _Atomic pfs_lsn head;            /* written under commit_mu */
    uint64_t active_since_ns;        /* guarded by commit_mu */
    union {
        PFS_STORE_COUNTERS(_Atomic uint64_t);
        _Atomic uint64_t counters[PFS_STORE_N_COUNTERS];
    };
    _Atomic uint64_t next_ino;
    struct pfs_time_mark mark; /* guarded by commit_mu: the newest time mark; lsn 0: none yet */
    atomic_bool mark_known;    /* written under commit_mu: `mark` is valid */
    /* Guarded by commit_mu: monotonic time at which the next time mark is due. */
    uint64_t mark_due_ns;
    /* Guarded by commit_mu: when `mark` was made; 0: before the store was opened. */
    uint64_t mark_boot_ns;
    /* Guarded by commit_mu: `mark_due_ns` and `mark_boot_ns` for the mark that is being
     * committed. */
    uint64_t next_mark_due_ns, next_mark_boot_ns;
    _Atomic uint64_t pg_lsn; /* from pfs_store_note_pg_lsn(); recorded in marks up to mark.pg_lsn */

    pthread_mutex_t sources_mu;
    struct pfs_source_set *sources; /* guarded by sources_mu */
    struct pfs_frozen *frozen;      /* guarded by sources_mu: newest first */
    atomic_uint n_frozen;           /* written under sources_mu */
    unsigned cap_frozen;

    struct pfs_layers
        *served; /* guarded by sources_mu: the layers of config.server; NULL: there is none */
    _Atomic uint64_t asked_ns;  /* when `served` was last requested from the server */
    _Atomic pfs_lsn served_end; /* at that request, the server had everything below this */
    atomic_bool slowed;         /* we have logged that the pageserver slows writers down */
    pfs_lsn copied;       /* guarded by flush_mu: pfs_store_copy_pages() is done up to this LSN */
    pfs_lsn copied_early; /* guarded by flush_mu: pfs_store_copy_if_due() is done up to this LSN */
    uint64_t copied_ns;   /* guarded by flush_mu: when pages were last copied */

    pthread_mutex_t flush_mu;
    pthread_mutex_t manifest_mu;
    struct pfs_manifest manifest; /* guarded by manifest_mu */
    /* Guarded by sources_mu, written under manifest_mu: the manifest's runs, but newest first. */
    struct pfs_run **runs;
    atomic_uint n_runs;       /* written under sources_mu */
    struct pfs_retain retain; /* guarded by manifest_mu; horizon 0: keep everything */
    _Atomic pfs_lsn horizon;  /* a copy of manifest.horizon */
    _Atomic pfs_lsn ceiling;  /* reads above it are refused (retain.h); 0: none */
    /* The heads at which pfs_store_shed_journal() was last requested, and done. */
    _Atomic pfs_lsn sheds_at, shrunk_at;
    /* Layers in remote storage cover the journal up to here (pfs_store_note_published()). */
    _Atomic pfs_lsn elsewhere;

    pthread_mutex_t compact_mu; /* held during a merge */
    /* Guarded by compact_mu: runs that merges have replaced, but that may still have readers. */
    struct pfs_run **replaced;
    unsigned n_replaced; /* guarded by compact_mu */
    /* Guarded by compact_mu: we have logged that a backup prevents merges for reads. */
    bool told_of_backup;
    struct pfs_task compactor;
    atomic_bool compact_stop; /* the store is being closed */
    atomic_int compact_error; /* of the last background merge */
    /* Damage that keeps runs from being merged (store_damage.c). Written under compact_mu; times
     * are monotonic. */
    struct {
        _Atomic pfs_lsn to; /* end LSN of the runs that couldn't be merged; 0: there are none */
        _Atomic pfs_lsn from;
        _Atomic uint64_t tried_ns;
        atomic_bool stops_read_merges;
    } damage;
    _Atomic uint64_t replaced_layers;
    _Atomic uint64_t merge_done, merge_total;
    atomic_uint turn_waiters;       /* threads in pfs_store_await_turn() */
    atomic_uint urgent_collections; /* they run at normal priority, as do the merges before them */

    /* The closed forks (store_prune.h), zero-terminated. They include those in the manifest. */
    _Atomic pfs_lsn closed_forks[PFS_CLOSED_FORKS_MAX];
    /* Guarded by manifest_mu: the hash of the layers (pfs_store_layout()) at the last
     * pfs_store_stamp(); 0: the store hasn't been stamped since it was opened. */
    uint64_t stamped_layout;

    _Atomic pfs_lsn inherit_from; /* copy what ancestors wrote from here on; 0: nothing */

    struct pfs_file_scans scans; /* of this store's readers, whichever ancestor has the pages */
    atomic_bool has_prefetched_start;

    _Atomic uint64_t touched[PFS_TOUCHED_MAX];
    /* Guarded by flush_mu: for each holder, the LSN from which the journal is retained. */
    pfs_lsn holds[PFS_HOLD_LIMIT];
    atomic_uint served_backlog;       /* the merge backlog that the pageserver last reported */
    atomic_uint slowed_writers;       /* how many writers sleep because merges are behind */
    _Atomic uint64_t commit_delay_ns; /* each commit is delayed by this */
    /* Guarded by flush_mu: flushed memtables, oldest first, that may still have readers, who also
     * need their journal. */
    struct pfs_memtable_ref **retired;
    atomic_uint n_retired;
    _Atomic pfs_lsn flushed;

    struct {                /* state of pfs_store_upload_backlog() */
        pthread_mutex_t mu; /* held while one header is read from the journal */
        pfs_lsn end;        /* guarded by mu, like since_ns: end of the uploaded journal */
        uint64_t since_ns;  /* the time of the first record after `end`; 0: not read yet */
    } upload;

    pthread_mutex_t stall_mu;
    pthread_cond_t stall_over; /* a flush has ended, with or without success */
    uint64_t flush_round;      /* guarded by stall_mu */
    int flush_error;           /* guarded by stall_mu: of the last flush */

    struct pfs_task upkeep, renewal;
    /* Only for the upkeep task: */
    uint64_t sync_ns;     /* earliest time for the next sync of the journal */
    pfs_lsn upkeep_moved; /* `head` plus `flushed` at the task's last run */
    pfs_lsn upkeep_head;  /* the head at the task's last run */
    uint64_t written_ns;  /* when the task last saw the head move */
    int upkeep_error;     /* result of the task's last flush */

    /* The store's entry in config.reserve; its `head` is NULL if it isn't registered. */
    struct pfs_reserve_store journaled;
    _Atomic pfs_lsn space_until; /* ordinary writes have enough space up to here */
    _Atomic pfs_lsn full_since;  /* the head when space ran out; 0: there is space */
    /* Held by the writer that is freeing disk space; taken before flush_mu. */
    pthread_mutex_t space_mu;
    /* The *grant*: the pageserver's permission to write journal up to an LSN (store_space_grant.c).
     * Written under space_mu. */
    struct {
        /* Records that free no space must end at or below this; PFS_LSN_MAX: no limit. */
        _Atomic pfs_lsn until;
        pfs_lsn since;      /* the head when the store was opened */
        pfs_lsn asked_head; /* the head at the last request, and its time */
        uint64_t asked_ns, requests;
    } grant;
    /* Size of a write refused for lack of space; 0: there is space again. */
    _Atomic uint32_t refused_bytes;
    /* Guarded by flush_mu: the free space when the last flush failed with PFS_ENOSPC, plus 1;
     * otherwise 0. */
    uint64_t starved_bytes;

    _Atomic uint64_t recovered_records, recovery_ms; /* a follower goes on counting */
};

/* pfs_store_refuse_write() reports, as a problem with this thread's error message, that a write of
 * `bytes` has failed for lack of space, or has the volume free space. It returns PFS_ENOSPC. The
 * upkeep task calls pfs_store_recheck_space(), which clears the problem once there is space again,
 * and returns when to check next. */
int pfs_store_refuse_write(struct pfs_store *store, uint32_t bytes);
uint64_t pfs_store_recheck_space(struct pfs_store *store);

/* Take a reference on the current source set. Release it with pfs_source_set_put(). */
struct pfs_source_set *pfs_store_sources(struct pfs_store *store);

/* The position of a search that proceeds from a store to its ancestors. Each source set is held
 * until the search continues, so that a delta and its base are found in the same one. */
struct pfs_walk {
    struct pfs_store *store;
    struct pfs_source_set *sources; /* NULL: the store has no data of its own */
    pfs_lsn lsn;                    /* the versions of `store` up to this LSN are visible */
    unsigned touched;               /* number of layers read */
    uint64_t delta_bytes;           /* of the deltas applied */
    /* If nonzero, read from a pageserver at this LSN instead of `lsn` (see build_page()). */
    pfs_lsn served_lsn;
    /* Go through all ancestors, and ignore copies of what they wrote (store_inherit.c), which lack
     * versions that only the ancestor keeps. */
    bool exact;
    const struct pfs_sweep *sweep; /* the long read that this search is part of, or NULL */
    uint64_t prunings; /* `pfs_prunings` when the walk began; for pfs_walk_is_outdated() */
};

/* Begin a walk at `store`. This only takes a reference on the store's source set. */
void pfs_walk_begin(struct pfs_walk *walk, struct pfs_store *store, pfs_lsn lsn);
/* The sources of the current store, or NULL if it has nothing at walk->lsn. Borrowed from the
 * walk. */
struct pfs_source_set *pfs_walk_sources(const struct pfs_walk *walk);
/* Continue with the next ancestor; false if there is none. */
bool pfs_walk_up(struct pfs_walk *walk);
/* Check that the walk's store can be read at the walk's LSN. Errors: PFS_ESTALE the LSN is above
 * the store's ceiling, or a page is requested from the view of a closed fork. */
int pfs_walk_check(const struct pfs_walk *w, uint8_t key_type) PFS_MUST_USE;
void pfs_walk_end(struct pfs_walk *walk);

/* Incremented before pruned layers are installed. That is rare, so all volumes share it. */
extern _Atomic uint64_t pfs_prunings;
/* Whether a search for pages must be repeated, because a store was pruned meanwhile: it may have
 * combined a descendant's old layers with the ancestor's new ones. */
static inline bool pfs_walk_is_outdated(const struct pfs_walk *walk)
{
    return walk->prunings != pfs_prunings;
}

/* Whether a read of a page at `lsn` reaches this ancestor, or may reach it after a repair. */
int pfs_store_reads_from(struct pfs_store *store, const struct pfs_key *key, pfs_lsn lsn,
                         const struct pfs_store *ancestor, bool ignores_copies,
                         bool *out) PFS_MUST_USE;
/* Whether a page at `lsn` is a delta whose base doesn't exist, as opposed to being damaged. */
bool pfs_store_lacks_base(struct pfs_store *store, const struct pfs_key *key, pfs_lsn lsn);
/* Whether `v`, the page at `lsn`, is a leftover of pruning: a delta that has no base, and that a
 * truncation or deletion hides at `lsn`. Preserves this thread's error message. */
bool pfs_store_is_remnant(struct pfs_store *store, const struct pfs_version *v, pfs_lsn lsn);
/* After reading the manifest: load its closed forks, and check its stamp (store_prune.c). Errors:
 * PFS_ECORRUPT the parent requires a later stamp. */
int pfs_store_load_forks(struct pfs_store *store) PFS_MUST_USE;

/* Limit lsn to what is committed. Call this before taking the source set. */
pfs_lsn pfs_store_clamp(const struct pfs_store *store, pfs_lsn lsn);

/* The number of frozen memtables at which writers wait for a flush. A pageserver consumes the
 * journal gradually, so it may already have almost all of the oldest memtable, which therefore
 * doesn't count. */
static inline unsigned pfs_store_frozen_max(const struct pfs_store *s)
{
    return PFS_FROZEN_MAX + (s->config.server != NULL);
}

/* Freeze the active memtable, and start a new one at head. The caller holds commit_mu. */
int pfs_store_freeze(struct pfs_store *store) PFS_MUST_USE;
/* Like pfs_store_freeze(), but for use before the journal is open. `prev` is the checksum of the
 * record that ends at the head. */
int pfs_store_freeze_at(struct pfs_store *store, uint64_t prev) PFS_MUST_USE;
/* Replace the current source set by a new one with the current memtables and runs. The caller holds
 * sources_mu. */
int pfs_store_publish(struct pfs_store *store) PFS_MUST_USE;
bool pfs_store_memtable_full(const struct pfs_store *store);
/* The head at which the active memtable is full at the latest. */
pfs_lsn pfs_store_memtable_end(const struct pfs_store *store);

/* Write the oldest frozen memtable to a layer. *more_out: more frozen memtables remain. */
int pfs_store_flush_one(struct pfs_store *store, bool *more_out) PFS_MUST_USE;
/* The oldest LSN of the journal that memtables or pfs_store_hold_journal() still need. The caller
 * holds flush_mu. */
pfs_lsn pfs_store_journal_needed_from(const struct pfs_store *store);
/* Delete journal that no memtable needs. */
int pfs_store_trim(struct pfs_store *store) PFS_MUST_USE;

/* Write a frozen memtable to the layers of `run`, which has its LSNs and no layers yet
 * (store_flush_layers.c). The files and their names are durable on return. The caller releases the
 * run, and after an error first calls pfs_store_remove_layers(). */
int pfs_store_write_layers(struct pfs_store *store, const struct pfs_memtable *mt,
                           struct pfs_manifest_run *run) PFS_MUST_USE;
/* Delete the files that were written for a run that no manifest names. */
void pfs_store_remove_layers(struct pfs_store *store, const struct pfs_manifest_run *run);
/* The raw size at which a merge begins another layer. */
uint64_t pfs_store_layer_bytes(struct pfs_store *store);

/* A new, unique number for a layer. */
uint64_t pfs_store_layer_number(struct pfs_store *store);
/* Open the layers of a run. Errors: PFS_ECORRUPT, also if a layer is missing. */
int pfs_store_open_run(struct pfs_store *store, const struct pfs_manifest_run *run,
                       struct pfs_run **out) PFS_MUST_USE;
/* Like pfs_store_open_run(), but for a run that replaces the `old` runs. Layers that one of them
 * has, too, are shared. */
int pfs_store_reopen_run(struct pfs_store *store, const struct pfs_manifest_run *run,
                         struct pfs_run *const *old, unsigned n_old,
                         struct pfs_run **out) PFS_MUST_USE;

/* Allocate a slot for one more run in store->runs. The caller holds manifest_mu. */
int pfs_store_reserve_run(struct pfs_store *store) PFS_MUST_USE;

struct pfs_reader;
/* Open a reader for the journal that isn't in layers yet. The caller destroys it. */
int pfs_store_journal_reader(struct pfs_store *store, struct pfs_reader **out) PFS_MUST_USE;
/* Open the store's journal as described by `how`. */
int pfs_store_open_journal(struct pfs_store *store,
                           const struct pfs_journal_open *how) PFS_MUST_USE;
/* Flush frozen memtables until at most PFS_FROZEN_MAX remain. */
int pfs_store_flush_some(struct pfs_store *store) PFS_MUST_USE;
/* Replay the journal up to `end`. It must be open for appending, because full memtables are flushed
 * meanwhile. */
int pfs_store_replay(struct pfs_store *store, pfs_lsn end) PFS_MUST_USE;

/* Recover a replicated journal (store_replica.c): acquire it, open it for appending, and replay it;
 * if it is only read, replay what is known to be committed. */
int pfs_store_recover_replicated(struct pfs_store *store,
                                 struct pfs_journal_open *how) PFS_MUST_USE;
/* For a follower; the caller holds follow_mu. pfs_store_follow_record() applies a record that is in
 * the journal's files. pfs_store_follow_pads() applies the padding after the last record, whose
 * checksum is `prev`. pfs_store_files_begin() returns the LSN at which the files begin. */
int pfs_store_follow_record(struct pfs_store *store, const struct pfs_record *rec,
                            const struct pfs_entry *entries) PFS_MUST_USE;
int pfs_store_follow_pads(struct pfs_store *store, pfs_lsn end, uint64_t prev) PFS_MUST_USE;
pfs_lsn pfs_store_files_begin(struct pfs_store *store);
/* Close the files that pfs_store_receive() has open, because other code will write them. The caller
 * holds follow_mu. */
void pfs_store_stream_end(struct pfs_store *store);
/* Close files whose names pfs_store_trim() has removed. The caller holds follow_mu. */
void pfs_store_stream_trim_locked(struct pfs_store *store);
/* Like pfs_store_stream_trim_locked(), for callers that don't hold follow_mu. Returns false if that
 * lock is busy; the caller must try again later. */
bool pfs_store_stream_trim(struct pfs_store *store);
/* Add a record of the journal to the memtable (store_recover.c); prev: the checksum of the previous
 * record. */
int pfs_store_apply(struct pfs_store *store, const struct pfs_record *rec,
                    const struct pfs_entry *entries, uint64_t prev) PFS_MUST_USE;
/* The journal must extend at least to this LSN; otherwise durable data is missing. */
pfs_lsn pfs_store_known_end(struct pfs_store *store);
/* The LSN from which the journal must be retained locally. That is the end of the layers, or an
 * earlier LSN if the upload is behind (config.hold), as far back as the segments reach without a
 * gap. A damaged segment isn't needed, because layers have its contents. */
pfs_lsn pfs_store_journal_start(struct pfs_store *store);

/* Get the branch's layers from the pageserver, instead of reading a manifest (store_served.c). */
int pfs_store_ask_server(struct pfs_store *store) PFS_MUST_USE;
/* Get the pageserver's layers again after it has created more, and drop the memtables that they
 * cover. The caller holds flush_mu. */
int pfs_store_flush_to_server(struct pfs_store *store) PFS_MUST_USE;
/* Copy the pages that were written up to lsn to this machine's disk cache (store_copies.c). The
 * caller holds flush_mu, or is the only user. No memtable is dropped before its pages were
 * copied. */
void pfs_store_copy_pages(struct pfs_store *store, pfs_lsn lsn);
/* Like pfs_store_copy_pages() up to the head, if enough time has passed since the last copy. Cached
 * pages that deltas in a memtable are based on are left unchanged. Returns when the next copy is
 * due. */
uint64_t pfs_store_copy_if_due(struct pfs_store *store);
/* pfs_store_renew_served() is the task that periodically asks the pageserver to keep the state that
 * this store reads. pfs_store_renewal_start() starts that task. */
uint64_t pfs_store_renew_served(void *store);
int pfs_store_renewal_start(struct pfs_store *store) PFS_MUST_USE;

/* Read the manifest, open the layers, replay the journal, and open it for appending. */
int pfs_store_recover(struct pfs_store *store) PFS_MUST_USE;

/* Time marks (marks.c). pfs_mark_next() creates the entry of the next mark, with its bytes, if one
 * is due; pfs_mark_made() is called after the record with it, which ends at `end`, was committed.
 * The caller holds commit_mu for both. pfs_mark_recover() reads the newest mark before the first
 * commit; if it can't be read, records are written without marks. */
bool pfs_mark_next(struct pfs_store *store, unsigned char bytes[PFS_TIME_MARK_BYTES],
                   struct pfs_entry *entry);
void pfs_mark_made(struct pfs_store *store, const struct pfs_entry *entry, pfs_lsn end);
void pfs_mark_recover(struct pfs_store *store);

/* Disk space (store_disk_full.c): count the open store's journal in config.reserve. */
void pfs_store_space_join(struct pfs_store *store);
void pfs_store_space_leave(struct pfs_store *store);
/* Check whether there is space for a record of this kind. The caller holds no lock. Errors:
 * PFS_ENOSPC, only after the store has freed all the space that it can. */
int pfs_store_check_space(struct pfs_store *store, enum pfs_op op) PFS_MUST_USE;
/* Check for space before a follower adds `bytes` to its journal, like pfs_store_check_space().
 * Flushes if that frees space. The caller holds follow_mu. */
int pfs_store_check_intake(struct pfs_store *store, uint64_t bytes) PFS_MUST_USE;
/* How much free disk space the branch must leave to other branches. The caller holds no lock but
 * follow_mu. */
uint64_t pfs_store_headroom(struct pfs_store *store);
/* Whether the operation frees space, or needs almost none. */
bool pfs_op_frees_space(enum pfs_op op);
/* The amount of journal after which a memtable is frozen: less if there is little disk space. */
uint64_t pfs_store_flush_bytes(const struct pfs_store *store);
/* How much disk space a merge may use before it frees any. Half of the free space, but at most 256
 * MiB, is left for writers and their flushes. */
uint64_t pfs_store_merge_space(const struct pfs_store *store);
/* A record of this kind got PFS_ENOSPC: release some of the reserve if allowed. Returns whether to
 * try again. */
bool pfs_store_use_reserve(struct pfs_store *store, enum pfs_op op);

/* Grants of space on a pageserver (store_space_grant.c). pfs_store_grant_begin() gets the first
 * grant after recovery; pfs_store_grant_end() gives back the unused part. */
int pfs_store_grant_begin(struct pfs_store *store) PFS_MUST_USE;
void pfs_store_grant_end(struct pfs_store *store);
/* Whether the grant allows appending a record of this kind and length. The result stays valid only
 * while the caller holds commit_mu. */
bool pfs_store_is_granted(const struct pfs_store *store, enum pfs_op op, uint64_t bytes);
/* Wait until the grant allows the record, and return PFS_EAGAIN so that the caller retries. The
 * caller holds no lock. Errors: PFS_ENOSPC; those of the pageserver and of a sync. */
int pfs_store_await_grant(struct pfs_store *store, enum pfs_op op, uint32_t bytes) PFS_MUST_USE;
/* Ask for another grant if that is due. Returns when the next request is due. */
uint64_t pfs_store_renew_grant(struct pfs_store *store);

/* Start and stop all tasks of the store (store_upkeep.c). pfs_store_upkeep_kick() wakes the upkeep
 * task now. */
int pfs_store_upkeep_start(struct pfs_store *store) PFS_MUST_USE;
void pfs_store_upkeep_stop(struct pfs_store *store);
void pfs_store_upkeep_kick(struct pfs_store *store);
/* Report that the head, the role or the layers have changed, so that background work runs soon.
 * Takes no lock while such changes keep coming. */
void pfs_store_changed(struct pfs_store *store);

/* Writing a manifest has failed, so either the old or the new one is on disk. Delete the run's
 * layers, from number `fresh` on, that the manifest on disk doesn't list, except kept ones. Returns
 * err with its message. The caller holds manifest_mu, or is the only user of these layers. */
int pfs_store_drop_unnamed(struct pfs_store *store, const struct pfs_manifest_run *run,
                           uint64_t fresh, int err);

/* Collect history layer by layer, in place (store_gc_rewrite.c). Merges that are due run between
 * two pieces. Errors: those of pfs_store_remove_garbage(), except that damaged layers are
 * skipped. */
int pfs_store_collect(struct pfs_store *store, struct pfs_collection *progress) PFS_MUST_USE;
/* Do the next step of a collection. There must be no unfinished merge. The caller holds
 * compact_mu. */
int pfs_store_collect_piece(struct pfs_store *store, struct pfs_collection *progress) PFS_MUST_USE;
/* Take compact_mu before the compactor's next merge. `stop` may be NULL.
 * Errors: PFS_ECANCELED; PFS_EBUSY *stop was set. */
int pfs_store_await_turn(struct pfs_store *store, const atomic_bool *stop) PFS_MUST_USE;
/* Release compact_mu, after deleting the replaced layers that have no readers. */
void pfs_store_end_turn(struct pfs_store *store);

/* Start and stop the compactor, the task that merges (store_compactor.c). pfs_store_compact_kick()
 * wakes it if a merge is due. */
int pfs_store_compact_start(struct pfs_store *store) PFS_MUST_USE;
void pfs_store_compact_kick(struct pfs_store *store);
void pfs_store_compact_stop(struct pfs_store *store);
/* Merge once, if that is due (*more_out: another merge may be due), and delete replaced layers that
 * have no readers. */
int pfs_store_compact_one(struct pfs_store *store, bool *more_out) PFS_MUST_USE;
/* Merge all layers, without a flush. If a layer has damage that can't be given up, the layers on
 * either side are merged, and *is_merged stays false. Errors: those of pfs_store_compact(). */
int pfs_store_merge_all(struct pfs_store *store, const struct pfs_reclaim_order *order,
                        bool *is_merged) PFS_MUST_USE;
/* pfs_store_compact_due() returns whether a merge is due or unfinished. pfs_store_reap() deletes
 * replaced layers that have no readers. */
bool pfs_store_compact_due(struct pfs_store *store);
void pfs_store_reap(struct pfs_store *store);
/* Verify the layers that the running merge has created so far; cb may be NULL. The caller holds
 * compact_mu. */
int pfs_store_verify_merge(struct pfs_store *store, pfs_store_damage_cb *cb,
                           void *ctx) PFS_MUST_USE;
/* Throttle a writer that is about to commit these entries (store_pace.c). The delay is normally
 * zero, and grows while flushes, merges or uploads fall behind. The caller holds no lock. */
void pfs_store_slow_down(struct pfs_store *store, const struct pfs_entry *entries,
                         unsigned n_entries);
/* How long a commit of so many bytes is delayed because flushing is behind. */
uint64_t pfs_store_delay_ns(struct pfs_store *store, uint64_t bytes);
/* The number of runs for which writers are slowed down. It is 0 unless a merge is running: runs
 * also pile up for lack of disk space, and then no delay helps. Threads: any. */
unsigned pfs_store_merge_backlog(const struct pfs_store *store);
/* Whether merges need normal priority: there are too many runs, or their space is needed.
 * Threads: any. */
bool pfs_store_compact_is_urgent(const struct pfs_store *store);

/* Read and verify the payload of a version in a memtable into buf (v->len bytes). */
int pfs_store_payload(struct pfs_store *store, const struct pfs_mem_version *v,
                      void *buf) PFS_MUST_USE;

/* The format flags for new layers (`style` in layer.h). */
static inline unsigned pfs_store_layer_style(const struct pfs_store *s)
{
    return s->config.layer_style ? *s->config.layer_style : 0;
}

#endif
