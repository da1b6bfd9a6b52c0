#include "apps/ha/agent_facts.h"

#include <stdlib.h>
#include <string.h>
#include <sys/wait.h>
#include <unistd.h>

#include "base/bytes.h"
#include "base/clock.h"
#include "base/json.h"
#include "base/log.h"
#include "pg/policy/keep_warm.h"
#include "pg/policy/outage.h"
#include "pg/process/startup_error.h"
#include "pg/sql/commits.h"

#define RECONNECT_MS 400 /* a writer whose connections break has new ones by then */
#define RETRY_MAX_MS 16000
#define COMMITS_MS   1000 /* between two questions to a primary that accepts commits */
#define WAY_OUT      "All hosts share these settings: see \"A bad setting\" in pagefs-ha(8)"

void pfs_agent_note_failure(struct pfs_agent *a)
{
    if (strcmp(a->problem.s, pfs_err_message()) != 0)
        pfs_log_warn("ha", "%s", pfs_err_message());
    a->problem = pfs_path("%.1024s", pfs_err_message());
    a->pause_ms = pfs_min64(a->pause_ms ? 2 * a->pause_ms : PFS_AGENT_RETRY_MS, RETRY_MAX_MS);
    a->retry_ms = pfs_mono_ms() + a->pause_ms;
}

/* All hosts share the files, and take turns at failing. In between, each also fails to follow the
 * others, so this reason is kept apart from the latest one. */
void pfs_agent_check_configuration(struct pfs_agent *a)
{
    const struct pfs_error why = pfs_err_save();
    const bool is_refused =
        pfs_pg_outage_check_start(&a->ha->cluster, &a->ha->settings) == PFS_EINVAL &&
        !pfs_compute_is_lost(&a->ha->own);

    if (is_refused && !*a->refusal.s)
        pfs_log_error("ha", "%s. %s", pfs_err_message(), WAY_OUT);
    a->refusal =
        is_refused ? pfs_path("%.800s. %s", pfs_err_message(), WAY_OUT) : pfs_path("%s", "");
    (void)pfs_err_restore(PFS_EIO, &why);
}

bool pfs_agent_is_delayed(const struct pfs_agent *a)
{
    return a->f.server == PFS_SERVER_STANDBY && a->progress.delay_ms >= a->ha->timeout_ms;
}

/* Standbys try in the order of their branches, and then the other hosts. The last reports may
 * still show the one that this agent has just dropped. */
static unsigned standbys_ahead(struct pfs_agent *a)
{
    const uint32_t rank =
        a->f.server == PFS_SERVER_STANDBY && !pfs_agent_is_delayed(a) ? a->f.own : UINT32_MAX;
    const struct pfs_catalog *c = &a->ha->catalog;
    struct pfs_writer_liveness news;
    unsigned n = 0;

    for (unsigned i = 0; i < c->n_branches && c->branches[i].id < rank; i++)
        if (c->branches[i].id != a->f.own && c->branches[i].id != a->copied &&
            pfs_ha_is_replica(a->ha, &c->branches[i])) {
            pfs_ha_watch_writer(&a->watch, c->branches[i].id, &news);
            n += news.state == PFS_WRITER_HEARD;
        }
    return n;
}

/* For how long the writer must be missed. A safekeeper that has just started has seen nobody.
 * But it knows its terms, so a journal without one, as after a move, has never had a writer. */
static uint64_t grace_ms(struct pfs_agent *a)
{
    const bool may_reconnect = a->writer.state == PFS_WRITER_UNSEEN && a->writer.term > 0;

    return (may_reconnect ? a->ha->timeout_ms : RECONNECT_MS) +
           standbys_ahead(a) * a->ha->timeout_ms / 3;
}

