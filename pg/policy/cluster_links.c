/* Handles links from a data directory to parts of the cluster elsewhere: its WAL and tablespaces.
 * In a copy they still lead to the original's files, to which a server on the copy would write. */
#include <dirent.h>
#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/path.h"
#include "fs/postgres/exclusive_backup.h"
#include "fs/postgres/pg_recovery.h"
#include "fs/tree/tree.h"
#include "pg/cluster/cluster.h"
#include "pg/cluster/owner.h"
#include "pg/policy/cluster_detach.h"
#include "pg/scratch/scratch_databases.h"

static unsigned depth(const char *path)
{
    unsigned n = 0;

    for (; *path; path++)
        n += *path == '/';
    return n;
}

/* Find the directory in the branch of `data` that corresponds to `real` in its own branch. out is
 * the new target for the link `name` in the data directory, or "" if the link needn't change. */
static int lead_here(const char *data, const char *name, const char *real, bool original, char *out,
                     size_t size)
{
    char here[2 * PATH_MAX];
    struct stat st, there;
    size_t ours, theirs = 0, len = 0;
    int err;

    out[0] = '\0';
    if (stat(data, &st) != 0)
        return pfs_fail_errno(errno, "%s", data);
    if ((err = pfs_pg_root_length(data, st.st_dev, &ours)) ||
        (ours && (err = pfs_pg_root_length(real, st.st_dev, &theirs))))
        return err;
    if (!theirs && original)
        return 0;
    if (!theirs)
        return pfs_fail(PFS_EINVAL,
                        "%s/%s leads to %s, which is not part of the branch: a server on the copy "
                        "would write to the original's files",
                        data, name, real);
    snprintf(here, sizeof(here), "%.*s%s", (int)ours, data, real + theirs);
    if (stat(here, &st) != 0 || stat(real, &there) != 0 || !S_ISDIR(st.st_mode) ||
        pfs_st_ino_inode(st.st_ino) != pfs_st_ino_inode(there.st_ino)) /* same name only */
        return pfs_fail(PFS_ENOENT, "%s/%s is a link to %s, but the copy has no %s", data, name,
                        real, here);
    if (original) {
        len = (size_t)snprintf(out, size, "%s", here);
        return len < size ? 0 : pfs_fail(PFS_ENAMETOOLONG, "%s: the path is too long", here);
    }
    for (unsigned n = depth(data + ours) + depth(name); n > 0 && len < size; n--)
        len += (size_t)snprintf(out + len, size - len, "../");
    if (len < size)
        len += (size_t)snprintf(out + len, size - len, "%s", real + theirs + 1);
    return len < size ? 0 : pfs_fail(PFS_ENAMETOOLONG, "%s: the path is too long", here);
}

static int turn_link(const char *data, const char *name, bool original, bool may_dangle)
{
    char path[PATH_MAX + 300], tmp[PATH_MAX + 310], real[PATH_MAX], target[PATH_MAX];
    struct stat st;
    int err;

    snprintf(path, sizeof(path), "%s/%s", data, name);
    if (lstat(path, &st) != 0)
        return errno == ENOENT ? 0 : pfs_fail_errno(errno, "%s", path);
    if (!S_ISLNK(st.st_mode))
        return 0;
    if (!realpath(path, real)) /* then the server reports what is missing */
        return may_dangle && errno == ENOENT
                   ? 0
                   : pfs_fail_errno(errno,
                                    "%s is a link to a part of the cluster, on the volume or "
                                    "elsewhere, which must exist or be mounted",
                                    path);
    err = lead_here(data, name, real, original, target, sizeof(target));
    if (err || !*target)
        return err;
    snprintf(tmp, sizeof(tmp), "%s.new", path);
    (void)unlink(tmp);
    if (symlink(target, tmp) != 0 || rename(tmp, path) != 0)
        return pfs_fail_errno(errno, "changing the link %s", path);
    return 0;
}

/* --- links created by recovery ---------------------------------------------------------------- */

/* Recovering a base backup creates all links listed in its tablespace map. */
static int check_map(const char *data)
{
    const struct pfs_path path = pfs_path("%s/tablespace_map", data);
    struct stat st;

    if (stat(path.s, &st) != 0)
        return errno == ENOENT ? 0 : pfs_fail_errno(errno, "%s", path.s);
    if (st.st_size == 0)
        return 0;
    return pfs_fail(PFS_EBUSY,
                    "%s: this is a base backup that no server has recovered yet, which would lead "
                    "the copy to the original's tablespaces; take a later state, after a server "
                    "has run on it",
                    path.s);
}

struct recovery {
    const char *data;
    bool original;
    bool has_unknown_paths; /* as in struct pfs_pg_cluster */
};

/* A copy's tablespace must be in its own branch. An original's may also be outside the volume. */
static int check_tablespace(void *ctx, const char *location)
{
    const struct recovery *r = ctx;
    char real[PATH_MAX], here[PATH_MAX] = "";
    int err = 0;

    if (!*location) /* in place, in pg_tblspc */
        return 0;
    if (realpath(location, real))
        err = lead_here(r->data, "pg_tblspc", real, true, here, sizeof(here));
    else if (errno != ENOENT)
        err = pfs_fail_errno(errno, "%s", location);
    else if (r->has_unknown_paths)
        return 0;
    if (err && err != PFS_ENOENT)
        return err;
    if (!err && (*here ? strcmp(here, real) == 0 : r->original))
        return 0;
    return pfs_fail(PFS_EBUSY,
                    "the tablespace at %s was made after the last checkpoint that this state has, "
                    "so recovery would point the server at the original's files; use a later "
                    "state, after a CHECKPOINT there",
                    location);
}

