#include "tests/lib/reclaiming.h"

#include "fs/store/store_impl.h"
#include "fs/volume/retention/volume_prune.h"
#include "fs/volume/space/reclaim_round.h"
#include "fs/volume/volume_impl.h"

int collect_in_place(struct pfs_store *store)
{
    (void)pfs_store_drop_spares(store);
    return pfs_store_collect(store, &(struct pfs_collection){.to = PFS_LSN_MAX});
}

int merge_with_loss(struct pfs_store *store, pfs_compact_progress *cb, void *ctx)
{
    const struct pfs_reclaim_order order = {
        .effort = PFS_EFFORT_ALL, .accepts_loss = true, .progress = cb, .ctx = ctx};

    return pfs_store_remove_garbage(store, &order, &(struct pfs_garbage){0});
}

int merge_without_loss(struct pfs_store *store)
{
    const struct pfs_reclaim_order order = {.effort = PFS_EFFORT_ALL};

    return pfs_store_remove_garbage(store, &order, &(struct pfs_garbage){0});
}

static bool always(void *garbage, struct pfs_branch_entry *entry)
{
    (void)garbage, (void)entry;
    return true;
}

static int find_unread(void *garbage, struct pfs_branch_entry *entry, const struct pfs_retain *rule,
                       bool *is_worth)
{
    const struct pfs_reclaim_order order = {.effort = PFS_EFFORT_ALL, .pruning = rule};

    return pfs_store_find_garbage(entry->store, &order, garbage, is_worth);
}

static int remove_unread(void *garbage, struct pfs_branch_entry *entry,
                         const struct pfs_retain *rule)
{
    const struct pfs_reclaim_order order = {.effort = PFS_EFFORT_ALL, .pruning = rule};

    return pfs_store_remove_garbage(entry->store, &order, garbage);
}

int prune_fully(struct pfs_volume *vol, uint32_t id)
{
    struct pfs_garbage garbage = {0};
    const struct pfs_pruning how = {.opens = true,
                                    .may_gain = always,
                                    .estimate = find_unread,
                                    .remove = remove_unread,
                                    .ctx = &garbage};

    return pfs_volume_prune(vol, id, &how);
}

int reclaim_routinely(struct pfs_volume *vol)
{
    pthread_mutex_lock(&vol->mu);
    for (struct pfs_branch_entry *e = NULL; (e = pfs_entry_next(vol, e)) != NULL;)
        e->garbage[PFS_EFFORT_ROUTINE][0].due_ns = e->garbage[PFS_EFFORT_ROUTINE][1].due_ns = 0;
    pthread_mutex_unlock(&vol->mu);
    return pfs_round_run(&(struct pfs_round){.vol = vol, .effort = PFS_EFFORT_ROUTINE});
}
