/* A volume's history on a disk in memory: branches made, opened, renamed, deleted. */
#include <pthread.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stdatomic.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include <cmocka.h>

#include "base/clock.h"
#include "base/log.h"
#include "base/timetext.h"
#include "tests/lib/history_fixture.h"

static void test_history__a_new_volume(void **state)
{
    struct hist *x = *state;
    const struct pfs_catalog *c = pfs_volume_catalog(x->volume);
    struct pfs_store *store, *again;

    assert_int_equal(c->n_branches, 1);
    assert_int_equal(pfs_volume_generation(x->volume), 1);
    pfs_volume_catalog_put(x->volume, c);
    assert_null(pfs_volume_peek(x->volume, 1));
    assert_int_equal(pfs_volume_branch(x->volume, 1, &store), 0);
    again = pfs_volume_peek(x->volume, 1);
    assert_ptr_equal(again, store);
    assert_int_equal(pfs_volume_branch(x->volume, 9, &again), PFS_ENOENT);
    pfs_volume_put(x->volume, store);
    pfs_volume_put(x->volume, store);
}

static void test_history__a_branch_is_a_line_in_the_catalog(void **state)
{
    struct hist *x = *state;
    const struct pfs_branch_ref *ref;
    const struct pfs_catalog *c;
    pfs_lsn head;

    hist_write(x, 1, 5, 1);
    head = hist_head(x, 1);
    assert_int_equal(hist_create(x, "dev", "main"), 0);
    c = pfs_volume_catalog(x->volume);
    assert_int_equal(c->generation, 2);
    assert_int_equal(pfs_catalog_get_branch(c, "dev", &ref), 0);
    assert_int_equal(ref->id, 2);
    assert_int_equal(ref->parent, 1);
    assert_true(ref->fork == head);
    assert_true(ref->start >= head && ref->start % (64 << 10) == 0);
    assert_true(ref->first_ino > 5);
    assert_false(ref->made);
    pfs_volume_catalog_put(x->volume, c);
    assert_false(hist_has_dir(x, 2));
    hist_reopen(x);
    c = pfs_volume_catalog(x->volume);
    assert_int_equal(pfs_catalog_get_branch(c, "dev", &ref), 0);
    pfs_volume_catalog_put(x->volume, c);
    assert_int_equal(hist_create(x, "dev", "main"), PFS_EEXIST);
    hist_said("a branch 'dev' already");
    assert_int_equal(hist_create(x, "a/b", "main"), PFS_EINVAL);
    assert_int_equal(hist_create(x, "", "main"), PFS_EINVAL);
}

static void test_history__rename(void **state)
{
    struct hist *x = *state;

    assert_int_equal(hist_create(x, "dev", "main"), 0);
    assert_int_equal(pfs_branch_rename(x->volume, "dev", "trial"), 0);
    assert_int_equal(pfs_branch_rename(x->volume, "dev", "x"), PFS_ENOENT);
    hist_said("no branch 'dev'; there is: main, trial");
    assert_int_equal(pfs_branch_rename(x->volume, "trial", "main"), PFS_EEXIST);
    assert_int_equal(pfs_branch_rename(x->volume, "trial", "trial"), 0);
    assert_int_equal(pfs_branch_rename(x->volume, "trial", "a@b"), PFS_EINVAL);
    assert_int_equal(pfs_branch_rename(x->volume, "main", "prod"), 0);
    hist_reopen(x);
    assert_int_equal(hist_id(x, "trial"), 2);
    assert_int_equal(hist_id(x, "prod"), 1);
    assert_int_equal(hist_id(x, "main"), 0);
}

static void test_history__points(void **state)
{
    struct hist *x = *state;
    struct pfs_point p;
    char text[64];
    pfs_lsn head;

    hist_write(x, 1, 5, 1);
    head = hist_head(x, 1);
    assert_int_equal(pfs_point_resolve(x->volume, "main", &p), 0);
    assert_int_equal(p.branch, 1);
    assert_true(p.lsn == PFS_LSN_MAX && p.exact && !p.forever);
    snprintf(text, sizeof(text), "main@%s", pfs_lsn_print(head).s);
    assert_int_equal(pfs_point_resolve(x->volume, text, &p), 0);
    assert_true(p.lsn == head && p.exact && p.forever);
    assert_int_equal(pfs_snapshot_create(x->volume, "s", &p, 0), 0);
    assert_int_equal(pfs_point_resolve(x->volume, strchr(text, '@'), &p), 0);
    assert_true(p.branch == 1 && p.lsn == head);
    assert_int_equal(pfs_point_resolve(x->volume, "s", &p), 0);
    assert_true(p.branch == 1 && p.lsn == head && p.exact && p.forever);
    snprintf(text, sizeof(text), "main@%s", pfs_lsn_print(head + 8).s);
    assert_int_equal(pfs_point_resolve(x->volume, text, &p), PFS_ERANGE);
    hist_said(pfs_lsn_print(head).s);
    assert_int_equal(pfs_point_resolve(x->volume, "mian", &p), PFS_ENOENT);
    hist_said("did you mean 'main'?");
    assert_int_equal(pfs_point_resolve(x->volume, "dev@0/1000000", &p), PFS_ENOENT);
    assert_int_equal(pfs_point_resolve(x->volume, "s@0/1000000", &p), PFS_EINVAL);
    hist_said("'s' is a snapshot");
    assert_int_equal(pfs_point_resolve(x->volume, "", &p), PFS_EINVAL);
    assert_int_equal(pfs_point_resolve(x->volume, "main@", &p), PFS_EINVAL);
    assert_int_equal(pfs_point_resolve(x->volume, "main@yesterday", &p), PFS_EINVAL);
    hist_said("'@yesterday' is not understood; a point is a branch, a snapshot");
    assert_int_equal(pfs_point_resolve(x->volume, "main@2026-13-01", &p), PFS_EINVAL);
    hist_said("the month");
    assert_int_equal(pfs_point_resolve(x->volume, "main@-5", &p), PFS_EINVAL);
    hist_said("is not a duration");
    assert_int_equal(pfs_point_resolve(x->volume, "main@pg:", &p), PFS_EINVAL);
}

