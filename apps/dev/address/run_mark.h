/* Marks the command of a `dev run` and all its descendants, so that the project's addresses can
 * connect them to the run's copy.
 *
 * Neither the environment nor the chain of parents is enough for that. tox and `env -i` clear the
 * environment, and programs that set their title for ps(1) overwrite it. A daemon loses its
 * parent, and may outlive the run. But a process keeps its resource limits through all of that. So
 * the mark is the soft value of RLIMIT_LOCKS, which Linux has not enforced since version 2.4.25.
 * Threads: any. */
#ifndef PFS_APPS_DEV_ADDRESS_RUN_MARK_H
#define PFS_APPS_DEV_ADDRESS_RUN_MARK_H

#include <stdbool.h>
#include <stdint.h>
#include <sys/types.h>

#include "base/err.h"

/* The number that identifies a run within its project; never 0. name: as in PAGEFS_DB. */
uint32_t pfs_run_id(const char *name);

/* Mark this process, and so all that it starts from now on. It also gets the environment variable
 * PAGEFS_DEV_RUN. Errors: PFS_EINVAL the hard limit is too low; only the variable is set then. */
int pfs_run_mark_self(const char *project_dir, const char *name) PFS_MUST_USE;

/* The id of the project's run that a process descends from; 0: none. */
uint32_t pfs_run_of_ancestry(pid_t pid, const char *project_dir);
/* The same, judging by its environment. That finds a process which a service has started on the
 * command's behalf, as tmux and systemd-run do. */
uint32_t pfs_run_of_environment(pid_t pid, const char *project_dir);

#endif
