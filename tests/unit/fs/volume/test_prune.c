/* A deleted branch keeps exactly the pages that its descendants can still read. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include <cmocka.h>

#include "base/clock.h"
#include "base/log.h"
#include "base/path.h"
#include "fs/repair/repair.h"
#include "fs/store/merge/store_merge.h"
#include "fs/store/merge/store_prune.h"
#include "fs/tree/check.h"
#include "fs/tree/tree_liveness.h"
#include "fs/volume/volume_impl.h"
#include "tests/lib/branch_files.h"
#include "tests/lib/history_fixture.h"
#include "tests/lib/reclaiming.h"

#define OLD        1 /* the first main */
#define N          FILE_PAGES
#define DISK_BYTES (UINT64_C(64) << 20) /* each gc fills the reserve, which grows with the disk */

/* Each test begins with four files in the deleted branch OLD, and a main that has replaced it. */
struct fixture {
    struct hist x;
    struct branch_files now, at_fork;
    pfs_lsn fork;
};

static void change(struct fixture *f, enum files_change how, unsigned file, unsigned first,
                   unsigned end)
{
    files_change(f->x.volume, "main", &f->now, how, file, first, end);
}

static void restore(struct fixture *f)
{
    assert_int_equal(hist_reset(&f->x, "main", "main", NULL), 0);
}

static void gc(struct fixture *f)
{
    if (pfs_volume_gc(f->x.volume, false, NULL, NULL))
        fail_msg("gc: %s", pfs_err_message());
    files_expect(f->x.volume, "main", &f->now);
}

static unsigned pages_after_gc(struct fixture *f)
{
    gc(f);
    return files_stored_pages(f->x.volume, OLD);
}

static struct pfs_store *store_of(struct fixture *f, uint32_t id)
{
    struct pfs_store *store = NULL;

    assert_int_equal(pfs_volume_branch(f->x.volume, id, &store), 0);
    return store;
}

static void flush_main(struct fixture *f)
{
    struct pfs_store *store = store_of(f, hist_id(&f->x, "main"));

    assert_int_equal(pfs_store_flush(store), 0);
    pfs_volume_put(f->x.volume, store);
}

static const char *fork_point(const struct fixture *f)
{
    static char text[64];

    snprintf(text, sizeof(text), "main@%s", pfs_lsn_print(f->fork).s);
    return text;
}

static void begin(struct fixture *f, unsigned n_pages)
{
    *f = (struct fixture){.x = {.io = memio_create(), .liveness = &pfs_tree_liveness}};
    memio_leave(f->x.io, DISK_BYTES);
    assert_int_equal(hist_format(f->x.io), 0);
    hist_open(&f->x);
    assert_int_equal(pfs_volume_set_retention(f->x.volume, 0, 0), 0);
    for (unsigned file = 0; file < FILES_MAX; file++)
        change(f, FILES_WRITE, file, 0, n_pages);
    f->at_fork = f->now;
    f->fork = hist_head(&f->x, OLD);
}

static void end(struct fixture *f)
{
    hist_close(&f->x);
    f->x.io->ops->destroy(f->x.io);
}

static int setup(void **state)
{
    struct fixture *f = malloc(sizeof(*f));

    begin(f, N);
    restore(f);
    *state = f;
    return 0;
}

static int teardown(void **state)
{
    end(*state);
    free(*state);
    return 0;
}

/* --- which pages stay ------------------------------------------------------------------------- */

static void test_prune__only_what_is_read_stays(void **state)
{
    struct fixture *f = *state;

    change(f, FILES_PATCH, 0, 0, N);
    assert_int_equal(pages_after_gc(f), 4 * N);
    change(f, FILES_WRITE, 1, 0, N / 2);
    assert_int_equal(pages_after_gc(f), 4 * N - N / 2);
    change(f, FILES_TRUNCATE, 2, N / 2, N);
    assert_int_equal(pages_after_gc(f), 3 * N);
    change(f, FILES_REMOVE, 3, 0, 0);
    assert_int_equal(pages_after_gc(f), 2 * N);
    change(f, FILES_WRITE, 0, 0, N);
    assert_int_equal(pages_after_gc(f), N);
    hist_reopen(&f->x);
    files_expect(f->x.volume, "main", &f->now);
}

