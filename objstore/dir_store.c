/* A directory as an object store: objects are files, the parts of their names are directories.
 *
 *   .tmp.XXXXXX   being written; leftovers of a crash are deleted when they are a day old
 *   .lock         held (flock) while a name is given to another file, or removed
 *
 * A file is written and synced, and then renamed to its name while holding the lock, so that the
 * version that was compared is the one that is replaced. The etag is a checksum of the whole file:
 * a head and a get of the whole object return it, a list and a get of a range don't. */
#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/file.h>
#include <sys/stat.h>
#include <time.h>
#include <unistd.h>

#include "base/array.h"
#include "base/beneath.h"
#include "base/checksum.h"
#include "base/clock.h"
#include "base/create_at.h"
#include "base/path.h"
#include "objstore/objstore_impl.h"

#define TMP_PREFIX   ".tmp."
#define LOCK_NAME    ".lock"
#define TMP_OLD_S    86400
#define READ_BYTES   ((size_t)1 << 20)
#define TIMEOUT_NS   (60 * PFS_NS_PER_S)
#define LOCK_POLL_NS 1000000
#define KNOWN_DIRS   1024

struct dir_store {
    struct pfs_objstore store;
    int fd;
    _Atomic uint64_t puts, gets, heads, lists, deletes, sent, received;
    _Atomic uint64_t durable_dirs[KNOWN_DIRS]; /* a cache of their paths' checksums */
};

static struct dir_store *of(struct pfs_objstore *store)
{
    return (struct dir_store *)(void *)store;
}

static int ours(const char *name)
{
    if (strncmp(name, TMP_PREFIX, sizeof(TMP_PREFIX) - 1) != 0 && strcmp(name, LOCK_NAME) != 0)
        return 0;
    return pfs_fail(PFS_EINVAL, "the name is reserved for the store itself");
}

static void etag_print(char etag[PFS_OBJ_ETAG_MAX], uint64_t checksum, uint64_t size)
{
    snprintf(etag, PFS_OBJ_ETAG_MAX, "%016llx-%llx", (unsigned long long)checksum,
             (unsigned long long)size);
}

static int stat_info(int fd, struct pfs_obj_info *info)
{
    struct stat st;

    if (fstat(fd, &st))
        return pfs_fail_errno(errno, "cannot stat it");
    *info = (struct pfs_obj_info){.size_bytes = (uint64_t)st.st_size,
                                  .modified_ns = pfs_ns_of_timespec(&st.st_mtim)};
    return 0;
}

static int open_object(struct dir_store *d, const char *name, int *fd)
{
    struct stat st;

    *fd = pfs_beneath_open(d->fd, name, O_RDONLY);
    if (*fd < 0 && (errno == ENOTDIR || errno == ENXIO))
        errno = ENOENT;
    if (*fd < 0)
        return pfs_beneath_fail(errno, "cannot open it");
    if (fstat(*fd, &st) == 0 && S_ISREG(st.st_mode))
        return 0;
    close(*fd);
    return pfs_fail(PFS_ENOENT, "no such object");
}

/* Get size, time and etag; reads the whole file. */
static int read_info(int fd, struct pfs_obj_info *info)
{
    unsigned char *buf = malloc(READ_BYTES);
    XXH3_state_t *state = XXH3_createState();
    int err = buf && state ? stat_info(fd, info) : pfs_fail(PFS_ENOMEM, "out of memory");
    uint64_t size = 0;
    ssize_t n = 1;

    if (!err)
        XXH3_64bits_reset(state);
    while (!err && n > 0) {
        n = pread(fd, buf, READ_BYTES, (off_t)size);
        if (n < 0)
            err = pfs_fail_errno(errno, "cannot read it");
        if (n > 0)
            XXH3_64bits_update(state, buf, (size_t)n);
        size += n > 0 ? (uint64_t)n : 0;
    }
    if (!err)
        etag_print(info->etag, XXH3_64bits_digest(state), size);
    XXH3_freeState(state);
    free(buf);
    return err;
}

/* --- put -------------------------------------------------------------------------------------- */

