#include "fs/volume/volume_dir.h"

#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/random.h>
#include <sys/resource.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/beneath.h"
#include "base/bytes.h"
#include "base/cancel.h"
#include "base/clock.h"
#include "base/create_at.h"
#include "base/durable.h"
#include "base/replace_file.h"
#include "base/uuid.h"
#include "base/waiting.h"
#include "fs/store/sealed.h"
#include "fs/store/space/reserve.h"
#include "fs/volume/catalog/catalog_file.h"
#include "fs/volume/catalog/catalog_impl.h"
#include "fs/volume/move_mark.h"
#include "wal/segment.h"

#define MAGIC          "pagefs-volume"
#define VOLUME_VERSION 2
#define POLL_NS        20000000
#define FILES_WANTED   100000

struct pfs_volume_dir {
    off_t leaving_end; /* in the lock file, after pfs_volume_dir_set_leaving(); or 0 */
    char *path;
    struct pfs_io *io;
    struct pfs_reserve own_reserve, *reserve; /* for the volume's disk */
    enum pfs_volume_mode mode;
    int lock_fd; /* -1: not locked */
    bool own_io;
    struct pfs_volume_info info;
};

/* --- the volume file ------------------------------------------------------------------------- */

int pfs_page_size_check(uint64_t bytes)
{
    if (bytes < PFS_PAGE_SIZE_MIN || bytes > PFS_PAGE_SIZE_MAX || (bytes & (bytes - 1)) != 0)
        return pfs_fail(PFS_EINVAL,
                        "page size %" PRIu64 " is not 4096, 8192, 16384, 32768 or 65536", bytes);
    return 0;
}

int pfs_volume_dir_text(const struct pfs_volume_info *info, char **text, size_t *len)
{
    json_t *doc = json_pack("{s:s, s:I, s:I, s:o}", "uuid", info->uuid_text, "page_size",
                            (json_int_t)info->page_size, "created_ns", (json_int_t)info->created_ns,
                            "name_seed", pfs_json_hex64(info->name_seed));
    const int err = doc ? pfs_sealed_text("volume", MAGIC, VOLUME_VERSION, doc, text, len)
                        : pfs_fail(PFS_ENOMEM, "out of memory");

    json_decref(doc);
    return err;
}

static int write_volume_file(struct pfs_io *io, const struct pfs_volume_info *info)
{
    char *text = NULL;
    size_t len = 0;
    int err = pfs_volume_dir_text(info, &text, &len);

    if (err)
        return err;
    err = pfs_io_replace_file(io, ".", "volume", text, len);
    free(text);
    return err;
}

static int info_from_json(const json_t *doc, struct pfs_volume_info *info)
{
    const char *uuid = json_string_value(json_object_get(doc, "uuid"));
    uint64_t page_size;
    int err;

    if (!uuid || strlen(uuid) != 36 || pfs_uuid_parse(uuid, info->uuid))
        return pfs_fail(PFS_ECORRUPT, "'uuid' is missing or malformed");
    pfs_uuid_print(info->uuid, info->uuid_text);
    if ((err = pfs_json_get_uint(doc, "page_size", &page_size)) ||
        (err = pfs_json_get_uint(doc, "created_ns", &info->created_ns)) ||
        (err = pfs_json_get_hex64(doc, "name_seed", &info->name_seed)))
        return err;
    if (pfs_page_size_check(page_size))
        return pfs_fail(PFS_ECORRUPT, "page size %" PRIu64 " is invalid", page_size);
    info->page_size = (uint32_t)page_size;
    return 0;
}

int pfs_volume_dir_parse(const char *name, const void *text, size_t len,
                         struct pfs_volume_info *out)
{
    json_t *doc;
    int err = pfs_sealed_parse(name, text, len, MAGIC, VOLUME_VERSION, &doc);

    if (err)
        return err;
    err = info_from_json(doc, out);
    json_decref(doc);
    return err ? pfs_context(err, "%s", name) : 0;
}

