#include "pg/policy/archive_status.h"

#include <dirent.h>
#include <errno.h>
#include <string.h>
#include <unistd.h>

#include "pg/cluster/owner.h"

#define STATUS_DIR "pg_wal/archive_status"

/* A history file is left without any status, by which pfs_pg_archive_resume() knows it. */
static int leave_file(int dir_fd, const char *name)
{
    const char *suffix = strstr(name, ".ready");

    if (!suffix)
        return 0;
    if (strstr(name, ".history"))
        return unlinkat(dir_fd, name, 0);
    return renameat(dir_fd, name, dir_fd, pfs_path("%.*s.done", (int)(suffix - name), name).s);
}

int pfs_pg_archive_leave(const struct pfs_pg_cluster *c)
{
    const struct pfs_path path = pfs_path("%s/" STATUS_DIR, c->data);
    const struct dirent *entry;
    DIR *dir;
    int err;

    pfs_pg_owner_begin(c);
    dir = opendir(path.s);
    while (dir && (errno = 0, entry = readdir(dir)) && leave_file(dirfd(dir), entry->d_name) == 0)
        continue;
    err = errno && errno != ENOENT ? pfs_fail_errno(errno, "%s", path.s) : 0;
    if (dir)
        closedir(dir);
    pfs_pg_owner_end();
    return err;
}

int pfs_pg_archive_resume(const struct pfs_pg_cluster *c)
{
    struct pfs_pg_control control;
    struct pfs_path history;
    const int err = pfs_pg_cluster_control(c, PFS_PG_CONTROL_HEAD, &control);

    if (err)
        return err;
    history = pfs_path("%08X.history", pfs_pg_control_timeline(&control));
    if (!pfs_exists(c->data, pfs_path("pg_wal/%s", history.s).s) ||
        pfs_exists(c->data, pfs_path(STATUS_DIR "/%s.done", history.s).s))
        return 0;
    return pfs_pg_append_as_owner(c, pfs_path(STATUS_DIR "/%s.ready", history.s).s, "");
}
