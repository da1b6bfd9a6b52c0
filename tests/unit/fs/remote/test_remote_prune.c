/* Pruning a deleted branch in object storage: whenever the machine is lost, the store has a child
 * that fits its parent. So does each backup, and what `recover` makes. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>

#include <cmocka.h>

#include "base/log.h"
#include "base/path.h"
#include "fs/backup/clone.h"
#include "fs/layout/root.h"
#include "fs/repair/recover.h"
#include "fs/tree/tree_liveness.h"
#include "fs/volume/volume_impl.h"
#include "tests/lib/branch_files.h"
#include "tests/lib/faultstore.h"
#include "tests/lib/history_fixture.h"
#include "tests/lib/reclaiming.h"
#include "tests/lib/remote_machine.h"

#define MIDDLE 2
#define MAIN   3
#define N      FILE_PAGES

/* Three branches, of which two are deleted. The store has them before main has copied the middle
 * one's file, and before main's horizon has moved. */
struct fixture {
    char top[64];
    struct pfs_objstore *store;
    struct machine a, b;
    struct branch_files now, earlier, at_fork;
    char earlier_point[64];
};

static void must(int err)
{
    if (err)
        fail_msg("%s: %s", pfs_err_name(err), pfs_err_message());
}

static struct pfs_objstore *make_store(const struct fixture *f, const char *name)
{
    const struct pfs_path dir = pfs_path("%s/%s", f->top, name);
    struct pfs_objstore *store = NULL;

    assert_int_equal(mkdir(dir.s, 0700), 0);
    must(pfs_objstore_open(dir.s, NULL, &store));
    return store;
}

static void start(struct fixture *f, struct machine *m, const char *name,
                  struct pfs_objstore *store)
{
    const struct pfs_path cache = pfs_path("%s/%s.cache", f->top, name);
    struct pfs_remote_config how = {.url = store->url,
                                    .cache_dir = cache.s,
                                    .cache_bytes = 1 << 20,
                                    .interval_ns = UINT64_MAX,
                                    .takeover = true};

    snprintf(m->dir, sizeof(m->dir), "%s/%s", f->top, name);
    m->how.liveness = &pfs_tree_liveness;
    how.store = m->store = faultstore_create(store, 1);
    must(machine_start(m, &how));
}

static int settle(const struct machine *m, uint32_t id)
{
    struct pfs_remote_branches *remote_branches = pfs_remote_branches(m->remote);

    return remote_branches->settle(remote_branches, id);
}

static void copy_middle(struct pfs_volume *vol)
{
    struct pfs_store *store;

    must(pfs_volume_branch(vol, MAIN, &store));
    pfs_store_shorten_chain(store, 2);
    must(pfs_store_compact(store, PFS_COMPACT_NORMAL, NULL, NULL));
    pfs_volume_put(vol, store);
}

static void begin_with(struct fixture *f, const char *sibling)
{
    struct pfs_store *store;
    struct hist x;

    *f = (struct fixture){.top = "/tmp/pagefs-prune.XXXXXX"};
    assert_non_null(mkdtemp(f->top));
    f->store = make_store(f, "store");
    machine_make_volume(f->store, false);
    start(f, &f->a, "a", f->store);
    x = (struct hist){.volume = f->a.volume};
    files_change(x.volume, "main", &f->now, FILES_WRITE, 0, 0, N / 2);
    files_change(x.volume, "main", &f->now, FILES_WRITE, 1, 0, N / 2);
    must(hist_reset(&x, "main", "main", NULL));
    files_change(x.volume, "main", &f->now, FILES_WRITE, 2, 0, N / 2);
    f->at_fork = f->now;
    must(hist_reset(&x, "main", "main", NULL));
    if (sibling)
        must(pfs_branch_create(x.volume, sibling,
                               &(struct pfs_point){.branch = MIDDLE, .lsn = hist_head(&x, MIDDLE)},
                               NULL));
    files_change(x.volume, "main", &f->now, FILES_PATCH, 1, 0, 1);
    f->earlier = f->now;
    snprintf(f->earlier_point, sizeof(f->earlier_point), "main@%s",
             pfs_lsn_print(hist_head(&x, MAIN)).s);
    files_change(x.volume, "main", &f->now, FILES_REMOVE, 0, 0, 0);
    for (uint32_t id = 1; id <= MAIN; id++) {
        must(pfs_volume_branch(x.volume, id, &store));
        must(pfs_store_flush(store));
        pfs_volume_put(x.volume, store);
        must(settle(&f->a, id));
    }
}