static int read_volume_file(struct pfs_volume_dir *v)
{
    json_t *doc;
    int err = pfs_sealed_read(v->io, "volume", MAGIC, VOLUME_VERSION, &doc);

    if (err == PFS_ENOENT)
        return pfs_fail(PFS_ENOENT,
                        "%s is not a pagefs volume (it has no file 'volume'); "
                        "make one with: mkfs.pagefs %s",
                        v->path, v->path);
    if (err)
        return pfs_context(err, "%s", v->path);
    err = info_from_json(doc, &v->info);
    json_decref(doc);
    if (err)
        return pfs_context(err, "%s/volume", v->path);
    return 0;
}

int pfs_volume_dir_catalog(struct pfs_volume_dir *v, struct pfs_catalog *out)
{
    int err = pfs_catalog_read(v->io, out);

    if (err == PFS_ENOENT)
        return pfs_fail(PFS_ECORRUPT,
                        "%s/refs is missing: it is the only list of the volume's branches",
                        v->path);
    return err ? pfs_context(err, "%s", v->path) : 0;
}

/* --- creating a volume ------------------------------------------------------------------------ */

int pfs_volume_dir_format(struct pfs_io *io, uint32_t page_size, const uint8_t uuid[16],
                          uint64_t name_seed, uint64_t now_ns)
{
    struct pfs_volume_info info = {
        .page_size = page_size, .created_ns = now_ns, .name_seed = name_seed};
    struct pfs_store_config config = {
        .io = io, .dir = "branches/1", .branch_id = 1, .page_size = page_size};
    struct pfs_catalog catalog;
    int err;

    memcpy(info.uuid, uuid, 16);
    memcpy(config.uuid, uuid, 16);
    pfs_uuid_print(uuid, info.uuid_text);
    err = io->ops->mkdir(io, "branches");
    if (!err)
        err = io->ops->mkdir(io, "branches/1");
    if (!err)
        err = pfs_store_create(&config);
    if (!err)
        err = io->ops->sync_dir(io, "branches");
    if (!err)
        err = pfs_catalog_init(&catalog, now_ns);
    if (!err) {
        err = pfs_catalog_write(io, &catalog);
        pfs_catalog_release(&catalog);
    }
    if (!err) /* last, because a directory with a volume file counts as complete */
        err = write_volume_file(io, &info);
    return err;
}

static int refuse_entry(void *ctx, const char *name)
{
    const char *path = ctx;

    if (strcmp(name, "lost+found") == 0)
        return 0;
    if (strcmp(name, "volume") == 0)
        return pfs_fail(PFS_EEXIST, "%s already holds a pagefs volume; it was left as it is", path);
    return pfs_fail(PFS_ENOTEMPTY,
                    "%s is not empty (it holds '%s'); choose an empty or new directory", path,
                    name);
}

static int refuse_volume(void *ctx, const char *name)
{
    return strcmp(name, "volume") == 0 ? refuse_entry(ctx, name) : 0;
}

int pfs_volume_dir_create(const char *path, uint32_t page_size)
{
    uint8_t random[24];
    struct pfs_io *io;
    int err;

    if ((err = pfs_page_size_check(page_size)))
        return err;
    if (pfs_mkdir_durably(path, 0700) < 0 && errno != EEXIST)
        return pfs_fail_errno(errno, "cannot create directory %s", path);
    err = pfs_io_posix_create(path, &io);
    if (err)
        return err;
    err = io->ops->list(io, ".", refuse_volume, (void *)(uintptr_t)path);
    if (!err)
        err = io->ops->list(io, ".", refuse_entry, (void *)(uintptr_t)path);
    if (!err && getrandom(random, sizeof(random), 0) != (ssize_t)sizeof(random))
        err = pfs_fail_errno(errno, "cannot get random bytes");
    random[6] = (uint8_t)((random[6] & 0x0f) | 0x40); /* RFC 4122: version 4, random */
    random[8] = (uint8_t)((random[8] & 0x3f) | 0x80);
    if (!err)
        err = pfs_volume_dir_format(io, page_size, random, pfs_get64(random + 16), pfs_wall_ns());
    io->ops->destroy(io);
    return err;
}

/* --- opening a volume ------------------------------------------------------------------------- */

