/* Which objects a volume's writer removes from its store, and what keeps one that no root names. */
#include <inttypes.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <utime.h>

#include <cmocka.h>

#include "base/checksum.h"
#include "base/clock.h"
#include "base/failpoint.h"
#include "base/log.h"
#include "fs/layout/generations.h"
#include "fs/layout/lease.h"
#include "fs/publish/publish_impl.h"
#include "fs/remote/remote_impl.h"
#include "tests/lib/history_fixture.h"
#include "tests/lib/remote_machine.h"

#define MAIN    1
#define HOUR_NS (3600 * PFS_NS_PER_S)

static char top[64];
static struct machine m;
static struct hist x;
static struct pfs_publisher *p;

static void publish(void)
{
    assert_int_equal(pfs_publish_all(p), 0);
}

static void write_layer(uint64_t value, bool merges)
{
    struct pfs_store *store;

    hist_write(&x, MAIN, 5, value);
    assert_int_equal(pfs_volume_branch(x.volume, MAIN, &store), 0);
    assert_int_equal(pfs_store_flush(store), 0);
    if (merges)
        assert_int_equal(pfs_store_compact(store, PFS_COMPACT_FULL, NULL, NULL), 0);
    pfs_volume_put(x.volume, store);
}

static void start_writer(void)
{
    static struct pfs_path cache;
    const struct pfs_remote_config how = {.url = m.store->url,
                                          .store = m.store,
                                          .cache_dir = cache.s,
                                          .cache_bytes = 1 << 20,
                                          .interval_ns = UINT64_MAX};

    cache = pfs_path("%s/cache", top);
    assert_int_equal(machine_start(&m, &how), 0);
    x.volume = m.volume;
    p = m.remote->publisher;
}

/* A volume with one layer and some journal in its store, and no garbage. */
static int setup(void **state)
{
    static struct pfs_path store;

    (void)state;
    strcpy(top, "/tmp/pagefs-garbage.XXXXXX");
    assert_non_null(mkdtemp(top));
    store = pfs_path("%s/store", top);
    snprintf(m.dir, sizeof(m.dir), "%s/machine", top);
    assert_int_equal(mkdir(store.s, 0700), 0);
    assert_int_equal(pfs_objstore_open(store.s, NULL, &m.store), 0);
    machine_make_volume(m.store, false);
    start_writer();
    write_layer(1, false);
    hist_write(&x, MAIN, 5, 2);
    publish();
    return pfs_publish_collect(p, true, NULL);
}

static int teardown(void **state)
{
    (void)state;
    machine_leave(&m);
    pfs_objstore_close(m.store);
    return system(pfs_path("rm -r %s", top).s);
}

static bool exists(struct pfs_path name)
{
    struct pfs_obj_info info;

    return pfs_obj_head(m.store, NULL, name.s, &info) == 0;
}

static struct pfs_path put(struct pfs_path name)
{
    assert_int_equal(pfs_obj_put(m.store, NULL, name.s, "", 0, PFS_OBJ_ALWAYS, NULL, NULL), 0);
    return name;
}

/* A manifest that no root has ever named. */
static struct pfs_path put_stray(uint32_t branch)
{
    char tag[PFS_TAG_MAX];
    struct pfs_path name;

    assert_int_equal(pfs_tag_make(tag, 1), 0);
    pfs_object_manifest(name.s, branch, tag);
    return put(name);
}

static struct pfs_path put_lease(uint64_t id, uint64_t sequence)
{
    return put(pfs_path("readers/%016" PRIx64 "-%016" PRIx64, id, sequence));
}

static void remove_object(struct pfs_path name)
{
    assert_int_equal(pfs_obj_remove(m.store, NULL, &(const char *){name.s}, 1), 0);
}

static struct pfs_path make_garbage(struct pfs_path name)
{
    pfs_pub_drop(p, name.s);
    pfs_pub_confirm_drops(p, pfs_pub_drops(p));
    return name;
}

static int note_name(void *ctx, const char *name, const struct pfs_obj_info *info)
{
    (void)info;
    *(struct pfs_path *)ctx = pfs_path("%s", name);
    return 0;
}

