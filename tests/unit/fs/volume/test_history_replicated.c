/* A history on a quorum: the catalog goes through branch 0, and a machine without anything has all
 * of it back. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include <cmocka.h>

#include "base/log.h"
#include "fs/volume/branch/branch_names.h"
#include "fs/volume/catalog/catalog_file.h"
#include "tests/lib/history_fixture.h"
#include "tests/lib/memquorum.h"

static const struct pfs_members members = {
    .n = 3,
    .at = {{{1, 11}, "a:1"}, {{2, 22}, "b:1"}, {{3, 33}, "c:1"}},
};

struct fixture {
    struct hist x;
    struct memquorum *q;
    struct memquorum_machine *machine;
};

static void new_machine(struct fixture *f)
{
    f->machine = memquorum_machine(f->q);
    f->x.replication = memquorum_replication(f->machine);
}

/* A local volume on a disk, and a quorum that has nothing yet. */
static int setup(void **state)
{
    struct fixture *f = calloc(1, sizeof(*f));

    f->q = memquorum_create();
    f->x.io = memio_create();
    if (hist_format(f->x.io))
        return -1;
    *state = f;
    return 0;
}

static int teardown(void **state)
{
    struct fixture *f = *state;

    if (f->machine)
        memquorum_machine_close(f->machine);
    memquorum_destroy(f->q);
    f->x.io->ops->destroy(f->x.io);
    free(f);
    return 0;
}

/* Open it as a replicated volume. */
static void replicate(struct fixture *f)
{
    new_machine(f);
    f->x.safekeepers = &members;
    hist_open(&f->x);
}

/* The machine dies. */
static void die(struct fixture *f)
{
    hist_abandon(&f->x);
    memquorum_machine_close(f->machine);
    f->machine = NULL;
}

/* Another one, whose disk is empty. */
static void empty_disk_of(struct fixture *f)
{
    static const uint8_t uuid[16] = {1, 2, 3, 4};

    f->x.io = memio_create();
    new_machine(f);
    if (pfs_volume_dir_fetch_io(f->x.io, uuid, f->x.replication, 64 << 10))
        fail_msg("fetch: %s", pfs_err_message());
}

static void empty_disk(struct fixture *f)
{
    f->x.io->ops->destroy(f->x.io);
    empty_disk_of(f);
}

static void wait_durable(struct fixture *f, uint32_t branch)
{
    struct pfs_store *store;

    assert_int_equal(pfs_volume_branch(f->x.volume, branch, &store), 0);
    assert_int_equal(pfs_store_sync(store, pfs_store_head(store)), 0);
    pfs_volume_put(f->x.volume, store);
}

static uint64_t generation_on_disk(struct fixture *f)
{
    struct pfs_catalog c;
    uint64_t generation;

    assert_int_equal(pfs_catalog_read(f->x.io, &c), 0);
    generation = c.generation;
    pfs_catalog_release(&c);
    return generation;
}

/* --- tests ------------------------------------------------------------------------------------ */

static void test_history_replicated__another_machine_has_everything(void **state)
{
    struct fixture *f = *state;
    const struct pfs_catalog *c;
    uint32_t dev;

    hist_open(&f->x);
    hist_write(&f->x, 1, 3, 7); /* while it is local */
    assert_int_equal(hist_create(&f->x, "old", "main"), 0);
    hist_close(&f->x);

    replicate(f);
    hist_check(&f->x, 1, 3, 7);
    hist_write(&f->x, 1, 5, 8);
    assert_int_equal(hist_create(&f->x, "dev", "main"), 0);
    assert_int_equal(hist_snapshot(&f->x, "snap", "main"), 0);
    dev = hist_id(&f->x, "dev");
    hist_write(&f->x, dev, 2, 9);
    wait_durable(f, dev);
    hist_write(&f->x, 1, 1, 99); /* nobody waits for it */
    die(f);

    empty_disk(f);
    f->x.safekeepers = NULL;
    hist_open(&f->x);
    c = pfs_volume_catalog(f->x.volume);
    assert_int_equal(c->safekeepers.n, 3);
    assert_string_equal(c->safekeepers.at[1].address, "b:1");
    assert_int_equal(c->safekeepers.at[2].node.incarnation, 33);
    pfs_volume_catalog_put(f->x.volume, c);
    hist_check(&f->x, 1, 5, 8);
    hist_check(&f->x, dev, 2, 9);
    hist_check(&f->x, hist_id(&f->x, "old"), 3, 7);
    hist_write(&f->x, dev, 2, 10);
    hist_reopen(&f->x);
    hist_check(&f->x, dev, 2, 10);
    hist_close(&f->x);
}

