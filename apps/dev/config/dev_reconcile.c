/* Starts a database's server with the project's desired configuration (its description; see
 * apps/dev/config/dev_spec.h), or applies that configuration to a running server. */
#include <stdlib.h>
#include <string.h>

#include "apps/dev/config/dev_postgresql_conf.h"
#include "apps/dev/dev_database.h"
#include "base/beneath.h"
#include "base/cancel.h"
#include "base/clock.h"
#include "base/notice.h"
#include "pg/instance/disarm.h"

#define DRAFT    "~load" /* the branch on which a new database is loaded */
#define DRAFT_NS (86400 * PFS_NS_PER_S)

struct conforming {
    struct dev_project *project;
    struct dev_database *db;
    const struct dev_start *how;
    const struct dev_gathered_spec *described;
    struct pfs_pg_cluster cluster;
};

struct pfs_dev_server dev_server_of(const struct pfs_pg_started *at)
{
    return (struct pfs_dev_server){
        .cluster = &at->cluster, .sockets = at->server.sockets, .port = at->server.port};
}

static int start(const struct conforming *c)
{
    return dev_server_start_with(c->project, c->db->branch.s, &c->cluster, c->how, &c->db->at);
}

static int stop(const struct conforming *c)
{
    c->db->at.server.pid = 0;
    return dev_server_stop(c->project, c->db->branch.s);
}

/* After an upgrade, git's older branches still name the old version, and must keep working. */
static int check_version(const struct conforming *c)
{
    const struct pfs_dev_entry *e =
        pfs_dev_spec_find(&c->described->all, PFS_DEV_KEY_POSTGRES, NULL);

    if (!e || strcmp(e->value, c->cluster.version) == 0)
        return 0;
    const bool is_behind = atoi(c->cluster.version) < atoi(e->value);
    const int err =
        pfs_fail(PFS_EINVAL, "%s: it asks for Postgres %s, but the data is that of %s%s", e->where,
                 e->value, c->cluster.version, is_behind ? ": run `pagefs dev upgrade`" : "");

    if (is_behind && c->described->is_trusted)
        return err;
    pfs_notice("warning: %s", pfs_err_message());
    return 0;
}

/* --- settings --------------------------------------------------------------------------------- */

/* Have the running server take the changed settings, or else stop it. */
static int reload_or_stop(const struct conforming *c, const struct pfs_dev_spec *changed)
{
    const struct pfs_dev_server server = dev_server_of(&c->db->at);
    struct pfs_pg_session *s;
    bool restarts = pfs_dev_connect(&server, "template1", &s) != 0;

    if (!restarts)
        restarts = pfs_dev_pgconf_needs_restart(s, changed);
    if (!restarts)
        restarts = pfs_pg_sql(s, "select pg_reload_conf()", NULL, NULL, 0) != 0;
    pfs_pg_sql_close(&s);
    if (!restarts)
        return 0;
    pfs_notice("restarting the server, for its new settings");
    return stop(c);
}

/* Some settings fail only together, or only when a session begins. */
static int try_settings(const struct conforming *c, const struct pfs_dev_spec *changed)
{
    struct pfs_pg_session *s = NULL;
    int err = c->db->at.server.pid ? reload_or_stop(c, changed) : 0;

    if (!err)
        err = start(c);
    const struct pfs_dev_server server = dev_server_of(&c->db->at);

    if (!err)
        err = pfs_dev_connect(&server, "template1", &s);
    pfs_pg_sql_close(&s);
    return err && err != PFS_ECANCELED ? pfs_dev_pgconf_blame(err, changed) : err;
}

/* If the new settings don't work, the cluster gets its old ones back, and runs if it did before. */
static int change_settings(const struct conforming *c, const struct pfs_dev_pgconf_change *change)
{
    const bool was_running = c->db->at.server.pid != 0;
    const int failed = try_settings(c, &change->changed);
    const struct pfs_error why = pfs_err_save();
    int err;

    if (!failed)
        return 0;
    err = pfs_dev_pgconf_revert(&c->cluster, change);
    if (!err)
        err = stop(c);
    if (!err && was_running)
        err = start(c);
    if (err)
        pfs_notice("warning: %s", pfs_err_message());
    return pfs_err_restore(failed, &why);
}