static int read_holder(int fd, char *buf, size_t size)
{
    ssize_t n = pread(fd, buf, size - 1, 0);

    if (n <= 0)
        return n < 0 ? pfs_fail_errno(errno, "cannot read the volume's lock file") : PFS_ENOENT;
    buf[n] = '\0';
    for (char *c = buf; *c; c++)
        if (*c == '\n')
            *c = c[1] ? ' ' : '\0';
    return 0;
}

static int busy(struct pfs_volume_dir *v)
{
    const char *served;
    char holder[512];

    if (read_holder(v->lock_fd, holder, sizeof(holder)))
        snprintf(holder, sizeof(holder), "another process");
    served = strstr(holder, "mount=pagefs://");
    if (served)
        return pfs_fail(PFS_EBUSY, "%s is in use by a pageserver (%s): mount %s instead", v->path,
                        holder, served + strlen("mount="));
    return pfs_fail(PFS_EBUSY, "%s is in use by %s; unmount it there first", v->path, holder);
}

/* Whether a pageserver has the volume and isn't ending. */
static bool is_served(const struct pfs_volume_dir *v)
{
    char holder[512];

    return read_holder(v->lock_fd, holder, sizeof(holder)) == 0 &&
           strstr(holder, "mount=pagefs://") && !strstr(holder, "leaving=");
}

/* Whether to wait for a holder that was unmounted and still uploads. It gives up by itself. */
static bool awaits_upload(const struct pfs_volume_dir *v)
{
    char holder[512];

    if (read_holder(v->lock_fd, holder, sizeof(holder)) || !strstr(holder, PFS_HOLDER_UNSENT) ||
        pfs_canceled())
        return false;
    pfs_waiting_for(0, 0, "the last mount to finish its upload (%s)", holder);
    return true;
}

int pfs_volume_dir_lock_fd(const struct pfs_volume_dir *v)
{
    return v->lock_fd;
}

/* The lock belongs to an open file description (fcntl F_OFD_SETLK). So it survives a fork, others
 * can ask who holds it without disturbing it, and it ends with the last process, however that
 * ends. */
static int take_lock(struct pfs_volume_dir *v, unsigned wait_ms)
{
    struct flock lock = {.l_type = v->mode == PFS_VOLUME_WRITE ? F_WRLCK : F_RDLCK,
                         .l_whence = SEEK_SET};
    uint64_t until = pfs_mono_ns() + (uint64_t)wait_ms * 1000000;
    int dirfd = pfs_io_posix_dirfd(v->io);

    v->lock_fd = pfs_create_at(dirfd, "lock", O_RDWR);
    if (v->lock_fd < 0 && v->mode == PFS_VOLUME_READ)
        v->lock_fd = pfs_beneath_open(dirfd, "lock", O_RDONLY);
    if (v->lock_fd < 0 && v->mode == PFS_VOLUME_READ && errno == ENOENT)
        return 0; /* never mounted, on a read-only disk: there can be no writer */
    if (v->lock_fd < 0)
        return pfs_beneath_fail(errno, "cannot open %s/lock", v->path);
    while (fcntl(v->lock_fd, F_OFD_SETLK, &lock) < 0) {
        struct timespec ts = {.tv_nsec = POLL_NS};

        if (errno != EAGAIN && errno != EACCES)
            return pfs_fail_errno(errno, "cannot lock %s/lock", v->path);
        if (wait_ms && awaits_upload(v))
            until = pfs_mono_ns() + (uint64_t)wait_ms * 1000000;
        if (pfs_mono_ns() >= until || is_served(v))
            return busy(v);
        nanosleep(&ts, NULL);
        pfs_waiting_over();
    }
    return 0;
}

/* Each layer needs a file descriptor, and a volume with a long history has thousands of layers. */
void pfs_volume_dir_raise_file_limit(void)
{
    struct rlimit limit;

    if (getrlimit(RLIMIT_NOFILE, &limit) < 0)
        return;
    if (limit.rlim_max < FILES_WANTED) {
        struct rlimit more = {.rlim_cur = FILES_WANTED, .rlim_max = FILES_WANTED};

        if (setrlimit(RLIMIT_NOFILE, &more) == 0) /* root may raise the hard limit */
            return;
    }
    limit.rlim_cur = limit.rlim_max;
    (void)setrlimit(RLIMIT_NOFILE, &limit);
}