/* The name moves only after its branch was fenced, so the pageserver isn't needed until then. */
int pfs_agent_poll_writer(struct pfs_agent *a)
{
    const struct pfs_writer_liveness before = a->writer;
    const uint32_t was_named = a->f.named;
    uint64_t asked_ms = pfs_ha_watch_writer(&a->watch, a->f.named, &a->writer);

    if (a->writer.state == PFS_WRITER_UNKNOWN) {
        a->writer.term = before.term;
    } else if (a->writer.state != PFS_WRITER_HEARD || a->writer.term != before.term) {
        if (pfs_ha_refresh(a->ha, &a->f.named))
            return PFS_EAGAIN;
        asked_ms = pfs_ha_watch_writer(&a->watch, a->f.named, &a->writer);
    }
    a->f.written = a->writer.state == PFS_WRITER_HEARD && asked_ms > a->dropped_ms;
    if (a->f.named != was_named || a->writer.term != before.term) {
        a->follows = false;
        a->missed_ms = a->retry_ms = 0;
    }
    if (a->f.named != was_named) /* earlier failures say nothing about this branch */
        a->pause_ms = 0;
    if (a->writer.state == PFS_WRITER_HEARD || a->writer.state == PFS_WRITER_UNKNOWN)
        a->missed_ms = 0;
    else if (before.state == PFS_WRITER_HEARD) /* our last turn may have been long */
        a->missed_ms =
            pfs_min64(asked_ms, pfs_ha_watch_missed_since(&a->watch, a->f.named, a->writer.term));
    else if (!a->missed_ms)
        a->missed_ms = asked_ms;
    a->f.vacant =
        atomic_exchange(&a->watch.step_up, false) ||
        (a->missed_ms && asked_ms >= a->missed_ms + grace_ms(a) && asked_ms >= a->yield_ms);
    return 0;
}

/* Our connection says nothing about new ones. A request to cancel needs the postmaster, but neither
 * a login nor the disk. And a smart shutdown would wait for us. */
static void probe_postmaster(struct pfs_agent *a)
{
    a->probed_ms = pfs_mono_ms();
    pfs_pg_sql_cancel(a->conn);
    pfs_pg_server_inspect(a->ha->cluster.data, &a->server);
    if (!a->server.ready)
        pfs_pg_sql_close(&a->conn);
}

/* New replicas wait for the first checkpoint after a promotion, which Postgres would spread out. */
static void begin_checkpoint(const struct pfs_agent *a)
{
    struct pfs_pg_session *conn;

    if (pfs_pg_sql_open_local(&a->ha->cluster, &a->server, &conn) == 0)
        pfs_pg_sql_send(conn, "checkpoint");
    pfs_pg_sql_close(&conn);
}

/* The agent doesn't wait for the keeper's first checkpoints. The server may be known already, if
 * only our session was ended. */
static void resume_warmth(struct pfs_agent *a)
{
    const struct pfs_ha *ha = a->ha;

    if (!a->warming && a->f.own == a->f.named && !pfs_pg_warm_backend(&ha->cluster, &a->server))
        a->warming = pfs_pg_warm_resume(&ha->cluster, ha->own.volume.s, ha->branch,
                                        ha->cluster.data + strlen(ha->dir.s), false);
}

static void ask_about_commits(struct pfs_agent *a)
{
    if (a->watch.commits && pfs_mono_ms() < a->commits_ms + COMMITS_MS)
        return;
    a->commits_ms = pfs_mono_ms();
    a->watch.commits = pfs_pg_commits_check(a->conn) == 0;
    if (!a->watch.commits)
        pfs_agent_note_failure(a);
}

static void log_replay(struct pfs_agent *a)
{
    enum { EVERY_MS = 5000 };
    struct pfs_path replay;

    if (pfs_mono_ms() < a->replay_logged_ms + EVERY_MS ||
        !pfs_pg_replay_say(&a->child.replay, a->child.pid, &replay))
        return;
    pfs_log_info("ha", "waiting for Postgres to %s", replay.s);
    a->replay_logged_ms = pfs_mono_ms();
}

static enum pfs_server_role ask_server(struct pfs_agent *a)
{
    const pfs_lsn replayed = a->progress.replayed;

    if (a->watch.cut_off) /* it is paused */
        return a->f.server;
    if (a->conn && pfs_mono_ms() > a->probed_ms + a->ha->timeout_ms)
        probe_postmaster(a);
    if (!a->conn) {
        pfs_pg_server_inspect(a->ha->cluster.data, &a->server);
        if (!a->server.ready) {
            log_replay(a);
            return PFS_SERVER_STARTING;
        }
    }
    if ((!a->conn && pfs_pg_sql_open_local(&a->ha->cluster, &a->server, &a->conn)) ||
        pfs_pg_progress_read(a->conn, a->ha->cluster.data, &a->progress)) {
        pfs_agent_note_failure(a);
        pfs_pg_sql_close(&a->conn);
        return PFS_SERVER_STARTING;
    }
    if (a->progress.is_standby) {
        a->streams = a->progress.is_streaming && !a->progress.is_paused;
        a->lag_ns = pfs_pg_progress_lag_ns(&a->progress, &a->samples, pfs_mono_ns());
        if (a->progress.replayed != replayed)
            a->stalled = 0;
        return PFS_SERVER_STANDBY;
    }
    if (a->f.server != PFS_SERVER_PRIMARY) {
        begin_checkpoint(a);
        resume_warmth(a);
    }
    ask_about_commits(a);
    return PFS_SERVER_PRIMARY;
}

