/* Runs the trials of one table (trials.h), and decides which of their failures count. */
#include <stdlib.h>

#include "apps/rehearse/trials.h"
#include "base/embed.h"

#define QUICK_MS 250 /* a statement that takes less on the baseline was quick there */

#define CHECK_VIOLATION        "23514"
#define FOREIGN_KEY_VIOLATION  "23503"
#define INSUFFICIENT_PRIVILEGE "42501"
#define NO_SUCH_KEY            "42P10" /* for ON CONFLICT */
#define NO_DATA_FOUND          "P0002" /* an insertion has stored no row */
#define RAISE_EXCEPTION        "P0001"

PFS_EMBED(make_new_statements, "apps/rehearse/new_code_statements.sql");

/* The answer of trial_statements.sql. */
enum { ROLE, STEP, ACTION, STATEMENT, KEY, STORED_COLUMNS };

struct table_trials {
    struct pfs_trials *t;
    struct pfs_existing_table *table;
    const json_t *statements;
    const char *slow_step; /* further statements of this step are skipped; or "" */
    bool has_old_code_failed;
    struct pfs_name_map unsteady_columns; /* for pfs_compare_stored_values() */
};

/* --- the old code's statements ---------------------------------------------------------------- */

static const char *field(const struct table_trials *tt, size_t i, int column)
{
    return pfs_pg_kept(tt->statements, i, (size_t)column);
}

/* Whether the key is a finding already, or was reported for another role. */
static bool is_known_key(const struct table_trials *tt, const char *key)
{
    const struct pfs_rehearsal_facts *facts = &tt->t->r->facts;

    for (const struct pfs_missing_object *o = facts->missing_objects; o; o = o->next)
        if (o->table == &tt->table->facts && strcmp(o->name, key) == 0)
            return true;
    for (const struct pfs_failed_trial *f = facts->failed_trials; f; f = f->next)
        if (f->table == &tt->table->facts && f->key && strcmp(f->key, key) == 0)
            return true;
    return false;
}

/* Statement i has failed on the migrated copy. That counts unless it fails on the baseline, too. If
 * it merely runs out of time there, it still counts, so that a stall can't hide a failure. */
static int check_failure(struct table_trials *tt, const struct pfs_trial_role *role, size_t i,
                         const struct pfs_trial_result *after)
{
    const char *key = *field(tt, i, KEY) ? field(tt, i, KEY) : NULL;
    const bool lacks_privilege = strcmp(after->sqlstate, INSUFFICIENT_PRIVILEGE) == 0;
    struct pfs_trial_result before;

    if (key ? strcmp(after->sqlstate, NO_SUCH_KEY) != 0 || is_known_key(tt, key)
            : pfs_trials_has_failure(tt->t, tt->table, after->sqlstate))
        return 0;
    const int err = pfs_trial_run(role->sql[PFS_BASELINE], field(tt, i, STATEMENT),
                                  PFS_TRIAL_LIMIT_MS, &before, NULL);

    if (err || pfs_trial_has_failed(&before))
        return err;
    pfs_trials_record(
        tt->t, tt->table,
        (struct pfs_failed_trial){.role = role->name,
                                  .action = field(tt, i, ACTION),
                                  .sqlstate = after->sqlstate,
                                  .message = after->message.s,
                                  .key = key,
                                  .broken_part = lacks_privilege ? "privileges" : NULL});
    tt->has_old_code_failed |= !key;
    return 0;
}

static void note_timeout(const struct table_trials *tt)
{
    if (!tt->table->facts.untried)
        pfs_trials_note_untried(tt->t, tt->table, "one took more than 5 s");
}

static void give_up_step(struct table_trials *tt, size_t i)
{
    tt->slow_step = field(tt, i, STEP);
    note_timeout(tt);
}

/* Statement i has run out of time on the migrated copy. That says something only if it is quick on
 * the baseline. Then it is tried once more, since the machine may have stalled. */
static int retry_slow(struct table_trials *tt, const struct pfs_trial_role *role, size_t i,
                      struct pfs_trial_result *after)
{
    const char *statement = field(tt, i, STATEMENT);
    struct pfs_trial_result before;
    int err = pfs_trial_run(role->sql[PFS_BASELINE], statement, QUICK_MS, &before, NULL);

    if (err || *before.sqlstate)
        return err;
    err = pfs_trial_run(role->sql[PFS_MIGRATED], statement, PFS_TRIAL_LIMIT_MS, after, NULL);
    if (!err && pfs_trial_timed_out(after))
        tt->table->facts.slowed_action = pfs_rehearsal_text(tt->t->r, field(tt, i, ACTION));
    return err;
}

static int try_statement(struct table_trials *tt, const struct pfs_trial_role *role, size_t i)
{
    struct pfs_trial_result after;
    int err = pfs_trial_run(role->sql[PFS_MIGRATED], field(tt, i, STATEMENT), PFS_TRIAL_LIMIT_MS,
                            &after, NULL);

    if (!err && pfs_trial_timed_out(&after))
        err = retry_slow(tt, role, i, &after);
    if (!err && pfs_trial_timed_out(&after))
        give_up_step(tt, i);
    return !err && pfs_trial_has_failed(&after) ? check_failure(tt, role, i, &after) : err;
}

