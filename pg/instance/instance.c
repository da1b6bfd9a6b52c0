#include "pg/instance/instance.h"

#include <fcntl.h>
#include <stdatomic.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "base/beneath.h"
#include "base/bytes.h"
#include "base/cancel.h"
#include "base/json_fields.h"
#include "base/notice.h"
#include "pg/cluster/owner.h"
#include "pg/cluster/pending_timeline.h"
#include "pg/cluster/unlogged.h"
#include "pg/instance/disarm.h"
#include "pg/policy/cluster_detach.h"
#include "pg/policy/copy_settings.h"
#include "pg/policy/import_source.h"
#include "pg/policy/listening.h"
#include "pg/policy/quick_recovery.h"
#include "pg/policy/tuning_rules.h"
#include "pg/policy/visibility_maps.h"
#include "pg/process/role_of_data.h"
#include "pg/replica/pg_replica.h"
#include "pg/replica/slot_handover.h"
#include "pg/sandbox/isolation.h"
#include "pg/sandbox/sandbox.h"
#include "pg/scratch/scratch_databases.h"

/* --- the plan --------------------------------------------------------------------------------- */

/* A replica, a follower and a sealed primary have their standby.signal from pagefs. */
static bool is_own_standby(const char *data)
{
    unsigned flags;

    return pfs_exists(data, "standby.signal") && !pfs_exists(data, PFS_PG_FOLLOWER_MARK) &&
           !pfs_exists(data, PFS_PG_FOLLOWED_MARK) && !pfs_exists(data, PFS_SEAL_NAME) &&
           !pfs_exists(data, PFS_REPLICA_NAME) && pfs_pg_data_flags(data, &flags) == 0 &&
           flags == PFS_CLUSTER_IS_COPY;
}

static int make_plan(struct pfs_pg_instance *i)
{
    struct pfs_pg_plan_facts facts = {.keeps = i->keeps};
    int err = 0;

    if (i->has_plan)
        return 0;
    PFS_SET_TEXT(i->spec.manager, i->needs.manager ? i->needs.manager : PFS_PG_BY_USER);
    if (i->spec.role == PFS_PG_COPY && i->spec.mode != PFS_PG_STANDBY) {
        facts.is_own_standby = i->spec.mode == PFS_PG_PRIMARY && is_own_standby(i->cluster->data);
        err = pfs_pg_disarm_inspect(i->cluster, &facts);
    }
    i->plan = pfs_pg_plan(&i->spec, &i->needs, &facts);
    i->may_be_lazy &= i->plan.detach && !facts.ran_here; /* a lazy recovery may have failed here */
    /* A lazy recovery leaves out records of the WAL, which a slot may still have to deliver. */
    if (i->may_be_lazy && !i->plan.drops_slots)
        i->may_be_lazy = !pfs_pg_cluster_has_slots(i->cluster);
    i->has_plan = !err;
    return err;
}

/* --- 1: sandbox and links --------------------------------------------------------------------- */

static int turn_links_inward(const struct pfs_pg_cluster *c)
{
    return pfs_pg_cluster_redirect_links(c, false);
}

/* A copy that keeps its sockets among the original's files has to do without a sandbox. */
static int detach(const struct pfs_pg_instance *i)
{
    struct pfs_pg_cluster *c = i->cluster;
    bool hidden = false;
    int err = pfs_pg_cluster_detach(c);

    if (!err && !i->needs.is_temporary) /* a temporary server has a private socket */
        err = pfs_pg_sockets_are_hidden(c, i->given, &hidden);
    if (!err && hidden) {
        pfs_pg_sandbox_release(&c->sandbox);
        err = pfs_pg_cluster_detach(c);
    }
    return err;
}

static int isolate(const struct pfs_pg_instance *i)
{
    struct pfs_pg_cluster *c = i->cluster;
    const int err = pfs_pg_isolate(c, i->given);

    if (!err && i->confinement && (!pfs_pg_sandbox_exists(&c->sandbox) || c->sandbox.network <= 0))
        return pfs_fail(
            PFS_EPERM,
            "the server can't be isolated from its original's files and from the network: that "
            "needs root, and in a container CAP_SYS_ADMIN and CAP_NET_ADMIN");
    return err;
}

