/* The agent of one host. In each turn it collects facts, lets pg/ha/failover.h choose, and does
 * that. It stores nothing: its mount and its server die with it, so to the others a crashed agent
 * is a lost host, and a new one begins like the first. */
#include <errno.h>
#include <fcntl.h>
#include <poll.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "base/bytes.h"
#include "base/cancel.h"
#include "base/clock.h"
#include "base/json.h"
#include "base/log.h"
#include "fs/node/mountpoint.h"
#include "pg/ha/branch_start.h"
#include "pg/ha/failover.h"
#include "pg/ha/ha_watch.h"
#include "pg/ha/pg_replica.h"
#include "pg/ha/slot_handover.h"
#include "pg/ha/succession.h"
#include "pg/server/commits.h"
#include "pg/server/copy_settings.h"
#include "pg/server/last_words.h"
#include "pg/server/owner.h"

#define TURN_MS      100
#define RECONNECT_MS 400    /* a writer whose connections break has new ones by then */
#define HOLD_MS      600000 /* the primary keeps WAL for a standby that is starting */
#define RETRY_MS     500    /* after a failure; doubles with each further one */
#define RETRY_MAX_MS 16000
#define COMMITS_MS   1000 /* between two questions to a primary that accepts commits */
#define STALLED_MAX  30   /* tries to make a standby stream, before another one is made */
#define FAILURES_MAX 3    /* successions in a row, before the standby is given up */

struct agent {
    struct pfs_ha *ha;
    struct pfs_ha_watch watch;
    struct pfs_failover_facts f;

    struct pfs_writer_news writer; /* of the named branch */
    uint64_t missed_ms;            /* since when it is missed; 0: it isn't */
    uint64_t yield_ms;             /* until then, others are to take over */
    uint64_t dropped_ms;           /* older reports may tell of our own mount */
    uint64_t retry_ms, pause_ms;   /* when a standby may be tried again; the last pause */
    uint32_t copied;               /* the last replica that this agent made */

    struct pfs_pg_child child;
    struct pfs_pg_server server;
    struct pfs_pg_session *conn, *hold;
    uint64_t probed_ms, commits_ms;
    uint64_t delay_ms, lag_bytes; /* recovery_min_apply_delay; WAL received, but not replayed */
    bool holds_back;              /* it waits for that delay, and will ask for more WAL only then */
    bool streams, follows;        /* the standby replays WAL; it was told of the current primary */
    char replayed[32];
    unsigned stalled, failures;

    int status_fd;
    struct pfs_path problem;
    enum pfs_ha_role shown;
    bool counted; /* this server's takeover */
};

/* Log the last error, unless it is the same as before, and slow down. */
static void note_failure(struct agent *a)
{
    if (strcmp(a->problem.s, pfs_err_message()) != 0)
        pfs_log_warn("ha", "%s", pfs_err_message());
    a->problem = pfs_path("%.1024s", pfs_err_message());
    a->pause_ms = pfs_min64(a->pause_ms ? 2 * a->pause_ms : RETRY_MS, RETRY_MAX_MS);
    a->retry_ms = pfs_mono_ms() + a->pause_ms;
}

/* --- facts ------------------------------------------------------------------------------------ */

/* Recovering on the branch itself is then faster than waiting for the standby. */
static bool is_delayed(const struct agent *a)
{
    return a->f.server == PFS_SERVER_STANDBY && a->delay_ms >= a->ha->timeout_ms;
}

/* Standbys try in the order of their branches, and then the other hosts. */
static unsigned standbys_ahead(struct agent *a)
{
    const uint32_t rank =
        a->f.server == PFS_SERVER_STANDBY && !is_delayed(a) ? a->f.own : UINT32_MAX;
    const struct pfs_catalog *c = &a->ha->catalog;
    struct pfs_writer_news news;
    unsigned n = 0;

    for (unsigned i = 0; i < c->n_branches && c->branches[i].id < rank; i++)
        if (c->branches[i].id != a->f.own && pfs_ha_is_replica(a->ha, &c->branches[i])) {
            pfs_ha_watch_writer(&a->watch, c->branches[i].id, &news);
            n += news.state == PFS_WRITER_HEARD;
        }
    return n;
}