/* 200 ms between, so that each has a mark of its own. */
static void test_history__times(void **state)
{
    struct hist *x = *state;
    struct pfs_point p;
    char text[64];
    uint64_t times[3];
    pfs_lsn heads[3];

    assert_int_equal(pfs_point_resolve(x->volume, "main@-5min", &p), PFS_ERANGE);
    hist_said("no recorded times yet");
    for (unsigned i = 0; i < 3; i++) {
        hist_write(x, 1, 1, i + 1);
        heads[i] = hist_head(x, 1);
        times[i] = pfs_wall_ns();
        while (pfs_wall_ns() < times[i] + 200000000)
            nanosleep(&(struct timespec){.tv_nsec = 1000000}, NULL);
    }
    assert_int_equal(hist_create(x, "dev", "main"), 0);
    for (unsigned made = 0; made < 2; made++) {
        for (unsigned i = 0; i < 3; i++) {
            snprintf(text, sizeof(text), "%s@%s", i % 2 ? "dev" : "main",
                     pfs_time_print(times[i]).s);
            assert_int_equal(pfs_point_resolve(x->volume, text, &p), 0);
            assert_true(p.lsn == heads[i] && p.forever && p.exact);
            assert_int_equal(p.branch, i % 2 ? 2 : 1);
            hist_check_at(x, p.branch, p.lsn, 1, i + 1);
        }
        assert_int_equal(pfs_point_resolve(x->volume, "dev@-1h", &p), PFS_ERANGE);
        hist_said("'dev' didn't exist");
        hist_said("its history begins at LSN 0/10000");
        assert_int_equal(pfs_point_resolve(x->volume, "@-1ms", &p), 0);
        assert_int_equal(p.branch, 1);
        assert_int_equal(pfs_point_resolve(x->volume, "main@2200-01-01", &p), PFS_ERANGE);
        hist_said("lies in the future");
        assert_int_equal(pfs_point_resolve(x->volume, "dev@pg:0/3000148", &p), PFS_ERANGE);
        hist_said("no Postgres WAL up to 0/3000148");
        hist_check(x, 2, 1, 3); /* opens it */
    }
}

static void test_history__readonly(void **state)
{
    struct hist *x = *state;
    struct pfs_point p = {.branch = 1, .lsn = PFS_LSN_MAX};

    hist_close(x);
    x->readonly = true;
    hist_open(x);
    assert_int_equal(hist_create(x, "dev", "main"), PFS_EROFS);
    assert_int_equal(pfs_branch_rename(x->volume, "main", "x"), PFS_EROFS);
    assert_int_equal(pfs_branch_delete(x->volume, "main"), PFS_EBUSY);
    assert_int_equal(pfs_snapshot_create(x->volume, "s", &p, 0), PFS_EROFS);
}

/* While a branch gives its name away those that stand on it are there as ever; whoever comes for
 * itself waits until that is done. */
struct comer {
    struct hist *x;
    uint32_t id;
    pthread_t thread;
    atomic_bool came;
};

static void *come(void *arg)
{
    struct comer *c = arg;
    struct pfs_store *store;

    if (pfs_volume_branch(c->x->volume, c->id, &store) == 0) {
        c->came = true;
        pfs_volume_put(c->x->volume, store);
    }
    return NULL;
}

static void read_meanwhile(void *ctx, uint32_t old, const char *name)
{
    struct comer *c = ctx;
    struct hist *x = c->x;
    struct pfs_store *store;

    assert_int_equal(old, 1);
    assert_string_equal(name, "main");
    c->id = old;
    assert_int_equal(pthread_create(&c->thread, NULL, come, c), 0);
    assert_int_equal(pfs_volume_branch(x->volume, hist_id(x, "other"), &store), 0);
    pfs_volume_put(x->volume, store);
    assert_false(c->came);
}

static void test_history__whoever_comes_waits_for_a_change(void **state)
{
    struct hist *x = *state;
    struct comer comer = {.x = x};

    assert_int_equal(hist_create(x, "dev", "main"), 0);
    assert_int_equal(hist_create(x, "other", "main"), 0);
    pfs_volume_set_hooks(x->volume,
                         &(struct pfs_volume_hooks){.moved = read_meanwhile, .ctx = &comer});
    assert_int_equal(pfs_branch_promote(x->volume, "dev", "main-old", NULL), 0);
    pfs_volume_set_hooks(x->volume, NULL);
    pthread_join(comer.thread, NULL);
    assert_true(comer.came);
}

#define TEST(f) cmocka_unit_test_setup_teardown(f, hist_setup, hist_teardown)

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(test_history__a_new_volume),
        TEST(test_history__a_branch_is_a_line_in_the_catalog),
        TEST(test_history__rename),
        TEST(test_history__points),
        TEST(test_history__times),
        TEST(test_history__readonly),
        TEST(test_history__whoever_comes_waits_for_a_change),
    };

    pfs_log_set_level(PFS_LOG_ERROR);
    return cmocka_run_group_tests(tests, NULL, NULL);
}
