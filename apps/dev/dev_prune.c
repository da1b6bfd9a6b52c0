/* Plans `pagefs dev prune`. Say that main is checked out, the git branch fix was deleted, and both
 * were reset once:
 *
 *     branch                         prune     prune --history
 *     the import                     stays     loses its history
 *     main                           stays     loses its history and snapshots
 *     main before its reset          stays     deleted
 *     fix                            deleted   deleted
 *     fix before its reset           deleted   deleted
 *     demo, from `dev url demo`      stays     loses its history and snapshots */
#include "apps/dev/dev_prune.h"

#include <assert.h>

#include "base/array.h"

enum pfs_dev_kind pfs_dev_kind_of(const struct pfs_dev_usage *u)
{
    if (u->branch.purpose == PFS_FOR_KEPT)
        return PFS_DEV_KIND_KEPT;
    if (u->is_run)
        return PFS_DEV_KIND_RUN;
    switch (u->detached_in) {
    case PFS_DEV_THIS_WORKTREE:
        return u->is_current ? PFS_DEV_KIND_DETACHED : PFS_DEV_KIND_LEFT;
    case PFS_DEV_OTHER_WORKTREE: /* its HEAD is unknown here, so assume that it hasn't moved */
        return PFS_DEV_KIND_DETACHED;
    case PFS_DEV_REMOVED_WORKTREE:
        return PFS_DEV_KIND_LEFT;
    case PFS_DEV_NOT_DETACHED:
        break;
    }
    if (u->tie == PFS_DEV_ORPHANED)
        return PFS_DEV_KIND_ORPHANED;
    return u->tie == PFS_DEV_TIED ? PFS_DEV_KIND_BRANCH : PFS_DEV_KIND_NAMED;
}

/* Release 0.5 didn't record whether a name was a git branch's, so the mere lack of such a branch
 * isn't enough. */
bool pfs_dev_is_abandoned(const struct pfs_dev_usage *u)
{
    const enum pfs_dev_kind kind = pfs_dev_kind_of(u);

    return kind == PFS_DEV_KIND_ORPHANED || kind == PFS_DEV_KIND_LEFT;
}

static bool is_in_use(const struct pfs_dev_usage *u)
{
    if (u->is_current)
        return true;
    if (u->is_pinned) /* an application may have its URL */
        return true;
    /* No address starts a server on an earlier state, so the user is examining it. */
    return u->branch.purpose == PFS_FOR_KEPT && u->has_server;
}

static bool database_is_pruned(const struct pfs_dev_usage *all, size_t n, uint64_t line_id)
{
    for (size_t i = 0; i < n; i++)
        if (pfs_dev_is_database(&all[i].branch) && all[i].branch.line_id == line_id)
            return pfs_dev_is_abandoned(&all[i]) && !is_in_use(&all[i]);
    return false;
}

static bool is_unneeded(const struct pfs_dev_usage *all, size_t n, const struct pfs_dev_usage *u,
                        bool history)
{
    if (is_in_use(u))
        return false;
    if (u->is_retired) /* this prune may delete the last branch that depends on it */
        return true;
    if (u->branch.purpose == PFS_FOR_KEPT) /* an earlier state goes with its database */
        return history || database_is_pruned(all, n, u->branch.line_id);
    return pfs_dev_is_abandoned(u);
}

static enum pfs_dev_prune_action action_for(const struct pfs_dev_usage *all, size_t n,
                                            const struct pfs_dev_usage *u,
                                            struct pfs_dev_prune_options o)
{
    const bool goes = is_unneeded(all, n, u, o.history);

    if (!*u->branch.name) /* the volume deletes it by itself */
        return PFS_DEV_PRUNE_NOTHING;
    if (o.dry_run)
        return goes && !u->is_retired ? PFS_DEV_PRUNE_REPORT : PFS_DEV_PRUNE_NOTHING;
    if (goes)
        return u->is_retired ? PFS_DEV_PRUNE_DELETE_RETIRED : PFS_DEV_PRUNE_DELETE;
    /* The import keeps its snapshot, which after a failed load is the only complete import. */
    if (o.history && pfs_dev_is_database(&u->branch))
        return PFS_DEV_PRUNE_SNAPSHOTS;
    return PFS_DEV_PRUNE_NOTHING;
}

int pfs_dev_prune_plan(const struct pfs_dev_usage *all, size_t n, struct pfs_dev_prune_options o,
                       struct pfs_dev_prune_plan *plan)
{
    int err;

    *plan = (struct pfs_dev_prune_plan){.drops_history = o.history && !o.dry_run};
    err = pfs_array_grow(&plan->steps, 0, n, sizeof(*plan->steps));
    /* Children go first, so that their parents can be deleted rather than retired. */
    for (size_t i = n; !err && i-- > 0;) {
        const enum pfs_dev_prune_action action = action_for(all, n, &all[i], o);

        if (action == PFS_DEV_PRUNE_NOTHING)
            continue;
        assert(!o.dry_run || action == PFS_DEV_PRUNE_REPORT);
        plan->steps[plan->n_steps++] = (struct pfs_dev_prune_step){action, all[i].branch.name};
    }
    return err;
}