static int sync_parent(struct dir_store *d, const char *name)
{
    char path[PFS_OBJ_NAME_MAX + 1];
    char *slash;
    int fd, err = 0;

    snprintf(path, sizeof(path), "%s", name);
    slash = strrchr(path, '/');
    if (slash)
        *slash = '\0';
    fd = pfs_beneath_open(d->fd, slash ? path : ".", O_RDONLY | O_DIRECTORY);
    if (fd < 0 || fsync(fd))
        err = pfs_fail_errno(errno, "cannot sync its directory");
    pfs_close_quietly(fd);
    return err;
}

/* One that exists is synced once, too: its maker may have been killed before it did that. */
static int make_dir(struct dir_store *d, const char *path)
{
    const uint64_t sum = pfs_checksum(path, strlen(path));
    _Atomic uint64_t *known = &d->durable_dirs[sum % KNOWN_DIRS];
    const bool is_new = pfs_mkdir_at(d->fd, path) == 0;
    int err;

    if (!is_new && errno != EEXIST)
        return pfs_beneath_fail(errno, "cannot create the directory %s", path);
    if (!is_new && *known == sum)
        return 0;
    err = sync_parent(d, path);
    *known = err ? 0 : sum;
    return err ? pfs_context(err, "%s", path) : 0;
}

static int make_parents(struct dir_store *d, const char *name)
{
    char path[PFS_OBJ_NAME_MAX + 1];
    int err = 0;

    for (const char *slash = strchr(name, '/'); slash && !err; slash = strchr(slash + 1, '/')) {
        snprintf(path, sizeof(path), "%.*s", (int)(slash - name), name);
        err = make_dir(d, path);
    }
    return err;
}

static int write_tmp(struct dir_store *d, const void *data, size_t len, char *tmp, size_t tmp_size)
{
    static _Atomic unsigned counter;
    const unsigned char *p = data;
    int fd, err = 0;

    snprintf(tmp, tmp_size, TMP_PREFIX "%ld.%u.%llx", (long)getpid(), counter++,
             (unsigned long long)pfs_mono_ns());
    fd = pfs_create_at(d->fd, tmp, O_WRONLY | O_EXCL);
    if (fd < 0)
        return pfs_fail_errno(errno, "cannot create a file");
    while (len > 0 && !err) {
        const ssize_t n = write(fd, p, len);

        if (n < 0 && errno != EINTR)
            err = pfs_fail_errno(errno, "cannot write it");
        p += n < 0 ? 0 : n;
        len -= n < 0 ? 0 : (size_t)n;
    }
    if (!err && fsync(fd))
        err = pfs_fail_errno(errno, "cannot sync it");
    close(fd);
    if (err)
        (void)unlinkat(d->fd, tmp, 0);
    return err;
}

/* While the lock is held, no name gets another file. */
static int lock(struct dir_store *d, const struct pfs_obj_call *call, int *fd)
{
    const uint64_t until =
        call->deadline_ns ? call->deadline_ns : pfs_mono_ns() + d->store.timeout_ns;
    int err = 0;

    *fd = pfs_create_at(d->fd, LOCK_NAME, O_RDWR);
    if (*fd < 0)
        return pfs_beneath_fail(errno, "cannot open the store's lock");
    while (!err && flock(*fd, LOCK_EX | LOCK_NB)) {
        if (errno != EWOULDBLOCK && errno != EINTR)
            err = pfs_fail_errno(errno, "cannot lock the store");
        else if (pfs_mono_ns() > until)
            err = pfs_fail(PFS_EIO, "another process holds the store's lock");
        else
            err = pfs_obj_canceled(call);
        nanosleep(&(struct timespec){.tv_nsec = LOCK_POLL_NS}, NULL);
    }
    if (err)
        close(*fd);
    return err;
}

/* Whether the object exists with exactly these bytes. */
static int is_there(struct dir_store *d, const char *name, const char *etag, bool *same)
{
    struct pfs_obj_info info;
    int fd, err = open_object(d, name, &fd);

    *same = false;
    if (err)
        return err == PFS_ENOENT ? 0 : err;
    err = read_info(fd, &info);
    *same = !err && strcmp(info.etag, etag) == 0;
    close(fd);
    return err;
}

