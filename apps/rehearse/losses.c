#include "apps/rehearse/losses.h"

#include <assert.h>
#include <stdlib.h>

#include "base/bytes.h"
#include "base/path.h"

struct column_drop {
    struct column_drop *next; /* an earlier one */
    const struct pfs_column_facts *column;
    const struct pfs_statement_facts *statement;
};

/* What the committed statements have done to one table. */
struct table_history {
    uint64_t inserted, deleted;        /* without the next two */
    uint64_t moved_here, moved_away;   /* between partitions */
    bool is_rewritten;                 /* by a command that keeps the rows */
    const struct pfs_effect *new_file; /* a truncation, or else the last that may be one */
    const struct pfs_statement_facts *new_file_by, *deleted_by, *dropped_by;
    struct column_drop *column_drops;

    /* With its partitions: the rows of the statement that is being added. */
    const struct pfs_statement_facts *summed;
    uint64_t statement_inserted, statement_deleted;

    /* The conclusions. */
    bool is_truncated;
    struct pfs_loss *losses; /* with those of its partitions */
};

struct search {
    const struct pfs_rehearsal_facts *facts;
    struct pfs_losses *out;
    struct pfs_loss **tail;
};

static struct table_history *history_of(const struct pfs_losses *l, const struct pfs_table_facts *t)
{
    struct table_history *h = pfs_oid_map_get(&l->histories, t->oid);

    assert(h); /* the facts list each table on which a statement had an effect */
    return h;
}

static uint64_t minus(uint64_t a, uint64_t b)
{
    return a > b ? a - b : 0;
}

/* --- what the statements have done ------------------------------------------------------------ */

static bool is_command(const struct pfs_statement_facts *s, const char *command)
{
    return s->command && strcmp(s->command, command) == 0;
}

struct moves {
    uint64_t away, here;
};

/* Postgres counts a row that moves to another partition as deleted and inserted. If an UPDATE
 * deletes 5 rows from t1 and inserts 5 into t2, nothing is lost. An INSERT moves rows by
 * WITH ... DELETE ... RETURNING. */
static struct moves moves_of(const struct pfs_losses *l, const struct pfs_statement_facts *s,
                             const struct pfs_effect *e)
{
    const uint64_t inserted = e->counts[PFS_EFFECT_INSERTED];
    const uint64_t deleted = e->counts[PFS_EFFECT_DELETED];

    if (!e->table->partition_of || !(is_command(s, "UPDATE") || is_command(s, "INSERT")))
        return (struct moves){0};
    const struct table_history *whole = history_of(l, e->table->partition_of);

    assert(whole->statement_inserted >= inserted && whole->statement_deleted >= deleted);
    const uint64_t deleted_elsewhere = whole->statement_deleted - deleted;
    uint64_t inserted_elsewhere = whole->statement_inserted - inserted;

    /* An UPDATE may move rows to a partition that is too new to be known. */
    if (is_command(s, "UPDATE"))
        inserted_elsewhere += pfs_effect_on(s, NULL)->counts[PFS_EFFECT_INSERTED];
    return (struct moves){.away = pfs_min64(deleted, inserted_elsewhere),
                          .here = pfs_min64(inserted, deleted_elsewhere)};
}

static bool has_seen_truncate(const struct table_history *h)
{
    return h->new_file && h->new_file->storage == PFS_STORAGE_TRUNCATED;
}

/* A new file that a routine or a trigger has made may be that of a truncation. */
static void add_new_file(struct table_history *h, const struct pfs_statement_facts *s,
                         const struct pfs_effect *e)
{
    if (is_command(s, "ALTER TABLE") || is_command(s, "VACUUM") || is_command(s, "CLUSTER")) {
        h->is_rewritten = true;
    } else if (!has_seen_truncate(h)) {
        h->new_file = e;
        h->new_file_by = s;
    }
}

static void add_effect(struct pfs_losses *l, const struct pfs_statement_facts *s,
                       const struct pfs_effect *e)
{
    struct table_history *h = history_of(l, e->table);
    const struct moves moves = moves_of(l, s, e);
    const uint64_t deleted = e->counts[PFS_EFFECT_DELETED] - moves.away;

    h->inserted += e->counts[PFS_EFFECT_INSERTED] - moves.here;
    h->deleted += deleted;
    h->moved_here += moves.here;
    h->moved_away += moves.away;
    if (deleted > 0)
        h->deleted_by = s;
    if (e->storage == PFS_STORAGE_DROPPED)
        h->dropped_by = s;
    else if (e->storage != PFS_STORAGE_KEPT)
        add_new_file(h, s, e);
    for (const struct pfs_dropped_column *c = e->dropped_columns; c; c = c->next) {
        struct column_drop *drop = pfs_memory_pool_alloc(&l->pool, sizeof(*drop));

        if (!drop)
            return;
        *drop = (struct column_drop){h->column_drops, c->column, s};
        h->column_drops = drop;
    }
}

