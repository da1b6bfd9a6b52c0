/* Merge jobs: a job merges adjacent runs of a store's layers (run.h) into one run, and installs the
 * result. It drops the versions that the retention *rule* (retain.h) doesn't need. A small job may
 * run *nested* in a pause of a large one (store_merge.c). Private to fs/store/store*.c. */
#ifndef PFS_FS_STORE_MERGE_STORE_MERGE_H
#define PFS_FS_STORE_MERGE_STORE_MERGE_H

#include "fs/store/merge/merge.h"
#include "fs/store/store_impl.h"

struct pfs_merge_job {
    struct pfs_store *s;
    bool exact;    /* everything must be merged with the current rule */
    bool gives_up; /* record damaged blocks as lost; only with the user's consent */
    struct pfs_source_set *sources; /* only the inputs, without memtables or journal */
    struct pfs_run *const *runs;    /* of the source set, newest first */
    unsigned n_runs;                /* 0: copy what ancestors wrote (store_inherit.c) */
    uint64_t bytes, raw_bytes;      /* size of the inputs, compressed if it is known, and raw */
    pfs_lsn from, to;
    uint64_t layer_bytes; /* raw size at which another layer is started */
    struct pfs_retain retain;

    /* The job's result so far: manifest.merge, unless the job is nested in another merge. */
    struct pfs_manifest_run *made;
    unsigned unsaved_layers; /* new layers in `made` that the manifest on disk lacks */
    uint64_t kept_raw_bytes; /* of the layers that went into `made` unchanged */
    bool is_nested;
    bool is_helper;     /* merges one range of keys for another job, into a `made` of its own */
    bool is_for_reads;  /* the merge is optional: it only speeds up reads */
    unsigned seen_runs; /* the store's number of runs at the last check for nested merges */

    unsigned threads;                /* how many ranges of keys are merged at once */
    unsigned writer_threads;         /* threads that compress a layer; 0: one for each CPU */
    struct pfs_layer_writer *writer; /* of the current layer */
    struct pfs_manifest_layer layer;
    char name[256];
    struct pfs_key last; /* key of the last written version */

    void *live; /* state of config.liveness, or NULL */
    bool live_any;
    uint64_t live_ino;
    uint64_t unreadable_ino; /* the last inode whose own versions are damaged; or 0 */
    /* A recent source set for finding newer versions, or NULL. It is replaced regularly, so that it
     * doesn't pin old journal. */
    struct pfs_source_set *now;
    uint64_t now_ns; /* when `now` was taken */

    struct pfs_merge_stats stats;
    uint64_t counted_ns; /* for pfs_merge_job_count_time() */
    pfs_compact_progress *progress;
    void *progress_ctx;
};

/* Prepare merging runs[first .. first + count) of the source set, which is always released. The
 * caller releases the job, also after an error. */
int pfs_merge_job_init(struct pfs_merge_job *j, struct pfs_store *s, struct pfs_source_set *sources,
                       unsigned first, unsigned count) PFS_MUST_USE;
/* Like pfs_merge_job_init(), but without input runs: the job copies the versions that the branch's
 * ancestors wrote in (from, to]. */
int pfs_merge_job_begin(struct pfs_merge_job *j, struct pfs_store *s, pfs_lsn from,
                        pfs_lsn to) PFS_MUST_USE;
void pfs_merge_job_release(struct pfs_merge_job *j);

/* Estimate the size of the layers that the merge would create. pfs_merge_job_expect() reads
 * everything, and pfs_merge_job_estimate() only samples of a large job (store_estimate.c). */
int pfs_merge_job_expect(struct pfs_merge_job *j, uint64_t *bytes_out) PFS_MUST_USE;
int pfs_merge_job_estimate(struct pfs_merge_job *j, uint64_t *bytes_out) PFS_MUST_USE;

/* Merge, and make the result visible to readers. The caller holds compact_mu. */
int pfs_merge_job_carry_out(struct pfs_merge_job *j) PFS_MUST_USE;

/* Run the small merges that are due among the runs that are newer than those of a running merge.
 * The caller is that merge (store_compact.c). */
void pfs_merge_newer_runs(struct pfs_merge_job *outer);

/* Copies of what ancestors wrote (store_inherit.c). pfs_inherit_begun() returns whether a copy was
 * begun, which must be completed before any merge. pfs_inherit() creates the copy that was begun or
 * requested, if there is one, and then sets *more_out. The caller holds compact_mu. */
bool pfs_inherit_begun(struct pfs_store *s);
int pfs_inherit(struct pfs_store *s, bool *more_out) PFS_MUST_USE;
/* Pass the versions to be copied to pfs_merge_job_write(), from the key `first` on. */
int pfs_inherit_copy(struct pfs_merge_job *j, struct pfs_key first) PFS_MUST_USE;

/* Write the job's layers (store_merge_write.c). pfs_merge_job_write_all() carries out a whole plan.
 * pfs_merge_job_write() adds one version, and begins a layer if it has to; `job` is the job.
 * pfs_merge_job_end_layer() finishes the current layer, if there is one, and adds it to the result.
 * After an error, pfs_merge_job_drop_layer() deletes the unfinished layer. */
