/* Files without a name, as O_TMPFILE makes them; and when reading moves an access time. */
#include <fcntl.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>

#include <cmocka.h>

#include "base/clock.h"
#include "tests/lib/tree_calls.h"

#define ROOT PFS_ROOT_INO

static const struct pfs_cred cred = {.uid = 100, .gid = 200, .umask = 022};

static struct pfs_handle *make(struct calls *c, uint64_t parent, struct pfs_attr *attr)
{
    struct pfs_handle *h;

    assert_int_equal(pfs_tree_tmpfile(c->tree, parent, 0666, O_RDWR, &cred, attr, &h), 0);
    return h;
}

static void drop(struct calls *c, struct pfs_handle *h, uint64_t ino)
{
    pfs_tree_release(c->tree, h);
    pfs_tree_forget(c->tree, ino, 1);
}

static void test_tree_tmpfile__is_nowhere(void **state)
{
    struct calls *c = *state;
    struct pfs_attr before = calls_attr(c, ROOT), after, attr, got;
    struct pfs_handle *h = make(c, ROOT, &attr);

    assert_int_equal(attr.nlink, 0);
    assert_int_equal(attr.mode, S_IFREG | 0644);
    assert_int_equal(attr.uid, 100);
    after = calls_attr(c, ROOT);
    assert_int_equal(after.nlink, before.nlink);
    assert_int_equal(after.size, before.size);
    assert_int_equal(after.mtime_ns, before.mtime_ns);
    assert_int_equal(after.ctime_ns, before.ctime_ns);
    calls_write(c, h, "data", 4, 0);
    assert_int_equal(calls_attr(c, attr.ino).size, 4);
    drop(c, h, attr.ino);
    assert_int_equal(pfs_tree_getattr(c->tree, attr.ino, &got), PFS_ENOENT);
}

static void test_tree_tmpfile__gets_a_name(void **state)
{
    struct calls *c = *state;
    char got[8] = "";
    struct pfs_attr attr;
    struct pfs_handle *h = make(c, ROOT, &attr);
    size_t len;

    calls_write(c, h, "data", 4, 0);
    assert_int_equal(pfs_tree_link(c->tree, attr.ino, ROOT, "f", &attr), 0);
    assert_int_equal(attr.nlink, 1);
    pfs_tree_forget(c->tree, attr.ino, 1);
    drop(c, h, attr.ino);
    calls_reopen(c);
    assert_int_equal(calls_find(c, ROOT, "f"), attr.ino);
    h = calls_open(c, attr.ino);
    assert_int_equal(pfs_file_read(c->tree, h, got, sizeof(got), 0, &len), 0);
    assert_int_equal(len, 4);
    assert_string_equal(got, "data");
    pfs_tree_release(c->tree, h);
}

static void test_tree_tmpfile__one_name_once(void **state)
{
    struct calls *c = *state;
    struct pfs_attr attr;
    struct pfs_handle *h = make(c, ROOT, &attr);

    calls_file(c, ROOT, "taken");
    assert_int_equal(pfs_tree_link(c->tree, attr.ino, ROOT, "taken", &attr), PFS_EEXIST);
    assert_int_equal(pfs_tree_link(c->tree, attr.ino, ROOT, "f", &attr), 0);
    pfs_tree_forget(c->tree, attr.ino, 1);
    assert_int_equal(pfs_tree_unlink(c->tree, ROOT, "f"), 0);
    /* As any file whose last name is gone. */
    assert_int_equal(pfs_tree_link(c->tree, attr.ino, ROOT, "g", &attr), PFS_ENOENT);
    drop(c, h, attr.ino);
}

