/* The steps of a cut-over. One rename, pfs_follow_take_over(), decides which server is production.
 * Before it, the follower can always go on following. After it, no step needs the source. */
#include <stdlib.h>

#include "apps/follow/cutover/cutover_impl.h"
#include "apps/follow/follow_server.h"
#include "base/cancel.h"
#include "base/clock.h"
#include "base/failpoint.h"
#include "base/human_text.h"
#include "base/notice.h"
#include "pg/cluster/owner.h"
#include "pg/logical/subscriber.h"
#include "pg/policy/import_source.h"
#include "pg/policy/production.h"
#include "pg/sql/commits.h"

#define STANDBYS_MS 10000 /* if the user's settings ask for synchronous ones */
#define STALL_MS    3000  /* between the audit and the decision */

/* --- before the decision ---------------------------------------------------------------------- */

/* Apply all that the source has committed, and note how far that is. */
static int drain(struct pfs_cutover *c, struct pfs_subscriber *subscriber)
{
    struct pfs_follow_settings *settings = &c->f->settings;
    struct pfs_subscriber_end end;
    struct pfs_follow_mark mark;
    int err = pfs_pg_source_mark(c->cluster.data, PFS_PG_FOLLOWER_MARK, &mark);

    if (!err)
        err = pfs_subscriber_drain(subscriber, mark.as_of_ns, &end);
    if (err)
        return err;
    settings->final_lsn = end.position;
    PFS_SET_TEXT(settings->final_definitions, end.definitions);
    PFS_SET_TEXT(settings->database, pfs_pg_sql_database(c->source));
    mark.as_of_ns = end.as_of_ns;
    return pfs_follow_write_mark(&c->cluster, &mark);
}

/* While clients still write, get as close as possible, and find the gaps that won't close. */
static int approach_and_fence(struct pfs_cutover *c, struct pfs_subscriber *subscriber,
                              struct pfs_pg_session *local)
{
    int err = drain(c, subscriber);

    if (!err)
        err = pfs_cutover_survey(c, local, true);
    if (!err)
        err = pfs_cutover_verdict(c);
    if (!err)
        err = pfs_pg_sql_runf(local, "checkpoint");
    return err ? err : pfs_cutover_fence(c);
}

static int catch_up(struct pfs_cutover *c, struct pfs_pg_session *local)
{
    struct pfs_subscriber *subscriber;
    int err = pfs_subscriber_open(&c->scope, c->source, c->f->server_dir.s, PFS_FOLLOWER_PORT,
                                  &subscriber);

    if (!err && c->order->fences)
        err = approach_and_fence(c, subscriber, local);
    if (!err)
        err = PFS_FAILPOINT("cutover-quiet");
    if (!err)
        err = drain(c, subscriber);
    pfs_subscriber_close(&subscriber);
    if (!err)
        err = pfs_cutover_survey(c, local, true);
    return err ? err : pfs_cutover_verdict(c);
}

static int carry(struct pfs_cutover *c, struct pfs_pg_session *local)
{
    json_t *checksums = json_object();
    int err = pfs_unstreamed_carry(c, local, checksums);
    char *text = json_dumps(checksums, JSON_INDENT(2));

    if (!err)
        err = pfs_follow_store(c->f, "checksums", text);
    free(text);
    json_decref(checksums);
    return err;
}

/* Make the follower's running server equal to the source. */
static int complete_data(struct pfs_cutover *c)
{
    struct pfs_pg_session *local = NULL;
    int err = pfs_cutover_connect(c, c->f->server_dir.s, &local);

    if (!err)
        err = catch_up(c, local);
    if (!err)
        err = carry(c, local);
    if (!err)
        err = PFS_FAILPOINT("cutover-carried");
    if (!err)
        err = pfs_cutover_audit(c->f);
    c->audited_ms = pfs_mono_ms();
    if (!err)
        err = pfs_pg_sql_runf(local, "commit");
    if (!err) /* so that the shutdown has little to write */
        err = pfs_pg_sql_runf(local, "checkpoint");
    pfs_pg_sql_close(&local);
    return err ? err : PFS_FAILPOINT("cutover-committed");
}

