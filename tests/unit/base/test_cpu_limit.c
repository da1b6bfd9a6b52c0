/* Finding a cgroup's CPU limit, in imitations of /proc and /sys. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdlib.h>

#include <cmocka.h>

#include "base/cpu_limit.h"
#include "base/path.h"

static char root[] = "/tmp/pagefs-cpu-limit-XXXXXX";

/* Run a command in the imitation's sys/fs/cgroup, with $P as its proc/self; then ask. */
static bool is_unlimited_after(const char *command)
{
    assert_int_equal(
        system(pfs_path("P=%s/proc/self C=%s/sys/fs/cgroup && mkdir -p $P/ns $C && cd $C && %s",
                        root, root, command)
                   .s),
        0);
    return pfs_cpu_is_unlimited(root);
}

static void test_cpu_limit__version_2(void **state)
{
    (void)state;
    assert_false(is_unlimited_after("true"));
    assert_true(
        is_unlimited_after("ln -s 'cgroup:[4026531835]' $P/ns/cgroup && mkdir -p a/b:c && "
                           "touch cgroup.procs a/b:c/cgroup.procs && echo 0::/ >$P/cgroup"));
    assert_true(is_unlimited_after("echo 0::/a/b:c >$P/cgroup && echo max 100000 >a/b:c/cpu.max"));
    assert_false(is_unlimited_after("echo 50000 100000 >a/b:c/cpu.max"));
    assert_false(is_unlimited_after("mv a/b:c/cpu.max a"));
    assert_false(is_unlimited_after(": >a/cpu.max"));
    assert_true(is_unlimited_after("rm a/cpu.max && echo 100 >a/cpu.weight"));
    assert_false(is_unlimited_after("echo 99 >a/cpu.weight"));
    assert_true(is_unlimited_after("echo 1000 >a/cpu.weight"));
    assert_false(pfs_cpu_is_spare(root));
    assert_true(is_unlimited_after("echo 0.1 0.1 0.1 9000/9001 7 >$P/../loadavg"));
    assert_false(pfs_cpu_is_spare(root));
    assert_true(is_unlimited_after("echo 9.0 9.0 9.0 1/90 7 >$P/../loadavg"));
    assert_true(pfs_cpu_is_spare(root));
    /* A container sees only its own cgroup, as the topmost. */
    assert_false(
        is_unlimited_after("echo 0::/ >$P/cgroup && ln -sf 'cgroup:[4026532001]' $P/ns/cgroup"));
    assert_false(pfs_cpu_is_spare(root));
}

static void test_cpu_limit__version_1(void **state)
{
    (void)state;
    assert_true(
        is_unlimited_after("ln -sf 'cgroup:[4026531835]' $P/ns/cgroup && mkdir -p cpu/a/b && "
                           "touch cpu/a/b/cgroup.procs && echo -1 >cpu/a/cpu.cfs_quota_us && "
                           "printf '%s\\n' 3:cpuset:/x 2:cpu,cpuacct:/a/b 0::/ >$P/cgroup"));
    assert_false(is_unlimited_after("echo 50000 >cpu/a/cpu.cfs_quota_us"));
    assert_false(is_unlimited_after("rm cpu/a/cpu.cfs_quota_us && echo 2 >cpu/a/b/cpu.shares"));
    assert_true(is_unlimited_after("echo 1024 >cpu/a/b/cpu.shares"));
    /* A container has its own cgroup mounted as the topmost. */
    assert_false(is_unlimited_after("touch cpu/cgroup.procs && echo 2:cpu:/docker/1 >$P/cgroup"));
}

static void test_cpu_limit__memory(void **state)
{
    (void)state;
    (void)is_unlimited_after("mkdir -p m/n && echo 0::/m/n >$P/cgroup && echo max >m/n/memory.max");
    assert_true(pfs_memory_limit_bytes(root) > 8192);
    (void)is_unlimited_after("echo 8192 >m/memory.max");
    assert_int_equal(pfs_memory_limit_bytes(root), 8192);
    (void)is_unlimited_after("echo 6144 >m/n/memory.high");
    assert_int_equal(pfs_memory_limit_bytes(root), 6144);
    (void)is_unlimited_after("echo 4:memory:/docker/1 >$P/cgroup && mkdir memory && "
                             "echo 4096 >memory/memory.limit_in_bytes");
    assert_int_equal(pfs_memory_limit_bytes(root), 4096);
}

static void test_cpu_limit__quota(void **state)
{
    (void)state;
    (void)is_unlimited_after("mkdir -p q/r && echo 0::/q/r >$P/cgroup && "
                             "echo max 100000 >q/r/cpu.max");
    assert_int_equal(pfs_cpu_limit(root, 16), 16);
    (void)is_unlimited_after("echo 250000 100000 >q/cpu.max");
    assert_int_equal(pfs_cpu_limit(root, 16), 3);
    assert_int_equal(pfs_cpu_limit(root, 2), 2);
    (void)is_unlimited_after("echo 2:cpu:/s >$P/cgroup && mkdir -p cpu/s && cd cpu/s && "
                             "echo 5000 >cpu.cfs_quota_us && echo 100000 >cpu.cfs_period_us");
    assert_int_equal(pfs_cpu_limit(root, 16), 1);
}

static int make_root(void **state)
{
    (void)state;
    return mkdtemp(root) == NULL;
}

static int remove_root(void **state)
{
    (void)state;
    return system(pfs_path("rm -r %s", root).s);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_cpu_limit__version_2),
        cmocka_unit_test(test_cpu_limit__version_1),
        cmocka_unit_test(test_cpu_limit__memory),
        cmocka_unit_test(test_cpu_limit__quota),
    };

    return cmocka_run_group_tests(tests, make_root, remove_root);
}
