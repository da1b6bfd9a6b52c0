/* Replaces a cluster's replicas after a major upgrade. No standby can replay a major upgrade, but a
 * new replica costs nothing. The old replicas serve queries until they are replaced. The agents of
 * `pagefs ha` and gateways replace their own replicas. */
#include <string.h>

#include "apps/cli/managers.h"
#include "apps/ha/renewal_permit.h"
#include "apps/upgrade/deployment.h"
#include "base/beneath.h"
#include "base/json.h"
#include "base/json_fields.h"
#include "base/notice.h"
#include "pg/copy/replica_renewal.h"
#include "pg/instance/systemd_unit.h"
#include "pg/replica/pg_replica.h"

#define STOP_S 300

/* --- finding them ----------------------------------------------------------------------------- */

static struct pfs_path unit_of(const struct pfs_pg_server *server)
{
    struct pfs_pg_outage running = {.pid = server->pid};

    pfs_pg_unit_find(&running, false);
    return pfs_path("%s", running.unit);
}

/* A branch that expires needs no care: a renewal has left it, or a gateway is just making it. */
static void add_replica(struct pfs_pg_deployment *d, const json_t *branch)
{
    const char *name = pfs_json_string(branch, "name");
    struct pfs_pg_replica r;
    const bool is_known = pfs_pg_replica_find(&d->place, name, d->pgdata.s, &r) == 0;

    if (is_known && strcmp(r.record.owner, PFS_PG_BY_GATEWAY) == 0)
        json_object_set_new(d->gateways, name, pfs_json_text(r.record.bindir.s));
    else if (is_known && strcmp(r.record.owner, PFS_PG_BY_USER) == 0 && r.server.pid &&
             d->server.pid && !d->has_agent)
        json_object_set_new(d->replicas, name, pfs_json_text(unit_of(&r.server).s));
    else if (!pfs_json_uint(branch, "expires_ns"))
        json_object_set_new(d->left_behind, name, json_null());
    pfs_pg_settings_release(&r.record.settings);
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

static bool is_replica(const struct pfs_pg_deployment *d, const json_t *branch)
{
    const char *name = pfs_json_string(branch, "name");

    return *name && pfs_json_bool(branch, "standby") &&
           strcmp(pfs_json_string(branch, "upstream"), d->branch) == 0 &&
           !(d->has_agent && pfs_ha_is_agents_branch(d->branch, name));
}

/* In the midst of its renewal, a user's replica has no server. */
int pfs_pg_deployment_find_replicas(struct pfs_pg_deployment *d)
{
    int hold = -1;
    const int err =
        d->has_agent ? find_standbys(d) : pfs_pg_replica_renewals_hold(&d->place, &hold);
    const json_t *all = json_object_get(d->place.list, "branches"), *branch;

    d->replicas = json_object();
    d->gateways = json_object();
    d->left_behind = json_object();
    for (size_t i = 0; !err && (branch = json_array_get(all, i)); i++)
        if (is_replica(d, branch))
            add_replica(d, branch);
    pfs_close_quietly(hold);
    return err;
}

/* This asks only about the settings, so it needs no cluster of that version. */
static int check_settings(const struct pfs_pg_cluster *programs, const struct pfs_pg_replica *r)
{
    struct pfs_pg_cluster c = *programs;
    struct pfs_pg_settings settings = {0};
    int err = pfs_pg_settings_append(&settings, &r->record.settings);

    PFS_SET_TEXT(c.data, "/");
    PFS_SET_TEXT(c.config, "/dev/null");
    if (!err)
        err = pfs_pg_settings_add(&settings, "config_file=%s", c.config);
    if (!err && pfs_pg_outage_check_config(&c, &settings))
        err = pfs_fail(PFS_EINVAL,
                       "Postgres %s refuses a --set value of the replica %s, as shown above: "
                       "stop the replica, and start it with the other values",
                       c.version, r->name.s);
    pfs_pg_settings_release(&settings);
    return err;
}

int pfs_pg_deployment_check_replicas(const struct pfs_pg_deployment *d,
                                     const struct pfs_pg_cluster *programs)
{
    const char *name;
    json_t *unit;

    json_object_foreach(d->replicas, name, unit) {
        struct pfs_pg_replica r;
        int err = pfs_pg_replica_find(&d->place, name, d->pgdata.s, &r);

        if (!err)
            err = check_settings(programs, &r);
        pfs_pg_settings_release(&r.record.settings);
        if (err)
            return err;
    }
    return 0;
}

bool pfs_pg_deployment_renews(const struct pfs_pg_deployment *d, const char *name)
{
    if (json_object_get(d->replicas, name) || strcmp(name, PFS_PG_GATEWAY_STANDBY) == 0)
        return true;
    for (unsigned i = 0; i < d->standbys.n; i++)
        if (strcmp(d->standbys.all[i].node, name) == 0)
            return true;
    return d->has_agent && pfs_ha_permit_is_request(name);
}

/* --- replacing them --------------------------------------------------------------------------- */

/* A new replica's first start needs the old one's connection string, which a unit doesn't know. */
static int hand_to_unit(const char *unit, struct pfs_pg_started *started)
{
    int err;

    if (!*unit || strcmp(unit_of(&started->server).s, unit) == 0)
        return 0;
    err = pfs_pg_server_stop(started->server.pid, SIGINT, STOP_S);
    return err ? err : pfs_pg_unit_start(unit, started->cluster.data, &started->server);
}

/* An earlier run that was killed may have done any part of this. */
static int bring_up(struct pfs_pg_deployment *d, struct pfs_pg_replica *r, const char *unit,
                    const char *bindir)
{
    struct pfs_pg_started started = {.cluster = r->cluster, .server = r->server};
    int err = pfs_pg_replica_check_primary(&r->cluster, d->cluster.data);

    if (err == PFS_ECHANGED || (!err && !r->server.pid)) {
        pfs_notice("replacing the replica %s", r->name.s);
        err = pfs_pg_replica_replace(&d->place, r, bindir, &started);
    }
    return err ? err : hand_to_unit(unit, &started);
}

static int renew(struct pfs_pg_deployment *d, const char *name, const char *unit,
                 const char *bindir)
{
    struct pfs_pg_replica r;
    int err = pfs_pg_place_refresh(&d->place);

    if (err || !pfs_pg_place_branch(&d->place, name)) /* the user has deleted it since */
        return err;
    err = pfs_pg_replica_find(&d->place, name, d->pgdata.s, &r);
    if (!err)
        err = pfs_pg_deployment_await_steady(r.cluster.data, &r.server);
    if (!err)
        err = bring_up(d, &r, unit, bindir);
    pfs_pg_settings_release(&r.record.settings);
    return err ? pfs_context(err, "the replica %s", name) : 0;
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
    const char *name;
    json_t *unit;

    json_object_foreach(d->replicas, name, unit)
        has_all &= succeeds(renew(d, name, json_string_value(unit), programs->bindir));
    for (unsigned i = 0; i < d->standbys.n; i++)
        has_all &= succeeds(await_standby(d, &d->standbys.all[i]));
    return has_all
               ? 0
               : pfs_fail(PFS_EIO, "not all standbys are back; see above, and then run this again");
}
