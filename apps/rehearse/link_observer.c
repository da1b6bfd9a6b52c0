/* Records the transactions and statements of one connection of a rehearsed migration. A second
 * session, the watcher, samples the connection's locks from pg_locks: after each statement, while
 * they are still held, and periodically while a statement runs. All times are those of
 * migration_clock.h. */
#include <assert.h>
#include <stdlib.h>

#include "apps/rehearse/migration_session.h"
#include "apps/rehearse/table_changes.h"
#include "base/bytes.h"
#include "base/clock.h"
#include "base/embed.h"
#include "pg/sql/sql_raw.h"

#define SAMPLE_NS (PFS_REHEARSAL_SAMPLE_MS * PFS_NS_PER_S / 1000)

PFS_EMBED(list_locks, "apps/rehearse/session_locks.sql");

struct pfs_link_observer {
    struct pfs_rehearsal *r;
    struct pfs_table_changes changes;
    struct pfs_lock_tracker locks;
    struct pfs_pg_session *watcher; /* NULL: it has failed */
    char pid[16];
    bool is_elsewhere; /* in another database, whose tables we don't know */

    uint64_t tick_ns; /* when the last sample during a statement ended: many locks make it slow */
    uint64_t xact;    /* the local id of the transaction in the last sample; 0: there was none */

    /* The transaction; NULL between two. */
    struct pfs_transaction_facts *transaction;
    uint64_t begin_ns;
    bool has_failed, is_undone;
    bool may_rename; /* a new table may have taken the place of another */

    /* Its last statement. */
    struct pfs_statement_facts *statement;
    enum pfs_statement_kind kind;
    uint64_t expected_xact; /* the local id of the transaction in which it begins */
    bool is_running, holds_snapshot;
    char first_xid[24]; /* of a routine: no subtransaction of it has a lower id */
};

static uint64_t now(const struct pfs_link_observer *o)
{
    return pfs_migration_clock_read(&o->changes.session->clock, pfs_mono_ns());
}

/* --- the watcher ------------------------------------------------------------------------------ */

static void lose_watcher(struct pfs_link_observer *o)
{
    pfs_rehearsal_give_up(o->r, pfs_err_message());
    pfs_pg_sql_close(&o->watcher);
}

static bool ask_watcher(struct pfs_link_observer *o, const char *sql, const char *arg)
{
    if (o->watcher && pfs_pg_sql(o->watcher, sql, arg, NULL, 0))
        lose_watcher(o);
    return o->watcher != NULL;
}

/* A tool may read any database, and change one that it has created, as for a trial of its own. */
static void check_other_database(struct pfs_link_observer *o, enum pfs_lock_level strongest)
{
    if (!o->watcher || strongest < PFS_LEVEL_ROW_EXCLUSIVE)
        return;
    const char *name = pfs_pg_sql_database(o->watcher);
    const struct pfs_path why = pfs_path(
        "the command also changes tables in database %s; rehearse that part with --database", name);

    if (pfs_database_list_has(o->r->databases, name))
        pfs_rehearsal_give_up(o->r, why.s);
}

/* Returns whether the session waits for a lock. Without a watcher, the sample is empty. */
static bool sample_locks(struct pfs_link_observer *o, uint64_t now_ns)
{
    enum pfs_lock_level strongest = PFS_LEVEL_NONE;
    struct pfs_lock_sample s = {0};

    if (ask_watcher(o, list_locks, o->pid) &&
        pfs_lock_sample_decode(pfs_pg_sql_value(o->watcher, 0, 0), &s))
        lose_watcher(o);
    for (size_t i = 0; i < s.n_locks; i++)
        strongest = pfs_max64(strongest, s.locks[i].level);
    if (o->is_elsewhere)
        check_other_database(o, strongest);
    o->may_rename |= strongest == PFS_LEVEL_ACCESS_EXCLUSIVE;
    o->xact = s.xact;

    pthread_mutex_lock(&o->r->mu);
    pfs_lock_tracker_sample(&o->locks, s.locks, o->is_elsewhere ? 0 : s.n_locks, now_ns);
    if (s.wal_lsn > o->r->wal_lsn) {
        o->statement->costs.wal_bytes += s.wal_lsn - o->r->wal_lsn;
        o->r->wal_lsn = s.wal_lsn;
    }
    pthread_mutex_unlock(&o->r->mu);
    free(s.locks);
    return s.is_waiting;
}

