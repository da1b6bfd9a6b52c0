/* The `pagefs ha` agent of one host. In each *turn* of its loop, it collects facts, lets
 * pg/replica/failover.h choose an action, and carries that action out. It stores nothing: its mount
 * and its server die with it. So to other hosts a crashed agent is a lost host, and a restarted
 * agent begins from scratch. */
#include <errno.h>
#include <fcntl.h>
#include <poll.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "apps/ha/agent_facts.h"
#include "apps/ha/maintenance.h"
#include "apps/ha/standby_hosts.h"
#include "base/bytes.h"
#include "base/cancel.h"
#include "base/clock.h"
#include "base/failpoint.h"
#include "base/log.h"
#include "fs/node/mountpoint.h"
#include "net/address.h"
#include "pg/cluster/owner.h"
#include "pg/config/cluster_config.h"
#include "pg/instance/instance.h"
#include "pg/replica/pg_replica.h"
#include "pg/replica/replication_access.h"
#include "pg/replica/slot_handover.h"
#include "pg/replica/succession.h"

#define TURN_MS      100
#define HOLD_MS      600000 /* the primary keeps WAL for a standby that is starting */
#define REJOIN_MS    60000  /* a new primary keeps WAL for the other standbys */
#define REJOIN_SLOT  "pagefs_rejoin"
#define GRANT_MS     10000 /* between two tries to make the role for standbys */
#define PROGRAMS_MS  1000  /* interval between checks for installed versions of Postgres */
#define STALLED_MAX  30    /* tries to make a standby stream, before another one is made */
#define FAILURES_MAX 3     /* successions in a row, before the standby is given up */

/* --- actions ---------------------------------------------------------------------------------- */

/* gently: the server may shut down, until the other thread takes it for stuck. */
static void drop(struct pfs_agent *a, bool gently)
{
    const pid_t pid = a->child.pid;
    const uint64_t until_ms = pfs_mono_ms() + TURN_MS;

    a->watch.role = PFS_HA_SPARE;
    a->watch.commits = a->counted = a->has_granted = false;
    pfs_pg_sql_close(&a->conn);
    pfs_pg_sql_close(&a->hold);
    if (pid && pfs_pg_server_shut_down(pid, gently ? SIGINT : SIGQUIT) == 0)
        while ((gently || pfs_mono_ms() < until_ms) && !pfs_child_has_ended(pid))
            pfs_pg_pause();
    if (pid)
        close(a->child.log_fd);
    pfs_compute_end(&a->ha->own, gently ? SIGTERM : SIGKILL);
    a->watch.server = a->child.pid = 0;
    (void)!pfs_pg_server_end(pid, SIGQUIT, 10);
    a->dropped_ms = pfs_mono_ms();
    if (a->f.own == a->f.named) /* what has failed here may work elsewhere */
        a->yield_ms = pfs_mono_ms() + (gently ? 2 * a->ha->timeout_ms : a->pause_ms);
    a->f = (struct pfs_failover_facts){.named = a->f.named, .warm = a->f.warm};
    a->stalled = a->failures = 0;
    a->rejoin_ms = a->programs_ms = 0;
    a->progress = (struct pfs_pg_progress){0};
    a->samples.n = 0;
}

static bool has_other_hosts(const struct pfs_ha *ha)
{
    const struct pfs_members *safekeepers = &ha->catalog.safekeepers;

    for (unsigned i = 0; i < safekeepers->n; i++)
        if (!pfs_address_is_loopback(safekeepers->at[i].address))
            return true;
    return false;
}

/* Let standbys in, if they may come from other hosts, and the user hasn't said how. This may add to
 * the settings for the start. */
static int prepare_access(const struct pfs_ha *ha, struct pfs_pg_settings *settings)
{
    int err = 0;

    if (ha->manual_access)
        return 0;
    if (has_other_hosts(ha)) {
        err = pfs_pg_access_adopt(&ha->cluster);
        if (!err && !ha->primary && !ha->cold)
            err = pfs_pg_access_configure(&ha->cluster, settings);
    }
    return err ? err : pfs_pg_access_encrypt(&ha->cluster, settings);
}

