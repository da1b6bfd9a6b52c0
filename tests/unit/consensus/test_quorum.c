/* Writers on real safekeepers, each a process: what was acknowledged is there, whatever happens to
 * a minority of them, or to the writer. */
#include <pthread.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stdatomic.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>

#include <cmocka.h>

#include "base/clock.h"
#include "base/json.h"
#include "base/log.h"
#include "consensus/link/conn.h"
#include "fs/store/store.h"
#include "tests/lib/qmachine.h"
#include "tests/lib/sknodes.h"
#include "tests/lib/skprocs.h"

#define PATIENCE_MS 60000

static struct skprocs nodes;
static struct qworld world;
static struct pfs_members three;

static int setup(void **state)
{
    (void)state;
    qworld_init(&world, 3);
    skprocs_begin(&nodes);
    for (unsigned id = 1; id <= 3; id++)
        skproc_start(&nodes, id);
    three = skprocs_members(&nodes, 1, 3);
    return 0;
}

static int teardown(void **state)
{
    (void)state;
    skprocs_end(&nodes);
    return 0;
}

static void start(struct qmachine *m, const char *name)
{
    qmachine_init(m, &world, nodes.top, name, &three);
    qmachine_up(m);
}

static void acquire(struct qmachine *m)
{
    int err = qmachine_acquire(m);

    if (err)
        fail_msg("acquire: %s", pfs_err_message());
}

/* Another machine, with nothing, finds all; and is the writer. */
static void take_over(struct qmachine *m, const char *name)
{
    start(m, name);
    acquire(m);
}

/* --- a sync in a thread ----------------------------------------------------------------------- */

struct syncer {
    struct qmachine *m;
    pthread_t thread;
    atomic_int result; /* 1: not yet */
};

static void *run_sync(void *ctx)
{
    struct syncer *s = ctx;

    s->result = qmachine_sync(s->m);
    return NULL;
}

static void start_sync(struct syncer *s, struct qmachine *m)
{
    s->m = m;
    s->result = 1;
    assert_int_equal(pthread_create(&s->thread, NULL, run_sync, s), 0);
}

static int end_sync(struct syncer *s)
{
    pthread_join(s->thread, NULL);
    return s->result;
}

/* --- conditions ------------------------------------------------------------------------------- */

static bool is_lost(void *ctx)
{
    return qmachine_lost(ctx) != 0;
}

static bool quorum_is(struct qmachine *m, bool there)
{
    json_t *status = pfs_quorum_status(m->quorum);
    bool is = json_boolean_value(json_object_get(status, "quorum"));

    json_decref(status);
    return is == there;
}

static bool is_there(void *ctx)
{
    return quorum_is(ctx, true);
}

static bool is_away(void *ctx)
{
    return quorum_is(ctx, false);
}

/* Has every safekeeper that is connected all of the journal? */
static bool none_lags(void *ctx)
{
    struct qmachine *m = ctx;
    json_t *status = pfs_quorum_status(m->quorum), *list, *one;
    bool none = true;
    size_t i;

    list = json_object_get(status, "safekeepers");
    json_array_foreach(list, i, one)
        none &= strcmp(json_string_value(json_object_get(one, "state")), "open") == 0 &&
                json_integer_value(json_object_get(one, "lag_bytes")) == 0;
    json_decref(status);
    return none;
}

/* Does this safekeeper know the outcome of the first change of members? */
static bool knows_new_members(void *ctx)
{
    const struct skproc *node = ctx;
    json_t *report, *config;
    char *text;
    bool knows;

    assert_int_equal(pfs_conn_ask_report(node->address, NULL, world.uuid, PATIENCE_MS, &text), 0);
    report = json_loads(text, 0, NULL);
    config = json_object_get(sknode_branch(report, world.branch), "config");
    knows = json_integer_value(json_object_get(config, "generation")) == 3;
    json_decref(report);
    free(text);
    return knows;
}

/* --- tests ------------------------------------------------------------------------------------ */

