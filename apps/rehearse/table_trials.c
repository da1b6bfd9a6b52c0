/* Runs the trials of one table (trials.h), and decides which of their failures count. */
#include <stdlib.h>

#include "apps/rehearse/trials.h"
#include "base/embed.h"

#define QUICK_MS 250 /* a statement that takes less on the baseline was quick there */

#define CHECK_VIOLATION        "23514"
#define INSUFFICIENT_PRIVILEGE "42501"
#define NO_SUCH_KEY            "42P10" /* for ON CONFLICT */
#define RAISE_EXCEPTION        "P0001"

PFS_EMBED(make_new_statements, "apps/rehearse/new_code_statements.sql");

/* The answer of trial_statements.sql. */
enum { ROLE, STEP, ACTION, STATEMENT, KEY, STORED_COLUMNS };

struct table_trials {
    struct pfs_trials *t;
    struct pfs_existing_table *table;
    const json_t *statements;
    const char *slow_step; /* further statements of this step are skipped; or "" */
    const struct pfs_trial_role *failed_role; /* for which the old code fails; or NULL */
    struct pfs_name_map unsteady_columns;     /* for pfs_compare_stored_values() */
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
    if (!key && !tt->failed_role)
        tt->failed_role = role;
    return 0;
}

static void give_up_step(struct table_trials *tt, size_t i)
{
    tt->slow_step = field(tt, i, STEP);
    if (!tt->table->facts.untried)
        pfs_trials_note_untried(tt->t, tt->table, "one took more than 5 s");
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

/* The new code is written for a constraint or a trigger that refuses a row on purpose. A missing
 * privilege shows in the old code's statements. */
static bool is_accident(const struct pfs_trial_result *result)
{
    return pfs_trial_has_failed(result) && strcmp(result->sqlstate, CHECK_VIOLATION) != 0 &&
           strcmp(result->sqlstate, RAISE_EXCEPTION) != 0 &&
           strcmp(result->sqlstate, INSUFFICIENT_PRIVILEGE) != 0;
}

/* statements: those of new_code_statements.sql, for each side. */
static int try_new_statement(const struct table_trials *tt, json_t *const *statements, size_t i)
{
    enum { NEW_ACTION, NEW_STATEMENT };
    const struct pfs_trial_role *role = tt->failed_role;
    struct pfs_trial_result before, after;
    int err = pfs_trial_run(role->sql[PFS_MIGRATED],
                            pfs_pg_kept(statements[PFS_MIGRATED], i, NEW_STATEMENT),
                            PFS_TRIAL_LIMIT_MS, &after, NULL);

    if (err || !is_accident(&after))
        return err;
    err = pfs_trial_run(role->sql[PFS_BASELINE],
                        pfs_pg_kept(statements[PFS_BASELINE], i, NEW_STATEMENT), PFS_TRIAL_LIMIT_MS,
                        &before, NULL);
    if (!err && !pfs_trial_has_failed(&before))
        pfs_trials_record(tt->t, tt->table,
                          (struct pfs_failed_trial){
                              .role = role->name,
                              .action = pfs_pg_kept(statements[PFS_MIGRATED], i, NEW_ACTION),
                              .sqlstate = after.sqlstate,
                              .message = after.message.s,
                              .broken_part = "new_code"});
    return err;
}

/* The old code may fail before it reaches a trigger that the migration has broken, as when a column
 * is renamed. Statements that fit each side's own schema show what the new code will meet. */
static int try_new_code(const struct table_trials *tt, const char *const *oids)
{
    json_t *statements[PFS_COMPARED_SIDES] = {NULL};
    int err = 0;

    for (int side = 0; !err && side < PFS_COMPARED_SIDES; side++) {
        err = pfs_pg_sql_run(tt->t->c->sql[side], make_new_statements, 1, &oids[side]);
        statements[side] = err ? NULL : pfs_pg_sql_keep(tt->t->c->sql[side]);
    }
    for (size_t i = 0; !err && i < json_array_size(statements[PFS_BASELINE]) &&
                       i < json_array_size(statements[PFS_MIGRATED]);
         i++)
        err = try_new_statement(tt, statements, i);
    json_decref(statements[PFS_BASELINE]);
    json_decref(statements[PFS_MIGRATED]);
    return err;
}

/* --- both ------------------------------------------------------------------------------------- */

int pfs_try_table(struct pfs_trials *t, struct pfs_existing_table *table, const json_t *statements,
                  const char *const *oids)
{
    struct table_trials tt = {.t = t, .table = table, .statements = statements, .slow_step = ""};
    int err = try_statements(&tt);

    if (!err && tt.failed_role && oids)
        err = try_new_code(&tt, oids);
    pfs_name_map_release(&tt.unsteady_columns);
    return err;
}
