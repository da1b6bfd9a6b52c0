/* Applies the stream, in batches of prepared statements. If a statement fails, its table becomes
 * stale, and the spool is read again from the last commit.
 *
 * Invariant: if a change isn't applied, its table is in the ledger's gaps or in pagefs.gaps, and
 * its transaction's WAL names that table (pg/files/skipped_changes.h). */
#include <assert.h>
#include <stdlib.h>
#include <string.h>

#include "base/clock.h"
#include "base/json_fields.h"
#include "pg/cluster/sql_states.h"
#include "pg/files/skipped_changes.h"
#include "pg/logical/change_sql.h"
#include "pg/logical/statement_batch.h"
#include "pg/logical/subscriber_impl.h"

#define PREPARED_MAX 10000
#define CONFIRM_MS   1000
#define QUIET_MS     500   /* after which a plain round leaves the rest to the next one */
#define SNAPSHOT_MS  60000 /* for which a backlog may keep the source from vacuuming */
#define COPY_AFTER   32    /* inserts into one table in a row; a COPY takes a while to begin */

#define SCANS_MS 30000 /* in one transaction, after which copying a table is taken to be quicker */

#define XID_ERA_BITS 24 /* the caches last for that many bits' worth of XIDs */

#define MET_STALE 2 /* a result, like PFS_APPLY_MET_DDL */

struct table {
    const json_t *layout;
    const char *name, *treatment;
    uint32_t oid;
    bool has_change; /* it was copied after the current transaction */
};

struct applier {
    struct pfs_subscriber *s;
    enum pfs_apply_mode mode;
    struct pfs_statement_batch batch;
    struct pfs_draft statement, arguments;
    uint32_t stale; /* with MET_STALE: the table, and the reason */
    char why[256];
    bool scanned;        /* the batch finds rows without a key */
    json_t *unpublished; /* at most one row: a table's OID, schema and name */

    /* The last row, whose statement and arguments are still in the drafts. If its transaction ends
     * with it, that statement also stamps the commit. */
    struct waiting_row {
        uint32_t table; /* 0: there is none */
        unsigned n_arguments;
        bool scans;
    } waiting;

    /* Of the current transaction. */
    uint64_t scans_ms;     /* for such batches */
    bool resets_sequences; /* it may have created or restarted some */
    struct pfs_pg_skipped skipped;
    uint32_t run_table; /* its last run_length changes were inserts into this table */
    uint64_t run_length;
};

static int give_up(struct applier *a, uint32_t table, const char *why)
{
    assert(table != 0);
    a->stale = table;
    PFS_SET_TEXT(a->why, why);
    return MET_STALE;
}

/* --- batches ---------------------------------------------------------------------------------- */

static int run_batch(struct applier *a)
{
    struct pfs_pg_session *sql = a->s->local.sql;
    const uint64_t began_ms = pfs_mono_ms();
    uint32_t refused;
    const int err = pfs_batch_run(&a->batch, &refused);

    a->scans_ms += a->scanned ? pfs_mono_ms() - began_ms : 0;
    a->scanned = false;
    if (!refused)
        return err;
    /* The message may quote a value, which the users of masked copies must not see. */
    return give_up(a, refused,
                   PFS_PG_FAILED_WITH(sql, err, PFS_SQL_DIVISION_BY_ZERO)
                       ? "a changed row wasn't found"
                       : pfs_path("a change has failed with SQLSTATE %s", pfs_pg_sql_state(sql)).s);
}

static void forget_tables(struct applier *a)
{
    json_object_clear(a->s->layouts);
    json_object_clear(a->s->statements);
    fputs("deallocate all", pfs_batch_add(&a->batch, 0));
}

/* A new statement is prepared in a batch of its own: Postgres keeps that batch's text, and copies
 * it for each use. */
static int prepare(struct applier *a, uint32_t table, const char *statement)
{
    json_t *statements = a->s->statements;
    const struct pfs_path name = pfs_path("s%zu", json_object_size(statements) + 1);
    int err = run_batch(a);

    if (err)
        return err;
    fprintf(pfs_batch_add(&a->batch, table), "prepare %s as %s", name.s, statement);
    if (!(err = run_batch(a)) &&
        json_object_set_new_nocheck(statements, statement, json_string_nocheck(name.s)) != 0)
        return pfs_fail(PFS_ENOMEM, "out of memory");
    return err;
}

