/* Finds and removes the garbage in one store's layers: the versions that its retention rule
 * (retain.h) doesn't need. The volume decides when, and how hard to try
 * (fs/volume/space/reclaim.h).
 *
 * A *collection* rewrites one layer after the other, so it needs the space of only one layer. A
 * merge of all layers frees a little more, but needs space for all that stays.
 * Threads: any; one for each struct. The caller holds no lock of the store. */
#ifndef PFS_FS_STORE_MERGE_STORE_RECLAIM_H
#define PFS_FS_STORE_MERGE_STORE_RECLAIM_H

#include "fs/store/store.h"

/* The more urgently space is needed, the more is rewritten for each byte that is freed.
 *
 *     effort     begins if this part    rewrites layers with    reads
 *                is garbage             this part of garbage
 *     ROUTINE    1/3                    1/16                    local layers; samples of the others
 *     QUICK      1/16                   1/16                    samples of each layer
 *     THOROUGH   1/512                  1/128, or merges all    everything
 *     ALL        any                    1/16, or merges all     local layers; samples of the others
 */
enum pfs_effort { PFS_EFFORT_ROUTINE, PFS_EFFORT_QUICK, PFS_EFFORT_THOROUGH, PFS_EFFORT_ALL };

struct pfs_reclaim_order {
    enum pfs_effort effort;
    /* To prune a deleted branch: its rule, with descendants (store_prune.h). Borrowed. NULL: use
     * the store's own rule. */
    const struct pfs_retain *pruning;
    bool accepts_loss; /* a merge gives up damaged blocks whose versions are still needed */
    pfs_compact_progress *progress; /* or NULL */
    void *ctx;
};

/* The progress of a collection (store_gc_rewrite.c). */
struct pfs_collection {
    pfs_lsn to;           /* the end of the current run; PFS_LSN_MAX at first, 0 when it is done */
    struct pfs_key after; /* if `any`: the last key of that run's last processed layer */
    bool any, more;       /* more: that run has further layers */
    bool lacked;          /* there was no disk space to rewrite some layer */
    bool has_waited;      /* for uploads, since the last layer was written */
    /* Which layers are read only if a sample of them shows garbage. */
    enum { PFS_SAMPLE_NONE, PFS_SAMPLE_COLD, PFS_SAMPLE_ALL } samples;
    unsigned worth_part; /* rewrite a layer if this part is garbage; 0: PFS_REWRITE_WORTH */
    /* The collection has low priority while the layers are smaller than this. */
    uint64_t urgent_bytes;
    uint64_t freed_bytes;
    const struct pfs_retain *rule; /* borrowed; NULL: the store's */
};

/* What is known about a store's garbage from earlier calls with the same effort. Zeros at first. It
 * stays valid when the store is closed and opened again. */
struct pfs_garbage {
    uint64_t version;     /* identifies the rule and the layers at the last estimate */
    uint64_t found_bytes; /* by that estimate */
    /* The part of that garbage which a collection can't free, such as the bases of newer deltas. */
    uint64_t stuck_bytes;
    bool samples_missed; /* the last collection went by samples, and was in vain */
    uint64_t due_ns;     /* monotonic: no routine estimate is made before this */
    bool is_postponed;   /* the last estimate was skipped for that reason */
    struct pfs_collection collection;
};

/* Find out whether the garbage is worth this effort. That costs nothing unless the rule or the
 * layers have changed. Errors: those of reading layers. */
int pfs_store_find_garbage(struct pfs_store *store, const struct pfs_reclaim_order *order,
                           struct pfs_garbage *garbage, bool *is_worth) PFS_MUST_USE;

/* Remove the garbage, or continue an interrupted attempt. Waits for a running merge.
 * Errors: PFS_EAGAIN the disk is full of layers that belong in object storage: upload and evict
 * them, and call this again; PFS_ENOSPC some garbage remains, because there was no space to rewrite
 * its layer; PFS_ECORRUPT damage has prevented a merge, but the other layers were collected;
 * PFS_ECANCELED; PFS_EBUSY the store is being closed, or pruning was stopped; those of reading and
 * writing. No error loses data. */
int pfs_store_remove_garbage(struct pfs_store *store, const struct pfs_reclaim_order *order,
                             struct pfs_garbage *garbage) PFS_MUST_USE;

/* The size of the store's layers. */
uint64_t pfs_store_layer_total(struct pfs_store *store);
/* The same with the journal that isn't in layers yet; cheaper than pfs_store_own_bytes(). */
uint64_t pfs_store_size(struct pfs_store *store);
/* The end of the journal that is in layers. */
pfs_lsn pfs_store_flushed(const struct pfs_store *store);

#endif