static void begin(struct fixture *f)
{
    begin_with(f, NULL);
}

static void end(struct fixture *f)
{
    pfs_objstore_close(f->a.store);
    pfs_objstore_close(f->store);
    assert_int_equal(system(pfs_path("rm -rf %s", f->top).s), 0);
}

/* Another machine reads from a store. An earlier state may be gone, but is never wrong. Returns the
 * pages that the deleted branches have there. */
static unsigned expect_elsewhere(struct fixture *f, const char *name, struct pfs_objstore *store)
{
    struct pfs_point point;
    unsigned n_pages;

    start(f, &f->b, name, store);
    files_expect(f->b.volume, "main", &f->now);
    if (pfs_point_resolve(f->b.volume, f->earlier_point, &point) == 0)
        files_expect(f->b.volume, f->earlier_point, &f->earlier);
    n_pages = files_stored_pages(f->b.volume, 1) + files_stored_pages(f->b.volume, MIDDLE);
    machine_leave(&f->b);
    pfs_objstore_close(f->b.store);
    return n_pages;
}

struct countdown {
    struct pfs_objstore *store;
    unsigned n_requests;
};

static void cut_at_zero(void *ctx, const char *what, const char *name)
{
    struct countdown *c = ctx;

    (void)what, (void)name;
    if (c->n_requests > 0 && --c->n_requests == 0)
        faultstore_cut(c->store, true);
}

/* The background uploads branches in any order. Here the parents come first, and main never. */
static void test_remote_prune__the_machine_is_lost_at_any_request(void **state)
{
    bool is_done = false;

    (void)state;
    for (unsigned n = 1; !is_done; n++) {
        struct fixture f;
        struct countdown countdown = {.n_requests = n};
        unsigned n_pages;

        begin(&f);
        copy_middle(f.a.volume);
        countdown.store = f.a.store;
        faultstore_on_request(f.a.store, cut_at_zero, &countdown);
        is_done = pfs_volume_gc(f.a.volume, false, NULL, NULL) == 0;
        is_done &= settle(&f.a, 1) == 0 && settle(&f.a, MIDDLE) == 0 && countdown.n_requests > 0;
        files_expect(f.a.volume, "main", &f.now);
        machine_crash(&f.a);
        n_pages = expect_elsewhere(&f, "b", f.store);
        if (is_done)
            assert_int_equal(n_pages, N / 2);
        end(&f);
    }
}

/* Main's layers stay the same, but the backup and the store need its new horizon and stamp. */
static void test_remote_prune__a_later_backup(void **state)
{
    struct pfs_clone_stats stats;
    struct pfs_objstore *backup;
    struct fixture f;

    (void)state;
    begin(&f);
    backup = make_store(&f, "backup");
    must(pfs_clone_out(f.a.volume, backup, &(struct pfs_clone_how){.flags = PFS_CLONE_COPY},
                       &stats));
    (void)pfs_volume_move_horizons(f.a.volume);
    must(prune_fully(f.a.volume, 1));
    must(pfs_clone_out(f.a.volume, backup, &(struct pfs_clone_how){.flags = PFS_CLONE_COPY},
                       &stats));
    must(settle(&f.a, 1));
    machine_leave(&f.a);
    assert_int_equal(expect_elsewhere(&f, "b", backup), N);
    assert_int_equal(expect_elsewhere(&f, "c", f.store), N);
    pfs_objstore_close(backup);
    end(&f);
}

