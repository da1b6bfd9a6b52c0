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

/* A volume with one layer and some journal in its store, and no garbage. */
static int setup(void **state)
{
    struct pfs_remote_config how = {.cache_bytes = 1 << 20, .interval_ns = UINT64_MAX};
    static struct pfs_path store, cache;

    (void)state;
    strcpy(top, "/tmp/pagefs-garbage.XXXXXX");
    assert_non_null(mkdtemp(top));
    store = pfs_path("%s/store", top);
    cache = pfs_path("%s/cache", top);
    snprintf(m.dir, sizeof(m.dir), "%s/machine", top);
    assert_int_equal(mkdir(store.s, 0700), 0);
    assert_int_equal(pfs_objstore_open(store.s, NULL, &m.store), 0);
    machine_make_volume(m.store, false);
    how.url = m.store->url;
    how.store = m.store;
    how.cache_dir = cache.s;
    assert_int_equal(machine_start(&m, &how), 0);
    x.volume = m.volume;
    p = m.remote->publisher;
    write_layer(1, false);
    hist_write(&x, MAIN, 5, 2);
    publish();
    publish();
    return pfs_pub_clean(p, 0);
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

static struct pfs_path make_old(struct pfs_path name)
{
    const struct utimbuf long_ago = {.modtime = 1000000000};

    assert_int_equal(utime(pfs_path("%s/store/%s", top, name.s).s, &long_ago), 0);
    return name;
}

static struct pfs_path make_garbage(struct pfs_path name)
{
    pfs_pub_drop(p, name.s);
    pfs_pub_put_dropped(p, pfs_pub_take_dropped(p), true);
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
    assert_int_equal(pfs_pub_clean(p, for_ns), 0);
}

static void sweep(uint64_t for_ns)
{
    uint64_t removed;

    assert_int_equal(pfs_pub_sweep(p, for_ns, true, &removed), 0);
}

/* --- what the writer has dropped -------------------------------------------------------------- */

static void test_garbage__waits_for_a_root_without_it(void **state)
{
    const struct pfs_path name = put_stray(MAIN);

    (void)state;
    pfs_pub_drop(p, name.s);
    pfs_pub_put_dropped(p, pfs_pub_take_dropped(p), false);
    clean(0);
    assert_true(exists(name));
    pfs_pub_put_dropped(p, pfs_pub_take_dropped(p), true);
    clean(0);
    assert_false(exists(name));
}

static void test_garbage__waits_for_its_time(void **state)
{
    const struct pfs_path young = make_garbage(put_stray(MAIN));
    const struct pfs_path old = make_garbage(put_stray(MAIN));

    (void)state;
    p->garbage->since_ns -= HOUR_NS;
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
    sweep(0);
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
    err = pfs_pub_clean(p, 0);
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
    pfs_object_piece(in_layers.s, MAIN, &(struct pfs_piece_ref){PFS_LSN_FIRST, flushed, 1});
    pfs_object_piece(beyond.s, MAIN, &(struct pfs_piece_ref){PFS_LSN_FIRST, flushed + 8, 1});
    (void)put(in_layers);
    (void)put(beyond);
    p->keeps = true;
    sweep(0);
    assert_true(exists(in_layers));
    assert_false(exists(beyond));
}

static void test_garbage__is_swept_only_when_it_is_old(void **state)
{
    const struct pfs_path young = put_stray(MAIN), old = make_old(put_stray(MAIN));
    const struct pfs_path just_dropped = make_garbage(make_old(put_stray(MAIN)));

    (void)state;
    sweep(HOUR_NS);
    assert_true(exists(young));
    assert_true(exists(just_dropped));
    assert_false(exists(old));
}

static void test_garbage__of_a_busy_branch_is_left_to_the_next_sweep(void **state)
{
    const struct pfs_path name = put_stray(MAIN);
    struct pub_branch *b = pfs_pub_branch(p, MAIN);

    (void)state;
    pthread_mutex_lock(&b->layers_mu);
    const int err = pfs_pub_sweep(p, 0, true, NULL);

    pthread_mutex_unlock(&b->layers_mu);
    assert_int_equal(err, 0);
    assert_true(exists(name));
    assert_int_equal(pfs_pub_sweep(p, 0, true, NULL), 0);
    assert_false(exists(name));
}

/* Write the same 20 MiB of pages anew, and move to a machine that has none of the layers. */
static void write_cold_pages(unsigned round)
{
    const struct pfs_path cache = pfs_path("%s/cache", top);
    const struct pfs_remote_config how = {.url = m.store->url,
                                          .store = m.store,
                                          .cache_dir = cache.s,
                                          .cache_bytes = 1 << 20,
                                          .interval_ns = UINT64_MAX};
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
    assert_int_equal(machine_start(&m, &how), 0);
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
        TEST(test_garbage__is_swept_only_when_it_is_old),
        TEST(test_garbage__of_a_busy_branch_is_left_to_the_next_sweep),
        TEST(test_garbage__is_surveyed_without_fetching_cold_layers),
    };

    pfs_log_set_level((enum pfs_log_level) - 1);
    return cmocka_run_group_tests(tests, NULL, NULL);
}
