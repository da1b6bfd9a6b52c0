/* The ids of a volume's branches. They only grow, and none is used twice.
 *
 *   from     below      meaning
 *   -------  ---------  ---------------------------------------------------------------------
 *   0        1          the volume's own journal
 *   1        1 << 18    branches
 *   1 << 18  1 << 20    no branch: a mount gives these numbers to views
 *                       (fs/volume/branch/branches.h)
 *   1 << 20  511 << 20  branches with *wide* ids, which pagefs 0.4 and older refuse
 *
 * Tables with an entry for each branch are indexed by the branch's *slot*, its id modulo
 * PFS_BRANCH_SLOTS, so they don't grow with the age of the volume. Invariant: branches that exist
 * at the same time have different slots, because an id whose slot is taken is skipped. So if two
 * ids map to the same slot, the smaller one is that of a deleted branch. At most a quarter of the
 * slots is taken, which leaves 400 million ids. */
#ifndef PFS_WAL_BRANCH_ID_H
#define PFS_WAL_BRANCH_ID_H

#include <stdbool.h>
#include <stdint.h>

#define PFS_BRANCH_SLOTS  (1u << 18)
#define PFS_VIEW_ID_MIN   PFS_BRANCH_SLOTS
#define PFS_VIEW_ID_MAX   (PFS_WIDE_ID_MIN - 1)
#define PFS_WIDE_ID_MIN   (1u << 20)
#define PFS_BRANCH_ID_MAX (511 * PFS_WIDE_ID_MIN - 1)

static inline uint32_t pfs_branch_slot(uint32_t id)
{
    return id % PFS_BRANCH_SLOTS;
}

static inline bool pfs_id_is_view(uint32_t id)
{
    return id >= PFS_VIEW_ID_MIN && id <= PFS_VIEW_ID_MAX;
}

/* The first number from `id` on that isn't a view's. */
static inline uint32_t pfs_id_skip_views(uint32_t id)
{
    return pfs_id_is_view(id) ? PFS_WIDE_ID_MIN : id;
}

#endif
