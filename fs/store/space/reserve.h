/* Keeps some disk space free from ordinary writes, so that operations that free space always work:
 * deleting and truncating files, deleting branches and snapshots, moving horizons, flushing, and
 * collecting history.
 *
 * Invariant: an ordinary write is accepted only while the disk has more free space than
 *
 *     the journal of all stores that isn't in layers yet, because a flush writes it again before
 *     the journal is deleted;
 *   + the reserve (pfs_reserve_bytes()): one journal segment for the records of operations that
 *     free space, one layer that a collection writes before it deletes an old one, manifests and
 *     the catalog.
 *
 * The file VOLUME/reserve protects up to 64 MiB of the reserve from other programs on the disk. An
 * operation that frees space takes from it if the disk is full. Losing the file only loses this
 * protection. Volumes that share a reserve have one file, .reserve, beside their directories. */
#ifndef PFS_FS_STORE_SPACE_RESERVE_H
#define PFS_FS_STORE_SPACE_RESERVE_H

#include <pthread.h>
#include <stdatomic.h>
#include <stdbool.h>

#include "base/io.h"
#include "base/workers.h"
#include "fs/store/space/disk_accounts.h"
#include "wal/lsn.h"

/* Registers a store whose unflushed journal counts against the free space. Embedded in the store,
 * which must call pfs_reserve_leave() before it is freed. */
struct pfs_reserve_store {
    struct pfs_reserve_store *next;
    const _Atomic pfs_lsn *head, *flushed;
    struct pfs_task *upkeep; /* scheduled when the free space shrinks; may be NULL */
    /* A follower first unlinks journal files and later closes them (store_stream.c); only then is
     * their space free. `removals` counts the rounds of unlinking, and `closed` the rounds whose
     * files have been closed. */
    atomic_uint removals, closed;
};

struct pfs_space_grants;

/* Shared by all stores of a volume, or of all volumes in one directory. */
struct pfs_reserve {
    struct pfs_io *parent; /* borrowed: the volumes' parent directory; NULL for a single volume */
    struct pfs_disk_accounts
        promised; /* journal that writers may add (fs/volume/space/space_grants.h) */
    struct pfs_disk_accounts copies; /* bytes of local layers that are also in object storage */
    pthread_mutex_t grantors_mu;
    struct pfs_space_grants *grantors; /* guarded by grantors_mu: the grants of the open volumes */

    pthread_mutex_t mu;
    struct pfs_reserve_store *stores; /* guarded by mu */
    _Atomic uint64_t available;       /* the last result of pfs_reserve_available() */
    atomic_bool scarce;               /* free space was low at the last measurement */
    /* Peak free space since the last pfs_reserve_nudge_stores(). */
    _Atomic uint64_t nudged_available;
    atomic_bool making;         /* a thread is creating the reserve file */
    unsigned merges;            /* guarded by mu: number of running merges */
    pthread_cond_t merges_over; /* with mu */
    /* Written under mu: writers need the space that merges take. */
    atomic_bool claimed;

    _Atomic uint64_t ballast_bytes;
    pthread_mutex_t recall_mu; /* guards the two fields below; held while `recall` runs */
    void (*recall)(void *ctx);
    void *recall_ctx;
};

/* Initialize a reserve without stores. Every store must call pfs_reserve_leave() before
 * pfs_reserve_destroy(). */
void pfs_reserve_init(struct pfs_reserve *r);
void pfs_reserve_destroy(struct pfs_reserve *r);

/* Start or stop counting a store's journal. Threads: any. */
void pfs_reserve_join(struct pfs_reserve *r, struct pfs_reserve_store *store);
void pfs_reserve_leave(struct pfs_reserve *r, struct pfs_reserve_store *store);
/* Have all stores check whether they should give up disk space or memory. Threads: any. */
void pfs_reserve_nudge_stores(struct pfs_reserve *r);
/* Whether a store has removed files whose space isn't free yet. Its upkeep task then frees it soon.
 * Threads: any. */
bool pfs_reserve_is_freeing(struct pfs_reserve *r);

/* The size of the reserve on a disk of this size, and the maximum size of a layer there, before
 * compression. */
uint64_t pfs_reserve_bytes(uint64_t total_bytes);
uint64_t pfs_reserve_layer_bytes(uint64_t total_bytes);
/* The headroom: the last part of the free space, which branches with copies of a database must
 * leave to production. */
uint64_t pfs_reserve_headroom_bytes(struct pfs_io *io);

/* How much space ordinary writes may still take. 0 if the longest record may not fit; UINT64_MAX if
 * it isn't known. Threads: any. */
uint64_t pfs_reserve_available(struct pfs_reserve *r, struct pfs_io *io);

/* Call these before and after a merge. A merge needs space temporarily, and frees more in the end.
 * While running, it checks whether writers have claimed that space, and if so stops at once without
 * a result. It calls pfs_reserve_merge_ends() only when all its temporary space is free again. */
void pfs_reserve_merge_begins(struct pfs_reserve *r);
void pfs_reserve_merge_ends(struct pfs_reserve *r);
/* Claim the merges' temporary space for writers: stop running merges, and wait until they have
 * stopped. Returns false if there were none. The caller holds no lock of a store. */
bool pfs_reserve_claim(struct pfs_reserve *r);
/* Like pfs_reserve_claim(), but don't wait for the merges to stop. */
bool pfs_reserve_stop_merges(struct pfs_reserve *r);

/* Ballast is disk space that is preallocated for the volume's writers while the kernel writes
 * Postgres's temporary files directly to the disk, where pagefs can't refuse the writes
 * (fs/tree/scratch_watch.h). Ballast counts as free space. The callback `recall` must stop these
 * files from growing, free the ballast, and then set its size to 0. NULL unregisters the
 * callback. */
void pfs_reserve_on_recall(struct pfs_reserve *r, void (*recall)(void *ctx), void *ctx);
void pfs_reserve_set_ballast(struct pfs_reserve *r, uint64_t bytes);
/* Recall the ballast for a caller that got PFS_ENOSPC. Returns whether it should try again, because
 * some thread has freed ballast since this thread's last call. */
bool pfs_reserve_recall(struct pfs_reserve *r);

/* Create or complete the reserve file, unless the disk has little free space. Returns whether it is
 * complete now. */
bool pfs_reserve_make(struct pfs_reserve *r, struct pfs_io *io);
/* Remove the reserve file, if there is one. */
void pfs_reserve_remove(struct pfs_reserve *r, struct pfs_io *io);
/* Shrink the reserve file by at most `needs` bytes, for a caller that got PFS_ENOSPC. No more is
 * released, because other programs may take free space. Returns false if the file is empty, or if
 * it and the free space together are less than `needs`. This thread's error message is preserved.
 * `r` may be NULL. */
bool pfs_reserve_release(struct pfs_reserve *r, struct pfs_io *io, uint64_t needs);
/* Bytes to release for a manifest, the catalog, or some records. */
#define PFS_RESERVE_STEP (UINT64_C(2) << 20)

#endif