static void note_old(void *ctx, const struct pfs_gc_branch *of)
{
    if (of->branch == OLD)
        *(uint64_t *)ctx = of->reclaimed_bytes / 8192;
}

static void test_prune__gc_says_what_it_frees(void **state)
{
    struct fixture *f = *state;
    uint64_t n_pages = 0;

    gc(f);
    change(f, FILES_REMOVE, 0, 0, 0);
    assert_int_equal(pfs_volume_gc(f->x.volume, true, note_old, &n_pages), 0);
    assert_in_range(n_pages, N - 1, N + 1);
    files_expect(f->x.volume, fork_point(f), &f->at_fork);
    n_pages = 0;
    assert_int_equal(pfs_volume_gc(f->x.volume, false, note_old, &n_pages), 0);
    assert_int_equal(n_pages, N);
}

static void test_prune__a_window_keeps_its_pages(void **state)
{
    struct fixture *f = *state;
    struct branch_files then;
    char point[64];
    pfs_lsn lsn;

    change(f, FILES_REMOVE, 0, 0, 0);
    then = f->now;
    lsn = hist_head(&f->x, hist_id(&f->x, "main"));
    change(f, FILES_REMOVE, 1, 0, 0);
    assert_int_equal(
        pfs_volume_set_retention(f->x.volume, 0, hist_head(&f->x, hist_id(&f->x, "main")) - lsn),
        0);
    assert_int_equal(pages_after_gc(f), 3 * N);
    snprintf(point, sizeof(point), "main@%s", pfs_lsn_print(lsn).s);
    files_expect(f->x.volume, point, &then);
}

/* Each of these needs a state, and keeps its pages until it is gone. */
enum user { SNAPSHOT, UNOPENED_BRANCH, WRITTEN_BRANCH, READER, USERS };

static void check_user(enum user user, bool at_fork)
{
    struct branch_files then;
    struct pfs_store *view = NULL;
    struct fixture f;
    char point[64];
    pfs_lsn lsn;

    begin(&f, N);
    restore(&f);
    change(&f, FILES_REMOVE, 0, 0, 0);
    then = at_fork ? f.at_fork : f.now;
    lsn = at_fork ? f.fork : hist_head(&f.x, hist_id(&f.x, "main"));
    snprintf(point, sizeof(point), "main@%s", pfs_lsn_print(lsn).s);
    if (user == READER)
        assert_int_equal(pfs_volume_at(f.x.volume, hist_id(&f.x, "main"), lsn, &view), 0);
    else
        assert_int_equal((user == SNAPSHOT ? hist_snapshot : hist_create)(&f.x, "user", point), 0);
    if (user == WRITTEN_BRANCH)
        files_change(f.x.volume, "user", &then, FILES_PATCH, 1, 0, 1);
    change(&f, FILES_REMOVE, 1, 0, 0);
    assert_int_equal(pages_after_gc(&f), at_fork ? 4 * N : 3 * N);
    files_expect(f.x.volume, user == READER ? point : "user", &then);
    if (user == READER)
        pfs_volume_put(f.x.volume, view);
    else
        assert_int_equal(
            (user == SNAPSHOT ? pfs_snapshot_delete : pfs_branch_delete)(f.x.volume, "user"), 0);
    assert_int_equal(pages_after_gc(&f), 2 * N);
    end(&f);
}

static void test_prune__users_keep_their_pages(void **state)
{
    (void)state;
    for (enum user user = 0; user < USERS; user++) {
        check_user(user, true);
        check_user(user, false);
    }
}

static void test_prune__through_deleted_branches(void **state)
{
    struct fixture *f = *state;
    const uint32_t middle = hist_id(&f->x, "main");

    change(f, FILES_PATCH, 0, 0, N);
    change(f, FILES_PATCH, 1, 0, N);
    change(f, FILES_WRITE, 2, 0, N);
    restore(f);
    restore(f); /* this one leaves a branch that was never opened */
    change(f, FILES_WRITE, 1, 0, N);
    change(f, FILES_REMOVE, 2, 0, 0);
    assert_int_equal(pages_after_gc(f), 2 * N);
    assert_int_equal(files_stored_pages(f->x.volume, middle), 0);
}

