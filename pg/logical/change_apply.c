/* Applies the stream, in batches of prepared statements. If a statement fails, its table becomes
 * stale, and the stream is read again from the last commit. So no change is ever dropped without
 * an entry in the ledger or in pagefs.gaps. */
#include <assert.h>
#include <stdlib.h>
#include <string.h>

#include "base/clock.h"
#include "base/json_fields.h"
#include "pg/cluster/sql_states.h"
#include "pg/logical/change_sql.h"
#include "pg/logical/subscriber_impl.h"

#define BATCH_STATEMENTS 500
#define BATCH_BYTES      (1 << 20)
#define PREPARED_MAX     10000
#define CONFIRM_MS       1000
#define QUIET_MS         500   /* after which a plain round leaves the rest to the next one */
#define SNAPSHOT_MS      60000 /* for which a backlog may keep the source from vacuuming */

#define SCANS_MS 30000 /* in one transaction, after which copying a table is taken to be quicker */

#define COMMIT_STATEMENTS 3  /* the most that one change adds to a batch */
#define XID_ERA_BITS      24 /* the caches last for that many bits' worth of XIDs */

#define MET_STALE 2 /* a result, like PFS_APPLY_MET_DDL */

struct text {
    FILE *f;
    char *s;
    size_t len;
};

struct applier {
    struct pfs_subscriber *s;
    enum pfs_apply_mode mode;
    struct text batch, statement, arguments;
    uint32_t tables[BATCH_STATEMENTS + COMMIT_STATEMENTS]; /* each statement's, or 0 */
    size_t n_statements;
    uint32_t stale; /* with MET_STALE: the table, and the reason */
    char why[256];
    bool scanned;          /* the batch finds rows without a key */
    uint64_t scans_ms;     /* for such batches, in this transaction */
    bool resets_sequences; /* this transaction may have created or restarted some */
};

/* The text so far, or NULL without memory. The next write begins another. */
static const char *take_text(struct text *t)
{
    const bool is_whole = fputc('\0', t->f) != EOF && fflush(t->f) == 0 && !ferror(t->f);

    rewind(t->f);
    return is_whole ? t->s : NULL;
}

static int give_up(struct applier *a, uint32_t table, const char *why)
{
    assert(table != 0);
    a->stale = table;
    PFS_SET_TEXT(a->why, why);
    return MET_STALE;
}

bool pfs_subscriber_was_refused(const struct pfs_subscriber *s, int err)
{
    return err == PFS_EIO && *pfs_pg_sql_state(s->local.sql) &&
           !PFS_PG_FAILED_WITH(s->local.sql, err, PFS_SQL_CONNECTION_EXCEPTION,
                               PFS_SQL_INSUFFICIENT_RESOURCES, PFS_SQL_OPERATOR_INTERVENTION,
                               PFS_SQL_SYSTEM_ERROR);
}

/* --- batches ---------------------------------------------------------------------------------- */

/* The caller writes one statement to the result. */
static FILE *add_statement(struct applier *a, uint32_t table)
{
    assert(a->n_statements < sizeof(a->tables) / sizeof(*a->tables));
    a->tables[a->n_statements++] = table;
    fputc(';', a->batch.f);
    return a->batch.f;
}

static int run_batch(struct applier *a)
{
    struct pfs_pg_session *sql = a->s->local.sql;
    const char *text = take_text(&a->batch);
    const size_t n = a->n_statements;
    const uint64_t began_ms = pfs_mono_ms();
    const int err = !text ? pfs_fail(PFS_ENOMEM, "out of memory")
                    : n   ? pfs_pg_sql_run(sql, text, 0, NULL)
                          : 0;
    const size_t failed = pfs_pg_sql_succeeded(sql);

    a->n_statements = 0;
    a->scans_ms += a->scanned ? pfs_mono_ms() - began_ms : 0;
    a->scanned = false;
    if (!pfs_subscriber_was_refused(a->s, err) || failed >= n || !a->tables[failed])
        return err;
    /* The message may quote a value, which the users of masked copies must not see. */
    return give_up(a, a->tables[failed],
                   PFS_PG_FAILED_WITH(sql, err, PFS_SQL_DIVISION_BY_ZERO)
                       ? "a changed row wasn't found"
                       : pfs_path("a change has failed with SQLSTATE %s", pfs_pg_sql_state(sql)).s);
}