static void test_quorum__writes_and_is_taken_over(void **state)
{
    struct qmachine a, b;

    (void)state;
    start(&a, "a");
    acquire(&a);
    assert_int_equal(a.n, 0);
    for (unsigned i = 0; i < 200; i++)
        qmachine_write(&a, 1 + i * 37 % 9000);
    take_over(&b, "b");
    assert_int_equal(b.n, 200);
    qmachine_write(&b, 100);
    /* The first one hears of it, and is out for good. */
    (void)!qmachine_append(&a, 100);
    assert_int_equal(qmachine_sync(&a), PFS_EFENCED);
    assert_int_equal(qmachine_append(&a, 100), PFS_EFENCED);
    qmachine_until(is_lost, &a, "the loss is told");
    assert_int_equal(qmachine_lost(&a), PFS_EFENCED);
    qmachine_write(&b, 100);
    qmachine_down(&a);
    qmachine_down(&b);
}

static bool all_is_committed(void *journal)
{
    return pfs_journal_durable(journal) == pfs_journal_end(journal);
}

/* What was sent to the first safekeeper besides journal. */
static int64_t overhead_bytes(struct qmachine *m)
{
    json_t *status = pfs_quorum_status(m->quorum), *all = json_object_get(status, "safekeepers");
    const uint64_t sent = pfs_json_uint(json_array_get(all, 0), "sent_bytes");

    json_decref(status);
    return (int64_t)sent - (int64_t)pfs_journal_end(m->journal);
}

/* 10 ms have two messages at most, with under 200 bytes of overhead: journal, and its commit. */
static void test_quorum__journal_that_nobody_waits_for_is_collected(void **state)
{
    struct qmachine a;
    int64_t began_ms, bytes;

    (void)state;
    start(&a, "a");
    acquire(&a);
    qmachine_write(&a, 100);
    qmachine_until(none_lags, &a, "all have the first record");
    began_ms = (int64_t)pfs_mono_ms();
    bytes = overhead_bytes(&a);
    for (unsigned i = 0; i < 500; i++) {
        assert_int_equal(qmachine_append(&a, 100), 0);
        nanosleep(&(struct timespec){.tv_nsec = 100000}, NULL);
    }
    bytes = overhead_bytes(&a) - bytes;
    assert_true(bytes <= 200 * (10 + ((int64_t)pfs_mono_ms() - began_ms) / 4));
    qmachine_until(all_is_committed, a.journal, "it goes out without a sync");
    qmachine_down(&a);
}

static void test_quorum__an_idle_writer_hears_that_it_is_fenced(void **state)
{
    struct qmachine a, b;

    (void)state;
    start(&a, "a");
    acquire(&a);
    qmachine_write(&a, 100);
    take_over(&b, "b");
    qmachine_until(is_lost, &a, "the loss is told");
    assert_int_equal(qmachine_lost(&a), PFS_EFENCED);
    qmachine_down(&a);
    qmachine_down(&b);
}

static void test_quorum__goes_on_where_it_was(void **state)
{
    uint64_t random = 7;
    struct qmachine a;

    (void)state;
    start(&a, "a");
    for (unsigned life = 0; life < 6; life++) {
        acquire(&a);
        for (unsigned i = 0; i < 20; i++)
            qmachine_write(&a, 5000);
        for (unsigned i = 0; i < 3; i++)
            assert_int_equal(qmachine_append(&a, 3000), 0);
        qmachine_release(&a);
        if (life >= 3)
            qmachine_power_cut(&a, &random);
    }
    qmachine_wipe(&a);
    acquire(&a);
    assert_in_range(a.n, 120, 138);
    qmachine_down(&a);
}

static void test_quorum__over_segments(void **state)
{
    struct qmachine a, b;

    (void)state;
    start(&a, "a");
    acquire(&a);
    for (unsigned i = 0; i < 60; i++) {
        assert_int_equal(qmachine_append(&a, 1000000 - i), 0);
        if (i % 7 == 0)
            assert_int_equal(qmachine_sync(&a), 0);
    }
    assert_int_equal(qmachine_sync(&a), 0);
    take_over(&b, "b");
    assert_int_equal(b.n, 60);
    qmachine_release(&b);
    acquire(&b); /* nothing has to be fetched */
    qmachine_write(&b, 10);
    qmachine_down(&a);
    qmachine_down(&b);
}

/* So many records of a megabyte. */
static void commit_much(struct pfs_store *store, unsigned n)
{
    static unsigned char bytes[4000];
    struct pfs_entry entries[250];
    pfs_lsn lsn = 0;

    while (n-- > 0) {
        for (unsigned i = 0; i < 250; i++)
            entries[i] = (struct pfs_entry){.key = pfs_key(PFS_KEY_INODE, 2 + i, 0),
                                            .kind = PFS_KIND_VALUE,
                                            .len = sizeof(bytes),
                                            .data = bytes};
        assert_int_equal(pfs_store_commit(store, PFS_OP_WRITE, entries, 250, &lsn), 0);
    }
    assert_int_equal(pfs_store_sync(store, lsn), 0);
}