/* A recovery would empty the unlogged tables. */
static int check_clean_stop(const struct pfs_cutover *c)
{
    struct pfs_pg_control control;
    const int err = pfs_pg_cluster_control(&c->cluster, PFS_PG_CONTROL_HEAD, &control);

    if (!err && control.state != PFS_PG_SHUT_DOWN)
        return pfs_fail(PFS_EIO,
                        "the follower's server didn't shut down cleanly: see its log in %s",
                        c->f->server_dir.s);
    return err;
}

/* This process takes the agent's place, which spares the pause the agent's rests. */
static int take_over(struct pfs_cutover *c)
{
    struct pfs_follow_server server = {0};
    int err = pfs_follow_pause(c->f);

    if (!err)
        err = pfs_follow_server_run(c->f, &server);
    if (!err)
        err = complete_data(c);
    pfs_follow_server_stop(&server, SIGINT);
    if (!err)
        err = check_clean_stop(c);
    /* During a stall, someone may have given up and let the clients back in. */
    if (!err && pfs_mono_ms() - c->audited_ms > STALL_MS)
        err = pfs_cutover_audit(c->f);
    err = pfs_cutover_stop_timer(c, err);
    if (!err)
        err = pfs_canceled();
    return err ? err : pfs_follow_take_over(c->f);
}

/* Takes an error, and leaves the source as production. */
static int back_out(struct pfs_cutover *c, bool has_paused, int err)
{
    const struct pfs_error why = pfs_err_save();

    pfs_cancel_forget_signal();
    pfs_pg_sql_close(&c->source); /* it may be in a transaction */
    if (pfs_cutover_unfence(c))
        pfs_notice("warning: " PFS_FOLLOW_FENCED " (%s). The follower does that by itself as soon "
                   "as the source answers.",
                   pfs_err_message());
    if (has_paused && pfs_follow_resume(c->f))
        pfs_notice("warning: the follower hasn't resumed: %s", pfs_err_message());
    return pfs_context(pfs_err_restore(err, &why), "the source is still production");
}

static int decide(struct pfs_follow *f, const struct pfs_cutover_options *o, uint64_t *quiet_ms)
{
    struct pfs_cutover c;
    int err = pfs_cutover_prepare(f, o, &c);

    if (!err && !o->skips_rehearsal)
        err = pfs_cutover_try(&c, &c.copy_ms);
    if (!err && !o->fences)
        err = pfs_cutover_await_clients(&c);
    const bool pauses = !err;

    if (pauses)
        err = take_over(&c);
    *quiet_ms = c.quiet_ms;
    if (err && !f->has_taken_over)
        err = back_out(&c, pauses, err);
    pfs_cutover_release(&c);
    return err;
}

/* --- after the decision ----------------------------------------------------------------------- */

/* No other server can start until the mark is cleared, so that comes last. */
static int convert_cluster(const struct pfs_follow *f, const struct pfs_pg_cluster *cluster)
{
    struct pfs_follow_mark mark;
    int err = pfs_pg_source_mark(cluster->data, PFS_PG_FOLLOWER_MARK, &mark);

    if (err || !mark.branch)
        return err;
    if (mark.branch != f->branch_id)
        return pfs_fail(PFS_ECHANGED, "branch %s was restored or replaced since", f->branch.s);
    err = pfs_cutover_install_config(f, cluster);
    for (const char *const *name = PFS_ARGS(PFS_PG_GAPS_FILE, PFS_PG_POSITION_FILE); !err && *name;
         name++)
        err = pfs_pg_remove_as_owner(cluster, *name);
    if (!err)
        err = pfs_pg_replace_as_owner(cluster, PFS_PG_CUTOVER_MARK,
                                      pfs_path("%s\n", f->settings.shown).s);
    return err ? err : pfs_follow_unmark(f);
}

