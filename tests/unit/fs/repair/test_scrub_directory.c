/* The verification of a volume in a directory, while it is open, changes, and is restarted. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <string.h>

#include <cmocka.h>

#include "base/cancel.h"
#include "base/clock.h"
#include "base/path.h"
#include "fs/repair/scrub.h"
#include "fs/store/manifest.h"
#include "tests/lib/history_fixture.h"
#include "wal/segment.h"

#define DAY_NS (86400 * PFS_NS_PER_S)

static struct {
    struct hist *x;
    struct pfs_scrub scrub;
    unsigned checks;   /* for cancellation in the current look: about one for each read */
    unsigned act_at;   /* the check at which... */
    bool (*act)(void); /* ...this is called; it returns whether to cancel */
    bool canceled;
} f;

static bool on_check(void *ctx)
{
    (void)ctx;
    if (++f.checks == f.act_at)
        f.canceled = f.act();
    return f.canceled;
}

static int run_scrub(void)
{
    int err;

    f.checks = 0;
    f.canceled = false;
    pfs_cancel_if(on_check, NULL);
    err = pfs_scrub_directory(&f.scrub, f.x->volume_dir);
    pfs_cancel_if(NULL, NULL);
    return err;
}

static bool is_damaged(void)
{
    return pfs_problem_exists(f.scrub.problems, PFS_PROBLEM_DAMAGE, NULL);
}

static bool finds_damage(void)
{
    assert_int_equal(run_scrub(), 0);
    return is_damaged();
}

static void restart(uint64_t every_ns)
{
    pfs_problems_clear_all(f.scrub.problems, 0);
    f.scrub = (struct pfs_scrub){
        .problems = f.scrub.problems, .every_ns = every_ns, .segment_bytes = HIST_SEGMENT};
}

static void add_layer(enum pfs_compact_mode mode)
{
    struct pfs_store *store;

    hist_write(f.x, 1, 100, 7);
    assert_int_equal(pfs_volume_branch(f.x->volume, 1, &store), 0);
    assert_int_equal(mode == PFS_COMPACT_FULL ? pfs_store_compact(store, mode, NULL, NULL)
                                              : pfs_store_flush(store),
                     0);
    pfs_volume_put(f.x->volume, store);
}

/* Main has three layers. Branch 2 is closed, and has only journal. */
static int setup(void **state)
{
    if (hist_setup(state))
        return -1;
    memset(&f, 0, sizeof(f));
    f.x = *state;
    for (unsigned i = 0; i < 3; i++)
        add_layer(PFS_COMPACT_NORMAL);
    assert_int_equal(pfs_branch_create(f.x->volume, "side",
                                       &(struct pfs_point){1, .lsn = PFS_LSN_MAX},
                                       &(struct pfs_branch_options){0}),
                     0);
    hist_write(f.x, 2, 10, 8);
    hist_reopen(f.x);
    assert_int_equal(pfs_problems_create(&f.scrub.problems), 0);
    restart(0);
    return 0;
}

static int teardown(void **state)
{
    pfs_problems_destroy(f.scrub.problems);
    return hist_teardown(state);
}

static void flip(const char *name)
{
    size_t len;
    unsigned char *bytes = memio_bytes(f.x->io, name, &len);

    assert_non_null(bytes);
    bytes[strstr(name, "journal") ? PFS_SEGMENT_HEADER + 50 : len / 2] ^= 1;
}

static struct pfs_path layer(uint64_t number)
{
    char name[256];

    pfs_manifest_layer_name(name, "branches/1", number);
    return pfs_path("%s", name);
}

static struct pfs_path side_journal(void)
{
    char name[PFS_SEGMENT_NAME];
    struct pfs_manifest m;

    assert_int_equal(pfs_manifest_read(f.x->io, "branches/2", &m), 0);
    pfs_segment_name(name, "branches/2/journal", m.start);
    pfs_manifest_release(&m);
    return pfs_path("%s", name);
}

