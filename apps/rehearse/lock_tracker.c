#include "apps/rehearse/lock_tracker.h"

#include <assert.h>
#include <stdlib.h>

#include "base/array.h"
#include "base/bytes.h"

/* One existing table's locks in the current transaction. */
struct pfs_tracked_table {
    struct pfs_lock_spans spans;
    enum pfs_lock_level sampled; /* the strongest in the sample that is being added */
};

void pfs_lock_tracker_begin(struct pfs_lock_tracker *t, struct pfs_statement_facts *statement,
                            bool is_concurrent, uint64_t now_ns)
{
    for (struct pfs_locked_relation *l = t->locked.first; l; l = l->next)
        l->is_new = false;
    t->statement = statement;
    t->is_concurrent = is_concurrent;
    t->sample_ns = now_ns;
    t->gap_ns = 0;
    t->has_released = false;
}

/* Any connection may have added tables to the rehearsal's list. */
static void track_new_tables(struct pfs_lock_tracker *t)
{
    assert(t->n_tables <= t->r->n_tables);
    if (pfs_array_grow(&t->tables, t->n_tables, t->r->n_tables - t->n_tables, sizeof(*t->tables))) {
        t->r->facts.incomplete = "out of memory";
        return;
    }
    while (t->n_tables < t->r->n_tables)
        t->tables[t->n_tables++] = (struct pfs_tracked_table){0};
}

static void replace_relations(struct pfs_lock_tracker *t, const struct pfs_lock_reading *locks,
                              size_t n)
{
    struct pfs_locked_relations now = {0};
    struct pfs_locked_relation **tail = &now.first;

    for (size_t i = 0; i < n; i++) {
        const uint32_t oid = locks[i].oid;
        const unsigned bit = 1U << locks[i].level;
        const struct pfs_locked_relation *before = pfs_oid_map_get(&t->locked.by_oid, oid);
        struct pfs_locked_relation *l = pfs_rehearsal_map_entry(t->r, &now.by_oid, oid, sizeof(*l));

        if (!l)
            break;
        if (l->levels == 0) {
            l->oid = oid;
            *tail = l;
            tail = &l->next;
        }
        l->levels |= bit;
        l->is_new |= !before || before->is_new || !(before->levels & bit);
    }
    pfs_oid_map_release(&t->locked.by_oid, free);
    t->locked = now;
}

/* Count a lock for the existing table whose users it concerns, if there is one. */
static void assign_to_table(struct pfs_lock_tracker *t, const struct pfs_lock_reading *lock)
{
    struct pfs_existing_table *table = pfs_existing_table(t->r, lock->oid);
    enum pfs_lock_level level = lock->level;

    /* It may be an index. CONCURRENTLY locks an old one only when no query uses it any more. */
    if (!table && level == PFS_LEVEL_ACCESS_EXCLUSIVE && !t->is_concurrent) {
        table = pfs_existing_table(t->r, lock->indexed);
        level = PFS_LEVEL_INDEX_EXCLUSIVE;
    }
    if (!table || table->index >= t->n_tables)
        return;
    table->was_written |= level == PFS_LEVEL_ROW_EXCLUSIVE;
    if (!table->is_retired && level > t->tables[table->index].sampled)
        t->tables[table->index].sampled = level;
}

static void set_level(struct pfs_lock_tracker *t, size_t index, enum pfs_lock_level level,
                      uint64_t absent_ns, uint64_t now_ns)
{
    struct pfs_lock_spans *spans = &t->tables[index].spans;

    if (level > spans->held) {
        struct pfs_effect *e = pfs_rehearsal_effect(t->r, t->statement, t->r->tables[index]);

        /* A routine that commits may take a weaker lock after a stronger one. */
        if (e && (level > spans->strongest || e->lock == PFS_LEVEL_NONE)) {
            e->lock = level;
            pfs_effect_note(e, PFS_EFFECT_LOCK);
        }
    }
    t->has_released |= level < spans->held && spans->held >= PFS_LEVEL_SHARE;
    pfs_lock_spans_see(spans, level, absent_ns, now_ns, t->statement->number);
}

void pfs_lock_tracker_sample(struct pfs_lock_tracker *t, const struct pfs_lock_reading *locks,
                             size_t n, uint64_t now_ns)
{
    assert(t->statement && now_ns >= t->sample_ns);
    track_new_tables(t);
    replace_relations(t, locks, n);
    for (size_t i = 0; i < n; i++)
        assign_to_table(t, &locks[i]);
    for (size_t i = 0; i < t->n_tables; i++) {
        set_level(t, i, t->tables[i].sampled, t->sample_ns, now_ns);
        t->tables[i].sampled = PFS_LEVEL_NONE;
    }
    t->gap_ns = pfs_max64(t->gap_ns, now_ns - t->sample_ns);
    t->sample_ns = now_ns;
}

void pfs_lock_tracker_infer(struct pfs_lock_tracker *t, uint64_t connection)
{
    for (size_t i = 0; i < t->n_tables; i++) {
        const struct pfs_existing_table *table = t->r->tables[i];
        const enum pfs_lock_level held = t->tables[i].spans.held;

        if (table->changed_by != connection || table->is_retired)
            continue;
        if (t->tables[i].spans.strongest == PFS_LEVEL_ACCESS_EXCLUSIVE)
            continue;
        set_level(t, i, PFS_LEVEL_ACCESS_EXCLUSIVE, t->sample_ns - t->gap_ns, t->sample_ns);
        set_level(t, i, held, t->sample_ns, t->sample_ns);
    }
}

static struct pfs_lock_facts summarize(const struct pfs_table_facts *table,
                                       const struct pfs_lock_spans *s)
{
    const enum pfs_lock_level blocking = pfs_table_first_blocking(table);

    assert(s->held == PFS_LEVEL_NONE);
    return (struct pfs_lock_facts){.table = table,
                                   .level = s->strongest,
                                   .statement = s->of[pfs_min64(s->strongest, blocking)].statement,
                                   .held_ns = s->of[s->strongest].longest_ns,
                                   .blocks_writes_ns = s->of[blocking].longest_ns,
                                   .blocks_reads_ns = s->of[PFS_LEVEL_INDEX_EXCLUSIVE].longest_ns};
}

struct pfs_lock_facts *pfs_lock_tracker_finish(struct pfs_lock_tracker *t, uint64_t now_ns)
{
    struct pfs_lock_facts *locks = NULL, **tail = &locks;

    pfs_lock_tracker_sample(t, NULL, 0, now_ns);
    for (size_t i = 0; i < t->n_tables; i++) {
        if (t->tables[i].spans.strongest == PFS_LEVEL_NONE)
            continue;
        struct pfs_lock_facts *lock = pfs_rehearsal_alloc(t->r, sizeof(*lock));

        if (lock) {
            pfs_rehearsal_list_table(t->r, t->r->tables[i]);
            *lock = summarize(&t->r->tables[i]->facts, &t->tables[i].spans);
            *tail = lock;
            tail = &lock->next;
        }
        t->tables[i] = (struct pfs_tracked_table){0};
    }
    t->statement = NULL;
    return locks;
}

void pfs_lock_tracker_release(struct pfs_lock_tracker *t)
{
    pfs_oid_map_release(&t->locked.by_oid, free);
    free(t->tables);
}
