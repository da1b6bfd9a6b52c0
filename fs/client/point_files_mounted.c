/* Reads files at a point in history through a mount. */
#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <linux/openat2.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/syscall.h>
#include <unistd.h>

#include "base/json.h"
#include "fs/client/client.h"
#include "fs/client/locate.h"
#include "fs/client/point_files.h"

struct mounted {
    struct pfs_point_files files;
    int root_fd;
};

/* The path by which a descriptor opened with O_PATH can be opened again. */
static struct pfs_path path_of(const struct pfs_point_file *file)
{
    return pfs_path("/proc/self/fd/%d", file->fd);
}

static int open_file(struct pfs_point_files *files, const struct pfs_point_file *dir,
                     const char *path, bool follow, struct pfs_point_file *out)
{
    const struct mounted *m = (const struct mounted *)files;
    struct open_how how = {.flags = O_PATH | O_CLOEXEC | (follow ? 0 : O_NOFOLLOW),
                           .resolve = RESOLVE_IN_ROOT | RESOLVE_NO_MAGICLINKS};

    *out = (struct pfs_point_file){
        .fd = (int)syscall(SYS_openat2, dir ? dir->fd : m->root_fd, path, &how, sizeof(how))};
    if (out->fd < 0)
        return pfs_fail_errno(errno, "%s", path);
    if (fstat(out->fd, &out->st) == 0)
        return 0;
    close(out->fd);
    return pfs_fail_errno(errno, "%s", path);
}

static void close_file(struct pfs_point_files *files, struct pfs_point_file *file)
{
    (void)files;
    close(file->fd);
}

static int read_file(struct pfs_point_files *files, struct pfs_point_file *file, void *buf,
                     size_t size, uint64_t off, size_t *len_out)
{
    ssize_t n;
    int fd;

    (void)files;
    if (off == 0) {
        fd = open(path_of(file).s, O_RDONLY | O_CLOEXEC);
        if (fd < 0)
            return pfs_fail_errno(errno, "opening it");
        close(file->fd);
        file->fd = fd;
    }
    n = pread(file->fd, buf, size, (off_t)off);
    if (n < 0)
        return pfs_fail_errno(errno, "reading it");
    *len_out = (size_t)n;
    return 0;
}

static int list_names(struct pfs_point_files *files, struct pfs_point_file *file, pfs_name_cb *cb,
                      void *ctx)
{
    const struct dirent *entry;
    int err = 0;
    DIR *dir = opendir(path_of(file).s);

    (void)files;
    if (!dir)
        return pfs_fail_errno(errno, "listing it");
    for (errno = 0; !err && (entry = readdir(dir)); errno = 0)
        if (strcmp(entry->d_name, ".") != 0 && strcmp(entry->d_name, "..") != 0)
            err = cb(ctx, entry->d_name);
    if (!err && errno)
        err = pfs_fail_errno(errno, "listing it");
    closedir(dir);
    return err;
}

static int read_link(struct pfs_point_files *files, struct pfs_point_file *file, char *buf,
                     size_t size)
{
    ssize_t n = readlinkat(file->fd, "", buf, size - 1);

    (void)files;
    if (n < 0)
        return pfs_fail_errno(errno, "reading the link");
    buf[n] = '\0';
    return 0;
}

static void destroy(struct pfs_point_files *files)
{
    struct mounted *m = (struct mounted *)files;

    close(m->root_fd);
    free(m);
}

/* The name of the point below `snapshots`. It names an exact LSN, so that all reads see one state,
 * and it has no slashes. */
static int name_of_point(const char *volume, const char *point, char *name, size_t size)
{
    json_t *reply;
    const int err = pfs_client_ask_new(
        volume, json_pack("{s:s, s:s}", "op", "resolve", "point", point), &reply);
    const char *cut;

    if (err)
        return err;
    cut = pfs_json_string(reply, "cut_pg_lsn");
    if (pfs_json_bool(reply, "cut") && !*cut) /* a snapshot */
        snprintf(name, size, "%s", point);
    else
        snprintf(name, size, "%s@%s%s%s", pfs_json_string(reply, "branch"),
                 pfs_json_string(reply, "lsn"), *cut ? ":pg:" : "", cut);
    json_decref(reply);
    for (char *slash = name; (slash = strchr(slash, '/')) != NULL;)
        *slash = '-';
    return 0;
}

int pfs_point_files_open_mounted(const char *volume, const char *point,
                                 struct pfs_point_files **out)
{
    static const struct pfs_point_files_ops ops = {open_file,  close_file, read_file,
                                                   list_names, read_link,  destroy};
    char name[NAME_MAX + 64], path[PATH_MAX];
    struct mounted *m;
    char *dir;
    int err = name_of_point(volume, point, name, sizeof(name));

    if (!err)
        err = pfs_find_mount(volume, &dir);
    if (err)
        return err;
    snprintf(path, sizeof(path), "%s/snapshots/%s", dir, name);
    free(dir);
    m = malloc(sizeof(*m));
    if (!m)
        return pfs_fail(PFS_ENOMEM, "out of memory");
    *m = (struct mounted){.files.ops = &ops,
                          .root_fd = open(path, O_RDONLY | O_DIRECTORY | O_CLOEXEC)};
    if (m->root_fd < 0) {
        free(m);
        return pfs_fail_errno(errno, "%s", path);
    }
    *out = &m->files;
    return 0;
}