/* Recovery repeats the creation of each tablespace made since the last checkpoint, at the same
 * absolute path. Unless a sandbox leads that path elsewhere, a copy's server would delete and
 * overwrite the original's files. */
static int check_recovery(const struct pfs_pg_cluster *c, const char *data, bool original)
{
    struct recovery recovery = {data, original, c->has_unknown_paths};
    struct pfs_pg_control control;
    int err = original ? 0 : check_map(data);

    if (err || c->sandbox.is_token)
        return err;
    err = pfs_pg_cluster_control(c, PFS_PG_CONTROL_HEAD, &control);
    if (!err)
        err = pfs_pg_recovery_tablespaces(data, &control, check_tablespace, &recovery);
    /* Its user has set it up to get that WAL from an archive or a primary. */
    if ((err == PFS_ENOENT || err == PFS_ECORRUPT) && original &&
        (pfs_exists(data, "recovery.signal") || pfs_exists(data, "standby.signal") ||
         pfs_exists(data, "recovery.conf")))
        return 0;
    if (err && err != PFS_EBUSY)
        pfs_context(err, "can't find out which tablespaces its recovery would create");
    return err;
}

/* --- links created by a standby --------------------------------------------------------------- */

static int set_writable(const struct pfs_pg_cluster *c, bool writable, bool *changed)
{
    const struct pfs_path path = pfs_path("%s/pg_tblspc", c->data);
    struct stat st;

    *changed = false;
    if (stat(path.s, &st) != 0)
        return errno == ENOENT ? 0 : pfs_fail_errno(errno, "%s", path.s);
    *changed = writable != ((st.st_mode & S_IWUSR) != 0);
    if (*changed && chmod(path.s, (st.st_mode & 07777) ^ S_IWUSR) != 0)
        return pfs_fail_errno(errno, "%s", path.s);
    return 0;
}

int pfs_pg_cluster_lock_tablespaces(const struct pfs_pg_cluster *c)
{
    bool changed;
    int err;

    pfs_pg_owner_begin(c);
    err = set_writable(c, false, &changed);
    pfs_pg_owner_end();
    return err;
}

static int is_entry(const struct dirent *entry)
{
    return entry->d_name[0] != '.';
}

static bool is_empty(const char *path)
{
    DIR *dir = opendir(path);
    const struct dirent *entry;
    bool empty;

    if (!dir)
        return false;
    errno = 0;
    while ((entry = readdir(dir)) && !is_entry(entry))
        continue;
    empty = !entry && errno == 0;
    closedir(dir);
    return empty;
}

/* The standby has emptied the tablespaces that were dropped, but couldn't remove their links. */
static void unlink_dropped(const struct pfs_pg_cluster *c)
{
    DIR *dir = opendir(pfs_path("%s/pg_tblspc", c->data).s);
    const struct dirent *entry;

    while (dir && (entry = readdir(dir)))
        if (is_entry(entry) && is_empty(pfs_path("%s/pg_tblspc/%s", c->data, entry->d_name).s))
            (void)unlinkat(dirfd(dir), entry->d_name, 0);
    if (dir)
        closedir(dir);
}

int pfs_pg_cluster_unlock_tablespaces(const struct pfs_pg_cluster *c)
{
    bool changed;
    int err;

    pfs_pg_owner_begin(c);
    err = set_writable(c, true, &changed);
    if (!err && changed)
        unlink_dropped(c);
    pfs_pg_owner_end();
    return err;
}

/* --- all links -------------------------------------------------------------------------------- */

static int turn_part(void *recovery, const char *data, const char *name)
{
    const struct recovery *r = recovery;

    if (strncmp(name, "base", strlen("base")) == 0 && pfs_pg_scratch_is_linked(data))
        return 0; /* the scratch directory is this branch's own */
    return turn_link(data, name, r->original, r->original || r->has_unknown_paths);
}

static int make_part_relative(void *ctx, const char *data, const char *name)
{
    const int err = turn_link(data, name, false, true);

    (void)ctx;
    return err == PFS_EINVAL ? 0 : err; /* it leads out of the volume */
}

int pfs_pg_cluster_make_links_relative(const struct pfs_pg_cluster *c)
{
    char data[PATH_MAX];

    if (!realpath(c->data, data))
        return pfs_fail_errno(errno, "%s", c->data);
    return pfs_pg_cluster_each_part(data, make_part_relative, NULL);
}

int pfs_pg_cluster_redirect_links(const struct pfs_pg_cluster *c, bool original)
{
    char data[PATH_MAX];
    int err;

    if (!realpath(c->data, data))
        return pfs_fail_errno(errno, "%s", c->data);
    if ((err = pfs_pg_scratch_take_in(c)) || (err = pfs_exclusive_backup_cancel(data)) ||
        (err = pfs_pg_cluster_unlock_tablespaces(c)) ||
        (err = pfs_pg_cluster_each_part(data, turn_part,
                                        &(struct recovery){data, original, c->has_unknown_paths})))
        return err;
    return check_recovery(c, data, original);
}
