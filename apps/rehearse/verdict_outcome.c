/* Judges what a migration leaves: lost and changed data, and missing parts of the schema. */
#include <assert.h>
#include <inttypes.h>

#include "apps/rehearse/statement_text.h"
#include "apps/rehearse/verdict_impl.h"
#include "base/bytes.h"

struct pfs_path pfs_judge_part_name(const struct pfs_table_facts *table, const char *part)
{
    return pfs_path("%s%s%s", pfs_whole_table(table)->known_as, *part ? "." : "", part);
}

/* --- destroyed data --------------------------------------------------------------------------- */

static struct pfs_path describe_loss(const struct pfs_loss *loss)
{
    const struct pfs_path count = pfs_path("%" PRIu64, loss->count);
    const char *number = loss->count == PFS_LOSS_UNCOUNTED ? "an unknown number of" : count.s;
    const char *plural = loss->count == 1 ? "" : "s";
    const char *verb = loss->kind == PFS_LOSS_DROP ? "dropped" : "truncated";
    const char *table = loss->table->name;

    if (loss->kind == PFS_LOSS_COLUMN)
        return pfs_path("Column %s of %s is dropped, with %s value%s.", loss->column, table, number,
                        plural);
    if (loss->kind == PFS_LOSS_DELETE)
        return pfs_path("%s loses %s row%s by deletion.", table, number, plural);
    if (loss->n_tables > 1 && !loss->table->is_dropped)
        return pfs_path("%" PRIu64 " partitions of %s are %s, with %s rows.", loss->n_tables, table,
                        verb, number);
    return pfs_path("%s is %s, with %s row%s.", table, verb, number, plural);
}

static void judge_loss(struct pfs_judge *j, const struct pfs_loss *loss)
{
    const bool is_exceeded = loss->total > j->limits->destroyed;
    const struct pfs_path object = pfs_judge_part_name(loss->whole, loss->column);
    const struct pfs_finding f = {
        .kind = PFS_FINDING_DESTROYED,
        .rule = PFS_RULE_DATA_LOSS,
        .object = object.s,
        .severity = is_exceeded ? PFS_SEVERITY_ERROR : PFS_SEVERITY_WARNING,
        .amount = loss->count,
        .table = loss->table,
        .statement = loss->statement,
        .is_within_limit = !is_exceeded && j->limits->destroyed != PFS_NO_LIMIT};

    assert(loss->count > 0 && loss->total >= loss->count);
    pfs_judge_add(j, f, describe_loss(loss));
}

static bool may_destroy(const struct pfs_statement_facts *s, const struct pfs_effect *e)
{
    if (e->storage != PFS_STORAGE_KEPT || e->dropped_columns)
        return true;
    return !pfs_statement_has(s->sql, "insert") &&
           (e->lock == PFS_LEVEL_ROW_EXCLUSIVE || pfs_statement_has(s->sql, "delete") ||
            pfs_statement_has(s->sql, "update"));
}

/* Recovery empties unlogged tables, so a copy of a running server lacks their rows. */
static void judge_unlogged(struct pfs_judge *j, const struct pfs_statement_facts *s)
{
    for (const struct pfs_effect *e = s->effects; e; e = e->next) {
        const struct pfs_finding f = {.kind = PFS_FINDING_DESTROYED,
                                      .rule = PFS_RULE_DATA_LOSS,
                                      .table = e->table,
                                      .statement = s};

        if (e->table && e->table->is_unlogged && e->table->rows.n == 0 && may_destroy(s, e))
            pfs_judge_add_hazard(
                j, f,
                pfs_path("%s may lose data. It is unlogged, so the copy doesn't have its rows.",
                         e->table->name));
    }
}

/* --- overwritten values ----------------------------------------------------------------------- */

static uint64_t lost_rows(const struct pfs_judge *j, const struct pfs_table_facts *table)
{
    for (const struct pfs_loss *loss = j->report->losses.first; loss; loss = loss->next)
        if (loss->whole == pfs_whole_table(table) && loss->kind != PFS_LOSS_COLUMN)
            return loss->total;
    return 0;
}