static void test_prune__nothing_if_the_journal_is_kept(void **state)
{
    struct fixture *f = *state;

    assert_int_equal(pfs_volume_set(f->x.volume, "keep_journal", true), 0);
    change(f, FILES_REMOVE, 0, 0, 0);
    assert_int_equal(pages_after_gc(f), 4 * N);
}

static void test_prune__not_before_mounts_have_asked_again(void **state)
{
    struct fixture *f = *state;

    change(f, FILES_WRITE, 0, 0, 1);
    gc(f);
    change(f, FILES_REMOVE, 0, 0, 0);
    flush_main(f);
    (void)pfs_volume_move_horizons(f->x.volume);
    pfs_volume_serves(f->x.volume, 3600 * PFS_NS_PER_S, NULL, NULL);
    assert_int_equal(pages_after_gc(f), 4 * N);
    pfs_volume_serves(f->x.volume, 0, NULL, NULL);
    assert_int_equal(pages_after_gc(f), 3 * N);
}

/* --- what is left behind ---------------------------------------------------------------------- */

static void expect_closed(struct fixture *f)
{
    const struct pfs_point last = {.branch = OLD, .lsn = PFS_LSN_MAX};
    struct pfs_page_version version;
    struct pfs_store *view;

    assert_int_equal(hist_create(&f->x, "late", fork_point(f)), PFS_ERANGE);
    hist_said("it was in a branch that has been replaced and deleted");
    hist_said("is no longer kept");
    assert_int_equal(pfs_branch_create(f->x.volume, "late", &last, NULL), PFS_ENOENT);
    hist_said("name another point");
    assert_int_equal(pfs_volume_at(f->x.volume, OLD, PFS_LSN_MAX, &view), 0);
    assert_int_equal(pfs_store_read_page(view, 2, 0, PFS_LSN_MAX, NULL, &version), PFS_ESTALE);
    pfs_volume_put(f->x.volume, view);
}

static void test_prune__a_closed_fork_is_refused(void **state)
{
    struct fixture *f = *state;

    change(f, FILES_REMOVE, 0, 0, 0);
    gc(f);
    expect_closed(f);
    hist_reopen(&f->x);
    expect_closed(f);
}

/* Prune the deleted branches, and collect nothing else. */
static void prune_only(struct fixture *f)
{
    flush_main(f);
    (void)pfs_volume_move_horizons(f->x.volume);
    assert_int_equal(reclaim_routinely(f->x.volume), 0);
}

static void expect_clean(struct fixture *f, uint32_t id)
{
    struct pfs_store *store = store_of(f, id);
    struct pfs_tree_check_stats stats;

    assert_int_equal(pfs_tree_check(store, 1, NULL, &stats), 0);
    pfs_volume_put(f->x.volume, store);
}

/* Deltas that nobody reads stay for a while without their bases. That is no damage. */
static void test_prune__deltas_without_a_base(void **state)
{
    struct fixture *f = *state;
    const struct pfs_key truncated = pfs_key(PFS_KEY_PAGE, 3, 0);
    const uint32_t middle = hist_id(&f->x, "main");
    struct pfs_store *store;
    struct pfs_version v;
    struct pfs_buf data;

    for (unsigned file = 0; file < 3; file++)
        change(f, FILES_PATCH, file, 0, N);
    restore(f);
    change(f, FILES_WRITE, 0, 0, N);
    change(f, FILES_TRUNCATE, 1, 0, N);
    change(f, FILES_REMOVE, 2, 0, 0);
    prune_only(f);
    assert_int_equal(files_stored_pages(f->x.volume, OLD), N);
    files_expect(f->x.volume, "main", &f->now);
    expect_clean(f, middle);
    expect_clean(f, hist_id(&f->x, "main"));

    store = store_of(f, hist_id(&f->x, "main"));
    assert_true(pfs_store_lacks_base(store, &truncated, PFS_LSN_MAX));
    pfs_buf_init(&data, 8192);
    assert_int_equal(pfs_store_newest(store, &truncated, PFS_LSN_MAX, &data, &v), PFS_ENOENT);
    pfs_buf_release(&data);
    pfs_store_shorten_chain(store, 2);
    assert_int_equal(pfs_store_compact(store, PFS_COMPACT_NORMAL, NULL, NULL), 0);
    assert_int_equal(pfs_store_chain(store), 2);
    pfs_volume_put(f->x.volume, store);
    files_expect(f->x.volume, "main", &f->now);
}