static void test_scrub_directory__finds_damage_in_each_kind_of_file(void **state)
{
    const struct pfs_path oldest = layer(1), newest = layer(3), journal = side_journal();
    const char *const names[] = {
        "volume", "refs",   "branches/1/manifest", "branches/2/manifest", oldest.s,
        newest.s, journal.s};
    struct pfs_io *io = f.x->io;

    (void)state;
    assert_false(finds_damage());
    for (size_t i = 0; i < sizeof(names) / sizeof(*names); i++) {
        flip(names[i]);
        assert_true(finds_damage());
        flip(names[i]);
        assert_false(finds_damage());
        assert_int_equal(io->ops->rename(io, names[i], "aside"), 0);
        assert_true(finds_damage());
        assert_int_equal(io->ops->rename(io, "aside", names[i]), 0);
        assert_false(finds_damage());
    }
}

static void test_scrub_directory__reads_nothing_between_passes(void **state)
{
    (void)state;
    assert_false(finds_damage());
    restart(DAY_NS);
    flip(layer(1).s);
    assert_false(finds_damage());
    assert_int_equal(f.checks, 0);
    assert_in_range(f.scrub.verified_ns, pfs_wall_ns() - DAY_NS, pfs_wall_ns());
    flip(layer(1).s);
}

static void test_scrub_directory__watches_only_the_first_fault(void **state)
{
    unsigned whole;

    (void)state;
    flip(layer(3).s);
    flip(layer(2).s);
    assert_true(finds_damage());
    whole = f.checks;
    restart(DAY_NS);
    assert_true(finds_damage());
    assert_in_range(f.checks, 1, whole / 2);
    flip(layer(3).s);
    assert_true(finds_damage());
    flip(layer(2).s);
    assert_false(finds_damage());
}

static bool cancel(void)
{
    return true;
}

/* No run is long enough for a whole pass, and each adds a layer. */
static void test_scrub_directory__ends_despite_restarts(void **state)
{
    unsigned runs = 0;

    (void)state;
    assert_false(finds_damage());
    f.act_at = f.checks * 2 / 3;
    f.act = cancel;
    while (run_scrub() == PFS_ECANCELED) {
        assert_false(is_damaged());
        assert_in_range(++runs, 1, 4);
        add_layer(PFS_COMPACT_NORMAL);
        restart(DAY_NS);
    }
    assert_true(runs > 0 && f.checks > 0);
}

static void test_scrub_directory__is_slow_but_ends_when_told(void **state)
{
    (void)state;
    f.scrub.bytes_per_s = 1;
    pfs_cancel_at(pfs_mono_ns() + PFS_NS_PER_S / 20);
    assert_int_equal(run_scrub(), PFS_ECANCELED);
    pfs_cancel_at(0);
    assert_false(is_damaged());
}

static bool replace_everything(void)
{
    pfs_cancel_if(NULL, NULL);
    assert_int_equal(pfs_branch_delete(f.x->volume, "side"), 0);
    add_layer(PFS_COMPACT_FULL);
    assert_false(memio_has(f.x->io, layer(1).s));
    return false;
}

static void test_scrub_directory__what_goes_meanwhile_is_no_damage(void **state)
{
    unsigned reads;

    assert_false(finds_damage());
    reads = f.checks;
    for (unsigned at = 1; at <= reads; at++) {
        assert_int_equal(teardown(state), 0);
        assert_int_equal(setup(state), 0);
        f.act_at = at;
        f.act = replace_everything;
        assert_false(finds_damage());
    }
}

#define TEST(name) cmocka_unit_test_setup_teardown(test_scrub_directory__##name, setup, teardown)

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(finds_damage_in_each_kind_of_file), TEST(reads_nothing_between_passes),
        TEST(watches_only_the_first_fault),      TEST(ends_despite_restarts),
        TEST(is_slow_but_ends_when_told),        TEST(what_goes_meanwhile_is_no_damage),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