/* The cluster was prepared when it was mounted. */
static int start(struct pfs_agent *a)
{
    struct pfs_ha *ha = a->ha;
    struct pfs_pg_cluster *c = &ha->cluster;
    struct pfs_pg_settings settings = {0};
    struct pfs_pg_instance i = {
        .spec = {.role = ha->role, .mode = a->f.replica ? PFS_PG_STANDBY : PFS_PG_PRIMARY},
        .needs = PFS_HA_NEEDS,
        .cluster = c,
        .root = ha->dir.s,
        .given = &settings};
    /* An agent that is told to stop completes the start, and then steps down in order. */
    const unsigned ignored = pfs_cancel_ignore(PFS_CANCEL_ALL);
    int err = pfs_pg_cluster_find_config(c, &ha->settings, false);

    if (!err)
        err = pfs_pg_settings_append(&settings, &ha->settings);
    /* Also for a standby, which is promoted without a restart. The server is needed in any case. */
    if (!err && prepare_access(ha, &settings))
        pfs_log_warn("ha", "standbys may be unable to connect: %s", pfs_err_message());
    if (!err && !a->f.replica)
        err = pfs_pg_replica_stop_streaming(c);
    a->watch.reads = true; /* Postgres may recover first, however long that takes */
    if (!err)
        err = pfs_pg_instance_configure(&i);
    a->watch.reads = false;
    if (!err)
        err = pfs_pg_instance_spawn(&i, c->data, &a->child);
    pfs_cancel_restore(ignored);
    pfs_pg_instance_release(&i);
    pfs_pg_settings_release(&settings);
    a->watch.server = a->child.pid = err ? 0 : a->child.pid;
    a->f.lost = err != 0;
    if (err)
        pfs_agent_check_configuration(a);
    return err;
}

/* After this host has become a branch's writer, or has changed its seal. */
static int read_seal(struct pfs_agent *a)
{
    struct pfs_path seal;
    int err = pfs_pg_mark_read(&a->ha->cluster, PFS_PG_MARK_SEAL, &seal);

    a->f.sealed = *seal.s;
    if (!err)
        err = pfs_ha_refresh(a->ha, &a->f.named);
    a->f.lost = err != 0;
    return err;
}

static int take(struct pfs_agent *a)
{
    pfs_log_info("ha", "taking over branch %s, without a standby", a->ha->branch);
    if (pfs_ha_take(a->ha) == 0)
        return read_seal(a);
    a->yield_ms = pfs_mono_ms() + a->pause_ms;
    return PFS_EIO;
}

/* Two agents with one name would discard each other's standby for ever. */
static int check_name_is_ours(struct pfs_agent *a)
{
    const struct pfs_branch_ref *ref;
    struct pfs_writer_liveness news;
    uint32_t named;
    const int err = pfs_ha_refresh(a->ha, &named);

    if (err || !(ref = pfs_ha_replica(a->ha)) || ref->id == a->copied)
        return err;
    pfs_ha_watch_writer(&a->watch, ref->id, &news);
    if (news.state == PFS_WRITER_UNKNOWN)
        return pfs_fail(PFS_EAGAIN, "too few safekeepers report whether branch %s has a writer",
                        ref->name);
    if (news.state != PFS_WRITER_HEARD)
        return 0;
    return pfs_fail(PFS_EBUSY,
                    "branch %s is written at %s: if the agent there is named %s too, give one of "
                    "them another --node",
                    ref->name, news.host, a->ha->node.s);
}

static int copy(struct pfs_agent *a)
{
    int err = check_name_is_ours(a);

    if (!err)
        err = pfs_ha_renewal_take_try(a) ? pfs_ha_renew(a->ha) : pfs_ha_copy(a->ha);
    if (!err)
        a->copied = a->ha->own.branch;
    a->f.replica = !err;
    a->follows = false;
    return err;
}

