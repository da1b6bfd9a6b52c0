/* A merge drops a hole that has nothing below it, unless something depends on that hole. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <sys/stat.h>

#include <cmocka.h>

#include "fs/store/delta.h"
#include "fs/store/merge/retain.h"
#include "fs/store/merge/store_merge.h"
#include "fs/tree/ivalue.h"
#include "fs/tree/tree_liveness.h"
#include "tests/lib/history_fixture.h"
#include "tests/lib/reclaiming.h"

#define PAGE_BYTES 8192

static pfs_lsn commit(struct pfs_store *store, uint64_t block, struct pfs_entry entry)
{
    pfs_lsn lsn;

    entry.key = pfs_key(PFS_KEY_PAGE, 1, block);
    assert_int_equal(pfs_store_commit(store, PFS_OP_WRITE, &entry, 1, &lsn), 0);
    return lsn;
}

static bool has_hole(struct pfs_store *store, uint64_t block, pfs_lsn lsn)
{
    static unsigned char page[PAGE_BYTES];
    struct pfs_page_version version;

    assert_int_equal(pfs_store_read_page(store, 1, block, lsn, page, &version), 0);
    return version.lsn != 0 && version.kind == PFS_KIND_DELETE;
}

static void test_merge_holes__stay_in_the_window_and_under_a_delta(void **state)
{
    static const unsigned char zeros[PAGE_BYTES], page[PAGE_BYTES] = {1};
    const struct pfs_entry hole = {.kind = PFS_KIND_DELETE};
    const struct pfs_entry whole = {.kind = PFS_KIND_VALUE, .len = PAGE_BYTES, .data = page};
    unsigned char bytes[64];
    struct pfs_entry delta = {.kind = PFS_KIND_DELTA, .depth = 1, .data = bytes};
    struct hist *x = *state;
    struct pfs_retain rule = {.n_pins = 1};
    struct pfs_store *store;
    pfs_lsn base;
    bool has[3];

    delta.len = (uint32_t)pfs_delta_encode(zeros, page, PAGE_BYTES, bytes, sizeof(bytes));
    assert_int_equal(pfs_volume_branch(x->volume, 1, &store), 0);
    for (unsigned i = 0; i < 5; i++) /* so that collecting is worth it */
        (void)commit(store, 0, whole);
    base = commit(store, 0, hole);
    (void)commit(store, 0, delta);
    rule.horizon = commit(store, 1, hole);
    rule.pins = &base;
    (void)commit(store, 2, hole);
    assert_int_equal(pfs_store_set_retain(store, &rule), 0);
    assert_int_equal(pfs_store_flush(store), 0);
    assert_int_equal(collect_in_place(store), 0); /* unlike a merge, it keeps deltas as they are */
    for (unsigned block = 0; block < 3; block++)
        has[block] = has_hole(store, block, block == 0 ? base : PFS_LSN_MAX);
    pfs_volume_put(x->volume, store);
    assert_true(has[0]);
    assert_false(has[1]);
    assert_true(has[2]);
}

/* Writing a truncation out relies on the holes that it finds. */
static void test_merge_holes__are_not_hidden_by_a_truncation(void **state)
{
    const struct pfs_liveness *liveness = &pfs_tree_liveness;
    struct pfs_truncation to_nothing = {.lsn = 200};
    const struct pfs_ivalue file = {
        .mode = S_IFREG, .nlink = 1, .n_truncations = 1, .truncations = &to_nothing};
    unsigned char bytes[PFS_IVALUE_MAX];
    const struct pfs_version inode = {
        .lsn = 208, .kind = PFS_KIND_VALUE, .len = pfs_ivalue_encode(&file, bytes), .data = bytes};
    const struct pfs_retain rule = {.horizon = 304};
    struct pfs_version page = {.key = pfs_key(PFS_KEY_PAGE, 2, 0), .lsn = 104};
    void *of_file;

    (void)state;
    assert_int_equal(liveness->create(PAGE_BYTES, &of_file), 0);
    liveness->begin(of_file, &rule);
    assert_int_equal(liveness->version(of_file, &inode), 0);
    page.kind = PFS_KIND_VALUE;
    assert_true(liveness->hidden(of_file, &page, PFS_LSN_MAX));
    page.kind = PFS_KIND_DELETE;
    assert_false(liveness->hidden(of_file, &page, PFS_LSN_MAX));
    liveness->destroy(of_file);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup_teardown(test_merge_holes__stay_in_the_window_and_under_a_delta,
                                        hist_setup, hist_teardown),
        cmocka_unit_test(test_merge_holes__are_not_hidden_by_a_truncation),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