static void lose_main_after_gc(struct fixture *f)
{
    char etag[PFS_OBJ_ETAG_MAX], name[PFS_OBJ_NAME_SIZE];
    struct pfs_root root;

    copy_middle(f->a.volume);
    must(pfs_volume_gc(f->a.volume, false, NULL, NULL));
    must(settle(&f->a, 1));
    must(settle(&f->a, MIDDLE));
    machine_crash(&f->a);
    must(pfs_root_get(f->store, NULL, &root, etag));
    pfs_object_manifest(name, MAIN, pfs_root_find(&root, MAIN)->manifest);
    pfs_root_release(&root);
    must(pfs_obj_remove(f->store, NULL, (const char *[]){name}, 1));
}

static void note_lost(void *ctx, const char *text)
{
    *(bool *)ctx |= strstr(text, "branch main is lost") != NULL;
}

/* Main's older manifest is still there, but lacks the copy. */
static void test_remote_prune__recovery_takes_no_older_child(void **state)
{
    bool is_lost = false;
    const struct pfs_recover how = {.segment_bytes = MACHINE_SEGMENT,
                                    .takeover = true,
                                    .dry_run = true,
                                    .lost = note_lost,
                                    .ctx = &is_lost};
    struct pfs_recovered recovered;
    struct fixture f;

    (void)state;
    begin(&f);
    lose_main_after_gc(&f);
    (void)!pfs_recover_store(f.store, &how, &recovered);
    assert_true(is_lost);
    end(&f);
}

/* The deleted branches lack pages, so none of them may take the place of main. */
static void test_remote_prune__recovery_gives_no_name_to_a_pruned_branch(void **state)
{
    const struct pfs_recover how = {
        .segment_bytes = MACHINE_SEGMENT, .takeover = true, .accept_loss = true};
    struct pfs_recovered recovered;
    struct fixture f;

    (void)state;
    begin(&f);
    lose_main_after_gc(&f);
    assert_int_equal(pfs_recover_store(f.store, &how, &recovered), PFS_ENOENT);
    hist_said("nothing of the volume can be recovered");
    end(&f);
}

static void test_remote_prune__recovery_keeps_another_child(void **state)
{
    const struct pfs_recover how = {
        .segment_bytes = MACHINE_SEGMENT, .takeover = true, .accept_loss = true};
    struct pfs_recovered recovered;
    struct branch_files other;
    struct pfs_point point;
    struct fixture f;

    (void)state;
    begin_with(&f, "other");
    other = f.at_fork;
    files_change(f.a.volume, "other", &other, FILES_REMOVE, 0, 0, 0);
    files_change(f.a.volume, "other", &other, FILES_REMOVE, 2, 0, 0);
    must(settle(&f.a, MAIN + 1));
    lose_main_after_gc(&f);
    assert_int_equal(system(pfs_path("rm -r %s/store/branches/%u", f.top, MAIN).s), 0);
    must(pfs_recover_store(f.store, &how, &recovered));
    start(&f, &f.b, "b", f.store);
    files_expect(f.b.volume, "other", &other);
    assert_int_equal(pfs_point_resolve(f.b.volume, "main", &point), PFS_ENOENT);
    machine_leave(&f.b);
    pfs_objstore_close(f.b.store);
    end(&f);
}

/* --- recovery with an earlier catalog --------------------------------------------------------- */

/* A volume without history, whose main has written one file. */
static struct hist begin_plain(struct fixture *f)
{
    *f = (struct fixture){.top = "/tmp/pagefs-prune.XXXXXX"};
    assert_non_null(mkdtemp(f->top));
    f->store = make_store(f, "store");
    machine_make_volume(f->store, false);
    start(f, &f->a, "a", f->store);
    must(pfs_volume_set_retention(f->a.volume, 0, 0));
    files_change(f->a.volume, "main", &f->now, FILES_WRITE, 0, 0, N / 2);
    return (struct hist){.volume = f->a.volume};
}

