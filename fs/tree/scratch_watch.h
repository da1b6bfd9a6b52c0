/* Limits the growth of scratch files that are *lent* to the kernel, which writes them directly
 * (FUSE passthrough), without a *reservation* of space for their largest possible size (scratch.h,
 * rule 3).
 *
 *   state      lent files   ballast   ends when
 *   idle       writable     none      a file is lent without a reservation
 *   watching   writable     held      the files exceed the limit, or a writer recalls the ballast
 *   frozen     immutable    none      they are well below the limit, and there is ballast again
 *
 * The watch becomes idle again once all loans are covered by reservations.
 *
 * A thread polls the files' sizes against the limit, but commits don't depend on that thread. The
 * *ballast* is a preallocated file, so lent files can't take its space. A writer that finds the
 * disk full freezes the lent files itself, and only then deletes the ballast
 * (pfs_reserve_recall()). No data is discarded.
 *
 * This requires a filesystem on which the immutable flag stops writes to open files, as on ext4.
 * Such a write fails with EPERM.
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
    /* May be read without mu. Neither this nor `can_freeze` is set before the first attempt to
     * freeze a file. */
    atomic_bool cannot_freeze;
    enum { PFS_WATCH_IDLE, PFS_WATCH_WATCHING, PFS_WATCH_FROZEN } state;
    struct pfs_scratch_file *lent; /* all lent files */
    unsigned unreserved;           /* how many of them have no reservation */
    uint64_t joins;                /* how many files without a reservation were ever added */
};

/* Let the volume's writers recall the ballast, and take over a ballast file that an earlier process
 * has left. */
void pfs_scratch_watch_start(struct pfs_scratch *s);
/* Stop the thread. The ballast stays. */
void pfs_scratch_watch_stop(struct pfs_scratch *s);
/* Thaw a file in the directory that a killed process may have left frozen. */
void pfs_scratch_watch_thaw_name(const struct pfs_scratch *s, const char *name);

/* The functions below are called with the file's mu. */

/* Add an open file to the watch before it is lent, with or without a reservation (`is_reserved`).
 * Returns false if that loan isn't allowed. A file that is already lent (`is_lent`) is refused only
 * if it has no reservation and can't be frozen. */
bool pfs_scratch_watch_add(struct pfs_scratch_file *f, bool is_reserved, bool is_lent);
/* Remove the file from the watch and thaw it, if it was added. */
void pfs_scratch_watch_remove(struct pfs_scratch_file *f);
/* Between these two calls the file isn't frozen, so that it can be truncated or unlinked. */
void pfs_scratch_watch_pause(struct pfs_scratch_file *f);
void pfs_scratch_watch_resume(struct pfs_scratch_file *f);

#endif
