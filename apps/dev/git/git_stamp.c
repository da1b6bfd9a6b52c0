/* Detects changes to git's files. git changes each of them by renaming a new file over it. We keep
 * the old file open, so its inode number can't be reused, and a replaced file always has a
 * different number. */
#include "apps/dev/git/git_stamp.h"

#include <errno.h>
#include <fcntl.h>
#include <unistd.h>

/* As in gitrepository-layout(5). With reftables, HEAD itself never changes. */
static const struct {
    const char *name;
    bool is_common; /* to all worktrees */
} watched[PFS_GIT_STAMP_FILES] = {
    {"HEAD", false},
    {"reftable/tables.list", false},
    {"rebase-merge/head-name", false},
    {"rebase-apply/head-name", false},
    {"BISECT_START", false},
    {"config", true},
};

void pfs_git_stamp_release(struct pfs_git_stamp *s)
{
    for (struct pfs_git_stamped *f = s->files; f < s->files + PFS_GIT_STAMP_FILES; f++) {
        if (f->st.st_mode)
            close(f->fd);
        *f = (struct pfs_git_stamped){0};
    }
}

void pfs_git_stamp_take(struct pfs_git_stamp *s, const struct pfs_git *git)
{
    pfs_git_stamp_release(s);
    for (unsigned i = 0; i < PFS_GIT_STAMP_FILES; i++) {
        struct pfs_git_stamped *f = &s->files[i];

        f->path =
            pfs_path("%s/%s", watched[i].is_common ? git->common.s : git->dir.s, watched[i].name);
        f->fd = open(f->path.s, O_PATH | O_CLOEXEC);
        if (f->fd >= 0 && fstat(f->fd, &f->st) != 0)
            close(f->fd);
    }
}

static bool is_unchanged(const struct pfs_git_stamped *f)
{
    struct stat now;

    if (stat(f->path.s, &now) != 0)
        return (errno == ENOENT || errno == ENOTDIR) && !f->st.st_mode;
    return now.st_ino == f->st.st_ino && now.st_size == f->st.st_size &&
           now.st_ctim.tv_sec == f->st.st_ctim.tv_sec &&
           now.st_ctim.tv_nsec == f->st.st_ctim.tv_nsec;
}

bool pfs_git_stamp_holds(const struct pfs_git_stamp *s)
{
    for (unsigned i = 0; i < PFS_GIT_STAMP_FILES; i++)
        if (!*s->files[i].path.s || !is_unchanged(&s->files[i]))
            return false;
    return true;
}