/* A store that holds journal for the volume's home loses some of it in a power cut, and what comes
 * behind its layers: that is fetched, into files that held what is left of the former. */
static void test_quorum__journal_that_is_held_is_lost(void **state)
{
    struct pfs_store_config config = {.dir = "a", .branch_id = 3, .page_size = 8192, .hold = 1};
    struct pfs_segment_id id = {.branch = 3};
    char name[PFS_SEGMENT_NAME];
    struct pfs_store *store;
    struct pfs_file *file;
    struct qmachine a;
    pfs_lsn flushed, head;

    (void)state;
    start(&a, "a");
    memcpy(config.uuid, world.uuid, sizeof(config.uuid));
    memcpy(id.uuid, world.uuid, sizeof(id.uuid));
    config.io = a.io;
    config.replication = pfs_quorum_replication(a.quorum);
    config.replicated = config.fresh = true;
    assert_int_equal(pfs_store_create(&config), 0);
    assert_int_equal(pfs_store_open(&config, &store), 0);
    config.fresh = false;
    commit_much(store, 60);
    assert_int_equal(pfs_store_flush(store), 0);
    flushed = pfs_store_head(store);
    commit_much(store, 20);
    head = pfs_store_head(store);
    pfs_store_abandon(store);
    for (pfs_lsn at = PFS_LSN_FIRST + PFS_SEGMENT_SIZE; at < head; at += PFS_SEGMENT_SIZE) {
        if (at > PFS_LSN_FIRST + PFS_SEGMENT_SIZE && at < flushed)
            continue;
        pfs_segment_name(name, "a/journal", at);
        assert_int_equal(a.io->ops->open(a.io, name, PFS_IO_RDWR, &file), 0);
        assert_int_equal(
            file->ops->pwritev(file, &(struct iovec){(char[100]){0}, 100}, 1, PFS_SEGMENT_HEADER),
            0);
        a.io->ops->close(file);
    }
    if (pfs_store_open(&config, &store))
        fail_msg("%s", pfs_err_message());
    assert_int_equal(pfs_store_head(store) >= head, 1);
    pfs_store_abandon(store);
    qmachine_down(&a);
}

static void test_quorum__one_may_be_missing(void **state)
{
    struct qmachine a, b;

    (void)state;
    start(&a, "a");
    acquire(&a);
    qmachine_write(&a, 100);
    skproc_kill(&nodes, 1);
    for (unsigned i = 0; i < 50; i++)
        qmachine_write(&a, 8000);
    skproc_start(&nodes, 1);
    qmachine_until(none_lags, &a, "it catches up");
    skproc_kill(&nodes, 2);
    for (unsigned i = 0; i < 50; i++)
        qmachine_write(&a, 8000);
    take_over(&b, "b"); /* from 1 and 3 */
    assert_int_equal(b.n, 101);
    qmachine_down(&a);
    qmachine_down(&b);
}

static void test_quorum__waits_while_two_are_missing(void **state)
{
    struct syncer sync;
    struct qmachine a;

    (void)state;
    start(&a, "a");
    acquire(&a);
    qmachine_write(&a, 100);
    qmachine_until(is_there, &a, "there is a quorum");
    skproc_kill(&nodes, 1);
    skproc_kill(&nodes, 2);
    assert_int_equal(qmachine_append(&a, 100), 0);
    start_sync(&sync, &a);
    qmachine_until(is_away, &a, "the quorum is away");
    assert_int_equal(sync.result, 1);
    skproc_start(&nodes, 2);
    assert_int_equal(end_sync(&sync), 0);
    qmachine_until(is_there, &a, "there is a quorum");
    qmachine_write(&a, 100);
    qmachine_down(&a);
}

