/* Time marks against a plain list of them: clocks that jump, any time, any LSN, any Postgres LSN,
 * across flushes and crashes, on branches. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>

#include <cmocka.h>

#include "base/clock.h"
#include "fs/store/marks/marks.h"
#include "tests/lib/layer_model.h"
#include "tests/lib/memio.h"

#define MS   UINT64_C(1000000)
#define MAX  20000
#define NOON (UINT64_C(1700000000) * PFS_NS_PER_S)

/* The clocks of the whole program: they stand still unless a test moves them. */
static _Atomic uint64_t wall_ns = NOON, mono_ns = PFS_NS_PER_S;

int clock_gettime(clockid_t id, struct timespec *ts)
{
    uint64_t ns = id == CLOCK_REALTIME ? wall_ns : mono_ns;

    ts->tv_sec = (time_t)(ns / PFS_NS_PER_S);
    ts->tv_nsec = (long)(ns % PFS_NS_PER_S);
    return 0;
}

static void pass(uint64_t ns)
{
    wall_ns += ns;
    mono_ns += ns;
}

struct marks {
    struct pfs_io *io;
    struct pfs_store_config config;
    struct pfs_store *store;
    uint64_t random;
    struct pfs_time_mark v[MAX];
    unsigned n;
    uint64_t marked_ns; /* monotonic: when the last was made since the opening, or 0 */
};

static void open_store(struct marks *m)
{
    if (pfs_store_open(&m->config, &m->store))
        fail_msg("open: %s", pfs_err_message());
    m->marked_ns = 0;
}

static void reopen(struct marks *m, bool crash)
{
    if (crash)
        pfs_store_abandon(m->store);
    else
        assert_int_equal(pfs_store_close(m->store), 0);
    open_store(m);
}

/* A disk with an empty branch, open. */
static void make_store(struct marks *m)
{
    m->io = m->config.io = memio_create();
    assert_int_equal(m->io->ops->mkdir(m->io, "branches"), 0);
    assert_int_equal(m->io->ops->mkdir(m->io, "branches/1"), 0);
    assert_int_equal(pfs_store_create(&m->config), 0);
    open_store(m);
}

static int setup(void **state)
{
    struct marks *m = *state = calloc(1, sizeof(*m));

    wall_ns = NOON;
    m->random = 7;
    m->config = (struct pfs_store_config){.dir = "branches/1",
                                          .uuid = "0123456789abcde",
                                          .branch_id = 1,
                                          .page_size = 8192,
                                          .flush_journal_bytes = 1 << 20,
                                          .segment_bytes = 1 << 20};
    make_store(m);
    return 0;
}

static int teardown(void **state)
{
    struct marks *m = *state;

    pfs_store_abandon(m->store);
    m->io->ops->destroy(m->io);
    free(m);
    return 0;
}

static uint64_t below(struct marks *m, uint64_t n)
{
    return model_random(&m->random) % n;
}

static int try_commit(struct marks *m, uint32_t len, pfs_lsn *lsn)
{
    static unsigned char data[PFS_RECORD_MAX];
    struct pfs_entry e = {.key = pfs_key(PFS_KEY_INODE, 1 + below(m, 50), 0),
                          .kind = PFS_KIND_VALUE,
                          .len = len,
                          .data = data};

    return pfs_store_commit(m->store, PFS_OP_SETATTR, &e, 1, lsn);
}

static pfs_lsn commit(struct marks *m)
{
    pfs_lsn lsn;

    if (try_commit(m, (uint32_t)below(m, 100), &lsn))
        fail_msg("commit: %s", pfs_err_message());
    return lsn;
}

