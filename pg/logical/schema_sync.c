/* Brings the follower to a snapshot at which the source has another schema:
 *
 * 1. Read the source's schema at that snapshot.
 * 2. Apply its commits, as far as the event trigger has sent DDL that can be replayed.
 * 3. List the differences in pagefs.gaps, open a window, and apply the other commits.
 * 4. Change the schema as far as rows need it, copy the stale tables, and change the rest.
 *
 * Each step can be repeated with a later snapshot, after a crash or after giving way. */
#include <assert.h>
#include <stdlib.h>
#include <string.h>

#include "base/clock.h"
#include "base/embed.h"
#include "base/json_fields.h"
#include "pg/logical/subscriber_impl.h"

#define PASSES       8 /* a statement may have to wait for another, or drop more by CASCADE */
#define ALTER_PASSES 3 /* after these, a table that still differs is created anew */
#define COPY_REST_MS 3000

enum { BEFORE_ROWS = 1, ALL_STAGES = 6 }; /* see schema_compare.sql */

PFS_EMBED(pfs_schema_window_sql, "pg/logical/schema_window.sql");
PFS_EMBED(pfs_schema_converge_sql, "pg/logical/schema_converge.sql");
PFS_EMBED(pfs_unfollowed_sql, "pg/logical/unfollowed.sql");
PFS_EMBED(pfs_table_merge_sql, "pg/logical/table_merge.sql");

struct sync {
    struct pfs_subscriber *s;
    pfs_lsn until;         /* all commits of the snapshot are before this */
    bool compares_objects; /* otherwise only rows have to be copied */
    bool replays;          /* the event trigger has been on since the last comparison */
    bool is_new_copy;
    char read_at[64]; /* the last migration when our schema was read; "": it wasn't */
};

static int run(const struct sync *y, const char *sql)
{
    return pfs_pg_sql_run(y->s->local.sql, sql, 0, NULL);
}

/* --- reading ---------------------------------------------------------------------------------- */

static int plan(struct sync *y)
{
    const struct pfs_subscriber *s = y->s;
    const int err = pfs_pg_sql_run(
        s->local.sql,
        "select state ?| '{phase, in_window}' or (state->>'retry_at')::timestamptz <= now() or "
        "state->>'definitions' is distinct from $1, "
        "not state ?| '{phase, in_window}' and state->>'triggers' = "
        "nullif($2, ''), state ? 'phase' "
        "from pg_temp.entry(" PFS_LEDGER_STATE ") state",
        2,
        PFS_ARGS(pfs_subscriber_view(s, PFS_VIEW_DEFINITIONS),
                 pfs_subscriber_view(s, PFS_VIEW_TRIGGERS)));

    y->replays = pfs_pg_sql_is_true(s->local.sql, 1) && !s->has_publication;
    y->compares_objects = pfs_pg_sql_is_true(s->local.sql, 0) || s->has_met_ddl;
    y->is_new_copy = pfs_pg_sql_is_true(s->local.sql, 2);
    y->until = strtoull(pfs_subscriber_view(s, PFS_VIEW_INSERTED), NULL, 10);
    return err;
}

/* Postgres prints some definitions as they are now, and not as in the snapshot. That can fail after
 * a later migration, which the next attempt will see. */
static int excuse(struct pfs_subscriber *s, int err)
{
    const struct pfs_error why = pfs_err_save();
    const struct pfs_path before = pfs_path("%s", pfs_subscriber_view(s, PFS_VIEW_DEFINITIONS));
    const bool has_changed = err == PFS_EIO && pfs_subscriber_look(s, s->source) == 0 &&
                             strcmp(before.s, pfs_subscriber_view(s, PFS_VIEW_DEFINITIONS)) != 0;

    return pfs_err_restore(has_changed ? PFS_EAGAIN : err, &why);
}