/* The changes of a large catalog fill several segments of branch 0, which are all needed. */
static void test_history_replicated__a_large_catalog(void **state)
{
    struct fixture *f = *state;
    uint64_t written;
    char name[16];

    replicate(f);
    for (unsigned i = 0; i < PFS_CATALOG_SMALL + 100; i++) {
        if (i == PFS_CATALOG_SMALL)
            unsetenv(PFS_CATALOG_SMALL_VARIABLE);
        else if (i == 0) /* only to get there quickly */
            setenv(PFS_CATALOG_SMALL_VARIABLE, "0", 1);
        snprintf(name, sizeof(name), "b%u", i);
        assert_int_equal(hist_create(&f->x, name, "main"), 0);
    }
    for (unsigned round = 0; round < 2; round++) {
        hist_reopen(&f->x); /* which writes the whole catalog */
        written = memio_written(f->x.io);
        for (unsigned i = 0; i < 80; i++) {
            snprintf(name, sizeof(name), "c%u-%u", round, i);
            assert_int_equal(hist_create(&f->x, name, "main"), 0);
        }
        assert_in_range(memio_written(f->x.io) - written, 1, 80 * 8192);
        die(f);
        empty_disk(f);
        hist_open(&f->x);
        assert_int_equal(hist_id(&f->x, name), PFS_CATALOG_SMALL + 101 + 80 * (round + 1));
    }
    hist_close(&f->x);
}

/* What is deleted is said to be no more: at once, and again by who opens the volume next, of whom
 * the quorum may not have heard. */
static void test_history_replicated__says_what_is_left(void **state)
{
    struct fixture *f = *state;
    uint32_t one, two, kept;

    replicate(f);
    assert_int_equal(hist_create(&f->x, "one", "main"), 0);
    assert_int_equal(hist_create(&f->x, "two", "main"), 0);
    assert_int_equal(hist_create(&f->x, "kept", "main"), 0);
    one = hist_id(&f->x, "one");
    two = hist_id(&f->x, "two");
    kept = hist_id(&f->x, "kept");
    hist_write(&f->x, one, 1, 1);
    hist_write(&f->x, two, 1, 2);
    hist_write(&f->x, kept, 1, 3);
    assert_int_equal(pfs_branch_delete(f->x.volume, "one"), 0);
    assert_true(memquorum_dropped(f->q, one));
    assert_false(memquorum_dropped(f->q, two));
    memquorum_deaf(f->q, true);
    assert_int_equal(pfs_branch_delete(f->x.volume, "two"), 0);
    assert_false(memquorum_dropped(f->q, two));
    memquorum_deaf(f->q, false);
    hist_reopen(&f->x);
    assert_true(memquorum_dropped(f->q, two));
    assert_false(memquorum_dropped(f->q, kept));
    assert_false(memquorum_dropped(f->q, 1));
    hist_check(&f->x, kept, 1, 3);
    hist_close(&f->x);
}

static void test_history_replicated__is_never_written_alone(void **state)
{
    struct fixture *f = *state;

    replicate(f);
    hist_write(&f->x, 1, 3, 7);
    hist_close(&f->x);
    f->x.replication = NULL;
    assert_int_equal(hist_try_open(&f->x), PFS_EROFS);
    hist_said("mount it first");
    f->x.readonly = true; /* but read */
    hist_open(&f->x);
    hist_check(&f->x, 1, 3, 7);
    hist_close(&f->x);
}

/* The file says what is no longer true: another machine has gone on. */
static void test_history_replicated__branch_0_wins(void **state)
{
    struct fixture *f = *state, g = {.q = f->q};

    replicate(f);
    hist_write(&f->x, 1, 3, 7);
    wait_durable(f, 1);
    die(f);

    g.x.io = memio_create();
    empty_disk(&g);
    hist_open(&g.x);
    assert_int_equal(hist_create(&g.x, "elsewhere", "main"), 0);
    hist_write(&g.x, hist_id(&g.x, "elsewhere"), 2, 5);
    hist_close(&g.x);
    memquorum_machine_close(g.machine);
    g.x.io->ops->destroy(g.x.io);

    new_machine(f);
    hist_open(&f->x);
    assert_int_not_equal(hist_id(&f->x, "elsewhere"), 0);
    hist_check(&f->x, hist_id(&f->x, "elsewhere"), 2, 5);
    hist_check(&f->x, 1, 3, 7);
    hist_close(&f->x);
}