/* The last that has updated or rewritten the table. One that names the column is preferred. */
static const struct pfs_statement_facts *find_overwriter(const struct pfs_judge *j,
                                                         const struct pfs_overwrite *o)
{
    const struct pfs_statement_facts *any = NULL, *naming = NULL;

    for (const struct pfs_transaction_facts *t = j->facts->transactions; t; t = t->next) {
        if (t->outcome != PFS_TRANSACTION_COMMITTED)
            continue;
        for (const struct pfs_statement_facts *s = t->statements; s; s = s->next) {
            for (const struct pfs_effect *e = s->effects; e; e = e->next) {
                if (pfs_whole_table(e->table) != pfs_whole_table(o->table))
                    continue;
                if (e->counts[PFS_EFFECT_UPDATED] > 0 || e->storage == PFS_STORAGE_REWRITTEN)
                    any = s;
            }
            if (any == s && o->column && strcasestr(s->sql, o->column))
                naming = s;
        }
    }
    return naming ? naming : any;
}

static void judge_overwrite(struct pfs_judge *j, const struct pfs_overwrite *o)
{
    const struct pfs_path object = pfs_judge_part_name(o->table, o->unknown ? "" : o->column);
    struct pfs_finding f = {.kind = PFS_FINDING_OVERWRITTEN,
                            .rule = PFS_RULE_OVERWRITTEN,
                            .object = object.s,
                            .table = o->table,
                            .statement = find_overwriter(j, o)};

    if (o->unknown) {
        pfs_judge_add_hazard(
            j, f,
            pfs_path("Values of %s may be overwritten. It wasn't compared, since %s.",
                     o->table->name, o->unknown));
        return;
    }
    /* The values of lost rows have their own finding. */
    f.amount = o->changed + o->unmatched - pfs_min64(o->unmatched, lost_rows(j, o->table));
    if (f.amount == 0 && f.statement && !o->has_key)
        pfs_judge_add_hazard(
            j, f,
            pfs_path("Values of column %s of %s may be overwritten. Without a primary "
                     "key, they can't be told from those of deleted rows.",
                     o->column, o->table->name));
    if (f.amount == 0)
        return;
    pfs_judge_add_hazard(
        j, f,
        pfs_path("Column %s of %s has %" PRIu64 " value%s overwritten%s%s%s.", o->column,
                 o->table->name, f.amount, f.amount == 1 ? "" : "s",
                 o->nulled ? pfs_path(" (%" PRIu64 " with NULL)", o->nulled).s : "",
                 *o->type_change ? " or rounded, as its type changes " : "", o->type_change));
}

/* --- the schema ------------------------------------------------------------------------------- */

static struct pfs_path advise_analyze(const struct pfs_table_facts *table)
{
    return pfs_path("After the commit, run ANALYZE %s.", pfs_whole_table(table)->name);
}

/* The planner may choose badly for a long time, since only changed rows wake autovacuum. It has
 * most to lose where it could use an index. */
static void judge_missing_statistics(struct pfs_judge *j, struct pfs_finding f,
                                     const struct pfs_missing_object *o)
{
    const struct pfs_path advice = advise_analyze(f.table);
    const struct pfs_path cause = pfs_path("statistics of %s", pfs_whole_table(f.table)->name);

    f.table = pfs_whole_table(f.table);
    f.advice = advice.s;
    f.cause = cause.s;
    f.needs_large_table = f.is_lesser = true;
    f.severity = PFS_SEVERITY_WARNING;
    if (!o->is_indexed)
        f.rule = PFS_RULE_NONE;
    pfs_judge_add(
        j, f,
        pfs_path("The planner's statistics of column %s of %s are gone.", o->name, f.table->name));
}

/* The first statement that has dropped the table, or else the last that has locked it exclusively,
 * which every way of removing a part of it does; or NULL. */
static const struct pfs_statement_facts *find_remover(const struct pfs_judge *j,
                                                      const struct pfs_table_facts *table)
{
    const struct pfs_statement_facts *locker = NULL;

    for (const struct pfs_transaction_facts *t = j->facts->transactions; t && table; t = t->next) {
        for (const struct pfs_statement_facts *s = t->statements; s; s = s->next) {
            const struct pfs_effect *e = pfs_effect_on(s, table);

            if (e->storage == PFS_STORAGE_DROPPED)
                return s;
            if (e->lock == PFS_LEVEL_ACCESS_EXCLUSIVE)
                locker = s;
        }
    }
    return locker;
}