static struct pfs_path last_object(const char *prefix)
{
    struct pfs_path name = {""};

    assert_int_equal(pfs_obj_list(m.store, NULL, prefix, "", note_name, &name), 0);
    assert_string_not_equal(name.s, "");
    return name;
}

static void clean(uint64_t for_ns)
{
    assert_int_equal(pfs_pub_clean(p, for_ns, true, NULL), 0);
}

static void sweep(uint64_t for_ns)
{
    assert_int_equal(pfs_pub_sweep(p, true), 0);
    clean(for_ns);
}

/* --- what the writer has dropped -------------------------------------------------------------- */

static void test_garbage__waits_for_a_root_without_it(void **state)
{
    const struct pfs_path name = put_stray(MAIN);
    const uint64_t drops_before = pfs_pub_drops(p);

    (void)state;
    pfs_pub_drop(p, name.s);
    pfs_pub_confirm_drops(p, drops_before);
    sweep(0);
    assert_true(exists(name));
    pfs_pub_confirm_drops(p, pfs_pub_drops(p));
    clean(0);
    assert_false(exists(name));
}

static void test_garbage__waits_for_its_time(void **state)
{
    const struct pfs_path young = make_garbage(put_stray(MAIN));
    const struct pfs_path old = make_garbage(put_stray(MAIN));

    (void)state;
    LIST_FIRST(&p->queue)->since_ns -= HOUR_NS;
    clean(HOUR_NS);
    assert_true(exists(young));
    assert_false(exists(old));
}

static void test_garbage__waits_for_readers_of_earlier_roots(void **state)
{
    const struct pfs_path dropped = make_garbage(put_stray(MAIN)), stray = put_stray(MAIN);
    const struct pfs_path earlier = put_lease(1, p->root.sequence - 1);

    (void)state;
    (void)put_lease(2, p->root.sequence);
    clean(0);
    sweep(0);
    assert_true(exists(dropped));
    assert_true(exists(stray));
    remove_object(earlier);
    clean(0);
    assert_false(exists(dropped));
    assert_false(exists(stray));
}

static void test_garbage__waits_a_quarter_of_an_hour_for_a_silent_reader(void **state)
{
    const struct pfs_path lease = put_lease(1, 7);
    struct pfs_obj_info info;
    uint64_t oldest;

    (void)state;
    assert_int_equal(pfs_obj_head(m.store, NULL, lease.s, &info), 0);
    assert_int_equal(pfs_lease_oldest(m.store, NULL, info.modified_ns + HOUR_NS / 4, &oldest), 0);
    assert_int_equal(oldest, 7);
    assert_int_equal(pfs_lease_oldest(m.store, NULL, info.modified_ns + HOUR_NS / 4 + 1, &oldest),
                     0);
    assert_int_equal(oldest, UINT64_MAX);
}

static void test_garbage__waits_for_a_local_reader(void **state)
{
    const struct pfs_path layer = last_object("branches/1/layers/");
    const struct pfs_key key = pfs_key(PFS_KEY_INODE, 1, 0);
    struct pfs_store *store;
    struct pfs_scan *scan;
    bool has_stayed;

    (void)state;
    assert_int_equal(pfs_volume_branch(x.volume, MAIN, &store), 0);
    assert_int_equal(pfs_scan_begin(store, &key, &key, PFS_LSN_MAX, &scan), 0);
    write_layer(3, true);
    publish();
    publish();
    clean(0);
    sweep(0);
    has_stayed = exists(layer);
    pfs_scan_end(scan);
    pfs_volume_put(x.volume, store);
    assert_true(has_stayed);
    write_layer(4, true); /* the store notices that the reader has gone */
    clean(0);
    assert_false(exists(layer));
}

static void test_garbage__stays_if_it_is_named_again(void **state)
{
    const struct pfs_path layer = make_garbage(last_object("branches/1/layers/"));

    (void)state;
    clean(0);
    assert_true(exists(layer));
}

