#include "apps/upgrade/upgrade.h"

#include <errno.h>
#include <fcntl.h>
#include <stdlib.h>
#include <string.h>
#include <sys/file.h>
#include <unistd.h>

#include "apps/upgrade/debian_cluster.h"
#include "apps/upgrade/late_pages.h"
#include "apps/upgrade/next_cluster.h"
#include "apps/upgrade/rollback_replication.h"
#include "apps/upgrade/statistics.h"
#include "apps/upgrade/upgrade_intent.h"
#include "apps/upgrade/upgrade_record.h"
#include "base/cancel.h"
#include "base/clock.h"
#include "base/failpoint.h"
#include "base/json.h"
#include "base/json_fields.h"
#include "base/notice.h"
#include "fs/client/client.h"
#include "pg/cluster/owner.h"
#include "pg/config/cluster_config.h"
#include "pg/config/prerequisites.h"
#include "pg/replica/pg_replica.h"
#include "pg/sql/commits.h"

#define STANDBYS_MS 30000 /* synchronous ones have connected by then */

/* --- finding the cluster and the programs ----------------------------------------------------- */

static int lock(struct pfs_pg_upgrade *u, const char *volume)
{
    const struct pfs_path path = pfs_path("%s/upgrade.lock", volume);

    u->lock_fd = open(path.s, O_RDONLY | O_CREAT | O_NOFOLLOW | O_CLOEXEC, 0644);
    if (u->lock_fd < 0)
        return pfs_fail_errno(errno, "%s", path.s);
    if (flock(u->lock_fd, LOCK_EX | LOCK_NB) != 0)
        return pfs_fail(PFS_EBUSY, "another `pagefs pg upgrade` is running on this volume");
    return 0;
}

static int find(struct pfs_pg_upgrade *u, const struct pfs_pg_options *o)
{
    struct pfs_pg_deployment *d = &u->deployment;
    int err;

    pfs_pg_deployment_release(d);
    *d = (struct pfs_pg_deployment){0};
    err = pfs_pg_deployment_find(d, u->volume, u->branch, o);
    if (!err && d->is_debians) /* a command that was killed may have left two */
        err = pfs_pg_debian_retire_others(&d->cluster, d->cluster.version);
    PFS_SET_TEXT(u->from, d->cluster.version);
    return err;
}

/* Bring back the servers that an earlier run has stopped. If that fails, the user may still want to
 * roll back, or to upgrade the stopped cluster. */
static int restart_servers(struct pfs_pg_upgrade *u, struct pfs_pg_place *p)
{
    const struct pfs_pg_intent *intent = &u->earlier;
    struct pfs_pg_options o = {.pgdata = intent->pgdata};
    struct pfs_pg_cluster c;
    struct pfs_path root;
    int err;

    if ((err = pfs_pg_intent_settle_name(intent, p, u->branch)) ||
        (err = pfs_pg_place_root(p, u->branch, &root)) ||
        (err = pfs_pg_cluster_find(root.s, intent->pgdata, &c)))
        return err;
    o.bindir = strcmp(c.version, intent->from) == 0 ? intent->from_bindir : intent->to_bindir;
    u->lacks_servers = find(u, &o) || pfs_pg_intent_restart(intent, &u->deployment);
    if (u->lacks_servers)
        pfs_notice("%s", pfs_err_message());
    return 0;
}

int pfs_pg_upgrade_open(struct pfs_pg_upgrade *u, bool dry_run)
{
    struct pfs_pg_place p = {0};
    int err = pfs_pg_place_open(u->volume, &p);

    pfs_cancel_on_signals();
    if (!err)
        err = lock(u, p.volume);
    if (!err)
        err = pfs_pg_intent_read(&p, u->branch, &u->earlier);
    if (!err && u->earlier.branch)
        pfs_notice("An earlier %s of %s hasn't finished%s.",
                   u->earlier.rollback ? "rollback" : "upgrade", u->branch,
                   dry_run ? ": run that again" : "");
    if (!err && u->earlier.branch && !dry_run)
        err = restart_servers(u, &p);
    pfs_pg_place_close(&p);
    return err ? err : find(u, &u->current);
}

