/* Finds out whether the disk under a directory has failed, even while nothing else uses it.
 *
 * A disk has failed if its filesystem answers a write with an I/O error, or has become read-only.
 * A full disk, a missing directory and a lack of descriptors are no such failure. Neither is a slow
 * disk: a probe waits for as long as the disk takes. */
#ifndef PFS_BASE_DISK_WATCH_H
#define PFS_BASE_DISK_WATCH_H

#include "base/problems.h"
#include "base/workers.h"

/* Update the directory's access time, and sync it. That needs no space, and leaves no file.
 * Errors: PFS_EIO the disk has failed. On success the thread's error message is unchanged. Threads:
 * any. */
int pfs_disk_probe(const char *dir) PFS_MUST_USE;

/* Probes a directory every few seconds. A failure is final, like that of a sync. The caller sets
 * the first four fields, which are borrowed, and zeroes the others. */
struct pfs_disk_watch {
    const char *dir;
    /* A failure is listed here as PFS_PROBLEM_JOURNAL; may be NULL. */
    struct pfs_problems *problems;
    void (*on_failure)(void *ctx); /* called once, by another thread; may be NULL */
    void *ctx;

    struct pfs_task task;
    int err; /* while the task is started, only the task may access `err` and `why` */
    struct pfs_error why;
};

/* Start probing in the background. Errors: no thread can be started. */
int pfs_disk_watch_start(struct pfs_disk_watch *watch) PFS_MUST_USE;
/* Stop the watch, which needn't have been started. Returns PFS_EIO with its message if the disk has
 * failed, since that explains later errors. Otherwise returns err. */
int pfs_disk_watch_stop(struct pfs_disk_watch *watch, int err);

#endif