/* Add the statement in the drafts to the batch. */
static int execute(struct applier *a, uint32_t table)
{
    const char *statement = pfs_draft_take(&a->statement);
    const char *arguments = pfs_draft_take(&a->arguments);
    int err;

    if (!statement || !arguments)
        return pfs_fail(PFS_ENOMEM, "out of memory");
    const json_t *name = json_object_get(a->s->statements, statement);

    if (!name) {
        if ((err = prepare(a, table, statement)))
            return err;
        name = json_object_get(a->s->statements, statement);
    }
    FILE *f = pfs_batch_add(&a->batch, table);

    fputs("execute ", f);
    fputs(json_string_value(name), f);
    if (*arguments) {
        fputc('(', f);
        fputs(arguments, f);
        fputc(')', f);
    }
    return 0;
}

static int add_waiting_row(struct applier *a)
{
    const struct waiting_row row = a->waiting;
    const int err = row.table ? execute(a, row.table) : 0;

    a->waiting = (struct waiting_row){0};
    a->scanned |= row.scans;
    return err;
}

/* Between two changes, when each commit that was read is in the batch or applied. */
static int flush(struct applier *a)
{
    const int err = run_batch(a);

    if (!err)
        pfs_change_stream_trim(&a->s->stream);
    return err;
}

static int confirm(struct applier *a)
{
    int err = flush(a);

    if (!err)
        err =
            pfs_pg_sql_runf(a->s->local.sql, "select pg_replication_origin_session_progress(true)");
    return err ? err : pfs_change_stream_confirm(a->s);
}

/* --- rows ------------------------------------------------------------------------------------- */

/* In a window, a name may have been another table's for a while. */
static int check_namesakes(struct applier *a, const struct pfs_pg_changed_table *named)
{
    struct pfs_pg_session *sql = a->s->local.sql;
    const int err = pfs_pg_sql_run(sql, "select pg_temp.namesakes($1, $2) limit 1", 2,
                                   PFS_ARGS(named->schema, named->name));

    if (err || pfs_pg_sql_rows(sql) == 0)
        return err;
    return give_up(a, (uint32_t)pfs_pg_sql_number(sql, 0), "its schema may have been renamed");
}

static int load_layout(struct applier *a, const struct pfs_pg_changed_table *named, const char *key)
{
    struct pfs_subscriber *s = a->s;
    int err = a->mode == PFS_APPLY_WINDOW ? check_namesakes(a, named) : 0;

    if (!err)
        err =
            pfs_pg_sql_run(s->local.sql, "select * from pg_temp.layout($1, $2, $3::pg_lsn - '0/0')",
                           3, PFS_ARGS(named->schema, named->name, pfs_lsn_print(s->applied).s));
    if (!err && json_object_set_new_nocheck(s->layouts, key, pfs_pg_sql_keep(s->local.sql)) != 0)
        return pfs_fail(PFS_ENOMEM, "out of memory");
    return err;
}

static int find_table(struct applier *a, const struct pfs_pg_changed_table *named, struct table *t)
{
    struct pfs_subscriber *s = a->s;
    char key[PATH_MAX];
    int err;

    snprintf(key, sizeof(key), "%zu %s%s", strlen(named->schema), named->schema, named->name);
    t->layout = json_object_get(s->layouts, key);
    if (!t->layout) {
        if ((err = load_layout(a, named, key)))
            return err;
        t->layout = json_object_get(s->layouts, key);
    }
    t->name = pfs_pg_kept(t->layout, 0, PFS_LAYOUT_TABLE);
    t->treatment = pfs_pg_kept(t->layout, 0, PFS_LAYOUT_TREATMENT);
    t->oid = (uint32_t)strtoul(pfs_pg_kept(t->layout, 0, PFS_LAYOUT_OID), NULL, 10);
    t->has_change =
        pfs_pg_snapshot_sees(pfs_pg_kept(t->layout, 0, PFS_LAYOUT_SNAPSHOT), s->stream.change.xid);
    return 0;
}

static int note_skipped(struct applier *a, uint32_t oid, const char *schema, const char *name)
{
    const enum pfs_pg_change_kind kind = a->s->stream.change.kind;
    struct pfs_pg_skipped_table *t = pfs_pg_skipped_find(&a->skipped, oid, schema, name);

    if (!t)
        return pfs_fail(PFS_ENOMEM, "out of memory");
    t->rows.inserted += kind == PFS_PG_CHANGE_INSERT;
    t->rows.updated += kind == PFS_PG_CHANGE_UPDATE;
    t->rows.deleted += kind == PFS_PG_CHANGE_DELETE;
    t->is_truncated |= kind == PFS_PG_CHANGE_TRUNCATE;
    return 0;
}