static int start_with_settings(const struct conforming *c)
{
    struct pfs_dev_pgconf_change change;
    int err = pfs_dev_pgconf_write(&c->cluster, &c->described->all, &change);

    if (!err)
        err = change.changed.entries ? change_settings(c, &change) : start(c);
    if (!err && c->described->is_trusted)
        pfs_dev_pgconf_warn(&c->cluster, &c->described->all);
    pfs_dev_pgconf_release(&change);
    return err;
}

/* --- new databases ---------------------------------------------------------------------------- */

static int remove_draft(struct dev_project *p)
{
    return dev_branch_exists(p, DRAFT) ? dev_branch_remove(p, DRAFT) : 0;
}

/* The draft may take the database's place, so it keeps the slots and subscriptions. But it may also
 * be discarded, so it must not take rows from a publisher. */
static int fill_draft(const struct conforming *c)
{
    const struct dev_start how = {
        .settings = PFS_ARGS("listen_addresses=", "max_logical_replication_workers=0"),
        .keeps = (c->how->keeps & ~(unsigned)PFS_PG_KEEPS_JOBS) | PFS_PG_KEEPS_SLOTS |
                 PFS_PG_KEEPS_SUBSCRIPTIONS};
    struct pfs_pg_started at = {0};
    struct pfs_pg_cluster cluster;
    int lock_fd = -1;
    int err = dev_cluster_find(c->project, DRAFT, c->cluster.bindir, &cluster);

    if (!err)
        err = dev_server_start_with(c->project, DRAFT, &cluster, &how, &at);
    struct pfs_dev_server server = dev_server_of(&at);

    server.is_draft = true;
    if (!err)
        err = dev_lock_take(c->project->dir.s, DEV_SCRIPTS_LOCK, &lock_fd);
    if (!err)
        err = pfs_dev_apply(&server, &c->described->all);
    pfs_close_quietly(lock_fd);
    if (!err && pfs_dev_spec_find(&c->described->all, PFS_DEV_KEY_DUMP, NULL))
        err = pfs_pg_disarm_forget_foreign_servers(&cluster);
    return err ? err : dev_server_stop(c->project, DRAFT);
}

/* A script may also create roles and change other databases. So the whole cluster is branched, and
 * that draft takes its place in one step. The server is stopped meanwhile, or commits would be
 * lost. */
static int load_on_draft(const struct conforming *c)
{
    struct dev_project *p = c->project;
    int err = stop(c), failed;

    if (!err)
        err = dev_volume_create(p, DRAFT, c->db->branch.s, pfs_wall_ns() + DRAFT_NS);
    if (!err)
        err = fill_draft(c);
    if (!err)
        err = dev_branch_adopt(p, c->db->branch.s, DRAFT, true, &(struct pfs_path){""});
    const struct pfs_error why = pfs_err_save();

    if (err)
        pfs_cancel_forget_signal();
    if (remove_draft(p))
        pfs_notice("warning: %s", pfs_err_message());
    failed = start(c);
    return err ? pfs_err_restore(err, &why) : failed;
}

static int apply(const struct conforming *c)
{
    const struct pfs_dev_server server = dev_server_of(&c->db->at);
    bool needs_draft = false;
    int err = remove_draft(c->project); /* a command that was killed has left it */

    if (!err && c->described->is_trusted)
        err = pfs_dev_needs_draft(&server, &c->described->all, &needs_draft);
    if (err)
        return err;
    return needs_draft ? load_on_draft(c) : pfs_dev_apply(&server, &c->described->all);
}

/* --- all of it -------------------------------------------------------------------------------- */

int dev_server_conform(struct dev_project *p, struct dev_database *db, const struct dev_start *how,
                       const struct dev_gathered_spec *described)
{
    const struct conforming c = {p, db, how, described, db->at.cluster};
    int err = check_version(&c);

    if (!err)
        err = start_with_settings(&c);
    return err ? err : apply(&c);
}