/* Commit, and note the mark that the record must have. */
static void marked(struct marks *m, uint64_t pg_lsn)
{
    struct pfs_time_mark *at = &m->v[m->n];
    bool new_epoch = m->n == 0 || wall_ns < at[-1].time_ns;
    uint64_t since_ns = m->marked_ns ? mono_ns - m->marked_ns : 0;

    assert_in_range(m->n, 0, MAX - 1);
    *at = (struct pfs_time_mark){.time_ns = wall_ns,
                                 .before = pfs_store_head(m->store),
                                 .pg_lsn = pg_lsn,
                                 .epoch_ns = new_epoch ? wall_ns - since_ns : at[-1].epoch_ns};
    at->epoch_lsn = new_epoch ? at->before : at[-1].epoch_lsn;
    at->lsn = commit(m);
    m->n++;
    m->marked_ns = mono_ns;
}

static void same(const struct pfs_time_mark *got, const struct pfs_time_mark *want)
{
    assert_int_equal(got->lsn, want->lsn);
    assert_int_equal(got->time_ns, want->time_ns);
    assert_int_equal(got->before, want->before);
    assert_int_equal(got->pg_lsn, want->pg_lsn);
    assert_int_equal(got->epoch_lsn, want->epoch_lsn);
    assert_int_equal(got->epoch_ns, want->epoch_ns);
}

static void check_at(struct marks *m, pfs_lsn lsn)
{
    struct pfs_time_mark got;
    unsigned i = m->n;

    while (i > 0 && m->v[i - 1].lsn > lsn)
        i--;
    if (i == 0) {
        assert_int_equal(pfs_marks_at_lsn(m->store, lsn, &got), PFS_ENOENT);
    } else {
        assert_int_equal(pfs_marks_at_lsn(m->store, lsn, &got), 0);
        same(&got, &m->v[i - 1]);
    }
}

/* The last epoch that had begun by then; of it, the first mark that is later. */
static void check_time(struct marks *m, uint64_t t)
{
    unsigned i = m->n, first, end = m->n;
    struct pfs_time_mark earliest;
    pfs_lsn got = 0;
    int err = pfs_marks_lsn_of_time(m->store, t, &got, &earliest);

    while (i > 0 && m->v[i - 1].epoch_ns > t)
        i--;
    if (i == 0) {
        assert_int_equal(err, PFS_ENOENT);
        same(&earliest, &m->v[0]);
        return;
    }
    end = i;
    for (first = i; first > 0 && m->v[first - 1].epoch_lsn == m->v[i - 1].epoch_lsn;)
        first--;
    for (i = first; i < end && m->v[i].time_ns <= t;)
        i++;
    assert_int_equal(err, 0);
    assert_int_equal(got, i < m->n ? m->v[i].before : pfs_store_head(m->store));
}

static void check_pg(struct marks *m, uint64_t pg_lsn)
{
    unsigned i = 0;
    pfs_lsn got;
    int err = pfs_marks_lsn_of_pg(m->store, pg_lsn, &got);

    while (i < m->n && m->v[i].pg_lsn < pg_lsn)
        i++;
    if (i < m->n) {
        assert_int_equal(err, 0);
        assert_int_equal(got, m->v[i].before);
    } else {
        assert_int_equal(err, PFS_ENOENT);
    }
}

static void check(struct marks *m)
{
    for (unsigned k = 0; k < 20; k++) {
        const struct pfs_time_mark *v = &m->v[below(m, m->n)];

        check_at(m, v->lsn - below(m, 3));
        check_at(m, v->lsn + below(m, 200));
        check_time(m, v->time_ns + below(m, 3) - 1);
        check_time(m, v->time_ns + below(m, 200 * MS));
        check_pg(m, v->pg_lsn + below(m, 3) - 1);
    }
    check_at(m, 0);
    check_at(m, PFS_LSN_MAX);
    check_time(m, 0);
    check_time(m, UINT64_MAX);
    check_time(m, m->v[0].time_ns - 1);
    check_time(m, m->v[0].time_ns);
}

