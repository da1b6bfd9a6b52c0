#include "pg/replica/file_mirror.h"

#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <stdlib.h>
#include <string.h>
#include <sys/xattr.h>
#include <unistd.h>

#include "base/beneath.h"
#include "base/human_text.h"
#include "base/path.h"

#define BLOCK_BYTES (256 << 10)
#define ENTRY_BYTES (64 << 10) /* creating a file takes about as long as copying this much */

/* One path in both trees. */
struct entry {
    const char *path, *name; /* `name` is the last component */
    int from_dir, to_dir;
    struct stat st; /* in the source */
};

static int fail(const char *path)
{
    return pfs_beneath_fail(errno, "%s", pfs_shown(path));
}

static bool is_absent(void)
{
    return errno == ENOENT || errno == ENOTDIR;
}

static void note_progress(const struct pfs_mirror *m)
{
    if (m->stuck_ms)
        *m->stuck_ms = 0;
}

static int is_child(const struct dirent *entry)
{
    return strcmp(entry->d_name, ".") != 0 && strcmp(entry->d_name, "..") != 0;
}

/* Call cb with the path of each entry in the directory `name` of `parent`. */
static int each_child(struct pfs_mirror *m, int parent, const char *name, const char *path,
                      int (*cb)(struct pfs_mirror *m, const char *path))
{
    const int fd = openat(parent, name, O_RDONLY | O_DIRECTORY | O_NOFOLLOW | O_CLOEXEC);
    struct dirent **names;
    const int n = fd < 0 ? -1 : scandirat(fd, ".", &names, is_child, NULL);
    int err = 0;

    pfs_close_quietly(fd);
    if (n < 0)
        return fail(path);
    for (int i = 0; i < n; i++) {
        char *child;

        if (!err && strlen(path) + strlen(names[i]->d_name) + 1 >= PATH_MAX)
            err = pfs_fail(PFS_ENAMETOOLONG, "a path below %.200s is too long", pfs_shown(path));
        if (!err && asprintf(&child, "%s/%s", path, names[i]->d_name) < 0)
            err = pfs_fail(PFS_ENOMEM, "out of memory");
        if (!err) {
            err = cb(m, child);
            free(child);
        }
        free(names[i]);
    }
    free(names);
    return err;
}

/* --- removing --------------------------------------------------------------------------------- */

static int remove_at(struct pfs_mirror *m, int dir, const char *name, const char *path)
{
    int err;

    note_progress(m);
    if (unlinkat(dir, name, 0) == 0 || is_absent())
        return 0;
    if (errno != EISDIR)
        return fail(path);
    if ((err = each_child(m, dir, name, path, pfs_mirror_remove)))
        return err;
    return unlinkat(dir, name, AT_REMOVEDIR) == 0 || errno == ENOTEMPTY ? 0 : fail(path);
}

int pfs_mirror_remove(struct pfs_mirror *m, const char *path)
{
    const char *name = path;

    if (m->is_spared(m->ctx, path, true))
        return 0;
    const int dir = pfs_beneath_parent(m->to_fd, &name);

    if (dir < 0)
        return is_absent() ? 0 : fail(path);
    const int err = remove_at(m, dir, name, path);

    close(dir);
    return err;
}

/* --- attributes: these functions return what system calls do ---------------------------------- */

/* A new file may have inherited an ACL, and a directory may have lost attributes. */
static int remove_other_xattrs(int from, int to, char *names)
{
    const ssize_t len = flistxattr(to, names, XATTR_LIST_MAX);

    for (const char *name = names; len > 0 && name < names + len; name += strlen(name) + 1)
        if (fgetxattr(from, name, NULL, 0) < 0 && errno == ENODATA && fremovexattr(to, name) != 0)
            return -1;
    return len < 0 && errno != ENOTSUP ? -1 : 0;
}

static int set_xattrs(int from, int to, char *names, char *value)
{
    const ssize_t len = flistxattr(from, names, XATTR_LIST_MAX);

    for (const char *name = names; len > 0 && name < names + len; name += strlen(name) + 1) {
        const ssize_t size = fgetxattr(from, name, value, XATTR_SIZE_MAX);

        if (size < 0 || fsetxattr(to, name, value, (size_t)size, 0) != 0)
            return -1;
    }
    return len < 0 && errno != ENOTSUP ? -1 : 0;
}

/* The owner comes first, since changing it clears the set-id bits and capabilities. */
static int copy_attributes(int from, int to, const struct stat *st)
{
    char *buffer = malloc(XATTR_LIST_MAX + XATTR_SIZE_MAX);
    int result = buffer ? fchown(to, st->st_uid, st->st_gid) : -1;

    if (result == 0)
        result = remove_other_xattrs(from, to, buffer);
    if (result == 0)
        result = set_xattrs(from, to, buffer, buffer + XATTR_LIST_MAX);
    free(buffer);
    if (result == 0)
        result = fchmod(to, st->st_mode & ALLPERMS);
    return result == 0 ? futimens(to, (struct timespec[]){st->st_atim, st->st_mtim}) : result;
}

/* --- copying ---------------------------------------------------------------------------------- */

/* Blocks of zeros become holes. Returns what system calls do. */
static int copy_contents(const struct pfs_mirror *m, int from, int to)
{
    char *block = malloc(BLOCK_BYTES);
    ssize_t n = -1;
    off_t at = 0;

    for (; block && (n = pread(from, block, BLOCK_BYTES, at)) > 0; at += n) {
        const bool is_hole = block[0] == 0 && memcmp(block, block + 1, (size_t)n - 1) == 0;

        if (!is_hole && (n = pwrite(to, block, (size_t)n, at)) < 0)
            break;
        note_progress(m);
    }
    free(block);
    return n < 0 ? -1 : ftruncate(to, at);
}