static void test_prune__in_the_background_from_a_third(void **state)
{
    struct fixture *f = *state;

    change(f, FILES_REMOVE, 0, 0, 0);
    prune_only(f);
    assert_true(files_stored_pages(f->x.volume, OLD) >= 4 * N);
    files_expect(f->x.volume, fork_point(f), &f->at_fork);
    change(f, FILES_REMOVE, 1, 0, 0);
    prune_only(f);
    assert_int_equal(files_stored_pages(f->x.volume, OLD), 2 * N);
    files_expect(f->x.volume, "main", &f->now);
}

/* --- other layers of a descendant ------------------------------------------------------------- */

/* The middle one of three branches has a file, and main is about to copy it. */
static struct pfs_store *before_a_copy(struct fixture *f, uint32_t *middle)
{
    struct pfs_store *store;

    *middle = hist_id(&f->x, "main");
    change(f, FILES_WRITE, 0, 0, N);
    restore(f);
    change(f, FILES_WRITE, 1, 0, 1);
    gc(f);
    store = store_of(f, hist_id(&f->x, "main"));
    pfs_store_shorten_chain(store, 2);
    return store;
}

static void test_prune__an_older_descendant_is_refused(void **state)
{
    struct fixture *f = *state;
    uint32_t middle;
    struct pfs_store *store = before_a_copy(f, &middle);
    struct pfs_io *older = memio_copy(f->x.io);
    struct hist mixed = {.io = older};
    const unsigned char *manifest;
    size_t len;

    assert_int_equal(pfs_store_compact(store, PFS_COMPACT_NORMAL, NULL, NULL), 0);
    pfs_volume_put(f->x.volume, store);
    gc(f);
    assert_int_equal(files_stored_pages(f->x.volume, middle), 0);

    mixed.io = memio_copy(f->x.io);
    manifest = memio_bytes(older, "branches/3/manifest", &len);
    memio_put(mixed.io, "branches/3/manifest", manifest, len);
    hist_open(&mixed);
    assert_int_equal(pfs_volume_branch(mixed.volume, 3, &store), PFS_ECORRUPT);
    hist_said("is from an earlier time than branches/2");
    hist_close(&mixed);
    mixed.io->ops->destroy(mixed.io);
    older->ops->destroy(older);
}

static void test_prune__a_read_that_was_overtaken_is_outdated(void **state)
{
    struct fixture *f = *state;
    uint32_t middle;
    struct pfs_store *store = before_a_copy(f, &middle);
    struct pfs_walk walk;

    pfs_walk_begin(&walk, store, PFS_LSN_MAX);
    assert_int_equal(pfs_store_compact(store, PFS_COMPACT_FULL, NULL, NULL), 0);
    assert_int_equal(pfs_store_compact(store, PFS_COMPACT_NORMAL, NULL, NULL), 0);
    assert_false(pfs_walk_is_outdated(&walk));
    gc(f);
    assert_true(pfs_walk_is_outdated(&walk));
    pfs_walk_end(&walk);
    pfs_volume_put(f->x.volume, store);
}

