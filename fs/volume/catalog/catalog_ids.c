/* Gives out the ids of branches, by the rules in wal/branch_id.h. */
#include <assert.h>
#include <sys/param.h>

#include "fs/volume/catalog/catalog_impl.h"

_Static_assert((uint64_t)(PFS_BRANCH_ID_MAX / 16 * 15 - PFS_WIDE_ID_MIN) / PFS_BRANCH_SLOTS *
                       (PFS_BRANCH_SLOTS - 1 - PFS_BRANCHES_MAX) >
                   10000 * 36525,
               "users can create 10,000 branches a day for a century");

bool pfs_catalog_has_wide_ids(const struct pfs_catalog *c)
{
    return c->next_id > PFS_BRANCH_SLOTS;
}

/* Set a bit for each slot that is taken. Returns the id of a branch whose slot was, or 0. */
static uint32_t mark_slots(const struct pfs_catalog *c, unsigned char *taken)
{
    setbit(taken, 0); /* by the volume's own journal */
    for (unsigned i = 0; i < c->n_branches; i++) {
        const uint32_t slot = pfs_branch_slot(c->branches[i].id);

        if (isset(taken, slot))
            return c->branches[i].id;
        setbit(taken, slot);
    }
    return 0;
}

int pfs_catalog_check_slots(const struct pfs_catalog *c)
{
    unsigned char taken[PFS_BRANCH_SLOTS / NBBY] = {0};
    const uint32_t id = mark_slots(c, taken);

    return id ? pfs_fail(PFS_ECORRUPT, "branch id %u has the slot of another", id) : 0;
}

static uint32_t next_wide_id(const struct pfs_catalog *c)
{
    unsigned char taken[PFS_BRANCH_SLOTS / NBBY] = {0};
    const uint32_t shared = mark_slots(c, taken);
    uint32_t id = pfs_id_skip_views(c->next_id);

    assert(!shared);
    while (isset(taken, pfs_branch_slot(id)))
        id++;
    return id;
}

int pfs_catalog_take_id(struct pfs_catalog *c, uint32_t *out)
{
    const uint32_t id = c->next_id < PFS_BRANCH_SLOTS ? c->next_id : next_wide_id(c);

    if (id > PFS_BRANCH_ID_MAX)
        return pfs_fail(PFS_ENOSPC, "all branch ids are used up: copy the files to a new volume");
    c->next_id = id + 1;
    *out = id;
    return 0;
}
