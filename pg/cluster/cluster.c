#include "pg/cluster/cluster.h"

#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/path.h"
#include "pg/cluster/owner.h"

#define LEVELS 2 /* below the root; Debian uses VERSION/NAME */

/* --- the data directory ----------------------------------------------------------------------- */

/* The last path that this thread's search was not allowed to look into; empty: none. */
static _Thread_local char closed[PATH_MAX];

/* A path that is missing or closed to this user doesn't end the search. */
static int not_seen(const char *path)
{
    if (errno == EACCES) {
        snprintf(closed, sizeof(closed), "%s", path);
        return 0;
    }
    return errno == ENOENT || errno == ENOTDIR ? 0 : pfs_fail_errno(errno, "%s", path);
}

/* Returns 1 if the file exists, 0 if not, or an error. */
static int has_file(const char *dir, const char *name)
{
    char path[PATH_MAX];
    struct stat st;

    if (snprintf(path, sizeof(path), "%s/%s", dir, name) >= (int)sizeof(path))
        return 0;
    if (stat(path, &st) == 0)
        return S_ISREG(st.st_mode);
    return not_seen(path);
}

/* Whether this is a data directory: 1, 0, or an error. The directories of databases have a
 * PG_VERSION, too, but no control file. */
static int is_data(const char *dir)
{
    int found = has_file(dir, "PG_VERSION");

    return found == 1 ? has_file(dir, "global/pg_control") : found;
}

static int search(const char *root, const char *relative, unsigned levels, pfs_pg_data_cb *cb,
                  void *ctx)
{
    char path[PATH_MAX], below[PATH_MAX];
    const struct dirent *entry;
    int err;
    DIR *dir;

    snprintf(path, sizeof(path), "%s%s%s", root, *relative ? "/" : "", relative);
    err = is_data(path);
    if (err == 1)
        return cb(ctx, relative);
    if (err || !levels)
        return err;
    dir = opendir(path);
    if (!dir)
        return not_seen(path);
    for (errno = 0; !err && (entry = readdir(dir)); errno = 0) {
        if (entry->d_name[0] == '.' || (entry->d_type != DT_DIR && entry->d_type != DT_UNKNOWN))
            continue;
        if (snprintf(below, sizeof(below), "%s%s%s", relative, *relative ? "/" : "",
                     entry->d_name) < (int)sizeof(below))
            err = search(root, below, levels - 1, cb, ctx);
    }
    if (!err && errno)
        err = pfs_fail_errno(errno, "%s", path);
    closedir(dir);
    return err;
}

static int fail_closed(void)
{
    return pfs_fail(PFS_EACCES,
                    "can't look for a cluster: %s: Permission denied. Run this as root, or as the "
                    "owner of the data directory",
                    closed);
}

int pfs_pg_cluster_each(const char *root, const char *pgdata, pfs_pg_data_cb *cb, void *ctx)
{
    char path[PATH_MAX];
    int found;

    *closed = '\0';
    if (!pgdata)
        return search(root, "", LEVELS, cb, ctx);
    snprintf(path, sizeof(path), "%s/%s", root, pgdata);
    found = is_data(path);
    if (found)
        return found == 1 ? cb(ctx, pgdata + strspn(pgdata, "/")) : found;
    if (*closed)
        return fail_closed();
    return pfs_fail(
        PFS_ENOENT,
        "%s is not a data directory of Postgres in this branch: it has no PG_VERSION or "
        "no global/pg_control",
        pgdata);
}

struct found {
    unsigned n;
    char first[PATH_MAX];
    char names[1024];
};

static int note_data(void *ctx, const char *relative)
{
    struct found *f = ctx;
    size_t len = strlen(f->names);

    if (f->n++ == 0)
        snprintf(f->first, sizeof(f->first), "%s", relative);
    snprintf(f->names + len, sizeof(f->names) - len, "%s%s", len ? ", " : "",
             *relative ? relative : "/");
    return 0;
}

static int choose(const char *root, const char *pgdata, char *relative)
{
    struct found found = {0};
    int err = pfs_pg_cluster_each(root, pgdata, note_data, &found);

    if (err)
        return err;
    if (found.n == 0 && *closed)
        return fail_closed();
    if (found.n == 0 && pfs_exists(root, PFS_PG_IMPORT_DIR))
        return pfs_fail(PFS_ENOENT,
                        "there is no cluster yet, since its import wasn't complete at that point. "
                        "Choose a later one, or repeat the import if it has failed");
    if (found.n == 0)
        return pfs_fail(PFS_ENOENT,
                        "there is no cluster of Postgres in this branch: no directory with "
                        "PG_VERSION and global/pg_control in its root or two levels below "
                        "(--pgdata names one that is deeper)");
    if (found.n > 1)
        return pfs_fail(PFS_EINVAL, "there are several clusters (%s): choose one with --pgdata",
                        found.names);
    snprintf(relative, PATH_MAX, "%s", found.first);
    return 0;
}

static int read_version(struct pfs_pg_cluster *c)
{
    FILE *f;
    int err = pfs_pg_read_as_owner(c->data, "PG_VERSION", &f);
    bool ok;

    if (err)
        return err;
    ok = fscanf(f, "%15[0-9.]", c->version) == 1;
    fclose(f);
    return ok ? 0 : pfs_fail(PFS_EINVAL, "%s/PG_VERSION doesn't contain a version", c->data);
}

/* Refuse a link that leads out of the branch, for example to the original of a copy. */
static int check_inside(const char *root, const char *data)
{
    char real_root[PATH_MAX], real[PATH_MAX];
    size_t len;

    if (!realpath(root, real_root))
        return pfs_fail_errno(errno, "%s", root);
    if (!realpath(data, real))
        return pfs_fail_errno(errno, "%s", data);
    len = strlen(real_root);
    if (strncmp(real, real_root, len) == 0 && (real[len] == '/' || !real[len]))
        return 0;
    return pfs_fail(PFS_EINVAL, "%s is a link to %s, which is not in the branch", data, real);
}

int pfs_pg_cluster_find(const char *root, const char *pgdata, struct pfs_pg_cluster *out)
{
    char relative[PATH_MAX];
    struct stat st;
    int err = choose(root, pgdata, relative);

    *out = (struct pfs_pg_cluster){0};
    if (err)
        return err;
    if (snprintf(out->data, sizeof(out->data), "%s%s%s", root, *relative ? "/" : "", relative) >=
        (int)sizeof(out->data))
        return pfs_fail(PFS_ENAMETOOLONG, "the path of the data directory is too long");
    err = check_inside(root, out->data);
    if (err)
        return err;
    if (stat(out->data, &st) != 0)
        return pfs_fail_errno(errno, "%s", out->data);
    err = pfs_pg_owner_look_up(&st, out);
    if (err)
        return err;
    if (st.st_uid == 0)
        return pfs_fail(PFS_EPERM, "%s belongs to root, but Postgres refuses to run as root",
                        out->data);
    if (geteuid() != 0 && geteuid() != st.st_uid)
        return pfs_fail(PFS_EPERM, "%s belongs to %s: only that user and root can start it",
                        out->data, *out->user ? out->user : "another user");
    return read_version(out);
}

int pfs_pg_cluster_open(const char *root, const char *pgdata, const char *bindir,
                        struct pfs_pg_cluster *out)
{
    const int err = pfs_pg_cluster_find(root, pgdata, out);

    return err ? err : pfs_pg_cluster_programs(out, bindir);
}
