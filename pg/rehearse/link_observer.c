/* Records one connection's transactions and statements. A second session, the watcher, reads its
 * locks from pg_locks: after each statement, while they are still held, and now and then meanwhile.
 * The observer's clock stands still while the client waits for us. */
#include <inttypes.h>
#include <stdlib.h>
#include <string.h>

#include "base/bytes.h"
#include "base/clock.h"
#include "pg/cluster/sql_raw.h"
#include "pg/rehearse/rehearsal_impl.h"

/* A lock that isn't granted yet already keeps others waiting, who queue behind it. */
static const char list_locks[] =
    "with l as (select * from pg_locks where pid = $1::int) select json_build_object("
    "'wal', pg_current_wal_insert_lsn() - '0/0', "
    "'xact', (select split_part(virtualxid, '/', 2)::int8 from l "
    "         where locktype = 'virtualxid' and mode = 'ExclusiveLock' limit 1), "
    "'waits', exists (select from l where not granted), "
    "'locks', (select json_agg(json_build_object('oid', relation::int8, 'mode', mode, "
    "            'indexed', (select indrelid::int8 from pg_index where indexrelid = relation))) "
    "          from l where locktype = 'relation' and relation >= 16384))";

/* One existing table's locks in one transaction. */
struct table_locks {
    struct pfs_lock_spans spans;
    enum pfs_lock_level seen; /* by the look that is being noted */
};

struct pfs_link_observer {
    struct pfs_rehearsal *r;
    struct pfs_table_changes changes;
    struct pfs_pg_session *watcher; /* NULL: it has failed */
    char pid[16];
    bool is_elsewhere; /* in another database, whose tables we don't know */
    uint64_t paused_ns;

    /* The last look. */
    uint64_t look_ns;
    uint64_t tick_ns; /* when the last one during a statement ended: with many locks it is slow */
    uint64_t xact;    /* the local id of the open transaction; 0: there is none */
    json_t *locked;   /* oids of relations; true: the current statement has got a lock on it */
    json_t *modes;    /* each lock that was seen, as a key */

    /* The transaction; NULL between two. */
    json_t *transaction;
    uint64_t begin_ns;
    struct table_locks *tables; /* in the order of the rehearsal's list, which may be longer */
    size_t n_tables;
    bool has_failed, is_undone;
    bool may_rename; /* a new table may have taken the place of another */

    /* Its last statement. */
    json_t *statement;
    enum pfs_statement_kind kind;
    uint64_t statement_ns;  /* when it began */
    uint64_t gap_ns;        /* the longest time between two looks */
    uint64_t expected_xact; /* the local id of the transaction in which it begins */
    bool is_running, holds_snapshot;
};

static uint64_t now(const struct pfs_link_observer *o)
{
    return pfs_mono_ns() - o->paused_ns;
}

/* Set the clock back to this time. */
static void resume(struct pfs_link_observer *o, uint64_t at_ns)
{
    o->paused_ns = pfs_mono_ns() - at_ns;
}

static void lose_watcher(struct pfs_link_observer *o)
{
    pfs_rehearsal_give_up(o->r, pfs_err_message());
    pfs_pg_sql_close(&o->watcher);
}

static bool watch(struct pfs_link_observer *o, const char *sql, const char *arg)
{
    if (o->watcher && pfs_pg_sql(o->watcher, sql, arg, NULL, 0))
        lose_watcher(o);
    return o->watcher != NULL;
}

/* --- locks ------------------------------------------------------------------------------------ */

/* The weakest lock that keeps anybody waiting. Nobody writes to a materialized view. */
static enum pfs_lock_level first_blocking(const struct pfs_existing_table *t)
{
    return pfs_json_bool(t->facts, "materialized") ? PFS_LEVEL_INDEX_EXCLUSIVE : PFS_LEVEL_SHARE;
}

static const char *blocks_of(const struct pfs_existing_table *t, enum pfs_lock_level level)
{
    const bool is_harmless = first_blocking(t) > PFS_LEVEL_SHARE && level < first_blocking(t);

    return pfs_lock_level_blocks(is_harmless ? PFS_LEVEL_NONE : level);
}

/* Follow the rehearsal's list. This and the next three need mu. */
static void add_tables(struct pfs_link_observer *o)
{
    const size_t n = o->r->n_tables;

    if (n == o->n_tables)
        return;
    struct table_locks *tables = reallocarray(o->tables, n, sizeof(*tables));

    if (!tables) {
        pfs_json_set_text(o->r->facts, "incomplete", "out of memory");
        return;
    }
    memset(tables + o->n_tables, 0, (n - o->n_tables) * sizeof(*tables));
    o->tables = tables;
    o->n_tables = n;
}

