/* Changes of branches in which some call to the disk fails, for good: what is found when the volume
 * is opened again is the state before or the state after, whole, and it can be gone on with. And
 * what is done by several threads at once. */
#include <pthread.h>
#include <sched.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stdatomic.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include <cmocka.h>

#include "base/bytes.h"
#include "base/clock.h"
#include "base/failpoint.h"
#include "base/log.h"
#include "fs/volume/branch/branch_impl.h"
#include "fs/volume/catalog/catalog_file.h"
#include "tests/lib/history_fixture.h"

static void build(struct hist *x)
{
    hist_write(x, 1, 3, 1);
    assert_int_equal(hist_create(x, "dev", "main"), 0);
    hist_write(x, 2, 3, 2);
    assert_int_equal(hist_create(x, "leaf", "dev"), 0);
    hist_write(x, 3, 3, 3);
    hist_write(x, 1, 3, 4);
    assert_int_equal(hist_snapshot(x, "s", "main"), 0);
}

static int do_create(struct hist *x)
{
    return hist_create(x, "new", "main");
}

static int do_delete(struct hist *x)
{
    return pfs_branch_delete(x->volume, "leaf");
}

static int do_rename(struct hist *x)
{
    return pfs_branch_rename(x->volume, "leaf", "new");
}

static int do_reset(struct hist *x)
{
    return hist_reset(x, "leaf", "main", "new");
}

static int do_reset_discard(struct hist *x)
{
    return hist_reset(x, "leaf", "main", NULL);
}

static int do_promote(struct hist *x)
{
    return pfs_branch_promote(x->volume, "leaf", "new", NULL);
}

static int do_snapshot(struct hist *x)
{
    return hist_snapshot(x, "new", "main");
}

static int do_drop_snapshot(struct hist *x)
{
    return pfs_snapshot_delete(x->volume, "s");
}

/* Everything in the catalog, but when it was made. */
static char *state_of(struct hist *x)
{
    const struct pfs_catalog *c = pfs_volume_catalog(x->volume);
    char *text = calloc(1, 8192), *at = text;

    for (unsigned i = 0; i < c->n_branches; i++)
        at += sprintf(at, "%u %s %u %d; ", c->branches[i].id, c->branches[i].name,
                      c->branches[i].parent, c->branches[i].succeeds);
    for (unsigned i = 0; i < c->n_snapshots; i++)
        at += sprintf(at, "%s of %u; ", c->snapshots[i].name, c->snapshots[i].branch);
    pfs_volume_catalog_put(x->volume, c);
    return text;
}

/* All that has a name can be read and written; what isn't in the catalog has no directory. */
static void check_usable(struct hist *x)
{
    uint64_t value;

    for (uint32_t id = 1; id < 8; id++) {
        const struct pfs_catalog *c = pfs_volume_catalog(x->volume);
        const struct pfs_branch_ref *ref = pfs_catalog_branch(c, id);

        value = !ref                         ? 0
                : id == 1                    ? 4
                : ref->parent == 1 && id > 3 ? 4
                : id == 2                    ? 2
                : id == 3                    ? 3
                                             : 4;
        pfs_volume_catalog_put(x->volume, c);
        if (value)
            hist_check(x, id, 3, value);
        else
            assert_false(hist_has_dir(x, id));
    }
    assert_int_equal(hist_create(x, "afterwards", "main"), 0);
    hist_write(x, hist_id(x, "afterwards"), 3, 9);
    hist_check(x, hist_id(x, "afterwards"), 3, 9);
    assert_int_equal(pfs_branch_delete(x->volume, "afterwards"), 0);
}

static void fails_anywhere(int (*change)(struct hist *), bool lasting, unsigned least)
{
    unsigned nth = 0, failures = 0;
    bool failed;

    do {
        struct hist *x;
        char *before, *after, *found;
        int err;

        assert_int_equal(hist_setup((void **)&x), 0);
        build(x);
        before = state_of(x);
        assert_int_equal(change(x), 0);
        after = state_of(x);
        hist_teardown((void **)&x);

        assert_int_equal(hist_setup((void **)&x), 0);
        build(x);
        memio_fail_at(x->io, ++nth, PFS_EIO, lasting);
        err = change(x);
        failed = memio_failed(x->io);
        memio_fail_at(x->io, 0, 0, false);
        failures += failed;
        found = state_of(x);
        assert_string_equal(found, err ? before : after);
        free(found);
        hist_abandon(x);
        hist_open(x);
        found = state_of(x);
        if (!err || strcmp(found, before) != 0)
            assert_string_equal(found, after);
        free(found);
        check_usable(x);
        hist_teardown((void **)&x);
        free(before);
        free(after);
    } while (failed);
    assert_in_range(failures, least, 100);
}