static void settle_all(struct fixture *f)
{
    const struct pfs_catalog *c = pfs_volume_catalog(f->a.volume);

    for (unsigned i = 0; i < c->n_branches; i++)
        if (c->branches[i].made)
            must(settle(&f->a, c->branches[i].id));
    pfs_volume_catalog_put(f->a.volume, c);
}

static void save_catalog(struct fixture *f)
{
    settle_all(f);
    assert_int_equal(system(pfs_path("cd %s && mkdir saved && cp store/refs-* saved", f->top).s),
                     0);
}

/* Collect, lose the roots and the catalogs since save_catalog(), and open what is recovered. */
static void recover_with_saved_catalog(struct fixture *f)
{
    const struct pfs_recover how = {
        .segment_bytes = MACHINE_SEGMENT, .takeover = true, .accept_loss = true};
    struct pfs_recovered recovered;

    must(pfs_volume_gc(f->a.volume, false, NULL, NULL));
    settle_all(f);
    machine_crash(&f->a);
    assert_int_equal(
        system(pfs_path("cd %s && rm store/root* store/refs-* && cp saved/* store", f->top).s), 0);
    must(pfs_recover_store(f->store, &how, &recovered));
    start(f, &f->b, "b", f->store);
}

static void expect_lost(struct fixture *f, const char *name)
{
    struct pfs_point point;

    assert_int_equal(pfs_point_resolve(f->b.volume, name, &point), PFS_ENOENT);
}

static void end_recovered(struct fixture *f)
{
    machine_leave(&f->b);
    pfs_objstore_close(f->b.store);
    end(f);
}

static void test_remote_prune__recovery_drops_states_that_were_collected(void **state)
{
    struct fixture f;
    struct hist x = begin_plain(&f);

    (void)state;
    must(hist_snapshot(&x, "deleted", "main"));
    files_change(x.volume, "main", &f.now, FILES_WRITE, 0, 0, N / 2);
    must(hist_create(&x, "child", "main"));
    must(hist_create(&x, "grandchild", "child"));
    files_change(x.volume, "main", &f.now, FILES_WRITE, 0, 0, N / 2);
    must(hist_snapshot(&x, "kept", "main"));
    f.earlier = f.now;
    files_change(x.volume, "main", &f.now, FILES_WRITE, 0, 0, N / 2);
    save_catalog(&f);
    must(pfs_snapshot_delete(x.volume, "deleted"));
    must(pfs_branch_delete(x.volume, "grandchild"));
    must(pfs_branch_delete(x.volume, "child"));
    recover_with_saved_catalog(&f);
    expect_lost(&f, "deleted");
    expect_lost(&f, "child");
    expect_lost(&f, "grandchild");
    files_expect(f.b.volume, "kept", &f.earlier);
    files_expect(f.b.volume, "main", &f.now);
    end_recovered(&f);
}

static void test_remote_prune__recovery_drops_what_rests_on_a_pruned_branch(void **state)
{
    struct fixture f;
    struct hist x = begin_plain(&f);
    struct branch_files side;

    (void)state;
    must(hist_snapshot(&x, "good", "main"));
    f.at_fork = f.now;
    files_change(x.volume, "main", &f.now, FILES_WRITE, 1, 0, 1);
    must(hist_create(&x, "side", "main"));
    side = f.now;
    files_change(x.volume, "side", &side, FILES_WRITE, 2, 0, 1);
    must(hist_reset(&x, "main", "good", "abandoned"));
    f.now = f.at_fork;
    must(hist_snapshot(&x, "at-fork", "main"));
    files_change(x.volume, "main", &f.now, FILES_WRITE, 0, 0, N / 2);
    save_catalog(&f);
    must(pfs_snapshot_delete(x.volume, "good"));
    must(pfs_snapshot_delete(x.volume, "at-fork"));
    must(pfs_branch_delete(x.volume, "side"));
    must(pfs_branch_delete(x.volume, "abandoned"));
    recover_with_saved_catalog(&f);
    expect_lost(&f, "side");
    expect_lost(&f, "abandoned");
    expect_lost(&f, "good");
    expect_lost(&f, "at-fork");
    files_expect(f.b.volume, "main", &f.now);
    end_recovered(&f);
}