/* Another machine uses a child while its parent is being written here. */
static void test_history_replicated__children_disturb_no_parent(void **state)
{
    struct fixture *f = *state, g = {.q = f->q};
    struct pfs_store *parent;
    uint32_t dev;

    replicate(f);
    hist_write(&f->x, 1, 5, 1);
    assert_int_equal(hist_create(&f->x, "dev", "main"), 0);
    dev = hist_id(&f->x, "dev");
    assert_int_equal(pfs_volume_branch(f->x.volume, 1, &parent), 0);

    empty_disk_of(&g);
    hist_open(&g.x);
    for (unsigned i = 2; i < 10; i++) {
        hist_write(&f->x, 1, 5, i);
        assert_int_equal(pfs_store_sync(parent, pfs_store_head(parent)), 0);
        hist_write(&g.x, dev, 3, 100 + i);
        hist_check(&g.x, dev, 3, 100 + i);
        wait_durable(&g, dev);
    }
    hist_write(&g.x, dev, 3, 1);
    hist_check(&g.x, dev, 5, 1); /* the other two are those of the fork */

    hist_check(&g.x, 1, 5, 9); /* who wants the parent itself becomes its writer */
    hist_write(&f->x, 1, 5, 10);
    assert_int_equal(pfs_store_sync(parent, pfs_store_head(parent)), PFS_EFENCED);
    hist_close(&g.x);
    memquorum_machine_close(g.machine);
    g.x.io->ops->destroy(g.x.io);
    pfs_volume_put(f->x.volume, parent);
    die(f);
}

static void test_history_replicated__a_fenced_one_changes_nothing(void **state)
{
    struct fixture *f = *state, g = {.q = f->q};
    uint64_t before;

    replicate(f);
    hist_write(&f->x, 1, 3, 7);
    wait_durable(f, 1);
    before = generation_on_disk(f);
    assert_int_equal(pfs_volume_confirm_owner(f->x.volume), 0);
    g.x.io = memio_create();
    empty_disk(&g);
    hist_open(&g.x);
    hist_check(&g.x, 1, 3, 7);
    assert_int_equal(pfs_volume_confirm_owner(f->x.volume), PFS_EAGAIN);
    assert_int_equal(hist_create(&f->x, "too-late", "main"), PFS_EFENCED);
    assert_non_null(strstr(pfs_err_message(), "unknown whether"));
    assert_int_equal(pfs_volume_confirm_owner(f->x.volume), PFS_EAGAIN);
    assert_int_equal(pfs_volume_confirm_owner(g.x.volume), 0);
    assert_int_equal(generation_on_disk(f), before);
    assert_int_equal(hist_create(&f->x, "still", "main"), PFS_EIO);
    assert_int_equal(hist_create(&g.x, "fine", "main"), 0);
    die(f);
    hist_close(&g.x);
    memquorum_machine_close(g.machine);
    g.x.io->ops->destroy(g.x.io);
}

/* A volume that was copied before it became replicated would bring back what it was. */
static void test_history_replicated__an_old_copy_is_refused(void **state)
{
    struct fixture *f = *state;

    replicate(f);
    hist_write(&f->x, 1, 3, 7);
    hist_close(&f->x);
    f->x.io->ops->destroy(f->x.io);
    f->x.io = memio_create();
    assert_int_equal(hist_format(f->x.io), 0);
    assert_int_equal(hist_try_open(&f->x), PFS_EEXIST);
    hist_said("already have this volume");
}

/* The branch's journal is nowhere but on the machine that never opened it. */
static void test_history_replicated__a_branch_that_was_never_brought(void **state)
{
    struct fixture *f = *state;
    struct pfs_store *store;

    hist_open(&f->x);
    assert_int_equal(hist_create(&f->x, "dev", "main"), 0);
    hist_write(&f->x, hist_id(&f->x, "dev"), 1, 1);
    hist_close(&f->x);
    replicate(f);
    hist_check(&f->x, 1, 1, 0);
    hist_close(&f->x);
    memquorum_machine_close(f->machine);
    empty_disk(f);
    hist_open(&f->x);
    assert_int_equal(pfs_volume_branch(f->x.volume, hist_id(&f->x, "dev"), &store), PFS_ENOENT);
    hist_said("never opened after");
    hist_check(&f->x, 1, 1, 0);
    hist_close(&f->x);
}

/* --- a failure at each step ------------------------------------------------------------------- */

/* Make it replicated, with a branch of the time before and one of after. */
static int work(struct fixture *f)
{
    struct pfs_store *store;
    int err = hist_try_open(&f->x);

    if (err)
        return err;
    err = pfs_volume_branch(f->x.volume, 1, &store);
    if (!err)
        pfs_volume_put(f->x.volume, store);
    if (!err)
        err = hist_create(&f->x, "after", "main");
    if (!err)
        err = pfs_volume_branch(f->x.volume, hist_id(&f->x, "after"), &store);
    if (!err)
        pfs_volume_put(f->x.volume, store);
    hist_abandon(&f->x);
    return err;
}

