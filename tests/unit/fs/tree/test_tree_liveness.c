/* What deleted and truncated files held is collected with the history that shows it, and nothing
 * else is. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdlib.h>
#include <string.h>

#include <cmocka.h>

#include "fs/store/merge/retain.h"
#include "fs/store/store_impl.h"
#include "fs/tree/tree_liveness.h"
#include "tests/lib/tree_calls.h"

#define PAGE 8192

static int setup(void **state)
{
    int err = calls_setup(state);
    struct calls *c = *state;

    if (!err)
        c->x->store->config.liveness = &pfs_tree_liveness;
    return err;
}

/* How many versions of pages of an inode are in layers. */
static unsigned page_versions(struct calls *c, uint64_t ino)
{
    struct pfs_source_set *sources = pfs_store_sources(c->x->store);
    unsigned n = 0;

    for (unsigned i = 0; i < sources->n_runs; i++) {
        struct pfs_key from = pfs_key(PFS_KEY_PAGE, ino, 0);
        struct pfs_run_cursor cur;

        pfs_run_cursor_init(&cur, sources->runs[i], false);
        assert_int_equal(pfs_run_cursor_seek(&cur, &from, PFS_LSN_MAX), 0);
        while (pfs_run_cursor_valid(&cur) && cur.in.at.key.type == from.type &&
               cur.in.at.key.a == ino) {
            n++;
            assert_int_equal(pfs_run_cursor_next(&cur), 0);
        }
        pfs_run_cursor_release(&cur);
    }
    pfs_source_set_put(sources);
    return n;
}

/* Collect all but the head and this LSN (0: none). */
static void collect(struct calls *c, pfs_lsn pin)
{
    struct pfs_retain r = {.horizon = pfs_store_head(c->x->store)};

    if (pin)
        assert_int_equal(pfs_retain_pin(&r, pin), 0);
    assert_int_equal(pfs_store_set_retain(c->x->store, &r), 0);
    if (pfs_store_compact(c->x->store, PFS_COMPACT_FULL, NULL, NULL))
        fail_msg("%s", pfs_err_message());
    pfs_retain_release(&r);
}

static uint64_t file_of(struct calls *c, const char *name, unsigned pages)
{
    uint64_t ino = calls_file(c, PFS_ROOT_INO, name);
    struct pfs_handle *h = calls_open(c, ino);
    unsigned char page[PAGE];

    for (unsigned i = 0; i < pages; i++) {
        memset(page, 1 + (int)i, sizeof(page));
        calls_write(c, h, page, sizeof(page), (uint64_t)i * PAGE);
    }
    pfs_tree_release(c->tree, h);
    return ino;
}

static void remove_file(struct calls *c, const char *name)
{
    assert_int_equal(pfs_tree_unlink(c->tree, PFS_ROOT_INO, name), 0);
    calls_reopen(c); /* nobody has it open: it is gone */
}

static void test_tree_liveness__deleted_files(void **state)
{
    struct calls *c = *state;
    uint64_t stays = file_of(c, "stays", 10), goes = file_of(c, "goes", 10);
    pfs_lsn there = pfs_store_head(c->x->store);

    remove_file(c, "goes");
    collect(c, there);
    assert_int_equal(page_versions(c, stays), 10);
    assert_int_equal(page_versions(c, goes), 10);
    collect(c, 0);
    assert_int_equal(page_versions(c, stays), 10);
    assert_int_equal(page_versions(c, goes), 0);
}

/* A page that a truncation cuts in part stays, as do those written since. */
static void test_tree_liveness__truncated_files(void **state)
{
    struct calls *c = *state;
    uint64_t ino = file_of(c, "f", 20);
    pfs_lsn whole = pfs_store_head(c->x->store);
    struct pfs_page_version version;
    struct pfs_handle *h;
    unsigned char page[PAGE];

    calls_truncate(c, ino, 7 * PAGE + 1);
    calls_truncate(c, ino, 20 * PAGE);
    h = calls_open(c, ino);
    memset(page, 99, sizeof(page));
    calls_write(c, h, page, sizeof(page), 15 * PAGE);
    pfs_tree_release(c->tree, h);
    calls_reopen(c);
    collect(c, whole);
    assert_int_equal(page_versions(c, ino), 21);
    assert_int_equal(pfs_store_read_page(c->x->store, ino, 19, whole, page, &version), 0);
    assert_int_equal(page[0], 20);
    collect(c, 0);
    assert_int_equal(page_versions(c, ino), 9); /* 0 to 7 and the new 15 */
    fixture_clean(c->x);
}

