/* Maps git branches and detached HEADs to their databases. */
#ifndef PFS_APPS_DEV_GIT_DEV_GIT_H
#define PFS_APPS_DEV_GIT_DEV_GIT_H

#include "apps/dev/dev_branch.h"

/* --- dev_follow_git.c ------------------------------------------------------------------------- */

/* Catch up with what has happened since the last command: branches that were renamed or deleted,
 * worktrees that are gone, and a `dev run` that was killed. */
int dev_follow_git(struct dev_project *p) PFS_MUST_USE;
/* Open the existing project, and call dev_follow_git(). The caller closes the project even after an
 * error. */
int dev_project_enter(struct dev_project *p) PFS_MUST_USE;

/* --- dev_git.c -------------------------------------------------------------------------------- */

/* A database that a command is about. */
struct dev_target {
    struct pfs_path name, branch;
    /* Identifies one checkout of a detached HEAD, a *visit* (git_origin.h); or "". */
    struct pfs_path visit;
    struct pfs_git_checkout checkout;
    bool exists; /* false if the database still belongs to an earlier visit */
};

/* The name of the database for this worktree's detached HEAD. */
struct pfs_path dev_detached_name(const struct dev_project *p);
/* Whether a branch is the database of this visit (git_origin.h). */
bool dev_is_of_visit(const struct dev_project *p, const char *branch, const char *visit);

/* Find the database with this name or, if `name` is NULL, the database of what is checked out. */
int dev_target_find(struct dev_project *p, const char *name, struct dev_target *t) PFS_MUST_USE;
/* Check that the target's database exists. Errors: PFS_ENOENT. */
int dev_target_check(const struct dev_target *t) PFS_MUST_USE;

/* The length of NAME in a user's NAME or NAME@TIME. */
size_t dev_name_length(const struct dev_project *p, const char *text);
/* The point that a user's NAME, NAME@TIME or @TIME stands for. */
int dev_point_named(struct dev_project *p, const struct dev_target *t, const char *text,
                    struct pfs_path *point) PFS_MUST_USE;
/* Create the target's database, unless it exists. from: the origin that the user has named; or
 * NULL. */
int dev_target_provide(struct dev_project *p, struct dev_target *t, const char *from) PFS_MUST_USE;

#endif
