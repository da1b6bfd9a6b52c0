/* Drives the logical replication of a source database into a follower (subscriber.h). A subscriber
 * works in *rounds*. Each round takes a snapshot of the source with a fingerprint of its schema,
 * and applies only the commits that are visible in that snapshot.
 *
 * Invariant: no commit is applied until the subscriber knows the schema that the source had after
 * that commit. */
#include <assert.h>
#include <poll.h>
#include <stdlib.h>
#include <string.h>

#include "base/bytes.h"
#include "base/clock.h"
#include "base/embed.h"
#include "base/json_fields.h"
#include "base/notice.h"
#include "base/timetext.h"
#include "fs/postgres/skipped_changes.h"
#include "pg/cluster/owner.h"
#include "pg/logical/subscriber_impl.h"
#include "pg/policy/follower_gaps.h"

/* After polling a busy source, wait this many times as long as the poll took. */
#define REST_FACTOR 30
#define REST_MAX_MS 5000
#define IDLE_MS     60000 /* poll interval for sequences, which can move without a commit */
#define RETRY_MS    1000
#define SPOOL_BYTES (256 << 20)

/* After so many rounds in a row have given way, each adds RETRY_MS to the source's rest. */
#define QUICK_TRIES       5
#define YIELD_REST_MAX_MS 15000

PFS_EMBED(pfs_fingerprint_sql, "pg/logical/fingerprint.sql");
PFS_EMBED(pfs_table_merge_sql, "pg/logical/table_merge.sql");

static const char local_settings[] =
    "set session_replication_role = replica; set synchronous_commit = off; "
    "set check_function_bodies = off; set work_mem = '64MB'; set default_tablespace = ''; "
    "set log_min_error_statement = panic; set plan_cache_mode = force_generic_plan";

static void replace(json_t **j, json_t *with)
{
    json_decref(*j);
    *j = with;
}

int pfs_subscriber_reset(struct pfs_subscriber *s)
{
    replace(&s->layouts, json_object());
    replace(&s->statements, json_object());
    replace(&s->sequence_queries, NULL);
    return pfs_pg_sql_runf(s->local.sql, "rollback; discard temp; deallocate all; %s %s",
                           pfs_ledger_sql, pfs_table_merge_sql);
}

static void tick(void *subscriber)
{
    struct pfs_subscriber *s = subscriber;

    pfs_change_stream_tend(s);
    if (s->given->tick)
        s->given->tick(s->given->ctx);
}

int pfs_subscriber_open(const struct pfs_logical_scope *scope, struct pfs_pg_session *source,
                        const char *dir, const char *port, struct pfs_subscriber **out)
{
    const struct pfs_pg_cluster *c = scope->cluster;
    struct pfs_subscriber *s = *out = calloc(1, sizeof(*s));
    int err;

    if (!s)
        return pfs_fail(PFS_ENOMEM, "out of memory");
    s->given = scope;
    s->own_scope = *scope;
    s->own_scope.tick = tick;
    s->own_scope.ctx = s;
    s->own_scope.is_impatient = true;
    s->scope = &s->own_scope;
    s->source = source;
    s->passing_gaps = json_object();
    s->sequences = json_object();
    s->contended = json_object();
    pfs_change_spool_init(&s->stream.spool, dir, SPOOL_BYTES);
    err = pfs_slot_position_load(c, &s->stored);
    if (!err)
        err = pfs_pg_sql_open_as(c, dir, port, c->user, NULL, pfs_pg_sql_database(source),
                                 &s->local.sql);
    if (!err)
        err = pfs_pg_conninfo_of(s->local.sql, NULL, &s->local.conninfo);
    if (!err && !(err = pfs_logical_prepare(s->scope, source)))
        err = pfs_logical_prepare(s->scope, s->local.sql);
    if (!err)
        err = pfs_pg_sql_runf(s->local.sql, "%s", local_settings);
    if (!err)
        err = pfs_subscriber_reset(s);
    return err ? err : pfs_subscriber_settle_origin(s);
}