static void test_marks__none(void **state)
{
    struct marks *m = *state;
    struct pfs_time_mark mark;
    pfs_lsn lsn;
    unsigned n;

    assert_int_equal(pfs_marks_at_lsn(m->store, PFS_LSN_MAX, &mark), PFS_ENOENT);
    assert_int_equal(pfs_marks_lsn_of_time(m->store, wall_ns, &lsn, &mark), PFS_ENOENT);
    assert_int_equal(mark.lsn, 0);
    assert_int_equal(pfs_marks_lsn_of_pg(m->store, 1, &lsn), PFS_ENOENT);
    assert_int_equal(pfs_marks_list(m->store, 0, PFS_LSN_MAX, m->v, MAX, &n), 0);
    assert_int_equal(n, 0);
}

static void test_marks__one_in_mark_ns(void **state)
{
    struct marks *m = *state;
    struct pfs_time_mark got[10];
    unsigned n;

    marked(m, 0);
    for (unsigned i = 0; i < 5; i++) {
        for (unsigned k = 0; k < 11; k++) {
            pass(9 * MS);
            commit(m);
        }
        pass(MS);
        marked(m, 0);
    }
    assert_int_equal(pfs_marks_list(m->store, 0, PFS_LSN_MAX, got, 10, &n), 0);
    assert_int_equal(n, 6);
    for (unsigned i = 0; i < n; i++)
        same(&got[i], &m->v[i]);
}

static void test_marks__none_are_made_when_not_wanted(void **state)
{
    struct marks *m = *state;

    m->config.mark_ns = UINT64_MAX;
    reopen(m, false);
    for (unsigned i = 0; i < 10; i++) {
        pass(PFS_NS_PER_S);
        commit(m);
        pfs_store_note_pg_lsn(m->store, 1000);
    }
    reopen(m, false);
    check_at(m, PFS_LSN_MAX);
}

/* Times ahead, back, the same again; flushed, closed and killed in between. */
static void test_marks__whatever_the_clock_does(void **state)
{
    struct marks *m = *state;
    uint64_t pg = 0;

    for (unsigned round = 0; round < 300; round++) {
        for (unsigned k = 1 + (unsigned)below(m, 8); k > 0; k--) {
            pass(100 * MS + below(m, 50 * MS));
            if (below(m, 3) == 0)
                pfs_store_note_pg_lsn(m->store, pg += below(m, 500));
            marked(m, pg);
            while (below(m, 2)) {
                pass(below(m, 3 * MS));
                commit(m);
            }
        }
        switch (below(m, 12)) {
        case 0:
            wall_ns -= below(m, 3000 * MS); /* set back */
            break;
        case 1:
            wall_ns += below(m, 10000 * MS); /* and ahead */
            break;
        case 2:
            wall_ns = m->v[m->n - 1].time_ns - 100 * MS; /* the next mark may get the same time */
            break;
        case 3:
            assert_int_equal(pfs_store_flush(m->store), 0);
            break;
        case 4:
        case 5:
            reopen(m, below(m, 2));
            break;
        default:
            break;
        }
        check(m);
    }
    for (unsigned i = 0; i < m->n; i++)
        check_time(m, m->v[i].time_ns);
}

/* The clock was an hour ahead and has been corrected: five minutes later, "five minutes ago" is not
 * before the correction. */
static void test_marks__a_clock_set_back_an_hour(void **state)
{
    struct marks *m = *state;
    struct pfs_time_mark first;
    pfs_lsn lsn, then = 0;

    wall_ns += 3600 * PFS_NS_PER_S;
    for (unsigned i = 0; i < 100; i++) {
        pass(PFS_NS_PER_S);
        marked(m, 0);
    }
    wall_ns -= 3600 * PFS_NS_PER_S;
    for (unsigned i = 0; i < 600; i++) {
        pass(PFS_NS_PER_S);
        marked(m, 0);
        if (i == 299)
            then = pfs_store_head(m->store);
    }
    assert_int_equal(pfs_marks_lsn_of_time(m->store, wall_ns - 300 * PFS_NS_PER_S, &lsn, &first),
                     0);
    assert_int_equal(lsn, then);
}

