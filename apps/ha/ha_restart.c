/* A rolling restart of all servers that `pagefs ha` runs for a branch. A standby has the
 * configuration files of the moment when it was made, so it is restarted by having its agent make a
 * new one.
 *
 * Postgres needs limits such as max_connections to be at least as high on a standby as on its
 * primary, and a new standby starts with the higher of the running and the configured value. So
 * this order is right for any change:
 *
 *  1. The standbys, one at a time. They also show whether a server starts with the new settings.
 *  2. The primary, in place. A promoted standby would keep a limit that is to be lowered.
 *  3. The standbys again, if a limit was lowered. */
#include <string.h>

#include "apps/cli/managers.h"
#include "apps/ha/maintenance.h"
#include "apps/ha/renewal_permit.h"
#include "apps/ha/standby_hosts.h"
#include "base/cancel.h"
#include "base/json.h"
#include "base/notice.h"
#include "fs/client/locate.h"
#include "pg/config/cluster_config.h"
#include "pg/copy/temp_copy.h"
#include "pg/instance/branch_servers.h"
#include "pg/policy/outage.h"
#include "pg/replica/succession.h"

struct restart {
    const struct pfs_ha *ha;
    struct pfs_path branch, pgdata;
    struct pfs_pg_place place;
    struct pfs_pg_cluster cluster;
    struct pfs_pg_outage running;
    struct pfs_pg_session *primary;
};

/* --- checks ----------------------------------------------------------------------------------- */

/* Returns 1 for the agent's server. */
static int note_primary(void *ctx, const char *root, const char *relative,
                        const struct pfs_pg_server *server)
{
    struct restart *r = ctx;
    int err;

    pfs_pg_settings_release(&r->running.settings);
    err = pfs_pg_outage_note(server, &r->running);
    if (err || !pfs_pg_spec_is_by(&r->running.spec, PFS_PG_BY_HA))
        return err;
    r->pgdata = pfs_path("/%s", relative);
    err = pfs_pg_cluster_open(root, relative, r->running.bindir.s, &r->cluster);
    if (!err)
        err = pfs_pg_cluster_find_config(&r->cluster, &r->running.settings, false);
    if (!err)
        err = pfs_pg_sql_open_local(&r->cluster, server, &r->primary);
    return err ? err : 1;
}

static int connect_to_primary(struct restart *r)
{
    int found, err;

    pfs_pg_sql_close(&r->primary);
    pfs_pg_place_close(&r->place);
    r->place = (struct pfs_pg_place){0};
    found = pfs_pg_place_open(r->ha->dir.s, &r->place);
    if (found == 0)
        found = pfs_pg_servers_each(r->ha->dir.s, NULL, note_primary, r);
    if (found == 0)
        return pfs_fail(PFS_EAGAIN, "the agent's server isn't running: see `pagefs ha status`");
    if (found < 0)
        return found;
    /* A renewed standby would pass for a restarted one, but has its old settings. */
    err = pfs_ha_permits_suspend(r->primary);
    return err ? err : pfs_pg_place_refresh(&r->place);
}

/* The thorough check needs a data directory without a server. */
static int check_on_copy(const struct restart *r)
{
    struct pfs_pg_cluster copy = r->cluster;
    struct pfs_pg_settings given = {0};
    struct pfs_temp_branch temp;
    struct pfs_error why;
    int err = pfs_temp_branch_make(r->place.volume, r->branch.s, NULL, &temp);

    if (err)
        return err < 0 ? err : pfs_canceled();
    strcpy(copy.data, pfs_path("%s%s", temp.root, r->pgdata.s).s);
    err = pfs_pg_outage_given(&r->running, &given);
    if (!err)
        err = pfs_pg_outage_check_start(&copy, &given);
    pfs_pg_settings_release(&given);
    why = pfs_err_save();
    if (pfs_temp_branch_end(&temp))
        pfs_notice("%s", pfs_err_message());
    return pfs_err_restore(err, &why);
}

/* What only the primary would fail on: a standby has no slots, and keeps the higher limits. Each
 * query gets the setting's next value, and tells whether that is too low. */
static const struct {
    const char *setting, *used_by, *is_too_low;
} minimums[] = {
    {"wal_level", "logical replication slots",
     "select $1 <> 'logical' and current_setting('server_version_num')::int < 190000 and "
     "count(*) > 0 from pg_replication_slots where slot_type = 'logical' and not temporary"},
    {"max_replication_slots", "replication slots",
     "select $1 < count(*) from pg_replication_slots"},
    {"max_prepared_transactions", "prepared transactions",
     "select $1 < count(*) from pg_prepared_xacts"},
    {"max_wal_senders", "standbys and subscribers",
     "select $1 < count(*) from pg_stat_replication"},
};

static int check_minimums(const struct restart *r)
{
    struct pfs_pg_settings given = {0};
    int err = pfs_pg_outage_given(&r->running, &given);

    for (size_t i = 0; !err && i < sizeof(minimums) / sizeof(*minimums); i++) {
        const char *name = minimums[i].setting;
        char next[32], is_too_low[8];

        if (pfs_pg_settings_find(&given, name)) /* the agent's options stay */
            continue;
        err = pfs_pg_cluster_setting(&r->cluster, name, next, sizeof(next));
        if (!err)
            err = pfs_pg_sql(r->primary, minimums[i].is_too_low, next, is_too_low,
                             sizeof(is_too_low));
        if (!err && *is_too_low == 't')
            err = pfs_fail(PFS_EINVAL,
                           "%s = %s is too low for the primary's %s: raise it, or remove those",
                           name, next, minimums[i].used_by);
    }
    pfs_pg_settings_release(&given);
    return err;
}