void pfs_subscriber_close(struct pfs_subscriber **subscriber)
{
    struct pfs_subscriber *s = *subscriber;

    if (!s)
        return;
    assert(!s->reader.db.sql);
    pfs_pg_sql_on_wait(s->source, s->given->tick, s->given->ctx);
    pfs_change_stream_close(&s->stream);
    pfs_change_spool_release(&s->stream.spool);
    pfs_pg_sql_close(&s->local.sql);
    json_decref(s->view);
    json_decref(s->contended);
    json_decref(s->layouts);
    json_decref(s->statements);
    json_decref(s->sequence_queries);
    json_decref(s->sequences);
    json_decref(s->passing_gaps);
    free(s);
    *subscriber = NULL;
}

/* --- stamps and gaps -------------------------------------------------------------------------- */

void pfs_subscriber_set_time(struct pfs_subscriber *s, uint64_t time_ns)
{
    PFS_SET_TEXT(s->time, pfs_time_print(time_ns).s);
}

static void set_time_after(struct pfs_subscriber *s, uint64_t as_of_ns)
{
    pfs_subscriber_set_time(s, as_of_ns + PFS_NS_PER_US);
}

void pfs_subscriber_take_view_time(struct pfs_subscriber *s)
{
    pfs_subscriber_set_time(s, strtoull(pfs_subscriber_view(s, PFS_VIEW_TIME_US), NULL, 10) *
                                   PFS_NS_PER_US);
}

int pfs_subscriber_stamp(struct pfs_subscriber *s, bool on)
{
    assert(*s->time);
    if (!on)
        return pfs_pg_sql_runf(s->local.sql, "select pg_replication_origin_session_reset()");
    return pfs_pg_sql_runf(s->local.sql,
                           "select pg_replication_origin_session_setup('%s'), "
                           "pg_replication_origin_xact_setup('%s', '%s')",
                           s->scope->name, pfs_lsn_print(s->applied).s, s->time);
}

int pfs_subscriber_settle_origin(struct pfs_subscriber *s)
{
    return pfs_pg_sql_run(s->local.sql, "call pg_temp.settle_origin($1)", 1, &s->scope->name);
}

static int mark_with(struct pfs_subscriber *s, const char *statement)
{
    int err = pfs_subscriber_stamp(s, true);

    if (!err)
        err = pfs_pg_sql_runf(s->local.sql,
                              "begin; %s; commit; "
                              "select pg_replication_origin_session_progress(true)",
                              statement);
    return err ? err : pfs_subscriber_stamp(s, false);
}

int pfs_subscriber_mark(struct pfs_subscriber *s)
{
    return mark_with(s, "select txid_current()");
}

/* Before the first copy, nothing was missed. */
int pfs_subscriber_mark_missed(struct pfs_subscriber *s)
{
    const struct pfs_path statement =
        pfs_path("select pg_logical_emit_message(true, '" PFS_PG_SKIPPED_PREFIX "', '%s') "
                 "where pg_temp.entry(" PFS_LEDGER_STATE ") ? 'snapshot'",
                 pfs_pg_skipped_encode(&(struct pfs_pg_skipped_table){0}).s);

    return mark_with(s, statement.s);
}

int pfs_subscriber_publish_gaps(struct pfs_subscriber *s)
{
    int err = pfs_subscriber_mark(s);

    json_object_clear(s->passing_gaps);
    if (!err)
        err = pfs_pg_sql_runf(s->local.sql, "table pg_temp.gaps");
    if (!err)
        err = pfs_pg_replace_as_owner(s->scope->cluster, PFS_PG_GAPS_FILE,
                                      pfs_pg_sql_value(s->local.sql, 0, 0));
    if (!err)
        err = pfs_subscriber_add_sequence_gaps(s);
    return err ? err : pfs_subscriber_mark(s);
}

