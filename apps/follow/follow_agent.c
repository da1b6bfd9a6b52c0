/* The *agent*: the process that keeps a follower replicating from its source server. Once a second,
 * it restarts a mount or a server that has exited, compares the follower with its source, and
 * reports. A physical follower is replicated by Postgres, a logical one by the agent's subscriber.
 *
 * Invariant: the branch has every commit that the source had logged by the time in the follower's
 * mark file (fs/postgres/follower_mark.h). */
#include <fcntl.h>
#include <poll.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "apps/follow/cutover/cutover.h"
#include "apps/follow/follow_progress.h"
#include "apps/follow/follow_stall.h"
#include "base/beneath.h"
#include "base/bytes.h"
#include "base/cancel.h"
#include "base/clock.h"
#include "base/embed.h"
#include "base/human_text.h"
#include "base/log.h"
#include "base/log_file.h"
#include "fs/api/follower_report.h"
#include "fs/client/compute_mount.h"
#include "pg/cluster/owner.h"
#include "pg/logical/subscriber.h"
#include "pg/policy/follower_gaps.h"
#include "pg/policy/import_source.h"
#include "pg/policy/keep_warm.h"
#include "pg/policy/rest_checkpoint.h"
#include "pg/sql/collations.h"

#define UNFENCE_MS    10000
#define TURN_MS       1000
#define HELD_S        5      /* without news, after which it asks whether a standby is missing */
#define UNREAD_MS     60000  /* after which a slot that nothing limits is given up */
#define HINDERED_MS   300000 /* after which giving way to the source is a problem */
#define LOCKS_FULL_MS 60000  /* retry interval while the source's lock table is too full */

PFS_EMBED(pfs_source_position_sql, "apps/follow/source_position.sql");
PFS_EMBED(pfs_standby_position_sql, "apps/follow/standby_position.sql");

/* The columns of both queries; then the source's own, and the standby's. */
enum { TIME_US, LSN, TIMELINE };
enum { INSERTED = TIMELINE + 1 };
enum { NEEDS_RESTART = TIMELINE + 1, IS_STARVED };

struct agent {
    struct pfs_follow *f;
    struct pfs_follow_server server;
    struct pfs_follow_stall stall;
    struct pfs_follow_slot slot;
    struct pfs_logical_scope scope;
    struct pfs_subscriber *subscriber;
    struct pfs_pg_session *source, *local;
    struct pfs_follow_mark mark;
    struct pfs_pg_rest rest;

    struct pfs_follow_progress progress;
    uint64_t turn_ns; /* when this turn began */
    uint64_t read_ms; /* when the subscriber last completed a round */
    uint64_t watched_ms, asked_ms;
    struct pfs_path logical_slots;    /* as in the report */
    struct pfs_path missing_standbys; /* for which the source holds back its changes */

    struct pfs_error locks_full; /* in the source's lock table */
    uint64_t locks_full_until_ms;
    uint64_t unfence_at_ms; /* the next attempt to lift a cut-over's fence */

    bool has_begun, is_streaming, is_copying, needs_user;
    bool has_ended;                 /* its server, which hasn't been ready since */
    struct pfs_logged_error logged; /* since its last progress */
    struct pfs_pg_gaps gaps;
    struct pfs_path last_failure; /* of its own copy, as a part of a message */
    struct pfs_error problem;
};

static struct pfs_follow_position position_of(const struct pfs_pg_session *s)
{
    return (struct pfs_follow_position){pfs_pg_sql_number(s, TIME_US) * 1000,
                                        pfs_pg_sql_number(s, LSN),
                                        (uint32_t)pfs_pg_sql_number(s, TIMELINE)};
}

static void stop_server(struct agent *a, int signal)
{
    pfs_subscriber_close(&a->subscriber);
    pfs_pg_sql_close(&a->local);
    pfs_follow_server_stop(&a->server, signal);
}

/* A slot that isn't read must not stay on a source that sets no limit. This has its own session,
 * since it is also called in the middle of other work. */
