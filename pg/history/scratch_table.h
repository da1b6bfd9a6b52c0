/* Uses a temporary server (a *side*, side.h) to decode rows of which pagefs knows only the bytes.
 * They are written to the file of a temporary table, in Postgres' format on disk, and SQL then
 * finds each by its ctid.
 *
 * Long values that the side has are left where they are, since a pointer to TOAST names its table.
 * Threads: only the main one. */
#ifndef PFS_PG_HISTORY_SCRATCH_TABLE_H
#define PFS_PG_HISTORY_SCRATCH_TABLE_H

#include "pg/history/row_layout.h"
#include "pg/history/side.h"

struct pfs_scratch_table;

/* Create or replace pg_temp.NAME, with the columns of the table `model`, which has this layout. The
 * session needs pfs_table_storage_define_functions().
 * Ownership: borrows the side and the layout's columns. Destroy *out, also after an error; the
 *            table stays in the session.
 * Errors:    PFS_ENOTSUP; PFS_ENOMEM; those of the session. */
int pfs_scratch_table_create(struct pfs_pg_side *side, const char *name, uint32_t model,
                             const struct pfs_row_layout *layout,
                             struct pfs_scratch_table **out) PFS_MUST_USE;
/* Free `t`, which may be NULL. */
void pfs_scratch_table_destroy(struct pfs_scratch_table *t);

/* Add a row of the model, and append its ctid to *sql as a literal. Values may have any size.
 * Errors: PFS_ENOTSUP the row can't be stored; PFS_ENOMEM; those of the file. */
int pfs_scratch_table_add(struct pfs_scratch_table *t, const struct pfs_datum *values,
                          struct pfs_buf *sql) PFS_MUST_USE;

/* Make the rows added so far visible to the session. More rows may be added afterwards.
 * Errors: PFS_ENOTSUP it doesn't see them; those of the file and the session. */
int pfs_scratch_table_publish(struct pfs_scratch_table *t) PFS_MUST_USE;

#endif
