/* Queries a temporary server (a *side*, side.h) for the file that holds a table's rows, and for the
 * storage layout of its columns. */
#ifndef PFS_PG_HISTORY_TABLE_STORAGE_H
#define PFS_PG_HISTORY_TABLE_STORAGE_H

#include <jansson.h>

#include "pg/history/row_layout.h"
#include "pg/sql/sql.h"

/* Define the functions of table_storage.sql, which the others here need in the session. */
int pfs_table_storage_define_functions(struct pfs_pg_session *sql) PFS_MUST_USE;

/* Set *file to the result of the SQL function stored_layout() for the table `oid`, and fill in
 * *layout. with_missing: also load the value that each column has in rows from before it was added;
 * the side then writes a checkpoint.
 * Ownership: the caller releases both, also after an error.
 * Errors:    PFS_ENOTSUP it is no heap; PFS_ECORRUPT; those of the session. */
int pfs_table_storage_load(struct pfs_pg_session *sql, uint32_t oid, bool with_missing,
                           json_t **file, struct pfs_row_layout *layout) PFS_MUST_USE;
void pfs_table_storage_release(json_t *file, struct pfs_row_layout *layout);

#endif
