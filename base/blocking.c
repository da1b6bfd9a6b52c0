#include "base/blocking.h"

#include <errno.h>
#include <fcntl.h>
#include <stdatomic.h>
#include <sys/uio.h>
#include <time.h>
#include <unistd.h>

#include "base/bytes.h"
#include "base/clock.h"

#define PATIENCE_NS  1000000
#define NAP_NS       100000
#define SLOW_READS   4 /* in a row, after which reads don't wait for a while */
#define PAUSE_MIN_NS 4000000
#define PAUSE_MAX_NS PFS_NS_PER_S
#define PAUSE_DECAY  64 /* a read that is in time shortens the next pause by this part */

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

/* Wait for the disk unless it has been slow. Pauses double while that happens often, so a slow disk
 * delays few reads, and a fast one that stalls for a moment is soon used again. Threads may
 * overwrite each other's estimates. */
static ssize_t pread_briefly(int fd, void *buf, size_t len, off_t off)
{
    static _Atomic uint64_t slow_reads, pause_ns, paused_until_ns;
    const uint64_t began_ns = pfs_mono_ns();

    if (began_ns >= paused_until_ns) {
        const ssize_t n = poll_cache(fd, buf, len, off, began_ns + PATIENCE_NS);
        const uint64_t last_pause_ns = pause_ns;

        if (n >= 0) {
            slow_reads = 0;
            pause_ns = last_pause_ns - last_pause_ns / PAUSE_DECAY;
            return n;
        }
        /* Another thread that met the same stall may have begun the pause. */
        if (++slow_reads >= SLOW_READS && began_ns >= paused_until_ns) {
            pause_ns = pfs_min64(pfs_max64(2 * last_pause_ns, PAUSE_MIN_NS), PAUSE_MAX_NS);
            paused_until_ns = began_ns + pause_ns;
        }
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
