/* Collects updated rows, and writes them column by column for undo_updates() in plan_input.sql.
 * Postgres then parses only the columns that it needs, and unchanged values are sent once. */
#ifndef PFS_APPS_UNDO_UPDATE_CHUNKS_H
#define PFS_APPS_UNDO_UPDATE_CHUNKS_H

#include "base/buf.h"
#include "pg/history/changed_rows.h"

/* Set n_columns, and leave the rest zeros. */
struct pfs_update_chunks {
    unsigned n_columns;
    size_t n_rows;
    /* Each row's old values, then its new values; equal values share a pointer. */
    const char **values;
    char *texts;
    size_t texts_bytes;
    size_t row_bytes; /* the approximate size of the rows as literals */
};

/* Add a copy of a change. Returns 1, and adds nothing, if the change isn't a plain update, or is
 * too large. Errors: PFS_ENOMEM. */
int pfs_update_chunks_add(struct pfs_update_chunks *c,
                          const struct pfs_pg_row_change *change) PFS_MUST_USE;
/* The values of a row, before the update or after it. */
const char *const *pfs_update_chunks_row(const struct pfs_update_chunks *c, size_t row, bool after);
/* Write the rows to `f` in chunks, separated by commas. A chunk is an array of the old and new
 * columns of a group of rows. scratch is overwritten. Errors: PFS_ENOMEM. */
int pfs_update_chunks_put(const struct pfs_update_chunks *c, struct pfs_buf *scratch,
                          FILE *f) PFS_MUST_USE;
/* Drop the rows; n_columns stays. */
void pfs_update_chunks_release(struct pfs_update_chunks *c);

#endif