void pfs_pg_upgrade_close(struct pfs_pg_upgrade *u)
{
    if (u->lock_fd > 0)
        close(u->lock_fd);
    pfs_stale_indexes_release(&u->indexes);
    pfs_pg_intent_release(&u->earlier);
    pfs_pg_deployment_release(&u->deployment);
}

/* Inspect the deployment again: a rehearsal takes long enough for a restart or a new replica. */
static int find_again(struct pfs_pg_upgrade *u)
{
    struct pfs_pg_deployment *d = &u->deployment;
    const uint32_t id = d->id;
    int err = find(u, &u->current);

    if (!err && d->id != id)
        err = pfs_fail(PFS_ECHANGED, "%s was replaced in the meantime: run this again", u->branch);
    return err;
}

static int find_programs(struct pfs_pg_upgrade *u)
{
    const char *current = u->deployment.cluster.version;
    struct pfs_pg_cluster *p = &u->programs;
    int err;

    *p = u->deployment.cluster;
    PFS_SET_TEXT(p->version, u->version && !u->bindir ? u->version : "");
    err = pfs_pg_cluster_programs(p, u->bindir);
    if (err && *p->version)
        return pfs_fail(err,
                        "Postgres %s isn't installed: Debian's package is postgresql-%s, and "
                        "--pg-bindir names another place",
                        p->version, p->version);
    if (!err)
        err = pfs_pg_cluster_ask_version(p);
    if (err)
        return err;
    if (u->version && strcmp(u->version, p->version) != 0)
        return pfs_fail(PFS_EINVAL, "%s has Postgres %s, not %s", p->bindir, p->version,
                        u->version);
    if (atoi(p->version) < atoi(current))
        return pfs_fail(PFS_EINVAL,
                        "%s has Postgres %s, which is newer than %s: --rollback takes an "
                        "upgrade back",
                        u->branch, current, p->version);
    if (atoi(p->version) == atoi(current))
        return pfs_fail(PFS_EEXIST,
                        "%s has Postgres %s already: install a newer major version, or "
                        "name one with --pg-bindir",
                        u->branch, current);
    return 0;
}

/* Its server may be on another machine or in a container, where we can't stop it. */
static int check_shut_down(const struct pfs_pg_deployment *d)
{
    struct pfs_pg_control control;
    const int err = pfs_pg_cluster_control(&d->cluster, PFS_PG_CONTROL_HEAD, &control);

    if (err || control.state == PFS_PG_SHUT_DOWN)
        return err;
    return pfs_fail(PFS_EBUSY,
                    "the cluster on %s wasn't shut down, but no server runs on it here: "
                    "run this where its server is, or start one with `pagefs pg start %s`",
                    d->branch, pfs_shell_word(d->branch).s);
}

static int check(struct pfs_pg_upgrade *u)
{
    const struct pfs_pg_deployment *d = &u->deployment;
    int err = d->server.pid ? 0 : check_shut_down(d);

    if (!err)
        err = pfs_pg_deployment_check(d, &u->programs);
    return err ? err : pfs_pg_obstacles_of_deployment(&u->obstacles, d, u->programs.version);
}

/* --- the outage ------------------------------------------------------------------------------- */

typedef int prepare_fn(struct pfs_pg_upgrade *u, struct pfs_pg_work_branch *w);

/* It leaves little to do at the shutdown, and at the start of a copy. */
static void checkpoint(const struct pfs_pg_deployment *d)
{
    struct pfs_pg_session *s;

    if (pfs_pg_deployment_connect(d, &s) == 0)
        (void)!pfs_pg_sql_run(s, "checkpoint", 0, NULL);
    pfs_pg_sql_close(&s);
}

/* Prepare the next cluster, and give it the name. Only the first part can be interrupted. */
static int exchange(struct pfs_pg_upgrade *u, const char *from, prepare_fn *prepare)
{
    struct pfs_pg_deployment *d = &u->deployment;
    struct pfs_pg_work_branch w;
    int err = pfs_pg_work_branch_make(d, from, &w);

    pfs_pg_outage_end();
    if (!err)
        err = prepare(u, &w);
    pfs_pg_outage_begin();
    pfs_cancel_forget_signal();
    if (!err) {
        err = pfs_pg_work_branch_adopt(d, &w);
        u->is_undecided = err == PFS_EAGAIN;
    }
    pfs_pg_work_branch_end(d, &w);
    return err;
}

