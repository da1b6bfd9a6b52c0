/* A store whose layers a pageserver has, and the pageserver's store, which follows its journal:
 * every read agrees with the history of what was written, while the pageserver is ahead or behind,
 * flushes and merges. The calls go through their encoding, but not over a network. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdlib.h>
#include <string.h>

#include <cmocka.h>

#include "base/bytes.h"
#include "base/clock.h"
#include "fs/serve/answers.h"
#include "fs/serve/served_layers.h"
#include "fs/store/store_impl.h"
#include "fs/store/store_mirror.h"
#include "tests/lib/memio.h"
#include "tests/lib/memquorum.h"
#include "tests/lib/store_model.h"

#define SEED 99

struct fixture {
    struct pfs_caller caller; /* first: what the compute asks */
    struct pfs_served served;
    struct memquorum *q;
    struct memquorum_machine *compute, *pageserver;
    struct pfs_io *compute_io, *pageserver_io;
    struct pfs_store *follower;
    struct history h;  /* the compute's store */
    pfs_lsn streamed;  /* so far journal was streamed to the follower */
    atomic_uint calls; /* also by the threads that read ahead */
    bool hangs;        /* the pageserver applies nothing */
    pfs_lsn back_at;   /* it has just started, and has come only so far; 0: no */
};

/* All that the quorum has by now comes in pieces, some of it for the second time. */
static void stream(struct fixture *x)
{
    static unsigned char bytes[65536 + PFS_RECORD_MAX];
    static struct pfs_entry entries[PFS_RECORD_ENTRIES_MAX];
    struct pfs_segment_id id = {.branch = 1, .size = x->h.config.segment_bytes};
    const unsigned char *data;
    struct pfs_span span;
    size_t len;

    memcpy(id.uuid, x->h.config.uuid, 16);
    while (memquorum_piece(x->q, &id, x->streamed, &data, &span) == 0) {
        memcpy(bytes, data, span.data_len);
        assert_int_equal(
            pfs_span_verify(&id, bytes, span.data_len, span.begin, span.end, entries, &len), 0);
        if (pfs_store_receive(x->follower, span.begin, span.end, bytes, len))
            fail_msg("receive: %s", pfs_err_message());
        x->streamed = span.end;
        assert_true(pfs_store_head(x->follower) >= span.end);
    }
}

static void go_on(struct fixture *x)
{
    if (x->calls % 3 == 0)
        assert_int_equal(pfs_store_follow(x->follower, 0), 0);
    else
        stream(x);
}

static int tell_state(struct fixture *x, const struct pfs_call *call, struct pfs_buf *answer)
{
    struct pfs_served_state state = {0};
    struct pfs_store_stats stats;

    if (x->calls % 4 == 0 && !x->hangs) /* it goes on by itself, sooner or later */
        go_on(x);
    pfs_store_stats(x->follower, &stats);
    pfs_store_end(x->follower, &state.end, &state.end_prev);
    if (call->lsn != PFS_LSN_MAX)
        state.end = call->lsn;
    else if (x->back_at)
        state.end = x->back_at;
    state.horizon = pfs_store_horizon(x->follower);
    state.published = pfs_store_published_lsn(x->follower);
    state.next_ino = stats.next_ino;
    return pfs_served_state_add(answer, &state);
}

static int call_follower(struct pfs_caller *caller, uint32_t branch, const struct pfs_call *call,
                         struct pfs_reply *reply)
{
    struct fixture *x = (struct fixture *)caller;
    unsigned char bytes[PFS_CALL_BYTES];
    struct pfs_call came;
    int err;

    x->calls++;
    assert_int_equal(branch, 1);
    pfs_call_encode(call, bytes);
    assert_int_equal(pfs_call_decode(bytes, sizeof(bytes), &came), 0);
    pfs_buf_init(&reply->bytes, 1 << 23);
    err = came.kind == PFS_CALL_STATE ? tell_state(x, &came, &reply->bytes)
                                      : pfs_answer_from(x->follower, &came, &reply->bytes);
    if (err)
        assert_int_equal(pfs_answer_fail(&reply->bytes, err), 0);
    err = pfs_answer_read(reply->bytes.data, reply->bytes.len, &reply->answer);
    if (err)
        pfs_buf_release(&reply->bytes);
    return err;
}

