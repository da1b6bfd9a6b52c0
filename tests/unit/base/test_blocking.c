/* How long impatient reads wait for a disk. The disk and the clock are simulated. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>
#include <errno.h>
#include <sys/uio.h>

#include "base/blocking.h"
#include "base/clock.h"

#define MS      UINT64_C(1000000)
#define FAST_NS (MS / 5)
#define SLOW_NS (10 * MS)

static uint64_t now_ns, arrives_ns, slept_ns;

int __wrap_clock_gettime(clockid_t id, struct timespec *ts);
int __wrap_nanosleep(const struct timespec *ts, struct timespec *left);
ssize_t __wrap_preadv2(int fd, const struct iovec *iov, int n, off_t off, int flags);

int __wrap_clock_gettime(clockid_t id, struct timespec *ts)
{
    (void)id;
    *ts = pfs_timespec_of_ns(now_ns);
    return 0;
}

int __wrap_nanosleep(const struct timespec *ts, struct timespec *left)
{
    (void)left;
    now_ns += pfs_ns_of_timespec(ts);
    slept_ns += pfs_ns_of_timespec(ts);
    return 0;
}

ssize_t __wrap_preadv2(int fd, const struct iovec *iov, int n, off_t off, int flags)
{
    (void)fd, (void)n, (void)off, (void)flags;
    errno = EAGAIN;
    return now_ns < arrives_ns ? -1 : (ssize_t)iov->iov_len;
}

/* Read once a millisecond from a disk with this latency. Returns how many reads gave up. */
static unsigned read_for(uint64_t duration_ns, uint64_t latency_ns)
{
    const uint64_t until_ns = now_ns + duration_ns;
    unsigned given_up = 0;
    char byte;

    slept_ns = 0;
    pfs_impatient(true);
    for (; now_ns < until_ns; now_ns += MS) {
        arrives_ns = now_ns + latency_ns;
        given_up += pfs_pread(-1, &byte, 1, 0) < 0;
    }
    return given_up;
}

static void test_blocking__a_short_stall_costs_few_reads(void **state)
{
    (void)state;
    assert_int_equal(read_for(1000 * MS, FAST_NS), 0);
    assert_true(read_for(20 * MS, SLOW_NS) > 0);
    assert_in_range(read_for(1000 * MS, FAST_NS), 0, 20);
}

static void test_blocking__a_slow_disk_delays_one_read_a_second(void **state)
{
    (void)state;
    read_for(2000 * MS, SLOW_NS);
    assert_in_range(slept_ns, 4 * MS, 13 * MS);
    read_for(100000 * MS, SLOW_NS);
    assert_in_range(slept_ns, 90 * MS, 100 * MS);
    read_for(1100 * MS, FAST_NS);
    assert_int_equal(read_for(1000 * MS, FAST_NS), 0);
}

static void test_blocking__a_disk_that_is_often_slow_delays_few_reads(void **state)
{
    const uint64_t began_ns = now_ns;
    uint64_t all_slept_ns = 0;

    (void)state;
    for (unsigned i = 0; i < 4000; i++) {
        read_for(15 * MS, i % 2 ? SLOW_NS : FAST_NS);
        all_slept_ns += slept_ns;
    }
    assert_in_range(all_slept_ns, 1, (now_ns - began_ns) / 50);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_blocking__a_short_stall_costs_few_reads),
        cmocka_unit_test(test_blocking__a_slow_disk_delays_one_read_a_second),
        cmocka_unit_test(test_blocking__a_disk_that_is_often_slow_delays_few_reads),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
