/* Checks whether a logical follower can take its source's place, and reports what would be missing.
 * These checks run before the cut-over changes anything. */
#include <stdlib.h>
#include <string.h>

#include "apps/follow/cutover/cutover_impl.h"
#include "base/embed.h"
#include "base/human_text.h"
#include "base/notice.h"
#include "fs/api/follower_report.h"
#include "pg/logical/subscriber.h"
#include "pg/sql/collations.h"

PFS_EMBED(cutover_carry_sql, "apps/follow/cutover/carry.sql");
PFS_EMBED(cutover_left_behind_sql, "apps/follow/cutover/left_behind.sql");

/* --- findings --------------------------------------------------------------------------------- */

void pfs_cutover_report(struct pfs_cutover *c, const char *kind, const char *text)
{
    if (json_object_get(c->told, text))
        return;
    json_object_set_new_nocheck(c->told, text, json_true());
    if (strcmp(kind, "note") == 0) {
        pfs_notice("warning: %s", pfs_shown(text));
    } else if (strcmp(kind, "data") == 0) {
        pfs_notice("obstacle (data): %s", pfs_shown(text));
        c->lacks_data = true;
    } else {
        pfs_consent_report(&c->consent, kind, "%s", text);
    }
}

void pfs_cutover_report_findings(struct pfs_cutover *c, const struct pfs_pg_session *s)
{
    for (int i = 0; i < pfs_pg_sql_rows(s); i++)
        pfs_cutover_report(c, pfs_pg_sql_value(s, i, 0), pfs_pg_sql_value(s, i, 1));
}

int pfs_cutover_verdict(const struct pfs_cutover *c)
{
    if (c->lacks_data)
        return pfs_fail(PFS_EPERM, "the new server would lack data, which --ignore can't accept: "
                                   "remove the obstacles above");
    return pfs_consent_check(&c->consent);
}

int pfs_cutover_survey(struct pfs_cutover *c, struct pfs_pg_session *local, bool is_final)
{
    int err = pfs_pg_sql_runf(c->source, "%s %s", pfs_scope_sql, cutover_left_behind_sql);

    if (err)
        return err;
    pfs_cutover_report_findings(c, c->source);
    err =
        pfs_pg_sql_runf(c->source, "select has_table_privilege('pg_authid', 'select'), "
                                   "jsonb_object_agg(extname, extversion), "
                                   "txid_snapshot_xmax(txid_current_snapshot()) from pg_extension");
    if (!err)
        err = pfs_pg_sql_run(
            local, "select * from pg_temp.findings($1, $2, $3, $4, $5)", 5,
            PFS_ARGS(is_final ? "t" : "f", c->passwords, pfs_pg_sql_value(c->source, 0, 0),
                     pfs_pg_sql_value(c->source, 0, 1), pfs_pg_sql_value(c->source, 0, 2)));
    if (!err)
        pfs_cutover_report_findings(c, local);
    return err;
}

/* --- preparing -------------------------------------------------------------------------------- */

static int check_kind(const struct pfs_follow *f)
{
    if (f->kind == PFS_FOLLOW_STREAMING)
        return pfs_fail(PFS_ENOTSUP,
                        "this is for logical followers. A streaming one has the whole cluster: "
                        "shut its source down, and run `pagefs pg promote -V %s %s`",
                        pfs_shell_word(f->dir.s).s, pfs_shell_word(f->branch.s).s);
    if (f->kind == PFS_FOLLOW_ARCHIVE)
        return pfs_fail(PFS_ENOTSUP, "an archive may lack the last commits, so its follower can't "
                                     "take over: follow the server itself");
    return 0;
}

/* An agent that is stopped drops a slot that has lost its limit. */
static int check_slot(const struct pfs_cutover *c)
{
    struct pfs_follow_slot slot;
    const int err = pfs_follow_keep_slot(c->f, c->source, &slot);

    if (err || !slot.is_unbounded || c->f->settings.unbounded)
        return err;
    return pfs_fail(PFS_EPERM, "the slot stays after a cut-over, and could fill the source's disk: "
                               "set max_slot_wal_keep_size there");
}

/* A run that was killed has left the follower paused. */
static int ensure_following(struct pfs_follow *f)
{
    const struct pfs_follow_report report = pfs_follow_report_read(f->place.volume);

    if (pfs_follow_has_agent(f) && *report.problem)
        return pfs_fail(PFS_EAGAIN, "it isn't following now: %s", report.problem);
    if (pfs_follow_has_agent(f))
        return 0;
    pfs_notice("resuming the follower");
    const int err = pfs_follow_resume(f);

    return err ? err : pfs_follow_lock(f);
}

int pfs_cutover_connect(const struct pfs_cutover *c, const char *dir, struct pfs_pg_session **out)
{
    const int err = pfs_subscriber_connect(&c->scope, dir, PFS_FOLLOWER_PORT,
                                           pfs_pg_sql_database(c->source), out);

    return err ? err : pfs_pg_sql_run(*out, cutover_carry_sql, 0, NULL);
}

static int check_contents(struct pfs_cutover *c)
{
    struct pfs_pg_session *local = NULL;
    int err = pfs_cutover_connect(c, c->f->server_dir.s, &local);

    if (!err && pfs_pg_collations_check(c->f->settings.collations))
        pfs_cutover_report(
            c, "collations",
            pfs_path("%s, so ORDER BY and comparisons of text would give other results",
                     pfs_err_message())
                .s);
    if (!err)
        err = pfs_cutover_survey(c, local, false);
    if (!err)
        err = pfs_cutover_try_passwords(c, local);
    if (!err)
        err = pfs_cutover_draft_config(c, local);
    if (!err)
        err = pfs_cutover_verdict(c);
    if (!err)
        err = pfs_pg_sql_runf(local, "call pg_temp.complete_statistics()");
    pfs_pg_sql_close(&local);
    return err;
}

int pfs_cutover_prepare(struct pfs_follow *f, const struct pfs_cutover_options *o,
                        struct pfs_cutover *c)
{
    *c = (struct pfs_cutover){.f = f, .order = o, .consent = o->consent, .told = json_object()};
    c->scope = pfs_follow_scope(f, &c->cluster);
    pfs_follow_clear_environment();
    int err = pfs_cutover_read_passwords(c);

    if (!err)
        err = pfs_follow_mount(f);
    if (!err)
        err = check_kind(f);
    if (!err)
        err = pfs_follow_cluster(f, &c->cluster);
    if (!err)
        err = pfs_follow_connect(f, &c->source);
    if (!err)
        err = pfs_logical_prepare(&c->scope, c->source);
    if (!err)
        err = check_slot(c);
    if (!err && o->fences)
        err = pfs_cutover_check_fence(c);
    if (!err)
        err = ensure_following(f);
    return err ? err : check_contents(c);
}

void pfs_cutover_release(struct pfs_cutover *c)
{
    pfs_pg_sql_close(&c->source);
    pfs_pg_sql_close(&c->spare);
    json_decref(c->told);
    free(c->passwords);
}