static void fails_once_or_for_good(int (*change)(struct hist *), unsigned least)
{
    for (unsigned large = 0; large < 2; large++) { /* the catalog is replaced, or appended to */
        setenv(PFS_CATALOG_SMALL_VARIABLE, large ? "0" : "", 1);
        fails_anywhere(change, true, least);
        fails_anywhere(change, false, least);
    }
    unsetenv(PFS_CATALOG_SMALL_VARIABLE);
}

static void test_branch_faults__create_fails(void **state)
{
    (void)state;
    fails_once_or_for_good(do_create, 6);
}

static void test_branch_faults__delete_fails(void **state)
{
    (void)state;
    fails_once_or_for_good(do_delete, 10);
}

static void test_branch_faults__rename_fails(void **state)
{
    (void)state;
    fails_once_or_for_good(do_rename, 5);
}

static void test_branch_faults__reset_fails(void **state)
{
    (void)state;
    fails_once_or_for_good(do_reset, 5);
    fails_once_or_for_good(do_reset_discard, 10);
}

static void test_branch_faults__promote_fails(void **state)
{
    (void)state;
    fails_once_or_for_good(do_promote, 5);
}

static void test_branch_faults__snapshots_fail(void **state)
{
    (void)state;
    fails_once_or_for_good(do_snapshot, 5);
    fails_once_or_for_good(do_drop_snapshot, 5);
}

/* Deleted branches and replaced states come back when the change could not be made durable: what is
 * written to them then is found again. */
static void test_branch_faults__a_change_that_is_taken_back(void **state)
{
    struct hist *x = *state;
    struct pfs_point p;

    assert_int_equal(hist_create(x, "trial", "main"), 0);
    assert_int_equal(pfs_point_resolve(x->volume, "main", &p), 0);
    for (unsigned i = 1; i < 5; i++) {
        pfs_failpoint_set("refs-renamed", 1, PFS_EIO);
        assert_int_equal(i % 2 ? pfs_branch_delete(x->volume, "trial")
                               : pfs_branch_reset(x->volume, "trial", &p, NULL, 0, NULL),
                         PFS_EIO);
        assert_true(pfs_failpoint_met());
        pfs_failpoint_set(NULL, 0, 0);
        hist_write(x, hist_id(x, "trial"), 3, i);
        hist_reopen(x);
        hist_check(x, hist_id(x, "trial"), 3, i);
    }
}

static int create_a(struct hist *x)
{
    return hist_create(x, "a", "main");
}

static int delete_a(struct hist *x)
{
    return pfs_branch_delete(x->volume, "a");
}

/* The disk fails for good in the middle of a change, when its catalog is there, but nobody knows.
 * That one has branch 'a' if the one in memory has it not, and the other way round. */
static void leave_in_doubt(struct hist *x, int (*change)(struct hist *))
{
    const unsigned char *refs;
    bool there, known;
    size_t len;

    for (unsigned nth = 1;; nth++) {
        memio_fail_at(x->io, nth, PFS_EIO, true);
        assert_int_equal(change(x), PFS_EIO);
        memio_fail_at(x->io, 0, 0, false);
        refs = memio_bytes(x->io, "refs", &len);
        there = memmem(refs, len, "\"a\"", 3) != NULL;
        known = hist_id(x, "a") != 0;
        if (there != known)
            return;
        hist_abandon(x);
        hist_open(x);
    }
}

/* When nobody knows which catalog is on disk nothing more is changed, and said why. */
static void test_branch_faults__a_catalog_in_doubt(void **state)
{
    struct hist *x = *state;

    leave_in_doubt(x, create_a);
    assert_int_equal(hist_create(x, "b", "main"), PFS_EIO);
    hist_said("unmount the volume and mount it again");
    assert_int_equal(hist_id(x, "a"), 0);
    hist_check(x, 1, 3, 0); /* all else goes on */
    hist_reopen(x);
    assert_true(hist_id(x, "a") > 0);
    assert_int_equal(pfs_branch_delete(x->volume, "a"), 0);
}