static int check_not_moved(struct pfs_volume_dir *v)
{
    struct pfs_move_mark mark;
    const int err = pfs_move_mark_read(v->io, &mark);

    return err ? err : pfs_move_mark_check(&mark, v->path);
}

static int open_volume(struct pfs_volume_dir *v, unsigned wait_ms)
{
    int err = read_volume_file(v);

    if (!err && v->own_io && v->mode != PFS_VOLUME_PEEK && v->lock_fd < 0)
        err = take_lock(v, wait_ms);
    if (!err && v->own_io && v->mode == PFS_VOLUME_WRITE)
        err = check_not_moved(v);
    if (!err && v->mode == PFS_VOLUME_WRITE) /* mkfs may have been killed before its last sync */
        err = v->io->ops->sync_dir(v->io, ".");
    if (!err && v->mode == PFS_VOLUME_WRITE)
        err = pfs_catalog_sync(v->io);
    if (err) {
        if (v->lock_fd >= 0) /* its holder writes the lock file: don't change it */
            close(v->lock_fd);
        v->lock_fd = -1;
        pfs_volume_dir_close(v);
    }
    return err;
}

static struct pfs_volume_dir *new_volume(const char *path, enum pfs_volume_mode mode)
{
    struct pfs_volume_dir *v = calloc(1, sizeof(*v));

    if (!v)
        return NULL;
    v->mode = mode;
    v->lock_fd = -1;
    v->path = strdup(path);
    if (!v->path) {
        free(v);
        return NULL;
    }
    pfs_reserve_init(&v->own_reserve);
    v->reserve = &v->own_reserve;
    return v;
}

int pfs_volume_dir_open(const char *path, enum pfs_volume_mode mode, unsigned wait_ms,
                        struct pfs_volume_dir **out)
{
    return pfs_volume_dir_open_held(path, mode, wait_ms, -1, out);
}

int pfs_volume_dir_open_held(const char *path, enum pfs_volume_mode mode, unsigned wait_ms,
                             int lock_fd, struct pfs_volume_dir **out)
{
    struct pfs_volume_dir *v = new_volume(path, mode);
    int err;

    if (!v)
        return pfs_fail(PFS_ENOMEM, "out of memory");
    if (mode != PFS_VOLUME_PEEK)
        pfs_volume_dir_raise_file_limit();
    err = pfs_io_posix_create(path, &v->io);
    if (err) {
        pfs_volume_dir_close(v);
        return err;
    }
    v->own_io = true;
    v->lock_fd = lock_fd;
    err = open_volume(v, wait_ms);
    if (!err)
        *out = v;
    return err;
}

int pfs_volume_dir_open_io(struct pfs_io *io, enum pfs_volume_mode mode,
                           struct pfs_volume_dir **out)
{
    struct pfs_volume_dir *v = new_volume("volume", mode);
    int err;

    if (!v)
        return pfs_fail(PFS_ENOMEM, "out of memory");
    v->io = io;
    err = open_volume(v, 0);
    if (!err)
        *out = v;
    return err;
}

void pfs_volume_dir_close(struct pfs_volume_dir *v)
{
    if (v->lock_fd >= 0) {
        if (v->mode == PFS_VOLUME_WRITE)
            (void)!ftruncate(v->lock_fd, 0);
        close(v->lock_fd);
    }
    if (v->own_io)
        v->io->ops->destroy(v->io);
    pfs_reserve_destroy(&v->own_reserve);
    free(v->path);
    free(v);
}