struct pfs_merge_plan;
int pfs_merge_job_write_all(struct pfs_merge_job *j, struct pfs_merge_plan *plan) PFS_MUST_USE;
int pfs_merge_job_write(void *job, const struct pfs_version *v) PFS_MUST_USE;
int pfs_merge_job_end_layer(struct pfs_merge_job *j, bool is_last) PFS_MUST_USE;
void pfs_merge_job_drop_layer(struct pfs_merge_job *j);
/* Add the time since the last call to the store's merge_busy_ns. */
void pfs_merge_job_count_time(struct pfs_merge_job *j);
/* Call this often during a merge. It adjusts the thread's priority, and runs nested merges. */
void pfs_merge_job_tick(void *job);

/* The configuration for merge.h, without a sink. */
struct pfs_merge_config pfs_merge_job_config(struct pfs_merge_job *j);

/* Discard the interrupted merge, and then its layers. Errors: those of writing the manifest;
 * nothing has changed. */
int pfs_merge_discard(struct pfs_store *s) PFS_MUST_USE;

/* Lock and unlock manifest_mu. The thread's low priority is suspended in between, so that other
 * threads don't wait long for the lock. */
void pfs_merge_lock_manifest(struct pfs_store *s);
void pfs_merge_unlock_manifest(struct pfs_store *s);
/* The number of new layers between two writes of the manifest. The manifest lists all layers, so
 * writing it after each layer would have quadratic cost. The caller holds manifest_mu. */
unsigned pfs_merge_stride(const struct pfs_store *s);
/* Write a manifest that removes layers. If the disk is full, this uses the reserve. The caller
 * holds manifest_mu. */
int pfs_merge_write_manifest(struct pfs_store *s) PFS_MUST_USE;
/* Show `run` to readers in place of runs[first .. first + count) of the previous manifest.
 * s->replaced must have capacity for the old runs. The caller holds manifest_mu. */
void pfs_merge_swap_in(struct pfs_store *s, struct pfs_run *run, unsigned first, unsigned count);

/* Garbage is a reason to write a layer again if it is at least this part of the layer. */
#define PFS_REWRITE_WORTH 16
/* Whether a few blocks of a layer show less garbage than that (store_sample.c). Damaged blocks
 * don't count; false after any other error. The layer belongs to the job's run with the index
 * `run`. */
bool pfs_merge_job_layer_seems_live(struct pfs_merge_job *j, unsigned run,
                                    const struct pfs_run_layer *layer);

/* Track damage that a merge has found (store_damage.c). pfs_store_note_damage() records that damage
 * keeps the job's runs from being merged; pfs_store_note_merged() records that they were merged.
 * The caller holds compact_mu. */
void pfs_store_note_damage(struct pfs_store *s, const struct pfs_merge_job *j);
void pfs_store_note_merged(struct pfs_store *s, const struct pfs_merge_job *j);
/* The `gives_up` callback of merge.h: records the damaged layer's checksum in the manifest. `ctx`
 * is the job. */
void pfs_merge_job_gives_up(void *ctx, const struct pfs_layer *layer);
/* Whether it is time to retry merging the damaged runs. *first and *count are their position in the
 * source set. Threads: any. */
bool pfs_store_damage_retry_due(struct pfs_store *s, const struct pfs_source_set *sources,
                                unsigned *first, unsigned *count);

/* Check that the descendants' layers haven't changed since they were stamped (store_prune.h).
 * Errors: PFS_EBUSY. */
int pfs_descendants_check(const struct pfs_descendants *descendants) PFS_MUST_USE;

/* A hash of a retention rule; never 0. Collisions are very unlikely. */
uint64_t pfs_retain_hash(const struct pfs_retain *r);

/* Pass the versions that a source set has of one key in (from, to] to `take`, newest first, until
 * it returns an error or PFS_FEED_STOP. Older runs aren't touched. */
#define PFS_FEED_STOP 1
struct pfs_version_feed {
    struct pfs_key key;
    pfs_lsn from, to;
    int (*take)(void *ctx, const struct pfs_version *v);
    void *ctx;
};
int pfs_store_feed_versions(struct pfs_store *s, const struct pfs_source_set *sources,
                            const struct pfs_version_feed *feed) PFS_MUST_USE;

/* Callbacks of merge.h that need other parts of the store (store_merge_context.c); ctx is the
 * job. */
int pfs_merge_job_hidden(void *ctx, const struct pfs_version *v, pfs_lsn to, bool newest,
                         bool *hidden) PFS_MUST_USE;
/* Like pfs_merge_job_hidden(), for a rule with descendants: *unread is also true if no descendant
 * reads the version (store_prune.c). */
int pfs_merge_job_unread(void *ctx, const struct pfs_version *v, pfs_lsn to, bool newest,
                         bool *unread) PFS_MUST_USE;
int pfs_merge_job_extent(void *ctx, pfs_lsn from, uint64_t *ino, uint64_t *pages) PFS_MUST_USE;
int pfs_merge_job_below(void *ctx, const struct pfs_key *key, pfs_lsn lsn, void *page) PFS_MUST_USE;

#endif
