/* Judges the statements of the running application that fail after the migration, or store
 * something else. */
#include <inttypes.h>

#include "apps/rehearse/verdict_impl.h"

static bool has_other_cause(const struct pfs_judge *j, const struct pfs_failed_trial *t)
{
    for (const struct pfs_failed_trial *other = j->facts->failed_trials; other; other = other->next)
        if (strcmp(other->object, t->object) == 0 && !other->key &&
            (!other->broken_part || strcmp(other->broken_part, t->broken_part) != 0))
            return true;
    return false;
}

/* A table's own name acknowledges that the old code fails on it. That mustn't hide a failure with
 * another cause, which therefore gets a name such as "orders.new_code". */
static struct pfs_path object_of(const struct pfs_judge *j, const struct pfs_failed_trial *t)
{
    if (t->key)
        return pfs_path("%s.%s", t->object, t->key);
    if (t->broken_part && has_other_cause(j, t))
        return pfs_path("%s.%s", t->object, t->broken_part);
    return pfs_path("%s", t->object);
}

static void judge_failed_trial(struct pfs_judge *j, const struct pfs_failed_trial *t)
{
    const struct pfs_path object = object_of(j, t);
    /* One broken function gives the same error on all tables whose triggers call it. All other
     * failures have the same cause: the old code is still running. */
    const struct pfs_path cause = t->broken_part
                                      ? pfs_path("%s %" PRIu64, t->sqlstate, t->message_hash)
                                      : pfs_path("old %s", t->key ? "keys" : "code");
    struct pfs_finding f = {.kind = PFS_FINDING_APPLICATION,
                            .severity = PFS_SEVERITY_WARNING,
                            .rule = PFS_RULE_BREAKS_APPLICATION,
                            .object = object.s,
                            .table = t->table,
                            .cause = cause.s,
                            .needs_old_code = !t->broken_part,
                            .is_lesser = !t->broken_part};

    /* History doesn't show whether the application says ON CONFLICT, only whether it writes. */
    if (t->key && pfs_table_is_unwritten(t->table))
        f.rule = PFS_RULE_NONE;
    if (t->key)
        f.advice = "If the application names this unique key, drop it only after the deployment.";
    pfs_judge_add(j, f,
                  pfs_path("The running application %s on %s%s. For %s%s, %s now fails: %s",
                           t->key ? "may break" : "breaks", t->object,
                           t->broken_part ? ", and so will the new code" : "",
                           t->role ? "role " : "all roles", t->role ? t->role : "", t->action,
                           pfs_judge_error_text(t->sqlstate, t->message).s));
}

static void judge_changed_write(struct pfs_judge *j, const struct pfs_changed_write *w)
{
    static const char *const results[] = {
        [PFS_WRITE_DISCARDED] = "no row",
        [PFS_WRITE_ALTERED] = "another value than the one given for column ",
        [PFS_WRITE_NULLED] = "NULL instead of a value in column ",
        [PFS_WRITE_FROZEN_TIME] = "the time of the migration in column ",
        [PFS_WRITE_ANOTHER_VALUE] = "another value in column "};
    const bool is_discarded = w->change == PFS_WRITE_DISCARDED;
    const bool is_frozen = w->change == PFS_WRITE_FROZEN_TIME;
    const struct pfs_path object =
        pfs_path("%s.%s", w->table_name, is_discarded ? "rows" : w->column);
    const struct pfs_finding f = {
        .kind = PFS_FINDING_APPLICATION,
        .severity = PFS_SEVERITY_WARNING,
        .rule = w->change == PFS_WRITE_ANOTHER_VALUE ? PFS_RULE_NONE : PFS_RULE_BREAKS_APPLICATION,
        .object = object.s,
        .table = w->table,
        .advice = is_frozen ? "Write the default as now(), without quotes." : NULL,
        .cause = results[w->change],
        .needs_old_code = !is_discarded && !is_frozen};

    pfs_judge_add(j, f,
                  pfs_path("On %s, %s now stores %s%s.", w->table_name, w->action,
                           results[w->change], w->column));
}

/* Only a stopwatch says so, and so this is no hazard. */
static void judge_slowed(struct pfs_judge *j, const struct pfs_table_facts *table)
{
    const struct pfs_finding f = {PFS_FINDING_APPLICATION, PFS_SEVERITY_WARNING, .table = table};

    pfs_judge_add(j, f,
                  pfs_path("On %s, %s now takes more than 5 s. Before the migration it was quick.",
                           table->name, table->slowed_action));
}

/* The weaker locks are those of reads, writes and concurrent index builds. */
static bool is_altered(const struct pfs_judge *j, const struct pfs_table_facts *table)
{
    for (const struct pfs_transaction_facts *t = j->facts->transactions; t; t = t->next)
        for (const struct pfs_statement_facts *s = t->statements; s; s = s->next)
            for (const struct pfs_effect *e = s->effects; e; e = e->next)
                if (pfs_whole_table(e->table) == table && e->lock >= PFS_LEVEL_SHARE)
                    return true;
    return false;
}

/* A table that can never be read mustn't stop every migration, so only an altered one counts. */
static void judge_untried(struct pfs_judge *j, const struct pfs_table_facts *table)
{
    const struct pfs_finding f = {.kind = PFS_FINDING_APPLICATION,
                                  .rule = PFS_RULE_BREAKS_APPLICATION,
                                  .table = table,
                                  .needs_old_code = true,
                                  .is_lesser = true};

    if (is_altered(j, table))
        pfs_judge_add_hazard(
            j, f,
            pfs_path(
                "The running application may break on %s. Not all of its writes were tried: %s.",
                table->name, table->untried));
}

static void judge_publication(struct pfs_judge *j, const struct pfs_table_facts *table)
{
    const struct pfs_path object = pfs_judge_part_name(table, table->published_column);
    const struct pfs_finding f = {.kind = PFS_FINDING_APPLICATION,
                                  .rule = PFS_RULE_BREAKS_APPLICATION,
                                  .object = object.s,
                                  .table = pfs_whole_table(table)};

    pfs_judge_add_hazard(j, f,
                         pfs_path("Publication %s sends the new column %s of %s. Replication stops "
                                  "at each subscriber that doesn't have it first.",
                                  table->publication, table->published_column, f.table->name));
}

void pfs_judge_application(struct pfs_judge *j)
{
    for (const struct pfs_failed_trial *t = j->facts->failed_trials; t; t = t->next)
        judge_failed_trial(j, t);
    for (const struct pfs_changed_write *w = j->facts->changed_writes; w; w = w->next)
        judge_changed_write(j, w);
    for (const struct pfs_table_facts *table = j->facts->tables; table; table = table->next) {
        if (table->publication)
            judge_publication(j, table);
        if (table->has_untried_rows)
            judge_untried(j, table);
        if (table->slowed_action)
            judge_slowed(j, table);
    }
}