static void note_level(struct pfs_link_observer *o, size_t table, enum pfs_lock_level level,
                       uint64_t absent_ns, uint64_t now_ns)
{
    struct pfs_lock_spans *spans = &o->tables[table].spans;

    if (level > spans->held) {
        json_t *entry = pfs_table_changes_entry(o->r, o->statement, o->r->tables[table]);

        if (level > spans->strongest || !json_object_get(entry, "lock")) {
            pfs_json_set_text(entry, "lock", pfs_lock_level_name(level));
            pfs_json_set_text(entry, "blocks", blocks_of(o->r->tables[table], level));
        }
    }
    pfs_lock_spans_see(spans, level, absent_ns, now_ns, pfs_json_uint(o->statement, "number"));
}

/* CONCURRENTLY locks an old index only when no query uses it any more. */
static void note_lock(struct pfs_link_observer *o, const json_t *lock)
{
    struct pfs_existing_table *t = pfs_existing_table(o->r, pfs_json_uint(lock, "oid"));
    enum pfs_lock_level level = pfs_lock_level_of(pfs_json_string(lock, "mode"));

    o->may_rename |= level == PFS_LEVEL_ACCESS_EXCLUSIVE;
    if (!t && level == PFS_LEVEL_ACCESS_EXCLUSIVE && o->kind != PFS_STATEMENT_CONCURRENT) {
        t = pfs_existing_table(o->r, pfs_json_uint(lock, "indexed"));
        level = PFS_LEVEL_INDEX_EXCLUSIVE;
    }
    if (!t || t->place >= o->n_tables)
        return;
    t->was_written |= level == PFS_LEVEL_ROW_EXCLUSIVE;
    if (!t->is_retired && level > o->tables[t->place].seen)
        o->tables[t->place].seen = level;
}

static void note_locks(struct pfs_link_observer *o, const json_t *locks, uint64_t now_ns)
{
    json_t *locked = json_object(), *modes = json_object();
    const json_t *lock;
    size_t i;

    add_tables(o);
    json_array_foreach(locks, i, lock) {
        char oid[24], key[64];

        snprintf(oid, sizeof(oid), "%" PRIu64, pfs_json_uint(lock, "oid"));
        snprintf(key, sizeof(key), "%s %s", oid, pfs_json_string(lock, "mode"));
        pfs_json_set_bool(modes, key, true);
        pfs_json_set_bool(locked, oid,
                          !json_object_get(o->modes, key) || pfs_json_bool(o->locked, oid) ||
                              pfs_json_bool(locked, oid));
        note_lock(o, lock);
    }
    for (i = 0; i < o->n_tables; i++) {
        note_level(o, i, o->tables[i].seen, o->look_ns, now_ns);
        o->tables[i].seen = PFS_LEVEL_NONE;
    }
    json_decref(o->locked);
    json_decref(o->modes);
    o->locked = locked;
    o->modes = modes;
}

/* A tool may read any database, and use one that it has created, as for a trial of its own. */
static void check_locks_elsewhere(struct pfs_link_observer *o, const json_t *locks)
{
    const char *database = o->watcher ? pfs_pg_sql_database(o->watcher) : "";

    for (size_t i = 0; json_object_get(o->r->databases, database) && i < json_array_size(locks);
         i++)
        if (pfs_lock_level_of(pfs_json_string(json_array_get(locks, i), "mode")) >=
            PFS_LEVEL_ROW_EXCLUSIVE)
            pfs_rehearsal_give_up(o->r, pfs_path("the command also changes tables in database %s; "
                                                 "rehearse that part with --database",
                                                 database)
                                            .s);
}

static void note_look(struct pfs_link_observer *o, const json_t *seen, uint64_t now_ns)
{
    const json_t *locks = json_object_get(seen, "locks");
    const uint64_t lsn = pfs_json_uint(seen, "wal");

    if (o->is_elsewhere)
        check_locks_elsewhere(o, locks);
    pthread_mutex_lock(&o->r->mu);
    note_locks(o, o->is_elsewhere ? NULL : locks, now_ns);
    if (lsn > o->r->wal_lsn) {
        pfs_rehearsal_add(o->statement, "wal_bytes", (int64_t)(lsn - o->r->wal_lsn));
        o->r->wal_lsn = lsn;
    }
    pthread_mutex_unlock(&o->r->mu);
    o->gap_ns = pfs_max64(o->gap_ns, now_ns - o->look_ns);
    o->look_ns = now_ns;
    o->xact = pfs_json_uint(seen, "xact");
}

