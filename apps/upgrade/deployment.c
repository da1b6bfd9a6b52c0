#include "apps/upgrade/deployment.h"

#include <stdlib.h>
#include <string.h>

#include "apps/cli/managers.h"
#include "apps/ha/maintenance.h"
#include "apps/upgrade/debian_cluster.h"
#include "base/cancel.h"
#include "base/json.h"
#include "base/notice.h"
#include "base/progress.h"
#include "fs/client/locate.h"
#include "fs/client/open_files.h"
#include "pg/cluster/run_tool.h"
#include "pg/config/cluster_config.h"
#include "pg/instance/branch_servers.h"
#include "pg/instance/branch_start.h"
#include "pg/instance/systemd_unit.h"
#include "pg/policy/plan.h"

/* --- finding it ------------------------------------------------------------------------------- */

static int check_branch(const struct pfs_pg_deployment *d, const json_t *branch)
{
    const enum pfs_purpose purpose = pfs_purpose_named(pfs_json_string(branch, "purpose"));

    if (purpose == PFS_FOR_STANDBY)
        return pfs_fail(PFS_EINVAL, "%s is a replica: upgrade its primary, %s", d->branch,
                        pfs_json_string(branch, "upstream"));
    if (purpose != PFS_FOR_USER)
        return pfs_fail(PFS_EINVAL, "the purpose of %s is '%s': upgrade a branch of it", d->branch,
                        pfs_purpose_rules(purpose)->name);
    return pfs_pg_place_check_quota(&d->place, d->branch);
}

static int check_manager(const struct pfs_pg_deployment *d)
{
    const char *data = d->cluster.data;
    bool is_standby, recovers, has_patroni;
    int err;

    if ((err = pfs_check_exists(data, "standby.signal", &is_standby)) ||
        (err = pfs_check_exists(data, "recovery.signal", &recovers)) ||
        (err = pfs_check_exists(data, "patroni.dynamic.json", &has_patroni)))
        return err;
    if (is_standby || recovers)
        return pfs_fail(PFS_EINVAL, "the cluster is a standby, or has yet to finish a recovery: "
                                    "start or promote it first");
    if (!d->server.pid || d->has_agent)
        return 0;
    if (!d->server.spec.is_recorded && has_patroni)
        return pfs_fail(PFS_EINVAL, "Patroni runs this cluster: stop it on all hosts first");
    if (!pfs_pg_spec_is_restarted(&d->server.spec))
        return pfs_fail(PFS_EINVAL, "a gateway or `pagefs pg on-request` would start this server "
                                    "again for its next client: stop that first");
    return 0;
}

static bool has_agent(const struct pfs_pg_deployment *d)
{
    json_t *status = NULL;
    const int err = pfs_ha_status(&d->ha, &status);

    json_decref(status);
    return !err;
}

static int find_server(struct pfs_pg_deployment *d, const struct pfs_pg_options *o)
{
    struct pfs_pg_server server;
    int err = pfs_pg_server_inspect(d->cluster.data, &server);

    if (err)
        return err;
    d->ha.dir = d->root;
    if (!server.pid && has_agent(d))
        return pfs_fail(PFS_EAGAIN, "the agent here has no running primary: wait for one, or stop "
                                    "all agents, and mount the branch by hand");
    if (!server.pid)
        return pfs_pg_settings_append(&d->given, &o->settings);
    if (!server.ready)
        return pfs_fail(PFS_EAGAIN, "its server is starting or stopping: wait for that");
    if (o->settings.n > 0)
        return pfs_fail(PFS_EINVAL, "--set is for a stopped cluster; a server keeps its settings");
    err = pfs_pg_outage_note(&server, &d->server);
    if (err)
        return err;
    d->has_agent = pfs_pg_spec_is_by(&d->server.spec, PFS_PG_BY_HA);
    pfs_pg_unit_find(&d->server, strcmp(pfs_pg_place_default(&d->place), d->branch) == 0);
    return pfs_pg_outage_given(&d->server, &d->given);
}

