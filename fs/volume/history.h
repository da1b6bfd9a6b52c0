/* The past states of a branch as trees, for code that knows an application's files and searches
 * them: fs/postgres/pg_points.h finds the points of Postgres in this way. Threads: any. */
#ifndef PFS_VOLUME_HISTORY_H
#define PFS_VOLUME_HISTORY_H

#include "fs/tree/tree.h"

struct pfs_volume;

/* All LSNs from `first` to `last` are states of the branch, or of what it has inherited. */
struct pfs_history {
    struct pfs_volume *volume;
    uint32_t branch;
    pfs_lsn first, last;
};

/* Open a state for reading, as its users see it. Errors: PFS_ENOENT the branch is empty there;
 * PFS_ECANCELED; those of pfs_volume_at(). */
int pfs_history_open(const struct pfs_history *h, pfs_lsn lsn, struct pfs_tree **out) PFS_MUST_USE;
/* tree may be NULL. */
void pfs_history_close(const struct pfs_history *h, struct pfs_tree *tree);

/* Find the first state in (low, *high] that passes a test. The one at low doesn't, the one at *high
 * does, and so do all after the first. Takes some twenty to forty tests. */
typedef int pfs_history_test(void *ctx, pfs_lsn lsn, bool *passes);
int pfs_history_bisect(pfs_lsn low, pfs_lsn *high, pfs_history_test *test, void *ctx) PFS_MUST_USE;

/* --- points that only the application's files tell -------------------------------------------- */

enum pfs_target_kind {
    PFS_TARGET_TIME,
    /* A time on the server that a cluster follows, whenever its WAL has arrived. `near` is 0 if the
     * branch is younger. Nothing is found if no cluster follows one. */
    PFS_TARGET_SOURCE_TIME,
    PFS_TARGET_PG_LSN,
    PFS_TARGET_XID,
    PFS_TARGET_BEFORE_XID,
    PFS_TARGET_RESTORE_POINT,
};

struct pfs_target {
    enum pfs_target_kind kind;
    uint64_t value;   /* nanoseconds, as the clock showed them; the LSN; the transaction */
    const char *name; /* of the restore point */
    const char *dir;  /* the data directory that is meant, from the root; NULL: any */
    /* What the time marks say. For a time: a state from before it, and one that has all that was
     * written until then. Otherwise `near` is a state soon after that WAL, or the last one, was
     * written. */
    pfs_lsn before, near;
    pfs_lsn within; /* not 0: only a place in the write that ends at this LSN is meant */
};

struct pfs_target_found {
    pfs_lsn lsn; /* 0: the history has no cluster whose WAL can be read */
    struct pfs_cut cut;
    uint64_t pg_lsn;  /* with a cut: where the WAL ends */
    uint64_t record;  /* the Postgres LSN of the commit or restore point that was asked for */
    bool approximate; /* for a time: the WAL of some cluster didn't tell */
};

/* Whether a search has failed for what the files hold, so that another try would fail, too. */
static inline bool pfs_target_is_unreadable(int err)
{
    return err == PFS_ERANGE || err == PFS_ECORRUPT || err == PFS_ENOENT || err == PFS_ENOTSUP;
}

/* Errors: PFS_ERANGE the history hasn't that target; PFS_EINVAL several clusters have it;
 * PFS_ECANCELED; those of reading. */
typedef int pfs_target_finder(const struct pfs_history *h, const struct pfs_target *target,
                              struct pfs_target_found *out);

#endif
