/* Brings the follower to a snapshot at which the source has another schema:
 *
 * 1. Read the source's schema at that snapshot, without the tables that are known to be the same.
 * 2. Apply its commits, as far as the event trigger has sent DDL that can be replayed.
 * 3. List the differences in pagefs.gaps, open a window, and apply the other commits.
 * 4. Change the schema as far as rows need it, copy the stale tables, and change the rest.
 *
 * Each step can be repeated with a later snapshot, after a crash or after the reads were aborted
 * for a lock conflict on the source (give_way.sql). A *window* is a series of commits whose rows
 * may have either schema (schema_window.sql). A *stale* table has incomplete rows (ledger.sql). */
#include <assert.h>
#include <stdlib.h>
#include <string.h>

#include "base/clock.h"
#include "base/embed.h"
#include "base/json_fields.h"
#include "pg/logical/subscriber_impl.h"

#define PASSES       8 /* a statement may have to wait for another, or drop more by CASCADE */
#define ALTER_PASSES 3 /* after these, a table that still differs is created anew */

/* A comparison is abandoned when a session on the source waits for a table that it has locked.
 * Once one table has caused that this many times, the comparison leaves that table out. */
#define CONTENDED 3

enum { BEFORE_ROWS = 1, ALL_STAGES = 6 }; /* see schema_compare.sql */

PFS_EMBED(pfs_schema_window_sql, "pg/logical/schema_window.sql");
PFS_EMBED(pfs_schema_converge_sql, "pg/logical/schema_converge.sql");
PFS_EMBED(pfs_unfollowed_sql, "pg/logical/unfollowed.sql");
PFS_EMBED(pfs_table_choice_sql, "pg/logical/table_choice.sql");
PFS_EMBED(pfs_table_versions_sql, "pg/logical/table_versions.sql");

struct sync {
    struct pfs_subscriber *s;
    pfs_lsn until; /* all commits of the snapshot are before this */
    bool replays;  /* the event trigger has been on since the last comparison */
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
        "select not state ?| '{phase, in_window}' and state->>'triggers' = nullif($1, ''), "
        "state ? 'phase' from pg_temp.entry(" PFS_LEDGER_STATE ") state",
        1, PFS_ARGS(pfs_subscriber_view(s, PFS_VIEW_TRIGGERS)));

    y->replays = pfs_pg_sql_is_true(s->local.sql, 0) && !s->has_publication;
    y->is_new_copy = pfs_pg_sql_is_true(s->local.sql, 1);
    return err;
}

static int read_our_versions(const struct pfs_subscriber *s)
{
    return pfs_logical_read_rows(&s->local, pfs_table_versions_sql, s->local.sql,
                                 "pg_temp.our_versions");
}

/* Decide which tables pg_dump leaves out, and therefore doesn't lock. */
static int choose_tables(const struct pfs_subscriber *s)
{
    char *contended = json_dumps(s->contended, JSON_COMPACT);
    int err = contended ? read_our_versions(s) : pfs_fail(PFS_ENOMEM, "out of memory");

    if (!err)
        err = pfs_logical_read_rows(&s->reader.db, pfs_table_versions_sql, s->local.sql,
                                    "pg_temp.their_versions");
    if (!err)
        err = pfs_pg_sql_run(s->local.sql, "call pg_temp.choose_tables($1, $2, $3)", 3,
                             PFS_ARGS(contended, pfs_path("%d", CONTENDED).s,
                                      pfs_subscriber_view(s, PFS_VIEW_SNAPSHOT)));
    free(contended);
    return err;
}

/* Count against the tables for which the reader has given way. */
static void note_contention(struct pfs_subscriber *s)
{
    for (char *oid, *rest = s->reader.wanted; (oid = strsep(&rest, " "));) {
        const json_int_t count = json_integer_value(json_object_get(s->contended, oid));

        if (*oid)
            json_object_set_new(s->contended, oid, json_integer(count + (count < CONTENDED)));
    }
}

/* A table that was left out gets one more chance in the next comparison. */
static void ease_contention(struct pfs_subscriber *s)
{
    const char *oid;
    json_t *count;
    void *next;

    json_object_foreach_safe(s->contended, next, oid, count) {
        if (json_integer_value(count) < CONTENDED)
            json_object_del(s->contended, oid);
        else
            json_integer_set(count, CONTENDED - 1);
    }
}

/* Postgres prints some definitions as they are now, and not as in the snapshot. That can fail after
 * a later migration, which the next attempt will see. */