static int ask_for_lazy_redo(struct pfs_pg_instance *i)
{
    i->lazy = (struct pfs_pg_lazy_start){.given = i->given, .is_kept = !i->needs.is_temporary};
    i->lazy.changes_foreign_servers =
        pfs_pg_disarm_changes_foreign_servers(i->cluster, i->given, i->keeps);
    return pfs_pg_lazy_ask(&i->lazy, i->cluster);
}

int pfs_pg_instance_prepare(struct pfs_pg_instance *i)
{
    const struct pfs_pg_plan *plan = &i->plan;
    struct pfs_pg_cluster *c = i->cluster;
    int err = pfs_pg_scratch_take_in(c);

    if (!err)
        err = make_plan(i);
    if (!err && !plan->follows)
        err = pfs_pg_source_leave(c);
    if (!err) /* what an interrupted recovery has left */
        err = pfs_pg_unlogged_discard(c);
    if (!err && plan->resumes_timeline)
        err = pfs_pg_timeline_resume(c);
    if (!err && plan->resumes_promotion)
        err = pfs_pg_replica_resume_promotion(c);
    if (!err && plan->sandbox)
        err = pfs_pg_sandbox_make_with(c, i->root, i->confinement);
    if (!err && i->may_be_lazy)
        err = ask_for_lazy_redo(i);
    if (!err && plan->own_links)
        err = plan->detach ? detach(i) : pfs_pg_owner_run(c, turn_links_inward);
    if (!err && plan->sandbox)
        err = isolate(i);
    if (!err)
        err = pfs_pg_lazy_start_worker(&i->lazy, c);
    return err || !plan->attach ? err : pfs_pg_cluster_attach(c);
}

/* --- 2: settings, slots and the role --------------------------------------------------------- */

static int add_buffers(struct pfs_pg_instance *i)
{
    i->budget_bytes = pfs_max64(i->budget_bytes, i->recovery_bytes);
    if (i->cluster->sandbox.is_token)
        i->recovery_bytes = 0;
    else
        i->recovery_bytes = pfs_pg_recovery_prepare(i->cluster, i->budget_bytes, &i->replay);
    return pfs_pg_settings_add(&i->settings, "shared_buffers=%uMB",
                               (unsigned)((PFS_PG_SMALL_BUFFERS + i->recovery_bytes) >> 20));
}

static int add_settings(struct pfs_pg_instance *i)
{
    const struct pfs_pg_plan *plan = &i->plan;
    const struct pfs_pg_cluster *c = i->cluster;
    struct pfs_pg_settings *s = &i->settings;
    int err = plan->may_stand_by ? pfs_pg_standby_settings(s, c, plan->apart)
              : plan->apart      ? pfs_pg_copy_settings(s, c, i->given)
                                 : pfs_pg_original_settings(s, c);

    if (plan->restores)
        pfs_pg_allow_restore(s);
    if (!err && plan->small)
        err = add_buffers(i);
    else if (!err && !c->sandbox.is_token)
        (void)pfs_pg_recovery_prepare(c, pfs_pg_recovery_budget(), &i->replay);
    if (!err && plan->sized && !(err = pfs_pg_copy_memory(s, c)))
        err = pfs_pg_tuning_add_images(s, c, i->given);
    if (!err && i->spec.mode == PFS_PG_STANDBY)
        err = pfs_pg_replica_settings(s);
    else if (!err && (plan->may_stand_by || plan->apart))
        err = pfs_pg_slots_settings(s, c);
    if (!err && plan->listening == PFS_PG_LISTEN_LOOPBACK)
        err = pfs_pg_copy_listening(s, c, !i->sockets_only);
    if (!err && i->port)
        err = pfs_pg_settings_add(s, "port=%u", i->port);
    if (!err && i->own)
        err = pfs_pg_settings_add_list(s, i->own);
    if (!err)
        err = pfs_pg_settings_add(s, "%s", pfs_pg_spec_setting(&i->spec).s);
    return err ? err : pfs_pg_settings_append(s, i->given);
}