/* Returns `err`, and adds to its message. */
static int start_old_again(struct pfs_pg_deployment *d, int err)
{
    const struct pfs_path why = pfs_path("%s", pfs_err_message());
    const int start_err = pfs_pg_deployment_start(d, &d->cluster);

    if (start_err) {
        pfs_notice("%s", why.s);
        return pfs_context(start_err, "the server hasn't started again");
    }
    pfs_pg_intent_remove(d);
    return pfs_fail(err, "%s %s Postgres %s as before, with every commit: %s", d->branch,
                    d->server.pid ? "runs" : "has", d->cluster.version, why.s);
}

static void note_kept(struct pfs_pg_upgrade *u, uint64_t id)
{
    struct pfs_pg_deployment *d = &u->deployment;
    const json_t *kept =
        pfs_pg_place_refresh(&d->place) ? NULL : pfs_pg_place_branch_by_id(&d->place, id);

    u->has_changed = true;
    u->kept = pfs_path("%s", pfs_json_string(kept, "name"));
    u->kept_until_ns = pfs_json_uint(kept, "expires_ns");
}

/* The branch that a rollback has replaced has the only copy of what was written since the
 * upgrade. */
static int keep_for_good(struct pfs_pg_upgrade *u)
{
    const int err = pfs_client_ask_new(
        u->deployment.place.volume,
        json_pack("{s:s, s:s, s:i}", "op", "branch.set", "name", u->kept.s, "expires_ns", 0), NULL);

    if (err)
        return pfs_context(err, "run `pagefs branch expire %s never`", pfs_shell_word(u->kept.s).s);
    u->kept_until_ns = 0;
    return 0;
}

static bool may_lose_data(const struct pfs_pg_obstacles *o)
{
    return o->is_rollback && (pfs_consent_has(&o->consent, "commits") ||
                              *o->found[PFS_OBSTACLE_FILES] || *o->found[PFS_OBSTACLE_CLUSTERS]);
}

/* Stop the server, exchange the cluster, and start it. */
static int change_version(struct pfs_pg_upgrade *u, const char *from, prepare_fn *prepare)
{
    struct pfs_pg_deployment *d = &u->deployment;
    uint64_t began_ns;
    int err;

    checkpoint(d);
    if ((err = pfs_canceled()) || (d->server.pid && (err = pfs_pg_intent_write(d, &u->programs))))
        return err;
    if (d->server.pid)
        pfs_notice("stopping Postgres %s on %s", d->cluster.version, d->branch);
    began_ns = pfs_mono_ns();
    pfs_pg_outage_begin();
    if ((err = pfs_pg_deployment_stop(d)))
        return err;
    if ((err = exchange(u, from, prepare)))
        return u->is_undecided ? err : start_old_again(d, err);
    note_kept(u, d->id);
    if (may_lose_data(&u->obstacles))
        (void)!keep_for_good(u); /* the server comes first, and the caller tries again */
    err = pfs_pg_deployment_start(d, &u->programs);
    u->downtime_ns = d->server.pid && !err ? pfs_mono_ns() - began_ns : 0;
    return err;
}

/* Replace the replicas first, since commits may wait for them. */
static int finish(struct pfs_pg_upgrade *u, bool analyzes)
{
    struct pfs_pg_deployment *d = &u->deployment;
    struct pfs_pg_cluster now = u->programs;
    struct pfs_pg_server server;
    int replicas_err, err;
    struct pfs_error why;

    if (!d->server.pid) {
        pfs_pg_intent_remove(d); /* of an earlier run, whose server didn't start */
        return 0;
    }
    (void)!PFS_FAILPOINT("upgrade-started");
    replicas_err = pfs_pg_deployment_renew_replicas(d, &u->programs);
    why = pfs_err_save();
    pfs_pg_outage_end();
    PFS_SET_TEXT(now.data, d->cluster.data);
    pfs_pg_server_inspect(now.data, &server);
    if (!server.pid)
        return pfs_fail(PFS_EIO, "no server runs in %s any more: see `pagefs pg list`", now.data);
    err = pfs_pg_commits_await(&now, &server, STANDBYS_MS);
    if (!err && analyzes) {
        pfs_notice("Postgres %s accepts commits; refining its statistics", now.version);
        if ((err = pfs_pg_analyze_all(&now, pfs_pg_conninfo_local(&server).s, true)))
            pfs_context(err, "run ANALYZE in each database");
    }
    if (!err && !replicas_err)
        pfs_pg_intent_remove(d);
    return err ? err : pfs_err_restore(replicas_err, &why);
}

