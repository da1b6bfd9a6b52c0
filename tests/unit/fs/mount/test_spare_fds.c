#include <poll.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stdlib.h>
#include <sys/stat.h>
#include <unistd.h>

#include <cmocka.h>

#include "base/clock.h"
#include "base/thread.h"
#include "fs/mount/spare_fds.h"
#include "fs/volume/scratch_dir.h"

static void *end_when_asked(void *arg)
{
    const int listener = *(int *)arg;

    (void)poll(&(struct pollfd){.fd = listener, .events = POLLIN}, 1, -1);
    close(listener);
    return NULL;
}

/* Holders let go just when a mount has ended, which is also when its driver asks them. */
static void test_spare_fds__a_holder_that_ends_meanwhile_is_not_silent(void **state)
{
    char dir[] = "/tmp/pagefs-spare.XXXXXX";
    struct pfs_spare_fds spare;
    pthread_t holder;
    int listener, err;

    (void)state;
    assert_non_null(mkdtemp(dir));
    assert_int_equal(pfs_spare_listen(dir, "node", &listener), 0);
    assert_int_equal(pfs_thread_start(&holder, "holder", end_when_asked, &listener), 0);
    /* On a busy machine the holder may really be silent for too long. */
    do {
        const uint64_t began_ms = pfs_mono_ms();

        err = pfs_spare_fetch(dir, NULL, &spare);
        assert_true(err == PFS_ENOENT || pfs_mono_ms() - began_ms >= 1000);
    } while (err != PFS_ENOENT);
    pthread_join(holder, NULL);
    assert_int_equal(rmdir(dir), 0);
}

/* By the time a frozen holder wakes, the same target may have another mount. */
static void test_spare_fds__a_holder_sees_that_its_mount_was_removed(void **state)
{
    char dir[] = "/tmp/pagefs-spare.XXXXXX";
    int old, next;

    (void)state;
    assert_non_null(mkdtemp(dir));
    assert_int_equal(pfs_spare_listen(dir, "node", &old), 0);
    assert_false(pfs_spare_is_removed(dir, old));
    pfs_scratch_dir_remove(dir);
    assert_true(pfs_spare_is_removed(dir, old));
    assert_int_equal(mkdir(dir, 0700), 0);
    assert_int_equal(pfs_spare_listen(dir, "node", &next), 0);
    assert_true(pfs_spare_is_removed(dir, old));
    assert_false(pfs_spare_is_removed(dir, next));
    close(old);
    close(next);
    pfs_scratch_dir_remove(dir);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_spare_fds__a_holder_that_ends_meanwhile_is_not_silent),
        cmocka_unit_test(test_spare_fds__a_holder_sees_that_its_mount_was_removed),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