static void forget_tables(struct applier *a)
{
    json_object_clear(a->s->layouts);
    json_object_clear(a->s->statements);
    fputs("deallocate all", add_statement(a, 0));
}

static int confirm(struct applier *a)
{
    struct pfs_change_stream *stream = &a->s->stream;
    int err = run_batch(a);

    if (!err)
        err =
            pfs_pg_sql_runf(a->s->local.sql, "select pg_replication_origin_session_progress(true)");
    if (err)
        return err;
    stream->confirmed = stream->position;
    return pfs_change_stream_keep_alive(stream);
}

/* --- rows ------------------------------------------------------------------------------------- */

struct table {
    const json_t *layout;
    const char *name, *treatment;
    uint32_t oid;
    bool has_change; /* it was copied after the current transaction */
};

static int find_table(struct applier *a, const struct pfs_pg_changed_table *named, struct table *t)
{
    struct pfs_subscriber *s = a->s;
    const struct pfs_path key =
        pfs_path("%zu %s%s", strlen(named->schema), named->schema, named->name);
    const bool is_new = !json_object_get(s->layouts, key.s);

    if (is_new) {
        const int err =
            pfs_pg_sql_run(s->local.sql, "select * from pg_temp.layout($1, $2, $3::pg_lsn - '0/0')",
                           3, PFS_ARGS(named->schema, named->name, pfs_lsn_print(s->applied).s));

        if (err)
            return err;
        if (json_object_set_new_nocheck(s->layouts, key.s, pfs_pg_sql_keep(s->local.sql)) != 0)
            return pfs_fail(PFS_ENOMEM, "out of memory");
    }
    t->layout = json_object_get(s->layouts, key.s);
    t->name = pfs_pg_kept(t->layout, 0, PFS_LAYOUT_TABLE);
    t->treatment = pfs_pg_kept(t->layout, 0, PFS_LAYOUT_TREATMENT);
    t->oid = (uint32_t)strtoul(pfs_pg_kept(t->layout, 0, PFS_LAYOUT_OID), NULL, 10);
    t->has_change =
        pfs_pg_snapshot_sees(pfs_pg_kept(t->layout, 0, PFS_LAYOUT_SNAPSHOT), s->stream.change.xid);
    if (!is_new || a->mode != PFS_APPLY_WINDOW || strcmp(t->treatment, "unknown") != 0)
        return 0;
    return pfs_pg_sql_run(s->local.sql, "select pg_temp.mark_namesakes($1, $2)", 2,
                          PFS_ARGS(named->schema, named->name));
}

/* Find a table, and decide whether the current change is applied to it. */
static int admit(struct applier *a, size_t index, struct table *t, bool *applies)
{
    const int err = find_table(a, &a->s->stream.change.tables[index], t);

    *applies = false;
    if (err)
        return err;
    if (strcmp(t->treatment, "unknown") == 0)
        return pfs_subscriber_add_gap(a->s, t->name, "it isn't copied yet");
    if (t->has_change)
        return pfs_subscriber_add_gap(a->s, t->name, "it was just copied");
    if (strcmp(t->treatment, "fires") == 0)
        return give_up(a, t->oid, "it has a trigger or rule that fires on replicas");
    *applies = strcmp(t->treatment, "apply") == 0;
    return 0;
}