bool pfs_pg_upgrade_is_half_done(struct pfs_pg_upgrade *u, bool rollback)
{
    const struct pfs_pg_intent *earlier = &u->earlier;

    if (!earlier->branch || earlier->rollback != rollback || strcmp(earlier->from, u->from) == 0)
        return false;
    return rollback || find_programs(u) == PFS_EEXIST;
}

int pfs_pg_upgrade_resume(struct pfs_pg_upgrade *u)
{
    struct pfs_pg_deployment *d = &u->deployment;

    u->programs = d->cluster;
    PFS_SET_TEXT(u->from, u->earlier.from);
    note_kept(u, u->earlier.branch);
    if (u->earlier.rollback && *u->kept.s && keep_for_good(u))
        return PFS_EIO;
    if (u->lacks_servers || !d->server.pid)
        return pfs_fail(PFS_EIO, "not all servers are back; see above, and then run this again");
    d->standbys.n = 0; /* they are back */
    return finish(u, !u->earlier.rollback);
}

/* --- going back ------------------------------------------------------------------------------- */

/* The old cluster goes on from its shutdown, so it needs no new timeline. */
static int unseal(struct pfs_pg_upgrade *u, struct pfs_pg_work_branch *w)
{
    const int err = pfs_pg_remove_as_owner(&w->cluster, PFS_PG_MARK_SEAL);

    (void)u;
    return err ? err : pfs_pg_remove_as_owner(&w->cluster, "standby.signal");
}

/* Clients could commit and write files until the server stopped. */
static int check_losses_again(struct pfs_pg_upgrade *u)
{
    int err = pfs_consent_has(&u->obstacles.consent, "commits") ? 0 : u->find_commits(u->ctx);

    if (!err)
        err = pfs_pg_obstacles_of_files(&u->obstacles, &u->deployment, u->previous.s);
    return err ? err : pfs_pg_obstacles_check(&u->obstacles);
}

/* For a rollback after the upgraded cluster has run. */
static int revive(struct pfs_pg_upgrade *u, struct pfs_pg_work_branch *w)
{
    int err = check_losses_again(u);

    if (!err)
        err = unseal(u, w);
    return err ? err : pfs_pg_rollback_stop_replication(&u->deployment, &u->programs, w);
}

/* Its extensions may have been uninstalled since. */
static int check_previous(struct pfs_pg_upgrade *u)
{
    static const struct pfs_pg_settings none;
    const struct pfs_pg_deployment *d = &u->deployment;
    struct pfs_pg_cluster *c = &u->programs;
    struct pfs_path libraries;
    int err = pfs_pg_cluster_find_config(c, d->is_debians ? &none : &d->given, true);

    if (!err)
        err =
            pfs_pg_cluster_setting(c, "shared_preload_libraries", libraries.s, sizeof(libraries.s));
    return err ? err : pfs_pg_check_libraries(c, libraries.s);
}

int pfs_pg_rollback_check(struct pfs_pg_upgrade *u)
{
    const struct pfs_pg_deployment *d = &u->deployment;
    int err = pfs_pg_upgrade_record_follow(d, u->bindir, &u->previous, &u->programs);

    if (!err)
        err = check_previous(u);
    if (!err)
        err = pfs_pg_obstacles_of_files(&u->obstacles, d, u->previous.s);
    if (!err)
        err = pfs_pg_deployment_check(d, &u->programs);
    return err ? err : pfs_pg_obstacles_of_deployment(&u->obstacles, d, u->programs.version);
}