static void judge_missing_object(struct pfs_judge *j, const struct pfs_missing_object *o)
{
    struct pfs_finding f = {
        .kind = PFS_FINDING_DISAPPEARED, .rule = PFS_RULE_DISAPPEARED, .table = o->table};
    struct pfs_path object = pfs_path("%s", o->name),
                    what = pfs_path("The %s %s", o->kind, o->name);

    if (o->table && strcmp(o->kind, "statistics") == 0) {
        judge_missing_statistics(j, f, o);
        return;
    }
    if (o->table && strcmp(o->kind, "relation") != 0) {
        object = pfs_judge_part_name(o->table, o->name);
        what = pfs_path("%s on %s", what.s, o->table->name);
    }
    /* Each kind has its own group, so that a lost index isn't one name among those of 30 views. */
    const struct pfs_statement_facts *remover = find_remover(j, o->table);
    const struct pfs_path cause = pfs_path("%s %" PRIu64, o->kind, remover ? remover->number : 0);

    f.object = object.s;
    f.cause = cause.s;
    f.is_lesser = !o->table || strcmp(o->kind, "relation") == 0; /* queries fail at once */
    pfs_judge_add_hazard(j, f,
                         pfs_path("%s is gone, though no statement drops it by name.", what.s));
}

static void judge_index_gap(struct pfs_judge *j, const struct pfs_index_gap *gap)
{
    const struct pfs_path object = pfs_judge_part_name(gap->table, gap->index);
    const struct pfs_path analyze = advise_analyze(gap->table);
    struct pfs_finding f = {.kind = PFS_FINDING_INDEX,
                            .severity = PFS_SEVERITY_WARNING,
                            .rule = PFS_RULE_MISSING_INDEX,
                            .object = object.s,
                            .table = gap->table};
    struct pfs_path what = {"is invalid at the end, so no query can use it."};

    if (gap->kind == PFS_INDEX_LAST_DROPPED) {
        f.needs_large_table = true;
        what = pfs_path("is dropped, and no other begins with %s and covers its rows. Whether "
                        "production's queries need "
                        "it isn't known here: see its idx_scan in pg_stat_user_indexes.",
                        gap->first_key);
    } else if (gap->kind == PFS_INDEX_UNANALYZED) {
        /* No query of the running application uses the column, so this is no hazard yet. */
        what = pfs_path("may be passed over, since the new column %s has no statistics.",
                        gap->first_key);
        f.rule = PFS_RULE_NONE;
        f.advice = analyze.s;
    }
    pfs_judge_add(j, f, pfs_path("The index %s on %s %s", gap->index, gap->table->name, what.s));
}

/* Whether production deletes such rows isn't known, so this is no hazard. */
static void judge_unindexed_key(struct pfs_judge *j, const struct pfs_index_gap *gap)
{
    const struct pfs_path object = pfs_judge_part_name(gap->table, gap->index);
    const struct pfs_path advice =
        pfs_path("First create an index on %s (%s).", gap->table->name, gap->first_key);
    const struct pfs_finding f = {PFS_FINDING_INDEX, PFS_SEVERITY_WARNING, .object = object.s,
                                  .table = gap->table, .advice = advice.s};

    if (!pfs_policy_lists(j->limits->policy.small_tables, gap->table))
        pfs_judge_add(j, f,
                      pfs_path("No index supports the new foreign key %s, so each row that is "
                               "deleted from %s makes Postgres scan %s.",
                               gap->index, gap->referenced, gap->table->name));
}

/* --- the whole -------------------------------------------------------------------------------- */

void pfs_judge_outcome(struct pfs_judge *j)
{
    const struct pfs_rehearsal_facts *facts = j->facts;

    for (const struct pfs_loss *loss = j->report->losses.first; loss; loss = loss->next)
        judge_loss(j, loss);
    for (const struct pfs_transaction_facts *t = facts->transactions; t; t = t->next)
        for (const struct pfs_statement_facts *s = t->statements; s; s = s->next)
            judge_unlogged(j, s);
    for (const struct pfs_overwrite *o = facts->overwrites; o; o = o->next)
        judge_overwrite(j, o);
    for (const struct pfs_missing_object *o = facts->missing_objects; o; o = o->next)
        judge_missing_object(j, o);
    for (const struct pfs_index_gap *gap = facts->index_gaps; gap; gap = gap->next) {
        if (gap->kind == PFS_INDEX_FOREIGN_KEY)
            judge_unindexed_key(j, gap);
        else
            judge_index_gap(j, gap);
    }
}
