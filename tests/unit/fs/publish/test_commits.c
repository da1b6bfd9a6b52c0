/* Commits that wait for the store, and the tail in which they put their journal. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>

#include <cmocka.h>

#include "base/clock.h"
#include "base/log.h"
#include "fs/layout/journal_tail.h"
#include "fs/publish/publish_impl.h"
#include "fs/remote/remote_impl.h"
#include "tests/lib/faultstore.h"
#include "tests/lib/history_fixture.h"
#include "tests/lib/remote_machine.h"

#define MAIN 1

static char top[64];
static struct pfs_objstore *bucket; /* without faults */
static struct machine m;
static struct hist x;
static struct pfs_store *main_store;
static struct pfs_publisher *p;

static pfs_lsn write_locally(void)
{
    hist_write(&x, MAIN, 1, pfs_store_head(main_store));
    assert_int_equal(pfs_store_sync(main_store, pfs_store_head(main_store)), 0);
    return pfs_store_head(main_store);
}

static pfs_lsn commit(void)
{
    const pfs_lsn lsn = write_locally();

    assert_int_equal(pfs_store_await_upload(main_store, lsn), 0);
    return lsn;
}

/* A writer whose rounds aren't due, and whose branch has an empty tail. */
static int setup(void **state)
{
    static struct pfs_path cache;
    struct pfs_remote_config how = {.cache_dir = cache.s,
                                    .cache_bytes = 1 << 20,
                                    .interval_ns = 3600 * PFS_NS_PER_S,
                                    .commits_wait = true};

    (void)state;
    strcpy(top, "/tmp/pagefs-commits.XXXXXX");
    assert_non_null(mkdtemp(top));
    cache = pfs_path("%s/cache", top);
    snprintf(m.dir, sizeof(m.dir), "%s/machine", top);
    assert_int_equal(mkdir(pfs_path("%s/store", top).s, 0700), 0);
    assert_int_equal(pfs_objstore_open(pfs_path("%s/store", top).s, NULL, &bucket), 0);
    machine_make_volume(bucket, false);
    how.store = m.store = faultstore_create(bucket, 1);
    how.url = bucket->url;
    assert_int_equal(machine_start(&m, &how), 0);
    x.volume = m.volume;
    p = m.remote->publisher;
    assert_int_equal(pfs_volume_branch(x.volume, MAIN, &main_store), 0);
    commit();
    return pfs_publish_collect(p, true, NULL);
}

static int teardown(void **state)
{
    (void)state;
    pfs_volume_put(x.volume, main_store);
    machine_leave(&m);
    pfs_objstore_close(m.store);
    pfs_objstore_close(bucket);
    return system(pfs_path("rm -r %s", top).s);
}

struct seen {
    pfs_lsn end;
    unsigned n_listed, n_in_tail; /* pieces */
    uint64_t tail;
};

/* What a reader of the bucket finds. With `closes`, it closes the tail as a new writer would. */
static struct seen read_bucket(bool closes)
{
    char etag[PFS_OBJ_ETAG_MAX];
    const struct pfs_root_branch *b;
    struct pfs_root root;
    struct seen seen;

    assert_int_equal(pfs_root_get(bucket, NULL, &root, etag), 0);
    b = pfs_root_find(&root, MAIN);
    seen.n_listed = b->n_pieces;
    seen.tail = b->tail;
    assert_int_equal((closes ? pfs_tails_close : pfs_tails_follow)(bucket, NULL, &root), 0);
    assert_null(pfs_tails_find_gap(&root));
    seen.end = pfs_root_branch_end(b);
    seen.n_in_tail = b->n_pieces - seen.n_listed;
    pfs_root_release(&root);
    return seen;
}

static int append_piece(void)
{
    struct pub_branch *b = pfs_pub_branch(p, MAIN);
    int err;

    pthread_mutex_lock(&b->tail.mu);
    err = pfs_pub_tail_append(p, b);
    pthread_mutex_unlock(&b->tail.mu);
    return err;
}

/* A longer piece could take the place of one that a new writer has listed and removed. */
static void test_commits__repeat_the_same_piece(void **state)
{
    (void)state;
    for (enum faultstore_fault fault = FAULTSTORE_DONE; fault <= FAULTSTORE_LATE; fault++) {
        const pfs_lsn lsn = write_locally();

        faultstore_at(m.store, 1, "/journal/", fault);
        assert_int_equal(append_piece(), PFS_EUNKNOWN);
        write_locally();
        assert_int_equal(append_piece(), 0);
        faultstore_settle(m.store);
        assert_int_equal(pfs_pub_branch(p, MAIN)->tail.end, lsn);
        assert_int_equal(read_bucket(false).end, lsn);
    }
}

static void test_commits__survive_a_sweep(void **state)
{
    const pfs_lsn lsn = commit();

    (void)state;
    assert_int_equal(pfs_pub_sweep(p, true), 0);
    pthread_mutex_lock(&p->round_mu);
    assert_int_equal(pfs_pub_clean(p, 0, false, NULL), 0);
    pthread_mutex_unlock(&p->round_mu);
    assert_int_equal(read_bucket(false).n_in_tail, 1);
    assert_int_equal(read_bucket(false).end, lsn);
}

/* As after a recovery that was interrupted before it replaced the root. */
static void test_commits__go_on_in_a_new_tail_if_the_root_is_still_ours(void **state)
{
    const uint64_t closed = read_bucket(true).tail;
    const pfs_lsn lsn = commit();

    (void)state;
    assert_int_equal(read_bucket(false).end, lsn);
    assert_int_not_equal(read_bucket(false).tail, closed);
}

static void test_commits__go_on_after_layers_have_overtaken_the_tail(void **state)
{
    (void)state;
    commit();
    write_locally();
    assert_int_equal(pfs_store_flush(main_store), 0);
    assert_int_equal(pfs_publish_all(p), 0);
    for (unsigned i = 0; i < 3; i++) {
        const pfs_lsn lsn = commit();

        assert_int_equal(read_bucket(false).end, lsn);
    }
    assert_int_not_equal(read_bucket(false).n_in_tail, 0);
}

/* Rounds are held up, so nothing shortens the tail. */
static void test_commits__wait_for_a_root_at_the_limit(void **state)
{
    const struct pub_tail *tail = &pfs_pub_branch(p, MAIN)->tail;
    struct seen seen;
    pfs_lsn lsn;

    (void)state;
    pthread_mutex_lock(&p->round_mu);
    for (unsigned i = 0; i < PFS_TAIL_MAX; i++) {
        write_locally();
        assert_int_equal(append_piece(), 0);
        assert_int_equal(pfs_pub_tail_has_room(tail), i + 1 < PFS_TAIL_MAX);
    }
    assert_int_equal(read_bucket(false).n_in_tail, PFS_TAIL_MAX);
    pthread_mutex_unlock(&p->round_mu);
    lsn = commit();
    seen = read_bucket(false);
    assert_int_equal(seen.end, lsn);
    assert_in_range(seen.n_listed + seen.n_in_tail, 1, 32); /* one for each short segment */
}

int main(void)
{
#define TEST(name) cmocka_unit_test_setup_teardown(test_commits__##name, setup, teardown)
    const struct CMUnitTest tests[] = {
        TEST(repeat_the_same_piece),
        TEST(survive_a_sweep),
        TEST(go_on_in_a_new_tail_if_the_root_is_still_ours),
        TEST(go_on_after_layers_have_overtaken_the_tail),
        TEST(wait_for_a_root_at_the_limit),
    };

    pfs_log_set_level((enum pfs_log_level) - 1);
    return cmocka_run_group_tests(tests, NULL, NULL);
}