static void test_quorum__one_may_hang(void **state)
{
    struct qmachine a, b;

    (void)state;
    start(&a, "a");
    acquire(&a);
    skproc_freeze(&nodes, 1, true);
    for (unsigned i = 0; i < 100; i++) /* more than all buffers take */
        qmachine_write(&a, 500000);
    take_over(&b, "b");
    assert_int_equal(b.n, 100);
    qmachine_write(&b, 100);
    skproc_freeze(&nodes, 1, false);
    qmachine_until(none_lags, &b, "it catches up");
    skproc_kill(&nodes, 3);
    qmachine_write(&b, 100);
    qmachine_down(&a);
    qmachine_down(&b);
}

static void test_quorum__two_hang(void **state)
{
    struct syncer sync;
    struct qmachine a;

    (void)state;
    start(&a, "a");
    acquire(&a);
    qmachine_write(&a, 100);
    skproc_freeze(&nodes, 1, true);
    skproc_freeze(&nodes, 3, true);
    assert_int_equal(qmachine_append(&a, 100), 0);
    start_sync(&sync, &a);
    qmachine_until(is_away, &a, "they are found to hang");
    assert_int_equal(sync.result, 1);
    skproc_freeze(&nodes, 3, false);
    assert_int_equal(end_sync(&sync), 0);
    qmachine_down(&a);
}

static void test_quorum__stop_ends_all_waiting(void **state)
{
    struct syncer sync;
    struct qmachine a, b;

    (void)state;
    start(&a, "a");
    acquire(&a);
    qmachine_write(&a, 100);
    skproc_kill(&nodes, 1);
    skproc_kill(&nodes, 2);
    assert_int_equal(qmachine_append(&a, 100), 0);
    start_sync(&sync, &a);
    start(&b, "b");
    qmachine_until(is_away, &a, "the quorum is away");
    pfs_quorum_stop(a.quorum);
    assert_int_equal(end_sync(&sync), PFS_ECANCELED);
    assert_int_equal(qmachine_sync(&a), PFS_ECANCELED);
    pfs_quorum_stop(b.quorum);
    assert_int_equal(qmachine_acquire(&b), PFS_ECANCELED);
    assert_int_equal(qmachine_lost(&a), 0);
    qmachine_down(&a);
    qmachine_down(&b);
}

static void test_quorum__a_wiped_one_is_a_stranger_until_replaced(void **state)
{
    struct pfs_members now, next;
    struct qmachine a, b;

    (void)state;
    start(&a, "a");
    assert_int_equal(pfs_quorum_learn(a.quorum, PATIENCE_MS, &now), 0);
    acquire(&a);
    for (unsigned i = 0; i < 20; i++)
        qmachine_write(&a, 8000);
    skproc_kill(&nodes, 1);
    skproc_wipe(&nodes, 1);
    skproc_start(&nodes, 1);
    qmachine_write(&a, 100);
    /* It doesn't count: with another one away there is no quorum. */
    skproc_kill(&nodes, 2);
    qmachine_until(is_away, &a, "the quorum is away");
    skproc_start(&nodes, 2);
    qmachine_until(is_there, &a, "there is a quorum");
    /* It comes back under its new identity. */
    next = now;
    next.at[0].node = (struct pfs_peer_id){0};
    assert_int_equal(pfs_quorum_set_members(a.quorum, &next), 0);
    assert_int_equal(pfs_quorum_learn(a.quorum, PATIENCE_MS, &next), 0);
    assert_int_equal(next.at[0].node.id, 1);
    assert_true(next.at[0].node.incarnation != now.at[0].node.incarnation);
    assert_int_equal(pfs_quorum_change(a.quorum, world.branch, &next, PATIENCE_MS), 0);
    qmachine_until(none_lags, &a, "it has all");
    skproc_kill(&nodes, 2);
    qmachine_write(&a, 100);
    three = next;
    take_over(&b, "b");
    assert_int_equal(b.n, 22);
    qmachine_down(&a);
    qmachine_down(&b);
}