/* The server of a run that was killed may be there already. */
static int start_original(struct pfs_follow *f, struct pfs_cutover_result *out)
{
    const struct pfs_pg_options o = {
        .pgdata = "data", .bindir = pfs_follow_bindir(f), .original = true};
    struct pfs_pg_started started;

    pfs_pg_server_inspect(out->cluster.data, &out->server);
    if (out->server.pid)
        return 0;
    int err = pfs_pg_place_refresh(&f->place);

    if (!err)
        err = pfs_pg_branch_start(&f->place, f->branch.s, &o, &started);
    if (!err)
        out->server = started.server;
    return err;
}

static int check_and_tidy(const struct pfs_follow *f, const struct pfs_cutover_result *r)
{
    struct pfs_path conninfo = pfs_pg_conninfo_local(&r->server);
    struct pfs_pg_session *s = NULL;
    int err = pfs_pg_commits_await(&r->cluster, &r->server, STANDBYS_MS);

    pfs_pg_conninfo_add(&conninfo, "dbname", f->settings.database);
    if (!err)
        err = pfs_pg_sql_open(&r->cluster, conninfo.s, &s);
    if (!err)
        err = pfs_subscriber_drop_ledger(s, f->settings.name);
    pfs_pg_sql_close(&s);
    return err;
}

static int record_production(const struct pfs_follow *f)
{
    struct pfs_mount_facts mount;
    json_t *status = NULL;
    int err = pfs_mount_facts_ask(f->dir.s, &status);

    if (!err)
        err = pfs_mount_facts_read(status, &mount);
    json_decref(status);
    if (err)
        return err;
    if (mount.default_id != f->branch_id)
        return pfs_fail(PFS_EINVAL, "%s isn't the default branch", f->branch.s);
    err = pfs_production_set(&mount, "data");
    status = NULL;
    if (!err) /* the mount notices a new record when it is asked for its status */
        err = pfs_mount_facts_ask(f->dir.s, &status);
    json_decref(status);
    return err;
}

static int become_original(struct pfs_follow *f, uint64_t quiet_ms, struct pfs_cutover_result *out)
{
    int err = PFS_FAILPOINT("cutover-decided");

    if (!err)
        err = pfs_follow_mount(f);
    if (!err)
        err = pfs_follow_cluster(f, &out->cluster);
    if (!err)
        err = convert_cluster(f, &out->cluster);
    if (!err)
        err = pfs_follow_release_branch(f);
    if (!err)
        err = PFS_FAILPOINT("cutover-converted");
    if (!err)
        err = start_original(f, out);
    out->pause_ms = quiet_ms ? pfs_mono_ms() - quiet_ms : 0;
    if (!err)
        err = PFS_FAILPOINT("cutover-started");
    if (!err)
        err = check_and_tidy(f, out);
    if (err)
        return err;
    if (record_production(f)) /* clients are waiting, and can move without that */
        pfs_notice(
            "warning: its health isn't checked until you run `pagefs pg production %s --set`: %s",
            pfs_shell_word(f->dir.s).s, pfs_err_message());
    f->settings.is_production = true;
    return pfs_follow_save(f);
}

int pfs_cutover_run(struct pfs_follow *f, const struct pfs_cutover_options *o,
                    struct pfs_cutover_result *out)
{
    uint64_t quiet_ms = 0;
    int err = 0;

    pfs_follow_clear_environment();
    if (f->has_taken_over)
        pfs_notice("completing the earlier cut-over, with the options that it had");
    else
        err = decide(f, o, &quiet_ms);
    if (!err)
        err = become_original(f, quiet_ms, out);
    if (!err || !f->has_taken_over)
        return err;
    return pfs_context(err, "it has taken over; fix this, and run `pagefs cutover %s` again",
                       pfs_shell_word(f->dir.s).s);
}