static struct pfs_io *new_disk(void)
{
    struct pfs_io *io = memio_create();

    assert_int_equal(io->ops->mkdir(io, "branches"), 0);
    assert_int_equal(io->ops->mkdir(io, "branches/1"), 0);
    return io;
}

/* The branch begins on the pageserver, which then follows it. */
static void open_follower(struct fixture *x)
{
    struct pfs_store_config config = x->h.config;

    config.io = x->pageserver_io = new_disk();
    config.replication = memquorum_replication(x->pageserver);
    config.server = NULL;
    config.fresh = true;
    assert_int_equal(pfs_store_create(&config), 0);
    assert_int_equal(pfs_store_open(&config, &x->follower), 0);
    assert_int_equal(pfs_store_close(x->follower), 0);
    config.fresh = false;
    config.role = PFS_STORE_FOLLOWER;
    assert_int_equal(pfs_store_open(&config, &x->follower), 0);
    x->streamed = PFS_LSN_FIRST;
}

/* A compute with an empty disk. */
static void open_compute(struct fixture *x)
{
    x->h.io = x->h.config.io = x->compute_io = new_disk();
    x->h.config.replication = memquorum_replication(x->compute);
    assert_int_equal(pfs_store_create(&x->h.config), 0);
    history_open(&x->h);
}

static int setup(void **state)
{
    struct fixture *x = calloc(1, sizeof(*x));
    struct pfs_io *first = new_disk();

    x->caller.call = call_follower;
    assert_int_equal(pfs_served_init(&x->served, &x->caller), 0);
    x->q = memquorum_create();
    x->compute = memquorum_machine(x->q);
    x->pageserver = memquorum_machine(x->q);
    history_init(&x->h, first, SEED);
    history_close(&x->h);
    first->ops->destroy(first);
    x->h.config.replicated = true;
    open_follower(x);
    x->h.config.server = &x->served.base;
    open_compute(x);
    *state = x;
    return 0;
}

static int teardown(void **state)
{
    struct fixture *x = *state;

    history_release(&x->h);
    pfs_served_release(&x->served);
    pfs_store_abandon(x->follower);
    memquorum_machine_close(x->compute);
    memquorum_machine_close(x->pageserver);
    memquorum_destroy(x->q);
    x->compute_io->ops->destroy(x->compute_io);
    x->pageserver_io->ops->destroy(x->pageserver_io);
    free(x);
    return 0;
}

static uint64_t below(struct fixture *x, uint64_t n)
{
    x->h.random = x->h.random * 6364136223846793005u + 1442695040888963407u;
    return (x->h.random >> 33) % n;
}

static void commit_durably(struct fixture *x, unsigned n)
{
    history_commits(&x->h, n);
    assert_int_equal(pfs_store_sync(x->h.store, pfs_store_head(x->h.store)), 0);
}

/* --- tests ------------------------------------------------------------------------------------ */

static void test_store_served__reads_agree_wherever_the_pageserver_is(void **state)
{
    struct fixture *x = *state;

    for (unsigned i = 0; i < 150; i++) {
        commit_durably(x, (unsigned)below(x, 60));
        switch (below(x, 5)) {
        case 0:
            go_on(x);
            break;
        case 1:
            assert_int_equal(pfs_store_flush(x->follower), 0);
            break;
        case 2:
            assert_int_equal(pfs_store_compact(x->follower, PFS_COMPACT_NORMAL, NULL, NULL), 0);
            break;
        case 3:
            go_on(x);
            assert_int_equal(pfs_store_flush(x->h.store), 0);
            break;
        default:
            break;
        }
        if (below(x, 4) == 0)
            history_check_all(&x->h, 3);
    }
    history_check_all(&x->h, 30);
    assert_true(x->calls > 100);
}

