/* Finds out where a git branch, or a detached HEAD, came from. Only its reflog knows that, in the
 * messages that git itself reads for `git switch -`. Where they don't tell, the commits decide. */
#ifndef PFS_PG_DEV_GIT_ORIGIN_H
#define PFS_PG_DEV_GIT_ORIGIN_H

#include "pg/dev/git_repo.h"

struct pfs_git_origin {
    struct pfs_path branch; /* one of the candidates, or "" */
    struct pfs_path visit;  /* if it was made on a detached HEAD: which one; or "" */
};

/* candidates: an array with the names of the branches that have a database, the oldest first. Some
 * may have been deleted. */
struct pfs_git_origin pfs_git_origin_of_branch(const struct pfs_git_branches *all,
                                               const json_t *candidates, const char *branch);
/* The same for this worktree's detached HEAD. */
struct pfs_git_origin pfs_git_origin_of_head(const struct pfs_git_checkout *checkout,
                                             const json_t *candidates);

/* A text that stands for this visit of a detached HEAD. Commits leave it as it is, and each
 * checkout, such as a step of a bisect, changes it. */
struct pfs_path pfs_git_visit(void);

/* The names that a branch has had before, the latest first, in an array for the caller. */
json_t *pfs_git_former_names(const char *branch) PFS_MUST_USE;

#endif
