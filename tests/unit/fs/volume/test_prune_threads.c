/* Pruning beside the users of a volume: it changes nothing that they read, and none of their
 * operations fails because of it. */
#include <pthread.h>
#include <sched.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "base/log.h"
#include "fs/tree/tree_liveness.h"
#include "fs/volume/volume_impl.h"
#include "tests/lib/branch_files.h"
#include "tests/lib/history_fixture.h"
#include "tests/lib/reclaiming.h"

#define ROUNDS 30

struct pruner {
    struct pfs_volume *vol;
    atomic_bool stop;
};

static void *keep_pruning(void *arg)
{
    struct pruner *p = arg;

    while (!p->stop) {
        (void)reclaim_routinely(p->vol);
        sched_yield();
    }
    return NULL;
}

/* Make all that was written to a branch prunable, and have it copy its ancestors. */
static void settle(struct hist *x, const char *name)
{
    struct pfs_store *store;

    assert_int_equal(pfs_volume_branch(x->volume, hist_id(x, name), &store), 0);
    assert_int_equal(pfs_store_flush(store), 0);
    (void)pfs_volume_move_horizons(x->volume);
    pfs_store_shorten_chain(store, 3);
    for (struct pfs_store *s = store; s; s = pfs_store_parent(s))
        assert_int_equal(pfs_store_compact(s, PFS_COMPACT_NORMAL, NULL, NULL), 0);
    pfs_volume_put(x->volume, store);
}

static void test_prune_threads__beside_restores_and_deletions(void **state)
{
    struct hist x = {.io = memio_create(), .liveness = &pfs_tree_liveness};
    struct branch_files files = {0};
    struct pruner pruner = {0};
    pthread_t thread;

    (void)state;
    assert_int_equal(hist_format(x.io), 0);
    hist_open(&x);
    assert_int_equal(pfs_volume_set_retention(x.volume, 0, 0), 0);
    pruner.vol = x.volume;
    assert_int_equal(pthread_create(&thread, NULL, keep_pruning, &pruner), 0);
    for (unsigned i = 0; i < ROUNDS; i++) {
        struct branch_files of_sibling;

        files_change(x.volume, "main", &files, FILES_WRITE, i % FILES_MAX, 0, FILE_PAGES);
        of_sibling = files;
        assert_int_equal(hist_reset(&x, "main", "main", NULL), 0);
        assert_int_equal(hist_create(&x, "sibling", "main"), 0);
        files_change(x.volume, "main", &files, FILES_PATCH, (i + 3) % FILES_MAX, 0, FILE_PAGES);
        files_change(x.volume, "main", &files, FILES_TRUNCATE, i % FILES_MAX, 8, FILE_PAGES);
        files_change(x.volume, "sibling", &of_sibling, FILES_WRITE, i % FILES_MAX, 4, FILE_PAGES);
        settle(&x, "sibling");
        settle(&x, "main");
        files_expect(x.volume, "sibling", &of_sibling);
        files_expect(x.volume, "main", &files);
        assert_int_equal(pfs_branch_delete(x.volume, "sibling"), 0);
    }
    pruner.stop = true;
    pthread_join(thread, NULL);
    (void)reclaim_routinely(x.volume);
    files_expect(x.volume, "main", &files);
    assert_true(files_stored_pages(x.volume, 0) < ROUNDS * FILE_PAGES / 3);
    hist_close(&x);
    x.io->ops->destroy(x.io);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_prune_threads__beside_restores_and_deletions),
    };

    pfs_log_set_level((enum pfs_log_level) - 1);
    return cmocka_run_group_tests(tests, NULL, NULL);
}