static void give_up_slot(const struct agent *a, bool even_if_active)
{
    const struct pfs_error why = pfs_err_save();
    const char *name = a->f->settings.name;
    struct pfs_pg_session *s;
    int err = pfs_follow_connect(a->f, &s);

    if (!err)
        err =
            pfs_pg_sql_runf(s,
                            "select from pg_replication_slots where slot_name = '%s' and (not "
                            "active or '%d') and current_setting('max_slot_wal_keep_size') = '-1'",
                            name, even_if_active);
    if (!err && pfs_pg_sql_rows(s) > 0 && !(err = pfs_subscriber_drop_slot(s, name)))
        pfs_log_warn("follow", "the slot %s was dropped, since nothing limits it", name);
    if (err && a->slot.is_unbounded)
        pfs_log_warn("follow", "the slot %s may fill the source's disk: %s", name,
                     pfs_err_message());
    pfs_pg_sql_close(&s);
    pfs_err_restore(0, &why);
}

/* With --unbounded-slot, the slot stays through problems that may pass. */
static void watch_slot(struct agent *a)
{
    if (!a->mark.is_logical || a->f->settings.unbounded ||
        pfs_mono_ms() < pfs_max64(a->read_ms, a->watched_ms) + UNREAD_MS)
        return;
    a->watched_ms = pfs_mono_ms();
    give_up_slot(a, false);
}

/* This, too, is called in the middle of a round, which then waits for the stream. */
static void watch_standbys(struct agent *a)
{
    const bool is_late = pfs_wall_ns() > a->progress.fresh_ns + HELD_S * PFS_NS_PER_S;

    if (!is_late || !a->subscriber || pfs_pg_sql_version(a->source) < 17) {
        a->missing_standbys.s[0] = '\0';
    } else if (pfs_mono_ms() > a->asked_ms + HELD_S * 1000) {
        a->missing_standbys = pfs_follow_missing_standbys(a->f);
        a->asked_ms = pfs_mono_ms();
    }
}

/* --- reports ---------------------------------------------------------------------------------- */

static void report(const struct agent *a)
{
    const struct pfs_follow *f = a->f;
    struct pfs_follow_report r = {0};

    PFS_SET_TEXT(r.dir, f->dir.s);
    PFS_SET_TEXT(r.branch, f->branch.s);
    PFS_SET_TEXT(r.source,
                 a->source
                     ? pfs_path("%s:%s", pfs_pg_sql_host(a->source), pfs_pg_sql_port(a->source)).s
                     : f->settings.shown);
    PFS_SET_TEXT(r.problem, a->problem.message);
    if (!*r.problem && *a->missing_standbys.s)
        PFS_SET_TEXT(
            r.problem,
            pfs_path("the source holds back its changes for a standby that isn't connected: "
                     "start that, or remove %s from synchronized_standby_slots there",
                     a->missing_standbys.s)
                .s);
    PFS_SET_TEXT(r.kind, pfs_follow_kinds[f->kind]);
    r.pid = (uint64_t)getpid();
    r.turn_ns = a->turn_ns;
    r.checked_ns = pfs_wall_ns();
    r.as_of_ns = a->mark.as_of_ns;
    r.fresh_ns = pfs_max64(a->progress.fresh_ns, a->mark.as_of_ns);
    r.source_lsn = a->progress.seen.lsn;
    PFS_SET_TEXT(r.logical_slots, a->logical_slots.s);
    r.has_begun = a->has_begun;
    r.has_seen_primary = a->progress.has_seen_primary;
    r.needs_resync = a->needs_user;
    r.is_streaming = a->is_streaming;
    r.is_copying = a->is_copying;
    r.n_gaps = a->gaps.n;
    PFS_SET_TEXT(r.gaps, a->gaps.text);
    if (f->place.volume)
        pfs_follow_report_write(f->place.volume, &r);
}

static void read_gaps(struct agent *a)
{
    a->gaps = pfs_pg_gaps_read(a->f->data.s, PFS_PG_GAPS_ALL);
    a->gaps.n -= a->gaps.n ? pfs_pg_gaps_read(a->f->data.s, "o").n : 0;
}

