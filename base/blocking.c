#include "base/blocking.h"

#include <errno.h>
#include <fcntl.h>
#include <stdatomic.h>
#include <sys/uio.h>
#include <time.h>
#include <unistd.h>

#include "base/bytes.h"
#include "base/clock.h"

#define PATIENCE_NS 1000000
#define NAP_NS      100000
#define SLOW_READS  4 /* in a row, after which reads stop waiting for a while */
#define PAUSE_NS    UINT64_C(4000000)
#define DOUBLINGS   8 /* of that pause, which then lasts a second */

static _Thread_local pfs_blocking_cb *expected;
static _Thread_local void *expected_ctx;
static _Thread_local bool impatient;

void pfs_blocking_expect(pfs_blocking_cb *cb, void *ctx)
{
    expected = cb;
    expected_ctx = ctx;
}

void pfs_blocking(void)
{
    pfs_blocking_cb *cb = expected;

    if (cb) {
        expected = NULL;
        cb(expected_ctx);
    }
}

void pfs_impatient(bool on)
{
    impatient = on;
}

bool pfs_is_impatient(void)
{
    return impatient;
}

static ssize_t pread_cached(int fd, void *buf, size_t len, off_t off)
{
    return preadv2(fd, &(struct iovec){.iov_base = buf, .iov_len = len}, 1, off, RWF_NOWAIT);
}

/* A read can't be canceled, so this has the kernel read ahead, and polls its cache. */
static ssize_t poll_cache(int fd, void *buf, size_t len, off_t off, uint64_t until_ns)
{
    ssize_t n;

    pfs_blocking();
    (void)posix_fadvise(fd, off, (off_t)len, POSIX_FADV_WILLNEED);
    do {
        (void)nanosleep(&(struct timespec){.tv_nsec = NAP_NS}, NULL);
        n = pread_cached(fd, buf, len, off);
    } while (n < 0 && pfs_mono_ns() < until_ns);
    return n;
}

/* Wait for the disk unless it has been slow. The pause doubles for as long as that lasts. So a slow
 * disk delays one read a second, and a fast one that stalls for a moment is soon used again. */
static ssize_t pread_briefly(int fd, void *buf, size_t len, off_t off)
{
    static _Atomic uint64_t slow_reads, paused_until_ns;
    const uint64_t began_ns = pfs_mono_ns();

    if (began_ns >= paused_until_ns) {
        const ssize_t n = poll_cache(fd, buf, len, off, began_ns + PATIENCE_NS);
        uint64_t in_a_row;

        if (n >= 0) {
            slow_reads = 0;
            return n;
        }
        in_a_row = ++slow_reads;
        if (in_a_row >= SLOW_READS)
            paused_until_ns = began_ns + (PAUSE_NS << pfs_min64(in_a_row - SLOW_READS, DOUBLINGS));
    }
    errno = EAGAIN;
    return -1;
}

ssize_t pfs_pread(int fd, void *buf, size_t len, off_t off)
{
    const ssize_t n = pread_cached(fd, buf, len, off);

    if (n > 0)
        return n;
    if (n < 0 && errno == EAGAIN && impatient)
        return pread_briefly(fd, buf, len, off);
    pfs_blocking();
    return pread(fd, buf, len, off);
}

void pfs_mutex_lock(pthread_mutex_t *mu)
{
    if (pthread_mutex_trylock(mu) == 0)
        return;
    pfs_blocking();
    pthread_mutex_lock(mu);
}