/* Returns whether the session waits for a lock. */
static bool look(struct pfs_link_observer *o, uint64_t now_ns)
{
    json_t *seen = watch(o, list_locks, o->pid)
                       ? json_loads(pfs_pg_sql_value(o->watcher, 0, 0), 0, NULL)
                       : NULL;
    const bool waits = pfs_json_bool(seen, "waits");

    note_look(o, seen, now_ns);
    json_decref(seen);
    return waits;
}

/* Building an index concurrently waits for older snapshots before it ends. With one of ours, even
 * the quickest is seen. */
static void hold_snapshot(struct pfs_link_observer *o)
{
    o->holds_snapshot =
        watch(o, "begin isolation level repeatable read", NULL) && watch(o, "select", NULL);
}

static void drop_snapshot(struct pfs_link_observer *o)
{
    if (o->holds_snapshot)
        (void)watch(o, "commit", NULL);
    o->holds_snapshot = false;
}

/* A table can't be rewritten, emptied or dropped without the strongest lock. If no look has seen
 * that, it was held between two. The caller holds mu. */
static void add_unseen_locks(struct pfs_link_observer *o)
{
    for (size_t i = 0; i < o->n_tables; i++) {
        const enum pfs_lock_level held = o->tables[i].spans.held;

        if (o->r->tables[i]->changed_by != o->changes.connection || o->r->tables[i]->is_retired ||
            o->tables[i].spans.strongest == PFS_LEVEL_ACCESS_EXCLUSIVE)
            continue;
        note_level(o, i, PFS_LEVEL_ACCESS_EXCLUSIVE, o->look_ns - o->gap_ns, o->look_ns);
        note_level(o, i, held, o->look_ns, o->look_ns);
    }
}

/* --- transactions ----------------------------------------------------------------------------- */

static json_t *describe_lock(struct pfs_link_observer *o, size_t table)
{
    const struct pfs_lock_spans *s = &o->tables[table].spans;
    const struct pfs_existing_table *t = o->r->tables[table];
    const enum pfs_lock_level first =
        s->strongest >= first_blocking(t) ? first_blocking(t) : s->strongest;
    json_t *lock = json_object();

    pfs_json_set_text(lock, "table", pfs_existing_mention(o->r, t));
    pfs_json_set_text(lock, "lock", pfs_lock_level_name(s->strongest));
    pfs_json_set_text(lock, "blocks", blocks_of(t, s->strongest));
    pfs_json_set_uint(lock, "statement", s->of[first].statement);
    pfs_json_set_uint(lock, "held_ns", s->of[s->strongest].longest_ns);
    pfs_json_set_uint(lock, "blocks_writes_ns", s->of[first_blocking(t)].longest_ns);
    pfs_json_set_uint(lock, "blocks_reads_ns", s->of[PFS_LEVEL_INDEX_EXCLUSIVE].longest_ns);
    return lock;
}

static void close_transaction(struct pfs_link_observer *o, const char *outcome, uint64_t now_ns)
{
    static const char *const sums[] = {"wal_bytes", "growth_bytes", NULL};
    const json_t *statement;
    size_t i;

    pthread_mutex_lock(&o->r->mu);
    note_locks(o, NULL, now_ns);
    for (i = 0; i < o->n_tables; i++) {
        if (o->tables[i].spans.strongest)
            json_array_append_new(json_object_get(o->transaction, "locks"), describe_lock(o, i));
        o->tables[i] = (struct table_locks){0};
    }
    json_array_foreach(json_object_get(o->transaction, "statements"), i, statement)
        for (const char *const *sum = sums; *sum; sum++)
            pfs_rehearsal_add(o->transaction, *sum,
                              json_integer_value(json_object_get(statement, *sum)));
    pfs_json_set_text(o->transaction, "outcome", outcome);
    pfs_json_set_uint(o->transaction, "time_ns", now_ns - o->begin_ns);
    pthread_mutex_unlock(&o->r->mu);
    o->transaction = o->statement = NULL;
    o->is_undone |= strcmp(outcome, "committed") != 0;
    o->has_failed = false;
}

/* After a transaction. Another may have begun already, as with AND CHAIN. */
static void adopt_tables(struct pfs_link_observer *o)
{
    if (o->may_rename && !o->is_elsewhere && o->watcher && pfs_existing_adopt(o->r, o->watcher))
        lose_watcher(o);
    o->may_rename = false;
}

