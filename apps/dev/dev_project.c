#include "apps/dev/dev_project.h"

#include <assert.h>
#include <errno.h>
#include <fcntl.h>
#include <stdatomic.h>
#include <stdlib.h>
#include <string.h>
#include <sys/file.h>
#include <sys/stat.h>
#include <sys/vfs.h>
#include <unistd.h>

#include "apps/dev/dev_space.h"
#include "apps/dev/dev_volume.h"
#include "base/beneath.h"
#include "base/checksum.h"
#include "base/clock.h"
#include "base/json_fields.h"
#include "base/notice.h"
#include "base/user_dir.h"
#include "fs/client/mount_launch.h"
#include "fs/node/mountpoint.h"
#include "pg/cluster/run_tool.h"

#define MIN_FREE_BYTES (48 << 20) /* a start may need two segments of WAL, and their journal */

/* Layers take about a quarter of the space of their journal, so it is flushed early. */
#define MOUNT_OPTIONS "nosuid,nodev,flush_journal=64M"

/* --- its directory ---------------------------------------------------------------------------- */

struct pfs_path dev_projects_dir(void)
{
    const char *data = getenv("XDG_DATA_HOME");

    return data && *data == '/' ? pfs_path("%s/pagefs/dev", data)
                                : pfs_user_place("/var/lib/pagefs-dev", ".local/share/pagefs/dev");
}

static unsigned hash_of(const char *text)
{
    return (unsigned)pfs_checksum(text, strlen(text));
}

static void set_dir(struct dev_project *p, const char *dir)
{
    p->dir = pfs_path("%s", dir);
    p->volume = pfs_path("%s/volume", dir);
    p->mount = pfs_path("%s/mount", dir);
}

/* All worktrees of a repository share one project. */
int dev_project_find(struct dev_project *p)
{
    *p = (struct dev_project){.lock_fd = -1, .worktree = PFS_DEV_FIRST_WORKTREE};
    const int err = pfs_git_find(&p->git);
    struct pfs_path top = p->git.common;

    if (err)
        return err;
    if (strcmp(basename(top.s), ".git") == 0)
        top.s[strlen(top.s) - strlen("/.git")] = '\0';
    if (strcmp(p->git.dir.s, p->git.common.s) != 0)
        snprintf(p->worktree, sizeof(p->worktree), "%08x", hash_of(basename(p->git.dir.s)));
    const char *given = getenv(DEV_DIR_VARIABLE); /* a container's repository has no fixed path */

    if (given && *given && *given != '/')
        return pfs_fail(PFS_EINVAL, DEV_DIR_VARIABLE " must be an absolute path");
    if (given && *given)
        set_dir(p, given);
    else
        set_dir(
            p, pfs_path("%s/%.100s-%08x", dev_projects_dir().s, basename(top.s), hash_of(top.s)).s);
    return 0;
}