int pfs_subscriber_add_gap(struct pfs_subscriber *s, const char *table, const char *why)
{
    const struct pfs_path line = pfs_path("r\t%.*s\t%s\n", (int)strcspn(table, "\t\n"), table, why);

    if (json_object_get(s->passing_gaps, line.s))
        return 0;
    json_object_set_new_nocheck(s->passing_gaps, line.s, json_true());
    return pfs_pg_append_as_owner(s->scope->cluster, PFS_PG_GAPS_FILE, line.s);
}

/* --- views ------------------------------------------------------------------------------------ */

int pfs_subscriber_refresh_view(struct pfs_subscriber *s, struct pfs_pg_session *source)
{
    const int err =
        pfs_pg_sql_run(source, pfs_fingerprint_sql, 2, PFS_ARGS(s->scope->name, s->files));

    replace(&s->view, err ? NULL : pfs_pg_sql_keep(source));
    return err;
}

const char *pfs_subscriber_view(const struct pfs_subscriber *s, enum pfs_view_field field)
{
    assert(s->view);
    return pfs_pg_kept(s->view, 0, field);
}

int pfs_subscriber_open_reader(struct pfs_subscriber *s, pfs_lsn *until)
{
    int err = pfs_source_reader_open(s->scope, NULL, &s->reader);

    if (err || (err = pfs_subscriber_refresh_view(s, s->reader.db.sql)))
        return err;
    *until = strtoull(pfs_subscriber_view(s, PFS_VIEW_INSERTED), NULL, 10);
    /* An empty commit has the source flush its WAL up to there. */
    err = pfs_pg_sql_runf(s->source, "set local synchronous_commit = off; select txid_current()");
    /* Rolling back to the savepoint releases the locks. */
    return err ? err : pfs_pg_sql_runf(s->reader.db.sql, "savepoint unlocked");
}

/* --- rounds ----------------------------------------------------------------------------------- */

struct round {
    struct pfs_subscriber *s;
    pfs_lsn until;
    uint64_t began_ms; /* when its poll of the source began */
    bool is_first, is_idle;
};

/* If a table is to be copied, the view is the reader's. While no transaction ends on the source,
 * its snapshot stays the same, and so does its schema. */
static int take_view(struct round *r)
{
    struct pfs_subscriber *s = r->s;
    int err = 0;

    if (pfs_mono_ms() >= s->copy_ms) {
        err = pfs_pg_sql_runf(s->local.sql,
                              "select from pg_temp.to_copy where retry_at <= now() limit 1");
        if (!err && pfs_pg_sql_rows(s->local.sql) > 0) {
            err = pfs_subscriber_open_reader(s, &r->until);
            r->began_ms = pfs_mono_ms();
            return err;
        }
    }
    if (!err)
        err = pfs_pg_sql_runf(s->source,
                              "select txid_current_snapshot(), pg_current_wal_flush_lsn() - '0/0'");
    if (err)
        return err;
    r->until = pfs_pg_sql_number(s->source, 1);
    r->began_ms = pfs_mono_ms();
    r->is_idle = s->view && strcmp(pfs_pg_sql_value(s->source, 0, 0),
                                   pfs_subscriber_view(s, PFS_VIEW_SNAPSHOT)) == 0;
    return r->is_idle ? 0 : pfs_subscriber_refresh_view(s, s->source);
}

static int needs_sync(const struct pfs_subscriber *s, bool *needs)
{
    const int err = pfs_pg_sql_run(s->local.sql,
                                   "select state->>'phase' = 'lost', state ?| '{phase, in_window}' "
                                   "or state->>'definitions' is distinct from $1 "
                                   "or (state->>'retry_at')::timestamptz <= now() "
                                   "from pg_temp.entry(" PFS_LEDGER_STATE ") state",
                                   1, PFS_ARGS(pfs_subscriber_view(s, PFS_VIEW_DEFINITIONS)));

    *needs = pfs_pg_sql_is_true(s->local.sql, 1);
    if (!err && pfs_pg_sql_is_true(s->local.sql, 0))
        return pfs_fail(PFS_ESTALE, "its last copy wasn't completed");
    return err;
}

