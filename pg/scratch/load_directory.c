#include "pg/scratch/load_directory.h"

#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <poll.h>
#include <stdlib.h>
#include <string.h>
#include <sys/eventfd.h>
#include <sys/file.h>
#include <sys/statvfs.h>
#include <unistd.h>

#include "base/beneath.h"
#include "base/bytes.h"
#include "base/notice.h"
#include "base/remove_tree.h"
#include "base/thread.h"
#include "pg/cluster/owner.h"
#include "pg/process/server.h"

#define PREFIX     "pagefs-load-"
#define TEMPLATE   PREFIX "XXXXXX"
#define MARK       "made-by-pagefs-import" /* an empty file in each load directory */
#define KEPT_BYTES (UINT64_C(2) << 30)
#define KEPT_PART  10 /* of the disk */
#define WATCH_MS   100

/* The free space that the load and its copy may use together; 0 if that can't be found out. */
static uint64_t spare_bytes(int fd)
{
    struct statvfs fs;

    if (fstatvfs(fd, &fs) != 0)
        return 0;
    const uint64_t available = fs.f_bavail * (uint64_t)fs.f_frsize;
    const uint64_t kept = pfs_max64(fs.f_blocks * (uint64_t)fs.f_frsize / KEPT_PART, KEPT_BYTES);

    return available - pfs_min64(available, kept);
}

/* Returns the descriptor that holds the lock, or -1 if the directory is in use, or isn't ours. */
static int lock_own(const char *path)
{
    const int fd = open(path, O_RDONLY | O_DIRECTORY | O_NOFOLLOW | O_CLOEXEC);
    struct stat st;

    if (fd >= 0 && flock(fd, LOCK_EX | LOCK_NB) == 0 && fstat(fd, &st) == 0 &&
        st.st_uid == geteuid() && st.st_nlink > 0)
        return fd;
    pfs_close_quietly(fd);
    return -1;
}

void pfs_load_directory_remove(struct pfs_load_directory *dir)
{
    const struct pfs_error why = pfs_err_save();

    if (pfs_remove_tree(dir->path.s))
        pfs_notice("warning: remove %s by hand: %s", dir->path.s, pfs_err_message());
    close(dir->fd);
    (void)pfs_err_restore(0, &why);
}

/* --- finding a place -------------------------------------------------------------------------- */

static int is_load(const struct dirent *entry)
{
    return strncmp(entry->d_name, PREFIX, strlen(PREFIX)) == 0 &&
           strlen(entry->d_name) == strlen(TEMPLATE);
}

/* Remove the directories of killed loads. A user's directory may have such a name, but no mark. */
static void remove_abandoned(const char *parent)
{
    struct dirent **entries = NULL;
    const int n = scandir(parent, &entries, is_load, NULL);

    for (int i = 0; i < n; i++) {
        struct pfs_load_directory old = {.path = pfs_path("%s/%s", parent, entries[i]->d_name)};

        if (pfs_exists(old.path.s, MARK) && (old.fd = lock_own(old.path.s)) >= 0)
            pfs_load_directory_remove(&old);
        free(entries[i]);
    }
    free(entries);
}

static bool is_suitable(const char *parent, dev_t device, const struct pfs_pg_cluster *owner)
{
    struct stat st;

    pfs_pg_owner_begin(owner);
    const bool is_reachable = stat(pfs_path("%s/.", parent).s, &st) == 0;

    pfs_pg_owner_end();
    return is_reachable && st.st_dev == device;
}

static bool make_in(const char *parent, uint64_t bytes, struct pfs_load_directory *out)
{
    *out = (struct pfs_load_directory){.path = pfs_path("%s/" TEMPLATE, parent), .stop_fd = -1};
    if (!mkdtemp(out->path.s))
        return false;
    out->fd = lock_own(out->path.s);
    out->share_bytes = spare_bytes(out->fd) / 2;
    if (out->share_bytes > bytes && fchmod(out->fd, 0711) == 0 &&
        mknodat(out->fd, MARK, S_IFREG | 0600, 0) == 0)
        return true;
    (void)rmdir(out->path.s);
    pfs_close_quietly(out->fd);
    return false;
}

bool pfs_load_directory_make(const char *volume, const char *temp_dir,
                             const struct pfs_pg_cluster *owner, uint64_t bytes,
                             struct pfs_load_directory *out)
{
    const struct pfs_path beside = pfs_path("%s/..", volume);
    struct stat st;

    if (stat(volume, &st) != 0)
        return false;
    for (const char *const *place = PFS_ARGS(beside.s, temp_dir); *place; place++) {
        struct pfs_path parent;

        if (!realpath(*place, parent.s) || !is_suitable(parent.s, st.st_dev, owner))
            continue;
        remove_abandoned(parent.s);
        if (make_in(parent.s, bytes, out))
            return true;
    }
    return false;
}

/* --- watching the space ----------------------------------------------------------------------- */

static void *watch(void *directory)
{
    struct pfs_load_directory *dir = directory;
    struct pollfd stop = {.fd = dir->stop_fd, .events = POLLIN};

    while (!dir->has_run_out && !stop.revents) {
        (void)poll(&stop, 1, WATCH_MS);
        dir->has_run_out = spare_bytes(dir->fd) < dir->share_bytes;
    }
    if (dir->has_run_out)
        (void)pfs_pg_server_shut_down(dir->server, SIGQUIT);
    return NULL;
}

int pfs_load_directory_watch(struct pfs_load_directory *dir, pid_t server)
{
    dir->server = server;
    dir->stop_fd = eventfd(0, EFD_CLOEXEC);
    if (dir->stop_fd < 0)
        return pfs_fail_errno(errno, "watching the free space of %s", dir->path.s);
    const int err = pfs_thread_start(&dir->watcher, "load-space", watch, dir);

    if (err)
        close(dir->stop_fd);
    return err;
}

void pfs_load_directory_unwatch(struct pfs_load_directory *dir)
{
    (void)eventfd_write(dir->stop_fd, 1);
    pthread_join(dir->watcher, NULL);
    close(dir->stop_fd);
}