/* Nobody writes to a branch that the next mount may not find. */
static void test_branch_faults__a_deletion_in_doubt(void **state)
{
    struct hist *x = *state;
    struct pfs_store *store;

    assert_int_equal(create_a(x), 0);
    leave_in_doubt(x, delete_a);
    assert_int_equal(pfs_volume_branch(x->volume, hist_id(x, "a"), &store), PFS_EIO);
    hist_said("unmount the volume and mount it again");
    hist_check(x, 1, 3, 0);
    hist_reopen(x);
    assert_int_equal(hist_id(x, "a"), 0);
}

/* The catalog on disk may name a state that the one in memory doesn't: it stays readable. */
static void test_branch_faults__nothing_is_collected_in_doubt(void **state)
{
    struct hist *x = *state;
    pfs_lsn lsn;

    assert_int_equal(pfs_volume_set_retention(x->volume, 0, 0), 0);
    hist_write(x, 1, 3, 1);
    lsn = hist_head(x, 1);
    leave_in_doubt(x, create_a);
    hist_write(x, 1, 3, 2);
    assert_int_equal(pfs_volume_gc(x->volume, false, NULL, NULL), PFS_EIO);
    hist_said("unmount the volume and mount it again");
    pfs_volume_move_horizons(x->volume);
    hist_check_at(x, 1, lsn, 3, 1);
    hist_reopen(x);
    hist_check(x, hist_id(x, "a"), 3, 1);
    assert_int_equal(pfs_volume_gc(x->volume, false, NULL, NULL), 0);
    hist_check(x, hist_id(x, "a"), 3, 1);
    hist_check(x, 1, 3, 2);
}

/* Somebody has given it more time since it was seen to have expired. */
static void test_branch_faults__more_time_at_the_last_moment(void **state)
{
    struct hist *x = *state;
    struct pfs_branch_options options = {0};
    const struct pfs_branch_ref in = {0};
    struct pfs_point p;
    int err;

    assert_int_equal(pfs_point_resolve(x->volume, "main", &p), 0);
    do { /* a time that has already passed is refused */
        options.expires_ns = pfs_wall_ns() + 50000000;
        err = pfs_branch_create(x->volume, "trial", &p, &options);
    } while (err == PFS_EINVAL && pfs_wall_ns() >= options.expires_ns);
    assert_int_equal(err, 0);
    while (pfs_wall_ns() <= options.expires_ns)
        sched_yield();
    assert_int_equal(pfs_branch_set(x->volume, "trial", PFS_BRANCH_SET_EXPIRES, &in), 0);
    assert_int_equal(pfs_branch_expire(x->volume, "trial"), PFS_EBUSY);
    assert_int_equal(hist_id(x, "trial"), 2);
}

/* Steps with names, each of which may be where the process ends. */
static void test_branch_faults__first_open_ends_at_each_step(void **state)
{
    static const char *const steps[] = {"branch-mkdir", "branch-created",   "refs-written",
                                        "refs-renamed", "manifest-written", "manifest-renamed"};
    struct hist *x = *state;
    struct pfs_store *store;
    char name[32];

    hist_write(x, 1, 3, 7);
    for (unsigned i = 0; i < sizeof(steps) / sizeof(steps[0]); i++) {
        uint32_t id;

        snprintf(name, sizeof(name), "b%u", i);
        assert_int_equal(hist_create(x, name, "main"), 0);
        id = hist_id(x, name);
        pfs_failpoint_set(steps[i], 1, PFS_EIO);
        assert_int_equal(pfs_volume_branch(x->volume, id, &store), PFS_EIO);
        assert_true(pfs_failpoint_met());
        pfs_failpoint_set(NULL, 0, 0);
        if (i == 3) { /* the catalog is in doubt */
            hist_abandon(x);
            hist_open(x);
        }
        hist_check(x, id, 3, 7);
        hist_write(x, id, 3, 8);
        hist_abandon(x);
        hist_open(x);
        hist_check(x, id, 3, 8);
    }
}

/* A directory that the catalog says was made, and that isn't there, is damage and not a new
 * branch. */
