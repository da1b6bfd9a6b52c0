/* Bounds scratch files that are lent without being charged their full reach (scratch.h, rule 3).
 *
 *   state      lent files   ballast   ends when
 *   idle       writable     none      a file is lent without a reservation
 *   watching   writable     held      the files exceed the limit, or a writer recalls the ballast
 *   frozen     immutable    none      they are well below the limit, and there is ballast again
 *
 * The watch becomes idle again once all loans are covered by reservations.
 *
 * A thread compares the files with the limit, but commits don't depend on it. The *ballast* is a
 * preallocated file, so lent files can't take its space. A writer that finds the disk full freezes
 * them itself, and only then deletes the ballast (pfs_reserve_recall()). No data is discarded.
 *
 * This takes a filesystem on which the immutable flag stops writes to open files, as on ext4. Such
 * a write fails with EPERM.
 *
 * Private to the scratch space. Lock order: a scratch file's mu, the watch's mu, the space's mu. */
#ifndef PFS_FS_TREE_SCRATCH_WATCH_H
#define PFS_FS_TREE_SCRATCH_WATCH_H

#include <pthread.h>

#include "fs/tree/scratch_file.h"

struct pfs_scratch_watch {
    pthread_mutex_t mu; /* guards all below, and is held while files are frozen */
    pthread_cond_t wake;
    pthread_t thread;
    bool has_thread, stops, can_freeze;
    atomic_bool cannot_freeze; /* may be read without mu; neither is set before the first try */
    enum { PFS_WATCH_IDLE, PFS_WATCH_WATCHING, PFS_WATCH_FROZEN } state;
    struct pfs_scratch_file *lent; /* all lent files */
    unsigned unreserved;           /* how many of them have no reservation */
    uint64_t joins;                /* how many such files have ever been added */
};

/* Offer the ballast to the volume's writers, and take over one that an earlier process has left. */
void pfs_scratch_watch_start(struct pfs_scratch *s);
/* End the thread. The ballast stays. */
void pfs_scratch_watch_stop(struct pfs_scratch *s);
/* Thaw a file in the directory that a killed process may have left frozen. */
void pfs_scratch_watch_thaw_name(const struct pfs_scratch *s, const char *name);

/* The functions below are called with the file's mu. */

/* Add an open file before it is lent. Returns false if it must not be lent in that way. A file that
 * `is_lent` already is refused only if it has no reservation and can't be frozen. */
bool pfs_scratch_watch_add(struct pfs_scratch_file *f, bool is_reserved, bool is_lent);
/* Remove and thaw it, if it was added. */
void pfs_scratch_watch_remove(struct pfs_scratch_file *f);
/* Between these two calls the file isn't frozen, so that it can be truncated or unlinked. */
void pfs_scratch_watch_pause(struct pfs_scratch_file *f);
void pfs_scratch_watch_resume(struct pfs_scratch_file *f);

#endif
