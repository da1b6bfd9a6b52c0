/* Compares the migrated copy with its baseline: a second copy, which still has the state from
 * before the migration, with the same oids. Threads: the caller's; the rehearsal's other threads
 * have exited. */
#ifndef PFS_APPS_REHEARSE_COMPARISON_H
#define PFS_APPS_REHEARSE_COMPARISON_H

#include "apps/rehearse/rehearsal_impl.h"
#include "pg/sql/sql_bulk.h"

enum pfs_compared_side { PFS_BASELINE, PFS_MIGRATED, PFS_COMPARED_SIDES };

struct pfs_comparison {
    struct pfs_rehearsal *r;
    /* A session on each copy, as the migration's role. */
    struct pfs_pg_session *sql[PFS_COMPARED_SIDES];
    char *catalog; /* the baseline's schema, as JSON (baseline_catalog.sql) */
};

/* Record all differences in the rehearsal's facts (facts.h), or else record why the comparison
 * wasn't possible. */
void pfs_rehearsal_compare(struct pfs_rehearsal *r);

/* --- for its parts ---------------------------------------------------------------------------- */

/* Open another session, with the role's own settings but our time limits. The caller closes it.
 * role: NULL for the migration's, which a gateway may name differently on each side. */
int pfs_comparison_connect(const struct pfs_comparison *c, enum pfs_compared_side side,
                           const char *role, struct pfs_pg_session **out) PFS_MUST_USE;
/* Run `query` on the migrated copy, appended to counterparts.sql. `arg`, unless NULL, is its
 * parameter $2. The caller reads *rows with pfs_pg_kept(), and releases them. */
int pfs_comparison_ask(const struct pfs_comparison *c, const char *query, const char *arg,
                       json_t **rows) PFS_MUST_USE;
/* The table whose oid is the first value of a row. NULL if the table is ignored, or is a migration
 * tool's own. */
struct pfs_existing_table *pfs_comparison_table(const struct pfs_comparison *c, const json_t *rows,
                                                size_t row);
/* Check whether the comparison should continue. Errors: PFS_ECANCELED a signal has arrived. */
int pfs_comparison_check_canceled(const struct pfs_comparison *c) PFS_MUST_USE;

/* Find missing objects and other gaps in the migrated schema (schema_gaps.c). */
int pfs_compare_schemas(const struct pfs_comparison *c) PFS_MUST_USE;
/* Count the values that the migration has overwritten (overwritten_values.c). */
int pfs_compare_values(const struct pfs_comparison *c) PFS_MUST_USE;
/* Check that the old application's statements still work (application_trials.c). This advances
 * sequences, so call it last. */
int pfs_try_application(const struct pfs_comparison *c) PFS_MUST_USE;

#endif