/* Find a table, and decide whether the current change is applied to it. */
static int admit(struct applier *a, size_t index, struct table *t, bool *applies)
{
    const struct pfs_pg_changed_table *named = &a->s->stream.change.tables[index];
    int err = find_table(a, named, t);

    *applies = !err && !t->has_change && strcmp(t->treatment, "apply") == 0;
    if (err || *applies || strcmp(t->treatment, "parent") == 0)
        return err;
    if ((err = note_skipped(a, t->oid, named->schema, named->name)))
        return err;
    if (strcmp(t->treatment, "unknown") == 0)
        return pfs_subscriber_add_gap(a->s, t->name, "it isn't copied yet");
    if (t->has_change)
        return pfs_subscriber_add_gap(a->s, t->name, "it was just copied");
    if (strcmp(t->treatment, "fires") == 0)
        return give_up(a, t->oid, "it has a trigger or rule that fires on replicas");
    return 0;
}

static int end_copy(struct applier *a)
{
    return a->batch.ends_with_copy ? run_batch(a) : 0;
}

/* Returns whether the change is an insert that has gone into a COPY. */
static bool copy_row(struct applier *a, const struct table *t)
{
    const struct pfs_pg_change *c = &a->s->stream.change;
    const bool goes_on = c->kind == PFS_PG_CHANGE_INSERT && t->oid == a->run_table;

    a->run_length = goes_on ? a->run_length + 1 : 1;
    a->run_table = c->kind == PFS_PG_CHANGE_INSERT ? t->oid : 0;
    if (a->run_length <= COPY_AFTER || !pfs_pg_change_can_be_copied(c, t->layout))
        return false;
    if (!a->batch.ends_with_copy)
        pfs_pg_change_copy_sql(t->layout, pfs_batch_add_copy(&a->batch, t->oid));
    pfs_pg_change_copy_row(c, t->layout, a->batch.rows.f);
    return true;
}

static int apply_row(struct applier *a)
{
    const struct pfs_pg_change *c = &a->s->stream.change;
    struct waiting_row row = {0};
    struct table t = {0};
    bool applies;
    int err = admit(a, 0, &t, &applies);

    if (!applies || copy_row(a, &t) || (err = end_copy(a)))
        return err;
    const char *obstacle = pfs_pg_change_sql(c, t.layout, a->mode == PFS_APPLY_WINDOW,
                                             a->statement.f, a->arguments.f, &row.n_arguments);

    row.table = t.oid;
    row.scans = pfs_draft_has(&a->statement, PFS_CHANGE_SCAN);
    if (!obstacle && row.scans && a->scans_ms > SCANS_MS)
        obstacle = "it has no key, and many rows were changed";
    if (obstacle)
        return give_up(a, t.oid, obstacle);
    a->waiting = row;
    return 0;
}

/* Foreign keys need their tables in one statement, partitioned ones included. But in a window, such
 * a table may have other partitions here. */
static int apply_truncate(struct applier *a)
{
    const bool restarts = a->s->stream.change.restarts_identity;
    bool is_ahead = false;
    uint32_t first = 0;
    int err = 0;

    for (int parents = 0; parents < 2; parents++) {
        for (size_t i = 0; !err && i < a->s->stream.change.n_tables; i++) {
            struct table t = {0};
            bool applies;

            err = admit(a, i, &t, &applies);
            is_ahead |= t.has_change;
            first = !first && applies ? t.oid : first;
            if (parents)
                applies = !err && strcmp(t.treatment, "parent") == 0 &&
                          a->mode != PFS_APPLY_WINDOW && !is_ahead;
            if (applies)
                fprintf(a->statement.f, ",%s %s", parents ? "" : "only", t.name);
        }
    }
    const char *list = pfs_draft_take(&a->statement);

    if (!list)
        return pfs_fail(PFS_ENOMEM, "out of memory");
    if (!err && first)
        fprintf(pfs_batch_add(&a->batch, first), "truncate %s%s", list + 1,
                restarts ? " restart identity" : "");
    a->resets_sequences |= restarts;
    return err;
}

/* --- DDL from the event trigger --------------------------------------------------------------- */

static int replay(struct applier *a, const char *ddl)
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
    forget_tables(a);
    a->resets_sequences = true;
    return err;
}