/* Check the condition of a put. *done: the object already has the new bytes. */
static int check_condition(struct dir_store *d, const char *name, enum pfs_obj_if cond,
                           const char *etag, const char *new_etag, bool *done)
{
    bool same = false;
    int err = 0;

    *done = false;
    if (cond == PFS_OBJ_ALWAYS)
        return 0;
    if (cond == PFS_OBJ_IF_MATCH)
        err = is_there(d, name, etag, &same);
    else
        same = pfs_beneath_stat(d->fd, name, &(struct stat){0}) != 0 && errno == ENOENT;
    if (err || same)
        return err;
    err = is_there(d, name, new_etag, done);
    if (err || *done)
        return err;
    return cond == PFS_OBJ_IF_ABSENT
               ? pfs_fail(PFS_EEXIST, "it exists already")
               : pfs_fail(PFS_ECHANGED, "it has been changed in the meantime");
}

static int name_it(struct dir_store *d, const struct pfs_obj_call *call, const char *tmp,
                   const char *name, enum pfs_obj_if cond, const char *etag, const char *new_etag)
{
    bool done = false;
    int fd, err = lock(d, call, &fd);

    if (!err) {
        /* With the lock, since a removal takes empty directories along. */
        err = make_parents(d, name);
        if (!err)
            err = check_condition(d, name, cond, etag, new_etag, &done);
        if (!err && !done && pfs_beneath_rename(d->fd, tmp, name))
            err = pfs_beneath_fail(errno, "cannot rename its temporary file");
        if (!err && sync_parent(d, name))
            err = PFS_EUNKNOWN; /* readers see it already */
        close(fd);
    }
    (void)unlinkat(d->fd, tmp, 0);
    return err;
}

static int dir_put(struct pfs_objstore *store, const struct pfs_obj_call *call, const char *name,
                   const void *data, size_t len, enum pfs_obj_if cond, const char *etag,
                   struct pfs_obj_info *info)
{
    struct dir_store *d = of(store);
    char tmp[80];
    int err = ours(name);

    if (!err)
        err = pfs_obj_canceled(call);
    if (!err)
        err = write_tmp(d, data, len, tmp, sizeof(tmp));
    if (err)
        return err;
    *info = (struct pfs_obj_info){.size_bytes = len, .modified_ns = pfs_wall_ns()};
    etag_print(info->etag, pfs_checksum(data, len), len);
    d->puts++;
    d->sent += len;
    return name_it(d, call, tmp, name, cond, etag, info->etag);
}

/* --- get, head, remove ------------------------------------------------------------------------ */

static int read_range(int fd, uint64_t off, uint64_t len, struct pfs_buf *out)
{
    unsigned char *at = len ? pfs_buf_extend(out, (size_t)len) : NULL;

    if (len && !at)
        return PFS_ENOMEM;
    while (len > 0) {
        const ssize_t n = pread(fd, at, (size_t)len, (off_t)off);

        if (n < 0)
            return pfs_fail_errno(errno, "cannot read it");
        if (n == 0)
            return pfs_fail(PFS_EIO, "it was truncated in the meantime");
        at += n;
        off += (uint64_t)n;
        len -= (uint64_t)n;
    }
    return 0;
}

static int dir_get(struct pfs_objstore *store, const struct pfs_obj_call *call, const char *name,
                   uint64_t off, uint64_t len, struct pfs_buf *out, struct pfs_obj_info *info)
{
    struct dir_store *d = of(store);
    const size_t before = out->len;
    int fd, err = pfs_obj_canceled(call);

    if (!err)
        err = open_object(d, name, &fd);
    if (err)
        return err;
    d->gets++;
    err = stat_info(fd, info);
    if (!err && off >= info->size_bytes)
        len = 0;
    else if (!err && len > info->size_bytes - off)
        len = info->size_bytes - off;
    if (!err)
        err = read_range(fd, off, len, out);
    close(fd);
    if (err)
        return err;
    d->received += len;
    if (len == info->size_bytes)
        etag_print(info->etag, pfs_checksum(out->data + before, (size_t)len), len);
    return 0;
}

static int dir_head(struct pfs_objstore *store, const struct pfs_obj_call *call, const char *name,
                    struct pfs_obj_info *info)
{
    struct dir_store *d = of(store);
    int fd, err = pfs_obj_canceled(call);

