/* Sets the hint bits that the first reader of a table's page would set. Otherwise the first scan of
 * a copy would dirty every page, and Postgres would write them all again.
 * Threads: one at a time. */
#ifndef PFS_FS_POSTGRES_REDO_ROW_HINTS_H
#define PFS_FS_POSTGRES_REDO_ROW_HINTS_H

#include "fs/postgres/redo/crashed_cluster.h"

struct pfs_row_hints;

/* Create the state for setting hint bits. Borrows the cluster, whose server must have written
 * pg_xact after its recovery. NULL: out of memory. */
struct pfs_row_hints *pfs_row_hints_create(const struct pfs_crashed_cluster *c);
/* Accepts NULL. */
void pfs_row_hints_destroy(struct pfs_row_hints *h);

/* Mark the rows whose transactions have committed or aborted, on a page that the server hasn't seen
 * yet. If is_scanned is set, also clear the page's `pd_prune_xid`. Whatever can't be read or
 * understood gets no hint. Returns whether the page has changed; the checksum isn't updated. */
bool pfs_row_hints_set(struct pfs_row_hints *h, unsigned char *page, bool is_scanned);

#endif