static int follow(struct pfs_agent *a)
{
    const struct pfs_ha *ha = a->ha;
    const struct pfs_path mount = pfs_path("%s/" PFS_HIDDEN_NAME, ha->dir.s);
    const struct pfs_pg_primary primary = {ha->own.volume.s, mount.s, ha->branch,
                                           ha->cluster.data + strlen(ha->dir.s), ha->primary};
    int err;

    if (a->follows && a->f.server == PFS_SERVER_STARTING && pfs_mono_ms() < a->retry_ms + HOLD_MS)
        return 0;
    pfs_pg_sql_close(&a->hold);
    if (a->follows && (a->streams || a->progress.holds_back || a->f.server == PFS_SERVER_STARTING))
        return 0;
    err = pfs_pg_cluster_find_config(&a->ha->cluster, &ha->settings, false);
    if (!err)
        err = pfs_pg_replica_stream_from(&ha->cluster, &primary, ha->node.s, NULL, &a->hold);
    a->f.lost = err == PFS_ECHANGED;
    if (err)
        return err;
    a->follows = true;
    a->retry_ms = pfs_mono_ms() + PFS_AGENT_RETRY_MS;
    if (!a->child.pid)
        return start(a);
    kill(a->child.pid, SIGHUP);
    a->f.lost = ++a->stalled > STALLED_MAX;
    return a->f.lost ? pfs_fail(PFS_EIO, "the standby isn't replaying WAL: creating a new one") : 0;
}

/* Recover on the branch itself, as a host without a standby does. */
static int take_instead(struct pfs_agent *a, const char *why)
{
    pfs_log_info("ha", "giving up the standby: %s", why);
    drop(a, false);
    a->watch.reads = true;
    return PFS_FAILPOINT("ha-given-up") ? PFS_EIO : take(a);
}

static int succeed(struct pfs_agent *a)
{
    const struct pfs_ha *ha = a->ha;
    struct pfs_pg_succession s = {.volume = ha->own.volume.s,
                                  .name = ha->branch,
                                  .root = ha->dir.s,
                                  .replica = &ha->cluster,
                                  .url = ha->url,
                                  .fence = &a->watch.fence,
                                  .patience_ms = 2 * ha->timeout_ms,
                                  .stuck_ms = &a->watch.stuck_ms,
                                  .may_decline = true};
    int err;

    pfs_log_info("ha", "taking over branch %s, with the standby", ha->branch);
    pfs_pg_sql_close(&a->hold);
    err = pfs_pg_succession_run(&s);
    if (s.declined) {
        err = take_instead(a, pfs_err_message());
        pfs_compute_end(s.fence, SIGKILL);
        pfs_pg_succession_clean(ha->dir.s);
        return err;
    }
    if (!err)
        a->f.named = a->f.own;
    a->f.lost = s.unfit || (err && ++a->failures == FAILURES_MAX);
    a->missed_ms = 0;
    return err;
}

/* Stop the server, but keep its mount. If it hangs, the other thread ends both. Returns whether it
 * has ended; if not, the next turn drops it. */
static bool stop_server(struct pfs_agent *a)
{
    const pid_t pid = a->child.pid;

    pfs_pg_sql_close(&a->conn);
    pfs_pg_server_shut_down(pid, SIGINT);
    while (!pfs_child_has_ended(pid) && !pfs_compute_is_lost(&a->ha->own)) {
        if (pfs_ha_maintenance_is_wanted(a->maintenance_fd)) /* the command has its own limit */
            a->watch.stuck_ms = 0;
        pfs_pg_pause();
    }
    if (!pfs_child_has_ended(pid))
        return false;
    close(a->child.log_fd);
    a->watch.server = a->child.pid = 0;
    return pfs_pg_server_stop(pid, 0, 10) == 0;
}

/* Postgres loads slots only when it starts. */
static int restart(struct pfs_agent *a)
{
    pfs_log_info("ha", "restarting the standby, with the primary's replication slots");
    return stop_server(a) ? start(a) : 0;
}

static bool has_other_standbys(const struct pfs_agent *a)
{
    const struct pfs_catalog *c = &a->ha->catalog;

    for (unsigned i = 0; i < c->n_branches; i++)
        if (c->branches[i].id != a->f.own && pfs_ha_is_replica(a->ha, &c->branches[i]))
            return true;
    return false;
}