/* A server that still has to be promoted is a standby, whatever its mode. */
static int disarm(const struct pfs_pg_instance *i)
{
    const struct pfs_pg_cluster *c = i->cluster;

    return pfs_pg_disarm(&(struct pfs_pg_disarm){
        .cluster = c,
        .lines = &i->block_lines,
        .server = &i->settings,
        .may_run_sql = !i->only_recovers,
        .is_standby = !i->plan.owns_catalogs || pfs_exists(c->data, "standby.signal"),
        .is_temporary = i->needs.is_temporary,
        /* Commands such as `pg diff` and `undo` need the state as it was stored. */
        .keeps_stale_views = i->needs.is_temporary && !i->only_queried,
        .keeps = i->keeps});
}

/* A standby follows its primary's subscriptions, also when they are disabled. */
static int rearm(const struct pfs_pg_instance *i)
{
    const struct pfs_pg_cluster *c = i->cluster;
    int err;

    if (i->plan.owns_catalogs)
        return pfs_pg_rearm(c, &i->settings);
    err = pfs_pg_remove_as_owner(c, PFS_PG_REWOUND_MARK);
    return err ? err : pfs_pg_role_block_write(c, PFS_PG_ORIGINAL, PFS_BLOCK_NONE, NULL);
}

int pfs_pg_instance_configure(struct pfs_pg_instance *i)
{
    const struct pfs_pg_plan *plan = &i->plan;
    const struct pfs_pg_cluster *c = i->cluster;
    int err = make_plan(i);

    if (!err && plan->apart && !(err = pfs_pg_disarm_begin(c)))
        err = pfs_pg_job_settings(&i->block_lines, c, plan->may_stand_by ? NULL : i->given,
                                  plan->runs_jobs);
    if (!err && plan->drops_slots)
        err = pfs_pg_disarm_slots(c);
    if (!err && plan->installs_slots)
        err = pfs_pg_slots_install(c);
    if (!err)
        err = add_settings(i);
    if (!err && !c->sandbox.is_token) /* otherwise the mount, which has read the WAL, does it */
        pfs_pg_visibility_maps_fill(c);
    if (err)
        return err;
    return plan->apart ? disarm(i) : rearm(i);
}

/* --- 3: the process --------------------------------------------------------------------------- */

static void discard_server(struct pfs_pg_child *child, int signal)
{
    const struct pfs_error why = pfs_err_save();

    pfs_close_quietly(child->log_fd);
    (void)!pfs_pg_server_stop(child->pid, signal, 60);
    child->pid = 0;
    (void)!pfs_err_restore(PFS_EIO, &why);
}

/* A wait closes the log, so the caller's own wait gets another descriptor. That wait returns at
 * once, since the server is ready or the user has interrupted this. */
static int await_lazy_server(const struct pfs_pg_instance *i, struct pfs_pg_child *child)
{
    const struct pfs_pg_child first = *child;
    struct pfs_pg_server server;
    int err = pfs_pg_lazy_confirm(i->cluster);

    if (err)
        return err;
    child->log_fd = open(pfs_path("/proc/self/fd/%d", first.log_fd).s, O_RDONLY | O_CLOEXEC);
    err = pfs_pg_server_wait(i->cluster, &first, &server);
    if (err >= 0)
        return 0;
    child->pid = 0; /* it has exited */
    return err;
}

/* A command that starts many servers, as bisect does, tells of the first failure only. */
static void tell_of_failure(const struct pfs_pg_instance *i)
{
    static atomic_bool has_told;

    if (i->needs.is_temporary && atomic_exchange(&has_told, true))
        return;
    pfs_notice("The lazy start has failed, so Postgres recovers by itself, which takes longer and "
               "loses nothing. The reason: %s",
               pfs_err_message());
}

/* What the mount has found out about the WAL still holds, so only the recovery is planned anew. */
static int fall_back(struct pfs_pg_instance *i)
{
    int err;

    tell_of_failure(i);
    if ((err = pfs_pg_lazy_withdraw(&i->lazy, i->cluster)))
        return err;
    pfs_pg_visibility_maps_fill(i->cluster);
    pfs_pg_settings_release(&i->settings);
    return add_settings(i);
}