static void test_garbage__stays_if_the_root_is_anothers(void **state)
{
    const struct pfs_path name = make_garbage(put_stray(MAIN));
    int err;

    (void)state;
    p->etag[1] ^= 1;
    err = pfs_pub_clean(p, 0, true, NULL);
    p->etag[1] ^= 1;
    assert_int_equal(err, PFS_ECHANGED);
    assert_true(exists(name));
}

/* A generation that can't be read may need anything. */
static void test_garbage__stays_for_as_long_as_a_generation_needs_it(void **state)
{
    const struct pfs_path generation = put(pfs_bundle_name(1)), name = put_stray(MAIN);

    (void)state;
    p->needs_nothing_older = false; /* as for a new writer */
    for (unsigned round = 0; round < 2; round++) {
        sweep(0);
        assert_true(exists(name));
    }
    remove_object(generation);
    sweep(0);
    assert_false(exists(name));
}

/* --- what a sweep finds ----------------------------------------------------------------------- */

static void test_garbage__is_nothing_that_is_named_or_strange(void **state)
{
    static const char *const prefixes[] = {"refs-", "root-", "branches/1/manifest-",
                                           "branches/1/layers/", "branches/1/journal/"};
    const struct pfs_path strange = put(pfs_path("refs-of-somebody-else.txt"));

    (void)state;
    sweep(0);
    assert_true(exists(strange));
    remove_object(strange);
    for (size_t i = 0; i < sizeof(prefixes) / sizeof(*prefixes); i++)
        (void)last_object(prefixes[i]);
}

static void test_garbage__is_nothing_of_a_branch_that_the_next_root_names(void **state)
{
    struct pfs_path of_new, of_none;

    (void)state;
    assert_int_equal(hist_create(&x, "new", "main"), 0);
    hist_write(&x, hist_id(&x, "new"), 5, 3);
    of_new = put_stray(hist_id(&x, "new"));
    of_none = put_stray(99);
    sweep(0);
    assert_true(exists(of_new));
    assert_false(exists(of_none));
}

static void test_garbage__is_no_journal_that_is_to_be_kept(void **state)
{
    const pfs_lsn flushed = pfs_root_find(&p->root, MAIN)->flushed;
    struct pfs_path in_layers, beyond;

    (void)state;
    pfs_object_piece(in_layers.s, MAIN, &(struct pfs_piece_ref){PFS_LSN_FIRST, flushed, 1, 0});
    pfs_object_piece(beyond.s, MAIN, &(struct pfs_piece_ref){PFS_LSN_FIRST, flushed + 8, 1, 0});
    (void)put(in_layers);
    (void)put(beyond);
    assert_int_equal(pfs_volume_set(m.volume, "keep_journal", 1), 0);
    sweep(0);
    assert_true(exists(in_layers));
    assert_false(exists(beyond));
}

static void test_garbage__of_a_busy_branch_is_left_to_the_next_sweep(void **state)
{
    const struct pfs_path name = put_stray(MAIN), layer = last_object("branches/1/layers/");
    struct pub_branch *b = pfs_pub_branch(p, MAIN);

    (void)state;
    pthread_mutex_lock(&b->layers_mu);
    const int err = pfs_pub_sweep(p, false);

    pthread_mutex_unlock(&b->layers_mu);
    assert_int_equal(err, 0);
    clean(0);
    assert_true(exists(name));
    sweep(0);
    assert_false(exists(name));
    assert_true(exists(layer));
}

/* An interrupted upload has left a layer, which the next manifest will list. */
static void test_garbage__is_no_layer_that_is_still_here(void **state)
{
    const struct pfs_path stray = put(pfs_path("branches/1/layers/%016x-%016x.delta", 999, 1));
    struct pfs_path uploaded;

    (void)state;
    write_layer(3, false);
    pfs_failpoint_set("publish-layers-put", 1, PFS_EIO);
    assert_int_not_equal(pfs_pub_send_one(p, MAIN), 0);
    uploaded = last_object("branches/1/layers/");
    assert_string_not_equal(uploaded.s, stray.s);
    sweep(0);
    assert_true(exists(uploaded));
    assert_false(exists(stray));
}