void pfs_agent_poll_host(struct pfs_agent *a)
{
    a->f.own = a->ha->own.branch;
    a->streams = a->progress.holds_back = false;
    if (a->warming && waitpid(a->warming, NULL, WNOHANG) != 0)
        a->warming = 0;
    if (!a->f.own || a->f.lost)
        return;
    if (pfs_compute_is_lost(&a->ha->own)) {
        pfs_fail(PFS_ESTALE, "the mount was fenced, or has ended");
    } else if (a->child.pid && pfs_child_has_ended(a->child.pid)) {
        pfs_pg_startup_error(&a->ha->cluster, &a->child, 0, "Postgres has ended; it said:");
        if (a->f.server == PFS_SERVER_NONE || a->f.server == PFS_SERVER_STARTING)
            pfs_agent_check_configuration(a);
    } else {
        a->f.server = a->child.pid ? ask_server(a) : PFS_SERVER_NONE;
        return;
    }
    pfs_agent_note_failure(a);
    a->f.lost = true;
}

enum pfs_ha_role pfs_agent_role_now(const struct pfs_agent *a)
{
    if (!a->f.own || a->f.lost)
        return PFS_HA_SPARE;
    if (a->f.own == a->f.named)
        return a->f.server == PFS_SERVER_PRIMARY ? PFS_HA_PRIMARY : PFS_HA_STARTING;
    return a->f.server == PFS_SERVER_STANDBY ? PFS_HA_STANDBY : PFS_HA_STARTING;
}

/* A host without a standby sees only that another one keeps the branch, and no longer gives it
 * up. */
static bool is_primary_elsewhere(const struct pfs_agent *a)
{
    return a->ha->cold && a->f.written && pfs_mono_ms() > a->dropped_ms + 4 * RETRY_MAX_MS;
}

/* Why the clients of this host's standby get old rows, or none; NULL if they don't. */
static const char *standby_problem(const struct pfs_agent *a)
{
    if (pfs_agent_role_now(a) != PFS_HA_STANDBY)
        return NULL;
    if (a->progress.is_full)
        return "all its connections but the reserved ones are in use";
    return pfs_pg_progress_problem(&a->progress, a->lag_ns);
}

void pfs_agent_publish(struct pfs_agent *a)
{
    const struct pfs_pg_progress *p = &a->progress;
    enum pfs_ha_role role;
    const bool streaming = a->streams && a->follows && a->f.written;
    char text[4096] = "";
    json_t *status;

    a->watch.role = pfs_agent_role_now(a);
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
    if (a->watch.role == PFS_HA_PRIMARY || role == PFS_HA_STANDBY || is_primary_elsewhere(a))
        a->refusal.s[0] = '\0';
    a->watch.bad_configuration = *a->refusal.s;
    a->watch.standby_fails = standby_problem(a) != NULL;
    status = json_pack("{s:s, s:s, s:s, s:b, s:b, s:s?, s:I, s:o}", "branch", a->ha->branch, "node",
                       a->ha->node.s, "role", pfs_ha_roles[role], "warm", a->f.warm, "streaming",
                       streaming, "writer", a->f.written ? a->writer.host : NULL, "takeovers",
                       (json_int_t)a->watch.takeovers, "problem",
                       a->writer.state == PFS_WRITER_UNKNOWN
                           ? json_string("no quorum of safekeepers answers")
                       : *a->refusal.s ? pfs_json_text(a->refusal.s)
                       : *a->problem.s ? pfs_json_text(a->problem.s)
                                       : json_null());
    pfs_json_set_bool(status, "maintenance", a->in_maintenance);
    pfs_json_set_bool(status, "bad_configuration", *a->refusal.s);
    pfs_json_set_text(status, "pg_bindir", a->ha->bindir);
    pfs_json_set_uint(status, "renewals", a->renewal.count);
    if (role == PFS_HA_STANDBY) {
        pfs_json_set_text(status, "renewal_obstacle",
                          *a->renewal.obstacle.s ? a->renewal.obstacle.s : NULL);
        pfs_json_set_text(status, "standby_problem", standby_problem(a));
        pfs_json_set_uint(status, "delay_ms", p->delay_ms);
        pfs_json_set_uint(status, "lag_bytes", p->received - pfs_min64(p->received, p->replayed));
        pfs_json_set_uint(status, "lag_ns", a->lag_ns);
    }
    json_dumpb(status, text, sizeof(text) - 1, 0);
    (void)!pwrite(a->status_fd, text, sizeof(text), 0);
    json_decref(status);
}
