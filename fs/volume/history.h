/* Opens the past states of a branch as file trees, so that code that understands an application's
 * files can search them. fs/postgres/pg_points.h uses this to find Postgres' commits and restore
 * points. Threads: any. */
#ifndef PFS_VOLUME_HISTORY_H
#define PFS_VOLUME_HISTORY_H

#include "fs/tree/tree.h"

struct pfs_volume;

/* The range to search. Each LSN from `first` to `last` is a state of the branch, or a state that
 * the branch has inherited from an ancestor. */
struct pfs_history {
    struct pfs_volume *volume;
    uint32_t branch;
    pfs_lsn first, last;
};

/* Open the state at lsn as a read-only tree, with the contents that the branch's users see. Errors:
 * PFS_ENOENT the branch is empty at that LSN; PFS_ECANCELED; those of pfs_volume_at(). */
int pfs_history_open(const struct pfs_history *h, pfs_lsn lsn, struct pfs_tree **out) PFS_MUST_USE;
/* Close a tree from pfs_history_open(). `tree` may be NULL. */
void pfs_history_close(const struct pfs_history *h, struct pfs_tree *tree);

/* Binary search for the first state in (low, *high] that passes a test. The state at `low` must
 * fail, the state at *high must pass, and once a state passes, all later states must pass too.
 * Takes some twenty to forty tests. */
typedef int pfs_history_test(void *ctx, pfs_lsn lsn, bool *passes);
int pfs_history_bisect(pfs_lsn low, pfs_lsn *high, pfs_history_test *test, void *ctx) PFS_MUST_USE;

/* --- points that are found by reading the application's files --------------------------------- */

enum pfs_target_kind {
    PFS_TARGET_TIME,
    /* A time on the source server that a cluster follows, regardless of when the WAL arrived here.
     * `near` is 0 if the branch was created after that time. Nothing is found if no cluster follows
     * a server. */
    PFS_TARGET_SOURCE_TIME,
    PFS_TARGET_PG_LSN,
    PFS_TARGET_XID,
    PFS_TARGET_BEFORE_XID,
    PFS_TARGET_RESTORE_POINT,
};

struct pfs_target {
    enum pfs_target_kind kind;
    uint64_t value;   /* by kind: wall-clock nanoseconds, a Postgres LSN, or a transaction id */
    const char *name; /* of the restore point */
    const char *dir; /* the data directory to search, as a path from the branch's root; NULL: any */
    /* Hints from the timestamps in the journal (fs/store/marks/marks.h). For a time, `before` is a
     * state from before that time, and `near` is a state with everything written until then. For
     * other targets, `near` is a state soon after the requested WAL, or else the newest WAL, was
     * written. */
    pfs_lsn before, near;
    pfs_lsn within; /* if not 0, accept only a position inside the write that ends at this LSN */
};

struct pfs_target_found {
    pfs_lsn lsn; /* 0: the history has no cluster whose WAL can be read */
    struct pfs_cut cut;
    uint64_t pg_lsn;  /* with a cut: where the WAL ends */
    uint64_t record;  /* the Postgres LSN of the commit or restore point that was asked for */
    bool approximate; /* for a time: the exact point couldn't be found in some cluster's WAL */
};

/* Whether a search has failed because of the files' contents, so that a retry would fail, too. */
static inline bool pfs_target_is_unreadable(int err)
{
    return err == PFS_ERANGE || err == PFS_ECORRUPT || err == PFS_ENOENT || err == PFS_ENOTSUP;
}

/* Search a history for a target. Errors: PFS_ERANGE the history doesn't contain the target;
 * PFS_EINVAL several clusters contain it; PFS_ECANCELED; those of reading. */
typedef int pfs_target_finder(const struct pfs_history *h, const struct pfs_target *target,
                              struct pfs_target_found *out);

#endif
