/* Disks. Files are real ones, in memory. What a write replaces is kept by sectors until the file is
 * synced, and a power cut puts any of them back. Names and sizes are durable at once: sim_crash and
 * sim_rawlog have disks on which they aren't. */
#include <fcntl.h>
#include <ftw.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/file.h>
#include <sys/stat.h>
#include <sys/statvfs.h>
#include <sys/uio.h>
#include <unistd.h>

#include "base/bytes.h"
#include "base/clock.h"
#include "tests/sim/cluster_fds.h"

#define SECTOR   512
#define UNSYNCED 1024 /* sectors of a machine; older ones have been written back */
/* With so little free, the product doesn't fill segments with zeros ahead of time. */
#define FREE_BYTES  (UINT64_C(120) << 20)
#define TOTAL_BYTES (UINT64_C(256) << 20)

struct unsynced {
    unsigned n; /* ever */
    struct {
        ino_t file; /* 0: it was synced */
        off_t off;
        size_t len;
    } at[UNSYNCED];
    unsigned char before[UNSYNCED][SECTOR];
};

static struct unsynced *disks;

void os_disk_begin(void)
{
    disks = os_share(OS_MACHINES * sizeof(*disks));
}

/* --- times and names -------------------------------------------------------------------------- */

static void stamp(int fd)
{
    const struct timespec times[2] = {{.tv_nsec = UTIME_OMIT}, pfs_timespec_of_ns(pfs_wall_ns())};

    (void)futimens(fd, times);
}

/* What has a time of the real clock was made when the run began. */
static int hide_real_time(int result, struct stat *st)
{
    if (result == 0 && os_self && pfs_ns_of_timespec(&st->st_mtim) > OS_WALL_NS + os->now_ns)
        st->st_mtim = pfs_timespec_of_ns(OS_WALL_NS + OS_BOOT_NS);
    return result;
}

WRAP(int, fstat, int fd, struct stat *st)
{
    return hide_real_time(REAL(fstat)(fd, st), st);
}

WRAP(int, fstatat, int dir, const char *name, struct stat *st, int flags)
{
    return hide_real_time(REAL(fstatat)(dir, name, st, flags), st);
}

static bool is_ours(const char *path)
{
    return strncmp(path, OS_ROOT, strlen(OS_ROOT)) == 0;
}

WRAP(char *, realpath, const char *path, char *out)
{
    if (!is_ours(path) || out)
        return REAL(realpath)(path, out);
    return access(path, F_OK) == 0 ? strdup(path) : NULL;
}

/* The real machine's mounts and processes are none of a run's business. */
WRAP(FILE *, fopen, const char *path, const char *mode)
{
    return REAL(fopen)(is_ours(path) || strncmp(path, "/proc/", 6) != 0 ? path : "/dev/null", mode);
}

/* Even what is meant for /tmp stays in the run's directory. */
WRAP(char *, mkdtemp, char *path)
{
    if (!os_self)
        return REAL(mkdtemp)(path);
    if (!is_ours(path) && strlen(path) < strlen(OS_ROOT "XXXXXX"))
        os_fail("limit: %s can't be moved into the run's directory", path);
    if (!is_ours(path))
        strcpy(path, OS_ROOT "XXXXXX");
    snprintf(path + strlen(path) - 6, 7, "%06u", (unsigned)os_below(1000000));
    return mkdir(path, 0700) == 0 ? path : NULL;
}

WRAP(int, renameat, int from_dir, const char *from, int to_dir, const char *to)
{
    os_step();
    return REAL(renameat)(from_dir, from, to_dir, to);
}

WRAP(int, unlinkat, int dir, const char *name, int flags)
{
    os_step();
    return REAL(unlinkat)(dir, name, flags);
}

WRAP(int, flock, int fd, int how)
{
    while (REAL(flock)(fd, how | LOCK_NB) != 0) {
        if (errno != EWOULDBLOCK || how & LOCK_NB)
            return -1;
        os_sleep(MS);
    }
    return 0;
}

/* --- space ------------------------------------------------------------------------------------ */

static uint64_t counted_bytes;

static int count_file(const char *path, const struct stat *st, int kind, struct FTW *ftw)
{
    (void)path, (void)ftw;
    if (kind == FTW_F)
        counted_bytes += (uint64_t)st->st_blocks * SECTOR;
    return 0;
}

uint64_t os_disk_used(unsigned machine)
{
    counted_bytes = 0;
    (void)nftw(os->machines[machine].name, count_file, 16, FTW_PHYS);
    return counted_bytes;
}

static uint64_t free_bytes(void)
{
    const struct os_machine *m = &os->machines[os_self->machine];

    if (os_atomic) /* the store has its own disk */
        return FREE_BYTES;
    if (m->full || !m->disk_bytes)
        return m->full ? 0 : FREE_BYTES;
    return m->disk_bytes - pfs_min64(os_disk_used(os_self->machine), m->disk_bytes);
}

static bool can_grow(const struct stat *st, off_t off, size_t len)
{
    const off_t more = off + (off_t)len - (off > st->st_size ? off : st->st_size);

    if (more <= 0 || (uint64_t)more <= free_bytes())
        return true;
    os->machines[os_self->machine].refusals++;
    return false;
}