/* --- from one writer to the next -------------------------------------------------------------- */

static int set_back(void *ctx, const char *name, const struct pfs_obj_info *info)
{
    const struct utimbuf earlier = {.modtime = (time_t)(info->modified_ns / PFS_NS_PER_S) -
                                               60 * *(const time_t *)ctx};

    return utime(pfs_path("%s/store/%s", top, name).s, &earlier);
}

static void let_minutes_pass(time_t minutes)
{
    assert_int_equal(pfs_obj_list(m.store, NULL, "", "", set_back, &minutes), 0);
}

/* Merge an old layer away, and return its name. */
static struct pfs_path replace_layer(void)
{
    const struct pfs_path layer = last_object("branches/1/layers/");

    let_minutes_pass(60);
    write_layer(3, true);
    publish();
    return layer;
}

static void remount_after(time_t minutes)
{
    machine_leave(&m);
    let_minutes_pass(minutes);
    start_writer();
}

static void test_garbage__is_removed_by_the_next_writer(void **state)
{
    const struct pfs_path layer = replace_layer();

    (void)state;
    machine_crash(&m);
    let_minutes_pass(11);
    start_writer();
    remount_after(0);
    assert_false(exists(layer));
}

/* No two writers are ten minutes apart, and each stores a root. */
static void test_garbage__keeps_its_age_through_short_mounts(void **state)
{
    const struct pfs_path layer = replace_layer();

    (void)state;
    for (unsigned minutes = 3; minutes <= 12; minutes += 3) {
        remount_after(3);
        pfs_pub_collect_due(p);
        assert_int_equal(exists(layer), minutes < 10);
    }
}

static void test_garbage__of_an_earlier_writer_waits_for_readers(void **state)
{
    const struct pfs_path lease = put_lease(1, p->root.sequence), layer = replace_layer();

    (void)state;
    remount_after(11);
    (void)put(lease);
    pfs_pub_collect_due(p);
    assert_true(exists(layer));
}

static void test_garbage__is_no_older_than_its_object(void **state)
{
    struct pfs_path late;

    (void)state;
    remount_after(11);
    late = put_stray(MAIN);
    pfs_pub_collect_due(p);
    assert_true(exists(late));
}

/* The first root of this writer still named the branch. */
static void test_garbage__of_a_branch_deleted_before_the_sweep_is_new(void **state)
{
    struct pfs_path manifest;

    (void)state;
    assert_int_equal(hist_create(&x, "new", "main"), 0);
    hist_write(&x, hist_id(&x, "new"), 5, 3);
    publish();
    manifest = last_object("branches/2/manifest-");
    remount_after(11);
    assert_int_equal(pfs_branch_delete(m.volume, "new"), 0);
    publish();
    pfs_pub_collect_due(p);
    assert_true(exists(manifest));
}

/* A piece from an interrupted round may be uploaded again, whatever its age. */
static void test_garbage__beyond_the_journals_end_is_always_new(void **state)
{
    const pfs_lsn end = pfs_root_branch_end(pfs_root_find(&p->root, MAIN));
    struct pfs_path piece;

    (void)state;
    pfs_object_piece(piece.s, MAIN, &(struct pfs_piece_ref){end, end + 8, 1, 0});
    (void)put(piece);
    remount_after(11);
    pfs_pub_collect_due(p);
    assert_true(exists(piece));
    assert_int_equal(pfs_pub_put(p, piece.s, "", 0), 0);
    clean(0);
    assert_true(exists(piece));
}

static void test_garbage__is_found_without_reading_each_manifest(void **state)
{
    struct pfs_obj_stats before, after;

    (void)state;
    machine_leave(&m);
    snprintf(m.dir, sizeof(m.dir), "%s/another", top); /* it has no layer locally */
    let_minutes_pass(11);
    start_writer();
    pfs_obj_stats(m.store, &before);
    assert_int_equal(pfs_pub_sweep(p, false), 0);
    pfs_obj_stats(m.store, &after);
    assert_int_equal(after.gets - before.gets, 1); /* the list of garbage */
    assert_int_equal(after.puts - before.puts, 0);
    clean(0);
    (void)last_object("root-"); /* the copy from the claim stays */
}

