/* Suggests the usual ways to make a schema change without blocking other sessions for long. The
 * test rehearse_advice.t follows each suggestion, and shows that Postgres accepts it and that it
 * passes a strict rehearsal. */
#ifndef PFS_APPS_REHEARSE_SAFER_FORMS_H
#define PFS_APPS_REHEARSE_SAFER_FORMS_H

#include "apps/rehearse/facts.h"

enum pfs_table_work { PFS_WORK_NONE, PFS_WORK_SCAN, PFS_WORK_REWRITE };

/* Advice for a statement that changes `target`, on this major version of Postgres; or NULL. work:
 * whether the statement scanned or rewrote the table. */
const char *pfs_safer_form(const char *sql, enum pfs_table_work work,
                           const struct pfs_table_facts *target, int version);

#endif