static void test_marks__postgres(void **state)
{
    struct marks *m = *state;
    pfs_lsn lsn, head;

    marked(m, 0);
    pfs_store_note_pg_lsn(m->store, 5000);
    pfs_store_note_pg_lsn(m->store, 4000); /* changes nothing */
    head = commit(m);
    assert_int_equal(pfs_marks_lsn_of_pg(m->store, 5000, &lsn), 0); /* there, but in no mark yet */
    assert_int_equal(lsn, head);
    check_pg(m, 5001);
    pass(100 * MS);
    marked(m, 5000);
    pass(100 * MS);
    marked(m, 5000);
    check_pg(m, 1);
    check_pg(m, 5000);
    check_pg(m, 5001);
    reopen(m, true); /* it is known again, and doesn't fall */
    pfs_store_note_pg_lsn(m->store, 10);
    marked(m, 5000);
    check_pg(m, 5000);
}

/* What was written after the last mark is marked when the store is closed. */
static void test_marks__the_last_is_made_at_the_end(void **state)
{
    struct marks *m = *state;
    struct pfs_time_mark last;
    pfs_lsn head;

    marked(m, 0);
    commit(m);
    reopen(m, false); /* nothing new of Postgres: no mark, no record */
    check_at(m, PFS_LSN_MAX);
    marked(m, 0);
    head = commit(m);
    pfs_store_note_pg_lsn(m->store, 7000);
    reopen(m, false);
    assert_int_equal(pfs_marks_at_lsn(m->store, PFS_LSN_MAX, &last), 0);
    assert_int_equal(last.pg_lsn, 7000);
    assert_int_equal(last.before, head);
}

/* A branch, and a branch of it, and a look back from there: one line of history. Then the parent
 * goes on by itself. */
static void test_marks__on_branches(void **state)
{
    struct marks *m = *state;
    struct pfs_store *line[3] = {m->store}, *view;
    struct pfs_store_config config = m->config;
    unsigned n_at_fork = 0;
    struct pfs_time_mark got;
    pfs_lsn lsn;

    for (unsigned i = 0; i < 3; i++) {
        char dir[16] = "branches/2";

        if (i > 0) {
            config.parent = line[i - 1];
            config.fork = m->v[m->n - 3].lsn;
            config.start = pfs_store_child_start(line[i - 1], config.fork);
            config.dir = dir;
            config.branch_id = i + 1;
            dir[9] = (char)('1' + i);
            assert_int_equal(m->io->ops->mkdir(m->io, dir), 0);
            assert_int_equal(pfs_store_create(&config), 0);
            assert_int_equal(pfs_store_open(&config, &line[i]), 0);
            m->n -= 2;
            if (i == 2)
                wall_ns -= 500 * MS;
            m->marked_ns = 0;
            pfs_store_note_pg_lsn(line[i], 10); /* less than its parent's */
        }
        m->store = line[i];
        for (unsigned k = 0; k < 20; k++) {
            pass(100 * MS);
            if (k > 0)
                pfs_store_note_pg_lsn(m->store, i * 1000 + k * 10);
            marked(m, k > 0 || i == 0 ? i * 1000 + k * 10 : m->v[m->n - 1].pg_lsn);
        }
        check(m);
        if (i == 0)
            n_at_fork = m->n - 2;
    }
    assert_int_equal(pfs_store_view_open(m->store, m->v[30].lsn, &view), 0);
    assert_int_equal(pfs_marks_at_lsn(view, PFS_LSN_MAX, &got), 0);
    same(&got, &m->v[30]);
    assert_int_equal(pfs_marks_lsn_of_time(view, wall_ns, &lsn, &got), 0);
    assert_int_equal(lsn, m->v[30].lsn);
    assert_int_equal(pfs_marks_lsn_of_pg(view, m->v[30].pg_lsn + 1, &lsn), PFS_ENOENT);
    pfs_store_abandon(view);
    pfs_store_abandon(line[2]);
    pfs_store_abandon(line[1]);

    m->store = line[0]; /* knows nothing of what its children did */
    assert_int_equal(pfs_marks_at_lsn(m->store, PFS_LSN_MAX, &got), 0);
    assert_int_equal(got.pg_lsn, (n_at_fork + 1) * 10);
}

