/* A write encodes its deltas before it locks the inode, so the page may change in between. */
#include <pthread.h>
#include <semaphore.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdlib.h>
#include <string.h>

#include <cmocka.h>

#include "base/blocking.h"
#include "fs/store/store_impl.h"
#include "fs/tree/inode.h"
#include "tests/lib/tree_calls.h"

#define PAGE 8192

struct race {
    struct calls *c;
    struct pfs_handle *handle;
    uint64_t ino;
    unsigned char old[PAGE], rival[PAGE], ours[PAGE];
    uint64_t rival_offset;
    bool truncates;
    pthread_t thread;
    sem_t has_arrived, may_go_on;
    atomic_bool is_armed;
    int rival_err;
    uint64_t bases_at_lock; /* how many were read when our write asked for the inode's lock */
};

/* Stops the rival's write inside its commit, where it holds the inode's lock. */
static int hold_rival(void *ctx, uint32_t branch_id)
{
    struct race *r = ctx;

    (void)branch_id;
    if (atomic_exchange(&r->is_armed, false)) {
        sem_post(&r->has_arrived);
        sem_wait(&r->may_go_on);
    }
    return 0;
}

static void *write_as_rival(void *arg)
{
    struct race *r = arg;

    r->rival_err = pfs_file_write(r->c->tree, r->handle, r->rival, PAGE, r->rival_offset, 0);
    return NULL;
}

/* Called when our write has encoded its page, and finds the inode locked. */
static void let_rival_win(void *arg)
{
    struct race *r = arg;

    r->bases_at_lock = r->c->x->store->delta_bases;
    sem_post(&r->may_go_on);
    pthread_join(r->thread, NULL);
    if (r->truncates) {
        calls_truncate(r->c, r->ino, 0);
        calls_truncate(r->c, r->ino, (uint64_t)4 * PAGE);
    }
}

/* Write page 0 while a rival writes a page, and check that ours is what is read. Returns how many
 * bases our write has read under the lock. */
static uint64_t race(struct calls *c, struct race *r, bool is_cached)
{
    struct pfs_store *store = c->x->store;
    unsigned char got[PAGE];
    size_t len;

    r->c = c;
    r->ino = calls_file(c, PFS_ROOT_INO, "table");
    r->handle = calls_open(c, r->ino);
    memset(r->old, 'o', PAGE);
    for (uint64_t block = 0; block < 2; block++)
        calls_write(c, r->handle, r->old, PAGE, block * PAGE);
    if (!is_cached)
        r->handle->inode->epoch = pfs_recent_epoch(c->tree->recent);
    memcpy(r->rival, r->old, PAGE);
    memcpy(r->ours, r->old, PAGE);
    r->rival[100] = 'r';
    r->ours[5000] = 'w';

    sem_init(&r->has_arrived, 0, 0);
    sem_init(&r->may_go_on, 0, 0);
    store->config.may_grow = hold_rival;
    store->config.ctx = r;
    r->is_armed = true;
    assert_int_equal(pthread_create(&r->thread, NULL, write_as_rival, r), 0);
    sem_wait(&r->has_arrived);
    pfs_blocking_expect(let_rival_win, r);
    calls_write(c, r->handle, r->ours, PAGE, 0);
    store->config.may_grow = NULL;

    assert_int_equal(r->rival_err, 0);
    assert_int_equal(pfs_file_read(c->tree, r->handle, got, PAGE, 0, &len), 0);
    assert_memory_equal(got, r->ours, PAGE);
    pfs_tree_release(c->tree, r->handle);
    return store->delta_bases - r->bases_at_lock;
}

static void test_write_races__a_write_of_another_page_leaves_the_delta_valid(void **state)
{
    struct race r = {.rival_offset = PAGE};

    assert_int_equal(race(*state, &r, false), 0);
    assert_int_equal(r.bases_at_lock, 2);
}

static void test_write_races__a_write_of_the_stored_page(void **state)
{
    (void)race(*state, &(struct race){0}, false);
}

static void test_write_races__a_write_of_the_cached_page(void **state)
{
    (void)race(*state, &(struct race){0}, true);
}

static void test_write_races__a_truncation(void **state)
{
    struct calls *c = *state;
    struct race r = {.rival_offset = PAGE, .truncates = true};
    struct pfs_page_version version;

    (void)race(c, &r, true);
    /* A merge may drop what the truncation hides, so that must not be the base of a delta. */
    assert_int_equal(pfs_store_read_page(c->x->store, r.ino, 0, PFS_LSN_MAX, NULL, &version), 0);
    assert_int_equal(version.kind, PFS_KIND_VALUE);
}

/* Read a page, let `between` happen to it, and write over it. Returns how it is stored. */
static uint8_t write_over(struct calls *c, const char *name, char between)
{
    const uint64_t ino = calls_file(c, PFS_ROOT_INO, name);
    struct pfs_handle *handle = calls_open(c, ino);
    unsigned char old[PAGE], page[PAGE], got[PAGE];
    struct pfs_old_bytes given = {old, 0};
    struct pfs_page_version version;
    size_t len;

    memset(page, 'o', PAGE);
    calls_write(c, handle, page, PAGE, 0);
    assert_int_equal(pfs_file_read_old(c->tree, handle, old, PAGE, 0, &len, &given.lsn), 0);
    if (between == 'w') {
        page[100] = 'r';
        calls_write(c, handle, page, PAGE, 0);
        page[100] = 'o';
    } else if (between == 't') {
        calls_truncate(c, ino, 0);
        calls_truncate(c, ino, PAGE);
    }
    handle->inode->epoch = pfs_recent_epoch(c->tree->recent); /* the page leaves the cache */
    handle->inode->unrelated = 100; /* so no base is read from the store */
    page[5000] = 'w';
    assert_int_equal(pfs_file_write_over(c->tree, handle, page, PAGE, 0, given), 0);
    assert_int_equal(pfs_file_read(c->tree, handle, got, PAGE, 0, &len), 0);
    assert_memory_equal(got, page, PAGE);
    assert_int_equal(pfs_store_read_page(c->x->store, ino, 0, PFS_LSN_MAX, NULL, &version), 0);
    pfs_tree_release(c->tree, handle);
    return version.kind;
}

static void test_write_races__the_callers_old_page_is_a_base_until_it_changes(void **state)
{
    assert_int_equal(write_over(*state, "unchanged", 0), PFS_KIND_DELTA);
    assert_int_equal(write_over(*state, "written", 'w'), PFS_KIND_VALUE);
    assert_int_equal(write_over(*state, "truncated", 't'), PFS_KIND_VALUE);
}

#define TEST(name)                                                                                 \
    cmocka_unit_test_setup_teardown(test_write_races__##name, calls_setup, calls_teardown)

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(a_write_of_another_page_leaves_the_delta_valid),
        TEST(a_write_of_the_stored_page),
        TEST(a_write_of_the_cached_page),
        TEST(a_truncation),
        TEST(the_callers_old_page_is_a_base_until_it_changes),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