/* The agent's and the server's are outside the volume, where the mount doesn't see them grow. */
static void trim_logs(const struct agent *a)
{
    const int own = pfs_beneath_open_in(a->f->state.s, "log", O_RDWR);

    (void)pfs_log_file_trim(own);
    pfs_close_quietly(own);
    if (a->server.child.pid)
        (void)!pfs_pg_server_trim_log(&a->server.cluster, a->f->server_dir.s);
}

static void report_at_work(void *agent)
{
    watch_slot(agent);
    watch_standbys(agent);
    read_gaps(agent);
    report(agent);
}

static void report_result(struct agent *a, int err)
{
    a->needs_user = err == PFS_ECHANGED;
    if (a->needs_user)
        pfs_fail(err, "%s; catch up with: pagefs follow --resync %s", pfs_err_message(),
                 pfs_shell_word(a->f->dir.s).s);
    if (strcmp(a->problem.message, err ? pfs_err_message() : "") != 0)
        pfs_log_warn("follow", "%s", err ? pfs_err_message() : "the problem is resolved");
    a->problem = err ? pfs_err_save() : (struct pfs_error){0};
    report(a);
}

/* --- the source ------------------------------------------------------------------------------- */

static void leave_source(struct agent *a)
{
    pfs_subscriber_close(&a->subscriber);
    pfs_pg_sql_close(&a->source);
    a->locks_full_until_ms = 0; /* it may come back with a larger lock table */
}

/* It may be another machine than last time, with another C library. */
static int connect_source(struct agent *a)
{
    int err = pfs_follow_connect(a->f, &a->source);

    if (err || (err = pfs_follow_note_collations(a->f, a->source)) <= 0)
        return err;
    pfs_pg_sql_close(&a->local); /* the next session compares them */
    return pfs_follow_save(a->f);
}

/* The follower may have the only copy of the lost commits, so it isn't replaced unasked. */
static int note_rewound(struct agent *a)
{
    const bool was_known = a->f->settings.is_rewound;

    a->f->settings.is_rewound = true;
    const int err = was_known ? 0 : pfs_follow_save(a->f);

    return err ? err
               : pfs_fail(
                     PFS_ECHANGED,
                     "the source has gone back in time, and lacks commits that the follower has");
}

/* A cut-over has given up while the source didn't answer. Following goes on even if this fails. */
static void unfence_source(struct agent *a)
{
    if (!a->f->settings.must_unfence || pfs_mono_ms() < a->unfence_at_ms)
        return;
    if (pfs_cutover_finish_unfencing(a->f))
        pfs_log_warn("follow", PFS_FOLLOW_FENCED " (%s)", pfs_err_message());
    a->unfence_at_ms = pfs_mono_ms() + UNFENCE_MS;
}

/* A promotion must know them, and can't ask the source, which has stopped by then. */
static int note_logical_slots(struct agent *a)
{
    static const char sql[] = "select string_agg(slot_name, ', ' order by slot_name) from "
                              "pg_replication_slots where slot_type = 'logical' and not temporary";
    const int err = pfs_pg_sql_run(a->source, sql, 0, NULL);

    if (!err)
        a->logical_slots = pfs_path("%s", pfs_pg_sql_value(a->source, 0, 0));
    return err;
}

static int ask_source(struct agent *a)
{
    int err = a->source ? 0 : connect_source(a);

    if (!err)
        unfence_source(a);
    if (err || (err = pfs_follow_keep_slot(a->f, a->source, &a->slot)) ||
        (a->f->kind == PFS_FOLLOW_STREAMING && (err = note_logical_slots(a))) ||
        (err = pfs_pg_sql_run(a->source, pfs_source_position_sql, 0, NULL)))
        return err;
    const enum pfs_follow_source_state state =
        pfs_follow_see_source(&a->progress, position_of(a->source),
                              pfs_pg_sql_number(a->source, INSERTED), pfs_wall_ns());

    if (state == PFS_FOLLOW_SOURCE_IS_REWOUND || a->f->settings.is_rewound)
        return note_rewound(a);
    /* An empty transaction has the WAL writer flush, and waits for neither disk nor standby. */
    if (state == PFS_FOLLOW_SOURCE_MUST_FLUSH)
        return pfs_pg_sql_run(a->source, "select txid_current()", 0, NULL);
    return 0;
}

