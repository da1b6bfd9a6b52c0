#include "apps/ha/renewal_jobs.h"

#include "apps/ha/trial_standby.h"
#include "base/json.h"
#include "fs/client/client.h"
#include "fs/node/mountpoint.h"
#include "pg/replica/pg_replica.h"
#include "pg/replica/renewal_due.h"
#include "pg/replica/succession.h"

/* --- tidying ---------------------------------------------------------------------------------- */

/* Succeeds if there is no such branch. id: only if it has this one; 0: any. */
static int delete_if_there(const struct pfs_agent_view *v, const char *name, uint32_t id)
{
    uint32_t found;
    int err = pfs_pg_branch_named(v->volume.s, name, &found);

    if (!err && (!id || found == id))
        err = pfs_client_ask_new(
            v->volume.s, json_pack("{s:s, s:s}", "op", "branch.delete", "name", name), NULL);
    return err == PFS_ENOENT ? 0 : err;
}

int pfs_ha_renewal_tidy(const struct pfs_agent_view *v, void *ctx)
{
    const struct pfs_ha_renewal_work *w = ctx;
    const int err = delete_if_there(v, pfs_ha_renewal_name(v->ha).s, 0);

    if (err || !w->replica || w->replica == pfs_client_branch_id(v->ha->dir.s))
        return err;
    return delete_if_there(v, pfs_ha_standby_name(v->ha).s, w->replica);
}

/* --- measuring -------------------------------------------------------------------------------- */

int pfs_ha_renewal_measure(const struct pfs_agent_view *v, void *ctx)
{
    struct pfs_ha_renewal_work *w = ctx;
    struct pfs_pg_replica_cost cost;
    const int err = pfs_pg_replica_cost_measure(v->volume.s, pfs_ha_standby_name(v->ha).s,
                                                v->ha->branch, &cost);

    w->reason = err ? NULL : pfs_pg_renewal_reason(&cost, v->ha->renew_after_ns);
    return err;
}

/* --- preparing -------------------------------------------------------------------------------- */

static int check_deletable(const struct pfs_agent_view *v)
{
    const struct pfs_path name = pfs_ha_standby_name(v->ha);
    const json_t *branch;
    json_t *reply;
    int err = pfs_client_ask_new(v->volume.s, json_pack("{s:s}", "op", "branch.list"), &reply);

    if (err)
        return err;
    branch = pfs_json_named(json_object_get(reply, "branches"), name.s);
    if (pfs_json_bool(branch, "protect") || json_array_size(json_object_get(branch, "children")) ||
        json_array_size(json_object_get(branch, "snapshots")))
        err = pfs_fail(PFS_EBUSY, "branch %s is protected, or has snapshots or children", name.s);
    json_decref(reply);
    return err;
}

/* The trial branch can't become the fresh standby: its readers would see time go back. */
static int rehearse(const struct pfs_agent_view *v)
{
    const struct pfs_path name = pfs_ha_renewal_name(v->ha);
    struct pfs_error why;
    int delete_err;
    int err = delete_if_there(v, name.s, 0);

    if (!err)
        err = pfs_client_ask_new(v->volume.s,
                                 json_pack("{s:s, s:s, s:s}", "op", "branch.create", "name", name.s,
                                           "from", v->ha->branch),
                                 NULL);
    if (err)
        return err;
    err = pfs_ha_trial_standby(v, name.s);
    why = pfs_err_save();
    delete_err = delete_if_there(v, name.s, 0);
    return err ? pfs_err_restore(err, &why) : delete_err;
}

int pfs_ha_renewal_prepare(const struct pfs_agent_view *v, void *ctx)
{
    struct pfs_ha_renewal_work *w = ctx;
    int err = check_deletable(v);

    if (!err)
        err = pfs_ha_permit_ask(v, &w->permit);
    if (!err) /* only now, so that it begins at the same checkpoint as the fresh standby */
        err = rehearse(v);
    if (!err) /* an editor may have left the configuration unsynced */
        err = pfs_pg_cluster_sync(&v->cluster);
    return err;
}

int pfs_ha_renewal_answer(const struct pfs_agent_view *v, void *ctx)
{
    const struct pfs_ha_renewal_work *w = ctx;

    return pfs_ha_permit_answer(v, &w->request);
}