static void test_prune__not_with_layers_that_have_no_stamp(void **state)
{
    struct fixture *f = *state;
    uint32_t middle;
    struct pfs_store *store = before_a_copy(f, &middle), *pruned = store_of(f, middle);
    const pfs_lsn fork = pfs_store_fork(store);
    const atomic_bool stop = false;
    struct pfs_descendant main = {.store = store, .fork = fork, .oldest = pfs_store_horizon(store)};
    struct pfs_descendants descendants = {.at = &main, .n = 1, .stop = &stop};
    const struct pfs_retain rule = {fork, fork, (pfs_lsn[]){fork}, 1, &descendants};
    uint64_t stamp;

    assert_int_equal(pfs_store_stamp(store, main.oldest, &stamp, &main.layout), 0);
    assert_int_equal(pfs_store_close_fork(pruned, fork, NULL), 0);
    assert_int_equal(pfs_store_compact(store, PFS_COMPACT_NORMAL, NULL, NULL), 0);
    assert_int_equal(
        pfs_store_collect(pruned, &(struct pfs_collection){.to = PFS_LSN_MAX, .rule = &rule}),
        PFS_EBUSY);
    pfs_descendants_release(&descendants);
    assert_int_equal(files_stored_pages(f->x.volume, middle), N);
    pfs_volume_put(f->x.volume, pruned);
    pfs_volume_put(f->x.volume, store);
}

/* --- repairs ---------------------------------------------------------------------------------- */

static int count_layer(void *ctx, const struct pfs_manifest_layer *layer, const void *bytes)
{
    (void)layer, (void)bytes;
    ++*(unsigned *)ctx;
    return 0;
}

/* Whether a donor can replace the first layer of a branch on a disk that has lost it. Takes over
 * both disks. */
static bool repairs(struct fixture *f, struct pfs_io *disk, struct pfs_io *donor, uint32_t id)
{
    const struct pfs_path dir = pfs_path("branches/%u", id);
    const struct pfs_catalog *c = pfs_volume_catalog(f->x.volume);
    unsigned n_repaired = 0;
    const struct pfs_repair how = {.volume = pfs_volume_dir_info(f->x.volume_dir),
                                   .catalog = c,
                                   .files = disk,
                                   .sources.disks = (struct pfs_io *[]){donor, NULL},
                                   .scratch = memio_create(),
                                   .scope = PFS_REPAIR_ALL,
                                   .segment_bytes = HIST_SEGMENT,
                                   .put = count_layer,
                                   .ctx = &n_repaired};
    struct pfs_manifest m;
    char layer[256];

    assert_int_equal(pfs_manifest_read(disk, dir.s, &m), 0);
    pfs_manifest_layer_name(layer, dir.s, m.runs[0].layers[0].number);
    assert_int_equal(disk->ops->unlink(disk, layer), 0);
    assert_int_equal(pfs_io_remove_tree(disk, pfs_path("%s/journal", dir.s).s), 0);
    assert_int_equal(pfs_io_remove_tree(donor, pfs_path("%s/journal", dir.s).s), 0);
    assert_int_equal(pfs_repair_branch(&how, &m), 0);
    pfs_manifest_release(&m);
    pfs_volume_catalog_put(f->x.volume, c);
    how.scratch->ops->destroy(how.scratch);
    donor->ops->destroy(donor);
    disk->ops->destroy(disk);
    return n_repaired > 0;
}

/* The donor has two deltas of each page. A merge might have made them one whole page. */
static void test_prune__no_repair_with_deltas_from_before_the_stamp(void **state)
{
    struct fixture *f = *state;
    const uint32_t id = hist_id(&f->x, "main");
    struct pfs_store *store = store_of(f, id);
    struct pfs_io *older;

    change(f, FILES_PATCH, 0, 0, N);
    change(f, FILES_PATCH, 0, 0, N);
    change(f, FILES_REMOVE, 1, 0, 0);
    flush_main(f);
    older = memio_copy(f->x.io);
    (void)pfs_volume_move_horizons(f->x.volume);
    assert_int_equal(pfs_store_compact(store, PFS_COMPACT_FULL, NULL, NULL), 0);
    pfs_volume_put(f->x.volume, store);
    assert_true(repairs(f, memio_copy(f->x.io), memio_copy(older), id));
    gc(f);
    assert_false(repairs(f, memio_copy(f->x.io), older, id));
}

