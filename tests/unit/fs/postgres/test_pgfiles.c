/* What is noted of Postgres's files: how far pg_wal has been written, and where postmaster.pid has
 * been. */
#include <linux/fs.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>

#include <cmocka.h>

#include "base/bytes.h"
#include "fs/store/marks/marks.h"
#include "tests/lib/tree_calls.h"
#include "tests/lib/tree_fixture.h"

#define ROOT PFS_ROOT_INO
#define PAGE 8192
#define MIB  (UINT64_C(1) << 20)

static const struct pfs_cred cred = {0};

/* Is all of the WAL below lsn noted, and nothing more? */
static bool noted(struct calls *c, uint64_t lsn)
{
    struct pfs_store *store = pfs_tree_store(c->tree);
    pfs_lsn at;

    return (lsn == 0 || pfs_marks_lsn_of_pg(store, lsn, &at) == 0) &&
           pfs_marks_lsn_of_pg(store, lsn + 1, &at) == PFS_ENOENT;
}

static uint64_t pg_wal(struct calls *c)
{
    return calls_dir(c, ROOT, "pg_wal");
}

static void write_at(struct calls *c, uint64_t ino, const void *data, size_t len, uint64_t off)
{
    struct pfs_handle *h = calls_open(c, ino);

    calls_write(c, h, data, len, off);
    pfs_tree_release(c->tree, h);
}

/* As the kernel does, which then holds a reference. */
static void look_up(struct calls *c, uint64_t dir, const char *name)
{
    struct pfs_attr attr;

    assert_int_equal(pfs_tree_lookup(c->tree, dir, name, &attr), 0);
}

/* A page of WAL that is filled up to len, with what is no record; a head has 24 bytes. */
static const unsigned char *wal_page(uint64_t lsn, size_t len)
{
    static unsigned char page[PAGE];

    memset(page, 0, sizeof(page));
    memset(page, 'w', len);
    pfs_put16(page, 0xd110);
    pfs_put16(page + 2, 0);
    pfs_put64(page + 8, lsn);
    return page;
}

static void test_tree_pgfiles__wal(void **state)
{
    struct calls *c = *state;
    uint64_t f = calls_file(c, pg_wal(c), "0000000100000002000000AB");
    uint64_t start = UINT64_C(0x2AB000000);

    assert_true(noted(c, 0));
    write_at(c, f, wal_page(start, 100), PAGE, 0);
    assert_true(noted(c, start + 104)); /* records end at multiples of 8 */
    write_at(c, f, wal_page(start, 801), PAGE, 0);
    assert_true(noted(c, start + 808));
    write_at(c, f, wal_page(start + 3 * PAGE, PAGE), PAGE, 3 * PAGE);
    assert_true(noted(c, start + 4 * PAGE));
    write_at(c, f, wal_page(start, 801), PAGE, 0); /* it doesn't fall */
    assert_true(noted(c, start + 4 * PAGE));
    write_at(c, f, "xyz", 3, 5 * PAGE + 1000); /* as a walreceiver may */
    assert_true(noted(c, start + 5 * PAGE + 1008));
}

/* Records into a page from `at` on: each its length, then zeros. Returns where they end. */
static size_t put_records(unsigned char *page, size_t at, unsigned n, uint32_t len)
{
    for (unsigned i = 0; i < n; i++, at += (len + 7) / 8 * 8)
        pfs_put32(page + at, len);
    return at;
}

/* A page's records, by their lengths: what looks empty at the end of one is not. */
static void test_tree_pgfiles__records(void **state)
{
    struct calls *c = *state;
    uint64_t f = calls_file(c, pg_wal(c), "000000010000000000000001"), start = 16 * MIB;
    static unsigned char two[2 * PAGE];
    size_t end;

    memcpy(two, wal_page(start, 40), PAGE);
    pfs_put16(two + 2, 2); /* a long head */
    end = put_records(two, 40, 3, 50);
    assert_int_equal(end, 40 + 3 * 56);
    write_at(c, f, two, PAGE, 0);
    assert_true(noted(c, start + end));
    memset(two + end + 100, 'x', 10); /* the next one isn't all there yet */
    write_at(c, f, two, PAGE, 0);
    assert_true(noted(c, start + end));
    memset(two + end, 0, PAGE - end);
    end = put_records(two, end, 1, PAGE - 40 - 3 * 56 + 300); /* into the next page */
    memcpy(two + PAGE, wal_page(start + PAGE, 24), PAGE);
    pfs_put16(two + PAGE + 2, 1);
    pfs_put32(two + PAGE + 16, 300);
    end = put_records(two, PAGE + 24 + 304, 2, 33);
    write_at(c, f, two, 2 * PAGE, 0);
    assert_true(noted(c, start + end));
    pfs_put32(two + PAGE + 16, 3 * PAGE); /* over all of this page, too */
    memset(two + PAGE + 24, 'y', PAGE - 24);
    write_at(c, f, two, 2 * PAGE, 0);
    assert_true(noted(c, start + 2 * PAGE));
}