/* A table with a new file becomes a gap, from the round's first commit on. */
static int note_files(const struct round *r)
{
    struct pfs_subscriber *s = r->s;
    const char *files = pfs_subscriber_view(s, PFS_VIEW_FILES);
    int err;

    if (strcmp(files, s->files) == 0)
        return 0;
    if ((err = pfs_pg_sql_run(s->local.sql, "select pg_temp.note_files($1)", 1,
                              PFS_ARGS(pfs_subscriber_view(s, PFS_VIEW_FILE_LIST)))))
        return err;
    PFS_SET_TEXT(s->files, files);
    if (!pfs_pg_sql_is_true(s->local.sql, 0))
        return 0;
    err = pfs_change_stream_peek_time(s, r->until);
    return err ? err : pfs_subscriber_publish_gaps(s);
}

static int apply_round(const struct round *r)
{
    struct pfs_subscriber *s = r->s;
    /* A crash may have come between a change of the ledger and that of the list. */
    int err = r->is_first ? pfs_subscriber_publish_gaps(s) : 0;

    if (!err && (!r->is_idle || s->sequences_have_moved || r->began_ms > s->poll_ms + IDLE_MS)) {
        err = pfs_subscriber_sync_sequences(s);
        s->poll_ms =
            r->began_ms + pfs_min64(REST_FACTOR * (pfs_mono_ms() - r->began_ms), REST_MAX_MS);
        if (!err)
            err = pfs_subscriber_mark(s);
    }
    if (!err)
        err = note_files(r);
    return err ? err : pfs_subscriber_apply(s, PFS_APPLY_PLAIN, r->until);
}

/* The other tables are as in the reader's snapshot now. A copy that gives way takes nothing from
 * what this round has applied. */
static int repair_tables(struct pfs_subscriber *s)
{
    if (s->has_publication)
        pfs_subscriber_take_view_time(s);
    int err = pfs_subscriber_mark(s);

    if (!err)
        err = pfs_source_reader_close(&s->reader, pfs_subscriber_copy_tables(s, false));
    s->copy_ms = pfs_mono_ms() + PFS_COPY_REST_MS;
    json_object_clear(s->layouts);
    return err && err != PFS_EAGAIN ? err : pfs_subscriber_publish_gaps(s);
}

static int compare_schemas(struct pfs_subscriber *s)
{
    pfs_source_reader_close(&s->reader, 0);
    return pfs_subscriber_sync(s);
}

static int run_round(struct pfs_subscriber *s)
{
    struct round r = {.s = s, .is_first = !s->view};
    bool must_sync = false;
    int err = s->stream.sql ? 0 : pfs_change_stream_locate(s);

    if (err || (err = take_view(&r)) || (err = needs_sync(s, &must_sync)))
        return err;
    if (must_sync || (err = apply_round(&r)) == PFS_APPLY_MET_DDL)
        return compare_schemas(s);
    if (!err && s->reader.db.sql)
        return repair_tables(s);
    return err || !json_object_size(s->passing_gaps) ? err : pfs_subscriber_publish_gaps(s);
}

int pfs_subscriber_advance(struct pfs_subscriber *s, uint64_t as_of_ns, pfs_lsn *position)
{
    *position = 0;
    pfs_change_stream_tend(s);
    if (pfs_mono_ms() < s->poll_ms)
        return 0;
    set_time_after(s, as_of_ns);
    const int err = pfs_source_reader_close(&s->reader, run_round(s));

    s->n_yields = err == PFS_EAGAIN ? s->n_yields + 1 : 0;
    if (s->n_yields > QUICK_TRIES)
        s->poll_ms = pfs_mono_ms() + pfs_min64((uint64_t)s->n_yields * RETRY_MS, YIELD_REST_MAX_MS);
    if (err)
        replace(&s->view, NULL);
    else
        *position = s->stream.confirmed;
    return err;
}

