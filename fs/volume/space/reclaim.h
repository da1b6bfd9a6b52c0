/* Reclaims space, for whoever needs it. Each *need* is served by the same *rounds* over the
 * branches (reclaim_round.h), with more effort the more urgent it is:
 *
 *     need                               rounds
 *     none: the routine                  ROUTINE, in open branches
 *     the disk or a quota is filling     QUICK, in open branches
 *     it is *short* (shortage.h), or a   QUICK and THOROUGH, also in closed branches; then the same
 *     writer waits                       after giving up the oldest history (history_trim.h)
 *     `pagefs gc`                        ALL, in the caller's thread (volume_gc.c)
 *
 * One task for each volume makes an *attempt* for the most urgent need, and interrupts it for a
 * more urgent one. If the volume is in object storage or served, uploads free its disk instead
 * (upload_space.h).
 *
 * Invariants
 * 1. A writer is refused only after an attempt that began after its own failure has freed next to
 *    nothing, or shortly after such an attempt if neither its branch nor the catalog has changed.
 * 2. History is given up only after all garbage that can be found was removed, and production's
 *    only after that of the copies.
 *
 * Threads: any. */
#ifndef PFS_FS_VOLUME_SPACE_RECLAIM_H
#define PFS_FS_VOLUME_SPACE_RECLAIM_H

#include <stdbool.h>
#include <stdint.h>

#include "base/err.h"

struct pfs_volume;

/* A write to a branch didn't fit on the disk: have space freed. Returns true if the writer should
 * pause and try again. After false it tries one last time. *ticket is 0 at the first call for a
 * write, and links the calls. Never waits. */
bool pfs_reclaim_may_help(struct pfs_volume *vol, uint32_t branch, uint64_t *ticket);

/* --- private to fs/volume --------------------------------------------------------------------- */

/* The state of a need. Attempts are numbered from 1. Guarded by the volume's mu. */
struct pfs_need {
    uint64_t begun, ended; /* the last attempt that has begun, and the last that was completed */
    uint64_t awaited;      /* writers wait until this attempt has ended */
    uint64_t helped;       /* the last attempt that has freed space */
    bool is_pending;       /* an attempt is wanted, although no writer waits */
    uint64_t due_ns;       /* monotonic: but not before this; until then, its result stands */
    uint64_t blocked_ns;   /* monotonic: since when readers keep what could be freed; 0: none do */
    bool polls;            /* the writers wait for those readers, and attempts are repeated */
    uint32_t branch;       /* of the writer that has asked last, */
    uint64_t state;        /* and a hash of its head and of the catalog's generation */
    bool is_reported;      /* as a problem */
};

/* The needs of the whole volume. Each branch's entry has one more, for its own quota. */
enum pfs_need_kind {
    PFS_NEED_DISK,
    PFS_NEED_DISK_FOR_COPY,
    PFS_NEED_VOLUME_QUOTA,
    PFS_NEED_ROUTINE,
    PFS_NEED_BRANCH_QUOTA
};

enum pfs_urgency {
    PFS_URGENCY_NONE,
    PFS_URGENCY_ROUTINE,
    PFS_URGENCY_FILLING,
    PFS_URGENCY_COPY, /* a copy's writer waits */
    PFS_URGENCY_PRODUCTION
};

/* Ask for an attempt, for which no writer waits. `branch` is only for PFS_NEED_BRANCH_QUOTA. */
void pfs_reclaim_soon(struct pfs_volume *vol, enum pfs_need_kind kind, uint32_t branch);
/* Like pfs_reclaim_may_help(), for the writers of an open branch that is over one of the two kinds
 * of quota. Returns false once an attempt has ended that began after the first call. */
bool pfs_reclaim_is_under_way(struct pfs_volume *vol, enum pfs_need_kind kind, uint32_t branch,
                              uint64_t *ticket);
/* A store's callback lacks_space(), for writers that can't wait. */
void pfs_reclaim_for_store(void *volume, uint32_t branch);

/* Start and stop the task. */
int pfs_reclaim_start(struct pfs_volume *vol) PFS_MUST_USE;
void pfs_reclaim_stop(struct pfs_volume *vol);

#endif