static void sum_by_whole_table(struct pfs_losses *l, const struct pfs_statement_facts *s)
{
    for (const struct pfs_effect *e = s->effects; e; e = e->next) {
        if (!e->table)
            continue;
        struct table_history *whole = history_of(l, pfs_whole_table(e->table));

        if (whole->summed != s) {
            whole->summed = s;
            whole->statement_inserted = whole->statement_deleted = 0;
        }
        whole->statement_inserted += e->counts[PFS_EFFECT_INSERTED];
        whole->statement_deleted += e->counts[PFS_EFFECT_DELETED];
    }
}

static void add_transaction(struct pfs_losses *l, const struct pfs_transaction_facts *t)
{
    if (t->outcome != PFS_TRANSACTION_COMMITTED && t->outcome != PFS_TRANSACTION_PREPARED)
        return;
    for (const struct pfs_statement_facts *s = t->statements; s; s = s->next) {
        sum_by_whole_table(l, s);
        for (const struct pfs_effect *e = s->effects; e; e = e->next)
            if (e->table)
                add_effect(l, s, e);
    }
}

/* --- the list of losses ----------------------------------------------------------------------- */

static uint64_t amount_of(struct pfs_count count)
{
    return count.is_known ? count.n : PFS_LOSS_UNCOUNTED;
}

static uint64_t plus(uint64_t a, uint64_t b)
{
    return pfs_min64(a + b, PFS_LOSS_UNCOUNTED);
}

static struct pfs_loss *find_or_add_loss(struct search *s, struct table_history *whole,
                                         enum pfs_loss_kind kind, const char *column)
{
    struct pfs_loss *loss;

    for (loss = whole->losses; loss; loss = loss->next_in_table)
        if (loss->kind == kind && strcmp(loss->column, column) == 0)
            return loss;
    loss = pfs_memory_pool_alloc(&s->out->pool, sizeof(*loss));
    if (!loss)
        return NULL;
    *loss = (struct pfs_loss){.next_in_table = whole->losses, .kind = kind, .column = column};
    whole->losses = loss;
    *s->tail = loss;
    s->tail = &loss->next;
    return loss;
}

static void add_loss(struct search *s, enum pfs_loss_kind kind, const struct pfs_table_facts *table,
                     const char *column, uint64_t count, const struct pfs_statement_facts *cause)
{
    const struct pfs_table_facts *whole = pfs_whole_table(table);

    if (count == 0)
        return;
    struct pfs_loss *loss = find_or_add_loss(s, history_of(s->out, whole), kind, column);

    if (!loss)
        return;
    loss->whole = whole;
    loss->n_tables++;
    loss->table = loss->n_tables > 1 ? whole : table;
    loss->count = plus(loss->count, count);
    if (cause && (!loss->statement || cause->number > loss->statement->number))
        loss->statement = cause;
}

/* If one partition is dropped with 10 rows, and 10 are deleted from another, both totals are 20. */
static void add_totals(struct pfs_losses *l)
{
    for (struct pfs_loss *loss = l->first; loss; loss = loss->next)
        for (const struct pfs_loss *other = history_of(l, loss->whole)->losses; other;
             other = other->next_in_table)
            if (strcmp(other->column, loss->column) == 0)
                loss->total = plus(loss->total, other->count);
}

/* --- what is missing -------------------------------------------------------------------------- */

static void give_up(struct search *s, const struct pfs_table_facts *t, const char *why)
{
    s->out->incomplete = pfs_memory_pool_copy(&s->out->pool, pfs_path("%s %s", t->name, why).s);
}

/* The rows that it has to lose: those of the start, wherever they have moved. */
static uint64_t own_rows(const struct pfs_table_facts *t, const struct table_history *h)
{
    return t->rows.is_known ? minus(t->rows.n + h->moved_here, h->moved_away) : PFS_LOSS_UNCOUNTED;
}

static bool is_truncated(struct search *s, const struct pfs_table_facts *t,
                         const struct table_history *h)
{
    /* With its old file, any truncation was rolled back. */
    if (!t->has_new_file)
        return false;
    /* A rewrite explains the new file, and no other statement has made one. */
    if (h->is_rewritten && !h->new_file)
        return false;
    /* Without numbers to check it, believe the command. */
    if (has_seen_truncate(h) && (!t->rows_left.is_known || !s->facts->has_exact_counts))
        return true;
    if (t->is_unreadable)
        give_up(s, t, "may have been truncated, and its rows can't be counted");
    /* A truncation leaves only rows that came later, and counts none as deleted. If a table had 30
     * rows and got 90, then 90 are left after a truncation, and 120 after a rewrite. */
    return amount_of(t->rows_left) <= h->inserted && own_rows(t, h) > h->deleted;
}