/* --- the server ------------------------------------------------------------------------------- */

static struct pfs_follow_feed wanted_feed(const struct agent *a)
{
    const bool has_both = a->f->kind == PFS_FOLLOW_STREAMING && *a->f->settings.restore_command;

    return (struct pfs_follow_feed){a->slot.is_permanent,
                                    has_both ? a->progress.seen.timeline : a->f->settings.timeline};
}

static int start_server(struct agent *a)
{
    int err;

    if ((err = pfs_follow_mount(a->f)) ||
        (err = pfs_pg_source_mark(a->f->data.s, PFS_PG_FOLLOWER_MARK, &a->mark)))
        return err;
    if (a->mark.branch != a->f->branch_id && a->f->settings.is_copying)
        return pfs_fail(PFS_ESTALE, "its last copy wasn't completed");
    if (a->mark.branch != a->f->branch_id)
        return pfs_fail(PFS_ECHANGED,
                        "branch %s was restored or replaced, or its last copy wasn't completed",
                        a->f->branch.s);
    return pfs_follow_server_start(a->f, wanted_feed(a), &a->server);
}

static int report_end(struct agent *a)
{
    a->has_ended = true;
    return pfs_fail(PFS_EIO, "its server has stopped: %s",
                    *a->logged.text ? a->logged.text : "restarting it");
}

/* Replay would create a new tablespace at the source's path, outside the volume. */
static int handle_end(struct agent *a)
{
    stop_server(a, SIGQUIT);
    if (a->f->kind == PFS_FOLLOW_STREAMING && a->source &&
        pfs_follow_stall_has_forked(&a->stall, a->f, &a->server.cluster))
        return PFS_ESTALE;
    if (!pfs_pg_import_meets_tablespace(&a->server.cluster))
        return report_end(a);
    if (a->f->kind != PFS_FOLLOW_STREAMING)
        return pfs_fail(PFS_ECHANGED,
                        "the source has a new tablespace, which needs a newer backup in %s",
                        a->f->settings.shown);
    return pfs_fail(PFS_ESTALE, "the source has a new tablespace");
}

static int tend_server(struct agent *a)
{
    int err = 0;

    if (a->server.child.pid) {
        pfs_follow_server_error(&a->server, &a->logged);
        if (pfs_client_branch_id(a->f->root.s) != a->f->branch_id)
            stop_server(a, SIGQUIT);
        else if (pfs_child_has_ended(a->server.child.pid))
            err = handle_end(a);
        else if (a->server.feed.has_slot != wanted_feed(a).has_slot ||
                 a->server.feed.timeline != wanted_feed(a).timeline)
            stop_server(a, SIGINT);
    }
    return err || a->server.child.pid ? err : start_server(a);
}

/* Another sort order is the only gap that a physical follower can have. Unless the user has
 * accepted it, the branch also gets the source's sample, which each copy checks at its start. */
static int compare_collations(const struct agent *a)
{
    const struct pfs_follow_settings *settings = &a->f->settings;
    const struct pfs_pg_cluster *c = &a->server.cluster;
    const int err = *settings->collations && !pfs_consent_has(&settings->consent, "collations")
                        ? pfs_pg_replace_as_owner(c, PFS_PG_COLLATIONS_FILE, settings->collations)
                        : pfs_pg_remove_as_owner(c, PFS_PG_COLLATIONS_FILE);

    if (err)
        return err;
    if (!pfs_pg_collations_check(settings->collations))
        return pfs_pg_remove_as_owner(c, PFS_PG_GAPS_FILE);
    return pfs_pg_replace_as_owner(c, PFS_PG_GAPS_FILE,
                                   pfs_path("d\tindexes on text\t%s\n", pfs_err_message()).s);
}

static int connect_server(struct agent *a)
{
    const int err = pfs_follow_server_connect(&a->server, &a->local);

    if (err)
        return a->has_ended ? report_end(a) : err;
    a->has_ended = false;
    if (!a->mark.is_logical)
        return compare_collations(a);
    (void)pfs_pg_warm_resume(&a->server.cluster, a->f->place.volume, a->f->branch.s, "data", true);
    return 0;
}