static int find_config(struct pfs_pg_deployment *d)
{
    static const struct pfs_pg_settings none;
    struct pfs_pg_cluster original = d->cluster;
    const int err = pfs_pg_cluster_find_config(&d->cluster, &d->given, true);

    d->is_debians = !err && *pfs_pg_debian_name(&d->cluster).s &&
                    pfs_pg_cluster_find_config(&original, &none, false) == 0 &&
                    strcmp(original.config, d->cluster.config) == 0;
    return err;
}

int pfs_pg_deployment_find(struct pfs_pg_deployment *d, const char *volume, const char *branch,
                           const struct pfs_pg_options *o)
{
    int err = pfs_pg_place_open(volume, &d->place);

    d->branch = branch;
    if (!err)
        err = pfs_pg_place_root(&d->place, branch, &d->root);
    if (!err)
        err = check_branch(d, pfs_pg_place_branch(&d->place, branch));
    if (!err)
        err = pfs_pg_cluster_find(d->root.s, o->pgdata, &d->cluster);
    if (err)
        return err;
    d->id = (uint32_t)pfs_json_uint(pfs_pg_place_branch(&d->place, branch), "id");
    d->pgdata = pfs_path("%s", d->cluster.data + strlen(d->root.s));
    err = find_server(d, o);
    if (!err)
        err = check_manager(d);
    if (!err)
        err = pfs_pg_cluster_programs(&d->cluster,
                                      *d->server.bindir.s ? d->server.bindir.s : o->bindir);
    if (!err)
        err = find_config(d);
    return err ? err : pfs_pg_deployment_find_replicas(d);
}

void pfs_pg_deployment_release(struct pfs_pg_deployment *d)
{
    json_decref(d->replicas);
    json_decref(d->gateways);
    json_decref(d->left_behind);
    pfs_pg_sql_close(&d->suspension);
    pfs_pg_settings_release(&d->server.settings);
    pfs_pg_settings_release(&d->given);
    pfs_pg_place_close(&d->place);
}

int pfs_pg_deployment_connect(const struct pfs_pg_deployment *d, struct pfs_pg_session **out)
{
    struct pfs_pg_server server;
    struct pfs_pg_cluster now;
    const int err = pfs_pg_cluster_find(d->root.s, d->pgdata.s, &now);

    *out = NULL;
    if (err)
        return err;
    pfs_pg_server_inspect(now.data, &server);
    if (!server.pid)
        return pfs_fail(PFS_EIO, "the server on %s has stopped", d->branch);
    return pfs_pg_sql_open_local(&now, &server, out);
}

/* --- checks ----------------------------------------------------------------------------------- */

static int check_agent(const struct pfs_pg_deployment *d)
{
    json_t *status = NULL;
    int err = pfs_ha_status(&d->ha, &status);

    if (!err)
        err = pfs_ha_maintenance_check(status);
    if (!err && *pfs_json_string(status, "pg_bindir"))
        err = pfs_fail(PFS_EINVAL,
                       "the agent's --pg-bindir ties it to Postgres %s: restart all "
                       "agents without that option",
                       d->cluster.version);
    if (!err && strstr(d->cluster.config, pfs_path("%s/", d->root.s).s) != d->cluster.config)
        err = pfs_fail(PFS_EINVAL,
                       "each host has its own %s, which can't be checked or changed from "
                       "here: move the configuration into the data directory",
                       d->cluster.config);
    json_decref(status);
    return err;
}

/* Only pagefs-postgres@ is known to choose the programs by the cluster's version. */
static int check_unit(const char *unit)
{
    static const char ours[] = "pagefs-postgres@";
    struct pfs_path file;
    char line[256];

    if (strstr(unit, ours) != unit)
        return pfs_fail(PFS_EINVAL,
                        "%s may name the old programs: stop it, run this again, and "
                        "change the unit before you start it",
                        unit);
    file = pfs_path("/etc/pagefs/postgres-%.*s.conf",
                    (int)(strlen(unit) - strlen(ours) - strlen(".service")), unit + strlen(ours));
    if (pfs_pg_tool_last_line(NULL, PFS_ARGS("grep", "^[^#]*--pg-bindir", file.s), line,
                              sizeof(line)))
        return pfs_fail(PFS_EINVAL, "%s names the old programs: remove its --pg-bindir", file.s);
    return 0;
}

