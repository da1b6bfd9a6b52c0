#include "pg/cluster/external_dirs.h"

#include <ctype.h>
#include <errno.h>
#include <fts.h>
#include <stdlib.h>
#include <sys/stat.h>

#include "base/path.h"

static int is_outside(void *ctx, const char *data, const char *name)
{
    const struct stat *dir = ctx;
    struct stat st;

    return stat(pfs_path("%s/%s", data, name).s, &st) == 0 ? st.st_dev != dir->st_dev
                                                           : errno != ENOENT;
}

bool pfs_pg_external_dirs_may_exist(const char *data)
{
    struct stat dir;

    return stat(data, &dir) != 0 || pfs_pg_cluster_each_part(data, is_outside, &dir) != 0;
}

static bool is_later(const struct timespec *a, const struct timespec *b)
{
    return a->tv_sec != b->tv_sec ? a->tv_sec > b->tv_sec : a->tv_nsec > b->tv_nsec;
}

/* The names of tables' files and of WAL begin with a digit; those of temporary ones don't. A
 * directory that has such files counts, too, since one may have been removed from it. */
static int find_later(char *dir, const struct timespec *time, bool *found)
{
    FTS *all = fts_open((char *[]){dir, NULL}, FTS_PHYSICAL | FTS_NOCHDIR, NULL);
    FTSENT *f;
    int errnum = all ? 0 : errno;

    *found = false;
    while (!errnum && !*found && (f = fts_read(all))) {
        const bool counts = f->fts_level == 0 || isdigit((unsigned char)*f->fts_name);

        if (f->fts_info == FTS_F ? counts : f->fts_info == FTS_DP && f->fts_number) {
            f->fts_parent->fts_number = 1;
            *found = is_later(&f->fts_statp->st_mtim, time);
        } else if (counts && (f->fts_info == FTS_DNR || f->fts_info == FTS_NS)) {
            errnum = f->fts_errno == ENOENT ? 0 : f->fts_errno;
        }
    }
    if (all)
        fts_close(all);
    return errnum ? pfs_fail_errno(errnum, "%s", dir) : 0;
}

static int check_part(void *ctx, const char *data, const char *name)
{
    const struct stat *control = ctx;
    const struct pfs_path link = pfs_path("%s/%s", data, name);
    char real[PATH_MAX];
    struct stat st;
    bool changed;
    int err;

    if (!realpath(link.s, real) || stat(real, &st) != 0)
        return errno == ENOENT ? 0 : pfs_fail_errno(errno, "%s", link.s);
    if (st.st_dev == control->st_dev)
        return 0;
    err = find_later(real, &control->st_mtim, &changed);
    if (err || !changed)
        return err;
    return pfs_fail(PFS_EINVAL,
                    "%s leads to %s, which is outside the volume and can't go back in time: it has "
                    "changed since that state, and Postgres would mix the two",
                    name, real);
}

int pfs_pg_external_dirs_check(const struct pfs_pg_cluster *c)
{
    const struct pfs_path path = pfs_path("%s/global/pg_control", c->data);
    struct stat control;

    if (stat(path.s, &control) != 0)
        return pfs_fail_errno(errno, "%s", path.s);
    return pfs_pg_cluster_each_part(c->data, check_part, &control);
}
