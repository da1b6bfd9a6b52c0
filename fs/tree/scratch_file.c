/* Reads and writes a scratch file (scratch_file.h), and hands it to the kernel for FUSE
 * passthrough. */
#include <assert.h>
#include <errno.h>
#include <fcntl.h>
#include <sys/stat.h>
#include <sys/uio.h>
#include <unistd.h>

#include "base/blocking.h"
#include "base/bytes.h"
#include "base/clock.h"
#include "fs/tree/scratch_impl.h"

static int fail(const struct pfs_scratch_file *f)
{
    const bool is_full = errno == EDQUOT || (errno == EPERM && f->is_watched);

    return pfs_fail_errno(is_full ? ENOSPC : errno, "scratch file %s", f->name);
}

static int open_file(const struct pfs_scratch_file *f)
{
    return openat(f->space->dir, f->name, O_RDWR | O_NOATIME | O_NOFOLLOW | O_CLOEXEC);
}

/* Find out the file's size, and charge for it. */
static bool refresh_size(struct pfs_scratch_file *f, struct stat *st)
{
    if (f->removed ||
        (f->fd >= 0 ? fstat(f->fd, st) : fstatat(f->space->dir, f->name, st, AT_SYMLINK_NOFOLLOW)))
        return false;
    pfs_scratch_settle(f, (uint64_t)st->st_size, f->loan, f->reach_bytes);
    return true;
}

/* Lock the file, and get a descriptor; f->size is current then. Call end() in any case. */
static int begin(struct pfs_scratch_file *f, int *fd)
{
    struct stat st;

    pfs_mutex_lock(&f->mu);
    *fd = f->fd;
    if (f->removed)
        return pfs_fail(PFS_ESTALE, "the temporary file was removed");
    if (*fd < 0)
        *fd = open_file(f);
    return *fd < 0 || (f->loan && !refresh_size(f, &st)) ? fail(f) : 0;
}

/* After an error, any part of a change may have been made. */
static int end(struct pfs_scratch_file *f, int fd, int err)
{
    struct stat st;

    if (err)
        (void)refresh_size(f, &st);
    if (fd >= 0 && fd != f->fd)
        close(fd);
    pthread_mutex_unlock(&f->mu);
    return err;
}

/* Extend the file with blocks, not with a hole: writing there later isn't charged again. */
static int extend(struct pfs_scratch_file *f, int fd, uint64_t size)
{
    int err;

    if (size <= f->size)
        return 0;
    err = pfs_scratch_admit(f, size, false);
    if (!err && fallocate(fd, 0, (off_t)f->size, (off_t)(size - f->size)) != 0 &&
        (errno != EOPNOTSUPP || ftruncate(fd, (off_t)size) != 0))
        err = fail(f);
    if (!err)
        pfs_scratch_settle(f, size, f->loan, f->reach_bytes);
    return err;
}

int pfs_scratch_file_read(struct pfs_scratch_file *f, void *buf, size_t size, uint64_t off,
                          size_t *len_out)
{
    int fd, flags = RWF_NOWAIT, err = begin(f, &fd);
    size_t done = 0;

    size = off < f->size ? pfs_min64(size, f->size - off) : 0;
    while (!err && done < size) {
        const struct iovec rest = {(char *)buf + done, size - done};
        const ssize_t n = preadv2(fd, &rest, 1, (off_t)(off + done), flags);

        if (n > 0) {
            done += (size_t)n;
        } else if (flags) { /* it isn't in the disk's cache */
            pfs_blocking();
            flags = 0;
        } else if (n == 0) {
            err = pfs_fail(PFS_EIO, "scratch file %s was truncated by another program", f->name);
        } else if (errno != EINTR) {
            err = fail(f);
        }
    }
    *len_out = err ? 0 : done;
    return end(f, fd, err);
}

int pfs_scratch_file_write(struct pfs_scratch_file *f, const void *buf, size_t size, uint64_t off)
{
    int fd, err = begin(f, &fd);

    if (!err)
        err = extend(f, fd, off);
    if (!err)
        err = pfs_scratch_admit(f, off + size, false);
    for (size_t done = 0; !err && done < size;) {
        const ssize_t n = pwrite(fd, (const char *)buf + done, size - done, (off_t)(off + done));

        if (n >= 0)
            done += (size_t)n;
        else if (errno != EINTR)
            err = fail(f);
    }
    if (!err)
        pfs_scratch_settle(f, pfs_max64(f->size, off + size), f->loan, f->reach_bytes);
    return end(f, fd, err);
}

int pfs_scratch_file_seek(struct pfs_scratch_file *f, uint64_t off, int whence, uint64_t *off_out)
{
    int fd, err = begin(f, &fd);

    *off_out = whence == SEEK_DATA ? off : f->size;
    return end(f, fd, err || off < f->size ? err : PFS_ENXIO);
}