static void test_quorum__members_are_replaced(void **state)
{
    struct pfs_members five, next = {.n = 3};
    struct qmachine a, b;

    (void)state;
    start(&a, "a");
    assert_int_equal(pfs_quorum_learn(a.quorum, PATIENCE_MS, &three), 0);
    acquire(&a);
    for (unsigned i = 0; i < 40; i++)
        qmachine_write(&a, 100000);
    skproc_start(&nodes, 4);
    skproc_start(&nodes, 5);
    five = skprocs_members(&nodes, 1, 5);
    assert_int_equal(pfs_quorum_set_members(a.quorum, &five), 0);
    assert_int_equal(pfs_quorum_learn(a.quorum, PATIENCE_MS, &five), 0);
    for (unsigned i = 0; i < 3; i++)
        next.at[i] = five.at[i + 2];
    assert_int_equal(pfs_quorum_change(a.quorum, world.branch, &next, PATIENCE_MS), 0);
    assert_int_equal(pfs_quorum_set_members(a.quorum, &next), 0);
    skproc_kill(&nodes, 1);
    skproc_kill(&nodes, 2);
    qmachine_write(&a, 100);
    qmachine_until(knows_new_members, &nodes.at[3], "3 knows of it"); /* no quorum needed it */
    skproc_kill(&nodes, 3);
    qmachine_write(&a, 100);
    qmachine_down(&a);
    /* One that starts with the old list finds the new ones by those of the old that are left. */
    skproc_start(&nodes, 3);
    take_over(&b, "b");
    assert_int_equal(b.n, 42);
    qmachine_down(&b);
}

static void test_quorum__a_change_that_cannot_be_is_taken_back(void **state)
{
    struct pfs_members before, next;
    struct qmachine a;

    (void)state;
    start(&a, "a");
    assert_int_equal(pfs_quorum_learn(a.quorum, PATIENCE_MS, &before), 0);
    acquire(&a);
    qmachine_write(&a, 100);
    next = before;
    for (unsigned i = 0; i < 2; i++) {
        next.at[i].node = (struct pfs_peer_id){100 + i, 1};
        strcpy(next.at[i].address, "127.0.0.1:1");
    }
    assert_int_equal(pfs_quorum_change(a.quorum, world.branch, &next, 300), PFS_EBUSY);
    qmachine_write(&a, 100);
    assert_int_equal(pfs_quorum_change(a.quorum, world.branch, &before, PATIENCE_MS), 0);
    assert_int_equal(pfs_quorum_change(a.quorum, 99, &before, PATIENCE_MS), PFS_EINVAL);
    next.n = 0;
    assert_int_equal(pfs_quorum_change(a.quorum, world.branch, &next, 300), PFS_EINVAL);
    qmachine_down(&a);
}

static void test_quorum__learning_names_who_is_missing(void **state)
{
    struct pfs_members members;
    struct qmachine a;

    (void)state;
    skproc_kill(&nodes, 2);
    start(&a, "a");
    qmachine_until(is_there, &a, "the other two answer");
    assert_int_equal(pfs_quorum_learn(a.quorum, 300, &members), PFS_EBUSY);
    assert_non_null(strstr(pfs_err_message(), nodes.at[2].address));
    assert_null(strstr(pfs_err_message(), nodes.at[1].address));
    skproc_start(&nodes, 2);
    assert_int_equal(pfs_quorum_learn(a.quorum, PATIENCE_MS, &members), 0);
    for (unsigned i = 0; i < 3; i++)
        assert_int_equal(members.at[i].node.id, i + 1);
    /* Two addresses of one. */
    memcpy(three.at[1].address, "localhost", 9);
    snprintf(three.at[1].address, sizeof(three.at[1].address), "localhost%s",
             strchr(three.at[0].address, ':'));
    assert_int_equal(pfs_quorum_set_members(a.quorum, &three), 0);
    assert_int_equal(pfs_quorum_learn(a.quorum, PATIENCE_MS, &members), PFS_EINVAL);
    qmachine_down(&a);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
#define TEST(name) cmocka_unit_test_setup_teardown(test_quorum__##name, setup, teardown)
        TEST(writes_and_is_taken_over),
        TEST(journal_that_nobody_waits_for_is_collected),
        TEST(an_idle_writer_hears_that_it_is_fenced),
        TEST(goes_on_where_it_was),
        TEST(over_segments),
        TEST(journal_that_is_held_is_lost),
        TEST(one_may_be_missing),
        TEST(waits_while_two_are_missing),
        TEST(one_may_hang),
        TEST(two_hang),
        TEST(stop_ends_all_waiting),
        TEST(a_wiped_one_is_a_stranger_until_replaced),
        TEST(members_are_replaced),
        TEST(a_change_that_cannot_be_is_taken_back),
        TEST(learning_names_who_is_missing),
    };

    pfs_log_set_level(PFS_LOG_ERROR);
    return cmocka_run_group_tests_name("quorum", tests, NULL, NULL);
}