/* For how long the writer must be missed. A safekeeper that has just started has seen nobody. */
static uint64_t grace_ms(struct agent *a)
{
    return (a->writer.state == PFS_WRITER_UNSEEN ? a->ha->timeout_ms : RECONNECT_MS) +
           standbys_ahead(a) * a->ha->timeout_ms / 3;
}

/* The name moves only after its branch was fenced, so the pageserver isn't needed until then. */
static int look_at_writer(struct agent *a)
{
    const struct pfs_writer_news before = a->writer;
    const uint32_t was_named = a->f.named;
    uint64_t asked_ms = pfs_ha_watch_writer(&a->watch, a->f.named, &a->writer);

    if (a->writer.state == PFS_WRITER_UNKNOWN) {
        a->writer.term = before.term;
    } else if (a->writer.state != PFS_WRITER_HEARD || a->writer.term != before.term) {
        if (pfs_ha_look(a->ha, &a->f.named))
            return PFS_EAGAIN;
        asked_ms = pfs_ha_watch_writer(&a->watch, a->f.named, &a->writer);
    }
    a->f.written = a->writer.state == PFS_WRITER_HEARD && asked_ms > a->dropped_ms;
    if (a->f.named != was_named || a->writer.term != before.term) {
        a->follows = false;
        a->missed_ms = a->retry_ms = 0;
    }
    if (a->writer.state == PFS_WRITER_HEARD || a->writer.state == PFS_WRITER_UNKNOWN)
        a->missed_ms = 0;
    else if (!a->missed_ms)
        a->missed_ms = asked_ms;
    a->f.vacant =
        atomic_exchange(&a->watch.step_up, false) ||
        (a->missed_ms && asked_ms >= a->missed_ms + grace_ms(a) && asked_ms >= a->yield_ms);
    return 0;
}

/* Our connection says nothing about new ones. A request to cancel needs the postmaster, but neither
 * a login nor the disk. And a smart shutdown would wait for us. */
static void probe_postmaster(struct agent *a)
{
    a->probed_ms = pfs_mono_ms();
    pfs_pg_sql_cancel(a->conn);
    pfs_pg_server_look(a->ha->cluster.data, &a->server);
    if (!a->server.ready)
        pfs_pg_sql_close(&a->conn);
}

/* New replicas wait for the first checkpoint after a promotion, which Postgres would spread out. */
static void begin_checkpoint(const struct agent *a)
{
    struct pfs_pg_session *conn;

    if (pfs_pg_sql_open_local(&a->ha->cluster, &a->server, &conn) == 0)
        pfs_pg_sql_send(conn, "checkpoint");
    pfs_pg_sql_close(&conn);
}

static void ask_about_commits(struct agent *a)
{
    if (a->watch.commits && pfs_mono_ms() < a->commits_ms + COMMITS_MS)
        return;
    a->commits_ms = pfs_mono_ms();
    a->watch.commits = pfs_pg_commits_check(a->conn) == 0;
    if (!a->watch.commits)
        note_failure(a);
}

/* No row: it is no standby. */
static const char standby_sql[] =
    "select coalesce((select status from pg_stat_wal_receiver where status = 'streaming' and not "
    "pg_is_wal_replay_paused()), (select 'delayed' from pg_stat_activity where wait_event = "
    "'RecoveryApplyDelay' limit 1), pg_last_wal_replay_lsn()::text), "
    "(extract(epoch from current_setting('recovery_min_apply_delay')::interval) * 1000)::bigint, "
    "greatest(pg_last_wal_receive_lsn() - pg_last_wal_replay_lsn(), 0) where pg_is_in_recovery()";

static enum pfs_server_role ask_server(struct agent *a)
{
    char state[32];