int pfs_scratch_file_allocate(struct pfs_scratch_file *f, int mode, uint64_t size)
{
    int fd, err = begin(f, &fd);

    return end(f, fd, err ? err : mode ? PFS_ENOTSUP : extend(f, fd, size));
}

int pfs_scratch_file_resize(struct pfs_scratch_file *f, uint64_t size)
{
    int fd, err = begin(f, &fd);

    if (err || size >= f->size)
        return end(f, fd, err ? err : extend(f, fd, size));
    if (f->size - size > PFS_IO_MAX)
        pfs_blocking();
    pfs_scratch_watch_pause(f);
    err = ftruncate(fd, (off_t)size) == 0 ? 0 : fail(f);
    pfs_scratch_watch_resume(f);
    if (!err)
        pfs_scratch_settle(f, size, f->loan, f->reach_bytes);
    return end(f, fd, err);
}

int pfs_scratch_file_touch(struct pfs_scratch_file *f, uint64_t mtime_ns)
{
    const struct timespec times[2] = {{.tv_nsec = UTIME_OMIT}, pfs_timespec_of_ns(mtime_ns)};
    int fd, err = begin(f, &fd);

    pfs_scratch_watch_pause(f);
    if (!err && futimens(fd, times) != 0)
        err = fail(f);
    pfs_scratch_watch_resume(f);
    return end(f, fd, err);
}

void pfs_scratch_file_attr(struct pfs_scratch_file *f, struct pfs_attr *attr)
{
    struct stat st;

    pfs_mutex_lock(&f->mu);
    if (refresh_size(f, &st))
        attr->mtime_ns = pfs_ns_of_timespec(&st.st_mtim);
    attr->size = f->size;
    attr->blocks = (f->size + 511) / 512;
    pthread_mutex_unlock(&f->mu);
}

bool pfs_scratch_file_begin_move(struct pfs_scratch_file *f)
{
    int fd;
    const bool begun = !begin(f, &fd) && !f->loan && fchmod(fd, 0600 | PFS_SCRATCH_MOVING) == 0;

    if (begun)
        f->is_moving = true;
    (void)end(f, fd, 0);
    return begun;
}

void pfs_scratch_file_end_move(struct pfs_scratch_file *f)
{
    f->has_moved = true;
    pfs_scratch_file_remove(f);
    pfs_mutex_lock(&f->mu);
    if (f->fd >= 0) /* the descriptor would keep its blocks */
        (void)!ftruncate(f->fd, 0);
    pthread_mutex_unlock(&f->mu);
}

bool pfs_scratch_file_has_moved(const struct pfs_scratch_file *f)
{
    return f->has_moved;
}

/* --- the kernel's open files ------------------------------------------------------------------ */

/* must: even if descriptors are scarce. */
static void keep_open(struct pfs_scratch_file *f, bool must)
{
    if (f->fd >= 0 || f->removed)
        return;
    if (f->space->spare_fds-- > 0 || must)
        f->fd = open_file(f);
    if (f->fd < 0)
        f->space->spare_fds++;
}

/* Lend the file if the bound allows it, or take over the loan of an earlier process. */
static void begin_loan(struct pfs_scratch_file *f, const struct pfs_scratch_loan *loan)
{
    const bool is_lent = loan->number != 0;
    const bool fits = pfs_scratch_admit(f, loan->reach_bytes, true) == 0;
    const bool overbooks = !fits &&
                           pfs_scratch_may_overbook(f->space, loan->reach_bytes, is_lent) &&
                           pfs_scratch_watch_add(f, false, is_lent);
    int32_t number = 0;

    if (overbooks || ((fits || is_lent) && pfs_scratch_watch_add(f, true, is_lent)))
        number = is_lent ? loan->number : loan->lend(loan->ctx, f->fd);
    if (!number)
        pfs_scratch_watch_remove(f);
    pfs_scratch_settle(f, f->size, number, overbooks ? 0 : loan->reach_bytes);
}

int32_t pfs_scratch_file_enter(struct pfs_scratch_file *f, const struct pfs_scratch_loan *loan)
{
    int32_t number;

    pfs_mutex_lock(&f->mu);
    keep_open(f, loan && loan->number);
    if (loan && !f->loan && (loan->number || (f->users == 0 && !f->is_moving && f->fd >= 0)))
        begin_loan(f, loan);
    f->users++;
    number = f->loan;
    pthread_mutex_unlock(&f->mu);
    return number;
}

int32_t pfs_scratch_file_leave(struct pfs_scratch_file *f)
{
    int32_t ended = 0;
    struct stat st;

    pfs_mutex_lock(&f->mu);
    assert(f->users > 0);
    if (--f->users == 0 && f->loan) {
        ended = f->loan;
        (void)refresh_size(f, &st);
        pfs_scratch_settle(f, f->size, 0, 0);
        pfs_scratch_watch_remove(f);
    }
    if (f->users == 0 && f->fd >= 0) {
        close(f->fd);
        f->fd = -1;
        f->space->spare_fds++;
    }
    pthread_mutex_unlock(&f->mu);
    return ended;
}
