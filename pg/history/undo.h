/* Takes one transaction back, and keeps all later work.
 *
 * The exact points before and after its commit differ by that transaction alone. A temporary
 * server runs at each; undo_survey.sql finds the tables and judges the DDL, and changed_rows.h
 * gives the rows. The result is one SQL script: undo_tools.sql and undo_run.sql, followed by the
 * data. It is printed or sent to the branch's server, and finds its conflicts when it runs.
 * Call pfs_catch_interrupts() first. Threads: only the main one. */
#ifndef PFS_PG_HISTORY_UNDO_H
#define PFS_PG_HISTORY_UNDO_H

#include <jansson.h>
#include <stdio.h>

#include "base/progress.h"
#include "pg/cluster/server.h"

#define PFS_PG_UNDO_TABLES_MAX 256

struct pfs_pg_undo {
    const char *volume; /* from pfs_find_volume() */
    const char *branch; /* NULL: the default one */
    uint64_t xid;
    const char *tables[PFS_PG_UNDO_TABLES_MAX + 1]; /* up to NULL; none: all */
    bool overwrite, merge, skip;                    /* how conflicts are settled */
    struct pfs_pg_options pg;
    FILE *script; /* where to print it; NULL: apply it */
    struct pfs_progress *progress;
};

/* Print or apply the script, and fill in the object `result`, as pagefs(5) describes it; also after
 * an error. Errors: PFS_ENOTSUP it can't be taken back, and the message names why; PFS_ECHANGED
 * there are conflicts; PFS_EUNKNOWN the server didn't answer the commit; PFS_ECANCELED; PFS_EIO. */
int pfs_pg_undo(const struct pfs_pg_undo *u, json_t *result) PFS_MUST_USE;

#endif