/* The end of the process: nothing is closed, the next mount finds an orphan. */
static void test_tree_tmpfile__is_reaped_after_a_crash(void **state)
{
    struct calls *c = *state;
    struct pfs_tree_check_stats stats;
    struct pfs_attr named, attr, got;
    struct pfs_handle *h[2] = {make(c, ROOT, &attr), make(c, ROOT, &named)};

    assert_int_equal(pfs_tree_link(c->tree, named.ino, ROOT, "kept", &named), 0);
    calls_write(c, h[0], "data", 4, 0);
    calls_write(c, h[1], "data", 4, 0);
    calls_reopen(c); /* drops the cache, handles or not */
    free(h[0]);
    free(h[1]);
    assert_int_equal(pfs_tree_getattr(c->tree, attr.ino, &got), PFS_ENOENT);
    assert_int_equal(calls_attr(c, named.ino).nlink, 1);
    assert_int_equal(calls_find(c, ROOT, "kept"), named.ino);
    fixture_check(c->x);
    stats = c->x->stats;
    assert_int_equal(stats.orphans, 0);
    assert_int_equal(stats.faults, 0);
}

static void test_tree_tmpfile__needs_a_directory(void **state)
{
    struct calls *c = *state;
    uint64_t f = calls_file(c, ROOT, "f"), d = calls_dir(c, ROOT, "d");
    struct pfs_handle *h;
    struct pfs_attr attr;

    assert_int_equal(pfs_tree_tmpfile(c->tree, f, 0600, O_RDWR, &cred, &attr, &h), PFS_ENOTDIR);
    assert_int_equal(pfs_tree_rmdir(c->tree, ROOT, "d"), 0);
    assert_int_equal(pfs_tree_tmpfile(c->tree, d, 0600, O_RDWR, &cred, &attr, &h), PFS_ENOENT);
}

/* Set the times of a file to so long ago, in seconds; is the next access told of? */
static bool moves(struct calls *c, uint64_t ino, int64_t atime_ago, int64_t mtime_ago)
{
    const int64_t now = (int64_t)pfs_wall_ns(), s = (int64_t)PFS_NS_PER_S;
    struct pfs_attr attr = {.atime_ns = (uint64_t)(now - atime_ago * s),
                            .mtime_ns = (uint64_t)(now - mtime_ago * s),
                            .ctime_ns = (uint64_t)(now - mtime_ago * s)};
    struct pfs_attr before, after;
    bool moved;

    assert_int_equal(pfs_tree_setattr(c->tree, ino, PFS_SET_ATIME | PFS_SET_MTIME, &attr, &attr),
                     0);
    attr.ctime_ns = (uint64_t)(now - mtime_ago * s);
    assert_int_equal(pfs_tree_setattr(c->tree, ino, PFS_SET_CTIME, &attr, &attr), 0);
    before = calls_attr(c, ino);
    moved = pfs_tree_accessed(c->tree, ino);
    after = calls_attr(c, ino);
    assert_int_equal(moved, after.atime_ns != before.atime_ns);
    assert_int_equal(after.mtime_ns, before.mtime_ns);
    assert_int_equal(after.ctime_ns, before.ctime_ns);
    return moved;
}

static void test_tree_tmpfile__access_times(void **state)
{
    struct calls *c = *state;
    uint64_t ino = calls_file(c, ROOT, "f");
    const int64_t day = 24 * 3600, year = 365 * day;

    assert_true(moves(c, ino, 20, 10)); /* changed since it was read */
    assert_true(moves(c, ino, 10, 10));
    assert_false(moves(c, ino, 10, 20));
    assert_true(moves(c, ino, day, 2 * day));
    /* Before 1970. */
    assert_false(moves(c, ino, 10, 100 * year));
    assert_true(moves(c, ino, 101 * year, 100 * year));
    assert_false(pfs_tree_accessed(c->tree, ino + 1000));
}

int main(void)
{
#define TEST(name)                                                                                 \
    cmocka_unit_test_setup_teardown(test_tree_tmpfile__##name, calls_setup, calls_teardown)
    const struct CMUnitTest tests[] = {
        TEST(is_nowhere),        TEST(gets_a_name),
        TEST(one_name_once),     TEST(is_reaped_after_a_crash),
        TEST(needs_a_directory), TEST(access_times),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