/* Write the same 20 MiB of pages anew, and move to a machine that has none of the layers. */
static void write_cold_pages(unsigned round)
{
    uint64_t page[1024];
    struct pfs_entry entry = {.kind = PFS_KIND_VALUE, .len = sizeof(page), .data = page};
    struct pfs_store *store;
    pfs_lsn lsn = round;

    assert_int_equal(pfs_volume_branch(m.volume, MAIN, &store), 0);
    for (uint64_t block = 0; block < 2560; block++) {
        for (uint64_t i = 0; i < 1024; i++)
            page[i] = pfs_hash(&i, sizeof(i), lsn);
        entry.key = pfs_key(PFS_KEY_PAGE, 1, block);
        assert_int_equal(pfs_store_commit(store, PFS_OP_WRITE, &entry, 1, &lsn), 0);
    }
    assert_int_equal(pfs_store_flush(store), 0);
    pfs_volume_put(m.volume, store);
    assert_int_equal(pfs_volume_gc_survey(m.volume, NULL, NULL), 0);
    machine_leave(&m);
    snprintf(m.dir, sizeof(m.dir), "%s/machine%u", top, round);
    start_writer();
}

static void note_reclaimed(void *ctx, const struct pfs_gc_branch *of)
{
    *(uint64_t *)ctx = of->reclaimed_bytes;
}

static void test_garbage__is_surveyed_without_fetching_cold_layers(void **state)
{
    struct pfs_remote_stats stats;
    uint64_t reclaimed;

    (void)state;
    assert_int_equal(pfs_volume_set_retention(m.volume, 0, 65536), 0);
    write_cold_pages(1);
    assert_int_equal(pfs_volume_gc_survey(m.volume, note_reclaimed, &reclaimed), 0);
    assert_true(pfs_remote_stats(m.remote, &stats));
    assert_in_range(stats.fetched.fetched_bytes, 0, 1 << 20);
    assert_int_equal(reclaimed, 0);
    write_cold_pages(2);
    assert_int_equal(pfs_volume_gc_survey(m.volume, note_reclaimed, &reclaimed), 0);
    assert_in_range(reclaimed, 18 << 20, 22 << 20);
}

#define TEST(f) cmocka_unit_test_setup_teardown(f, setup, teardown)

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(test_garbage__waits_for_a_root_without_it),
        TEST(test_garbage__waits_for_its_time),
        TEST(test_garbage__waits_for_readers_of_earlier_roots),
        TEST(test_garbage__waits_a_quarter_of_an_hour_for_a_silent_reader),
        TEST(test_garbage__waits_for_a_local_reader),
        TEST(test_garbage__stays_if_it_is_named_again),
        TEST(test_garbage__stays_if_the_root_is_anothers),
        TEST(test_garbage__stays_for_as_long_as_a_generation_needs_it),
        TEST(test_garbage__is_nothing_that_is_named_or_strange),
        TEST(test_garbage__is_nothing_of_a_branch_that_the_next_root_names),
        TEST(test_garbage__is_no_journal_that_is_to_be_kept),
        TEST(test_garbage__of_a_busy_branch_is_left_to_the_next_sweep),
        TEST(test_garbage__is_no_layer_that_is_still_here),
        TEST(test_garbage__is_removed_by_the_next_writer),
        TEST(test_garbage__keeps_its_age_through_short_mounts),
        TEST(test_garbage__of_an_earlier_writer_waits_for_readers),
        TEST(test_garbage__is_no_older_than_its_object),
        TEST(test_garbage__of_a_branch_deleted_before_the_sweep_is_new),
        TEST(test_garbage__beyond_the_journals_end_is_always_new),
        TEST(test_garbage__is_found_without_reading_each_manifest),
        TEST(test_garbage__is_surveyed_without_fetching_cold_layers),
    };

    pfs_log_set_level((enum pfs_log_level) - 1);
    return cmocka_run_group_tests(tests, NULL, NULL);
}