/* What was acknowledged is there though the compute's disk is gone. */
static void test_store_served__a_compute_holds_no_state(void **state)
{
    struct fixture *x = *state;

    for (unsigned i = 0; i < 5; i++) {
        commit_durably(x, 300);
        if (i % 2)
            go_on(x);
        history_abandon(&x->h);
        x->compute_io->ops->destroy(x->compute_io);
        open_compute(x);
        history_check_all(&x->h, 20);
    }
}

/* Memory stays bounded: what the pageserver has goes from here, and is no longer in the journal. */
static void test_store_served__memtables_go_when_the_pageserver_has_them(void **state)
{
    struct fixture *x = *state;
    struct pfs_store_stats stats;

    for (unsigned i = 0; i < 40; i++) {
        commit_durably(x, 60);
        stream(x);
    }
    pfs_store_stats(x->h.store, &stats);
    assert_true(stats.flushes > 0);
    assert_true(stats.memtables <= 4);
    assert_int_equal(pfs_store_flush(x->h.store), 0);
    pfs_store_stats(x->h.store, &stats);
    assert_int_equal(stats.memtables, 1);
    assert_true(stats.journal_start > PFS_LSN_FIRST);
    history_check_all(&x->h, 30);
}

static void test_store_served__a_writer_keeps_its_state_if_the_pageserver_goes_back(void **state)
{
    struct fixture *x = *state;
    pfs_lsn early;

    commit_durably(x, 20);
    early = pfs_store_head(x->h.store);
    commit_durably(x, 200);
    stream(x);
    assert_int_equal(pfs_store_flush(x->h.store), 0);
    x->back_at = early;
    x->h.store->asked_ns = pfs_mono_ns() - 3600 * PFS_NS_PER_S;
    (void)pfs_store_renew_served(x->h.store);
    history_check_all(&x->h, 30);
}

/* The pageserver knows what is in object storage, and the safekeepers listen to the writer. */
static void test_store_served__safekeepers_drop_what_is_published(void **state)
{
    struct fixture *x = *state;
    pfs_lsn lsn;

    commit_durably(x, 60);
    stream(x);
    lsn = pfs_store_head(x->follower);
    commit_durably(x, 60);
    pfs_store_note_published(x->follower, lsn);
    assert_int_equal(memquorum_first(x->q, 1), PFS_LSN_FIRST);
    assert_int_equal(pfs_store_flush(x->h.store), 0);
    assert_int_equal(memquorum_first(x->q, 1), lsn);
}

/* A writer is delayed more and more while the pageserver hangs, instead of being stopped when all
 * memtables are full. */
static void test_store_served__a_slow_pageserver_slows_writers(void **state)
{
    struct fixture *x = *state;
    struct pfs_store *s = x->h.store;
    uint64_t delays[3] = {0};

    x->hangs = true;
    while (s->n_frozen < 3) {
        delays[s->n_frozen] = pfs_store_delay_ns(s, 8192);
        commit_durably(x, 1);
    }
    assert_int_equal(delays[0], 0);
    assert_in_range(delays[1], 20000, 1000000);
    assert_true(delays[2] > 4 * delays[1]);
    assert_true(s->stalls > 0);
    /* It takes a part of the oldest memtable: that helps at once. */
    delays[2] = pfs_store_delay_ns(s, 8192);
    s->served_end = s->frozen[1].end - 1;
    assert_true(pfs_store_delay_ns(s, 8192) < delays[2]);
    x->hangs = false;
    stream(x);
    assert_int_equal(pfs_store_flush(s), 0);
    assert_int_equal(pfs_store_delay_ns(s, 8192), 0);
}

/* Pages that are read in order come many at a time, and those of the past are the right ones. */
static void test_store_served__reads_ahead(void **state)
{
    struct fixture *x = *state;
    struct pfs_page_version version;
    unsigned char page[HISTORY_PAGE];
    pfs_lsn then;
    unsigned before;

    commit_durably(x, 200);
    then = pfs_store_head(x->h.store);
    commit_durably(x, 200);
    assert_int_equal(pfs_store_follow(x->follower, 0), 0);
    assert_int_equal(pfs_store_flush(x->h.store), 0);
    before = x->calls;
    for (uint64_t ino = 1; ino <= HISTORY_INOS; ino++)
        for (uint64_t block = 0; block < HISTORY_BLKS; block++)
            assert_int_equal(
                pfs_store_read_page(x->h.store, ino, block, PFS_LSN_MAX, page, &version), 0);
    assert_true(x->calls - before <= 3 * HISTORY_INOS);
    history_check(&x->h, then);
    history_check(&x->h, PFS_LSN_MAX);
    history_check(&x->h, then);
}