static int read_theirs(struct sync *y)
{
    struct pfs_subscriber *s = y->s;
    const struct pfs_logical_database *theirs = &s->reader.db;
    int err = pfs_source_reader_open(s->scope, NULL, &s->reader);

    if (err || (err = pfs_subscriber_look(s, theirs->sql)) || (err = plan(y)))
        return err;
    /* An empty commit has the source flush its WAL up to there. */
    err = pfs_pg_sql_runf(s->source, "set local synchronous_commit = off; select txid_current()");
    if (!err) /* ending the savepoint releases the locks */
        err = pfs_pg_sql_runf(theirs->sql, "savepoint unlocked");
    if (!err)
        err = pfs_logical_read_tables(theirs, "their", s->local.sql);
    if (!err && y->compares_objects)
        err = pfs_logical_read_objects(s->scope, theirs, "their", s->local.sql);
    if (!err)
        err = pfs_pg_sql_runf(theirs->sql, "rollback to unlocked; %s %s", pfs_scope_sql,
                              pfs_unfollowed_sql);
    if (!err)
        err = pfs_pg_sql_run(s->local.sql, "select set_config('pagefs.unfollowed', $1, false)", 1,
                             PFS_ARGS(pfs_pg_sql_value(theirs->sql, 0, 0)));
    return err ? excuse(s, err) : 0;
}

/* Read our schema, unless no migration has run since. Returns 1 if it was read. */
static int read_ours(struct sync *y)
{
    const struct pfs_logical_database *ours = &y->s->local;
    int err = run(y, "select pg_temp.entry(pg_temp.page('migration'))");

    if (err || strcmp(y->read_at, pfs_pg_sql_value(ours->sql, 0, 0)) == 0)
        return err;
    PFS_SET_TEXT(y->read_at, pfs_pg_sql_value(ours->sql, 0, 0));
    err = pfs_logical_read_tables(ours, "our", ours->sql);
    if (!err && y->compares_objects)
        err = pfs_logical_read_objects(y->s->scope, ours, "our", ours->sql);
    return err ? err : 1;
}

static int note_gaps(const struct sync *y)
{
    return y->compares_objects ? run(y, "call pg_temp.note_gaps()") : 0;
}

static int publish_gaps(const struct sync *y)
{
    const int err = note_gaps(y);

    return err ? err : pfs_subscriber_publish_gaps(y->s);
}

/* --- the window ------------------------------------------------------------------------------- */

/* Take the time of the window's first commit for the next marker, so that earlier times stay exact.
 * pgoutput doesn't send a transaction that has only DDL, so there that time isn't known. */
static int find_first_commit(const struct sync *y)
{
    struct pfs_subscriber *s = y->s;
    const struct pfs_pg_change *c = &s->stream.change;
    int got, err = 0;

    if (s->has_publication)
        return 0;
    while (!err && (got = pfs_change_stream_next(s, y->until)) != PFS_STREAM_AT_END) {
        if (got == PFS_STREAM_HAS_CHANGE && c->kind == PFS_PG_CHANGE_COMMIT) {
            PFS_SET_TEXT(s->time, c->time);
            pfs_change_stream_close(&s->stream);
            break;
        }
        err = got < 0 ? got : pfs_change_stream_keep_alive(&s->stream);
    }
    return err;
}

static int pass_window(struct sync *y)
{
    struct pfs_subscriber *s = y->s;
    int err = find_first_commit(y);

    pfs_change_stream_close(&s->stream);
    if (err || (err = read_ours(y)) < 0)
        return err;
    err = run(y, "select pg_temp.note(" PFS_LEDGER_STATE
                 ", '{\"in_window\": true}'); call pg_temp.mark_ambiguous()");
    if (!err)
        err = publish_gaps(y);
    if (!err)
        err = run(y, "call pg_temp.open_window()");
    if (!err)
        err = pfs_subscriber_publish_gaps(s);
    if (!err)
        err = pfs_subscriber_apply(s, PFS_APPLY_WINDOW, y->until);
    assert(err <= 0);
    pfs_change_stream_close(&s->stream); /* the rest may take longer than its sender waits */
    if (s->has_publication || y->is_new_copy)
        pfs_subscriber_set_time(s, strtoull(pfs_subscriber_view(s, PFS_VIEW_TIME_US), NULL, 10) *
                                       PFS_NS_PER_US);
    return err ? err : pfs_subscriber_mark(s);
}