/* What memory has not flushed yet can bring nothing back, but an inode may live on in it. */
static void test_tree_liveness__checks_memory_too(void **state)
{
    struct calls *c = *state;
    struct pfs_retain r = {0};
    uint64_t ino = file_of(c, "f", 5);
    bool more;

    assert_int_equal(pfs_store_flush(c->x->store), 0);
    for (unsigned i = 0; i < 4; i++) {
        char name[] = {'a' + (char)i, 0};

        file_of(c, name, 2);
        assert_int_equal(pfs_store_flush(c->x->store), 0);
    }
    calls_truncate(c, ino, 0); /* in the memtable only */
    r.horizon = pfs_store_head(c->x->store);
    assert_int_equal(pfs_store_set_retain(c->x->store, &r), 0);
    assert_int_equal(pfs_store_compact_one(c->x->store, &more), 0);
    assert_true(more);
    assert_int_equal(page_versions(c, ino), 0);
    fixture_clean(c->x);
}

/* A delta that was written before the cut stands on a page that is hidden with it. The page may go
 * only when the delta does: whoever reads it meets no gap. */
static void test_tree_liveness__leaves_no_delta_in_the_air(void **state)
{
    struct calls *c = *state;
    uint64_t ino = file_of(c, "f", 1);
    struct pfs_handle *h = calls_open(c, ino);
    struct pfs_page_version version;
    struct pfs_retain r = {0};
    unsigned char page[PAGE];
    pfs_lsn before;
    bool more;

    for (unsigned i = 0; i < 4; i++) {
        char name[] = {'a' + (char)i, 0};

        file_of(c, name, 2);
        assert_int_equal(pfs_store_flush(c->x->store), 0);
    }
    calls_write(c, h, "delta", 5, 100); /* on the page in the layers */
    before = pfs_store_head(c->x->store);
    calls_truncate(c, ino, 0);
    pfs_tree_release(c->tree, h);
    r.horizon = pfs_store_head(c->x->store);
    assert_int_equal(pfs_store_set_retain(c->x->store, &r), 0);
    assert_int_equal(pfs_store_compact_one(c->x->store, &more), 0);
    assert_true(more);
    assert_int_equal(page_versions(c, ino), 1);
    assert_int_equal(pfs_store_read_page(c->x->store, ino, 0, before, page, &version), 0);
    assert_memory_equal(page + 100, "delta", 5);
    collect(c, 0);
    assert_int_equal(page_versions(c, ino), 0);
    assert_int_equal(pfs_store_read_page(c->x->store, ino, 0, PFS_LSN_MAX, page, &version), 0);
    assert_int_equal(version.lsn, 0);
}

/* A standby pageserver gets the same records, but may still have a page that was collected here.
 * When the truncation that hides it is retired, `gap` pages below the next one, it stays hidden. */
static void retire_a_truncation(struct calls *c, uint64_t gap)
{
    const uint64_t ino = file_of(c, "f", 4), next = (1 + gap) * PAGE + 100;
    const pfs_lsn old = pfs_store_head(c->x->store);
    struct pfs_handle *h = calls_open(c, ino);
    struct pfs_ivalue v;
    char got[8];
    size_t len;

    calls_truncate(c, ino, PAGE + 4);
    calls_write(c, h, "shown", 5, 2 * PAGE);
    calls_write(c, h, "half cut", 8, next - 4);
    collect(c, 0);
    assert_int_equal(page_versions(c, ino), 4); /* without page 3 */
    for (unsigned i = 0; i < PFS_TRUNCATIONS_MAX; i++) {
        calls_truncate(c, ino, next + PAGE);
        calls_truncate(c, ino, next + 8 * i);
    }
    assert_true(pfs_store_head(c->x->store) - old < 20 * PAGE);
    fixture_get_inode(c->x, ino, &v);
    if (pfs_truncations_cut(v.truncations, v.n_truncations, old) > 3 * PAGE) {
        struct pfs_page_version version;

        assert_int_equal(pfs_store_read_page(c->x->store, ino, 3, PFS_LSN_MAX, NULL, &version), 0);
        assert_true(version.lsn > old);
    }
    pfs_ivalue_release(&v);
    collect(c, 0);
    for (unsigned i = 0; i < 4; i++) {
        const uint64_t at[] = {PAGE, 2 * PAGE, 3 * PAGE, next - 4};
        static const char want[][8] = {"\2\2\2\2", "shown", "", "half"};

        assert_int_equal(pfs_file_read(c->tree, h, got, sizeof(got), at[i], &len), 0);
        assert_memory_equal(got, want[i], sizeof(got));
    }
    pfs_tree_release(c->tree, h);
}

static void test_tree_liveness__a_collected_page_stays_hidden_for_others(void **state)
{
    retire_a_truncation(*state, 10);
}

static void test_tree_liveness__the_same_in_a_huge_sparse_file(void **state)
{
    retire_a_truncation(*state, UINT64_C(1) << 27);
}

#define TEST(f) cmocka_unit_test_setup_teardown(f, setup, calls_teardown)

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(test_tree_liveness__deleted_files),
        TEST(test_tree_liveness__truncated_files),
        TEST(test_tree_liveness__checks_memory_too),
        TEST(test_tree_liveness__leaves_no_delta_in_the_air),
        TEST(test_tree_liveness__a_collected_page_stays_hidden_for_others),
        TEST(test_tree_liveness__the_same_in_a_huge_sparse_file),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