/* A stream that leaves something out changes nothing. */
static void test_store_served__a_gap_is_fetched(void **state)
{
    static const unsigned char none[PFS_RECORD_HEADER];
    struct fixture *x = *state;
    const pfs_lsn head = pfs_store_head(x->follower);

    commit_durably(x, 100);
    assert_int_equal(pfs_store_receive(x->follower, head + 8, head + 64, none, sizeof(none)),
                     PFS_ENOENT);
    assert_int_equal(pfs_store_head(x->follower), head);
    assert_int_equal(pfs_store_follow(x->follower, 0), 0);
    assert_int_equal(pfs_store_head(x->follower), pfs_store_head(x->h.store));
    commit_durably(x, 100);
    stream(x);
    history_check_all(&x->h, 10);
}

static int (*fetch_all)(struct pfs_replication *all, const struct pfs_acquire *how, pfs_lsn to,
                        pfs_lsn *end_out);
static pfs_lsn longest_fetch;

static int fetch_and_measure(struct pfs_replication *all, const struct pfs_acquire *how, pfs_lsn to,
                             pfs_lsn *end_out)
{
    longest_fetch = pfs_max64(longest_fetch, to ? to - pfs_min64(to, how->from) : PFS_LSN_MAX);
    return fetch_all(all, how, to, end_out);
}

static void test_store_served__a_backlog_is_fetched_in_pieces(void **state)
{
    struct fixture *x = *state;
    struct pfs_store_config config = x->follower->config;
    const struct pfs_replication_ops *ops = config.replication->ops;
    struct pfs_replication_ops measuring = *ops;

    fetch_all = ops->fetch;
    measuring.fetch = fetch_and_measure;
    config.replication->ops = &measuring;
    config.dir = "branches/1";
    config.flush_journal_bytes = 4096;
    x->hangs = true;
    commit_durably(x, 30);
    config.reaches = pfs_store_head(x->h.store);
    assert_true(config.reaches > pfs_store_head(x->follower) + 2 * config.flush_journal_bytes);
    pfs_store_abandon(x->follower);
    assert_int_equal(pfs_store_open(&config, &x->follower), 0);
    assert_int_equal(pfs_store_head(x->follower), config.reaches);
    commit_durably(x, 30);
    assert_int_equal(pfs_store_follow(x->follower, 0), 0);
    assert_int_equal(pfs_store_head(x->follower), pfs_store_head(x->h.store));
    assert_in_range(longest_fetch, 1, config.flush_journal_bytes);
    config.replication->ops = ops;
}

static void test_store_served__a_follower_stays_open_while_it_is_written(void **state)
{
    struct fixture *x = *state;

    assert_false(pfs_store_stays_open(x->follower));
    commit_durably(x, 1);
    stream(x);
    assert_true(pfs_store_stays_open(x->follower));
}

int main(void)
{
#define TEST(name) cmocka_unit_test_setup_teardown(name, setup, teardown)
    const struct CMUnitTest tests[] = {
        TEST(test_store_served__reads_agree_wherever_the_pageserver_is),
        TEST(test_store_served__a_compute_holds_no_state),
        TEST(test_store_served__a_gap_is_fetched),
        TEST(test_store_served__a_backlog_is_fetched_in_pieces),
        TEST(test_store_served__a_follower_stays_open_while_it_is_written),
        TEST(test_store_served__memtables_go_when_the_pageserver_has_them),
        TEST(test_store_served__a_writer_keeps_its_state_if_the_pageserver_goes_back),
        TEST(test_store_served__safekeepers_drop_what_is_published),
        TEST(test_store_served__a_slow_pageserver_slows_writers),
        TEST(test_store_served__reads_ahead),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