/* The catalog doesn't know the restored main. The replaced one has lost its later states. */
static void test_remote_prune__recovery_goes_back_to_the_last_kept_state(void **state)
{
    struct fixture f;
    struct hist x = begin_plain(&f);

    (void)state;
    must(hist_snapshot(&x, "good", "main"));
    f.at_fork = f.now;
    files_change(x.volume, "main", &f.now, FILES_WRITE, 0, 0, N / 2);
    files_change(x.volume, "main", &f.now, FILES_WRITE, 1, 0, 1);
    save_catalog(&f);
    must(hist_reset(&x, "main", "good", "abandoned"));
    must(pfs_snapshot_delete(x.volume, "good"));
    must(pfs_branch_delete(x.volume, "abandoned"));
    recover_with_saved_catalog(&f);
    expect_lost(&f, "good");
    files_expect(f.b.volume, "main", &f.at_fork);
    files_change(f.b.volume, "main", &f.at_fork, FILES_WRITE, 2, 0, 1);
    files_expect(f.b.volume, "main", &f.at_fork);
    end_recovered(&f);
}

/* What the deleted branch wrote after the fork may be collected in part, so it isn't shown. */
static void test_remote_prune__a_lost_successor_begins_again_at_its_fork(void **state)
{
    const struct pfs_recover how = {
        .segment_bytes = MACHINE_SEGMENT, .takeover = true, .accept_loss = true};
    struct pfs_recovered recovered;
    struct fixture f;
    struct hist x = begin_plain(&f);

    (void)state;
    snprintf(f.earlier_point, sizeof(f.earlier_point), "main@%s",
             pfs_lsn_print(hist_head(&x, 1)).s);
    f.at_fork = f.now;
    files_change(x.volume, "main", &f.now, FILES_WRITE, 0, 0, N / 2);
    must(hist_reset(&x, "main", f.earlier_point, NULL));
    f.now = f.at_fork;
    files_change(x.volume, "main", &f.now, FILES_WRITE, 1, 0, 1);
    settle_all(&f);
    machine_crash(&f.a);
    assert_int_equal(system(pfs_path("rm -r %s/store/branches/2", f.top).s), 0);
    must(pfs_recover_store(f.store, &how, &recovered));
    start(&f, &f.b, "b", f.store);
    files_expect(f.b.volume, "main", &f.at_fork);
    end_recovered(&f);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_remote_prune__the_machine_is_lost_at_any_request),
        cmocka_unit_test(test_remote_prune__a_later_backup),
        cmocka_unit_test(test_remote_prune__recovery_takes_no_older_child),
        cmocka_unit_test(test_remote_prune__recovery_gives_no_name_to_a_pruned_branch),
        cmocka_unit_test(test_remote_prune__recovery_keeps_another_child),
        cmocka_unit_test(test_remote_prune__recovery_drops_states_that_were_collected),
        cmocka_unit_test(test_remote_prune__recovery_drops_what_rests_on_a_pruned_branch),
        cmocka_unit_test(test_remote_prune__recovery_goes_back_to_the_last_kept_state),
        cmocka_unit_test(test_remote_prune__a_lost_successor_begins_again_at_its_fork),
    };

    pfs_log_set_level((enum pfs_log_level) - 1);
    return cmocka_run_group_tests(tests, NULL, NULL);
}
