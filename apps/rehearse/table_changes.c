/* Derives each statement's effects from its session's statistics counters.
 *
 * A session's counters of rows and scans restart at zero whenever it flushes its statistics, which
 * it does only between transactions. From Postgres 15 on, we force a flush each time. Older
 * versions may flush just after we have read the counters. */
#include "apps/rehearse/table_changes.h"

#include <assert.h>
#include <stdlib.h>

#include "apps/rehearse/migration_session.h"
#include "base/bytes.h"
#include "base/embed.h"

PFS_EMBED(read_tables_sql, "apps/rehearse/table_changes.sql");

struct baseline {
    uint64_t counts[PFS_EFFECT_COUNTERS];
};

struct query {
    const struct pfs_oid_map *oids; /* as keys; NULL: all tables */
    bool with_sizes;
    bool resets_counters;
    bool syncs; /* see pfs_migration_ask() */
};

/* What a table that is gone reads as. */
static const struct pfs_table_reading gone;

/* --- asking the session ----------------------------------------------------------------------- */

static char *text_of(const struct query *q)
{
    static const struct pfs_oid_map none;
    char *oids = pfs_oid_array_text(q->oids ? q->oids : &none), *sql;

    if (!oids)
        return NULL;
    const int len = asprintf(&sql,
                             "with wanted(oids, sizes) as (select case when %s then "
                             "'%s'::pg_catalog.oid[] end, %s)\n%s%s",
                             q->oids ? "true" : "false", oids, q->with_sizes ? "true" : "false",
                             read_tables_sql,
                             q->resets_counters ? ", pg_catalog.pg_stat_force_next_flush()" : "");

    free(oids);
    return len < 0 ? NULL : sql;
}

/* False: the session has failed or ended, and there is nothing to release. */
static bool read_tables(struct pfs_table_changes *c, const struct query *q,
                        struct pfs_session_reading *out)
{
    char *sql = text_of(q), *answer;
    int err;

    if (!sql) {
        pfs_rehearsal_give_up(c->r, "out of memory");
        return false;
    }
    answer = pfs_migration_ask(c->session, sql, q->syncs);
    free(sql);
    c->xact = 0;
    c->has_short_lock_timeout = false;
    if (!answer)
        return false;
    err = pfs_session_reading_decode(answer, out);
    free(answer);
    if (err) {
        pfs_rehearsal_give_up(c->r, pfs_err_message());
        return false;
    }
    c->xact = out->xact;
    c->has_short_lock_timeout = out->has_short_lock_timeout;
    return true;
}

/* --- comparing; the caller holds mu ----------------------------------------------------------- */

static void set_baseline(struct pfs_table_changes *c, uint32_t oid, const uint64_t *counts)
{
    struct baseline *b = pfs_rehearsal_map_entry(c->r, &c->baselines, oid, sizeof(*b));

    if (b)
        memcpy(b->counts, counts, sizeof(b->counts));
}

/* Returns whether any counter has risen. t is NULL for a new table. */
static bool add_counts(struct pfs_table_changes *c, struct pfs_statement_facts *statement,
                       struct pfs_existing_table *t, const struct pfs_table_reading *now)
{
    const struct baseline *baseline = pfs_oid_map_get(&c->baselines, now->oid);
    struct pfs_effect *e = NULL;

    for (enum pfs_effect_part i = 0; i < PFS_EFFECT_COUNTERS; i++) {
        const uint64_t before = baseline ? baseline->counts[i] : 0;

        if (now->counts[i] <= before) /* a truncation sets them back */
            continue;
        e = pfs_rehearsal_effect(c->r, statement, t);
        if (!e)
            break;
        e->counts[i] += now->counts[i] - before;
        pfs_effect_note(e, i);
        if (t && i == PFS_EFFECT_INSERTED)
            t->inserted += now->counts[i] - before;
    }
    return e != NULL;
}