int pfs_volume_dir_set_holder(struct pfs_volume_dir *v, const char *mountpoint)
{
    char host[256] = "?", text[1024];
    int len;

    if (v->mode != PFS_VOLUME_WRITE)
        return 0;
    gethostname(host, sizeof(host) - 1);
    len = snprintf(text, sizeof(text), "pid=%ld\nhost=%s\nmount=%s\n", (long)getpid(), host,
                   mountpoint);
    if (len >= (int)sizeof(text))
        len = (int)sizeof(text) - 1;
    if (pwrite(v->lock_fd, text, (size_t)len, 0) != len || ftruncate(v->lock_fd, len) < 0)
        return pfs_fail_errno(errno, "cannot write %s/lock", v->path);
    return 0;
}

void pfs_volume_dir_set_leaving(struct pfs_volume_dir *v)
{
    static const char text[] = "leaving=yes\n";
    const off_t end = v->mode == PFS_VOLUME_WRITE ? lseek(v->lock_fd, 0, SEEK_END) : 0;

    /* If this fails, others just wait for less time. */
    if (end > 0 && pwrite(v->lock_fd, text, strlen(text), end) > 0)
        v->leaving_end = end + (off_t)strlen(text);
}

void pfs_volume_dir_set_unsent(struct pfs_volume_dir *v, uint64_t bytes)
{
    char text[48];
    const int len =
        snprintf(text, sizeof(text), PFS_HOLDER_UNSENT "%llu\n", (unsigned long long)bytes);

    if (v->leaving_end && pwrite(v->lock_fd, text, (size_t)len, v->leaving_end) == len)
        (void)!ftruncate(v->lock_fd, v->leaving_end + len);
}

int pfs_volume_dir_holder(struct pfs_volume_dir *v, char *buf, size_t size)
{
    int fd = pfs_beneath_open(pfs_io_posix_dirfd(v->io), "lock", O_RDONLY);
    struct flock lock = {.l_type = F_RDLCK, .l_whence = SEEK_SET};
    int err;

    if (fd < 0)
        return pfs_beneath_fail(errno, "cannot open %s/lock", v->path);
    /* A read lock conflicts only with a writer's lock. */
    if (fcntl(fd, F_OFD_GETLK, &lock) != 0)
        err = pfs_fail_errno(errno, "cannot test the lock on %s/lock", v->path);
    else
        err = lock.l_type == F_UNLCK ? PFS_ENOENT : read_holder(fd, buf, size);
    close(fd);
    return err;
}

const struct pfs_volume_info *pfs_volume_dir_info(const struct pfs_volume_dir *v)
{
    return &v->info;
}

struct pfs_io *pfs_volume_dir_io(struct pfs_volume_dir *v)
{
    return v->io;
}

struct pfs_reserve *pfs_volume_dir_reserve(struct pfs_volume_dir *v)
{
    return v->reserve;
}

void pfs_volume_dir_share_reserve(struct pfs_volume_dir *v, struct pfs_reserve *reserve)
{
    if (v->mode == PFS_VOLUME_WRITE)
        pfs_reserve_remove(v->reserve, v->io);
    v->reserve = reserve;
}

int pfs_volume_dir_fd(struct pfs_volume_dir *v)
{
    return pfs_io_posix_dirfd(v->io);
}

bool pfs_volume_dir_is_writable(const struct pfs_volume_dir *v)
{
    return v->mode == PFS_VOLUME_WRITE;
}

const char *pfs_volume_dir_path(const struct pfs_volume_dir *v)
{
    return v->path;
}

void pfs_volume_dir_store_config(struct pfs_volume_dir *v, const struct pfs_branch_ref *branch,
                                 struct pfs_store_config *config, char dir_buf[64])
{
    memset(config, 0, sizeof(*config));
    snprintf(dir_buf, 64, "branches/%u", (unsigned)branch->id);
    config->io = v->io;
    config->reserve = v->reserve;
    config->dir = dir_buf;
    memcpy(config->uuid, v->info.uuid, 16);
    config->branch_id = branch->id;
    config->page_size = v->info.page_size;
    config->role = v->mode == PFS_VOLUME_WRITE ? PFS_STORE_WRITER : PFS_STORE_READER;
    config->background = v->mode == PFS_VOLUME_WRITE;
    config->fork = branch->fork;
    config->start = branch->start;
    config->first_ino = branch->first_ino;
}