static int advance_subscriber(struct agent *a, struct pfs_follow_position *out)
{
    int err = 0;

    if (!a->source)
        return 0;
    if (pfs_mono_ms() < a->locks_full_until_ms)
        return pfs_err_restore(PFS_ERANGE, &a->locks_full);
    if (!a->subscriber) {
        if (pfs_follow_allow_failover(a->f, &a->server.cluster, a->source))
            pfs_log_warn("follow", "the slot won't survive a failover: %s", pfs_err_message());
        a->scope = pfs_follow_scope(a->f, &a->server.cluster);
        a->scope.tick = report_at_work;
        a->scope.ctx = a;
        if (!(err = pfs_subscriber_open(&a->scope, a->source, a->f->server_dir.s, PFS_FOLLOWER_PORT,
                                        &a->subscriber)))
            err = pfs_subscriber_adopt(a->subscriber, a->f->settings.schema);
    }
    if (!err)
        err = pfs_subscriber_advance(a->subscriber, a->mark.as_of_ns, &out->lsn);
    if (out->lsn)
        a->read_ms = pfs_mono_ms();
    if (err == PFS_ERANGE) {
        a->locks_full = pfs_err_save();
        a->locks_full_until_ms = pfs_mono_ms() + LOCKS_FULL_MS;
    }
    if (err == PFS_EAGAIN && pfs_mono_ms() > a->read_ms + HINDERED_MS)
        err = PFS_EIO;
    if (err && err != PFS_EAGAIN)
        pfs_subscriber_close(&a->subscriber);
    return err == PFS_ECHANGED ? note_rewound(a) : err;
}

static int ask_standby(struct agent *a, struct pfs_follow_position *out)
{
    const int err = pfs_pg_sql_run(a->local, pfs_standby_position_sql, 0, NULL);

    if (err) {
        pfs_pg_sql_close(&a->local);
        return err;
    }
    *out = position_of(a->local);
    a->stall.is_source_primary = a->progress.seen.timeline != 0;
    a->stall.is_starved = pfs_pg_sql_is_true(a->local, IS_STARVED);
    if (pfs_pg_sql_is_true(a->local, NEEDS_RESTART))
        stop_server(a, SIGINT);
    return 0;
}

/* --- progress --------------------------------------------------------------------------------- */

static int note_progress(struct agent *a, struct pfs_follow_position at)
{
    const struct pfs_follow_step step =
        pfs_follow_see_follower(&a->progress, a->f->kind, *a->f->settings.restore_command, at);

    read_gaps(a);
    if (step.is_following) {
        a->has_begun = true;
        a->logged.text[0] = '\0';
    }
    if (step.has_reached_goal) {
        a->is_streaming = true;
        a->stall = (struct pfs_follow_stall){0};
        pfs_wal_spool_stop(&a->f->spool);
    }
    if (step.as_of_ns <= a->mark.as_of_ns)
        return 0;
    a->mark.as_of_ns = step.as_of_ns;
    return pfs_follow_write_mark(&a->server.cluster, &a->mark);
}

static int check_stall(struct agent *a)
{
    const int err = a->local ? pfs_follow_stall_check(&a->stall, a->f, &a->server.cluster, a->local,
                                                      a->progress.reached.lsn)
                             : 0;

    if (err == PFS_ECHANGED)
        return note_rewound(a);
    if (err == PFS_EIO && *a->logged.text)
        return pfs_fail(err, "%s (Postgres: %s)", pfs_err_message(), a->logged.text);
    return err;
}

/* Only for a logical follower: a standby can't make a checkpoint that its source hasn't made. The
 * server finishes the statement without the session, so following goes on meanwhile. */
static void checkpoint_if_at_rest(struct agent *a)
{
    struct pfs_pg_session *s;

    if (!pfs_pg_rest_poll(&a->rest, &a->server.cluster) ||
        pfs_follow_server_connect(&a->server, &s))
        return;
    pfs_pg_sql_send(s, "checkpoint");
    pfs_pg_sql_close(&s);
}

