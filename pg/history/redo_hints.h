/* Checks the hint bits that lazy redo has set. It is a part of the independent verification in
 * redo_check.h, and so shares no code with fs/postgres/redo/row_hints.c. Threads: one at a time. */
#ifndef PFS_PG_HISTORY_REDO_HINTS_H
#define PFS_PG_HISTORY_REDO_HINTS_H

#include <stddef.h>

#include "base/err.h"
#include "fs/postgres/data_page.h"

struct pfs_hint_check {
    const char *data; /* borrowed: the cluster that Postgres alone has recovered */
    bool has_checksums;
    uint32_t loaded; /* which file of pg_xact is in `statuses` */
    unsigned char statuses[32 * PFS_REDO_PAGE];
};

/* Initialize a check against the data directory `data`. Errors: those of reading pg_control. */
int pfs_hint_check_init(struct pfs_hint_check *c, const char *data) PFS_MUST_USE;

/* Whether `hinted` equals `original`, except for hint bits that pg_xact confirms, a cleared pruning
 * hint, and a checksum that is valid. file, block: of a relation's main fork. */
bool pfs_hint_check_page(struct pfs_hint_check *c, const char *file, uint64_t block,
                         const unsigned char *hinted, const unsigned char *original);

#endif