static void test_branch_faults__a_missing_directory_is_damage(void **state)
{
    struct hist *x = *state;
    struct pfs_store *store;

    build(x);
    hist_close(x);
    assert_int_equal(pfs_io_remove_tree(x->io, "branches/3"), 0);
    assert_int_equal(x->io->ops->unlink(x->io, "branches/2/manifest"), 0);
    memio_put(x->io, "branches/77", "x", 1);
    memio_put(x->io, "branches/mine", "x", 1);
    hist_open(x);
    assert_false(memio_has(x->io, "branches/77")); /* left over from a deletion */
    assert_true(memio_has(x->io, "branches/mine"));
    assert_int_equal(pfs_volume_branch(x->volume, 3, &store), PFS_ECORRUPT);
    assert_int_equal(pfs_volume_branch(x->volume, 2, &store), PFS_ECORRUPT);
    hist_said("branches/2/manifest is missing");
    hist_said("branch dev: ");
    hist_check(x, 1, 3, 4);
}

/* A fork and a snapshot were durable in the journal before the catalog named them: if that ends
 * before them it is no torn tail, and nothing may be written there that they would show. */
static void test_branch_faults__a_journal_that_ends_before_a_fork(void **state)
{
    struct hist *x = *state;
    struct pfs_store *store;
    char name[PFS_SEGMENT_NAME];
    unsigned char *bytes;
    pfs_lsn head;
    size_t len;

    pfs_segment_name(name, "branches/1/journal", PFS_LSN_FIRST);
    for (unsigned i = 0; i < 4; i++) {
        hist_write(x, 1, 3, 1);
        head = hist_head(x, 1);
        if (i % 2)
            assert_int_equal(hist_snapshot(x, "s", "main"), 0);
        else
            assert_int_equal(hist_create(x, "dev", "main"), 0);
        hist_abandon(x);
        bytes = memio_bytes(x->io, name, &len);
        bytes[PFS_SEGMENT_HEADER + (head - PFS_LSN_FIRST) - 9] ^= 1;
        x->readonly = i >= 2;
        hist_open(x);
        assert_int_equal(pfs_volume_branch(x->volume, 1, &store), PFS_ECORRUPT);
        hist_said("was durable up to");
        if (i % 2 == 0)
            assert_int_equal(pfs_volume_at(x->volume, hist_id(x, "dev"), head, &store),
                             PFS_ECORRUPT);
        hist_close(x);
        bytes[PFS_SEGMENT_HEADER + (head - PFS_LSN_FIRST) - 9] ^= 1;
        x->readonly = false;
        hist_open(x);
        hist_check_at(x, 1, head, 3, 1);
        if (i % 2)
            assert_int_equal(pfs_snapshot_delete(x->volume, "s"), 0);
        else
            assert_int_equal(pfs_branch_delete(x->volume, "dev"), 0);
    }
}

/* --- several at once -------------------------------------------------------------------------- */

#define WRITERS  2
#define MAKERS   2
#define BRANCHES 60

struct shared {
    struct hist *x;
    struct pfs_store *main;
    atomic_bool stop;
    atomic_uint failed;
};

struct maker {
    struct shared *shared;
    unsigned number;
};

static void expect(struct shared *s, bool holds)
{
    if (!holds)
        s->failed++;
}

/* Two inodes change in one record, so that each state shows them alike. */
static void *write_pairs(void *arg)
{
    struct shared *s = arg;

    for (uint64_t count = 1; !s->stop; count++) {
        unsigned char bytes[8];
        struct pfs_entry entries[2];
        pfs_lsn lsn;

        pfs_put64(bytes, count);
        for (uint64_t i = 0; i < 2; i++)
            entries[i] = (struct pfs_entry){.key = pfs_key(PFS_KEY_INODE, 100 + i, 0),
                                            .kind = PFS_KIND_VALUE,
                                            .len = 8,
                                            .data = bytes};
        expect(s, pfs_store_commit(s->main, PFS_OP_WRITE, entries, 2, &lsn) == 0);
    }
    return NULL;
}

static uint64_t read_pair(struct shared *s, struct pfs_store *store)
{
    uint64_t values[2] = {0};
    struct pfs_buf buf;

    pfs_buf_init(&buf, 64);
    for (uint64_t i = 0; i < 2; i++) {
        struct pfs_key key = pfs_key(PFS_KEY_INODE, 100 + i, 0);

        if (pfs_store_get(store, &key, PFS_LSN_MAX, &buf, NULL) == 0)
            values[i] = pfs_get64(buf.data);
    }
    pfs_buf_release(&buf);
    expect(s, values[0] == values[1]);
    return values[0];
}

