/* A process ends at any step of appending a change to a large catalog. Whichever catalog the next
 * one finds, it can rely on it: power may fail right afterwards. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdlib.h>

#include <cmocka.h>

#include "base/log.h"
#include "fs/volume/catalog/catalog_file.h"
#include "tests/lib/history_fixture.h"
#include "tests/sim/simdisk.h"

#define DEV   2 /* the id of the branch */
#define SEEDS 4

static int open_dev(struct hist *x)
{
    struct pfs_store *store;
    const int err = pfs_volume_branch(x->volume, DEV, &store);

    if (!err)
        pfs_volume_put(x->volume, store);
    return err;
}

static int delete_dev(struct hist *x)
{
    return pfs_branch_delete(x->volume, "dev");
}

static void restart(struct hist *x, enum simdisk_cut cut)
{
    simdisk_power_off(x->io);
    hist_abandon(x);
    simdisk_power_on(x->io, cut);
    hist_open(x);
}

static void write_durably(struct hist *x, uint64_t value)
{
    struct pfs_store *store;

    hist_write(x, DEV, 3, value);
    assert_int_equal(pfs_volume_branch(x->volume, DEV, &store), 0);
    assert_int_equal(pfs_store_sync(store, PFS_LSN_MAX), 0);
    pfs_volume_put(x->volume, store);
}

/* Returns whether the change got as far as the nth call to the disk. */
static bool end_at(int (*change)(struct hist *), unsigned nth, uint64_t seed, enum simdisk_cut cut)
{
    struct hist x = {.io = simdisk_create(seed, SIMDISK_HONEST)};
    bool ended, there;
    int err;

    assert_int_equal(hist_format(x.io), 0);
    hist_open(&x);
    assert_int_equal(hist_create(&x, "dev", "main"), 0);
    if (change == delete_dev)
        write_durably(&x, 1);
    simdisk_cut_at(x.io, nth);
    err = change(&x);
    ended = simdisk_is_off(x.io);
    restart(&x, cut);
    there = hist_id(&x, "dev") == DEV;
    if (change == open_dev || !err)
        assert_int_equal(there, change == open_dev);
    if (there)
        write_durably(&x, 2);

    restart(&x, SIMDISK_POWER);
    assert_int_equal(hist_id(&x, "dev") == DEV, there);
    if (there)
        hist_check(&x, DEV, 3, 2);
    hist_close(&x);
    x.io->ops->destroy(x.io);
    return ended;
}

static void end_anywhere(int (*change)(struct hist *))
{
    bool ended = true;

    for (unsigned nth = 1; ended; nth++)
        for (uint64_t seed = 1; seed <= SEEDS; seed++)
            ended = end_at(change, nth, seed, seed == 1 ? SIMDISK_POWER : SIMDISK_KILL);
}

/* If the catalog forgot that the branch was opened, its directory would be made anew. */
static void test_catalog_crash__in_the_first_opening(void **state)
{
    (void)state;
    end_anywhere(open_dev);
}

/* If the branch came back, its directory would be missing. */
static void test_catalog_crash__in_a_deletion(void **state)
{
    (void)state;
    end_anywhere(delete_dev);
}

static unsigned count_branches(struct pfs_io *io)
{
    struct pfs_catalog catalog;
    unsigned n;

    assert_int_equal(pfs_catalog_read(io, &catalog), 0);
    n = catalog.n_branches;
    pfs_catalog_release(&catalog);
    return n;
}

/* A process is killed in a change. The next one can't write the first line again, only sync it. */
static void test_catalog_crash__what_a_full_disk_shows_stays(void **state)
{
    bool ended = true;

    (void)state;
    for (unsigned round = 0; ended; round++) {
        struct hist x = {.io = simdisk_create(round, SIMDISK_HONEST)};
        unsigned shown;

        assert_int_equal(hist_format(x.io), 0);
        hist_open(&x);
        assert_int_equal(hist_create(&x, "first", "main"), 0);
        simdisk_cut_at(x.io, 1 + round / (4 * SEEDS));
        ended = hist_create(&x, "second", "main") != 0;
        simdisk_power_off(x.io);
        hist_abandon(&x);
        simdisk_power_on(x.io, SIMDISK_KILL);
        simdisk_fail(x.io, SIMDISK_SPACE, 1);
        assert_int_equal(pfs_catalog_sync(x.io), 0);
        assert_int_equal(x.io->ops->sync_dir(x.io, "."), 0);
        shown = count_branches(x.io);
        simdisk_power_on(x.io, SIMDISK_POWER);
        assert_int_equal(count_branches(x.io), shown);
        x.io->ops->destroy(x.io);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_catalog_crash__in_the_first_opening),
        cmocka_unit_test(test_catalog_crash__in_a_deletion),
        cmocka_unit_test(test_catalog_crash__what_a_full_disk_shows_stays),
    };

    setenv(PFS_CATALOG_SMALL_VARIABLE, "0", 1);
    pfs_log_set_level((enum pfs_log_level) - 1);
    return cmocka_run_group_tests(tests, NULL, NULL);
}
