#include "pg/import/transfer.h"

#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/file.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/beneath.h"
#include "base/notice.h"
#include "base/path.h"
#include "pg/cluster/cluster.h"
#include "pg/cluster/copy_files.h"
#include "pg/cluster/owner.h"
#include "pg/cluster/run_tool.h"
#include "pg/policy/cluster_detach.h"

#define WORK PFS_PG_IMPORT_DIR

static void place_copy(struct pfs_pg_transfer *t, const char *dir)
{
    snprintf(t->to.data, sizeof(t->to.data), "%s", pfs_path("%s/data", dir).s);
    snprintf(t->to.config, sizeof(t->to.config), "%s", pfs_path("%s/data/postgresql.conf", dir).s);
}

/* The cluster's owner may replace the work directory by a link, so both are held open. */
static int move(const struct pfs_pg_transfer *t, int from, int to, const char *name)
{
    struct stat st;

    if (fstatat(from, name, &st, AT_SYMLINK_NOFOLLOW) != 0)
        return errno == ENOENT ? 0 : pfs_fail_errno(errno, "%s/%s", t->work.s, name);
    if (!S_ISDIR(st.st_mode))
        return pfs_fail(PFS_ENOTDIR, "%s of the copy in %s isn't a directory: remove it", name,
                        t->target.s);
    if (renameat(from, name, to, name) != 0)
        return pfs_fail_errno(errno, "moving %s of the copy in %s", name, t->target.s);
    return 0;
}

static int open_target(struct pfs_pg_transfer *t, const char *target)
{
    const bool made = mkdir(target, 0755) == 0;

    if (made || errno == EEXIST)
        t->target_fd = open(target, O_RDONLY | O_DIRECTORY | O_CLOEXEC | (made ? O_NOFOLLOW : 0));
    if (t->target_fd < 0 || (made && fchmod(t->target_fd, 0755) != 0) ||
        !realpath(target, t->target.s))
        return pfs_fail_errno(errno, "%s", target);
    return 0;
}

static int each_name(const struct pfs_pg_transfer *t, const char *in, const char *name,
                     int (*cb)(const struct pfs_pg_transfer *t, const char *name))
{
    const int fd = pfs_beneath_open_in(in, name, O_RDONLY | O_DIRECTORY);
    DIR *dir = fd < 0 ? NULL : fdopendir(fd);
    const struct dirent *entry;
    int err = 0;

    if (!dir) {
        pfs_close_quietly(fd);
        return errno == ENOENT ? 0 : pfs_beneath_fail(errno, "%s/%s", in, name);
    }
    while (!err && (errno = 0, entry = readdir(dir)) != NULL)
        if (entry->d_name[0] != '.')
            err = cb(t, entry->d_name);
    if (!err && errno)
        err = pfs_fail_errno(errno, "%s/%s", in, name);
    closedir(dir);
    return err;
}

static int refuse_foreign(const struct pfs_pg_transfer *t, const char *name)
{
    return pfs_fail(PFS_EEXIST, "%s has %s, and doesn't belong to the cluster's owner: remove it",
                    t->work.s, name);
}

/* Root gives the directory away only while it is empty: anybody who may write to the target can
 * give that name to a directory of somebody else. */
static int open_work(struct pfs_pg_transfer *t)
{
    struct stat st;
    int err;

    if (mkdirat(t->target_fd, WORK, 0700) == 0 || errno == EEXIST)
        t->work_fd = openat(t->target_fd, WORK, O_RDONLY | O_DIRECTORY | O_NOFOLLOW | O_CLOEXEC);
    if (t->work_fd < 0 || fstat(t->work_fd, &st) != 0)
        return pfs_fail_errno(errno, "%s", t->work.s);
    if (geteuid() != 0 || st.st_uid == t->from->uid)
        return 0;
    err = each_name(t, pfs_path("/proc/self/fd/%d", t->work_fd).s, ".", refuse_foreign);
    if (!err && fchown(t->work_fd, t->from->uid, t->from->gid) != 0)
        err = pfs_fail_errno(errno, "%s", t->work.s);
    return err;
}

int pfs_pg_transfer_begin(const struct pfs_pg_cluster *from, const char *target,
                          enum pfs_pg_transfer_mode mode, struct pfs_pg_transfer *t)
{
    const bool replaces = mode == PFS_TRANSFER_REPLACES, updates = mode == PFS_TRANSFER_UPDATES;
    struct stat st;
    bool is_cluster, has_data, has_tablespaces;
    int err;