static void test_tree_pgfiles__zeros_are_no_wal(void **state)
{
    struct calls *c = *state;
    uint64_t f = calls_file(c, pg_wal(c), "000000010000000000000001");
    static unsigned char zeros[PAGE];

    for (unsigned i = 0; i < 4; i++)
        write_at(c, f, zeros, PAGE, i * PAGE);
    assert_true(noted(c, 0));
}

/* Segments of 64 MiB: the names alone don't say it. */
static void test_tree_pgfiles__segments_of_other_sizes(void **state)
{
    struct calls *c = *state;
    uint64_t dir = pg_wal(c);
    uint64_t f = calls_file(c, dir, "000000010000000000000003"), start = 3 * 64 * MIB;

    write_at(c, f, wal_page(start + PAGE, 50), PAGE, PAGE);
    assert_true(noted(c, start + PAGE + 56));
    write_at(c, f, wal_page(start, PAGE), PAGE, 0);
    calls_reopen(c); /* what was known of the file is not in memory any more */
    look_up(c, ROOT, "pg_wal");
    look_up(c, dir, "000000010000000000000003");
    write_at(c, f, "x", 1, 3 * PAGE + 77); /* the page has no head in it: the file's first has */
    assert_true(noted(c, start + 3 * PAGE + 80));
}

static int any_entry(void *ctx, const char *name, const struct pfs_attr *attr, uint64_t off)
{
    (void)name, (void)attr, (void)off;
    ++*(unsigned *)ctx;
    return 0;
}

static void list_with_attributes(struct calls *c, uint64_t dir)
{
    struct pfs_handle *h;
    unsigned n = 0;

    assert_int_equal(pfs_tree_open_dir(c->tree, dir, &h), 0);
    assert_int_equal(pfs_tree_readdir(c->tree, h, 0, true, any_entry, &n), 0);
    assert_true(n > 2);
    pfs_tree_release(c->tree, h);
}

/* What a list has handed out the kernel doesn't look up any more: so it is after a mount, for
 * Postgres lists all of its directory when it recovers. */
static void test_tree_pgfiles__a_list_names_too(void **state)
{
    struct calls *c = *state;
    uint64_t dir = pg_wal(c), f = calls_file(c, dir, "000000010000000000000001");

    calls_reopen(c);
    list_with_attributes(c, ROOT);
    list_with_attributes(c, dir);
    write_at(c, f, wal_page(16 * MIB, 10), PAGE, 0);
    assert_true(noted(c, 16 * MIB + 24));
}

/* The head that a segment begins with. */
static const unsigned char *first_page(uint64_t lsn, uint32_t segment_size)
{
    unsigned char *page = (unsigned char *)wal_page(lsn, PAGE);

    pfs_put16(page + 2, 2);
    pfs_put32(page + 32, segment_size);
    pfs_put32(page + 36, PAGE);
    return page;
}

/* The kernel remembers names while a tree is closed and opened again, and asks for none. */
static void test_tree_pgfiles__without_names(void **state)
{
    struct calls *c = *state;
    uint64_t dir = pg_wal(c), f = calls_file(c, dir, "000000010000000000000001"),
             g = calls_file(c, dir, "000000010000000000000002"), data = calls_file(c, ROOT, "data"),
             start = 64 * MIB;

    write_at(c, f, first_page(start, 64 * MIB), PAGE, 0);
    calls_reopen(c);
    write_at(c, data, wal_page(UINT64_C(0x900000000), PAGE), PAGE, 0); /* looks like it, nearly */
    write_at(c, data, wal_page(UINT64_C(0x900000000), PAGE), PAGE, PAGE);
    write_at(c, f, wal_page(start + 3 * PAGE, PAGE), PAGE, 3 * PAGE);
    assert_true(noted(c, start + 4 * PAGE));
    write_at(c, g, first_page(2 * start, 64 * MIB), PAGE, 0);
    assert_true(noted(c, 2 * start + PAGE));
    g = calls_file(c, dir, "000000010000000000000003"); /* in a directory that has no name */
    write_at(c, g, first_page(3 * start, 64 * MIB), PAGE, 0);
    assert_true(noted(c, 3 * start + PAGE));
}