    if (a->watch.cut_off) /* it is paused */
        return a->f.server;
    if (a->conn && pfs_mono_ms() > a->probed_ms + a->ha->timeout_ms)
        probe_postmaster(a);
    if (!a->conn) {
        pfs_pg_server_look(a->ha->cluster.data, &a->server);
        if (!a->server.ready)
            return PFS_SERVER_STARTING;
    }
    if ((!a->conn && pfs_pg_sql_open_local(&a->ha->cluster, &a->server, &a->conn)) ||
        pfs_pg_sql(a->conn, standby_sql, NULL, state, sizeof(state))) {
        note_failure(a);
        pfs_pg_sql_close(&a->conn);
        return PFS_SERVER_STARTING;
    }
    a->streams = strcmp(state, "streaming") == 0;
    a->holds_back = strcmp(state, "delayed") == 0;
    a->delay_ms = strtoull(pfs_pg_sql_value(a->conn, 0, 1), NULL, 10);
    a->lag_bytes = strtoull(pfs_pg_sql_value(a->conn, 0, 2), NULL, 10);
    if (!a->streams && strcmp(state, a->replayed) != 0) {
        a->stalled = 0;
        strcpy(a->replayed, state);
    }
    if (!*state && a->f.server != PFS_SERVER_PRIMARY)
        begin_checkpoint(a);
    if (!*state)
        ask_about_commits(a);
    return *state ? PFS_SERVER_STANDBY : PFS_SERVER_PRIMARY;
}

static void look_at_host(struct agent *a)
{
    a->f.own = a->ha->own.branch;
    a->streams = a->holds_back = false;
    if (!a->f.own || a->f.lost)
        return;
    if (pfs_compute_is_lost(&a->ha->own)) {
        pfs_fail(PFS_ESTALE, "the mount was fenced, or has ended");
    } else if (a->child.pid && pfs_child_has_ended(a->child.pid)) {
        pfs_pg_last_words(&a->ha->cluster, &a->child, 0, "Postgres has ended; it said:");
    } else {
        a->f.server = a->child.pid ? ask_server(a) : PFS_SERVER_NONE;
        return;
    }
    note_failure(a);
    a->f.lost = true;
}

static enum pfs_ha_role role_now(const struct agent *a)
{
    if (!a->f.own || a->f.lost)
        return PFS_HA_SPARE;
    if (a->f.own == a->f.named)
        return a->f.server == PFS_SERVER_PRIMARY ? PFS_HA_PRIMARY : PFS_HA_STARTING;
    return a->f.server == PFS_SERVER_STANDBY ? PFS_HA_STANDBY : PFS_HA_STARTING;
}

static void publish(struct agent *a)
{
    enum pfs_ha_role role;
    const bool streaming = a->streams && a->follows && a->f.written;
    char text[4096] = "";
    json_t *status;

    a->watch.role = role_now(a);
    role = pfs_ha_watch_shown_role(&a->watch);
    if (role != a->shown)
        pfs_log_info("ha", "role: %s", pfs_ha_roles[role]);
    a->shown = role;
    a->watch.takeovers += role == PFS_HA_PRIMARY && !a->counted;
    a->counted |= role == PFS_HA_PRIMARY;
    if (role == PFS_HA_PRIMARY || streaming || (a->ha->cold && !a->f.own && a->f.written)) {
        a->problem.s[0] = '\0';
        a->yield_ms = a->pause_ms = a->failures = 0;
    }
    status = json_pack("{s:s, s:s, s:s, s:b, s:b, s:s?, s:I, s:o}", "branch", a->ha->branch, "node",
                       a->ha->node.s, "role", pfs_ha_roles[role], "warm", a->f.warm, "streaming",
                       streaming, "writer", a->f.written ? a->writer.host : NULL, "takeovers",
                       (json_int_t)a->watch.takeovers, "problem",
                       a->writer.state == PFS_WRITER_UNKNOWN
                           ? json_string("no quorum of safekeepers answers")
                       : *a->problem.s ? pfs_json_text(a->problem.s)
                                       : json_null());
    if (role == PFS_HA_STANDBY) {
        json_object_set_new(status, "delay_ms", json_integer((json_int_t)a->delay_ms));
        json_object_set_new(status, "lag_bytes", json_integer((json_int_t)a->lag_bytes));
    }
    json_dumpb(status, text, sizeof(text) - 1, 0);
    (void)!pwrite(a->status_fd, text, sizeof(text), 0);
    json_decref(status);
}

/* --- actions ---------------------------------------------------------------------------------- */

