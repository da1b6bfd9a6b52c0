/* The usual ways to make the same change without blocking others for long. rehearse_advice.t
 * follows each, and shows that Postgres accepts it and that it passes a strict rehearsal. */
#ifndef PFS_APPS_REHEARSE_SAFER_FORMS_H
#define PFS_APPS_REHEARSE_SAFER_FORMS_H

#include "apps/rehearse/facts.h"

enum pfs_table_work { PFS_WORK_NONE, PFS_WORK_SCAN, PFS_WORK_REWRITE };

/* Advice for a statement that changes `target`, on this major version of Postgres; or NULL. */
const char *pfs_safer_form(const char *sql, enum pfs_table_work work,
                           const struct pfs_table_facts *target, int version);

#endif