    *t = (struct pfs_pg_transfer){.from = from,
                                  .to = *from,
                                  .replaces = replaces,
                                  .target_fd = -1,
                                  .work_fd = -1,
                                  .progress = isatty(STDERR_FILENO)};
    err = open_target(t, target);
    if (err)
        return err;
    t->work = pfs_path("%s/" WORK, t->target.s);
    place_copy(t, t->work.s);
    t->resumes = pfs_beneath_stat(t->target_fd, WORK "/data", &st) == 0;
    if ((err = pfs_check_exists(target, "PG_VERSION", &is_cluster)) ||
        (err = pfs_check_exists(target, "data", &has_data)) ||
        (err = pfs_check_exists(target, "tablespaces", &has_tablespaces)))
        return err;
    if (is_cluster || (mode == PFS_TRANSFER_NEW && (has_data || (has_tablespaces && !t->resumes))))
        return pfs_fail(PFS_EEXIST, "the target already has a cluster, or a directory data or "
                                    "tablespaces: choose an empty one");
    if (t->resumes && !S_ISDIR(st.st_mode))
        return pfs_fail(PFS_ENOTDIR, "%s isn't a directory: remove it", t->to.data);
    err = open_work(t);
    if (err)
        return err;
    if (flock(t->work_fd, LOCK_EX | LOCK_NB) != 0)
        return pfs_fail(PFS_EBUSY, "another command is copying a cluster to %s", target);
    if (t->resumes)
        pfs_notice("going on from where an earlier attempt stopped");
    t->resumes |= updates;
    if (updates && (err = move(t, t->target_fd, t->work_fd, "data")))
        return err;
    /* It may have been interrupted at its very end. */
    return replaces ? 0 : move(t, t->target_fd, t->work_fd, "tablespaces");
}

void pfs_pg_transfer_release(struct pfs_pg_transfer *t)
{
    pfs_close_quietly(t->work_fd);
    pfs_close_quietly(t->target_fd);
    t->work_fd = t->target_fd = -1;
}

/* --- files ------------------------------------------------------------------------------------ */

/* Copy the entries that match `only`. In a first attempt, the bulk of them is copied ahead, which
 * is much faster. rsync has the last word: it follows links that lead out of the directory, so that
 * the copy stands alone. The original may have changed since an earlier attempt, and file times are
 * too coarse to tell. */
static int copy_dir(const struct pfs_pg_transfer *t, const char *from, const char *to,
                    const char *only, const char *bulk)
{
    const struct pfs_path source = pfs_path("%s/%s", t->from->data, from);
    const struct pfs_path copy = pfs_path("%s/%s", t->work.s, to);
    const bool trusts_times = t->is_patched && strcmp(from, "pg_wal") != 0;
    int err;

    pfs_notice("copying %s", to);
    if (!t->resumes && !t->patches && (err = pfs_pg_copy_files(t->from, source.s, copy.s, bulk)))
        return err;
    return pfs_pg_run_tool(
        t->from,
        PFS_ARGS("rsync", "-rlpt", "--copy-unsafe-links", "--mkpath", "--delete", "--inplace",
                 "--no-inc-recursive", "--human-readable",
                 t->patches     ? "--no-whole-file"
                 : trusts_times ? "--modify-window=-1"
                 : t->resumes   ? "--checksum"
                                : "--whole-file",
                 t->patches ? "-IB8192" : "-B8192", t->progress ? "--info=progress2" : "--quiet",
                 "--exclude=/pg_wal", "--exclude=/pg_tblspc/*", "--exclude=/postmaster.pid",
                 "--exclude=/postmaster.opts", "--exclude=/lost+found",
                 pfs_path("--include=/%s", only).s, "--exclude=/*", pfs_path("%s/", source.s).s,
                 pfs_path("%s/", copy.s).s));
}

/* An empty one was dropped while the copy was a standby. */
static int link_tablespace(const struct pfs_pg_transfer *t, const char *oid)
{
    bool dropped;

    pfs_pg_owner_begin(&t->to);
    dropped = rmdir(pfs_path("%s/tablespaces/%s", t->work.s, oid).s) == 0;
    pfs_pg_owner_end();
    if (dropped)
        return 0;
    return pfs_pg_run_tool(t->from, PFS_ARGS("ln", "-sfT", pfs_path("../../tablespaces/%s", oid).s,
                                             pfs_path("%s/pg_tblspc/%s", t->to.data, oid).s));
}

/* Clusters of other versions may share a tablespace's directory. */
static int copy_tablespace(const struct pfs_pg_transfer *t, const char *oid)
{
    const struct pfs_path own = pfs_path("PG_%s_*", t->from->version);

    return copy_dir(t, pfs_path("pg_tblspc/%s", oid).s, pfs_path("tablespaces/%s", oid).s, own.s,
                    own.s);
}

static int drop_if_stale(const struct pfs_pg_transfer *t, const char *oid)
{
    bool is_used;
    int err = pfs_check_exists(t->from->data, pfs_path("pg_tblspc/%s", oid).s, &is_used);

    if (err || is_used || (err = pfs_pg_remove_as_owner(&t->to, pfs_path("pg_tblspc/%s", oid).s)))
        return err;
    return pfs_pg_remove_tree_as_owner(t->from, pfs_path("%s/tablespaces/%s", t->work.s, oid).s);
}

int pfs_pg_transfer_drop_stale(const struct pfs_pg_transfer *t)
{
    return each_name(t, t->target.s, WORK "/tablespaces", drop_if_stale);
}