static void settle(struct pfs_link_observer *o, bool is_over)
{
    pfs_table_changes_settle(&o->changes, is_over, o->is_undone);
    o->is_undone = false;
    if (!is_over)
        return;
    o->expected_xact = o->changes.xact + 1;
    adopt_tables(o);
}

/* --- statements ------------------------------------------------------------------------------- */

void pfs_link_observer_begin(struct pfs_link_observer *o, const char *shown,
                             enum pfs_statement_kind kind)
{
    if (!o || kind == PFS_STATEMENT_EMPTY)
        return;
    const uint64_t now_ns = now(o);

    if (kind == PFS_STATEMENT_CONCURRENT && !o->transaction && !o->changes.is_impatient)
        hold_snapshot(o);
    pthread_mutex_lock(&o->r->mu);
    if (!o->transaction) {
        o->transaction = json_pack("{s:I, s:[], s:[]}", "connection",
                                   (json_int_t)o->changes.connection, "locks", "statements");
        json_array_append_new(json_object_get(o->r->facts, "transactions"), o->transaction);
        o->begin_ns = now_ns;
    }
    o->statement = json_pack("{s:I, s:o, s:I, s:i, s:i, s:i, s:b, s:[]}", "number",
                             (json_int_t)++o->r->n_statements, "sql", pfs_json_text(shown),
                             "start_ns", (json_int_t)(now_ns - o->begin_ns), "time_ns", 0,
                             "wal_bytes", 0, "growth_bytes", 0, "exact", true, "tables");
    json_array_append_new(json_object_get(o->transaction, "statements"), o->statement);
    pthread_mutex_unlock(&o->r->mu);
    json_object_clear(o->locked);
    o->kind = kind;
    o->statement_ns = o->look_ns = now_ns;
    o->gap_ns = 0;
    o->is_running = true;
    resume(o, now_ns);
}

void pfs_link_observer_tick(struct pfs_link_observer *o)
{
    if (!o || !o->statement ||
        now(o) - pfs_max64(o->look_ns, o->tick_ns) < PFS_REHEARSAL_SAMPLE_MS * PFS_NS_PER_S / 1000)
        return;
    if (look(o, now(o)) || json_object_size(o->locked) > 0)
        drop_snapshot(o);
    o->tick_ns = now(o);
}

/* is_exact: it has released no lock before we could look. */
static void stop_statement(struct pfs_link_observer *o, uint64_t now_ns, bool is_exact)
{
    pthread_mutex_lock(&o->r->mu);
    pfs_json_set_uint(o->statement, "time_ns", now_ns - o->statement_ns);
    if (!is_exact)
        pfs_json_set_bool(o->statement, "exact", false);
    pthread_mutex_unlock(&o->r->mu);
    o->is_running = false;
    drop_snapshot(o);
}

/* A statement that has committed meanwhile ends in another transaction than it began in. */
static void end_work(struct pfs_link_observer *o, const char *tag, uint64_t now_ns)
{
    const bool has_committed = o->xact == 0;
    const bool is_exact =
        !has_committed && (o->kind == PFS_STATEMENT_PLAIN || o->xact == o->expected_xact);
    const struct pfs_table_step step = {o->statement, is_exact ? o->locked : NULL,
                                        strcmp(tag, "TRUNCATE TABLE") == 0, has_committed};

    stop_statement(o, now_ns, is_exact);
    /* A schema is renamed without a lock on its tables. */
    o->may_rename |= !is_exact || o->kind == PFS_STATEMENT_ROUTINE || strncmp(tag, "ALTER", 5) == 0;
    if (!o->is_elsewhere && (!is_exact || json_object_size(o->locked) > 0))
        pfs_table_changes_collect(&o->changes, &step);
    if (!is_exact) {
        pthread_mutex_lock(&o->r->mu);
        add_unseen_locks(o);
        pthread_mutex_unlock(&o->r->mu);
    }
    if (has_committed) {
        close_transaction(o, "committed", now_ns);
        settle(o, true);
    }
}