int pfs_subscriber_fill(struct pfs_subscriber *s)
{
    s->is_filling = true;
    for (;;) {
        int err = pfs_subscriber_sync(s);

        if (!err)
            err = pfs_pg_sql_runf(s->local.sql, "select from pg_temp.to_copy where is_hopeful");
        if (err == PFS_EAGAIN)
            pfs_notice("%s; the copy continues", pfs_err_message());
        else if (err || pfs_pg_sql_rows(s->local.sql) == 0)
            return err;
        (void)poll(NULL, 0, RETRY_MS);
    }
}

/* --- for a cut-over --------------------------------------------------------------------------- */

/* Tables that have kept failing get new attempts, since the source may be at rest now. A comparison
 * asks for another if CASCADE has dropped a part of a table that it had left out. */
static int fill_completely(struct pfs_subscriber *s)
{
    bool is_due = true;
    int err = pfs_pg_sql_runf(s->local.sql, "select pg_temp.note(rel, '{\"failures\": null}') "
                                            "from pg_temp.to_copy");

    for (unsigned i = 0; !err && is_due && i < QUICK_TRIES; i++) {
        err = pfs_subscriber_fill(s);
        if (!err)
            err = needs_sync(s, &is_due);
    }
    return err;
}

int pfs_subscriber_drain(struct pfs_subscriber *s, uint64_t as_of_ns,
                         struct pfs_subscriber_end *out)
{
    int err = pfs_pg_sql_runf(s->source, "select (extract(epoch from now()) * 1e6)::int8, "
                                         "pg_current_wal_insert_lsn() - '0/0'");
    const uint64_t now_ns = pfs_pg_sql_number(s->source, 0) * PFS_NS_PER_US;
    const pfs_lsn inserted = pfs_pg_sql_number(s->source, 1);

    set_time_after(s, as_of_ns);
    if (!err && !s->stream.sql)
        err = pfs_change_stream_locate(s);
    if (!err)
        err = fill_completely(s);
    if (err)
        return err;
    out->position = s->stream.confirmed;
    /* It stops early at a commit that was logged, but not yet visible. */
    out->as_of_ns = out->position >= inserted ? now_ns : as_of_ns;
    PFS_SET_TEXT(out->definitions, pfs_subscriber_view(s, PFS_VIEW_DEFINITIONS));
    return 0;
}

int pfs_subscriber_fingerprint(struct pfs_pg_session *source, struct pfs_path *out)
{
    const int err = pfs_pg_sql_run(source, pfs_fingerprint_sql, 2, PFS_ARGS("", NULL));

    *out = pfs_path("%s", pfs_pg_sql_value(source, 0, PFS_VIEW_DEFINITIONS));
    return err;
}

int pfs_subscriber_connect(const struct pfs_logical_scope *scope, const char *dir, const char *port,
                           const char *database, struct pfs_pg_session **out)
{
    const struct pfs_pg_cluster *c = scope->cluster;
    int err = pfs_pg_sql_open_as(c, dir, port, c->user, NULL, database, out);

    if (!err)
        err = pfs_logical_prepare(scope, *out);
    if (err)
        return err;
    return pfs_pg_sql_runf(*out, "%s; %s %s", local_settings, pfs_ledger_sql, pfs_table_merge_sql);
}

int pfs_subscriber_drop_ledger(struct pfs_pg_session *local, const char *name)
{
    return pfs_pg_sql_runf(local,
                           "delete from pg_description "
                           "where classoid = 'pg_replication_origin'::regclass and objsubid = -1; "
                           "select pg_replication_origin_drop(roname) from pg_replication_origin "
                           "where starts_with(roname, '%s')",
                           name);
}