/* The transfer is the first member, so that each_name() passes the rest on. */
struct part_walk {
    struct pfs_pg_transfer transfer;
    pfs_pg_transfer_part_cb *cb;
    void *ctx;
};

static int visit_tablespace(const struct pfs_pg_transfer *t, const char *oid)
{
    const struct part_walk *walk = (const struct part_walk *)t;

    return walk->cb(walk->ctx, pfs_path("%s/pg_tblspc/%s", t->from->data, oid).s,
                    pfs_path("%s/tablespaces/%s", t->work.s, oid).s);
}

int pfs_pg_transfer_each_part(const struct pfs_pg_transfer *t, pfs_pg_transfer_part_cb *cb,
                              void *ctx)
{
    const struct part_walk walk = {*t, cb, ctx};
    const int err = cb(ctx, t->from->data, t->to.data);

    return err ? err : each_name(&walk.transfer, t->from->data, "pg_tblspc", visit_tablespace);
}

int pfs_pg_transfer_clear(const struct pfs_pg_transfer *t)
{
    const int err = pfs_pg_cluster_unlock_tablespaces(&t->to);

    return err ? err : pfs_pg_remove_contents_as_owner(t->from, t->work.s);
}

int pfs_pg_transfer_files(const struct pfs_pg_transfer *t)
{
    int err = copy_dir(t, ".", "data", "*", "base");

    if (!err)
        err = copy_dir(t, "pg_wal", "data/pg_wal", "*", "[0-9A-F]*");
    return err ? err : each_name(t, t->from->data, "pg_tblspc", copy_tablespace);
}

/* --- the end ---------------------------------------------------------------------------------- */

/* On pagefs, syncing the last change syncs all before it; elsewhere syncfs() does. */
static int sync_all(int fd, const char *dir)
{
    return syncfs(fd) != 0 || fsync(fd) != 0 ? pfs_fail_errno(errno, "syncing %s", dir) : 0;
}

/* The old cluster goes into the work directory. Its control file is removed first, so that no state
 * in the history has a cluster without its tablespaces. */
static int set_old_aside(const struct pfs_pg_transfer *t)
{
    struct pfs_pg_cluster old = t->to;
    int err;

    snprintf(old.data, sizeof(old.data), "%s", pfs_path("%s/data", t->target.s).s);
    if ((err = pfs_pg_cluster_unlock_tablespaces(&old)) ||
        (err = pfs_pg_remove_as_owner(&old, "global/pg_control")))
        return err;
    for (const char *const *name = PFS_ARGS("data", "tablespaces"); *name; name++)
        if (renameat(t->target_fd, *name, t->work_fd, pfs_path("old-%s", *name).s) != 0 &&
            errno != ENOENT)
            return pfs_fail_errno(errno, "replacing %s/%s", t->target.s, *name);
    return 0;
}

static int reuse(const struct pfs_pg_transfer *t, const char *dir, const char *name)
{
    const struct pfs_path to = pfs_path("%s/%s", t->work.s, dir);
    int err = 0;

    pfs_pg_owner_begin(&t->to);
    (void)mkdir(to.s, 0700);
    if (rename(pfs_path("%s/old-%s/%s", t->work.s, dir, name).s, pfs_path("%s/%s", to.s, name).s) !=
            0 &&
        errno != ENOENT)
        err = pfs_fail_errno(errno, "%s/%s", to.s, name);
    pfs_pg_owner_end();
    return err;
}

static int reuse_tablespace(const struct pfs_pg_transfer *t, const char *oid)
{
    return reuse(t, "tablespaces", oid);
}

/* The files move into a new data directory, since the history takes that for another cluster. */
int pfs_pg_transfer_patch(struct pfs_pg_transfer *t)
{
    int err = pfs_pg_transfer_clear(t);

    t->patches = true;
    if (!err)
        err = set_old_aside(t);
    for (const char *const *name = PFS_ARGS("base", "global", "pg_xact", "pg_multixact");
         !err && *name; name++)
        err = reuse(t, "data", *name);
    if (!err)
        err = each_name(t, t->from->data, "pg_tblspc", reuse_tablespace);
    if (!err)
        err = pfs_pg_transfer_files(t);
    return err ? err : pfs_pg_cluster_unlock_tablespaces(&t->to);
}

int pfs_pg_transfer_finish(struct pfs_pg_transfer *t)
{
    int err = each_name(t, t->target.s, WORK "/tablespaces", link_tablespace);

    if (!err)
        err = sync_all(t->work_fd, t->work.s);
    if (!err && t->replaces)
        err = set_old_aside(t);
    if (!err)
        err = move(t, t->work_fd, t->target_fd, "tablespaces");
    if (!err)
        err = move(t, t->work_fd, t->target_fd, "data");
    if (!err && t->replaces)
        err = pfs_pg_transfer_clear(t);
    if (err)
        return err;
    (void)unlinkat(t->target_fd, WORK, AT_REMOVEDIR);
    place_copy(t, t->target.s);
    return sync_all(t->target_fd, t->target.s);
}