/* gently: the server may shut down, until the other thread takes it for stuck. */
static void drop(struct agent *a, bool gently)
{
    const pid_t pid = a->child.pid;
    const uint64_t until_ms = pfs_mono_ms() + TURN_MS;

    a->watch.role = PFS_HA_SPARE;
    a->watch.commits = a->counted = false;
    pfs_pg_sql_close(&a->conn);
    pfs_pg_sql_close(&a->hold);
    if (pid && kill(pid, gently ? SIGINT : SIGQUIT) == 0)
        while ((gently || pfs_mono_ms() < until_ms) && !pfs_child_has_ended(pid))
            pfs_pg_pause();
    if (pid)
        close(a->child.log_fd);
    pfs_compute_end(&a->ha->own, gently ? SIGTERM : SIGKILL);
    a->watch.server = a->child.pid = 0;
    if (pid && pfs_pg_server_stop(pid, SIGCONT, 10))
        (void)!pfs_pg_server_stop(pid, SIGKILL, 10);
    a->dropped_ms = pfs_mono_ms();
    if (a->f.own == a->f.named) /* what has failed here may work elsewhere */
        a->yield_ms = pfs_mono_ms() + (gently ? 2 * a->ha->timeout_ms : a->pause_ms);
    a->f = (struct pfs_failover_facts){.named = a->f.named, .warm = a->f.warm};
    a->stalled = a->failures = 0;
}

/* Compares names: during a fail-over, the catalog may be newer than the id that we know. */
static bool runs_as_copy(const struct pfs_ha *ha)
{
    const struct pfs_catalog *c = &ha->catalog;

    return !ha->original && strcmp(pfs_catalog_branch(c, c->default_branch)->name, ha->branch) != 0;
}

static int start(struct agent *a)
{
    struct pfs_pg_cluster *c = &a->ha->cluster;
    struct pfs_pg_settings s = {0};
    int err = pfs_pg_cluster_find_config(c, &a->ha->settings, false);

    if (!err && !a->f.replica)
        err = pfs_pg_replica_stop_streaming(c);
    if (!err && !a->f.replica)
        err = pfs_pg_slots_install(c);
    if (!err && !a->f.replica)
        err = pfs_pg_slots_settings(&s, c);
    if (!err)
        err = pfs_pg_standby_settings(&s, c, runs_as_copy(a->ha));
    if (!err && a->f.replica)
        err = pfs_pg_replica_settings(&s);
    if (!err)
        err = pfs_pg_settings_append(&s, &a->ha->settings);
    a->watch.reads = true; /* Postgres may recover first, however long that takes */
    if (!err && !a->f.replica)
        err = pfs_pg_settle_subscriptions(c, &s, runs_as_copy(a->ha));
    a->watch.reads = false;
    if (!err)
        err = pfs_pg_server_spawn(c, &s, c->data, true, &a->child);
    pfs_pg_settings_release(&s);
    a->watch.server = a->child.pid = err ? 0 : a->child.pid;
    a->f.lost = err != 0;
    return err;
}

/* After this host has become a branch's writer, or has changed its seal. */
static int look_at_seal(struct agent *a)
{
    struct pfs_path seal;
    int err = pfs_pg_mark_read(&a->ha->cluster, PFS_PG_MARK_SEAL, &seal);

    a->f.sealed = *seal.s;
    if (!err)
        err = pfs_ha_look(a->ha, &a->f.named);
    a->f.lost = err != 0;
    return err;
}

static int take(struct agent *a)
{
    pfs_log_info("ha", "taking over branch %s, without a standby", a->ha->branch);
    if (pfs_ha_take(a->ha) == 0)
        return look_at_seal(a);
    a->yield_ms = pfs_mono_ms() + a->pause_ms;
    return PFS_EIO;
}

/* Two agents with one name would discard each other's standby for ever. */
static int check_name_is_ours(struct agent *a)
{
    const struct pfs_branch_ref *ref;
    struct pfs_writer_news news;
    uint32_t named;
    const int err = pfs_ha_look(a->ha, &named);

    if (err || !(ref = pfs_ha_replica(a->ha)) || ref->id == a->copied)
        return err;
    pfs_ha_watch_writer(&a->watch, ref->id, &news);
    if (news.state == PFS_WRITER_UNKNOWN)
        return pfs_fail(PFS_EAGAIN, "too few safekeepers tell whether branch %s is written",
                        ref->name);
    if (news.state != PFS_WRITER_HEARD)
        return 0;
    return pfs_fail(PFS_EBUSY,
                    "branch %s is written at %s: if the agent there is named %s too, give one of "
                    "them another --node",
                    ref->name, news.host, a->ha->node.s);
}

