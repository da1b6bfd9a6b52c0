/* Finds the times for which BRANCH@TIME is a point, by the rules of point.c. There can be several
 * spans: a branch that was made from an older state has no states of the time in between, and the
 * time before a fail-over belongs to the branch that was replaced. Threads: any. */
#ifndef PFS_FS_VOLUME_TIME_SPANS_H
#define PFS_FS_VOLUME_TIME_SPANS_H

#include "fs/volume/volume.h"

#define PFS_TIME_SPANS_MAX 16

struct pfs_time_spans {
    unsigned n;
    struct pfs_time_span {
        uint64_t first_ns, last_ns; /* wall clock; both ends are included */
    } at[PFS_TIME_SPANS_MAX];       /* the latest ones, the newest first */
};

/* The first span ends now; a branch that was never written has none. Opens the branch and its
 * parent. Errors: those of opening them. */
int pfs_branch_time_spans(struct pfs_volume *vol, const struct pfs_catalog *c,
                          const struct pfs_branch_ref *branch,
                          struct pfs_time_spans *out) PFS_MUST_USE;

#endif
