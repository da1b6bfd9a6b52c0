/* A binary search among the commits in Postgres' WAL, of which there may be too many to
 * list. While more than PFS_BISECT_PAGE are left, it halves the range of LSNs, and tries the first
 * commit of the second half. Then it lists those that are left, and halves the list. */
#ifndef PFS_APPS_MISTAKES_BISECT_SEARCH_H
#define PFS_APPS_MISTAKES_BISECT_SEARCH_H

#include <stdbool.h>
#include <stddef.h>

#include "base/err.h"
#include "wal/lsn.h"

#define PFS_BISECT_PAGE 1000

struct pfs_bisect_commit {
    uint64_t xid;
    pfs_lsn lsn; /* where its record begins */
};

struct pfs_bisect_source {
    /* The first `max` commits whose records begin at or after `from` and before `to`, in order. */
    int (*list)(void *ctx, pfs_lsn from, pfs_lsn to, struct pfs_bisect_commit *out, size_t max,
                size_t *n);
    /* Whether the change is there after this commit. left: roughly how many candidate commits
     * remain. */
    int (*is_changed)(void *ctx, const struct pfs_bisect_commit *commit, uint64_t left, bool *out);
    void *ctx;
};

/* Find a commit that introduces the change: is_changed() is true for it, and false for the previous
 * commit, if there is one. The result is the commit for which is_changed() most recently reported
 * true. out->lsn is 0 if there are no commits, or the change isn't there after the last commit.
 * to: where the WAL ends.
 * Errors: those of the source; PFS_ENOMEM. */
int pfs_bisect_search(const struct pfs_bisect_source *source, pfs_lsn to,
                      struct pfs_bisect_commit *out) PFS_MUST_USE;

#endif