/* The first checkpoint after the promotion would remove WAL that other standbys may still lack.
 * This must not wait, not even for a login: the old primary's locks last until the promotion. */
static void hold_wal_for_others(struct pfs_agent *a)
{
    if (!a->conn || !has_other_standbys(a) ||
        pfs_pg_sql(a->conn, "set lock_timeout = 100", NULL, NULL, 0))
        return;
    if (pfs_pg_sql(a->conn, "select pg_create_physical_replication_slot($1, true, true)",
                   REJOIN_SLOT, NULL, 0))
        pfs_log_info("ha", "no WAL is kept for the other standbys: %s", pfs_err_message());
    a->rejoin_ms = pfs_mono_ms() + REJOIN_MS;
    (void)!pfs_pg_sql(a->conn, "set lock_timeout = 0", NULL, NULL, 0);
}

/* A temporary slot also goes with its session, and with any error in it. */
static void release_wal(struct pfs_agent *a)
{
    if (!a->rejoin_ms || pfs_mono_ms() < a->rejoin_ms || a->watch.cut_off)
        return;
    a->rejoin_ms = 0;
    if (a->conn)
        (void)!pfs_pg_sql(a->conn,
                          "select pg_drop_replication_slot(slot_name) from pg_replication_slots "
                          "where slot_name = $1 and temporary",
                          REJOIN_SLOT, NULL, 0);
}

static int promote(struct pfs_agent *a)
{
    const struct pfs_pg_cluster *c = &a->ha->cluster;
    bool is_marked, has_slots;
    int err;

    if (a->server.pid != a->child.pid) /* it can't take signals yet */
        return 0;
    if ((err = pfs_check_exists(c->data, PFS_PG_MARK_REPLICA, &is_marked)) ||
        (err = pfs_pg_slots_are_staged(c, &has_slots)))
        return err;
    if (has_slots)
        return restart(a);
    if (is_marked) {
        hold_wal_for_others(a);
        if ((err = pfs_pg_replica_stop_streaming(c)) ||
            (err = pfs_pg_remove_as_owner(c, PFS_PG_MARK_REPLICA)))
            return err;
        kill(a->child.pid, SIGHUP);
    }
    return pfs_pg_server_promote(c, a->child.pid);
}

/* Once for each new primary. A failure is no reason to give the server up. */
static void grant_access(struct pfs_agent *a)
{
    const struct pfs_ha *ha = a->ha;

    if (a->has_granted || ha->manual_access || !a->conn || a->watch.cut_off ||
        pfs_agent_role_now(a) != PFS_HA_PRIMARY || pfs_mono_ms() < a->grant_ms)
        return;
    const unsigned ignored = pfs_cancel_ignore(PFS_CANCEL_ALL);
    const int err = pfs_pg_access_grant(&ha->cluster, a->conn, ha->dir.s, ha->branch);

    pfs_cancel_restore(ignored);
    /* Standbys on this host need no password, and so no secret. */
    a->has_granted = !err || (err == PFS_EPERM && !has_other_hosts(ha));
    if (a->has_granted)
        return;
    pfs_log_warn("ha", "standbys may be unable to connect: %s", pfs_err_message());
    a->grant_ms = pfs_mono_ms() + GRANT_MS;
}

/* So that an upgrade can check all hosts before it begins. */
static void report_programs(struct pfs_agent *a)
{
    if (pfs_agent_role_now(a) != PFS_HA_STANDBY || !a->f.written ||
        pfs_mono_ms() < a->programs_ms + PROGRAMS_MS)
        return;
    a->programs_ms = pfs_mono_ms();
    if (pfs_ha_report_programs(a->ha))
        pfs_log_debug("ha", "recording the installed versions: %s", pfs_err_message());
}

