/* Verifies with a few system calls that a worktree still has the same thing checked out, and that
 * no branch was renamed or deleted. What has changed, if anything, only git can tell. */
#ifndef PFS_APPS_DEV_GIT_GIT_STAMP_H
#define PFS_APPS_DEV_GIT_GIT_STAMP_H

#include <sys/stat.h>

#include "apps/dev/git/git_repo.h"

#define PFS_GIT_STAMP_FILES 6

/* The state of git's files at one moment. Initially zeroed. */
struct pfs_git_stamp {
    struct pfs_git_stamped {
        struct pfs_path path;
        struct stat st; /* zeroed if the file is missing */
        int fd;         /* open unless the file is missing */
    } files[PFS_GIT_STAMP_FILES];
};

/* Record the current state of git's files in *s, replacing the previous state. */
void pfs_git_stamp_take(struct pfs_git_stamp *s, const struct pfs_git *git);
/* Whether git's files are unchanged since pfs_git_stamp_take(). False if no state was recorded, or
 * the files can't be checked. */
bool pfs_git_stamp_holds(const struct pfs_git_stamp *s);
/* Forget the noted state, and close its files. */
void pfs_git_stamp_release(struct pfs_git_stamp *s);

#endif
