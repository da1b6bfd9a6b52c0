/* The supervisor of a mount (option supervise): a small process that holds the FUSE connection, so
 * that the process that serves it, the worker, can be replaced. Programs only notice a pause.
 *
 *     supervisor ── fork ──▶ first worker: mounts as usual
 *                ◀─ READY ── with the connection, the volume's lock and the control socket
 *                            … is killed, crashes, or ends for `pagefs restart`
 *                ── exec ──▶ next worker, the program that is installed now: resume.h
 *                ◀─ ENDING ─ it was unmounted: the supervisor lets go, and ends with it
 *
 * An upgrade is handled as a deliberate crash, so both use the same code to continue the mount. If
 * a worker can't continue it, or too many workers crash, the supervisor stops the Postgres servers
 * on the mount and exits. That leaves a dead mount, as a crash without a supervisor does.
 *
 * With a handover directory (handover_dir.h), the supervisor can be replaced as well (successor.h).
 * In that mode the worker dies with its supervisor, and the supervisor shuts the mount down by
 * aborting the connection. */
#ifndef PFS_MOUNT_SUPERVISOR_H
#define PFS_MOUNT_SUPERVISOR_H

#include <stdbool.h>

#include "base/daemon.h"
#include "base/problems.h"
#include "fs/node/mount_options.h"

enum pfs_held_fd { PFS_HELD_FUSE, PFS_HELD_LOCK, PFS_HELD_CONTROL, PFS_HELD_LIMIT };

/* Use a handover directory (absolute path, borrowed), in a supervisor or a worker. Call this
 * first. */
void pfs_supervisor_use_dir(const char *dir);
/* The handover directory, or NULL. */
const char *pfs_supervisor_dir(void);
/* Take over as the supervisor of the mount whose handover directory was set by
 * pfs_supervisor_use_dir(). Returns only with an error: those of pfs_successor_take(). */
int pfs_supervisor_continue(const struct pfs_mount_options *opt, char **argv) PFS_MUST_USE;

/* Become the supervisor, which exits with the exit code of its last worker. Returns in the first
 * worker, or with an error. daemon: NULL in the foreground. Call this before any thread starts. */
int pfs_supervisor_start(const struct pfs_mount_options *opt, char **argv,
                         struct pfs_daemon *daemon) PFS_MUST_USE;

/* --- for workers ------------------------------------------------------------------------------ */

/* If a supervisor has started this program to continue a mount: set pfs_handover, and complete opt,
 * including `resumes`. Errors: PFS_EVERSION this version can't continue from the format of the
 * mount's saved state. */
int pfs_supervisor_join(struct pfs_mount_options *opt) PFS_MUST_USE;
/* A descriptor that the supervisor has passed on; -1: none. Ownership: the caller's. */
int pfs_supervisor_fd(enum pfs_held_fd which);
/* The descriptor of the file that backs the shared memory `pfs_handover` (handover.h), whose open
 * file description the supervisor and all its workers share; -1: there is no supervisor. Ownership:
 * borrowed. */
int pfs_supervisor_memory(void);

/* Send READY or ENDING to the supervisor. These do nothing without a supervisor. */
int pfs_supervisor_ready(const int fds[PFS_HELD_LIMIT]) PFS_MUST_USE;
void pfs_supervisor_ending(void);
/* Report that a replacement worker is about to answer requests. */
int pfs_supervisor_resumed(void) PFS_MUST_USE;
/* Report that the mount has failed, with the thread's message. If there is a handover directory,
 * the failure is recorded there. A replacement worker that isn't ready then exits at once: closing
 * the volume would delete the journal, which another version may be able to continue. */
void pfs_supervisor_failed(int err);

/* If the supervisor is gone, report that in `problems`. */
void pfs_supervisor_poll(struct pfs_problems *problems);
/* Check that this worker can be replaced. Errors: PFS_EINVAL, with the reason. */
int pfs_supervisor_check(const struct pfs_mount_options *opt,
                         struct pfs_problems *problems) PFS_MUST_USE;
/* Exit at once, so that the supervisor replaces this worker. */
_Noreturn void pfs_supervisor_restart(void);

#endif
