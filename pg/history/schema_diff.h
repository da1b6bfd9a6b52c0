/* Shows how two schemas differ, in the style of diff -u: for `db diff` and `dev diff`. */
#ifndef PFS_PG_HISTORY_SCHEMA_DIFF_H
#define PFS_PG_HISTORY_SCHEMA_DIFF_H

#include "pg/cluster/dump_archive.h"

/* *text is "" if they are the same; the caller frees it. The objects of both are put in another
 * order, so afterwards they can only be released. */
int pfs_pg_schema_diff(struct pfs_pg_schema *old, struct pfs_pg_schema *now,
                       char **text) PFS_MUST_USE;

#endif