    if (!err)
        err = open_object(d, name, &fd);
    if (err)
        return err;
    d->heads++;
    err = read_info(fd, info);
    close(fd);
    return err;
}

/* Otherwise each deleted branch would leave directories for good. Those at the top are few, and
 * are soon needed again. */
static void remove_empty_parents(struct dir_store *d, const char *name)
{
    char path[PFS_OBJ_NAME_MAX + 1], *slash;

    snprintf(path, sizeof(path), "%s", name);
    while ((slash = strrchr(path, '/')) != NULL) {
        *slash = '\0';
        if (!strchr(path, '/') || pfs_beneath_unlink(d->fd, path, AT_REMOVEDIR))
            return;
    }
}

static int dir_remove(struct pfs_objstore *store, const struct pfs_obj_call *call,
                      const char *const *names, unsigned n)
{
    struct dir_store *d = of(store);
    int fd, err = lock(d, call, &fd);

    if (err)
        return err;
    for (unsigned i = 0; i < n && !err; i++) {
        err = ours(names[i]);
        if (!err)
            err = pfs_obj_canceled(call);
        if (err)
            break;
        d->deletes++;
        if (pfs_beneath_unlink(d->fd, names[i], 0) == 0)
            err = sync_parent(d, names[i]);
        else if (errno != ENOENT && errno != ENOTDIR)
            err = pfs_beneath_fail(errno, "%s: cannot remove it", names[i]);
        if (!err)
            remove_empty_parents(d, names[i]);
    }
    close(fd);
    return err;
}

/* --- list ------------------------------------------------------------------------------------- */

struct listing {
    const char *prefix, *after;
    char **names;
    size_t n;
};

static int listing_add(struct listing *l, const char *name)
{
    if (strncmp(name, l->prefix, strlen(l->prefix)) != 0 || strcmp(name, l->after) <= 0)
        return 0;
    if (pfs_array_grow(&l->names, l->n, 1, sizeof(*l->names)))
        return PFS_ENOMEM;
    l->names[l->n] = strdup(name);
    return l->names[l->n++] ? 0 : pfs_fail(PFS_ENOMEM, "out of memory");
}

/* Whether names below the directory may begin with the prefix. */
static bool may_hold(const char *dir, const char *prefix)
{
    size_t a = strlen(dir), b = strlen(prefix);

    return strncmp(dir, prefix, a < b ? a : b) == 0;
}

static int walk(struct dir_store *d, const char *dir, struct listing *l)
{
    int fd = pfs_beneath_open(d->fd, *dir ? dir : ".", O_RDONLY | O_DIRECTORY), err = 0;
    struct dirent *e;
    DIR *stream;

    if (fd < 0)
        return errno == ENOENT ? 0 : pfs_fail_errno(errno, "%s: cannot open it", dir);
    stream = fdopendir(fd);
    if (!stream) {
        close(fd);
        return pfs_fail(PFS_ENOMEM, "out of memory");
    }
    while (!err && (errno = 0, e = readdir(stream))) {
        char path[PFS_OBJ_NAME_MAX + 2];
        struct stat st;

        if (!strcmp(e->d_name, ".") || !strcmp(e->d_name, "..") || (!*dir && ours(e->d_name)))
            continue;
        if (snprintf(path, sizeof(path), "%s%s%s", dir, *dir ? "/" : "", e->d_name) >
            PFS_OBJ_NAME_MAX)
            continue; /* no such object can have been put */
        if (fstatat(fd, e->d_name, &st, AT_SYMLINK_NOFOLLOW)) {
            err = errno == ENOENT ? 0 : pfs_fail_errno(errno, "%s: cannot stat it", path);
            continue; /* deleted meanwhile */
        }
        if (S_ISDIR(st.st_mode) && may_hold(path, l->prefix))
            err = walk(d, path, l);
        else if (S_ISREG(st.st_mode))
            err = listing_add(l, path);
    }
    if (!err && errno)
        err = pfs_fail_errno(errno, "%s: cannot read the directory", dir);
    closedir(stream);
    return err;
}

static int by_name(const void *x, const void *y)
{
    return strcmp(*(char *const *)x, *(char *const *)y);
}

