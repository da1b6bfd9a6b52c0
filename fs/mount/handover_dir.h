/* The directory of a supervised mount that another supervisor may continue (--handover). The
 * *worker* is the supervisor's child that serves the mount (supervisor.h). The directory has the
 * sockets of spare_fds.h, and the following lock files and *notes* (short named texts):
 *
 *   lock        who holds it
 *   ----------  -------------------------------------------------------------------------------
 *   supervisor  the one supervisor that may start workers
 *   worker      the one worker that may touch the connection, the memory and the journal
 *   ready       the supervisor, while its worker answers requests
 *   successor   whoever wants the supervisor to leave when its worker has ended
 *
 *   note        what it says
 *   ----------  -------------------------------------------------------------------------------
 *   local       the volume's directory
 *   device      that of the connection, as "0:52"
 *   term        "BRANCH TERM": the mount has led this branch in this term
 *   failure     "CODE TEXT": why the last attempt to mount or to continue has failed
 *   fenced      the branch has had another writer, or is gone: it must never be mounted from here
 *
 * The locks are POSIX locks: they are released when their process exits, no child inherits them,
 * and the kernel says who holds one. So a process must not test a lock that it holds. Notes are
 * symbolic links, which are replaced in one step. Nothing is synced, since a mount doesn't outlive
 * the kernel. Programs of different versions share all of this. Threads: any. */
#ifndef PFS_MOUNT_HANDOVER_DIR_H
#define PFS_MOUNT_HANDOVER_DIR_H

#include <stdbool.h>
#include <sys/types.h>

#include "base/path.h"

/* Take a lock, until *fd is closed. Errors: PFS_EBUSY another process has it, and !wait. */
int pfs_handover_lock(const char *dir, const char *name, bool wait, int *fd) PFS_MUST_USE;
/* The pid of the process that holds a lock. 0: the lock is free; -1: the holder isn't visible from
 * this process, or no descriptor was available to test the lock. */
pid_t pfs_handover_locker(const char *dir, const char *name);
/* Signal the process that holds a lock, if there is one. */
void pfs_handover_signal(const char *dir, const char *name, int signal);

/* Replace a note; NULL removes it. */
int pfs_handover_put(const char *dir, const char *name, const char *text) PFS_MUST_USE;
/* The text of a note; "" if the note doesn't exist. */
struct pfs_path pfs_handover_note(const char *dir, const char *name);

/* Store `err` and the thread's error message in the note `failure`. */
void pfs_handover_put_failure(const char *dir, int err);
/* Return the error in the note `failure`, and set the thread's error message; 0 if there is no such
 * note. */
int pfs_handover_failure(const char *dir);

/* Make the worker exit as for `pagefs restart`, and wait until its supervisor has exited. The
 * caller holds the lock `successor`, and has ensured that some process keeps the FUSE connection
 * open.
 * Errors: PFS_EINVAL the worker refuses, and says why; PFS_EAGAIN it doesn't react. */
int pfs_handover_stop_supervisor(const char *dir) PFS_MUST_USE;

#endif
