/* Lets Postgres resolve calls of the database's functions, and check the bodies of those in SQL. */
#include <stdlib.h>

#include "apps/rehearse/trials.h"
#include "base/embed.h"

PFS_EMBED(make_statements, "apps/rehearse/function_trials.sql");

#define AMBIGUOUS_FUNCTION "42725"

enum { NAME, ACTION, BREAKS_NEW_CODE, STATEMENT };

/* If this is the same on both copies, so is the function that each call finds. */
static const char hash_signatures[] =
    "select sum(hashtext(concat_ws(' ', oid, proname, pronamespace, pronargdefaults))) "
    "from pg_proc where oid >= 16384";

static int have_signatures_changed(const struct pfs_trials *t, bool *have_changed)
{
    char hashes[PFS_COMPARED_SIDES][32] = {""};
    int err = 0;

    for (int side = 0; !err && side < PFS_COMPARED_SIDES; side++)
        err = pfs_pg_sql(t->c->sql[side], hash_signatures, NULL, hashes[side], sizeof(*hashes));
    *have_changed = strcmp(hashes[PFS_BASELINE], hashes[PFS_MIGRATED]) != 0;
    return err;
}

/* A function that has become ambiguous can't be called by any code. */
static const char *broken_part(const json_t *rows, size_t i, const struct pfs_trial_result *result)
{
    if (*pfs_pg_kept(rows, i, BREAKS_NEW_CODE) == 't')
        return "body";
    return strcmp(result->sqlstate, AMBIGUOUS_FUNCTION) == 0 ? "overloads" : NULL;
}

/* The other ways to call a function fail for the same reason as the first. */
static bool is_known(const struct pfs_trials *t, const char *name, const char *sqlstate)
{
    for (const struct pfs_failed_trial *f = t->r->facts.failed_trials; f; f = f->next)
        if (!f->table && strcmp(f->object, name) == 0 && strcmp(f->sqlstate, sqlstate) == 0)
            return true;
    return false;
}

static int try_function(struct pfs_trials *t, const json_t *rows, size_t i)
{
    const struct pfs_trial_role *role = &t->roles[t->n_roles - 1];
    const char *name = pfs_pg_kept(rows, i, NAME), *statement = pfs_pg_kept(rows, i, STATEMENT);
    struct pfs_trial_result before, after;
    int err = pfs_trial_run(role->sql[PFS_MIGRATED], statement, 0, &after, NULL);

    if (err || !pfs_trial_has_failed(&after) || is_known(t, name, after.sqlstate))
        return err;
    err = pfs_trial_run(role->sql[PFS_BASELINE], statement, 0, &before, NULL);
    if (!err && !pfs_trial_has_failed(&before))
        pfs_trials_record(t, NULL,
                          (struct pfs_failed_trial){.object = name,
                                                    .role = role->name,
                                                    .action = pfs_pg_kept(rows, i, ACTION),
                                                    .sqlstate = after.sqlstate,
                                                    .message = after.message.s,
                                                    .broken_part = broken_part(rows, i, &after)});
    return err;
}

int pfs_try_functions(struct pfs_trials *t)
{
    struct pfs_pg_session *s = t->c->sql[PFS_BASELINE];
    bool tries_calls;
    json_t *rows;
    int err = have_signatures_changed(t, &tries_calls);

    if (!err)
        err = pfs_pg_sql_run(s, make_statements, 1, PFS_ARGS(tries_calls ? "true" : "false"));
    if (err || t->n_roles == 0)
        return err;
    rows = pfs_pg_sql_keep(s);
    for (size_t i = 0; !err && i < json_array_size(rows); i++) {
        err = try_function(t, rows, i);
        if (!err)
            err = pfs_comparison_check_canceled(t->c);
    }
    json_decref(rows);
    return err;
}