static void add_dropped_columns(struct pfs_rehearsal *r, struct pfs_effect *e,
                                const struct pfs_table_state *before,
                                const struct pfs_table_state *now)
{
    struct pfs_dropped_column **tail = &e->dropped_columns;

    assert(!*tail);
    for (const struct pfs_column_facts *column = e->table->columns; column; column = column->next) {
        if (!pfs_table_state_lacks(now, column) || pfs_table_state_lacks(before, column))
            continue;
        struct pfs_dropped_column *dropped = pfs_rehearsal_alloc(r, sizeof(*dropped));

        if (!dropped)
            return;
        dropped->column = column;
        *tail = dropped;
        tail = &dropped->next;
        pfs_effect_note(e, PFS_EFFECT_DROPPED_COLUMNS);
    }
}

/* Returns whether the table is gone, has a new file, or has lost a column. */
static bool add_new_state(struct pfs_table_changes *c, const struct pfs_table_step *step,
                          struct pfs_existing_table *t, const struct pfs_table_state *now)
{
    if (!t->state.exists || pfs_table_state_equals(&t->state, now))
        return false;
    struct pfs_effect *e = pfs_rehearsal_effect(c->r, step->statement, t);

    if (!e)
        return false;
    if (!now->exists)
        e->storage = PFS_STORAGE_DROPPED;
    else if (now->file != t->state.file)
        e->storage = step->truncates ? PFS_STORAGE_TRUNCATED : PFS_STORAGE_REWRITTEN;
    if (e->storage != PFS_STORAGE_KEPT)
        pfs_effect_note(e, PFS_EFFECT_STORAGE);
    add_dropped_columns(c->r, e, &t->state, now);
    t->state = *now;
    t->changed_by = c->connection;
    return true;
}

/* This session still sees the old state of such a table, which would look like a change back. */
static bool is_changed_by_another(const struct pfs_table_changes *c,
                                  const struct pfs_existing_table *t)
{
    return t && t->changed_by && t->changed_by != c->connection;
}

static void add_if_dropped(struct pfs_table_changes *c, const struct pfs_table_step *step,
                           const struct pfs_session_reading *reading, uint32_t oid)
{
    struct pfs_existing_table *t = pfs_existing_table(c->r, oid);

    if (pfs_oid_map_get(&reading->by_oid, oid) || is_changed_by_another(c, t))
        return;
    /* An index is missing from the reading, too, but has no size of its own. */
    if (pfs_oid_map_get(&c->r->sizes, oid))
        step->statement->costs.growth_bytes += pfs_rehearsal_set_size(c->r, oid, 0);
    /* With a baseline it is read again after the transaction, which may be rolled back. */
    if (t && add_new_state(c, step, t, &gone.state))
        set_baseline(c, oid, gone.counts);
}

/* CREATE INDEX, for one, makes a table larger even if it moves no counter. */
static bool is_newly_locked(const struct pfs_table_step *step, uint32_t oid)
{
    const struct pfs_locked_relation *l =
        step->locked ? pfs_oid_map_get(&step->locked->by_oid, oid) : NULL;

    return l && l->is_new;
}

/* `resized` gets the tables whose size may have changed, as keys. */
static void compare(struct pfs_table_changes *c, const struct pfs_table_step *step,
                    const struct pfs_session_reading *reading, struct pfs_oid_map *resized)
{
    for (const struct pfs_table_reading *now = reading->tables; now; now = now->next) {
        struct pfs_existing_table *t = pfs_existing_table(c->r, now->oid);

        if (is_changed_by_another(c, t))
            continue;
        const bool has_counted = add_counts(c, step->statement, t, now);
        const bool has_new_state = t && add_new_state(c, step, t, &now->state);

        if (has_counted || has_new_state || is_newly_locked(step, now->oid))
            (void)pfs_rehearsal_map_entry(c->r, resized, now->oid, 1);
        set_baseline(c, now->oid, now->counts);
    }
    if (step->locked) {
        for (const struct pfs_locked_relation *l = step->locked->first; l; l = l->next)
            add_if_dropped(c, step, reading, l->oid);
    } else {
        for (size_t i = 0; i < c->r->n_tables; i++)
            add_if_dropped(c, step, reading, c->r->tables[i]->facts.oid);
    }
}