/* Building an index concurrently waits for older snapshots before it ends. With one of ours, even
 * the quickest is seen. */
static void hold_snapshot(struct pfs_link_observer *o)
{
    if (ask_watcher(o, "begin isolation level repeatable read", NULL))
        o->holds_snapshot = ask_watcher(o, "select", NULL);
}

static void drop_snapshot(struct pfs_link_observer *o)
{
    if (o->holds_snapshot)
        (void)ask_watcher(o, "commit", NULL);
    o->holds_snapshot = false;
}

#define NEXT_XID "txid_snapshot_xmax(txid_current_snapshot())"

static void note_first_xid(struct pfs_link_observer *o)
{
    if (ask_watcher(o, "select " NEXT_XID, NULL))
        snprintf(o->first_xid, sizeof(o->first_xid), "%s", pfs_pg_sql_value(o->watcher, 0, 0));
}

/* A routine that catches an error rolls a subtransaction back, which releases its locks. One that
 * has written anything, or had ACCESS EXCLUSIVE, leaves an aborted id. So may another session. */
static bool may_have_released_locks(struct pfs_link_observer *o)
{
    static const char aborted[] = "select from generate_series($1::int8, " NEXT_XID " - 1) x "
                                  "where txid_status(x) = 'aborted' limit 1";

    if (o->locks.has_released)
        return true;
    return o->kind == PFS_STATEMENT_ROUTINE && ask_watcher(o, aborted, o->first_xid) &&
           pfs_pg_sql_rows(o->watcher) > 0;
}

/* --- transactions ----------------------------------------------------------------------------- */

/* Under mu. False: there is no memory. */
static bool open_transaction(struct pfs_link_observer *o, struct pfs_statement_facts *first,
                             uint64_t now_ns)
{
    struct pfs_transaction_facts *t = pfs_rehearsal_alloc(o->r, sizeof(*t));

    assert(!o->transaction && !*o->r->transactions_tail);
    if (!t)
        return false;
    t->connection = o->changes.connection;
    t->is_elsewhere = o->is_elsewhere;
    t->statements = first;
    *o->r->transactions_tail = t;
    o->r->transactions_tail = &t->next;
    o->transaction = t;
    o->begin_ns = now_ns;
    return true;
}

static void close_transaction(struct pfs_link_observer *o, enum pfs_transaction_outcome outcome,
                              uint64_t now_ns)
{
    struct pfs_transaction_facts *t = o->transaction;

    assert(t && !o->is_running);
    pthread_mutex_lock(&o->r->mu);
    t->locks = pfs_lock_tracker_finish(&o->locks, now_ns);
    pthread_mutex_unlock(&o->r->mu);
    t->outcome = outcome;
    t->costs.time_ns = now_ns - o->begin_ns;
    for (const struct pfs_statement_facts *s = t->statements; s; s = s->next) {
        t->costs.wal_bytes += s->costs.wal_bytes;
        t->costs.growth_bytes += s->costs.growth_bytes;
    }
    o->transaction = NULL;
    o->statement = NULL;
    o->is_undone |= outcome != PFS_TRANSACTION_COMMITTED;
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
    /* A session numbers its transactions consecutively, and our query has had the last one. */
    o->expected_xact = o->changes.xact + 1;
    adopt_tables(o);
}

/* --- statements ------------------------------------------------------------------------------- */

/* Under mu. */
static void start_statement(struct pfs_link_observer *o, struct pfs_statement_texts texts,
                            enum pfs_statement_kind kind, uint64_t now_ns)
{
    struct pfs_statement_facts *s = pfs_rehearsal_alloc(o->r, sizeof(*s));

    if (!s)
        return;
    if (o->statement)
        o->statement->next = s;
    else if (!open_transaction(o, s, now_ns))
        return;
    s->number = ++o->r->n_statements;
    s->sql = pfs_rehearsal_text(o->r, texts.sql);
    s->shown_sql = o->r->config->hides_values ? pfs_rehearsal_text(o->r, texts.shown) : s->sql;
    s->start_ns = now_ns - o->begin_ns;
    pfs_lock_tracker_begin(&o->locks, s, kind == PFS_STATEMENT_CONCURRENT, now_ns);
    o->statement = s;
    o->kind = kind;
    o->is_running = true;
}