static int tolerate_error(struct pfs_subscriber *s, int err)
{
    if (err != PFS_EIO || !s->view)
        return err;
    const struct pfs_error why = pfs_err_save();
    const struct pfs_path before = pfs_path("%s", pfs_subscriber_view(s, PFS_VIEW_DEFINITIONS));
    const bool has_changed = pfs_subscriber_refresh_view(s, s->source) == 0 &&
                             strcmp(before.s, pfs_subscriber_view(s, PFS_VIEW_DEFINITIONS)) != 0;

    return pfs_err_restore(has_changed ? PFS_EAGAIN : err, &why);
}

static int read_theirs(struct sync *y)
{
    struct pfs_subscriber *s = y->s;
    const struct pfs_logical_database *theirs = &s->reader.db;
    int err = pfs_subscriber_open_reader(s, &y->until);

    if (err || (err = plan(y)))
        return err;
    if (!(err = pfs_logical_read_tables(theirs, "their", s->local.sql)))
        err = choose_tables(s);
    if (!err)
        err = pfs_logical_read_objects(s->scope, theirs, "their", s->local.sql);
    if (!err)
        err = pfs_pg_sql_runf(theirs->sql, "rollback to unlocked; %s %s", pfs_scope_sql,
                              pfs_unfollowed_sql);
    if (!err)
        err = pfs_pg_sql_run(s->local.sql, "select set_config('pagefs.unfollowed', $1, false)", 1,
                             PFS_ARGS(pfs_pg_sql_value(theirs->sql, 0, 0)));
    return err;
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
    if (!err)
        err = read_our_versions(y->s);
    if (!err)
        err = pfs_logical_read_objects(y->s->scope, ours, "our", ours->sql);
    return err ? err : 1;
}

static int publish_gaps(const struct sync *y)
{
    const int err = run(y, "call pg_temp.note_gaps()");

    return err ? err : pfs_subscriber_publish_gaps(y->s);
}

/* --- the window ------------------------------------------------------------------------------- */

static int pass_window(struct sync *y)
{
    struct pfs_subscriber *s = y->s;
    int err = pfs_change_stream_peek_time(s, y->until);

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
    if (s->has_publication || y->is_new_copy)
        pfs_subscriber_take_view_time(s);
    if (!err && y->is_new_copy)
        err = pfs_subscriber_mark_missed(s);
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
    int changed = 1;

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
    err = pfs_source_reader_close(&s->reader, copies ? pfs_subscriber_copy_tables(s, true) : 0);
    if (!err && y->is_new_copy && !copies)
        return pfs_fail(PFS_EAGAIN, "its tables aren't copied yet");
    if (!err)
        err = converge(y, ALL_STAGES);
    s->sequences_have_moved = true;
    if (!err)
        err = pfs_subscriber_sync_sequences(s);
    if (!err)
        err = run(y, "call pg_temp.note_gaps()");
    if (!err)
        err = pfs_pg_sql_run(s->local.sql, "call pg_temp.close_window($1, $2, $3, $4)", 4,
                             PFS_ARGS(pfs_subscriber_view(s, PFS_VIEW_DEFINITIONS),
                                      pfs_subscriber_view(s, PFS_VIEW_TRIGGERS),
                                      pfs_subscriber_view(s, PFS_VIEW_SNAPSHOT),
                                      pfs_subscriber_view(s, PFS_VIEW_INSERTED)));
    return err ? err : pfs_subscriber_publish_gaps(s);
}

static int replay(const struct sync *y)
{
    int err = pfs_change_stream_peek_time(y->s, y->until);

    if (!err)
        err = pfs_subscriber_mark(y->s);
    if (!err)
        err = pfs_subscriber_apply(y->s, PFS_APPLY_REPLAY, y->until);
    return err == PFS_APPLY_MET_DDL ? 0 : err;
}

int pfs_subscriber_sync(struct pfs_subscriber *s)
{
    struct sync y = {.s = s};
    int err = s->has_publication ? pfs_subscriber_update_publication(s) : 0;

    s->files[0] = '\0'; /* the ledger gets this snapshot's */
    if (!err && !(err = pfs_subscriber_reset(s)))
        err = pfs_pg_sql_runf(s->local.sql, "%s %s %s %s", pfs_schema_compare_sql,
                              pfs_table_choice_sql, pfs_schema_window_sql, pfs_schema_converge_sql);
    if (!err && (err = read_theirs(&y))) {
        err = tolerate_error(s, pfs_source_reader_close(&s->reader, err));
        note_contention(s);
    }
    if (!err)
        err = pfs_subscriber_sync_sequences(s);
    if (!err && y.replays)
        err = replay(&y);
    if (!err)
        err = pass_window(&y);
    if (!err)
        err = complete(&y);
    err = pfs_source_reader_close(&s->reader, err);
    s->copy_ms = pfs_mono_ms() + PFS_COPY_REST_MS;
    if (err)
        return err;
    ease_contention(s);
    /* Temporary tables that stayed would keep the server from freezing old XIDs. */
    return pfs_subscriber_reset(s);
}
