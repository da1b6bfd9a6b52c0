/* What history has of one file. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdlib.h>
#include <time.h>

#include <cmocka.h>

#include "base/clock.h"
#include "fs/tree/filelog.h"
#include "tests/lib/tree_calls.h"

#define ROOT PFS_ROOT_INO
#define PAGE 8192

static _Atomic uint64_t now_ns = UINT64_C(1700000000) * PFS_NS_PER_S;

int clock_gettime(clockid_t id, struct timespec *ts)
{
    (void)id;
    ts->tv_sec = (time_t)(now_ns / PFS_NS_PER_S);
    ts->tv_nsec = (long)(now_ns % PFS_NS_PER_S);
    return 0;
}

static pfs_lsn head(struct calls *c)
{
    return pfs_store_head(pfs_tree_store(c->tree));
}

static pfs_lsn file_lsn(struct calls *c, uint64_t ino)
{
    pfs_lsn lsn;

    assert_int_equal(pfs_tree_file_lsn(c->tree, ino, &lsn), 0);
    return lsn;
}

static void test_tree_filelog__versions(void **state)
{
    struct calls *c = *state;
    uint64_t f = calls_file(c, ROOT, "f"), first = now_ns;
    struct pfs_handle *h = calls_open(c, f);
    struct pfs_file_version v[20];
    pfs_lsn lsns[11];
    unsigned n;

    lsns[0] = head(c);
    for (unsigned i = 1; i <= 10; i++) {
        now_ns += 2 * PFS_NS_PER_S;
        calls_write(c, h, "x", 1, i * PAGE);
        lsns[i] = head(c);
        calls_file(c, ROOT, (const char[]){'o', (char)('0' + i), 0}); /* is not about it */
    }
    assert_int_equal(pfs_tree_file_history(c->tree, f, v, 20, &n), 0);
    assert_int_equal(n, 11);
    for (unsigned i = 0; i <= 10; i++) {
        assert_int_equal(v[10 - i].lsn, lsns[i]);
        assert_int_equal(v[10 - i].time_ns, first + i * 2 * PFS_NS_PER_S);
        assert_int_equal(v[10 - i].size, i ? i * PAGE + 1 : 0);
    }
    assert_int_equal(pfs_tree_file_history(c->tree, f, v, 3, &n), 0); /* the newest */
    assert_int_equal(n, 3);
    assert_int_equal(v[2].lsn, lsns[8]);
    pfs_tree_release(c->tree, h);
    assert_int_equal(pfs_tree_file_history(c->tree, 4711, v, 3, &n), PFS_ENOENT);
}

/* The last record of a file, be it only of its pages, in memory and from the store. */
static void test_tree_filelog__last_lsn(void **state)
{
    struct calls *c = *state;
    uint64_t f = calls_file(c, ROOT, "f"), g = calls_file(c, ROOT, "g");
    struct pfs_handle *h = calls_open(c, f);
    pfs_lsn lsn;

    calls_write(c, h, "x", 1, 0);
    assert_int_equal(file_lsn(c, f), head(c));
    lsn = head(c);
    calls_write(c, h, "y", 1, 0); /* the same second: the inode is not in the record */
    assert_true(head(c) > lsn);
    assert_int_equal(file_lsn(c, f), head(c));
    lsn = head(c);
    calls_truncate(c, g, 100);
    assert_int_equal(file_lsn(c, g), head(c));
    assert_int_equal(file_lsn(c, f), lsn);
    pfs_tree_release(c->tree, h);
    calls_reopen(c); /* what was only in memory has been noted */
    assert_true(file_lsn(c, f) >= lsn);
    lsn = file_lsn(c, f);
    calls_truncate(c, g, 50);
    assert_int_equal(file_lsn(c, f), lsn); /* not what others do */
    assert_int_equal(pfs_tree_file_lsn(c->tree, 4711, &lsn), PFS_ENOENT);
}

/* A file that was replaced by a rename while somebody had it goes on. */
static void test_tree_filelog__one_that_came_back(void **state)
{
    struct calls *c = *state;
    uint64_t f = calls_file(c, ROOT, "f");
    struct pfs_file_version v[20];
    struct pfs_attr attr;
    struct pfs_handle *h;
    unsigned n;

    assert_int_equal(pfs_tree_lookup(c->tree, ROOT, "f", &attr), 0);
    calls_file(c, ROOT, "g");
    assert_int_equal(pfs_tree_rename(c->tree, ROOT, "g", ROOT, "f", 0, NULL), 0);
    h = calls_open(c, f);
    assert_int_equal(pfs_tree_file_history(c->tree, f, v, 20, &n), 0);
    assert_int_equal(n, 2); /* the deletion between them is none */
    assert_true(v[0].lsn > v[1].lsn);
    pfs_tree_release(c->tree, h);
    pfs_tree_forget(c->tree, f, 1);
}

#define TEST(name)                                                                                 \
    cmocka_unit_test_setup_teardown(test_tree_filelog__##name, calls_setup, calls_teardown)

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(versions),
        TEST(last_lsn),
        TEST(one_that_came_back),
    };

    return cmocka_run_group_tests_name("filelog", tests, NULL, NULL);
}