/* is_exact: it has released no lock before the last sample. */
static void stop_statement(struct pfs_link_observer *o, uint64_t now_ns, bool is_exact)
{
    o->statement->costs.time_ns = now_ns - o->begin_ns - o->statement->start_ns;
    o->statement->is_sampled |= !is_exact;
    o->statement->may_have_committed |= !is_exact;
    o->is_running = false;
    drop_snapshot(o);
}

/* A tool may replay its old migrations in a database of its own. Those acknowledge nothing. */
void pfs_link_observer_read(struct pfs_link_observer *o, const char *sql, bool escapes)
{
    if (!o || o->is_elsewhere)
        return;
    pthread_mutex_lock(&o->r->mu);
    pfs_intentions_read(&o->r->facts.intentions, &o->r->facts.pool, sql, escapes);
    pthread_mutex_unlock(&o->r->mu);
}

void pfs_link_observer_begin(struct pfs_link_observer *o, struct pfs_statement_texts texts,
                             enum pfs_statement_kind kind)
{
    if (!o || kind == PFS_STATEMENT_EMPTY)
        return;
    const uint64_t now_ns = now(o);

    /* With a short lock_timeout, waiting for our snapshot could make the statement fail. */
    if (kind == PFS_STATEMENT_CONCURRENT && !o->transaction && !o->changes.has_short_lock_timeout)
        hold_snapshot(o);
    if (kind == PFS_STATEMENT_ROUTINE)
        note_first_xid(o);
    pthread_mutex_lock(&o->r->mu);
    start_statement(o, texts, kind, now_ns);
    pthread_mutex_unlock(&o->r->mu);
    if (!o->is_running) /* for lack of memory; no sample would end the wait for the snapshot */
        drop_snapshot(o);
}

void pfs_link_observer_tick(struct pfs_link_observer *o)
{
    if (!o || !o->statement || now(o) - pfs_max64(o->locks.sample_ns, o->tick_ns) < SAMPLE_NS)
        return;
    const bool is_waiting = sample_locks(o, now(o));

    if (is_waiting || o->locks.locked.first)
        drop_snapshot(o);
    o->tick_ns = now(o);
}

/* SHOW takes no snapshot, so it may follow any statement, even LOCK. */
static void note_lock_timeout(struct pfs_link_observer *o)
{
    const struct pfs_effect *e = o->statement->effects;

    while (e && e->lock < PFS_LEVEL_SHARE)
        e = e->next;
    if (!e)
        return;
    char *setting = pfs_migration_ask(o->changes.session, "show lock_timeout", o->xact == 0);

    if (setting)
        o->statement->lock_timeout_ms = pfs_counted(pfs_setting_ms(setting));
    free(setting);
}

/* A statement that has committed meanwhile ends in another transaction than it began in. */
static void end_work(struct pfs_link_observer *o, const char *tag, uint64_t now_ns)
{
    const bool has_committed = o->xact == 0;
    const bool is_exact =
        !has_committed && (o->kind == PFS_STATEMENT_PLAIN || o->xact == o->expected_xact);
    const struct pfs_table_step step = {.statement = o->statement,
                                        .locked = is_exact ? &o->locks.locked : NULL,
                                        .truncates = strcmp(tag, "TRUNCATE TABLE") == 0,
                                        .has_committed = has_committed};

    stop_statement(o, now_ns, is_exact);
    if (!is_exact && o->xact > o->expected_xact)
        o->statement->commits = o->xact - o->expected_xact;
    /* A schema is renamed without a lock on its tables. */
    o->may_rename |= !is_exact || o->kind == PFS_STATEMENT_ROUTINE || strncmp(tag, "ALTER", 5) == 0;
    if (!o->is_elsewhere && (!is_exact || o->locks.locked.first))
        pfs_table_changes_collect(&o->changes, &step);
    if (!is_exact) {
        pthread_mutex_lock(&o->r->mu);
        pfs_lock_tracker_infer(&o->locks, o->changes.connection);
        pthread_mutex_unlock(&o->r->mu);
    }
    if (is_exact)
        o->statement->is_sampled |= may_have_released_locks(o);
    note_lock_timeout(o);
    if (has_committed) {
        close_transaction(o, PFS_TRANSACTION_COMMITTED, now_ns);
        settle(o, true);
    }
}