static void test_prune__no_repair_from_a_copy_that_was_pruned_further(void **state)
{
    struct fixture *f = *state;
    struct pfs_io *older;

    gc(f);
    older = memio_copy(f->x.io);
    change(f, FILES_REMOVE, 1, 0, 0);
    gc(f);
    assert_true(repairs(f, memio_copy(f->x.io), memio_copy(older), OLD));
    assert_false(repairs(f, older, memio_copy(f->x.io), OLD));
}

/* --- failures --------------------------------------------------------------------------------- */

static int prune_both(struct fixture *f)
{
    const int err = prune_fully(f->x.volume, OLD + 1);

    return err ? err : prune_fully(f->x.volume, OLD);
}

/* Each call of the disk fails in turn: once, or for good, as if the process had ended there. */
static void test_prune__whatever_fails(void **state)
{
    const unsigned n_pages = 3;
    struct fixture fixture, *f = &fixture;
    bool has_failed = true;

    (void)state;
    begin(f, n_pages);
    restore(f);
    change(f, FILES_PATCH, 0, 0, n_pages);
    change(f, FILES_WRITE, 1, 0, n_pages);
    restore(f);
    change(f, FILES_PATCH, 2, 0, 1);
    assert_int_equal(pfs_volume_set(f->x.volume, "keep_journal", true), 0);
    change(f, FILES_REMOVE, 0, 0, 0);
    change(f, FILES_TRUNCATE, 1, 1, 2);
    gc(f); /* does all but pruning */
    assert_int_equal(pfs_volume_set(f->x.volume, "keep_journal", false), 0);
    assert_int_equal(f->x.io->ops->unlink(f->x.io, "reserve"), 0); /* too large to copy often */
    for (unsigned n = 2; has_failed; n++) {
        struct fixture copy = *f;
        struct pfs_store *view;

        copy.x.io = memio_copy(f->x.io);
        hist_open(&copy.x);
        files_expect(copy.x.volume, "main", &copy.now);
        memio_fail_at(copy.x.io, n / 2, n % 4 < 2 ? PFS_EIO : PFS_ENOSPC, n % 2);
        (void)!prune_both(&copy);
        has_failed = memio_failed(copy.x.io);
        hist_abandon(&copy.x);
        memio_fail_at(copy.x.io, 0, 0, false);
        hist_open(&copy.x);
        files_expect(copy.x.volume, "main", &copy.now);
        if (pfs_volume_at(copy.x.volume, OLD, f->fork, &view) == 0) {
            pfs_volume_put(copy.x.volume, view);
            files_expect(copy.x.volume, fork_point(f), &f->at_fork);
        }
        assert_int_equal(prune_both(&copy), 0);
        assert_int_equal(files_stored_pages(copy.x.volume, OLD), 2 * n_pages);
        files_expect(copy.x.volume, "main", &copy.now);
        end(&copy);
    }
    end(f);
}

#define TEST(f) cmocka_unit_test_setup_teardown(f, setup, teardown)

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(test_prune__only_what_is_read_stays),
        TEST(test_prune__gc_says_what_it_frees),
        TEST(test_prune__a_window_keeps_its_pages),
        cmocka_unit_test(test_prune__users_keep_their_pages),
        TEST(test_prune__through_deleted_branches),
        TEST(test_prune__nothing_if_the_journal_is_kept),
        TEST(test_prune__not_before_mounts_have_asked_again),
        TEST(test_prune__a_closed_fork_is_refused),
        TEST(test_prune__deltas_without_a_base),
        TEST(test_prune__in_the_background_from_a_third),
        TEST(test_prune__an_older_descendant_is_refused),
        TEST(test_prune__a_read_that_was_overtaken_is_outdated),
        TEST(test_prune__not_with_layers_that_have_no_stamp),
        TEST(test_prune__no_repair_with_deltas_from_before_the_stamp),
        TEST(test_prune__no_repair_from_a_copy_that_was_pruned_further),
        cmocka_unit_test(test_prune__whatever_fails),
    };

    pfs_log_set_level((enum pfs_log_level) - 1);
    return cmocka_run_group_tests(tests, NULL, NULL);
}