/* Copy a regular file or a directory's attributes. The status is read again from the open file,
 * since its owner could have exchanged it for somebody else's. */
static int copy_opened(const struct pfs_mirror *m, const struct entry *e)
{
    const bool is_dir = S_ISDIR(e->st.st_mode);
    const int flags = O_NOFOLLOW | O_NONBLOCK | O_CLOEXEC | (is_dir ? O_DIRECTORY : 0);
    const int from = openat(e->from_dir, e->name, O_RDONLY | flags);
    struct stat st;
    int to = -1, result = from < 0 ? -1 : fstat(from, &st);

    if (from < 0 && is_absent())
        return 0;
    if (result == 0)
        to = openat(e->to_dir, e->name, flags | (is_dir ? O_RDONLY : O_WRONLY | O_CREAT | O_EXCL),
                    0600);
    result = to < 0 ? -1 : 0;
    if (result == 0 && !is_dir)
        result = copy_contents(m, from, to);
    if (result == 0)
        result = copy_attributes(from, to, &st);
    pfs_close_quietly(from);
    pfs_close_quietly(to);
    return result == 0 ? 0 : fail(e->path);
}

/* A symbolic link, a pipe or a device. */
static int copy_special(const struct entry *e)
{
    const struct timespec times[] = {e->st.st_atim, e->st.st_mtim};
    struct pfs_path target = {""};
    int result;

    if (!S_ISLNK(e->st.st_mode)) {
        result = mknodat(e->to_dir, e->name, e->st.st_mode, e->st.st_rdev);
        if (result == 0) /* the umask has removed bits */
            result = fchmodat(e->to_dir, e->name, e->st.st_mode & ACCESSPERMS, AT_SYMLINK_NOFOLLOW);
    } else if (readlinkat(e->from_dir, e->name, target.s, sizeof(target.s) - 1) < 0) {
        return is_absent() ? 0 : fail(e->path);
    } else {
        result = symlinkat(target.s, e->to_dir, e->name);
    }
    if (result == 0)
        result = fchownat(e->to_dir, e->name, e->st.st_uid, e->st.st_gid, AT_SYMLINK_NOFOLLOW);
    if (result == 0)
        result = utimensat(e->to_dir, e->name, times, AT_SYMLINK_NOFOLLOW);
    return result == 0 ? 0 : fail(e->path);
}

/* Returns whether the file was copied before under another name, and is linked to that now. */
static bool link_to_first_copy(struct pfs_mirror *m, const struct entry *e)
{
    char inode[24];

    snprintf(inode, sizeof(inode), "%ju", (uintmax_t)e->st.st_ino);
    const char *first = json_string_value(json_object_get(m->linked, inode));
    const int dir = first ? pfs_beneath_parent(m->to_fd, &first) : -1;
    const bool is_linked = dir >= 0 && linkat(dir, first, e->to_dir, e->name, 0) == 0;

    pfs_close_quietly(dir);
    if (!is_linked)
        json_object_set_new(m->linked, inode, json_string_nocheck(e->path));
    return is_linked;
}

static int copy_tree(struct pfs_mirror *m, const char *path)
{
    return pfs_mirror_copy(m, path, true);
}

static int copy_directory(struct pfs_mirror *m, const struct entry *e, bool is_recursive)
{
    int err = 0;

    /* This removes a file or link that is in the way, but no directory. */
    if (unlinkat(e->to_dir, e->name, 0) == 0 || errno == ENOENT)
        err = mkdirat(e->to_dir, e->name, 0700) == 0 ? 0 : fail(e->path);
    if (!err && is_recursive)
        err = each_child(m, e->from_dir, e->name, e->path, copy_tree);
    return err ? err : copy_opened(m, e);
}

static int copy_entry(struct pfs_mirror *m, const struct entry *e, bool is_recursive)
{
    const uint64_t cost_bytes = ENTRY_BYTES + (uint64_t)e->st.st_size;
    int err;

    if (cost_bytes > m->budget_bytes)
        return pfs_fail(PFS_ERANGE, "there is too much to copy");
    m->budget_bytes -= cost_bytes;
    if (S_ISDIR(e->st.st_mode))
        return copy_directory(m, e, is_recursive);
    if ((err = remove_at(m, e->to_dir, e->name, e->path)) || S_ISSOCK(e->st.st_mode))
        return err;
    if (e->st.st_nlink > 1 && link_to_first_copy(m, e))
        return 0;
    return S_ISREG(e->st.st_mode) ? copy_opened(m, e) : copy_special(e);
}

int pfs_mirror_copy(struct pfs_mirror *m, const char *path, bool is_recursive)
{
    struct entry e = {.path = path, .name = path, .to_dir = -1};
    const char *same_name = path;
    int err;

    if (m->is_spared(m->ctx, path, false))
        return 0;
    e.from_dir = pfs_beneath_parent(m->from_fd, &e.name);
    if (e.from_dir < 0 || fstatat(e.from_dir, e.name, &e.st, AT_SYMLINK_NOFOLLOW) != 0)
        err = is_absent() ? 0 : fail(path);
    else if ((e.to_dir = pfs_beneath_parent(m->to_fd, &same_name)) < 0)
        err = fail(path);
    else
        err = copy_entry(m, &e, is_recursive);
    pfs_close_quietly(e.from_dir);
    pfs_close_quietly(e.to_dir);
    return err;
}
