/* Corrects time marks, the timestamps in a branch's journal (marks.h), for a clock that was wrong
 * for a while. Such a clock is set twice: when it becomes wrong, and when it is corrected. So the
 * history of a branch consists of stretches in which the clock ran undisturbed:
 *
 *     what the clock says   10:00 10:01 | 3 days ago | 10:03 10:04 | in a month | 10:06
 *     clock was set by                 -3d          +3d          +30d         -30d
 *     error                   0             -3d          0            +30d        0
 *
 * The clock counts as right in the newest stretch. If the steps since an earlier stretch add up to
 * about zero, it was right then, too, and wrong in between. Steps that are never reverted are taken
 * as real: a virtual machine was suspended overnight, or a clock that had always been ahead was
 * corrected.
 *
 * Marks say when the clock was set, and by how much. Marks of earlier releases, and the first one
 * after opening a branch, say so only if it was set back, and less exactly, because time has passed
 * since the previous mark. If the clock was set ahead, there is a gap between two marks, and the
 * times after a later step back fall into it. */
#ifndef PFS_FS_STORE_MARKS_CLOCK_STEPS_H
#define PFS_FS_STORE_MARKS_CLOCK_STEPS_H

#include "fs/store/marks/marks.h"

/* Smaller corrections happen all the time, and don't matter. */
#define PFS_CLOCK_STEP_NS (10 * PFS_NS_PER_S)

struct pfs_clock_stretch {
    pfs_lsn from, to;          /* contains the marks in (from, to] */
    int64_t first_ns, last_ns; /* the clock's time at the stretch's start and at its last mark */
    int64_t set_ns;            /* the step of the clock at the stretch's start */
    bool exact;                /* set_ns is exact; otherwise it includes some elapsed time */
    bool perhaps;              /* the clock may not have been set: maybe only time has passed */
    /* Number of inexact steps between this stretch and the last one with a correct clock. */
    unsigned loose;
    int64_t wrong_ns; /* how much the clock was ahead */
};

struct pfs_clock_steps {
    struct pfs_store *store;
    struct pfs_clock_stretch *v; /* newest first */
    unsigned n;
    /* The number of stretches whose `wrong_ns` is known. The last of them had a correct clock, or
     * is the oldest stretch. */
    unsigned n_known;
};

/* Initialize `steps`; no marks are read yet. The store, or view, should show the branch's head,
 * because the newest time is assumed to be correct. The store is borrowed until
 * pfs_clock_steps_release(). */
void pfs_clock_steps_init(struct pfs_clock_steps *steps, struct pfs_store *store);
/* Free the stretches read so far. */
void pfs_clock_steps_release(struct pfs_clock_steps *steps);

/* Get the i-th stretch, starting with the newest (0); valid until the next call. PFS_ENOENT: there
 * are no more. */
int pfs_clock_steps_get(struct pfs_clock_steps *steps, unsigned i,
                        const struct pfs_clock_stretch **out) PFS_MUST_USE;

#endif
