#include "apps/upgrade/rollback_replication.h"

#include <dirent.h>
#include <errno.h>
#include <stdlib.h>
#include <string.h>

#include "apps/upgrade/obstacles.h"
#include "base/human_text.h"
#include "base/json_fields.h"
#include "base/notice.h"
#include "pg/cluster/owner.h"
#include "pg/config/cluster_config.h"
#include "pg/policy/cluster_detach.h"
#include "pg/policy/subscriptions.h"
#include "pg/sandbox/sandbox.h"

/* --- slots ------------------------------------------------------------------------------------ */

static int is_slot(const struct dirent *entry)
{
    return !strchr(entry->d_name, '.');
}

/* Any other slot is where its consumer has left it at the upgrade, and can go on from there. */
static int drop_used_slots(const struct pfs_pg_cluster *upgraded, const struct pfs_pg_cluster *old)
{
    const struct pfs_path used = pfs_path("%s/pg_replslot", upgraded->data);
    const struct pfs_path dir = pfs_path("%s/pg_replslot", old->data);
    struct dirent **slots;
    const int n = scandir(used.s, &slots, is_slot, alphasort);
    bool has_dropped = false;
    int err = 0;

    if (n < 0)
        return pfs_fail_errno(errno, "%s", used.s);
    for (int i = 0; i < n; i++) {
        const char *name = slots[i]->d_name;
        bool exists = false;

        if (!err)
            err = pfs_check_exists(dir.s, name, &exists);
        if (!err && exists) {
            pfs_notice("dropping the replication slot %s", pfs_shown(name));
            err = pfs_pg_remove_tree_as_owner(old, pfs_path("%s/%s", dir.s, name).s);
            has_dropped = true;
        }
        free(slots[i]);
    }
    free(slots);
    if (!err && has_dropped)
        pfs_notice("warning: slots are dropped. " PFS_PG_REPUBLISH ".");
    return err;
}

/* --- subscriptions ---------------------------------------------------------------------------- */

/* Postgres runs with the user's settings: others could invalidate slots, or delete WAL that isn't
 * archived yet. */
static int disable_subscriptions(const struct pfs_pg_deployment *d, struct pfs_pg_cluster *old)
{
    static const struct pfs_pg_settings none;
    const struct pfs_pg_settings *given = d->is_debians ? &none : &d->given;
    unsigned kinds = 0;
    int err = pfs_pg_cluster_find_config(old, given, true);

    if (!err)
        err = pfs_pg_subscriptions_disable(old, given, &kinds);
    if (!err && kinds)
        pfs_notice("warning: any subscriptions%s are disabled now. " PFS_PG_RESUBSCRIBE ".",
                   kinds & PFS_PG_PGLOGICAL ? ", also pglogical's," : "");
    return err;
}

/* --- both ------------------------------------------------------------------------------------- */

/* The old cluster's links may have the path of the branch that is now the upgraded one. */
static int turn_links_inward(const struct pfs_pg_cluster *c)
{
    return pfs_pg_cluster_redirect_links(c, false);
}

int pfs_pg_rollback_stop_replication(const struct pfs_pg_deployment *d,
                                     const struct pfs_pg_cluster *programs,
                                     const struct pfs_pg_work_branch *w)
{
    struct pfs_pg_cluster old = w->cluster;
    int err = pfs_pg_sandbox_make(&old, w->root.s);

    PFS_SET_TEXT(old.bindir, programs->bindir);
    if (!err)
        err = pfs_pg_owner_run(&old, turn_links_inward);
    if (!err)
        err = drop_used_slots(&d->cluster, &old);
    if (!err)
        err = disable_subscriptions(d, &old);
    pfs_pg_sandbox_release(&old.sandbox);
    return err;
}
