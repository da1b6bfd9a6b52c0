/* Applies the transactions of a logical replication stream to the follower, in batches of prepared
 * statements. If a statement fails, its table is marked as stale (to be copied again), and the
 * messages since the last commit are read again from the local spool (change_spool.h). */
#include <assert.h>
#include <stdlib.h>
#include <string.h>

#include "base/clock.h"
#include "base/json_fields.h"
#include "pg/logical/applier.h"

#define PREPARED_MAX 10000
#define CONFIRM_MS   1000
#define QUIET_MS     500   /* after which a plain round leaves the rest to the next one */
#define SNAPSHOT_MS  60000 /* for which a backlog may keep the source from vacuuming */
#define XID_ERA_BITS 24    /* the caches last for that many bits' worth of XIDs */

/* Between two changes, when each commit that was read is in the batch or applied. */
static int flush(struct pfs_applier *a)
{
    const int err = pfs_applier_run_batch(a);

    if (!err)
        pfs_change_stream_trim(&a->s->stream);
    return err;
}

static int confirm(struct pfs_applier *a)
{
    int err = flush(a);

    if (!err)
        err =
            pfs_pg_sql_runf(a->s->local.sql, "select pg_replication_origin_session_progress(true)");
    return err ? err : pfs_change_stream_confirm(a->s);
}

/* --- DDL from the event trigger --------------------------------------------------------------- */

static int replay(struct pfs_applier *a, const char *ddl)
{
    struct pfs_pg_session *sql = a->s->local.sql;
    int err = pfs_pg_sql_run(sql, "select pg_temp.begin_replay($1)", 1, &ddl);

    if (!err && !*pfs_pg_sql_value(sql, 0, 0))
        return PFS_APPLY_MET_DDL;
    if (!err)
        err = pfs_pg_sql_run_one(sql, pfs_pg_sql_value(sql, 0, 0));
    if (!err)
        err = pfs_pg_sql_runf(sql, "set local role none; set local search_path = ''");
    if (!err)
        err = pfs_pg_sql_run(sql, "select * from pg_temp.end_replay($1)", 1, &ddl);
    if (err)
        return pfs_batch_was_refused(sql, err) ? PFS_APPLY_MET_DDL : err;
    for (int i = 0; !err && i < pfs_pg_sql_rows(sql); i++)
        err =
            pfs_subscriber_add_gap(a->s, pfs_pg_sql_value(sql, i, 0), pfs_pg_sql_value(sql, i, 1));
    pfs_applier_forget_tables(a);
    a->resets_sequences = true;
    return err;
}

static int apply_message(struct pfs_applier *a)
{
    struct pfs_subscriber *s = a->s;
    const struct pfs_pg_change *c = &s->stream.change;
    int err;

    if (a->mode == PFS_APPLY_WINDOW || strcmp(c->prefix, s->scope->name) != 0)
        return 0;
    if ((err = pfs_applier_run_batch(a)) ||
        (err = pfs_pg_sql_run(s->local.sql,
                              "select state->>'snapshot' from pg_temp.entry(" PFS_LEDGER_STATE
                              ") state "
                              "where (state->>'until')::numeric > $1::pg_lsn - '0/0'",
                              1, PFS_ARGS(pfs_lsn_print(s->applied).s))))
        return err;
    if (pfs_pg_snapshot_sees(pfs_pg_sql_value(s->local.sql, 0, 0), c->xid))
        return 0; /* the last comparison has found it */
    if (a->mode == PFS_APPLY_PLAIN || pfs_pg_sql_runf(s->source, "table %s.secret", s->scope->name))
        return PFS_APPLY_MET_DDL;
    const char *secret = pfs_pg_sql_value(s->source, 0, 0);

    return *secret && strncmp(c->content, secret, strlen(secret)) == 0
               ? replay(a, c->content + strlen(secret))
               : PFS_APPLY_MET_DDL;
}

/* --- transactions ----------------------------------------------------------------------------- */

/* pgoutput sends nothing of a table that isn't published, so each transaction may have changed it.
 * Naming one such table is enough to keep an undo from claiming to be whole. */
static int find_unpublished(struct pfs_applier *a)
{
    struct pfs_pg_session *sql = a->s->local.sql;
    const int err = pfs_pg_sql_runf(sql, "table pg_temp.unpublished limit 1");

    a->unpublished = err ? NULL : pfs_pg_sql_keep(sql);
    return err;
}

