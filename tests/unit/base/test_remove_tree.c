/* What the removal of a tree must leave alone. */
#include <fcntl.h>
#include <sched.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdlib.h>
#include <sys/mount.h>
#include <sys/stat.h>
#include <unistd.h>

#include <cmocka.h>

#include "base/path.h"
#include "base/remove_tree.h"

static char top[] = "/tmp/test-remove-tree.XXXXXX";

static int enter(void **state)
{
    (void)state;
    if (!mkdtemp(top) || chdir(top) != 0 || mkdir("precious", 0700) != 0)
        return -1;
    return close(creat("precious/file", 0600));
}

static int leave(void **state)
{
    (void)state;
    return pfs_remove_tree(top);
}

static void make_tree(void)
{
    assert_int_equal(mkdir("tree", 0700), 0);
    assert_int_equal(mkdir("tree/dir", 0700), 0);
    assert_int_equal(mkfifo("tree/dir/.pipe", 0600), 0);
    assert_int_equal(symlink("../precious", "tree/link"), 0);
}

static void test_remove_tree__follows_no_link(void **state)
{
    (void)state;
    make_tree();
    assert_int_equal(pfs_remove_contents("tree/link"), 0);
    assert_true(pfs_exists("tree/link", "file"));
    assert_int_equal(pfs_remove_contents("tree"), 0);
    assert_int_equal(rmdir("tree"), 0);
    make_tree();
    assert_int_equal(pfs_remove_tree("tree"), 0);
    assert_false(pfs_exists(".", "tree"));
    assert_true(pfs_exists("precious", "file"));
    assert_int_equal(pfs_remove_tree("tree"), 0);
    assert_int_equal(pfs_remove_contents("tree"), 0);
}

static void test_remove_tree__enters_no_mount(void **state)
{
    (void)state;
    if (unshare(CLONE_NEWNS) != 0 || mount(NULL, "/", NULL, MS_REC | MS_PRIVATE, NULL) != 0)
        skip();
    make_tree();
    assert_int_equal(mkdir("tree/bound", 0700), 0);
    assert_int_equal(mount("precious", "tree/bound", NULL, MS_BIND, NULL), 0); /* the same device */
    assert_int_equal(pfs_remove_tree("tree"), PFS_EBUSY);
    assert_true(pfs_exists("precious", "file"));
    assert_false(pfs_exists("tree", "dir"));
    assert_int_equal(umount("tree/bound"), 0);
    assert_int_equal(pfs_remove_tree("tree"), 0);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_remove_tree__follows_no_link),
        cmocka_unit_test(test_remove_tree__enters_no_mount),
    };

    return cmocka_run_group_tests(tests, enter, leave);
}
