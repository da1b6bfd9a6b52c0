/* Asks git about the working directory's repository, and records there which `pagefs dev` database
 * belongs to each git branch.
 *
 * The record is the variable branch.NAME.pagefs-TOKEN in the repository's configuration. git moves
 * it with a branch that is renamed, and removes it with one that is deleted. So the record
 * distinguishes a branch from a later one of the same name. The token keeps apart several projects
 * of one repository. */
#ifndef PFS_APPS_DEV_GIT_GIT_REPO_H
#define PFS_APPS_DEV_GIT_GIT_REPO_H

#include "apps/dev/text_list.h"
#include "base/child.h"
#include "base/path.h"

struct pfs_git {
    bool found;
    /* The git directory that all worktrees share; outside a repository, the path that it would
     * have. */
    struct pfs_path common;
    struct pfs_path dir; /* this worktree's git directory; equals `common` in the main worktree */
    struct pfs_path refusal; /* why git can't read the repository that is there; or "" */
};

/* Find the repository. Succeeds outside one, too, with git->found false. */
int pfs_git_find(struct pfs_git *git) PFS_MUST_USE;
/* Refuse a repository that git can't read, which must not pass for a plain directory.
 * Errors: PFS_EIO, with git's reason. */
int pfs_git_check(const struct pfs_git *git) PFS_MUST_USE;

/* Run git with these arguments. *lines, unless that is NULL, gets the lines that it has
 * printed, which the caller releases in any case.
 * Errors: PFS_ENOENT its exit status is 1, which means "no"; PFS_EIO, with its message. */
int pfs_git_ask(const char *const *args, struct pfs_text_list *lines) PFS_MUST_USE;
/* Run git, and return one line of its output; "" after any failure. */
struct pfs_path pfs_git_line(const char *const *args);

struct pfs_git_checkout {
    struct pfs_path branch;   /* also while it is being rebased; "": HEAD is detached */
    struct pfs_path bisected; /* the branch on which a bisect has begun, or "" */
};
/* Find out what is checked out. */
int pfs_git_checkout(const struct pfs_git *git, struct pfs_git_checkout *out) PFS_MUST_USE;

#define PFS_GIT_COMMIT_BYTES 65 /* a SHA-256 in hexadecimal, and a '\0' */

struct pfs_git_branch {
    char *name;
    /* It has a commit, or is checked out. Otherwise there is only a record under this name, as
     * while git renames a branch. */
    bool exists;
    char tip[PFS_GIT_COMMIT_BYTES]; /* its commit; or "" */
    /* The database's id (`line_id` in dev_state.h) in the branch's last record; 0: no record. */
    uint64_t database;
    uint64_t *records; /* all its records: `git branch -M` and `-C` leave several */
    size_t n_records;
};

struct pfs_git_branches {
    struct pfs_git_branch *items;
    size_t n;
    struct pfs_text_list checked_out; /* names, in the order of the worktrees */
    bool has_token;                   /* this repository has had records; a new clone hasn't */
};

/* Read all branches. The caller releases them in any case. Errors: PFS_EIO; PFS_ENOMEM. */
int pfs_git_branches_read(const char *token, struct pfs_git_branches *out) PFS_MUST_USE;
void pfs_git_branches_release(struct pfs_git_branches *b);

/* Find the entry with this name; NULL if there is none. */
struct pfs_git_branch *pfs_git_branch_find(const struct pfs_git_branches *b, const char *name);
/* Whether a branch of this name exists. */
bool pfs_git_branch_exists(const struct pfs_git_branches *b, const char *name);
/* The id of the database that is recorded for the git branch `name`; or 0. */
uint64_t pfs_git_branch_database(const struct pfs_git_branches *b, const char *name);

/* A commit and its latest ancestors, each before its parents. The caller releases them in any case.
 * Errors: PFS_EIO. */
int pfs_git_ancestors(const char *commit, struct pfs_text_list *out) PFS_MUST_USE;
/* Whether the commit `from` is known to be in the history of `to`. */
bool pfs_git_is_ancestor(const char *from, const char *to);
/* Get the lines of the diff between two commits, with context. The caller releases them even after
 * an error. */
int pfs_git_diff(const char *from, const char *to, struct pfs_text_list *out) PFS_MUST_USE;
/* Whether `to` may have added files since it diverged from `from`. */
bool pfs_git_adds_files(const char *from, const char *to);

/* Record a branch's database. Errors: PFS_EACCES the repository is another user's; PFS_EIO. */
int pfs_git_record(const struct pfs_git *git, const char *token, const char *branch,
                   uint64_t database) PFS_MUST_USE;

#endif