static int lock(struct dev_project *p)
{
    p->lock_fd = open(p->dir.s, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    if (p->lock_fd < 0 && errno == ENOENT)
        return pfs_fail(PFS_ENOENT,
                        "this %s has no databases yet (in %s): run `pagefs dev init DUMP`",
                        p->git.found ? "repository" : "directory", p->dir.s);
    if (p->lock_fd < 0)
        return pfs_fail_errno(errno, "%s", p->dir.s);
    /* An address holds the lock briefly and often, which isn't worth a notice. */
    for (const uint64_t end_ms = pfs_mono_ms() + 1000; pfs_mono_ms() < end_ms; pfs_pg_pause())
        if (flock(p->lock_fd, LOCK_EX | LOCK_NB) == 0)
            return 0;
    if (dev_lock_holder(p->dir.s, DEV_SCRIPTS_LOCK) > 0) {
        close(p->lock_fd);
        p->lock_fd = -1;
        return pfs_fail(PFS_EBUSY,
                        "a database of pagefs.conf is being loaded: try again later. Its "
                        "scripts must connect by PGHOST and PGPORT, and can't run pagefs");
    }
    pfs_notice("waiting for another `pagefs dev` command");
    return flock(p->lock_fd, LOCK_EX) == 0 ? 0 : pfs_fail_errno(errno, "locking %s", p->dir.s);
}

int dev_lock_take(const char *dir, const char *name, int *fd)
{
    const struct pfs_path path = pfs_path("%s/%s.lock", dir, name);
    struct flock all = {.l_type = F_WRLCK};

    *fd = open(path.s, O_RDWR | O_CREAT | O_CLOEXEC, 0600);
    if (*fd < 0)
        return pfs_fail_errno(errno, "%s", path.s);
    if (fcntl(*fd, F_SETLK, &all) == 0)
        return 0;
    pfs_close_quietly(*fd);
    *fd = -1;
    return pfs_fail_errno(errno == EAGAIN || errno == EACCES ? EBUSY : errno, "%s", path.s);
}

pid_t dev_lock_holder(const char *dir, const char *name)
{
    const int fd = open(pfs_path("%s/%s.lock", dir, name).s, O_RDONLY | O_CLOEXEC);
    struct flock all = {.l_type = F_WRLCK};

    if (fd < 0)
        return errno == ENOENT ? 0 : -1;
    const bool is_known = fcntl(fd, F_GETLK, &all) == 0;

    close(fd);
    if (is_known && all.l_type == F_UNLCK)
        return 0;
    return is_known && all.l_pid > 0 ? all.l_pid : -1;
}

bool dev_is_loading(const struct dev_project *p)
{
    return dev_lock_holder(p->dir.s, DEV_LOAD_LOCK) != 0;
}

/* --- its state -------------------------------------------------------------------------------- */

bool dev_project_is_open(const struct dev_project *p)
{
    return p->lock_fd >= 0;
}

int dev_project_save(struct dev_project *p)
{
    assert(dev_project_is_open(p));
    return pfs_dev_state_save(p->dir.s, &p->state);
}

int dev_project_add_records(struct dev_project *p)
{
    int err = 0;

    for (size_t i = p->catalog.n_branches; !err && i-- > 0;)
        if (pfs_dev_is_database(&p->catalog.branches[i]))
            err = pfs_dev_record_add(&p->state, p->catalog.branches[i].line_id);
    return err;
}

struct pfs_dev_record *dev_record_of(const struct dev_project *p,
                                     const struct pfs_dev_branch *branch)
{
    struct pfs_dev_record *record;

    if (!pfs_dev_is_database(branch))
        return NULL;
    record = pfs_dev_record_find(&p->state, branch->line_id);
    assert(record);
    return record;
}

struct pfs_dev_record *dev_record_named(const struct dev_project *p, const char *branch)
{
    return dev_record_of(p, pfs_dev_branch_named(&p->catalog, branch));
}

/* --- its volume ------------------------------------------------------------------------------- */

/* The mount must not keep our output open: a shell waits for the end of $(pagefs dev url). */
static int launch_mount(const struct dev_project *p)
{
    const struct pfs_path path = pfs_path("%s/log", p->dir.s);
    const int log = open(path.s, O_RDWR | O_CREAT | O_TRUNC | O_CLOEXEC, 0600);
    struct pfs_child child = {.out = log, .err = log};
    char output[1024] = "";
    int err;

    if (log < 0)
        return pfs_fail_errno(errno, "%s", path.s);
    err = pfs_mount_launch(PFS_ARGS("-o", MOUNT_OPTIONS), p->volume.s, p->mount.s, &child);
    if (!err)
        err = pfs_child_wait(&child);
    if (!err && child.status != 0) {
        (void)!pread(log, output, sizeof(output) - 1, 0);
        err = pfs_fail_lines(PFS_EIO, "the volume can't be mounted:", output);
    }
    close(log);
    return err;
}

static int mount_volume(const struct dev_project *p)
{
    struct statfs st;
    int err = 0;

    /* If the mount's process was killed, the kernel keeps the mount, and every access fails with
     * ENOTCONN. That dead mount must be removed before the volume can be mounted again. */
    if (statfs(p->mount.s, &st) != 0 && errno == ENOTCONN && !pfs_mountpoint_detach(p->mount.s))
        return pfs_fail(PFS_EIO, "the project's dead mount can't be removed; as root: umount -l %s",
                        pfs_shell_word(p->mount.s).s);
    if (pfs_exists(p->mount.s, "branches"))
        return 0;
    if (mkdir(p->mount.s, 0700) != 0 && errno != EEXIST)
        return pfs_fail_errno(errno, "%s", p->mount.s);
    if (!pfs_exists(p->dir.s, "volume"))
        err = pfs_pg_run_tool(NULL, PFS_ARGS(PFS_SELF, "init", "--quiet", p->volume.s));
    return err ? err : launch_mount(p);
}

/* A new volume calls its default branch main, but the database of git's main needs that name. */
static int set_up_new_volume(struct dev_project *p)
{
    for (size_t i = 0; i < p->catalog.n_branches; i++) {
        const struct pfs_dev_branch branch = p->catalog.branches[i];

        if (!branch.is_default || strcmp(branch.name, PFS_DEV_IMPORTED) == 0)
            continue;
        const int err = dev_volume_rename(p, branch.name, PFS_DEV_IMPORTED);

        return err ? err : dev_history_bound(p);
    }
    return 0;
}

/* The variable is the same in every directory, also in a submodule or outside git. The project goes
 * to another repository only when its own is gone, as when a container mounts that elsewhere. */
static int check_repository(struct dev_project *p)
{
    const char *given = getenv(DEV_DIR_VARIABLE), *own = p->state.repository;

    if (!given || !*given || strcmp(own, p->git.common.s) == 0)
        return 0;
    if (*own && (!p->git.found || access(own, F_OK) == 0))
        return pfs_fail(
            PFS_EINVAL,
            "the project in " DEV_DIR_VARIABLE " belongs to %s: run this in that repository", own);
    if (p->git.found)
        PFS_SET_TEXT(p->state.repository, p->git.common.s);
    return 0;
}

static atomic_bool was_opened;

bool dev_project_was_opened(void)
{
    return was_opened;
}

int dev_project_open(struct dev_project *p, bool creates)
{
    int err = dev_project_find(p);

    was_opened = true;
    if (!err && (creates || access(p->dir.s, F_OK) != 0)) /* but `dev stop` works without git */
        err = pfs_git_check(&p->git);
    if (!err && access("/dev/fuse", R_OK | W_OK) != 0)
        err = pfs_fail_errno(
            errno, "you need access to FUSE: %s. /dev/fuse",
            errno == EACCES
                ? "have root run `chmod 666 /dev/fuse`"
                : "have root install fuse3, or start the container with --device /dev/fuse");
    if (!err && creates)
        err = pfs_pg_run_tool(NULL, PFS_ARGS("mkdir", "-p", p->dir.s));
    if (!err)
        err = lock(p);
    if (!err)
        err = pfs_dev_state_read(p->dir.s, &p->state);
    if (!err)
        err = check_repository(p);
    if (!err)
        err = mount_volume(p);
    if (!err)
        err = dev_volume_connect(p);
    return err ? err : set_up_new_volume(p);
}

int dev_project_peek(struct dev_project *p, const char *dir)
{
    *p = (struct dev_project){.lock_fd = -1};
    set_dir(p, dir);
    const int err = pfs_dev_state_read(dir, &p->state);

    return err ? err : dev_volume_read_catalog(p);
}

/* Ask the mount rather than the disk, since it subtracts the volume's reserve. */
bool dev_disk_is_full(const struct dev_project *p)
{
    struct statfs st;

    return statfs(p->mount.s, &st) == 0 && st.f_blocks > 0 &&
           (uint64_t)st.f_bavail * (uint64_t)st.f_frsize < MIN_FREE_BYTES;
}

int dev_project_close(struct dev_project *p, int err)
{
    const struct pfs_error why = pfs_err_save();
    const bool is_open = dev_project_is_open(p);
    const bool is_full = err && is_open && (err == PFS_ENOSPC || dev_disk_is_full(p));

    if (is_open && dev_project_save(p))
        pfs_notice("warning: %s", pfs_err_message());
    pfs_pg_place_close(&p->place);
    pfs_git_branches_release(&p->git_branches);
    pfs_dev_catalog_release(&p->catalog);
    pfs_dev_state_release(&p->state);
    pfs_close_quietly(p->lock_fd);
    p->place = (struct pfs_pg_place){0};
    p->lock_fd = -1;
    err = pfs_err_restore(err, &why);
    return is_full ? pfs_context(err, DEV_FULL_DISK ". It has failed like this") : err;
}