/* The counters include what a savepoint has undone, and lack what a deferred trigger or a failed
 * routine has done. The rows that are left correct both. For a table that had 30 rows:
 *
 *     inserted   counted as deleted   left   lost
 *     0          30                   30     0      ROLLBACK TO has undone the DELETE
 *     0          0                    22     8      a trigger has deleted them at the commit
 *     100        4                    126    4      only the counter shows these */
static uint64_t deleted_rows(const struct pfs_table_facts *t, const struct table_history *h)
{
    const uint64_t rows = own_rows(t, h);

    if (!t->rows.is_known || !t->rows_left.is_known)
        return pfs_min64(h->deleted, rows);
    const uint64_t at_least = minus(rows, t->rows_left.n);
    const uint64_t at_most = pfs_min64(minus(rows + h->inserted, t->rows_left.n), rows);

    assert(at_least <= at_most);
    return pfs_max64(at_least, pfs_min64(h->deleted, at_most));
}

static const struct pfs_statement_facts *column_dropped_by(const struct table_history *h,
                                                           const struct pfs_column_facts *column)
{
    for (const struct column_drop *drop = h->column_drops; drop; drop = drop->next)
        if (drop->column == column)
            return drop->statement;
    return NULL;
}

/* A partition's values are compared as those of its whole table. */
static const struct pfs_table_facts *compared_as(const struct pfs_table_facts *t)
{
    return pfs_whole_table(t)->is_partitioned && !t->is_attached_later ? pfs_whole_table(t) : t;
}

static bool is_preserved(const struct pfs_table_facts *t, const char *column)
{
    for (const struct pfs_column_facts *c = compared_as(t)->columns; c; c = c->next)
        if (strcmp(c->name, column) == 0)
            return c->is_preserved;
    return false;
}

static void find_in_table(struct search *s, const struct pfs_table_facts *t)
{
    struct table_history *h = history_of(s->out, t);
    const bool has_storage = t->rows.is_known || t->is_cold;

    /* A materialized view can be filled again. */
    if (!has_storage || t->is_materialized)
        return;
    /* Its rows were copied to a table that has taken its place. */
    if (t->is_dropped && compared_as(t)->is_preserved)
        return;
    if (t->is_dropped) {
        add_loss(s, PFS_LOSS_DROP, t, "", own_rows(t, h), h->dropped_by);
        return;
    }
    if (t->rows.is_known && t->is_unreadable)
        give_up(s, t, "can't be counted any more, so it may have lost rows");
    h->is_truncated = is_truncated(s, t, h);
    if (h->is_truncated)
        add_loss(s, PFS_LOSS_TRUNCATE, t, "", own_rows(t, h), h->new_file_by);
    else
        add_loss(s, PFS_LOSS_DELETE, t, "", deleted_rows(t, h), h->deleted_by);
    for (const struct pfs_column_facts *c = t->columns; c; c = c->next)
        if (c->is_dropped && !is_preserved(t, c->name))
            add_loss(s, PFS_LOSS_COLUMN, t, c->name, amount_of(c->values), column_dropped_by(h, c));
}

int pfs_losses_find(const struct pfs_rehearsal_facts *facts, struct pfs_losses *out)
{
    struct search s = {facts, out, &out->first};

    *out = (struct pfs_losses){0};
    for (const struct pfs_table_facts *t = facts->tables; t; t = t->next) {
        struct table_history *h;
        int err = pfs_oid_map_put(&out->histories, t->oid, sizeof(*h), &h);

        if (!err) /* a parent that it got after it was last touched isn't listed */
            err = pfs_oid_map_put(&out->histories, pfs_whole_table(t)->oid, sizeof(*h), &h);
        if (err)
            return err;
    }
    for (const struct pfs_transaction_facts *t = facts->transactions; t; t = t->next)
        add_transaction(out, t);
    for (const struct pfs_table_facts *t = facts->tables; t; t = t->next)
        find_in_table(&s, t);
    add_totals(out);
    return out->pool.has_failed ? pfs_fail(PFS_ENOMEM, "out of memory") : 0;
}

void pfs_losses_release(struct pfs_losses *losses)
{
    pfs_oid_map_release(&losses->histories, free);
    pfs_memory_pool_release(&losses->pool);
}

enum pfs_storage_change pfs_losses_storage_change(const struct pfs_losses *losses,
                                                  const struct pfs_effect *e)
{
    if (e->storage != PFS_STORAGE_REWRITTEN)
        return e->storage;
    const struct table_history *h = history_of(losses, e->table);

    return h->is_truncated && h->new_file == e ? PFS_STORAGE_TRUNCATED : PFS_STORAGE_REWRITTEN;
}