/* Those that start the server for us, also at the next boot, look for the programs themselves. */
static int check_found(const struct pfs_pg_cluster *programs)
{
    struct pfs_pg_cluster found = *programs;
    struct pfs_path real, wanted;

    if (pfs_pg_cluster_programs(&found, NULL) == 0 && realpath(found.bindir, real.s) &&
        realpath(programs->bindir, wanted.s) && strcmp(real.s, wanted.s) == 0)
        return 0;
    return pfs_fail(PFS_EINVAL,
                    "the server's unit or agent wouldn't use the programs in %s: install "
                    "Postgres %s from its package",
                    programs->bindir, programs->version);
}

int pfs_pg_deployment_check(const struct pfs_pg_deployment *d,
                            const struct pfs_pg_cluster *programs)
{
    int err = 0;

    if (d->has_agent)
        err = check_agent(d);
    else if (*d->server.unit)
        err = check_unit(d->server.unit);
    if (!err && (d->has_agent || *d->server.unit || d->is_debians))
        err = check_found(programs);
    if (!err && d->is_debians)
        err = pfs_pg_debian_check_free(&d->cluster, programs->version);
    if (!err && !d->has_agent) /* an agent replaces its whole mount */
        err = pfs_check_open_files(d->root.s, d->branch, &d->server.pid, d->server.pid != 0);
    return err ? err : pfs_pg_deployment_check_replicas(d, programs);
}

/* --- stopping and starting -------------------------------------------------------------------- */

int pfs_pg_deployment_stop(struct pfs_pg_deployment *d)
{
    struct pfs_pg_server server;
    int err;

    if (!d->server.pid)
        return 0;
    if (d->has_agent)
        return pfs_ha_maintenance_begin(&d->ha, &d->maintenance_fd);
    err = *d->server.unit ? pfs_pg_unit_stop(d->server.unit) : 0;
    if (!err)
        err = pfs_pg_server_inspect(d->cluster.data, &server);
    if (err || !server.pid)
        return err;
    err = pfs_pg_servers_stop(d->root.s, d->pgdata.s, &server, SIGINT);
    while (err == PFS_EBUSY) { /* a shutdown can't be taken back, so giving up wouldn't help */
        pfs_notice(
            "The server is still shutting down: it may be waiting for its archive or a standby.");
        err = pfs_pg_server_stop(server.pid, 0, 300);
    }
    return err;
}

int pfs_pg_deployment_await_steady(const char *data, struct pfs_pg_server *server)
{
    struct pfs_progress progress;
    int err;

    pfs_progress_start(&progress, true);
    while (!(err = pfs_pg_server_inspect(data, server)) && server->pid && !server->ready &&
           !server->lost && !(err = pfs_canceled())) {
        pfs_progress_waiting(&progress, "a server that is starting or stopping");
        pfs_pg_pause();
    }
    pfs_progress_clear(&progress);
    return err;
}

/* The agent may have a new mount by then. */
static int start_by_agent(struct pfs_pg_deployment *d)
{
    const int err = pfs_ha_maintenance_end(&d->ha, d->maintenance_fd);

    if (err)
        return err;
    pfs_pg_place_close(&d->place);
    d->place = (struct pfs_pg_place){0};
    return pfs_pg_place_open(d->root.s, &d->place);
}

int pfs_pg_deployment_start(struct pfs_pg_deployment *d, const struct pfs_pg_cluster *programs)
{
    struct pfs_pg_outage next = d->server;
    struct pfs_pg_started started;
    int err;

    if (d->has_agent)
        return start_by_agent(d);
    err = pfs_pg_place_refresh(&d->place);
    if (err || !d->server.pid)
        return err;
    next.bindir = pfs_path("%s", programs->bindir);
    next.settings.n = next.first_given = 0;
    for (unsigned i = 0; i < d->given.n; i++) {
        char *setting = d->given.all[i];

        if (!d->is_debians || strstr(setting, "config_file=") != setting) /* that has moved */
            next.settings.all[next.settings.n++] = setting;
    }
    err = pfs_pg_branch_start_again(&d->place, d->branch, d->pgdata.s, &next, &started);
    return err == PFS_EEXIST ? 0 : err; /* somebody else was faster */
}