/* The tag decides, not the text: in a failed block, COMMIT is answered with ROLLBACK. */
static void end_control(struct pfs_link_observer *o, const char *tag, uint64_t now_ns)
{
    enum pfs_transaction_outcome outcome = PFS_TRANSACTION_COMMITTED;

    if (strcmp(tag, "ROLLBACK") == 0)
        outcome = PFS_TRANSACTION_ROLLED_BACK;
    else if (strcmp(tag, "PREPARE TRANSACTION") == 0)
        outcome = PFS_TRANSACTION_PREPARED;
    /* A prepared transaction keeps its locks, but pg_locks no longer has them as the session's. */
    stop_statement(o, now_ns, outcome != PFS_TRANSACTION_PREPARED);
    if (o->kind == PFS_STATEMENT_QUIET) {
        note_lock_timeout(o);
    } else if (o->kind >= PFS_STATEMENT_END) {
        close_transaction(o, outcome, now_ns);
        adopt_tables(o);
    } else if (outcome == PFS_TRANSACTION_ROLLED_BACK) { /* to a savepoint */
        o->has_failed = false;
        o->is_undone = true;
        settle(o, false);
    }
}

/* "INSERT 0 3" becomes "INSERT". */
static void note_command(struct pfs_link_observer *o, const char *tag)
{
    int len = (int)strcspn(tag, "0123456789");

    len -= len > 0 && tag[len - 1] == ' ';
    pthread_mutex_lock(&o->r->mu);
    o->statement->command = pfs_rehearsal_text(o->r, pfs_path("%.*s", len, tag).s);
    pthread_mutex_unlock(&o->r->mu);
}

void pfs_link_observer_end(struct pfs_link_observer *o, const char *tag)
{
    if (!o || !o->is_running)
        return;
    const uint64_t now_ns = now(o);

    note_command(o, tag);
    (void)sample_locks(o, now_ns);
    if (o->kind < PFS_STATEMENT_QUIET)
        end_work(o, tag, now_ns);
    else
        end_control(o, tag, now_ns);
    if (o->xact)
        o->expected_xact = o->xact;
    else if (o->kind == PFS_STATEMENT_END)
        o->expected_xact++;
}

void pfs_link_observer_fail(struct pfs_link_observer *o, const char *sqlstate, const char *message,
                            bool is_in_routine)
{
    if (!o || !o->statement)
        return;
    pthread_mutex_lock(&o->r->mu);
    o->statement->sqlstate = pfs_rehearsal_text(o->r, sqlstate);
    o->statement->has_failed_in_routine = is_in_routine;
    if (!o->r->config->hides_values) /* a message may quote a row */
        o->statement->message = pfs_rehearsal_text(o->r, message);
    pthread_mutex_unlock(&o->r->mu);
    o->has_failed = true;
    /* An error releases the statement's locks at once. BEGIN, COMMIT and their like take none. */
    if (o->is_running)
        stop_statement(o, now(o), o->kind >= PFS_STATEMENT_BEGIN);
}

void pfs_link_observer_ready(struct pfs_link_observer *o, enum pfs_pg_transaction_status status)
{
    if (!o || status == PFS_PG_STATUS_IN_BLOCK)
        return;
    const uint64_t now_ns = now(o);

    if (o->statement)
        (void)sample_locks(o, now_ns);
    if (o->statement && status == PFS_PG_STATUS_IDLE) {
        /* Without a COMMIT, the time for committing is part of the last statement's. */
        stop_statement(o, now_ns, true);
        close_transaction(
            o, o->has_failed ? PFS_TRANSACTION_ROLLED_BACK : PFS_TRANSACTION_COMMITTED, now_ns);
    }
    if (status == PFS_PG_STATUS_IDLE)
        settle(o, true);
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
    o->r = o->locks.r = r;
    o->changes = (struct pfs_table_changes){.r = r, .session = session, .connection = c->number};
    o->changes.has_short_lock_timeout = r->config->lock_timeout_ms > 0;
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
        (void)sample_locks(o, now_ns);
        stop_statement(o, now_ns, false);
    }
    if (o->transaction)
        close_transaction(o, PFS_TRANSACTION_UNFINISHED, now_ns);
    pfs_table_changes_release(&o->changes, o->is_undone);
    pfs_lock_tracker_release(&o->locks);
    pfs_pg_sql_close(&o->watcher);
    free(o);
}