/* Of a hundred thousand, none is looked at that isn't asked for. */
static void test_marks__many(void **state)
{
    struct marks *m = *state;
    struct pfs_store_stats before, after;
    static struct pfs_time_mark got[50];
    pfs_lsn first = 0, some = 0, lsn;
    struct pfs_time_mark at;
    unsigned n;

    m->config.flush_journal_bytes = 64 << 20;
    reopen(m, false);
    for (unsigned i = 0; i < 100000; i++) {
        pass(100 * MS);
        pfs_store_note_pg_lsn(m->store, 1000 + i);
        lsn = commit(m);
        first = i == 0 ? lsn : first;
        some = i == 70000 ? lsn : some;
        if (i % 20000 == 0)
            assert_int_equal(pfs_store_flush(m->store), 0);
    }
    assert_int_equal(pfs_store_flush(m->store), 0);
    pfs_store_stats(m->store, &before);
    assert_int_equal(pfs_marks_lsn_of_time(m->store, NOON + 70000 * 100 * MS, &lsn, &at), 0);
    assert_int_equal(pfs_marks_at_lsn(m->store, some, &at), 0);
    assert_int_equal(at.time_ns, NOON + 70001 * 100 * MS);
    assert_int_equal(lsn, at.before);
    assert_int_equal(pfs_marks_lsn_of_pg(m->store, 71000, &lsn), 0);
    assert_int_equal(lsn, at.before);
    assert_int_equal(pfs_marks_list(m->store, 0, PFS_LSN_MAX, got, 50, &n), 0);
    pfs_store_stats(m->store, &after);
    assert_in_range(after.cache_hits + after.cache_misses - before.cache_hits - before.cache_misses,
                    100, 400); /* blocks looked into */

    assert_int_equal(n, 50);
    assert_int_equal(got[0].lsn, first);
    assert_int_equal(got[49].lsn, pfs_store_head(m->store));
    for (unsigned i = 1; i < n; i++)
        assert_in_range(got[i].lsn - got[i - 1].lsn, (got[49].lsn - first) / 49 - 500,
                        (got[49].lsn - first) / 49 + 500);
}

static void test_marks__a_stretch_of_them(void **state)
{
    struct marks *m = *state;
    struct pfs_time_mark got[100];
    unsigned n;

    for (unsigned i = 0; i < 100; i++) {
        pass(100 * MS);
        marked(m, 0);
    }
    assert_int_equal(pfs_marks_list(m->store, m->v[20].lsn, m->v[40].lsn, got, 100, &n), 0);
    assert_int_equal(n, 21);
    same(&got[0], &m->v[20]);
    same(&got[20], &m->v[40]);
    assert_int_equal(pfs_marks_list(m->store, m->v[20].lsn, m->v[40].lsn, got, 21, &n), 0);
    assert_int_equal(n, 21);
    assert_int_equal(pfs_marks_list(m->store, m->v[20].lsn - 1, m->v[40].lsn, got, 5, &n), 0);
    assert_int_equal(n, 5);
    same(&got[0], &m->v[20]);
    same(&got[4], &m->v[40]);
    assert_int_equal(pfs_marks_list(m->store, m->v[20].lsn, m->v[20].lsn, got, 5, &n), 0);
    assert_int_equal(n, 1);
    assert_int_equal(pfs_marks_list(m->store, m->v[20].lsn + 1, m->v[21].lsn - 1, got, 5, &n), 0);
    assert_int_equal(n, 0);
}

#define TEST(name) cmocka_unit_test_setup_teardown(test_marks__##name, setup, teardown)

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(none),
        TEST(one_in_mark_ns),
        TEST(none_are_made_when_not_wanted),
        TEST(whatever_the_clock_does),
        TEST(a_clock_set_back_an_hour),
        TEST(postgres),
        TEST(the_last_is_made_at_the_end),
        TEST(on_branches),
        TEST(many),
        TEST(a_stretch_of_them),
    };

    return cmocka_run_group_tests_name("marks", tests, NULL, NULL);
}