static int apply_message(struct applier *a)
{
    struct pfs_subscriber *s = a->s;
    const struct pfs_pg_change *c = &s->stream.change;
    int err;

    if (a->mode == PFS_APPLY_WINDOW || strcmp(c->prefix, s->scope->name) != 0)
        return 0;
    if ((err = run_batch(a)) ||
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
static int find_unpublished(struct applier *a)
{
    struct pfs_pg_session *sql = a->s->local.sql;
    const int err = pfs_pg_sql_runf(sql, "table pg_temp.unpublished limit 1");

    a->unpublished = err ? NULL : pfs_pg_sql_keep(sql);
    return err;
}

static int begin(struct applier *a)
{
    a->scans_ms = 0;
    a->resets_sequences = false;
    a->run_table = 0;
    a->skipped.n = 0;
    pfs_batch_begin(&a->batch);
    if (json_array_size(a->unpublished) == 0)
        return 0;
    return note_skipped(a, (uint32_t)strtoul(pfs_pg_kept(a->unpublished, 0, 0), NULL, 10),
                        pfs_pg_kept(a->unpublished, 0, 1), pfs_pg_kept(a->unpublished, 0, 2));
}

static int name_skipped(struct applier *a)
{
    fputs("select pg_logical_emit_message(true, '" PFS_PG_SKIPPED_PREFIX "', unnest($1::text[]))",
          a->statement.f);
    for (size_t i = 0; i < a->skipped.n; i++) {
        fputs(i ? "," : "array[", a->arguments.f);
        pfs_pg_put_value(a->arguments.f, pfs_pg_skipped_encode(&a->skipped.tables[i]).s);
    }
    fputc(']', a->arguments.f);
    return execute(a, 0);
}

/* The stamp's witness is for pg_temp.settle_origin(). */
static int stamp(struct applier *a)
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
    return a->waiting.table ? add_waiting_row(a) : execute(a, 0);
}

static int commit(struct applier *a)
{
    struct pfs_subscriber *s = a->s;
    const uint32_t xid_era = s->stream.change.xid >> XID_ERA_BITS;
    /* The witness can't take back a step of this size, so no row may fail after the stamp. */
    int err = s->stream.position - s->applied > UINT32_MAX ? add_waiting_row(a) : 0;

    if (!err && a->skipped.n && !(err = add_waiting_row(a)))
        err = name_skipped(a);
    if (!err && a->resets_sequences && !(err = add_waiting_row(a)) && !(err = run_batch(a))) {
        s->sequences_have_moved = true;
        err = pfs_subscriber_sync_sequences(s);
    }
    if (err || (err = stamp(a)))
        return err;
    pfs_batch_commit(&a->batch);
    /* A cached snapshot must be gone long before XIDs wrap around. */
    if (json_object_size(s->statements) > PREPARED_MAX || xid_era != s->xid_era)
        forget_tables(a);
    s->xid_era = xid_era;
    return 0;
}

static int apply_change(struct applier *a)
{
    const enum pfs_pg_change_kind kind = a->s->stream.change.kind;
    const bool is_row = kind == PFS_PG_CHANGE_INSERT || kind == PFS_PG_CHANGE_UPDATE ||
                        kind == PFS_PG_CHANGE_DELETE;
    int err;

    if (kind == PFS_PG_CHANGE_NONE)
        return 0;
    if ((kind != PFS_PG_CHANGE_COMMIT && (err = add_waiting_row(a))) ||
        (!is_row && (err = end_copy(a))))
        return err;
    switch (kind) {
    case PFS_PG_CHANGE_BEGIN:
        return begin(a);
    case PFS_PG_CHANGE_COMMIT:
        return commit(a);
    case PFS_PG_CHANGE_TRUNCATE:
        return apply_truncate(a);
    case PFS_PG_CHANGE_MESSAGE:
        return apply_message(a);
    default:
        return apply_row(a);
    }
}

static int apply_stream(struct applier *a, pfs_lsn until)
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
static int roll_back(struct applier *a, int result)
{
    int err = run_batch(a);

    a->waiting = (struct waiting_row){0};
    (void)pfs_draft_take(&a->statement);
    (void)pfs_draft_take(&a->arguments);
    if (err < 0)
        return err;
    result = err ? err : result;
    fputs("rollback", pfs_batch_add(&a->batch, 0));
    forget_tables(a);
    err = run_batch(a);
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
static int apply_stamped(struct applier *a, pfs_lsn until)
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

static int mark_stale(struct applier *a)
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
    struct applier a = {.s = s, .mode = mode};
    int err = pfs_batch_open(&a.batch, s->local.sql);

    if (!err && !(err = pfs_draft_open(&a.statement)))
        err = pfs_draft_open(&a.arguments);
    if (!err && s->has_publication)
        err = find_unpublished(&a);
    if (!err && mode != PFS_APPLY_PLAIN)
        forget_tables(&a);
    while (!err && (err = apply_stamped(&a, until)) == MET_STALE)
        err = mark_stale(&a);
    pfs_batch_close(&a.batch);
    pfs_draft_close(&a.statement);
    pfs_draft_close(&a.arguments);
    free(a.skipped.tables);
    json_decref(a.unpublished);
    return err;
}
