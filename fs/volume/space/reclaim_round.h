/* A *round* frees space in a volume's branches (reclaim.h). For each branch, it
 *
 * 1. moves the horizon;
 * 2. flushes the journal, since only layers are collected;
 * 3. removes the garbage from the layers, if that is worth the effort. If the volume is in object
 *    storage, new layers are uploaded and evicted whenever the disk needs that.
 *
 * Then it prunes the deleted branches, whose descendants' horizons have moved by now.
 * Private to fs/volume. Threads: any; the caller holds no lock. Only the volume's task uses another
 * effort than PFS_EFFORT_ALL. */
#ifndef PFS_FS_VOLUME_SPACE_RECLAIM_ROUND_H
#define PFS_FS_VOLUME_SPACE_RECLAIM_ROUND_H

#include "fs/store/merge/store_reclaim.h"
#include "fs/volume/retention/retention.h"

enum pfs_round_mode {
    PFS_ROUND_FREES,
    /* The others change nothing, and estimate what would be freed. */
    PFS_ROUND_DRY_RUN, /* fails if damage would prevent it */
    PFS_ROUND_SURVEY,  /* likewise, but downloads as little as it can */
    PFS_ROUND_SAMPLE,  /* from few samples for all branches together; needs `layer_bytes` */
};

struct pfs_round {
    struct pfs_volume *vol;
    enum pfs_round_mode mode;
    enum pfs_effort effort;
    uint32_t branch;   /* only this one, and the deleted branches that it is based on; 0: all */
    bool opens;        /* include closed branches */
    bool flushes;      /* do step 2 */
    bool accepts_loss; /* of damaged blocks */
    const struct pfs_short_window *shorter; /* or NULL */
    pfs_gc_cb *cb;                          /* gets each branch's result at the end; or NULL */
    void *ctx;

    /* Results. All but layer_bytes add up over several rounds. */
    uint64_t freed_bytes;
    uint64_t layer_bytes; /* of the branches, before the last round */
    bool awaits_readers;  /* more can be freed once readers have moved on */
    uint64_t retry_ns;    /* monotonic: when work that was postponed is due; 0: there is none */
};

/* Make a round. After an error in one branch it continues with the others, and returns the first
 * error. Errors: PFS_ECANCELED; those of opening a branch, and of pfs_store_remove_garbage(). */
int pfs_round_run(struct pfs_round *round) PFS_MUST_USE;

#endif