static int try_storing(struct table_trials *tt, const struct pfs_trial_role *role, size_t i)
{
    const struct pfs_storing_trial trial = {role, field(tt, i, ACTION), field(tt, i, STATEMENT),
                                            field(tt, i, STORED_COLUMNS)};
    bool is_slow;
    const int err =
        pfs_compare_stored_values(tt->t, tt->table, &trial, &tt->unsteady_columns, &is_slow);

    if (is_slow)
        give_up_step(tt, i);
    return err;
}

static int try_statements(struct table_trials *tt)
{
    int err = 0;

    for (size_t i = 0; !err && i < json_array_size(tt->statements); i++) {
        const size_t number = strtoul(field(tt, i, ROLE), NULL, 10);

        if (number >= tt->t->n_roles)
            return pfs_fail(PFS_EIO, "the server names a role that we haven't asked about");
        if (strcmp(field(tt, i, STEP), tt->slow_step) == 0)
            continue;
        if (*field(tt, i, STORED_COLUMNS))
            err = try_storing(tt, &tt->t->roles[number], i);
        else
            err = try_statement(tt, &tt->t->roles[number], i);
        if (!err)
            err = pfs_comparison_check_canceled(tt->t->c);
    }
    return err;
}

/* --- the new code's statements ---------------------------------------------------------------- */

static bool discards_rows(const struct table_trials *tt)
{
    for (const struct pfs_changed_write *w = tt->t->r->facts.changed_writes; w; w = w->next)
        if (w->table == &tt->table->facts && w->change == PFS_WRITE_DISCARDED)
            return true;
    return false;
}

/* The new code is written for a constraint or a trigger that refuses a row on purpose. And the old
 * code's statements may have found the same fault, with another message. */
static bool is_new_fault(const struct table_trials *tt, const struct pfs_trial_result *result)
{
    if (!pfs_trial_has_failed(result) ||
        strstr(CHECK_VIOLATION " " FOREIGN_KEY_VIOLATION " " RAISE_EXCEPTION, result->sqlstate))
        return false;
    if (strcmp(result->sqlstate, NO_DATA_FOUND) == 0)
        return !discards_rows(tt);
    return strcmp(result->sqlstate, INSUFFICIENT_PRIVILEGE) != 0 ||
           !pfs_trials_has_failure(tt->t, tt->table, result->sqlstate);
}

/* Try statement i of the new code. `statements` has the rows of new_code_statements.sql for each
 * side. */
static int try_new_statement(const struct table_trials *tt, const struct pfs_trial_role *role,
                             json_t *const *statements, size_t i)
{
    enum { NEW_ACTION, NEW_STATEMENT, WRITES };
    const json_t *migrated = statements[PFS_MIGRATED], *baseline = statements[PFS_BASELINE];
    struct pfs_trial_result before, after;
    int err;

    if (i >= json_array_size(baseline) ||
        (*tt->slow_step && *pfs_pg_kept(migrated, i, WRITES) == 't'))
        return 0;
    err = pfs_trial_run(role->sql[PFS_MIGRATED], pfs_pg_kept(migrated, i, NEW_STATEMENT),
                        PFS_TRIAL_LIMIT_MS, &after, NULL);
    if (!err && pfs_trial_timed_out(&after))
        note_timeout(tt);
    if (err || !is_new_fault(tt, &after))
        return err;
    err = pfs_trial_run(role->sql[PFS_BASELINE], pfs_pg_kept(baseline, i, NEW_STATEMENT),
                        PFS_TRIAL_LIMIT_MS, &before, NULL);
    if (!err && !pfs_trial_has_failed(&before))
        pfs_trials_record(tt->t, tt->table,
                          (struct pfs_failed_trial){.role = role->name,
                                                    .action = pfs_pg_kept(migrated, i, NEW_ACTION),
                                                    .sqlstate = after.sqlstate,
                                                    .message = after.message.s,
                                                    .broken_part = "new_code"});
    return err;
}

/* The old code may fail before it reaches a trigger that the migration has broken, as when a column
 * is renamed. Statements that fit each side's own schema show what the new code will meet. They
 * also reach the triggers that wait for a value to change. */
static int try_new_code(const struct table_trials *tt, const char *const *oids)
{
    json_t *statements[PFS_COMPARED_SIDES] = {NULL};
    int err = 0;

    for (int side = 0; !err && side < PFS_COMPARED_SIDES; side++) {
        err = pfs_pg_sql_run(tt->t->c->sql[side], make_new_statements, 1, &oids[side]);
        statements[side] = err ? NULL : pfs_pg_sql_keep(tt->t->c->sql[side]);
    }
    for (unsigned role = 0; role < tt->t->n_roles; role++)
        for (size_t i = 0; !err && i < json_array_size(statements[PFS_MIGRATED]); i++)
            err = try_new_statement(tt, &tt->t->roles[role], statements, i);
    json_decref(statements[PFS_BASELINE]);
    json_decref(statements[PFS_MIGRATED]);
    return err;
}

/* --- both ------------------------------------------------------------------------------------- */

int pfs_try_table(struct pfs_trials *t, struct pfs_existing_table *table, const json_t *statements,
                  const char *const *oids, bool has_triggers)
{
    struct table_trials tt = {.t = t, .table = table, .statements = statements, .slow_step = ""};
    int err = try_statements(&tt);

    if (!err && oids && (tt.has_old_code_failed || has_triggers))
        err = try_new_code(&tt, oids);
    pfs_name_map_release(&tt.unsteady_columns);
    return err;
}