static int list_one(struct dir_store *d, const char *name, pfs_obj_list_cb *cb, void *ctx)
{
    struct pfs_obj_info info;
    struct stat st;

    if (pfs_beneath_stat(d->fd, name, &st)) /* deleted meanwhile? */
        return errno == ENOENT ? 0 : pfs_fail_errno(errno, "%s: cannot stat it", name);
    info = (struct pfs_obj_info){.size_bytes = (uint64_t)st.st_size,
                                 .modified_ns = pfs_ns_of_timespec(&st.st_mtim)};
    return cb(ctx, name, &info);
}

static int dir_list(struct pfs_objstore *store, const struct pfs_obj_call *call, const char *prefix,
                    const char *after, pfs_obj_list_cb *cb, void *ctx)
{
    struct dir_store *d = of(store);
    struct listing l = {.prefix = prefix, .after = after};
    int err = walk(d, "", &l);

    d->lists++;
    if (!err && l.n)
        qsort(l.names, l.n, sizeof(*l.names), by_name);
    for (size_t i = 0; i < l.n && !err; i++) {
        err = pfs_obj_canceled(call);
        if (!err)
            err = list_one(d, l.names[i], cb, ctx);
    }
    for (size_t i = 0; i < l.n; i++)
        free(l.names[i]);
    free(l.names);
    return err;
}

/* --- life ------------------------------------------------------------------------------------- */

static void dir_stats(struct pfs_objstore *store, struct pfs_obj_stats *out)
{
    struct dir_store *d = of(store);

    *out = (struct pfs_obj_stats){.puts = d->puts,
                                  .gets = d->gets,
                                  .heads = d->heads,
                                  .lists = d->lists,
                                  .deletes = d->deletes,
                                  .sent_bytes = d->sent,
                                  .received_bytes = d->received};
}

static void dir_destroy(struct pfs_objstore *store)
{
    close(of(store)->fd);
    free(of(store));
}

static const struct pfs_objstore_ops dir_ops = {
    .put = dir_put,
    .get = dir_get,
    .head = dir_head,
    .list = dir_list,
    .remove = dir_remove,
    .stats = dir_stats,
    .destroy = dir_destroy,
};

/* Delete old leftovers of crashes. Fails silently if the store is read-only. */
static void remove_old_tmp(struct dir_store *d)
{
    int fd = openat(d->fd, ".", O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    DIR *stream = fd < 0 ? NULL : fdopendir(fd);
    struct dirent *e;

    if (!stream) {
        pfs_close_quietly(fd);
        return;
    }
    while ((e = readdir(stream))) {
        struct stat st;

        if (strncmp(e->d_name, TMP_PREFIX, sizeof(TMP_PREFIX) - 1) == 0 &&
            pfs_beneath_stat(d->fd, e->d_name, &st) == 0 && st.st_mtime + TMP_OLD_S < time(NULL))
            (void)unlinkat(d->fd, e->d_name, 0);
    }
    closedir(stream);
}

static uint64_t hash_place(const char *path)
{
    char *whole = realpath(path, NULL);
    const char *known = whole ? whole : path;
    const uint64_t place = pfs_checksum(known, strlen(known));

    free(whole);
    return place;
}

int pfs_obj_dir_open(const char *path, const struct pfs_obj_options *options,
                     struct pfs_objstore **out)
{
    struct dir_store *d;

    if (options->endpoint || options->region || options->access_key_id || options->style)
        return pfs_fail(PFS_EINVAL, "%s: a directory has no endpoint, region, style or keys", path);
    d = calloc(1, sizeof(*d));
    if (!d)
        return pfs_fail(PFS_ENOMEM, "out of memory");
    d->store.ops = &dir_ops;
    d->store.is_directory = true;
    d->store.timeout_ns = options->timeout_ns ? options->timeout_ns : TIMEOUT_NS;
    d->fd = open(path, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    if (d->fd < 0) {
        int err =
            errno == ENOENT /* maybe a disk that isn't mounted: don't create it */
                ? pfs_fail(PFS_ENOENT, "%s: there is no such directory; mkdir creates it", path)
                : pfs_fail_errno(errno, "%s: cannot open it", path);

        free(d);
        return err;
    }
    d->store.place = hash_place(path);
    d->store.born_us = pfs_birth_time_us(path);
    remove_old_tmp(d);
    *out = &d->store;
    return 0;
}
