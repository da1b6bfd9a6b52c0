/* Asks git about the working directory's repository, and records there which database a branch has.
 *
 * The record is the variable branch.NAME.pagefs-TOKEN in the repository's configuration. git moves
 * it with a branch that is renamed, and removes it with one that is deleted. So it tells a branch
 * from a later one of the same name. The token keeps apart several projects of one repository. */
#ifndef PFS_PG_DEV_GIT_REPO_H
#define PFS_PG_DEV_GIT_REPO_H

#include <jansson.h>

#include "base/child.h"
#include "base/path.h"

struct pfs_git {
    bool found;
    struct pfs_path common; /* what all worktrees share; without git, where that would be */
    struct pfs_path dir;    /* this worktree's own files; the same for the first worktree */
};

/* Find the repository. That there is none is no error. */
int pfs_git_find(struct pfs_git *git) PFS_MUST_USE;

/* Run git with these arguments. *lines, unless that is NULL, gets an array of the lines that it has
 * printed, which the caller releases in any case.
 * Errors: PFS_ENOENT it says no, by exit status 1; PFS_EIO, with its message. */
int pfs_git_ask(const char *const *args, json_t **lines) PFS_MUST_USE;
/* The same for one line; "" after any failure. */
struct pfs_path pfs_git_line(const char *const *args);

struct pfs_git_checkout {
    struct pfs_path branch;   /* also while it is being rebased; "": HEAD is detached */
    struct pfs_path bisected; /* the branch on which a bisect has begun, or "" */
};
/* Find out what is checked out. */
int pfs_git_checkout(const struct pfs_git *git, struct pfs_git_checkout *out) PFS_MUST_USE;

struct pfs_git_branches {
    json_t *present;     /* name: true. With those that are checked out and have no commit yet */
    json_t *records;     /* name: number. While git renames a branch, the old name has it */
    json_t *rivals;      /* name: all its numbers, if `git branch -M` or `-C` has left several */
    json_t *checked_out; /* name: its commit */
    bool has_token;      /* this repository has had records; a new clone hasn't */
};
/* Read all branches. The caller releases them in any case. */
int pfs_git_branches_read(const char *token, struct pfs_git_branches *out) PFS_MUST_USE;
void pfs_git_branches_release(struct pfs_git_branches *b);

/* Record a branch's database. Errors: PFS_EACCES the repository is another user's; PFS_EIO. */
int pfs_git_record(const struct pfs_git *git, const char *token, const char *branch,
                   uint64_t database) PFS_MUST_USE;

#endif
