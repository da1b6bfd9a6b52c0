/* Shows how two schemas differ, in the style of diff -u: for `db diff` and `dev diff`. */
#ifndef PFS_PG_HISTORY_SCHEMA_DIFF_H
#define PFS_PG_HISTORY_SCHEMA_DIFF_H

#include "pg/sql/dump_archive.h"

/* Write the differences to *text, which the caller frees; it is "" if the schemas are the same.
 * This reorders the objects of both schemas, so afterwards they can only be released. */
int pfs_pg_schema_diff(struct pfs_pg_schema *old, struct pfs_pg_schema *now,
                       char **text) PFS_MUST_USE;

#endif