int pfs_pg_rollback_run(struct pfs_pg_upgrade *u)
{
    int err = change_version(u, u->previous.s, revive);

    if (!err && may_lose_data(&u->obstacles) && u->kept_until_ns)
        err = keep_for_good(u);
    return err ? err : finish(u, false);
}

/* A server marks the control file before it accepts a commit, and never sets it back. */
static bool has_never_run(const struct pfs_pg_upgrade *u)
{
    const struct pfs_pg_cluster *c = &u->deployment.cluster;
    struct pfs_pg_control control;
    bool is_locked;

    return pfs_check_exists(c->data, "postmaster.pid", &is_locked) == 0 && !is_locked &&
           pfs_pg_cluster_control(c, PFS_PG_CONTROL_HEAD, &control) == 0 &&
           control.state == PFS_PG_SHUT_DOWN && control.checkpoint == u->converted_at;
}

/* The new server doesn't start. Returns `err`, and adds to its message. */
static int go_back_at_once(struct pfs_pg_upgrade *u, int err)
{
    const struct pfs_error why = pfs_err_save();
    struct pfs_pg_upgrade back = {
        .volume = u->volume,
        .branch = u->branch,
        .current = {.pgdata = u->deployment.pgdata.s, .bindir = u->programs.bindir}};
    int back_err;

    if (!has_never_run(u))
        return pfs_err_restore(err, &why);
    back_err = pfs_pg_deployment_stop(&u->deployment); /* its unit would keep trying */
    if (!back_err && !has_never_run(u))
        back_err = pfs_fail(PFS_ECHANGED, "the new cluster may have commits");
    if (!back_err)
        back_err = pfs_pg_deployment_find(&back.deployment, u->volume, u->branch, &back.current);
    if (!back_err)
        back_err = exchange(&back, u->kept.s, unseal);
    if (back_err)
        pfs_notice("The upgrade isn't taken back: %s", pfs_err_message());
    pfs_pg_upgrade_close(&back);
    pfs_context(pfs_err_restore(err, &why), "Postgres %s doesn't start", u->programs.version);
    u->has_changed = back_err != 0;
    return back_err ? err : start_old_again(&u->deployment, err);
}

/* --- upgrading -------------------------------------------------------------------------------- */

int pfs_pg_upgrade_rehearse(struct pfs_pg_upgrade *u)
{
    struct pfs_pg_deployment *d = &u->deployment;
    struct pfs_pg_work_branch w;
    int err = find_programs(u);

    if (!err)
        err = check(u);
    if (err)
        return err;
    pfs_notice("rehearsing the upgrade from Postgres %s to %s on a copy of %s", d->cluster.version,
               u->programs.version, u->branch);
    if ((err = pfs_pg_late_pages_baseline(d, &u->baseline)))
        return err;
    err = pfs_pg_work_branch_make(d, u->branch, &w);
    if (!err)
        err = pfs_pg_next_cluster_make(u, &w, true);
    pfs_pg_work_branch_end(d, &w);
    return err;
}

static int convert(struct pfs_pg_upgrade *u, struct pfs_pg_work_branch *w)
{
    int err = PFS_FAILPOINT("upgrade-stopped");

    if (!err)
        err = check_shut_down(&u->deployment);
    /* The baseline may have expired. All rows are checked then. */
    if (!err && *u->baseline.s)
        (void)!pfs_pg_late_pages_find(&u->deployment, u->baseline.s, &u->indexes.late_pages);
    if (!err)
        err = pfs_pg_next_cluster_make(u, w, false);
    return err ? err : pfs_pg_upgrade_record_write(&u->deployment, w);
}

int pfs_pg_upgrade_run(struct pfs_pg_upgrade *u)
{
    int err = find_again(u);

    if (!err)
        err = check(u);
    if (!err)
        err = pfs_pg_obstacles_check(&u->obstacles);
    if (!err)
        err = change_version(u, u->branch, convert);
    if (err && u->has_changed && !u->deployment.has_agent) /* agents go on trying */
        return go_back_at_once(u, err);
    return err ? err : finish(u, true);
}
