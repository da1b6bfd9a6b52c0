/* Finds where a cluster lies in its branch, and lists its parts that may be links. */
#include <dirent.h>
#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>

#include "fs/tree/tree.h"
#include "pg/cluster/cluster.h"

int pfs_pg_root_length(const char *path, dev_t device, size_t *out)
{
    struct pfs_path at = pfs_path("%s", path);
    struct stat st;
    char *slash;

    for (*out = 0;; *slash = '\0') {
        if (stat(at.s, &st) != 0)
            return pfs_fail_errno(errno, "%s", at.s);
        if (st.st_dev == device && pfs_st_ino_inode(st.st_ino) == PFS_ROOT_INO)
            *out = strlen(at.s);
        slash = strrchr(at.s, '/');
        if (*out || st.st_dev != device || !slash || slash == at.s)
            return 0;
    }
}

int pfs_pg_cluster_pgdata(const struct pfs_pg_cluster *c, struct pfs_path *out)
{
    struct pfs_path real;
    struct stat st;
    size_t len;
    int err;

    if (!realpath(c->data, real.s) || stat(real.s, &st) != 0)
        return pfs_fail_errno(errno, "%s", c->data);
    err = pfs_pg_root_length(real.s, st.st_dev, &len);
    *out = pfs_path("%s", real.s[len] ? real.s + len : "/");
    return err;
}

static int each_part_in(const char *data, const char *in, pfs_pg_part_cb *cb, void *ctx)
{
    const struct pfs_path path = pfs_path("%s/%s", data, in);
    DIR *dir = opendir(path.s);
    const struct dirent *entry;
    int err = 0;

    if (!dir)
        return errno == ENOENT ? 0 : pfs_fail_errno(errno, "%s", path.s);
    for (errno = 0; !err && (entry = readdir(dir)); errno = 0)
        if (entry->d_name[0] != '.')
            err = cb(ctx, data, pfs_path("%s/%s", in, entry->d_name).s);
    if (!err && errno)
        err = pfs_fail_errno(errno, "%s", path.s);
    closedir(dir);
    return err;
}

int pfs_pg_cluster_each_part(const char *data, pfs_pg_part_cb *cb, void *ctx)
{
    /* Everything that a server writes, except its log and statistics, which may be anywhere. */
    static const char *const parts[] = {
        "base",         "global",    "pg_commit_ts", "pg_dynshmem", "pg_logical",
        "pg_multixact", "pg_notify", "pg_replslot",  "pg_serial",   "pg_snapshots",
        "pg_subtrans",  "pg_tblspc", "pg_twophase",  "pg_wal",      "pg_xact"};
    int err = 0;

    for (unsigned i = 0; i < sizeof(parts) / sizeof(parts[0]) && !err; i++)
        err = cb(ctx, data, parts[i]);
    if (!err)
        err = each_part_in(data, "base", cb, ctx);
    return err ? err : each_part_in(data, "pg_tblspc", cb, ctx);
}