/* A head that can't be this segment's tells nothing. */
static void test_tree_pgfiles__a_page_from_elsewhere(void **state)
{
    struct calls *c = *state;
    const uint64_t dir = pg_wal(c);
    uint64_t f = calls_file(c, dir, "000000010000000000000003");

    write_at(c, f, wal_page(7 * 16 * MIB + PAGE, 50), PAGE, PAGE);
    assert_true(noted(c, 3 * 16 * MIB + PAGE + 56));
    write_at(c, f, wal_page(UINT64_C(0x900000000), 50), PAGE, 2 * PAGE);
    assert_true(noted(c, 3 * 16 * MIB + 2 * PAGE + 56));
    /* A recycled segment that is copied here is no WAL yet. */
    f = calls_file(c, dir, "000000010000000000000009");
    write_at(c, f, first_page(2 * 16 * MIB, 16 * MIB), PAGE, 0);
    write_at(c, f, wal_page(2 * 16 * MIB + PAGE, 50), PAGE, PAGE);
    assert_true(noted(c, 3 * 16 * MIB + 2 * PAGE + 56));
}

static void test_tree_pgfiles__only_segments_in_pg_wal(void **state)
{
    static const char *const no[] = {"00000001000000000000000",    "0000000100000000000000011",
                                     "00000001000000000000000G",   "00000001000000000000000a",
                                     "000000010000000000000001.x", "xlogtemp.123"};
    struct calls *c = *state;
    uint64_t wal = pg_wal(c), archive = calls_dir(c, ROOT, "archive");

    for (unsigned i = 0; i < sizeof(no) / sizeof(no[0]); i++)
        write_at(c, calls_file(c, wal, no[i]), wal_page(16 * MIB, 10), PAGE, 0);
    write_at(c, calls_file(c, archive, "000000010000000000000001"), wal_page(16 * MIB, 10), PAGE,
             0);
    assert_true(noted(c, 0));
}

/* Postgres makes segments under other names, and gives old ones new names. */
static void test_tree_pgfiles__a_name_may_come_later(void **state)
{
    struct calls *c = *state;
    uint64_t wal = pg_wal(c), f = calls_file(c, wal, "xlogtemp.99"), g;
    struct pfs_handle *h = calls_open(c, f);
    struct pfs_attr attr;

    assert_int_equal(
        pfs_tree_rename(c->tree, wal, "xlogtemp.99", wal, "000000010000000000000001", 0, NULL), 0);
    calls_write(c, h, wal_page(16 * MIB, 10), PAGE, 0); /* open since before */
    assert_true(noted(c, 16 * MIB + 24));
    assert_int_equal(pfs_tree_rename(c->tree, wal, "000000010000000000000001", wal,
                                     "000000010000000000000009", 0, NULL),
                     0);
    calls_write(c, h, wal_page(9 * 16 * MIB, 10), PAGE, 0);
    assert_true(noted(c, 9 * 16 * MIB + 24));
    assert_int_equal(pfs_tree_rename(c->tree, wal, "000000010000000000000009", ROOT, "f", 0, NULL),
                     0);
    calls_write(c, h, wal_page(9 * 16 * MIB, 100), PAGE, 0);
    assert_true(noted(c, 9 * 16 * MIB + 24));
    assert_int_equal(pfs_tree_link(c->tree, f, wal, "00000001000000000000000A", &attr), 0);
    calls_write(c, h, wal_page(10 * 16 * MIB, 10), PAGE, 0);
    assert_true(noted(c, 10 * 16 * MIB + 24));
    g = calls_file(c, ROOT, "g");
    assert_int_equal(
        pfs_tree_rename(c->tree, ROOT, "g", wal, "00000001000000000000000A", RENAME_EXCHANGE, NULL),
        0);
    calls_write(c, h, wal_page(11 * 16 * MIB, 10), PAGE, 0); /* is called g now */
    assert_true(noted(c, 10 * 16 * MIB + 24));
    write_at(c, g, wal_page(10 * 16 * MIB, 90), PAGE, 0);
    assert_true(noted(c, 10 * 16 * MIB + 96));
    pfs_tree_release(c->tree, h);
}