static int act(struct pfs_agent *a, enum pfs_failover_action action)
{
    const bool by_hand = a->f.replica && a->f.server == PFS_SERVER_PRIMARY;
    const bool may_retry = pfs_mono_ms() >= a->retry_ms && !pfs_ha_renewal_is_on_hold(a);

    switch (action) {
    case PFS_FAILOVER_DROP:
        drop(a, false);
        return by_hand ? pfs_ha_discard(a->ha, true) : 0;
    case PFS_FAILOVER_TAKE:
        return take(a);
    case PFS_FAILOVER_START:
        return start(a);
    case PFS_FAILOVER_COPY:
        return may_retry ? copy(a) : 0;
    case PFS_FAILOVER_FOLLOW:
        return may_retry ? follow(a) : 0;
    case PFS_FAILOVER_SUCCEED:
        return pfs_agent_is_delayed(a) ? take_instead(a, "it is delayed") : succeed(a);
    case PFS_FAILOVER_RESUME:
        return pfs_pg_succession_resume(a->ha->own.volume.s, &a->ha->cluster) ? PFS_EIO
                                                                              : read_seal(a);
    case PFS_FAILOVER_PROMOTE:
        return promote(a);
    default:
        return 0;
    }
}

/* --- maintenance ------------------------------------------------------------------------------ */

static void begin_maintenance(struct pfs_agent *a)
{
    pfs_log_info("ha", "stopping the primary for maintenance, without a fail-over");
    a->watch.role = PFS_HA_STARTING;
    a->watch.commits = false;
    a->in_maintenance = stop_server(a) && !pfs_compute_is_lost(&a->ha->own);
    a->f.server = PFS_SERVER_NONE;
}

/* Mount the branch that has the name now. A second mount writes it meanwhile, or another host would
 * find it vacant. */
static int move_to_successor(struct pfs_agent *a)
{
    const struct pfs_ha *ha = a->ha;
    const struct pfs_pg_succession s = {.volume = ha->own.volume.s,
                                        .name = ha->branch,
                                        .root = ha->dir.s,
                                        .url = ha->url,
                                        .fence = &a->watch.fence};
    int err = pfs_pg_succession_fence(&s);

    drop(a, false);
    a->watch.reads = true;
    if (!err)
        err = take(a);
    a->watch.reads = false;
    pfs_compute_end(s.fence, SIGKILL);
    pfs_pg_succession_clean(ha->dir.s);
    return err;
}

/* The command may have sealed our branch, or given its name to another that our mount writes. If a
 * different host has taken over instead, we are lost like any fenced primary. */
static int end_maintenance(struct pfs_agent *a)
{
    const struct pfs_path writer = pfs_path("%s", a->writer.host);
    struct pfs_writer_liveness news;
    int err = pfs_ha_refresh(a->ha, &a->f.named);

    a->in_maintenance = false;
    a->f.lost = err != 0;
    if (err)
        return err;
    if (a->f.named == a->f.own)
        return read_seal(a);
    pfs_ha_watch_writer(&a->watch, a->f.named, &news);
    if (news.state == PFS_WRITER_HEARD && strcmp(news.host, writer.s) != 0)
        return 0;
    return move_to_successor(a);
}

/* Returns whether a command has the branch to itself, so that the agent must do nothing. */
static bool allow_maintenance(struct pfs_agent *a)
{
    const bool is_wanted = pfs_ha_maintenance_is_wanted(a->maintenance_fd);

    if (is_wanted && pfs_agent_role_now(a) == PFS_HA_PRIMARY) {
        begin_maintenance(a);
        pfs_agent_publish(a);
    } else if (!is_wanted && a->in_maintenance && end_maintenance(a)) {
        pfs_agent_note_failure(a);
    }
    return a->in_maintenance;
}

/* --- the loop --------------------------------------------------------------------------------- */

/* A checkpoint while clients still work leaves little to do at the shutdown. */
static void step_down(struct pfs_agent *a)
{
    if (pfs_agent_role_now(a) == PFS_HA_PRIMARY && a->conn) {
        pfs_pg_sql_send(a->conn, "checkpoint");
        for (; pfs_pg_sql_is_busy(a->conn); pfs_pg_pause())
            a->watch.stuck_ms = 0;
    }
    drop(a, a->f.own == a->f.named && !a->f.lost);
}

