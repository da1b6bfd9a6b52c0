/* Replaces a cluster's replicas after a major upgrade. No standby can replay a major upgrade, but a
 * new replica costs nothing. The old replicas serve queries until they are replaced. The agents of
 * `pagefs ha` replace their own replicas. */
#include <string.h>

#include "apps/ha/renewal_permit.h"
#include "apps/upgrade/deployment.h"
#include "base/array.h"
#include "base/beneath.h"
#include "base/clock.h"
#include "base/human_text.h"
#include "base/json.h"
#include "base/notice.h"
#include "fs/client/client.h"
#include "pg/copy/replica_renewal.h"
#include "pg/instance/branch_start.h"
#include "pg/instance/renewal_watch.h"
#include "pg/instance/systemd_unit.h"

#define STOP_S 300

/* --- finding them ----------------------------------------------------------------------------- */

static int add_if_running(struct pfs_pg_deployment *d, const char *name)
{
    struct pfs_pg_local_replica *replica;
    struct pfs_pg_server server;
    struct pfs_path root;
    int err = pfs_pg_place_root(&d->place, name, &root);

    if (err)
        return err;
    err = pfs_pg_server_inspect(pfs_path("%s%s", root.s, d->pgdata.s).s, &server);
    if (!server.pid)
        return err;
    err = pfs_array_grow(&d->replicas, d->n_replicas, 1, sizeof(*d->replicas));
    if (err)
        return err;
    replica = &d->replicas[d->n_replicas++];
    replica->branch = pfs_path("%s", name);
    err = pfs_pg_outage_note(&server, &replica->server);
    pfs_pg_unit_find(&replica->server, false);
    if (!err)
        err = pfs_pg_sql_once(&d->cluster, &server, "show primary_conninfo", replica->conninfo.s,
                              sizeof(replica->conninfo.s));
    return err ? pfs_context(err, "the replica %s", name) : 0;
}

/* In the midst of its renewal, a host has no standby by which it could be found. */
static int find_standbys(struct pfs_pg_deployment *d)
{
    int err = pfs_pg_deployment_connect(d, &d->suspension);

    if (err)
        return pfs_context(err, "logging in to the primary (see PGUSER and PGPASSWORD)");
    err = pfs_ha_permits_suspend(d->suspension);
    if (!err)
        err = pfs_pg_place_refresh(&d->place);
    return err ? err : pfs_ha_standbys_find(&d->place, d->branch, d->pgdata.s, &d->standbys);
}

/* In the midst of its renewal, a replica has no server. */
static int find_local_replicas(struct pfs_pg_deployment *d)
{
    int hold, err = pfs_pg_replica_renewals_hold(&d->place, &hold);
    const json_t *all = json_object_get(d->place.list, "branches"), *branch;

    for (size_t i = 0; !err && (branch = json_array_get(all, i)); i++)
        if (pfs_pg_deployment_is_replica(d, branch))
            err = add_if_running(d, pfs_json_string(branch, "name"));
    pfs_close_quietly(hold);
    return err;
}

int pfs_pg_deployment_find_replicas(struct pfs_pg_deployment *d)
{
    if (d->has_agent)
        return find_standbys(d);
    return d->server.pid ? find_local_replicas(d) : 0;
}

bool pfs_pg_deployment_is_replica(const struct pfs_pg_deployment *d, const json_t *branch)
{
    const char *name = pfs_json_string(branch, "name");

    return *name && pfs_json_bool(branch, "standby") &&
           strcmp(pfs_json_string(branch, "upstream"), d->branch) == 0 &&
           !(d->has_agent && pfs_ha_is_agents_branch(d->branch, name));
}

bool pfs_pg_deployment_renews(const struct pfs_pg_deployment *d, const char *name)
{
    for (size_t i = 0; i < d->n_replicas; i++)
        if (strcmp(d->replicas[i].branch.s, name) == 0)
            return true;
    for (unsigned i = 0; i < d->standbys.n; i++)
        if (strcmp(d->standbys.all[i].node, name) == 0)
            return true;
    return d->has_agent && pfs_ha_permit_is_request(name);
}