/* Errors: PFS_ESTALE a new copy helps; PFS_ECHANGED so it does, but the user has to ask for it. */
static int turn(struct agent *a)
{
    struct pfs_follow_position at = {0};
    const int source_err = a->f->kind == PFS_FOLLOW_ARCHIVE ? 0 : ask_source(a);
    const struct pfs_error why = pfs_err_save();
    int err;

    if (source_err == PFS_EPERM || source_err == PFS_ECHANGED) {
        stop_server(a, SIGINT);
        pfs_wal_spool_stop(&a->f->spool);
        return pfs_err_restore(source_err, &why);
    }
    if (source_err)
        leave_source(a);
    err = tend_server(a);
    if (!err && !a->local)
        err = connect_server(a);
    if (!err)
        err = a->mark.is_logical ? advance_subscriber(a, &at) : ask_standby(a, &at);
    if (!err)
        err = note_progress(a, at);
    if (!err && a->mark.is_logical)
        checkpoint_if_at_rest(a);
    if (err && err != PFS_EAGAIN)
        return err;
    if (source_err)
        return pfs_context(pfs_err_restore(source_err, &why), "the source can't be queried");
    return a->mark.is_logical ? 0 : check_stall(a);
}

/* --- healing ---------------------------------------------------------------------------------- */

/* Takes an error PFS_ESTALE, and copies the source again if that is allowed and due. */
static int heal(struct agent *a)
{
    struct pfs_follow_settings *settings = &a->f->settings;
    const struct pfs_follow_options order = {
        .resync = true, .is_automatic = true, .fork = a->stall.fork};
    const uint64_t due_ns = settings->resync_ns + settings->resync_delay_ns;
    int err;

    if (settings->never_resyncs)
        return PFS_ECHANGED;
    if (pfs_wall_ns() < due_ns)
        return pfs_fail(PFS_ECHANGED, "%s; the next automatic copy is at %s%s", pfs_err_message(),
                        pfs_time(due_ns).s, a->last_failure.s);
    a->is_copying = settings->is_copying = true;
    report_result(a,
                  pfs_fail(PFS_ESTALE, "%s; it is catching up with a new copy", pfs_err_message()));
    settings->resync_delay_ns = pfs_follow_next_delay_ns(settings, pfs_wall_ns());
    settings->resync_ns = pfs_wall_ns();
    stop_server(a, SIGINT);
    leave_source(a);
    err = pfs_follow_set_up(a->f, &order);
    *a =
        (struct agent){.f = a->f, .mark = a->mark, .problem = a->problem, .read_ms = pfs_mono_ms()};
    if (err)
        a->last_failure = pfs_path(" (the last one failed: %.400s)", pfs_err_message());
    settings->resync_ns = pfs_wall_ns();
    const int unsaved = pfs_follow_save(a->f);

    return err ? err : unsaved;
}

int pfs_follow_agent(struct pfs_follow *f)
{
    struct agent a = {.f = f, .read_ms = pfs_mono_ms()};
    int err;

    if ((err = pfs_follow_become_agent(f)) ||
        (err = pfs_pg_source_mark(f->data.s, PFS_PG_FOLLOWER_MARK, &a.mark)))
        return err;
    for (;;) {
        a.turn_ns = pfs_wall_ns();
        if ((err = turn(&a)) == PFS_ESTALE)
            err = heal(&a);
        if (err == PFS_ECANCELED || pfs_is_canceled())
            break;
        if ((err == PFS_ECHANGED || err == PFS_EPERM) && a.slot.is_unbounded &&
            (a.mark.is_logical || f->settings.unbounded))
            give_up_slot(&a, true);
        watch_slot(&a);
        watch_standbys(&a);
        report_result(&a, err);
        trim_logs(&a);
        if (a.stall.verdict && a.stall.is_starved) /* another of its hosts may be the right one */
            leave_source(&a);
        (void)poll(NULL, 0, TURN_MS);
        if (pfs_is_canceled())
            break;
    }
    stop_server(&a, SIGINT);
    leave_source(&a);
    pfs_cancel_forget_signal();
    if (f->kind == PFS_FOLLOW_LOGICAL && !f->settings.unbounded)
        give_up_slot(&a, true);
    return 0;
}