static int begin(struct pfs_applier *a)
{
    a->scans_ms = 0;
    a->resets_sequences = false;
    a->run_table = 0;
    a->skipped.n = 0;
    pfs_batch_begin(&a->batch);
    if (json_array_size(a->unpublished) == 0)
        return 0;
    return pfs_applier_note_skipped(
        a, (uint32_t)strtoul(pfs_pg_kept(a->unpublished, 0, 0), NULL, 10),
        pfs_pg_kept(a->unpublished, 0, 1), pfs_pg_kept(a->unpublished, 0, 2));
}

static int name_skipped(struct pfs_applier *a)
{
    fputs("select pg_logical_emit_message(true, '" PFS_PG_SKIPPED_PREFIX "', unnest($1::text[]))",
          a->statement.f);
    for (size_t i = 0; i < a->skipped.n; i++) {
        fputs(i ? "," : "array[", a->arguments.f);
        pfs_pg_put_value(a->arguments.f, pfs_pg_skipped_encode(&a->skipped.tables[i]).s);
    }
    fputc(']', a->arguments.f);
    return pfs_applier_execute(a, 0);
}

/* The stamp's witness is for pg_temp.settle_origin(). */
static int stamp(struct pfs_applier *a)
{
    struct pfs_subscriber *s = a->s;
    const unsigned n = a->waiting.n_arguments;
    const uint32_t witnessed = (uint32_t)s->applied;

    assert(s->stream.position >= s->applied);
    s->applied = s->stream.position;
    PFS_SET_TEXT(s->time, s->stream.change.time);
    fprintf(a->statement.f,
            "%s concat(pg_replication_origin_advance('%s_witness', "
            "(to_hex(txid_current() & 4294967295) || $%u::text)::pg_lsn), "
            "pg_replication_origin_xact_setup($%u, $%u)) = ''",
            a->waiting.table ? " and" : "select where", s->scope->name, n + 1, n + 2, n + 3);
    fprintf(a->arguments.f, "%s'/%X','%X/%X','%s'", n ? "," : "", witnessed,
            (uint32_t)(s->applied >> 32), (uint32_t)s->applied, s->time);
    return a->waiting.table ? pfs_applier_add_waiting_row(a) : pfs_applier_execute(a, 0);
}

static int commit(struct pfs_applier *a)
{
    struct pfs_subscriber *s = a->s;
    const uint32_t xid_era = s->stream.change.xid >> XID_ERA_BITS;
    /* The witness can't take back a step of this size, so no row may fail after the stamp. */
    int err = s->stream.position - s->applied > UINT32_MAX ? pfs_applier_add_waiting_row(a) : 0;

    if (!err && a->skipped.n && !(err = pfs_applier_add_waiting_row(a)))
        err = name_skipped(a);
    if (!err && a->resets_sequences && !(err = pfs_applier_add_waiting_row(a)) &&
        !(err = pfs_applier_run_batch(a))) {
        s->sequences_have_moved = true;
        err = pfs_subscriber_sync_sequences(s);
    }
    if (err || (err = stamp(a)))
        return err;
    pfs_batch_commit(&a->batch);
    /* A cached snapshot must be gone long before XIDs wrap around. */
    if (json_object_size(s->statements) > PREPARED_MAX || xid_era != s->xid_era)
        pfs_applier_forget_tables(a);
    s->xid_era = xid_era;
    return 0;
}

static int apply_change(struct pfs_applier *a)
{
    const enum pfs_pg_change_kind kind = a->s->stream.change.kind;
    const bool is_row = kind == PFS_PG_CHANGE_INSERT || kind == PFS_PG_CHANGE_UPDATE ||
                        kind == PFS_PG_CHANGE_DELETE;
    int err;

    if (kind == PFS_PG_CHANGE_NONE)
        return 0;
    if ((kind != PFS_PG_CHANGE_COMMIT && (err = pfs_applier_add_waiting_row(a))) ||
        (!is_row && (err = pfs_applier_end_copy(a))))
        return err;
    switch (kind) {
    case PFS_PG_CHANGE_BEGIN:
        return begin(a);
    case PFS_PG_CHANGE_COMMIT:
        return commit(a);
    case PFS_PG_CHANGE_TRUNCATE:
        return pfs_applier_apply_truncate(a);
    case PFS_PG_CHANGE_MESSAGE:
        return apply_message(a);
    default:
        return pfs_applier_apply_row(a);
    }
}