/* --- the new schema --------------------------------------------------------------------------- */

/* With stamps, `pg log` lists the DDL as the source's. Returns 1 if the schema has changed. */
static int migrate(struct sync *y, const char *call)
{
    struct pfs_subscriber *s = y->s;
    int changed, err = y->is_new_copy ? 0 : pfs_subscriber_stamp(s, true);

    if (!err)
        err = run(y, call);
    if (!err && !y->is_new_copy)
        err = pfs_subscriber_stamp(s, false);
    if (err || (changed = err = read_ours(y)) < 0)
        return err;
    err = pfs_pg_sql_runf(s->local.sql, "call pg_temp.take_stock('%d')", s->has_publication);
    return err ? err : changed;
}

static int converge(struct sync *y, int last_stage)
{
    int changed = y->compares_objects;

    for (int pass = 0; pass < PASSES && changed > 0; pass++)
        changed = migrate(
            y, pfs_path("call pg_temp.converge(%d, '%d')", last_stage, pass < ALTER_PASSES).s);
    return changed < 0 ? changed : 0;
}

static int complete(struct sync *y)
{
    struct pfs_subscriber *s = y->s;
    const bool copies = s->reader.db.sql != NULL;
    int err = migrate(y, "call pg_temp.follow_names()");

    if (err < 0 || (err = converge(y, BEFORE_ROWS)) || (err = publish_gaps(y)))
        return err;
    err = pfs_source_reader_close(&s->reader, copies ? pfs_subscriber_copy_tables(s) : 0);
    if (!err && y->is_new_copy && !copies)
        return pfs_fail(PFS_EAGAIN, "its tables aren't copied yet");
    if (!err)
        err = converge(y, ALL_STAGES);
    s->sequences_have_moved = true;
    if (!err)
        err = pfs_subscriber_sync_sequences(s);
    if (!err)
        err = note_gaps(y);
    if (!err)
        err = pfs_pg_sql_run(s->local.sql, "call pg_temp.close_window($1, $2, $3, $4, $5)", 5,
                             PFS_ARGS(pfs_subscriber_view(s, PFS_VIEW_DEFINITIONS),
                                      pfs_subscriber_view(s, PFS_VIEW_FILES),
                                      pfs_subscriber_view(s, PFS_VIEW_TRIGGERS),
                                      pfs_subscriber_view(s, PFS_VIEW_SNAPSHOT),
                                      pfs_subscriber_view(s, PFS_VIEW_INSERTED)));
    return err ? err : pfs_subscriber_publish_gaps(s);
}

int pfs_subscriber_sync(struct pfs_subscriber *s)
{
    struct sync y = {.s = s};
    int err = s->has_publication ? pfs_subscriber_update_publication(s) : 0;

    pfs_change_stream_close(&s->stream);
    if (!err && !(err = pfs_subscriber_reset(s)))
        err = pfs_pg_sql_runf(s->local.sql, "%s %s %s %s", pfs_schema_compare_sql,
                              pfs_schema_window_sql, pfs_schema_converge_sql, pfs_table_merge_sql);
    if (!err)
        err = read_theirs(&y);
    if (!err)
        err = pfs_subscriber_sync_sequences(s);
    if (!err && y.replays && y.compares_objects && !(err = find_first_commit(&y)) &&
        !(err = pfs_subscriber_mark(s)))
        err = pfs_subscriber_apply(s, PFS_APPLY_REPLAY, y.until);
    if (err >= 0)
        err = pass_window(&y);
    if (!err)
        err = complete(&y);
    err = pfs_source_reader_close(&s->reader, err);
    s->has_met_ddl = false;
    s->copy_ms = pfs_mono_ms() + COPY_REST_MS;
    /* Temporary tables that stayed would keep the server from freezing old XIDs. */
    return err ? err : pfs_subscriber_reset(s);
}
