/* A retention *rule* says what garbage collection of a branch must keep readable: everything in
 * (horizon, head], and the state at each pinned LSN (snapshots, forks of children, open readers) at
 * or below the horizon.
 *
 * A version v of a key, whose next newer version is w (infinity if v is the newest), is kept iff w
 * > horizon, or there is a pin p with v <= p < w.
 *
 * A deleted branch is only kept for the branches that were made from it, so nobody needs its head.
 * Its rule has a ceiling: versions after that are dropped, as if they had never been written. Marks
 * (marks.h) are exempt, since a search for a time begins at the head. */
#ifndef PFS_FS_STORE_MERGE_RETAIN_H
#define PFS_FS_STORE_MERGE_RETAIN_H

#include <stdbool.h>
#include <stddef.h>

#include "base/err.h"
#include "wal/key.h"
#include "wal/lsn.h"

struct pfs_descendants;

struct pfs_retain {
    pfs_lsn horizon; /* every LSN at or above this can be read */
    pfs_lsn ceiling; /* no LSN above this can be read; 0: there is no ceiling */
    pfs_lsn *pins;   /* ascending, without duplicates; heap */
    size_t n_pins;
    /* Set only while a deleted branch is pruned (store_prune.h). Borrowed; pfs_retain_copy() copies
     * only the pointer. */
    struct pfs_descendants *descendants;
};

/* Copy a rule. Ownership: the caller releases `to`. Errors: PFS_ENOMEM. */
int pfs_retain_copy(const struct pfs_retain *from, struct pfs_retain *to) PFS_MUST_USE;
void pfs_retain_release(struct pfs_retain *retain);

/* Add a pin in order, unless it exists. Errors: PFS_ENOMEM. */
int pfs_retain_pin(struct pfs_retain *retain, pfs_lsn lsn) PFS_MUST_USE;
bool pfs_retain_has_pin(const struct pfs_retain *retain, pfs_lsn lsn);

/* Whether `retain` keeps every state that `other` keeps. */
bool pfs_retain_includes(const struct pfs_retain *retain, const struct pfs_retain *other);

/* Whether a version that is the newest at each LSN in [from, to) must be kept. */
bool pfs_retain_needs(const struct pfs_retain *retain, pfs_lsn from, pfs_lsn to);

/* Whether a version of a key of this type, or a read of one, lies above a ceiling. */
static inline bool pfs_above_ceiling(pfs_lsn ceiling, uint8_t key_type, pfs_lsn lsn)
{
    return ceiling && lsn > ceiling && key_type != PFS_KEY_MARK;
}

#endif
