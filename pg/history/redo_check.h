/* Verifies lazy redo (docs/design/lazy-redo.md): recovers one state both lazily and by Postgres
 * alone, and compares every byte of the relations and of the transactions' state. Free space maps
 * are only hints, and differ. A row may have more hint bits, each of which is checked
 * (redo_hints.h).
 * Threads: as in side.h. */
#ifndef PFS_PG_HISTORY_REDO_CHECK_H
#define PFS_PG_HISTORY_REDO_CHECK_H

#include "pg/process/server.h"

struct pfs_redo_comparison {
    uint64_t files, pages; /* of the files that either recovery has written */
    uint64_t differences;
    struct pfs_path first; /* where the first difference is */
};

/* Recover the state at `point` in both ways, and compare the results. point: as cmd_point() gives
 * it. A difference isn't an error.
 * Errors: PFS_ENOTSUP the state can't be recovered lazily; those of temporary servers. */
int pfs_redo_check(const char *volume, const char *point, const struct pfs_pg_options *o,
                   struct pfs_redo_comparison *out) PFS_MUST_USE;

/* Check the lazy recoveries that the clusters of a branch have gone through, and remove their
 * records (PFS_PG_LAZY_MARK). root: the branch's root directory. A recovery whose state is no
 * longer kept gets a warning.
 * Errors: PFS_ECORRUPT there is a difference; those of pfs_redo_check(). */
int pfs_redo_check_past(const char *volume, const char *branch, const char *root,
                        const struct pfs_pg_options *o) PFS_MUST_USE;

#endif