static void turn(struct pfs_agent *a)
{
    enum pfs_failover_action action = PFS_FAILOVER_WAIT;
    bool takes_over = false;
    int err;

    a->watch.stuck_ms = 0;
    a->watch.named = a->f.named;
    if (allow_maintenance(a)) {
        (void)poll(NULL, 0, TURN_MS);
        return;
    }
    if (atomic_exchange(&a->watch.step_down, false) && pfs_agent_role_now(a) == PFS_HA_PRIMARY)
        step_down(a);
    pfs_agent_poll_host(a);
    err = a->f.lost ? 0 : pfs_agent_poll_writer(a);
    a->f.replica &= a->f.own != a->f.named;
    pfs_agent_publish(a);
    grant_access(a);
    release_wal(a);
    report_programs(a);
    if (!err && pfs_ha_renewal_turn(a))
        drop(a, false);
    /* All safekeepers that we know may have been replaced. With a server, don't wait for that. */
    if (!err && !a->f.own && a->writer.state == PFS_WRITER_UNKNOWN)
        err = pfs_ha_refresh(a->ha, &(uint32_t){0});
    if (!err) {
        action = pfs_failover_choose(&a->f);
        takes_over = action == PFS_FAILOVER_TAKE || action == PFS_FAILOVER_SUCCEED ||
                     (action == PFS_FAILOVER_DROP && a->f.vacant);
        a->watch.reads = action == PFS_FAILOVER_TAKE || action == PFS_FAILOVER_COPY;
        err = act(a, action);
        a->watch.reads = false;
    }
    if (err && !a->watch.stop)
        pfs_agent_note_failure(a);
    if (err || !takes_over)
        (void)poll(NULL, 0, TURN_MS);
}

static int run(struct pfs_agent *a)
{
    int err;

    setenv("PGDATABASE", "postgres", 0); /* not later, when there are threads */
    pfs_log_set_level(PFS_LOG_INFO);
    pfs_ha_watch_signals();
    pfs_pg_succession_clean(a->ha->dir.s);
    if ((err = pfs_compute_clear(a->ha->dir.s)) || (err = pfs_ha_connect(a->ha)) ||
        (err = pfs_ha_refresh(a->ha, &a->f.named)) || (err = pfs_ha_watch_start(&a->watch, a->ha)))
        return err;
    pfs_cancel_by(&a->watch.stop);
    while (!a->watch.stop)
        turn(a);
    pfs_cancel_by(NULL);
    pfs_agent_poll_host(a);
    step_down(a);
    pfs_ha_renewal_release(&a->renewal);
    pfs_served_volume_stop_in(a->ha->pageservers, (unsigned)a->ha->timeout_ms);
    if (check_name_is_ours(a) || pfs_ha_discard(a->ha, false))
        pfs_agent_note_failure(a);
    pfs_ha_watch_stop(&a->watch);
    return 0;
}

int pfs_ha_agent(struct pfs_ha *ha)
{
    const struct pfs_path path = pfs_runtime_path("ha", ha->dir.s);
    struct pfs_agent a = {.ha = ha, .f.warm = !ha->cold};
    int err;

    a.status_fd = open(path.s, O_RDWR | O_CREAT | O_CLOEXEC, 0600);
    if (a.status_fd < 0)
        return pfs_fail_errno(errno, "%s", path.s);
    /* Byte 0 keeps other agents out. Locking the rest says that the status is this agent's. */
    if (lockf(a.status_fd, F_TLOCK, 1) != 0) {
        err = pfs_fail(PFS_EBUSY, "an agent runs for %s already", ha->dir.s);
    } else if ((err = pfs_ha_maintenance_open(ha, &a.maintenance_fd)) == 0) {
        pfs_agent_publish(&a);
        err = lockf(a.status_fd, F_TLOCK, 0) ? pfs_fail_errno(errno, "%s", path.s) : run(&a);
        close(a.maintenance_fd);
    }
    close(a.status_fd);
    return err;
}
