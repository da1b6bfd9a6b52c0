/* Pruning removes the pages of a deleted branch that none of its descendants can read any more.
 *
 * A deleted branch keeps the state at each fork. Once the children's history has moved past a fork,
 * nobody can ask for that state itself, and the fork is *closed*. A page there is then needed only
 * while a read in a descendant still reaches it:
 *
 *     deleted branch     child, up to its oldest state     the deleted branch's page
 *     page 1             nothing                           stays
 *     page 2             a delta                           stays, as the delta's base
 *     page 3             a whole page, or a copy of it     goes
 *     page 4             truncates or deletes the file     goes
 *
 * It is enough to check the oldest state of each descendant: if that state doesn't read a page, no
 * later state does, and no merge changes this. A descendant that was deleted too is treated in the
 * same way, through its own forks. Keys other than pages are small, and all of them stay.
 *
 * A descendant may have a *copy* of its ancestors' data (store_inherit.c). A copy makes the
 * originals unneeded only if no read can bypass that copy. A branch that has copied its parent
 * bypasses what the parent copies later. So copies are ignored while a descendant is creating a
 * copy, or has a child that isn't checked itself.
 *
 * Whether a page is needed depends on the descendants' layers, and not only on their history, since
 * a merge may have made a delta whole. So an older copy of a descendant must never be used with a
 * pruned store:
 *
 * 1. Before a store is pruned, each descendant's manifest gets a new *stamp*, and its parent's
 *    manifest records that stamp with the closed fork. A branch with an older stamp isn't opened.
 * 2. No pruned layer is installed if the descendants' layers have changed since they were stamped.
 * 3. A read that has begun before a pruned layer was installed is repeated.
 *
 * fs/volume/retention/volume_prune.c finds the descendants, uploads them in the right order, and
 * then has the pages removed (store_reclaim.h).
 * Threads: any, but only one at a time prunes or stamps the stores of a volume. */
#ifndef PFS_FS_STORE_MERGE_STORE_PRUNE_H
#define PFS_FS_STORE_MERGE_STORE_PRUNE_H

#include "fs/store/manifest.h"
#include "fs/store/merge/retain.h"
#include "fs/store/store.h"

/* A descendant of the pruned store, which reads from it through a closed fork. */
struct pfs_descendant {
    struct pfs_store *store; /* borrowed */
    pfs_lsn fork;            /* the LSN of that fork in the pruned store */
    /* The descendant's oldest retained state; 0: it is only read through its closed forks. */
    pfs_lsn oldest;
    uint64_t layout; /* pfs_store_layout() when it was stamped */

    /* Private: the last inode that was looked up at `oldest`. Zeros at first. */
    uint64_t ino;
    enum { PFS_INODE_UNKNOWN, PFS_INODE_DELETED, PFS_INODE_EXISTS } inode;
    void *live;
};

/* Part of a retention rule (retain.h). A pin at the fork of any of these descendants keeps only the
 * pages that they read. All other pins keep their whole state. */
struct pfs_descendants {
    struct pfs_descendant *at;
    unsigned n;
    const atomic_bool *stop; /* if this becomes true, the work fails with PFS_EBUSY */
    bool ignores_copies; /* don't rely on copies; must be decided after the stores were stamped */
};
/* Whether the store has begun to copy from its ancestors, or was asked to. */
bool pfs_store_is_copying(struct pfs_store *store);
/* Free what the lookups have allocated. The stores must still be open. */
void pfs_descendants_release(struct pfs_descendants *descendants);

/* --- closed forks ----------------------------------------------------------------------------- */

/* Close a fork in memory. It may replace a closed fork at which `rule`, the store's current rule,
 * has no pin; `rule` may be NULL. Never waits for the disk. Errors: PFS_ENOSPC there are too
 * many. */
int pfs_store_close_fork(struct pfs_store *store, pfs_lsn fork,
                         const struct pfs_retain *rule) PFS_MUST_USE;
bool pfs_store_has_closed_forks(const struct pfs_store *store);
/* False if the state at lsn is a closed fork, of this store or of the ancestor that wrote it. */
bool pfs_store_is_complete(const struct pfs_store *store, pfs_lsn lsn);

/* The closed forks that the manifest records, one per child and at most PFS_CLOSED_FORKS_MAX. */
struct pfs_closed_forks pfs_store_recorded_forks(struct pfs_store *store);
/* Record in the manifest that the history of these children has moved past their forks, with each
 * child's stamp. `forks` replaces the earlier list. All children at a fork are recorded in one
 * step, so any other child at that fork was deleted. Durable on return.
 * Errors: those of writing the manifest. */
int pfs_store_record_forks(struct pfs_store *store,
                           const struct pfs_closed_forks *forks) PFS_MUST_USE;

/* A hash of the layers that a read at `oldest` may search. For a deleted branch, a hash of all its
 * layers. */
uint64_t pfs_store_layout(struct pfs_store *store, pfs_lsn oldest);
/* Increment the manifest's stamp, unless the last stamp was for the same state and layers. `oldest`
 * must be flushed, and not above the horizon. Durable on return. Errors: those of writing the
 * manifest. */
int pfs_store_stamp(struct pfs_store *store, pfs_lsn oldest, uint64_t *stamp_out,
                    uint64_t *layout_out) PFS_MUST_USE;

/* --- freeing space ---------------------------------------------------------------------------- */

/* Whether the store itself may have pages, so that there can be something to prune. */
bool pfs_store_has_pages(struct pfs_store *store);

/* Flush a deleted branch, and free the disk space of its journal: now, or as soon as
 * pfs_store_hold_journal() no longer retains it. */
int pfs_store_shed_journal(struct pfs_store *store) PFS_MUST_USE;
/* Have the upkeep do that for any branch that has written `least_bytes` since the last time. The
 * next write cancels the request. */
void pfs_store_shed_journal_soon(struct pfs_store *store, uint64_t least_bytes);
/* Free that space if nothing needs the journal any more. Returns true if this call has done so, or
 * if the flush is still to come. */
bool pfs_store_shrink_journal(struct pfs_store *store);

#endif