static int apply_row(struct applier *a)
{
    struct pfs_subscriber *s = a->s;
    struct table t = {0};
    bool applies;
    const int err = admit(a, 0, &t, &applies);

    if (!applies)
        return err;
    const char *obstacle = pfs_pg_change_sql(
        &s->stream.change, t.layout, a->mode == PFS_APPLY_WINDOW, a->statement.f, a->arguments.f);
    const char *statement = take_text(&a->statement), *arguments = take_text(&a->arguments);

    if (obstacle)
        return give_up(a, t.oid, obstacle);
    if (!statement || !arguments)
        return pfs_fail(PFS_ENOMEM, "out of memory");
    if (strstr(statement, PFS_CHANGE_SCAN)) {
        if (a->scans_ms > SCANS_MS)
            return give_up(a, t.oid, "it has no key, and many rows were changed");
        a->scanned = true;
    }
    json_int_t number = json_integer_value(json_object_get(s->statements, statement));

    if (!number) {
        number = (json_int_t)json_object_size(s->statements) + 1;
        json_object_set_new_nocheck(s->statements, statement, json_integer(number));
        fprintf(add_statement(a, t.oid), "prepare s%lld as %s", number, statement);
    }
    fprintf(add_statement(a, t.oid), "execute s%lld%s%s", number, arguments, *arguments ? ")" : "");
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
    const char *list = take_text(&a->statement);

    if (!list)
        return pfs_fail(PFS_ENOMEM, "out of memory");
    if (!err && first)
        fprintf(add_statement(a, first), "truncate %s%s", list + 1,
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
        return pfs_subscriber_was_refused(a->s, err) ? PFS_APPLY_MET_DDL : err;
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

static int commit(struct applier *a)
{
    struct pfs_subscriber *s = a->s;
    const uint32_t xid_era = s->stream.change.xid >> XID_ERA_BITS;
    int err = 0;

    /* Before the stamp: a rollback after it might count as progress. */
    if (a->resets_sequences && !(err = run_batch(a))) {
        s->sequences_have_moved = true;
        err = pfs_subscriber_sync_sequences(s);
    }
    if (err)
        return err;
    assert(s->stream.position >= s->applied);
    s->applied = s->stream.position;
    PFS_SET_TEXT(s->time, s->stream.change.time);
    fprintf(add_statement(a, 0),
            "select pg_replication_origin_xact_setup('%s', '%s'), txid_current()",
            pfs_lsn_print(s->applied).s, s->time);
    fputs("commit", add_statement(a, 0));
    /* A cached snapshot must be gone long before XIDs wrap around. */
    if (json_object_size(s->statements) > PREPARED_MAX || xid_era != s->xid_era)
        forget_tables(a);
    s->xid_era = xid_era;
    return 0;
}

static int apply_change(struct applier *a)
{
    switch (a->s->stream.change.kind) {
    case PFS_PG_CHANGE_NONE:
        return 0;
    case PFS_PG_CHANGE_BEGIN:
        a->resets_sequences = false;
        a->scans_ms = 0;
        fputs("begin", add_statement(a, 0));
        /* A plan that is made while a table is small must still use its key later. */
        fputs("set local enable_seqscan = off", add_statement(a, 0));
        return 0;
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

        if (got < 0)
            return got;
        if (got == PFS_STREAM_HAS_CHANGE)
            err = apply_change(a);
        else if (a->mode == PFS_APPLY_PLAIN && !s->stream.in_transaction &&
                 now_ms > began_ms + QUIET_MS)
            break;
        if (!err && (a->n_statements >= BATCH_STATEMENTS || ftell(a->batch.f) > BATCH_BYTES))
            err = run_batch(a);
        if (!err && now_ms > confirmed_ms + CONFIRM_MS) {
            confirmed_ms = now_ms;
            err = confirm(a);
            if (now_ms > began_ms + SNAPSHOT_MS)
                pfs_source_reader_close(&s->reader, 0);
        }
    }
    return err ? err : confirm(a);
}

/* Keep the complete transactions, and go back to the beginning of the current one. */
static int roll_back(struct applier *a, int result)
{
    struct pfs_subscriber *s = a->s;
    int err = run_batch(a);

    if (err < 0)
        return err;
    result = err ? err : result;
    pfs_change_stream_close(&s->stream);
    fputs("rollback", add_statement(a, 0));
    forget_tables(a);
    if ((err = run_batch(a)) || (err = pfs_change_stream_locate(s)))
        return err;
    return result;
}

/* One attempt, between whose commits nothing else is stamped. */
static int apply_stamped(struct applier *a, pfs_lsn until)
{
    int result = pfs_subscriber_stamp(a->s, true);

    if (!result)
        result = apply_stream(a, until);
    if (result > 0 || result == PFS_EAGAIN)
        result = roll_back(a, result);
    if (result < 0 && result != PFS_EAGAIN)
        return result;
    const int err = pfs_subscriber_stamp(a->s, false);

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
    struct text *const texts[] = {&a.batch, &a.statement, &a.arguments};
    int err = 0;

    for (unsigned i = 0; i < 3; i++)
        if (!(texts[i]->f = open_memstream(&texts[i]->s, &texts[i]->len)))
            err = pfs_fail(PFS_ENOMEM, "out of memory");
    if (!err && mode != PFS_APPLY_PLAIN)
        forget_tables(&a);
    while (!err && (err = apply_stamped(&a, until)) == MET_STALE)
        err = mark_stale(&a);
    for (unsigned i = 0; i < 3; i++) {
        if (texts[i]->f)
            fclose(texts[i]->f);
        free(texts[i]->s);
    }
    return err;
}
