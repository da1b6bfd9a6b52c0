#include "fs/mount/newest_state.h"

#include "base/log.h"
#include "fs/mount/notify.h"

bool pfs_newest_state_is_shown(const struct pfs_mount *m)
{
    const struct pfs_mount_options *opt = m->node->opt;

    return m->node->served && opt->readonly && opt->branch && !opt->lsn && !opt->time;
}

int pfs_newest_state_find(struct pfs_mount *m, uint32_t *id)
{
    const struct pfs_catalog *c = pfs_volume_catalog(m->node->volume);
    const struct pfs_branch_ref *ref;
    uint32_t branch = 0, generation;
    struct pfs_store *store;
    uint64_t prev;
    pfs_lsn end;
    int err = pfs_catalog_get_branch(c, m->node->opt->branch, &ref);

    if (!err)
        branch = ref->id;
    pfs_volume_catalog_put(m->node->volume, c);
    if (!err)
        err = pfs_volume_head(m->node->volume, branch, true, &store, &end, &prev);
    if (err)
        return err;
    err = pfs_branches_view(m->node->volume, &(struct pfs_point){.branch = branch, .lsn = end},
                            (struct pfs_view_name){.kind = PFS_VIEW_ROOT}, id, &generation);
    pfs_volume_put(m->node->volume, store);
    return err;
}

static void refresh_root(void *mount, struct pfs_point *shown)
{
    struct pfs_mount *m = mount;
    uint32_t id;
    int err = pfs_newest_state_find(m, &id);

    if (!err && id == m->root)
        pfs_branches_forget(m->node->volume, id, 1);
    else if (!err)
        err = pfs_notifier_replace_root(m, id);
    if (!err)
        err = pfs_notifier_note_root(m);
    if (err && err != PFS_ECANCELED)
        pfs_log_warn("mount", "can't show what was written to branch %s: %s", m->node->opt->branch,
                     pfs_err_message());
    (void)pfs_branches_state(m->node->volume, m->root, &shown->branch, &shown->lsn);
}

void pfs_newest_state_begin(struct pfs_mount *m)
{
    if (!pfs_newest_state_is_shown(m))
        return;
    (void)!pfs_notifier_note_root(m); /* after a failure, the first poll tries again */
    pfs_served_volume_watch(m->node->served, refresh_root, m);
}

void pfs_newest_state_end(struct pfs_mount *m)
{
    if (!pfs_newest_state_is_shown(m))
        return;
    /* Otherwise it would wait for a pageserver that is away. */
    pfs_served_volume_stop_in(m->node->served, 0);
    pfs_served_volume_watch(m->node->served, NULL, NULL);
}
