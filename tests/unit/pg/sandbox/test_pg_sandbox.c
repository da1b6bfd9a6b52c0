/* A copy's sandbox hides a running server's tablespaces, or isn't made. This process plays the
 * server, by working in a data directory. tests/sh/pg/servers/copy_sandbox.t has real servers. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include <fcntl.h>
#include <sched.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mount.h>
#include <sys/resource.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/path.h"
#include "pg/cluster/cluster.h"
#include "pg/sandbox/sandbox.h"

#define OWNER 1234

/* When the process runs out of descriptors. */
static enum { NEVER, BEFORE_CWD, AFTER_CWD } exhausted;
static struct rlimit files;
static char top[] = "/tmp/pagefs-sandbox.XXXXXX";

static void limit_files(rlim_t n)
{
    if (setrlimit(RLIMIT_NOFILE, &(struct rlimit){n, files.rlim_max}) != 0)
        abort();
}

int real_open_cwd(pid_t pid) __asm__("__real_pfs_pg_open_cwd");
int open_cwd(pid_t pid) __asm__("__wrap_pfs_pg_open_cwd");

/* The shortage is over when the next process is looked at. */
int open_cwd(pid_t pid)
{
    const bool is_server = pid == getpid();
    int fd;

    limit_files(is_server && exhausted == BEFORE_CWD ? 0 : files.rlim_cur);
    fd = real_open_cwd(pid);
    limit_files(is_server && exhausted == AFTER_CWD ? 0 : files.rlim_cur);
    return fd;
}

static void mount_new(const char *dir)
{
    assert_int_equal(mount("test", dir, "tmpfs", 0, NULL), 0);
}

static int setup(void **state)
{
    static const char *const dirs[] = {"branches/main", "branches/main/pg_tblspc", "branches/copy"};

    (void)state;
    assert_int_equal(getrlimit(RLIMIT_NOFILE, &files), 0);
    assert_int_equal(mount(NULL, "/", NULL, MS_REC | MS_PRIVATE, NULL), 0);
    assert_non_null(mkdtemp(top));
    mount_new(top);
    assert_int_equal(chdir(top) | mkdir("space", 0700) | chown("space", OWNER, OWNER), 0);
    assert_int_equal(mkdir("branches", 0755), 0);
    mount_new("branches");
    for (unsigned i = 0; i < sizeof(dirs) / sizeof(*dirs); i++)
        assert_int_equal(mkdir(dirs[i], 0755), 0);
    assert_int_equal(mknod("branches/copy/PG_VERSION", S_IFREG | 0644, 0), 0);
    assert_int_equal(symlink(pfs_path("%s/space", top).s, "branches/main/pg_tblspc/1"), 0);
    return chdir("branches/main");
}

static int teardown(void **state)
{
    (void)state;
    return chdir("/") || umount2(top, MNT_DETACH) || rmdir(top);
}

static int make_sandbox(struct pfs_pg_cluster *c)
{
    int err;

    *c = (struct pfs_pg_cluster){.uid = OWNER, .gid = OWNER};
    snprintf(c->data, sizeof(c->data), "%s/branches/copy", top);
    err = pfs_pg_sandbox_make(c, c->data);
    limit_files(files.rlim_cur);
    return err;
}

static void test_pg_sandbox__hides_a_tablespace(void **state)
{
    struct pfs_pg_cluster c;

    (void)state;
    exhausted = NEVER;
    assert_int_equal(make_sandbox(&c), 0);
    assert_true(pfs_pg_sandbox_hides(&c.sandbox, pfs_path("%s/space", top).s));
    pfs_pg_sandbox_release(&c.sandbox);
}

static void test_pg_sandbox__overlooks_no_server_for_lack_of_descriptors(void **state)
{
    struct pfs_pg_cluster c;

    (void)state;
    for (exhausted = BEFORE_CWD; exhausted <= AFTER_CWD; exhausted++) {
        assert_int_not_equal(make_sandbox(&c), 0);
        assert_non_null(strstr(pfs_err_message(), "Too many open files"));
        assert_false(pfs_pg_sandbox_exists(&c.sandbox));
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_pg_sandbox__hides_a_tablespace),
        cmocka_unit_test(test_pg_sandbox__overlooks_no_server_for_lack_of_descriptors),
    };

    if (geteuid() != 0 || unshare(CLONE_NEWNS) != 0) {
        printf("1..0 # SKIP needs %s\n", geteuid() != 0 ? "root" : "CAP_SYS_ADMIN");
        return 0;
    }
    return cmocka_run_group_tests(tests, setup, teardown);
}