static int check_configuration(const struct restart *r)
{
    int err = pfs_pg_outage_check_config(&r->cluster, &r->running.settings);

    if (!err)
        err = check_on_copy(r);
    if (!err)
        err = check_minimums(r);
    return err ? pfs_context(err, "nothing was restarted") : 0;
}

/* A change that has no effect would otherwise go unnoticed. */
static int report_overridden(const struct restart *r)
{
    struct pfs_path names;
    const int err = pfs_pg_sql(r->primary,
                               "select string_agg(distinct name, ', ') from pg_file_settings "
                               "join pg_settings using (name) where source = 'command line' "
                               "and pg_file_settings.sourcefile like '%/postgresql.auto.conf'",
                               NULL, names.s, sizeof(names.s));

    if (!err && *names.s)
        pfs_notice("warning: the agent's options override ALTER SYSTEM for %s", names.s);
    return err;
}

/* --- the steps -------------------------------------------------------------------------------- */

/* An agent replaces a standby whose branch was fenced. */
static int replace_standby(const struct restart *r, const struct pfs_ha_standby *standby)
{
    const struct pfs_path url = pfs_served_url(r->ha->dir.s);
    const struct pfs_path log = pfs_path("%s/fence.log", r->place.volume);
    struct pfs_compute fence = {0};
    const struct pfs_pg_succession s = {.volume = r->place.volume,
                                        .name = standby->branch,
                                        .root = r->ha->dir.s,
                                        .url = url.s,
                                        .fence = &fence,
                                        .fence_log = log.s};
    int err;

    pfs_notice("restarting the standby on %s", standby->node);
    err = pfs_pg_sql_run(r->primary, "checkpoint", 0, NULL); /* the new one replays from there */
    if (!err)
        err = pfs_pg_succession_fence(&s);
    pfs_compute_end(&fence, SIGKILL);
    pfs_pg_succession_clean(s.root);
    return err ? err : pfs_ha_standby_await_new(&r->place, r->primary, standby);
}

static int restart_standbys(const struct restart *r)
{
    struct pfs_ha_standbys standbys;
    int err = pfs_ha_standbys_find(&r->place, r->branch.s, r->pgdata.s, &standbys);

    for (unsigned i = 0; !err && i < standbys.n; i++) {
        if (standbys.all[i].is_delayed)
            pfs_notice("The delayed standby on %s keeps its settings until its agent is restarted, "
                       "which would end its view of the past.",
                       standbys.all[i].node);
        else
            err = replace_standby(r, &standbys.all[i]);
    }
    return err;
}

static int restart_primary(struct restart *r, bool *has_lowered)
{
    struct pfs_pg_control before, after;
    int lock;
    int err = pfs_pg_cluster_control(&r->cluster, PFS_PG_CONTROL_HEAD, &before);

    pfs_notice("restarting the primary");
    if (!err) /* it leaves little to do at the shutdown */
        err = pfs_pg_sql_run(r->primary, "checkpoint", 0, NULL);
    if (!err)
        err = pfs_ha_maintenance_begin(r->ha, &lock);
    if (!err)
        err = pfs_ha_maintenance_end(r->ha, lock);
    if (!err)
        err = connect_to_primary(r);
    if (!err)
        err = pfs_pg_cluster_control(&r->cluster, PFS_PG_CONTROL_HEAD, &after);
    for (unsigned i = 0; !err && i < PFS_PG_LIMITS; i++)
        *has_lowered |= after.limits[i].value < before.limits[i].value;
    return err;
}

/* They have lost their connections with the primary's restart. */
static int await_standbys(const struct restart *r)
{
    struct pfs_ha_standbys standbys;
    int err = pfs_ha_standbys_find(&r->place, r->branch.s, r->pgdata.s, &standbys);

    for (unsigned i = 0; !err && i < standbys.n; i++) {
        standbys.all[i].id = 0; /* the present one will do */
        if (!standbys.all[i].is_delayed)
            err = pfs_ha_standby_await_new(&r->place, r->primary, &standbys.all[i]);
    }
    return err;
}

static int restart_all(struct restart *r)
{
    bool has_lowered = false;
    int err = restart_standbys(r);

    if (err)
        return pfs_context(err, "the primary wasn't restarted, so ALTER SYSTEM can still take the "
                                "change back");
    err = restart_primary(r, &has_lowered);
    if (!err)
        err = await_standbys(r);
    if (!err && has_lowered)
        err = restart_standbys(r);
    return err ? err : report_overridden(r);
}

int pfs_ha_restart(const struct pfs_ha *ha, json_t **out)
{
    struct restart r = {.ha = ha};
    int err = pfs_ha_status(ha, out);

    pfs_cancel_on_signals();
    r.branch = pfs_path("%s", pfs_json_string(*out, "branch"));
    if (!err)
        err = pfs_ha_maintenance_check(*out);
    if (!err)
        err = connect_to_primary(&r);
    if (!err)
        err = check_configuration(&r);
    if (!err)
        err = restart_all(&r);
    pfs_pg_sql_close(&r.primary);
    pfs_pg_settings_release(&r.running.settings);
    pfs_pg_place_close(&r.place);
    return err ? err : pfs_ha_status(ha, out);
}