static int apply_stream(struct pfs_applier *a, pfs_lsn until)
{
    struct pfs_subscriber *s = a->s;
    const uint64_t began_ms = pfs_mono_ms();
    uint64_t confirmed_ms = began_ms;
    int got, err = 0;

    while (!err && (got = pfs_change_stream_next(s, until)) != PFS_STREAM_AT_END) {
        const uint64_t now_ms = pfs_mono_ms();
        const bool may_stop_early = a->mode == PFS_APPLY_PLAIN && !s->reader.db.sql;

        if (got < 0)
            return got;
        if (got == PFS_STREAM_HAS_CHANGE)
            err = apply_change(a);
        else if (may_stop_early && !s->stream.in_transaction && now_ms > began_ms + QUIET_MS)
            break;
        if (!err && pfs_batch_is_full(&a->batch))
            err = flush(a);
        if (!err && now_ms > confirmed_ms + CONFIRM_MS) {
            confirmed_ms = now_ms;
            err = confirm(a);
            if (now_ms > began_ms + SNAPSHOT_MS)
                pfs_source_reader_close(&s->reader, 0);
        }
    }
    return err ? err : confirm(a);
}

/* Keep the complete transactions, and undo the current one. */
static int roll_back(struct pfs_applier *a, int result)
{
    int err = pfs_applier_run_batch(a);

    a->waiting = (struct pfs_waiting_row){0};
    json_object_clear(a->truncations);
    (void)pfs_draft_take(&a->statement);
    (void)pfs_draft_take(&a->arguments);
    if (err < 0)
        return err;
    result = err ? err : result;
    fputs("rollback", pfs_batch_add(&a->batch, 0));
    pfs_applier_forget_tables(a);
    err = pfs_applier_run_batch(a);
    return err ? err : result;
}

/* A plan that is made while a table is small must still use its key later. */
static int begin_attempt(struct pfs_subscriber *s)
{
    int err = pfs_change_stream_resume(s);

    if (!err)
        err = pfs_subscriber_stamp(s, true);
    return err ? err
               : pfs_pg_sql_runf(s->local.sql,
                                 "set enable_seqscan = off; select set_config('search_path', "
                                 "pg_temp.applications_path(), false)");
}

static int end_attempt(struct pfs_subscriber *s, bool was_rolled_back)
{
    int err = pfs_pg_sql_runf(s->local.sql, "reset enable_seqscan; set search_path = ''");

    pfs_change_stream_pause(&s->stream);
    if (!err)
        err = pfs_subscriber_stamp(s, false);
    if (!err && was_rolled_back && !(err = pfs_subscriber_settle_origin(s)))
        err = pfs_change_stream_rewind(s);
    return err;
}

static bool is_fatal(int result)
{
    return result < 0 && result != PFS_EAGAIN;
}

/* One attempt, between whose commits nothing else is stamped. */
static int apply_stamped(struct pfs_applier *a, pfs_lsn until)
{
    int result = begin_attempt(a->s);

    if (result)
        return result;
    result = apply_stream(a, until);
    if (result && !is_fatal(result))
        result = roll_back(a, result);
    if (is_fatal(result))
        return result;
    const int err = end_attempt(a->s, result != 0);

    return err ? err : result;
}

static int mark_stale(struct pfs_applier *a)
{
    struct pfs_pg_session *sql = a->s->local.sql;
    const int err = pfs_pg_sql_run(
        sql, "select oid::regclass, pg_temp.mark_stale(oid, $2) from pg_class where oid = $1", 2,
        PFS_ARGS(pfs_path("%u", a->stale).s, a->why));

    if (!err && pfs_pg_sql_rows(sql) == 0) /* the transaction that was rolled back had created it */
        return PFS_APPLY_MET_DDL;
    return err ? err : pfs_subscriber_add_gap(a->s, pfs_pg_sql_value(sql, 0, 0), a->why);
}

int pfs_subscriber_apply(struct pfs_subscriber *s, enum pfs_apply_mode mode, pfs_lsn until)
{
    struct pfs_applier a = {.s = s, .mode = mode, .truncations = json_object()};
    int err = pfs_batch_open(&a.batch, s->local.sql);

    if (!err && !(err = pfs_draft_open(&a.statement)))
        err = pfs_draft_open(&a.arguments);
    if (!err && s->has_publication)
        err = find_unpublished(&a);
    if (!err && mode != PFS_APPLY_PLAIN)
        pfs_applier_forget_tables(&a);
    while (!err && (err = apply_stamped(&a, until)) == PFS_APPLY_MET_STALE)
        err = mark_stale(&a);
    pfs_batch_close(&a.batch);
    pfs_draft_close(&a.statement);
    pfs_draft_close(&a.arguments);
    free(a.skipped.tables);
    json_decref(a.unpublished);
    json_decref(a.truncations);
    return err;
}