/* Accept a table as it is now, without ascribing the difference to a statement. */
static void settle_table(struct pfs_table_changes *c, const struct pfs_oid_slot *old,
                         const struct pfs_table_reading *now, bool is_over)
{
    const uint32_t oid = (uint32_t)old->key;
    const struct baseline *baseline = old->value;
    struct pfs_existing_table *t = pfs_existing_table(c->r, oid);

    if (t && t->changed_by == c->connection) {
        t->state = now->state;
        if (is_over) {
            t->committed_state = now->state;
            t->changed_by = 0;
        }
    }
    if (now->bytes.is_known)
        (void)pfs_rehearsal_set_size(c->r, oid, now->bytes.n);
    /* Counters that begin again at zero need no baseline. */
    if (is_over && (c->r->version >= 15 || pfs_all_zero(now->counts, sizeof(now->counts))))
        return;
    set_baseline(c, oid, now->state.exists ? now->counts : baseline->counts);
}

/* --- the steps of a connection ---------------------------------------------------------------- */

static void measure_growth(struct pfs_table_changes *c, const struct pfs_table_step *step,
                           const struct pfs_oid_map *oids)
{
    const struct query q = {.oids = oids, .with_sizes = true, .syncs = step->has_committed};
    struct pfs_session_reading reading;

    if (!read_tables(c, &q, &reading))
        return;
    pthread_mutex_lock(&c->r->mu);
    for (const struct pfs_table_reading *t = reading.tables; t; t = t->next)
        if (t->bytes.is_known)
            step->statement->costs.growth_bytes += pfs_rehearsal_set_size(c->r, t->oid, t->bytes.n);
    pthread_mutex_unlock(&c->r->mu);
    pfs_session_reading_release(&reading);
}

void pfs_table_changes_collect(struct pfs_table_changes *c, const struct pfs_table_step *step)
{
    const struct query q = {.oids = step->locked ? &step->locked->by_oid : NULL,
                            .syncs = step->has_committed};
    struct pfs_session_reading reading;
    struct pfs_oid_map resized = {0};

    assert(c->connection > 0);
    if (!read_tables(c, &q, &reading))
        return;
    pthread_mutex_lock(&c->r->mu);
    compare(c, step, &reading, &resized);
    pthread_mutex_unlock(&c->r->mu);
    pfs_session_reading_release(&reading);
    /* Sizes cost a system call for each file, so they are asked for only where they may be new. */
    if (resized.n > 0)
        measure_growth(c, step, &resized);
    pfs_oid_map_release(&resized, free);
}

void pfs_table_changes_settle(struct pfs_table_changes *c, bool is_over, bool is_undone)
{
    struct pfs_oid_map old = c->baselines;
    const struct query q = {.oids = &old,
                            .with_sizes = is_undone,
                            .resets_counters = is_over && c->r->version >= 15,
                            .syncs = is_over};
    struct pfs_session_reading reading;

    /* The transaction may have no snapshot yet, and our query must not give it one. */
    if (!is_over && old.n == 0)
        return;
    if (!read_tables(c, &q, &reading))
        return;
    c->baselines = (struct pfs_oid_map){0};
    pthread_mutex_lock(&c->r->mu);
    for (size_t i = 0; i < old.n_slots; i++) {
        if (!old.slots[i].value)
            continue;
        const struct pfs_table_reading *now = pfs_oid_map_get(&reading.by_oid, old.slots[i].key);

        settle_table(c, &old.slots[i], now ? now : &gone, is_over);
    }
    pthread_mutex_unlock(&c->r->mu);
    pfs_session_reading_release(&reading);
    pfs_oid_map_release(&old, free);
}

void pfs_table_changes_release(struct pfs_table_changes *c, bool is_undone)
{
    pthread_mutex_lock(&c->r->mu);
    for (size_t i = 0; i < c->r->n_tables; i++) {
        struct pfs_existing_table *t = c->r->tables[i];

        if (t->changed_by != c->connection)
            continue;
        t->changed_by = 0;
        if (is_undone)
            t->state = t->committed_state;
        else
            t->committed_state = t->state;
    }
    pthread_mutex_unlock(&c->r->mu);
    pfs_oid_map_release(&c->baselines, free);
}
