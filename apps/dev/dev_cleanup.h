/* Frees the branches, history and records that a `pagefs dev` project no longer needs: on the
 * user's request, and after killed commands. */
#ifndef PFS_APPS_DEV_DEV_CLEANUP_H
#define PFS_APPS_DEV_DEV_CLEANUP_H

#include "apps/dev/dev_prune.h"
#include "apps/dev/git/dev_git.h"

/* Find out who uses a branch. current: what this worktree has checked out. */
struct pfs_dev_usage dev_usage_of(const struct dev_project *p, const struct dev_target *current,
                                  const struct pfs_dev_branch *branch);

/* Free the history of all branches, and the files of a dump whose load has failed. */
int dev_drop_history(struct dev_project *p) PFS_MUST_USE;

/* The name of the lock that a `dev run` holds on its copy. */
struct pfs_path dev_run_lock(uint64_t line_id);

/* Turn history on again after a killed prune, remove the copies of ended runs, and forget databases
 * and worktrees that are gone. A failure is only a warning, since the next command tries again. */
void dev_clean_up(struct dev_project *p);

/* The part of dev_clean_up() that removes the copies of runs that have ended, and frees their
 * memory. */
void dev_remove_ended_runs(struct dev_project *p);

#endif