static int copy(struct agent *a)
{
    int err = check_name_is_ours(a);

    if (!err)
        err = pfs_ha_copy(a->ha);
    if (!err)
        a->copied = a->ha->own.branch;
    a->f.replica = !err;
    a->follows = false;
    return err;
}

static int follow(struct agent *a)
{
    const struct pfs_ha *ha = a->ha;
    const struct pfs_path mount = pfs_path("%s/" PFS_HIDDEN_NAME, ha->dir.s);
    const struct pfs_pg_primary primary = {ha->own.volume.s, mount.s, ha->branch,
                                           ha->cluster.data + strlen(ha->dir.s), ha->primary};
    int err;

    if (a->follows && a->f.server == PFS_SERVER_STARTING && pfs_mono_ms() < a->retry_ms + HOLD_MS)
        return 0;
    pfs_pg_sql_close(&a->hold);
    if (a->follows && (a->streams || a->holds_back || a->f.server == PFS_SERVER_STARTING))
        return 0;
    if ((err = pfs_pg_cluster_find_config(&a->ha->cluster, &ha->settings, false)) ||
        (err = pfs_pg_replica_stream_from(&ha->cluster, &primary, ha->node.s, &a->hold)))
        return err;
    a->follows = true;
    a->retry_ms = pfs_mono_ms() + RETRY_MS;
    if (!a->child.pid)
        return start(a);
    kill(a->child.pid, SIGHUP);
    a->f.lost = ++a->stalled > STALLED_MAX;
    return a->f.lost ? pfs_fail(PFS_EIO, "the standby replays no WAL: making a new one") : 0;
}

/* Recover on the branch itself, as a host without a standby does. */
static int take_instead(struct agent *a, const char *why)
{
    pfs_log_info("ha", "giving up the standby: %s", why);
    drop(a, false);
    a->watch.reads = true;
    return take(a);
}

static int succeed(struct agent *a)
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
    if (s.declined)
        return take_instead(a, "copying the WAL of the replication slots would take longer");
    if (!err)
        a->f.named = a->f.own;
    a->f.lost = s.unfit || (err && ++a->failures == FAILURES_MAX);
    a->missed_ms = 0;
    return err;
}

/* Postgres loads slots only when it starts. If it doesn't end, the other thread ends it. */
static int restart(struct agent *a)
{
    const pid_t pid = a->child.pid;

    pfs_log_info("ha", "restarting the standby, with the primary's replication slots");
    pfs_pg_sql_close(&a->conn);
    kill(pid, SIGINT);
    while (!pfs_child_has_ended(pid) && !pfs_compute_is_lost(&a->ha->own))
        pfs_pg_pause();
    if (!pfs_child_has_ended(pid))
        return 0; /* the next turn drops it */
    close(a->child.log_fd);
    a->watch.server = a->child.pid = 0;
    return pfs_pg_server_stop(pid, SIGCONT, 10) ? PFS_EIO : start(a);
}

static int promote(struct agent *a)
{
    const struct pfs_pg_cluster *c = &a->ha->cluster;
    bool is_marked, has_slots;
    int err;

    if (a->server.pid != a->child.pid) /* it can't take signals yet */
        return 0;
    if ((err = pfs_look_for(c->data, PFS_PG_MARK_REPLICA, &is_marked)) ||
        (err = pfs_pg_slots_are_staged(c, &has_slots)))
        return err;
    if (has_slots)
        return restart(a);
    if (is_marked) {
        if ((err = pfs_pg_replica_stop_streaming(c)) ||
            (err = pfs_pg_remove_as_owner(c, PFS_PG_MARK_REPLICA)))
            return err;
        kill(a->child.pid, SIGHUP);
    }
    return pfs_pg_replica_promote(c, a->child.pid);
}