WRAP(int, fstatvfs, int fd, struct statvfs *st)
{
    const uint64_t size = os->machines[os_self->machine].disk_bytes;
    const fsblkcnt_t left = free_bytes() / SECTOR;

    (void)fd;
    *st = (struct statvfs){.f_bsize = SECTOR,
                           .f_frsize = SECTOR,
                           .f_blocks = (size ? size : TOTAL_BYTES) / SECTOR,
                           .f_bfree = left,
                           .f_bavail = left};
    return 0;
}

WRAP(int, statvfs, const char *path, struct statvfs *st)
{
    (void)path;
    return __wrap_fstatvfs(-1, st);
}

WRAP(int, posix_fallocate, int fd, off_t off, off_t len)
{
    struct stat st;

    os_step();
    if (fstat(fd, &st) != 0)
        return errno;
    if (!can_grow(&st, off, (size_t)len))
        return ENOSPC;
    if (os->machines[os_self->machine].disk_bytes) /* elsewhere, holes save memory */
        return REAL(posix_fallocate)(fd, off, len);
    return st.st_size < off + len && ftruncate(fd, off + len) ? errno : 0;
}

/* --- reading and writing ---------------------------------------------------------------------- */

WRAP(ssize_t, preadv2, int fd, const struct iovec *iov, int n, off_t off, int flags)
{
    (void)flags;
    os_step();
    return preadv(fd, iov, n, off);
}

static void keep_sectors(int fd, const struct stat *st, off_t off, size_t len)
{
    static unsigned char before[UNSYNCED / 4 * SECTOR];
    struct unsynced *disk = &disks[os_self->machine];
    ssize_t got;

    len = pfs_min64(len, sizeof(before));
    got = pread(fd, before, len, off);
    if (got < 0)
        return;
    memset(before + got, 0, len - (size_t)got);
    for (size_t done = 0, part; done < len; done += part) {
        const unsigned i = disk->n++ % UNSYNCED;

        part = pfs_min64(len - done, SECTOR - ((size_t)off + done) % SECTOR);
        disk->at[i].file = st->st_ino;
        disk->at[i].off = off + (off_t)done;
        disk->at[i].len = part;
        memcpy(disk->before[i], before + done, part);
    }
}

WRAP(ssize_t, pwritev, int fd, const struct iovec *iov, int n, off_t off)
{
    struct stat st;
    size_t len = 0;
    ssize_t written;

    os_step();
    for (int i = 0; i < n; i++)
        len += iov[i].iov_len;
    if (fstat(fd, &st) != 0)
        return -1;
    if (!can_grow(&st, off, len))
        return os_refuse(ENOSPC);
    keep_sectors(fd, &st, off, len);
    written = REAL(pwritev)(fd, iov, n, off);
    stamp(fd);
    os_step();
    return written;
}

ssize_t os_disk_write(int fd, const void *buf, size_t len)
{
    const ssize_t written = writev(fd, &(struct iovec){(void *)(uintptr_t)buf, len}, 1);

    stamp(fd);
    return written;
}

/* Only what was written before it began is durable afterwards. */
WRAP(int, fdatasync, int fd)
{
    struct unsynced *disk = &disks[os_self->machine];
    const unsigned until = disk->n;
    struct stat st;

    if (os_atomic)
        return 0;
    os_step();
    os_sleep(os_span(os->sync_ns, 8 * os->sync_ns));
    if (fstat(fd, &st) != 0)
        return -1;
    for (unsigned i = disk->n > UNSYNCED ? disk->n - UNSYNCED : 0; i < until; i++)
        if (disk->at[i % UNSYNCED].file == st.st_ino)
            disk->at[i % UNSYNCED].file = 0;
    os_step();
    return 0;
}

WRAP(int, fsync, int fd)
{
    return __wrap_fdatasync(fd);
}

/* --- losses ----------------------------------------------------------------------------------- */

static struct unsynced *losing;

/* A sector has all writes up to some moment, and none of the later ones. */
static int lose_writes(const char *path, const struct stat *st, int kind, struct FTW *ftw)
{
    const unsigned oldest = losing->n > UNSYNCED ? losing->n - UNSYNCED : 0;
    const int fd = kind == FTW_F ? open(path, O_WRONLY | O_CLOEXEC) : -1;
    const uint64_t salt = rng_next(&os->rng), all = os_one_in(2);

    (void)ftw;
    for (unsigned i = losing->n; fd >= 0 && i-- > oldest;) {
        const unsigned at = i % UNSYNCED;
        const off_t off = losing->at[at].off;
        struct rng of_sector = rng_make(salt + (uint64_t)off / SECTOR);

        if (losing->at[at].file == st->st_ino && off + (off_t)losing->at[at].len <= st->st_size &&
            (all || rng_one_in(&of_sector, 2)))
            (void)!pwrite(fd, losing->before[at], losing->at[at].len, off);
    }
    if (fd >= 0)
        close(fd);
    return 0;
}

void os_disk_cut_power(unsigned machine)
{
    losing = &disks[machine];
    (void)nftw(os->machines[machine].name, lose_writes, 16, FTW_PHYS);
    losing->n = 0;
}

static int remove_one(const char *path, const struct stat *st, int kind, struct FTW *ftw)
{
    (void)st, (void)kind, (void)ftw;
    (void)remove(path);
    return 0;
}

void os_remove_tree(const char *path)
{
    (void)nftw(path, remove_one, 16, FTW_PHYS | FTW_DEPTH);
}

void os_disk_wipe(unsigned machine)
{
    os_remove_tree(os->machines[machine].name);
    disks[machine].n = 0;
}