/* A prepared transaction keeps its locks, but pg_locks no longer shows them as the session's. */
static void end_control(struct pfs_link_observer *o, const char *tag, uint64_t now_ns)
{
    const bool rolls_back = strcmp(tag, "ROLLBACK") == 0;
    const bool prepares = strcmp(tag, "PREPARE TRANSACTION") == 0;

    stop_statement(o, now_ns, !prepares);
    if (o->kind >= PFS_STATEMENT_END) {
        close_transaction(o,
                          prepares     ? "prepared"
                          : rolls_back ? "rolled back"
                                       : "committed",
                          now_ns);
        adopt_tables(o);
    } else if (rolls_back) {
        o->has_failed = false;
        o->is_undone = true;
        settle(o, false);
    }
}

/* A command tag without its numbers. */
static void note_command(struct pfs_link_observer *o, const char *tag)
{
    int len = (int)strcspn(tag, "0123456789");

    len -= len > 0 && tag[len - 1] == ' ';
    pthread_mutex_lock(&o->r->mu);
    pfs_json_set_text(o->statement, "command", pfs_path("%.*s", len, tag).s);
    pthread_mutex_unlock(&o->r->mu);
}

void pfs_link_observer_end(struct pfs_link_observer *o, const char *tag)
{
    if (!o || !o->is_running)
        return;
    const uint64_t now_ns = now(o);

    note_command(o, tag);
    (void)look(o, now_ns);
    if (o->kind < PFS_STATEMENT_QUIET)
        end_work(o, tag, now_ns);
    else
        end_control(o, tag, now_ns);
    if (o->xact)
        o->expected_xact = o->xact;
    else if (o->kind == PFS_STATEMENT_END)
        o->expected_xact++;
    resume(o, now_ns);
}

/* An error's message may quote a row. */
void pfs_link_observer_fail(struct pfs_link_observer *o, const char *sqlstate, const char *message)
{
    if (!o || !o->statement)
        return;
    const bool hides = o->r->config->hides_values;
    json_t *j = json_object();

    pfs_json_set_text(j, "sqlstate", sqlstate);
    pfs_json_set_text(j, "message", hides ? NULL : message);
    pthread_mutex_lock(&o->r->mu);
    json_object_set_new(o->statement, "error", j);
    pthread_mutex_unlock(&o->r->mu);
    o->has_failed = true;
    if (o->is_running)
        stop_statement(o, now(o), o->kind >= PFS_STATEMENT_BEGIN);
}

/* Without a COMMIT, the time for committing is that of the last statement. */
void pfs_link_observer_ready(struct pfs_link_observer *o, enum pfs_pg_transaction_status status)
{
    if (!o || status == PFS_PG_STATUS_IN_BLOCK)
        return;
    const uint64_t now_ns = now(o);

    if (o->statement)
        (void)look(o, now_ns);
    if (o->statement && status == PFS_PG_STATUS_IDLE) {
        stop_statement(o, now_ns, true);
        close_transaction(o, o->has_failed ? "rolled back" : "committed", now_ns);
    }
    if (status == PFS_PG_STATUS_IDLE)
        settle(o, true);
    resume(o, now_ns);
}

/* --- the observer ----------------------------------------------------------------------------- */

struct pfs_link_observer *pfs_link_observer_create(const struct pfs_migration_client *c,
                                                   struct pfs_migration_session *session,
                                                   const char *conninfo)
{
    struct pfs_link_observer *o = calloc(1, sizeof(*o));
    struct pfs_rehearsal *r = c->r;

    if (!o) {
        pfs_rehearsal_give_up(r, "out of memory");
        return NULL;
    }
    *o = (struct pfs_link_observer){
        .r = r, .changes = {r, session, c->number}, .locked = json_object()};
    o->changes.counters = json_object();
    snprintf(o->pid, sizeof(o->pid), "%d", pfs_pg_sql_pid(c->server));
    if (pfs_pg_sql_open_plain(conninfo, &o->watcher)) {
        pfs_rehearsal_give_up(r, pfs_err_message());
        pfs_link_observer_destroy(o);
        return NULL;
    }
    o->is_elsewhere = strcmp(pfs_pg_sql_database(o->watcher), r->database.s) != 0;
    return o;
}

/* The server rolls back what is open, but can't be asked about it any more. */
void pfs_link_observer_destroy(struct pfs_link_observer *o)
{
    if (!o)
        return;
    const uint64_t now_ns = now(o);

    if (o->is_running) {
        (void)look(o, now_ns);
        stop_statement(o, now_ns, false);
    }
    if (o->transaction)
        close_transaction(o, "unfinished", now_ns);
    pfs_table_changes_release(&o->changes, o->is_undone);
    pfs_pg_sql_close(&o->watcher);
    json_decref(o->locked);
    json_decref(o->modes);
    free(o->tables);
    free(o);
}