/* --- replacing them --------------------------------------------------------------------------- */

/* One that has snapshots or children stays, under another name. */
static int remove_branch(struct pfs_pg_place *p, const char *name)
{
    const struct pfs_path aside = pfs_path("%s-%s", name, pfs_time_for_name(pfs_wall_ns()).s);
    int err = pfs_client_ask_new(
        p->volume, json_pack("{s:s, s:s}", "op", "branch.delete", "name", name), NULL);

    if (!err)
        return 0;
    pfs_notice("The old replica is kept as branch %s: %s", aside.s, pfs_err_message());
    err = pfs_pg_place_set_purpose(p, name, PFS_FOR_KEPT);
    if (err)
        return err;
    return pfs_client_ask_new(
        p->volume, json_pack("{s:s, s:s, s:s}", "op", "branch.rename", "name", name, "to", aside.s),
        NULL);
}

static int hand_to_unit(const char *unit, struct pfs_pg_started *started)
{
    const int err = pfs_pg_server_stop(started->server.pid, SIGINT, STOP_S);

    return err ? err : pfs_pg_unit_start(unit, started->cluster.data, &started->server);
}

static int renew(struct pfs_pg_deployment *d, const struct pfs_pg_local_replica *replica,
                 const struct pfs_pg_cluster *programs)
{
    const struct pfs_pg_outage *old = &replica->server;
    const char *name = replica->branch.s;
    struct pfs_pg_renewal_options renewal;
    struct pfs_pg_cluster cluster;
    struct pfs_pg_options o = {.pgdata = d->pgdata.s,
                               .bindir = programs->bindir,
                               .primary = replica->conninfo.s,
                               .renewal = &renewal,
                               .port = old->port};
    struct pfs_pg_started started;
    struct pfs_pg_server server;
    int err = *old->unit ? pfs_pg_unit_stop(old->unit) : 0;

    pfs_notice("replacing the replica %s", name);
    pfs_pg_server_inspect(old->data.s, &server);
    if (!err)
        err = pfs_pg_server_end(server.pid, SIGINT, STOP_S);
    if (!err)
        err = pfs_pg_cluster_find(old->data.s, "/", &cluster);
    if (!err)
        err = pfs_pg_renewal_options_read(&cluster, &renewal);
    if (!err)
        err = remove_branch(&d->place, name);
    if (!err)
        err = pfs_pg_outage_given(old, &o.settings);
    if (!err)
        err = pfs_pg_branch_start_replica(&d->place, d->branch, name, &o, &started);
    if (!err && *old->unit)
        err = hand_to_unit(old->unit, &started);
    pfs_pg_settings_release(&o.settings);
    return err ? pfs_context(err, "make the replica %s anew with `pagefs pg replica`", name) : 0;
}

static int await_standby(const struct pfs_pg_deployment *d, const struct pfs_ha_standby *standby)
{
    struct pfs_pg_session *primary;
    int err = pfs_pg_deployment_connect(d, &primary);

    if (!err)
        err = pfs_ha_standby_await_new(&d->place, primary, standby);
    pfs_pg_sql_close(&primary);
    return err;
}

static bool succeeds(int err)
{
    if (err)
        pfs_notice("%s", pfs_err_message());
    return !err;
}

/* One that fails doesn't hold up the others. */
int pfs_pg_deployment_renew_replicas(struct pfs_pg_deployment *d,
                                     const struct pfs_pg_cluster *programs)
{
    bool has_all = true;

    for (size_t i = 0; i < d->n_replicas; i++)
        has_all &= succeeds(renew(d, &d->replicas[i], programs));
    for (unsigned i = 0; i < d->standbys.n; i++)
        has_all &= succeeds(await_standby(d, &d->standbys.all[i]));
    return has_all ? 0 : pfs_fail(PFS_EIO, "not all standbys are back; see above");
}
