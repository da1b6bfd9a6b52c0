/* A *trial* runs a statement of the application on the migrated copy and on the baseline (the
 * unmigrated copy), in transactions that are rolled back. Only a difference between the two counts,
 * so a badly generated statement causes no finding. Threads: the comparison's. */
#ifndef PFS_APPS_REHEARSE_TRIALS_H
#define PFS_APPS_REHEARSE_TRIALS_H

#include "apps/rehearse/comparison.h"

#define PFS_TRIAL_ROLES_MAX 5    /* four roles of the application, and the migration's */
#define PFS_TRIAL_LIMIT_MS  5000 /* for one statement */

struct pfs_trial_role {
    const char *name;
    uint32_t oid;
    struct pfs_pg_session *sql[PFS_COMPARED_SIDES];
};

struct pfs_trials {
    const struct pfs_comparison *c;
    struct pfs_rehearsal *r;
    /* The application's roles, and then the migration's. */
    struct pfs_trial_role roles[PFS_TRIAL_ROLES_MAX];
    unsigned n_roles;
    struct pfs_pg_session *reader; /* of the baseline's rows */
};

struct pfs_trial_result {
    char sqlstate[6]; /* "": it has succeeded */
    struct pfs_path message;
};

/* --- trial_sessions.c ------------------------------------------------------------------------- */

/* Log in as each role on both copies. The caller closes the sessions, also after an error. */
int pfs_trials_open(struct pfs_trials *t) PFS_MUST_USE;
void pfs_trials_close(struct pfs_trials *t);

/* Run a statement, check deferred constraints as a commit would, and roll back. A limit of 0 means
 * none. Unless `stored` is NULL, *stored is the JSON that the statement has left in the setting
 * pagefs.stored, or NULL; the caller releases it.
 * Errors: the session is lost. */
int pfs_trial_run(struct pfs_pg_session *s, const char *statement, unsigned limit_ms,
                  struct pfs_trial_result *out, json_t **stored) PFS_MUST_USE;
/* Whether the statement has run out of time, or has failed in another way. */
bool pfs_trial_timed_out(const struct pfs_trial_result *result);
bool pfs_trial_has_failed(const struct pfs_trial_result *result);

/* Add a failure to the facts, with copies of its texts, unless they have the same error for the
 * same object. In that case, only `broken_part` is taken over. table may be NULL. */
void pfs_trials_record(struct pfs_trials *t, struct pfs_existing_table *table,
                       struct pfs_failed_trial f);
/* Whether a failure with this SQLSTATE is recorded for the table. */
bool pfs_trials_has_failure(const struct pfs_trials *t, const struct pfs_existing_table *table,
                            const char *sqlstate);
/* Record why not all of a table's statements were tried. `why` must live as long as the facts. */
void pfs_trials_note_untried(struct pfs_trials *t, struct pfs_existing_table *table,
                             const char *why);

/* --- table_trials.c --------------------------------------------------------------------------- */

/* Try the old code's statements, which are rows of trial_statements.sql. If one fails, or the table
 * has triggers, try the new code's as well, unless `oids` is NULL. oids: the table's, for each
 * side. */
int pfs_try_table(struct pfs_trials *t, struct pfs_existing_table *table, const json_t *statements,
                  const char *const *oids, bool has_triggers) PFS_MUST_USE;

/* --- stored_values.c -------------------------------------------------------------------------- */

struct pfs_storing_trial {
    const struct pfs_trial_role *role;
    const char *action, *statement;
    const char *columns; /* JSON: each compared column's name, and whether the write gives it */
};

/* Record where a write stores other values after the migration. unsteady: the table's columns whose
 * values are known to differ from run to run, which this adds to. *is_slow: it ran out of time. */
int pfs_compare_stored_values(struct pfs_trials *t, struct pfs_existing_table *table,
                              const struct pfs_storing_trial *trial, struct pfs_name_map *unsteady,
                              bool *is_slow) PFS_MUST_USE;
/* Record the defaults that store the time of the migration. This needs no trial, and so covers new
 * tables, too. */
int pfs_find_frozen_defaults(const struct pfs_comparison *c) PFS_MUST_USE;

/* --- function_trials.c ------------------------------------------------------------------------ */

/* Record the functions that can no longer be called as before, or whose SQL has become invalid. */
int pfs_try_functions(struct pfs_trials *t) PFS_MUST_USE;

#endif