static int act(struct agent *a, enum pfs_failover_action action)
{
    const bool by_hand = a->f.replica && a->f.server == PFS_SERVER_PRIMARY;
    const bool may_retry = pfs_mono_ms() >= a->retry_ms;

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
        return is_delayed(a) ? take_instead(a, "it is delayed") : succeed(a);
    case PFS_FAILOVER_RESUME:
        return pfs_pg_succession_resume(a->ha->own.volume.s, &a->ha->cluster) ? PFS_EIO
                                                                              : look_at_seal(a);
    case PFS_FAILOVER_PROMOTE:
        return promote(a);
    default:
        return 0;
    }
}

/* --- the loop --------------------------------------------------------------------------------- */

/* A checkpoint while clients still work leaves little to do at the shutdown. */
static void step_down(struct agent *a)
{
    if (role_now(a) == PFS_HA_PRIMARY && a->conn) {
        pfs_pg_sql_send(a->conn, "checkpoint");
        for (; pfs_pg_sql_is_busy(a->conn); pfs_pg_pause())
            a->watch.stuck_ms = 0;
    }
    drop(a, a->f.own == a->f.named && !a->f.lost);
}

static void turn(struct agent *a)
{
    enum pfs_failover_action action = PFS_FAILOVER_WAIT;
    int err;

    a->watch.stuck_ms = 0;
    a->watch.named = a->f.named;
    if (atomic_exchange(&a->watch.step_down, false) && role_now(a) == PFS_HA_PRIMARY)
        step_down(a);
    look_at_host(a);
    err = a->f.lost ? 0 : look_at_writer(a);
    a->f.replica &= a->f.own != a->f.named;
    publish(a);
    /* All safekeepers that we know may have been replaced. With a server, don't wait for that. */
    if (!err && !a->f.own && a->writer.state == PFS_WRITER_UNKNOWN)
        err = pfs_ha_look(a->ha, &(uint32_t){0});
    if (!err) {
        action = pfs_failover_choose(&a->f);
        a->watch.reads = action == PFS_FAILOVER_TAKE || action == PFS_FAILOVER_COPY;
        err = act(a, action);
        a->watch.reads = false;
    }
    if (err && !a->watch.stop)
        note_failure(a);
    if (err || (action != PFS_FAILOVER_TAKE && action != PFS_FAILOVER_SUCCEED))
        (void)poll(NULL, 0, TURN_MS);
}

static int run(struct agent *a)
{
    int err;

    setenv("PGDATABASE", "postgres", 0); /* not later, when there are threads */
    pfs_log_set_level(PFS_LOG_INFO);
    pfs_ha_watch_signals();
    pfs_pg_succession_clean(a->ha->dir.s);
    if ((err = pfs_compute_clear(a->ha->dir.s)) || (err = pfs_ha_connect(a->ha)) ||
        (err = pfs_ha_look(a->ha, &a->f.named)) || (err = pfs_ha_watch_start(&a->watch, a->ha)))
        return err;
    pfs_cancel_by(&a->watch.stop);
    while (!a->watch.stop)
        turn(a);
    pfs_cancel_by(NULL);
    look_at_host(a);
    step_down(a);
    pfs_served_volume_stop_in(a->ha->pageservers, (unsigned)a->ha->timeout_ms);
    if (check_name_is_ours(a) || pfs_ha_discard(a->ha, false))
        note_failure(a);
    pfs_ha_watch_stop(&a->watch);
    return 0;
}

int pfs_ha_agent(struct pfs_ha *ha)
{
    const struct pfs_path path = pfs_runtime_path("ha", ha->dir.s);
    struct agent a = {.ha = ha, .f.warm = !ha->cold};
    int err;

    a.status_fd = open(path.s, O_RDWR | O_CREAT | O_CLOEXEC, 0600);
    if (a.status_fd < 0)
        return pfs_fail_errno(errno, "%s", path.s);
    /* Byte 0 keeps other agents out. Locking the rest says that the status is this agent's. */
    if (lockf(a.status_fd, F_TLOCK, 1) != 0) {
        err = pfs_fail(PFS_EBUSY, "an agent runs for %s already", ha->dir.s);
    } else {
        publish(&a);
        err = lockf(a.status_fd, F_TLOCK, 0) ? pfs_fail_errno(errno, "%s", path.s) : run(&a);
    }
    close(a.status_fd);
    return err;
}