/* All that was said to be there is, here and on another machine. */
static void check_work(struct fixture *f, bool done)
{
    uint64_t at_least = generation_on_disk(f);
    const struct pfs_catalog *c;

    new_machine(f);
    hist_open(&f->x);
    c = pfs_volume_catalog(f->x.volume);
    assert_true(c->generation >= at_least);
    pfs_volume_catalog_put(f->x.volume, c);
    hist_check(&f->x, 1, 3, 7);
    hist_check(&f->x, hist_id(&f->x, "before"), 2, 5);
    if (done)
        hist_check(&f->x, hist_id(&f->x, "after"), 3, 7);
    else if (!hist_id(&f->x, "after"))
        assert_int_equal(hist_create(&f->x, "after", "main"), 0);
    hist_write(&f->x, hist_id(&f->x, "after"), 4, 6);
    hist_close(&f->x);
    memquorum_machine_close(f->machine);
    empty_disk(f);
    hist_open(&f->x);
    hist_check(&f->x, 1, 3, 7);
    hist_check(&f->x, hist_id(&f->x, "before"), 2, 5);
    hist_check(&f->x, hist_id(&f->x, "after"), 4, 6);
    hist_close(&f->x);
    memquorum_machine_close(f->machine);
    f->machine = NULL;
}

static void begin_local(struct fixture *f)
{
    hist_open(&f->x);
    hist_write(&f->x, 1, 3, 7);
    assert_int_equal(hist_create(&f->x, "before", "main"), 0);
    hist_write(&f->x, hist_id(&f->x, "before"), 2, 5);
    hist_close(&f->x);
}

/* The disk, or the quorum (which then may have committed it or not), fails at the nth step. */
enum breakage { DISK, QUORUM, QUORUM_COMMITTED };

static bool run_to(enum breakage what, unsigned nth)
{
    void *state = NULL;
    struct fixture *f;
    bool failed;
    int err;

    assert_int_equal(setup(&state), 0);
    f = state;
    begin_local(f);
    new_machine(f);
    f->x.safekeepers = &members;
    if (what == DISK)
        memio_fail_at(f->x.io, nth, PFS_EIO, true);
    else
        memquorum_fail_at(f->q, nth, PFS_ECANCELED, what == QUORUM_COMMITTED);
    err = work(f);
    memquorum_machine_close(f->machine);
    failed = what == DISK ? memio_failed(f->x.io) : memquorum_failed(f->q);
    memio_fail_at(f->x.io, 0, 0, false);
    memquorum_fail_at(f->q, 0, 0, false);
    check_work(f, err == 0);
    teardown(&state);
    return failed;
}

static void test_history_replicated__fails_at_each_step(void **state)
{
    (void)state;
    for (int what = DISK; what <= QUORUM_COMMITTED; what++) {
        unsigned n = 1;

        while (run_to(what, n))
            n++;
        assert_true(n > 5);
    }
}

/* Whether the horizon stays for readers that an earlier process may have had. */
static bool awaits_readers(struct fixture *f, uint64_t value)
{
    pfs_lsn before, after;

    pfs_volume_serves(f->x.volume, UINT64_MAX / 2, NULL, NULL);
    assert_int_equal(pfs_volume_set_retention(f->x.volume, 0, 0), 0);
    assert_int_equal(pfs_volume_horizon(f->x.volume, 1, &before), 0);
    hist_write(&f->x, 1, 5, value);
    assert_int_equal(pfs_volume_gc(f->x.volume, false, NULL, NULL), 0);
    assert_int_equal(pfs_volume_horizon(f->x.volume, 1, &after), 0);
    return after == before;
}

static void test_history_replicated__only_the_first_process_awaits_no_readers(void **state)
{
    struct fixture *f = *state;

    replicate(f);
    assert_false(awaits_readers(f, 1));
    die(f);
    replicate(f);
    assert_true(awaits_readers(f, 2));
    die(f);
}

int main(void)
{
#define TEST(name) cmocka_unit_test_setup_teardown(name, setup, teardown)
    const struct CMUnitTest tests[] = {
        TEST(test_history_replicated__another_machine_has_everything),
        TEST(test_history_replicated__a_large_catalog),
        TEST(test_history_replicated__says_what_is_left),
        TEST(test_history_replicated__is_never_written_alone),
        TEST(test_history_replicated__branch_0_wins),
        TEST(test_history_replicated__children_disturb_no_parent),
        TEST(test_history_replicated__a_fenced_one_changes_nothing),
        TEST(test_history_replicated__an_old_copy_is_refused),
        TEST(test_history_replicated__a_branch_that_was_never_brought),
        TEST(test_history_replicated__only_the_first_process_awaits_no_readers),
        cmocka_unit_test(test_history_replicated__fails_at_each_step),
    };

    pfs_log_set_level(PFS_LOG_ERROR);
    return cmocka_run_group_tests(tests, NULL, NULL);
}