static void *make_branches(void *arg)
{
    struct maker *m = arg;
    struct shared *s = m->shared;
    char name[32], other[32];

    for (unsigned i = 0; i < BRANCHES; i++) {
        struct pfs_point from = {.branch = 1, .lsn = PFS_LSN_MAX};
        struct pfs_store *store, *view;

        snprintf(name, sizeof(name), "m%u-%u", m->number, i);
        snprintf(other, sizeof(other), "s%u-%u", m->number, i);
        expect(s, pfs_branch_create(s->x->volume, name, &from, NULL) == 0);
        from.branch = hist_id(s->x, name);
        expect(s, pfs_snapshot_create(s->x->volume, other, &from, 0) == 0);
        expect(s, pfs_volume_at(s->x->volume, from.branch, PFS_LSN_MAX, &view) == 0);
        if (i % 4 == 0) {
            expect(s, pfs_volume_branch(s->x->volume, from.branch, &store) == 0);
            expect(s, read_pair(s, store) == read_pair(s, view));
            pfs_volume_put(s->x->volume, store);
        }
        pfs_volume_put(s->x->volume, view);
        if (i % 8 == 0)
            pfs_volume_move_horizons(s->x->volume);
        if (i % 20 == 7)
            expect(s, pfs_volume_gc(s->x->volume, i % 40 == 7, NULL, NULL) == 0);
        expect(s, pfs_snapshot_delete(s->x->volume, other) == 0);
        if (i % 2)
            expect(s, pfs_branch_delete(s->x->volume, name) == 0);
    }
    return NULL;
}

static void test_branch_faults__while_the_parent_is_written(void **state)
{
    pthread_t writers[WRITERS], makers[MAKERS];
    struct maker args[MAKERS];
    struct shared s = {.x = *state};
    const struct pfs_catalog *c;

    assert_int_equal(pfs_volume_set_retention(s.x->volume, 0, 10000), 0);
    assert_int_equal(pfs_volume_branch(s.x->volume, 1, &s.main), 0);
    for (unsigned i = 0; i < WRITERS; i++)
        assert_int_equal(pthread_create(&writers[i], NULL, write_pairs, &s), 0);
    for (unsigned i = 0; i < MAKERS; i++) {
        args[i] = (struct maker){.shared = &s, .number = i};
        assert_int_equal(pthread_create(&makers[i], NULL, make_branches, &args[i]), 0);
    }
    for (unsigned i = 0; i < MAKERS; i++)
        pthread_join(makers[i], NULL);
    s.stop = true;
    for (unsigned i = 0; i < WRITERS; i++)
        pthread_join(writers[i], NULL);
    pfs_volume_put(s.x->volume, s.main);
    assert_int_equal(s.failed, 0);
    c = pfs_volume_catalog(s.x->volume);
    assert_int_equal(c->n_branches, 1 + MAKERS * BRANCHES / 2);
    assert_int_equal(c->n_snapshots, 0);
    pfs_volume_catalog_put(s.x->volume, c);
}

#define TEST(f) cmocka_unit_test_setup_teardown(f, hist_setup, hist_teardown)

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_branch_faults__create_fails),
        cmocka_unit_test(test_branch_faults__delete_fails),
        cmocka_unit_test(test_branch_faults__rename_fails),
        cmocka_unit_test(test_branch_faults__reset_fails),
        cmocka_unit_test(test_branch_faults__promote_fails),
        cmocka_unit_test(test_branch_faults__snapshots_fail),
        TEST(test_branch_faults__a_change_that_is_taken_back),
        TEST(test_branch_faults__a_catalog_in_doubt),
        TEST(test_branch_faults__a_deletion_in_doubt),
        TEST(test_branch_faults__nothing_is_collected_in_doubt),
        TEST(test_branch_faults__more_time_at_the_last_moment),
        TEST(test_branch_faults__first_open_ends_at_each_step),
        TEST(test_branch_faults__a_missing_directory_is_damage),
        TEST(test_branch_faults__a_journal_that_ends_before_a_fork),
        TEST(test_branch_faults__while_the_parent_is_written),
    };

#ifdef __SANITIZE_THREAD__
    cmocka_set_test_filter("*while_the_parent*"); /* the others have one thread */
#endif
    pfs_log_set_level((enum pfs_log_level) - 1);
    return cmocka_run_group_tests(tests, NULL, NULL);
}