static int spawn_server(struct pfs_pg_instance *i, const char *log_dir, struct pfs_pg_child *out)
{
    int err =
        pfs_pg_server_spawn(i->cluster, &i->settings, log_dir, i->needs.dies_with_parent, out);

    if (err || !i->cluster->sandbox.is_token || !(err = await_lazy_server(i, out)))
        return err;
    discard_server(out, SIGINT); /* SIGQUIT would dump the core of one that has only just begun */
    if (i->lazy.is_required || (err = fall_back(i)))
        return err;
    return pfs_pg_server_spawn(i->cluster, &i->settings, log_dir, i->needs.dies_with_parent, out);
}

int pfs_pg_instance_spawn(struct pfs_pg_instance *i, const char *log_dir, struct pfs_pg_child *out)
{
    const struct pfs_pg_cluster *c = i->cluster;
    struct pfs_pg_isolated_port port;
    int err = pfs_pg_isolated_port_open(c, &i->settings, &port);

    if (!err)
        err = spawn_server(i, log_dir, out);
    if (!err && (err = pfs_pg_isolated_port_start(c, &port, out->pid)))
        discard_server(out, SIGQUIT);
    pfs_pg_isolated_port_close(&port);
    out->replay = i->replay;
    return err;
}

int pfs_pg_instance_spawn_private(const struct pfs_pg_cluster *c, const struct pfs_pg_settings *s,
                                  struct pfs_pg_child *out)
{
    const struct pfs_pg_spec spec = {PFS_PG_COPY, PFS_PG_STANDBY, PFS_PG_BY_COMMAND, false};
    struct pfs_pg_settings line = {0};
    int err;

    if (!(err = pfs_pg_settings_append(&line, s)) &&
        !(err = pfs_pg_settings_add(&line, "%s", pfs_pg_spec_setting(&spec).s)))
        err = pfs_pg_server_spawn(c, &line, c->data, true, out);
    pfs_pg_settings_release(&line);
    return err;
}

int pfs_pg_instance_start(struct pfs_pg_instance *i, const char *log_dir, struct pfs_pg_child *out)
{
    bool promotes = false;
    int err;

    if ((err = pfs_pg_instance_prepare(i)) || (err = pfs_pg_instance_configure(i)))
        return err;
    /* Only now: a standby's subscriptions couldn't be disconnected. */
    if (i->only_queried && i->recovery_bytes > 0 && !pfs_pg_recovery_has_user_settings(i->given))
        err = pfs_pg_recovery_skip_checkpoint(i->cluster, &i->settings, &promotes);
    if (!err)
        err = pfs_pg_instance_spawn(i, log_dir, out);
    out->promotes = promotes;
    return err;
}

int pfs_pg_instance_start_outside(const struct pfs_pg_outage *o, const struct pfs_pg_cluster *c)
{
    struct pfs_pg_settings s = {0};
    struct pfs_pg_server server;
    struct pfs_pg_child child;
    const unsigned ignored = pfs_cancel_ignore(PFS_CANCEL_ALL);
    int err;

    pfs_pg_visibility_maps_fill(c);
    pfs_cancel_restore(ignored);
    if (*pfs_pg_debian_name(c).s)
        return pfs_pg_debian_start(c, &server);
    err = pfs_pg_settings_append(&s, &o->settings);
    if (!err)
        err = pfs_pg_settings_add(&s, "port=%u", o->port);
    if (!err)
        err = pfs_pg_server_spawn(c, &s, c->data, false, &child);
    pfs_pg_settings_release(&s);
    return err ? err : pfs_pg_server_wait_fully(c, &child, &server);
}

void pfs_pg_instance_release(struct pfs_pg_instance *i)
{
    pfs_pg_lazy_release(&i->lazy);
    pfs_pg_settings_release(&i->block_lines);
    pfs_pg_settings_release(&i->settings);
    pfs_pg_sandbox_release(&i->cluster->sandbox);
}