/* The directory gets its name after its files. */
static void test_tree_pgfiles__a_directory_that_is_renamed(void **state)
{
    struct calls *c = *state;
    uint64_t wal = calls_dir(c, ROOT, "wal"), f = calls_file(c, wal, "000000010000000000000001");

    write_at(c, f, wal_page(16 * MIB, 10), PAGE, 0);
    assert_true(noted(c, 0));
    assert_int_equal(pfs_tree_rename(c->tree, ROOT, "wal", ROOT, "pg_wal", 0, NULL), 0);
    look_up(c, wal, "..");
    look_up(c, wal, "000000010000000000000001");
    write_at(c, f, wal_page(16 * MIB, 10), PAGE, 0);
    assert_true(noted(c, 16 * MIB + 24));
}

/* --- postmaster.pid --------------------------------------------------------------------------- */

static bool has_mark(struct calls *c, uint64_t dir, pfs_lsn *lsn)
{
    struct pfs_key key = pfs_key(PFS_KEY_MARK, PFS_MARK_PIDFILE, dir);
    struct pfs_buf value;
    int err;

    pfs_buf_init(&value, 64);
    err = pfs_store_get(pfs_tree_store(c->tree), &key, PFS_LSN_MAX, &value, lsn);
    pfs_buf_release(&value);
    assert_true(err == 0 || err == PFS_ENOENT);
    return err == 0;
}

static void test_tree_pgfiles__postmaster_pid(void **state)
{
    struct calls *c = *state;
    uint64_t made = calls_dir(c, ROOT, "made"), moved = calls_dir(c, ROOT, "moved"),
             linked = calls_dir(c, ROOT, "linked"), opened = calls_dir(c, ROOT, "opened");
    uint64_t f = calls_file(c, ROOT, "f");
    pfs_lsn first, again, head;
    struct pfs_handle *h;
    struct pfs_attr attr;

    calls_file(c, made, "postmaster.opts");
    assert_false(has_mark(c, made, &first));
    calls_file(c, made, "postmaster.pid");
    head = pfs_store_head(pfs_tree_store(c->tree));
    assert_true(has_mark(c, made, &first));
    assert_int_equal(first, head); /* the same record */

    assert_int_equal(pfs_tree_link(c->tree, f, linked, "postmaster.pid", &attr), 0);
    assert_true(has_mark(c, linked, &again));
    assert_int_equal(pfs_tree_rename(c->tree, ROOT, "f", moved, "postmaster.pid", 0, NULL), 0);
    assert_true(has_mark(c, moved, &again));
    assert_int_equal(pfs_tree_create(c->tree, opened, "postmaster.pid", 0600, 0, &cred, &attr, &h),
                     0);
    pfs_tree_release(c->tree, h);
    assert_true(has_mark(c, opened, &again));
    assert_false(has_mark(c, ROOT, &again));

    assert_int_equal(pfs_tree_unlink(c->tree, made, "postmaster.pid"), 0);
    calls_file(c, made, "postmaster.pid");
    assert_true(has_mark(c, made, &again));
    assert_int_equal(again, first); /* once is enough */
}

#define TEST(name)                                                                                 \
    cmocka_unit_test_setup_teardown(test_tree_pgfiles__##name, calls_setup, calls_teardown)

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(wal),
        TEST(records),
        TEST(zeros_are_no_wal),
        TEST(segments_of_other_sizes),
        TEST(a_list_names_too),
        TEST(without_names),
        TEST(a_page_from_elsewhere),
        TEST(only_segments_in_pg_wal),
        TEST(a_name_may_come_later),
        TEST(a_directory_that_is_renamed),
        TEST(postmaster_pid),
    };

    fixture_mark_ns = 0;
    return cmocka_run_group_tests_name("pgfiles", tests, NULL, NULL);
}
