/* Reading journal that another machine writes, from real safekeepers: the bytes are those that were
 * committed, and the writer isn't disturbed. */
#include <pthread.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stdatomic.h>
#include <stddef.h>
#include <stdint.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include <cmocka.h>

#include "base/clock.h"
#include "base/log.h"
#include "tests/lib/qmachine.h"
#include "tests/lib/sknodes.h"
#include "tests/lib/skprocs.h"
#include "wal/reader.h"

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

static void start_writer(struct qmachine *m, const char *name)
{
    start(m, name);
    assert_int_equal(qmachine_acquire(m), 0);
}

/* `known` is where an earlier fetch has ended, as a store would tell. */
static int fetch_after(struct qmachine *m, pfs_lsn known, pfs_lsn to, pfs_lsn *end)
{
    struct pfs_replication *all = pfs_quorum_replication(m->quorum);
    struct pfs_acquire how = {.io = m->io,
                              .dir = m->name,
                              .id = {.branch = world.branch},
                              .first = PFS_LSN_FIRST,
                              .from = PFS_LSN_FIRST,
                              .known = known};

    memcpy(how.id.uuid, world.uuid, 16);
    return all->ops->fetch(all, &how, to, end);
}

static int fetch(struct qmachine *m, pfs_lsn to, pfs_lsn *end)
{
    return fetch_after(m, 0, to, end);
}

/* Has the reader's journal the same bytes as the writer's up to `end`, and do they end a record? */
static void check_same(struct qmachine *reader, struct qmachine *writer, pfs_lsn end)
{
    struct pfs_segment_id id = {.branch = world.branch};
    struct pfs_reader *journal;
    struct pfs_entry *entries;
    struct pfs_record rec;

    memcpy(id.uuid, world.uuid, 16);
    assert_int_equal(pfs_reader_create(reader->io, reader->name, &id, PFS_LSN_FIRST, 0, &journal),
                     0);
    pfs_reader_limit(journal, end);
    while (pfs_reader_next(journal, &rec, &entries) == 0) {
        unsigned char theirs[PFS_RECORD_HEADER];

        assert_int_equal(pfs_journal_pread(writer->journal, theirs, sizeof(theirs), rec.lsn), 0);
        assert_memory_equal(theirs, &rec.checksum, 8); /* it covers the whole record */
    }
    assert_int_equal(pfs_reader_position(journal), end);
    pfs_reader_destroy(journal);
}

static json_int_t term_of(struct qmachine *m)
{
    json_t *status = pfs_quorum_status(m->quorum);
    json_t *branch = json_array_get(json_object_get(status, "branches"), 0);
    json_int_t term = json_integer_value(json_object_get(branch, "term"));

    json_decref(status);
    return term;
}

/* --- a writer in a thread --------------------------------------------------------------------- */

struct writing {
    struct qmachine *m;
    pthread_t thread;
    atomic_bool stop;
    _Atomic pfs_lsn committed;
    unsigned len; /* of a record */
};

static void *run_writer(void *ctx)
{
    struct writing *w = ctx;

    while (!w->stop) {
        qmachine_write(w->m, w->len);
        w->committed = pfs_journal_durable(w->m->journal);
    }
    return NULL;
}

static void start_writing(struct writing *w, struct qmachine *m, unsigned len)
{
    *w = (struct writing){.m = m, .len = len, .committed = pfs_journal_durable(m->journal)};
    assert_int_equal(pthread_create(&w->thread, NULL, run_writer, w), 0);
}

static void stop_writing(struct writing *w)
{
    w->stop = true;
    pthread_join(w->thread, NULL);
}

/* --- tests ------------------------------------------------------------------------------------ */

static void test_quorum_fetch__beside_a_writer(void **state)
{
    struct qmachine a, b;
    struct writing w;
    json_int_t term;
    pfs_lsn end = 0, last = 0;

    (void)state;
    start_writer(&a, "a");
    term = term_of(&a);
    start(&b, "b");
    start_writing(&w, &a, 30000);
    for (unsigned i = 0; i < 20; i++) {
        pfs_lsn to = i % 2 ? w.committed : 0;

        assert_int_equal(fetch_after(&b, last, to, &end), 0);
        assert_true(end >= to && end >= last);
        last = end;
    }
    stop_writing(&w);
    assert_int_equal(fetch(&b, w.committed, &end), 0);
    assert_int_equal(end, w.committed);
    check_same(&b, &a, end);
    assert_int_equal(term_of(&a), term);
    assert_int_equal(qmachine_lost(&a), 0);
    qmachine_down(&a);
    qmachine_down(&b);
}

struct fetching {
    struct qmachine *m;
    pfs_lsn to, end;
    atomic_int result; /* 1: not yet */
};

static void *run_fetch(void *ctx)
{
    struct fetching *f = ctx;
    int err;

    do
        err = fetch(f->m, f->to, &f->end);
    while (err == PFS_EBUSY); /* who looks whether we have begun came first */
    f->result = err;
    return NULL;
}

/* A safekeeper has an empty file UUID.BRANCH for each branch. */
static int is_no_mark_of_4(void *ctx, const char *name)
{
    (void)ctx;
    return strcmp(strrchr(name, '.'), ".4") == 0;
}

static void test_quorum_fetch__waits_for_what_is_yet_to_come(void **state)
{
    struct fetching f = {.result = 1};
    struct qmachine a, b;
    pthread_t thread;
    pfs_lsn end;

    (void)state;
    start_writer(&a, "a");
    qmachine_write(&a, 100);
    start(&b, "b");
    f.m = &b;
    f.to = a.end + 1;
    assert_int_equal(pthread_create(&thread, NULL, run_fetch, &f), 0);
    while (fetch(&b, PFS_LSN_FIRST, &end) != PFS_EBUSY) /* it has begun */
        continue;
    assert_int_equal(f.result, 1);
    qmachine_write(&a, 100);
    pthread_join(thread, NULL);
    assert_int_equal(f.result, 0);
    assert_int_equal(f.end, a.end);
    /* A branch that nobody has is neither waited for, nor made by asking for it. */
    world.branch = 4;
    assert_int_equal(b.io->ops->mkdir(b.io, "c"), 0);
    memcpy(b.name, "c", 2);
    assert_int_equal(fetch(&b, f.to, &end), PFS_EAGAIN);
    assert_int_equal(b.io->ops->list(b.io, "1/made", is_no_mark_of_4, NULL), 0);
    /* A stop ends the waiting. */
    world.branch = 3;
    memcpy(b.name, "b", 2);
    f.result = 1;
    f.to = a.end + 1;
    assert_int_equal(pthread_create(&thread, NULL, run_fetch, &f), 0);
    while (fetch(&b, PFS_LSN_FIRST, &end) != PFS_EBUSY)
        continue;
    pfs_quorum_stop(b.quorum);
    pthread_join(thread, NULL);
    assert_int_equal(f.result, PFS_ECANCELED);
    qmachine_down(&a);
    qmachine_down(&b);
}

/* What a writer had written when it was fenced, and nobody has heard of, gives way to what was
 * committed in its place. */
static void test_quorum_fetch__where_a_fenced_writer_was(void **state)
{
    struct qmachine a, b;
    pfs_lsn end;

    (void)state;
    start_writer(&a, "a");
    for (unsigned i = 0; i < 20; i++)
        qmachine_write(&a, 5000);
    pfs_quorum_stop(a.quorum);
    start_writer(&b, "b");
    for (unsigned i = 0; i < 3; i++) /* it can't be committed any more */
        (void)!qmachine_append(&a, 3000 + i);
    qmachine_release(&a);
    pfs_quorum_destroy(a.quorum);
    qmachine_up(&a);
    for (unsigned i = 0; i < 5; i++)
        qmachine_write(&b, 700);
    assert_int_equal(fetch(&a, b.end, &end), 0);
    assert_int_equal(end, b.end);
    check_same(&a, &b, end);
    qmachine_down(&a);
    qmachine_down(&b);
}

static void test_quorum_fetch__over_segments_with_one_away(void **state)
{
    struct qmachine a, b;
    pfs_lsn end;

    (void)state;
    start_writer(&a, "a");
    for (unsigned i = 0; i < 60; i++)
        assert_int_equal(qmachine_append(&a, 1000000 - i), 0);
    assert_int_equal(qmachine_sync(&a), 0);
    skproc_kill(&nodes, 2);
    start(&b, "b");
    assert_int_equal(fetch(&b, a.end, &end), 0);
    check_same(&b, &a, end);
    qmachine_down(&a);
    qmachine_down(&b);
}

static bool has_received_journal(void *ctx)
{
    struct qmachine *m = ctx;
    json_t *status = pfs_quorum_status(m->quorum), *list, *one;
    json_int_t bytes = 0;
    size_t i;

    list = json_object_get(status, "safekeepers");
    json_array_foreach(list, i, one)
        bytes += json_integer_value(json_object_get(one, "received_bytes"));
    json_decref(status);
    return bytes > 20000;
}

/* Damaged journal is refused, and read from another safekeeper. */
static void test_quorum_fetch__from_a_damaged_disk(void **state)
{
    struct pfs_segment_id id = {.branch = world.branch};
    struct fetching f = {.result = 1};
    struct qmachine a, b;
    pthread_t thread;

    (void)state;
    memcpy(id.uuid, world.uuid, 16);
    start_writer(&a, "a");
    skproc_kill(&nodes, 2);
    for (unsigned i = 0; i < 5; i++) /* the others have all of it */
        qmachine_write(&a, 5000);
    skproc_kill(&nodes, 3);
    skproc_damage(&nodes, 1, &id, a.end - 1000);
    start(&b, "b");
    f.m = &b;
    f.to = a.end;
    assert_int_equal(pthread_create(&thread, NULL, run_fetch, &f), 0);
    qmachine_until(has_received_journal, &b, "the damaged journal arrives");
    skproc_start(&nodes, 3);
    pthread_join(thread, NULL);
    assert_int_equal(f.result, 0);
    check_same(&b, &a, f.end);
    qmachine_down(&a);
    qmachine_down(&b);
}

/* What a writer waits for reaches it however many others ask in the meantime. */
static void test_quorum_fetch__many_readers_and_a_writer(void **state)
{
    struct skwriter *w = skwriter_create(world.uuid, world.branch, NULL);
    struct pfs_message read = {.type = PFS_MSG_READ};
    struct pfs_members one;

    (void)state;
    skwriter_connect(w, nodes.at[1].address);
    sknodes_until(sk_connected, NULL, w, NULL);
    one = skwriter_members(w);
    skwriter_start(w, &one, 1);
    sknodes_until(sk_leads, NULL, w, NULL);
    skwriter_append(w, 1000);
    sknodes_until(sk_committed, NULL, w, NULL);
    w->tick_ms = UINT64_MAX; /* it doesn't ask again */
    skproc_freeze(&nodes, 1, true);
    skwriter_append(w, 1000);
    skwriter_turn(w);
    read.to = one.at[0].node;
    for (unsigned i = 1; i <= 20; i++) {
        read.from.id = i;
        skwriter_send(w, nodes.at[1].address, &read);
    }
    skproc_freeze(&nodes, 1, false);
    sknodes_until(sk_committed, NULL, w, NULL);
    skwriter_destroy(w);
}

/* --- journal that was let go ------------------------------------------------------------------ */

struct trimmed {
    struct sknodes nodes;
    struct qmachine *writer;
    pfs_lsn lsn;
};

static bool all_have_trimmed(void *ctx)
{
    struct trimmed *t = ctx;
    bool all = true;

    for (unsigned id = 1; id <= 3; id++) {
        json_t *report = sknode_report(&t->nodes, id);

        all &= sknode_lsn(sknode_branch(report, world.branch), "first") == t->lsn;
        json_decref(report);
    }
    return all;
}

static void test_quorum_fetch__what_is_gone(void **state)
{
    static struct trimmed t;
    struct pfs_members members = {.n = 3};
    struct qmachine a, b;
    pfs_lsn end;

    (void)state;
    qworld_init(&world, 3);
    sknodes_begin(&t.nodes);
    for (unsigned id = 1; id <= 3; id++) {
        t.nodes.at[id].config.keep_all = false;
        sknode_start(&t.nodes, id);
        memcpy(members.at[id - 1].address, t.nodes.at[id].address, 64);
    }
    qmachine_init(&a, &world, t.nodes.top, "a", &members);
    qmachine_up(&a);
    assert_int_equal(qmachine_acquire(&a), 0);
    qmachine_write(&a, 5000);
    t.lsn = a.end;
    qmachine_write(&a, 5000);
    a.replica->ops->elsewhere(a.replica, t.lsn);
    qmachine_until(all_have_trimmed, &t, "it is let go");
    qmachine_init(&b, &world, t.nodes.top, "b", &members);
    qmachine_up(&b);
    assert_int_equal(fetch(&b, 0, &end), PFS_ENOENT);
    assert_int_equal(end, t.lsn);
    qmachine_down(&a);
    qmachine_down(&b);
    sknodes_end(&t.nodes);
}

/* --- barriers --------------------------------------------------------------------------------- */

static struct skwriter *elect_writer(void)
{
    struct skwriter *w = skwriter_create(world.uuid, world.branch, NULL);
    struct pfs_members members;

    for (unsigned id = 1; id <= 3; id++)
        skwriter_connect(w, nodes.at[id].address);
    sknodes_until(sk_connected, NULL, w, NULL);
    members = skwriter_members(w);
    skwriter_start(w, &members, 1);
    sknodes_until(sk_leads, NULL, w, NULL);
    return w;
}

static bool all_follow(struct skwriter *w, void *ctx)
{
    (void)ctx;
    for (unsigned i = 0; i < w->core.n_peers; i++)
        if (w->core.peers[i].flush != w->end)
            return false;
    return true;
}

/* Commit a record, without telling the safekeepers so: a writer does that at its ticks. */
static void commit_quietly(struct skwriter *w)
{
    w->tick_ms = UINT64_MAX;
    skwriter_append(w, 1000);
    sknodes_until(sk_committed, NULL, w, NULL);
}

/* The barrier finds `end`, and the journal can be read up to there. */
static void check_barrier(struct qmachine *m, pfs_lsn end)
{
    struct pfs_replication *all = pfs_quorum_replication(m->quorum);
    struct pfs_segment_id id = {.branch = world.branch};
    pfs_lsn lsn;

    memcpy(id.uuid, world.uuid, 16);
    assert_int_equal(all->ops->barrier(all, &id, &lsn), 0);
    assert_int_equal(lsn, end);
    assert_int_equal(fetch(m, end, &lsn), 0);
    assert_int_equal(lsn, end);
}

static void test_quorum_fetch__barrier_needs_no_writer(void **state)
{
    struct skwriter *w = elect_writer();
    struct qmachine b;
    pfs_lsn end;

    (void)state;
    start(&b, "b");
    commit_quietly(w);
    check_barrier(&b, w->end); /* the writer stalls meanwhile */
    commit_quietly(w);
    end = w->end;
    skwriter_destroy(w);
    check_barrier(&b, end);
    qmachine_down(&b);
}

/* Safekeepers 1 and 3 commit a record, and 3 fails. */
static void commit_past_the_second(struct skwriter *w)
{
    skwriter_append(w, 1000);
    sknodes_until(all_follow, NULL, w, NULL);
    skwriter_disconnect(w, nodes.at[2].address);
    commit_quietly(w);
    skproc_kill(&nodes, 3);
}

static void test_quorum_fetch__barrier_has_safekeepers_fetch_from_each_other(void **state)
{
    struct skwriter *w = elect_writer();
    struct qmachine b;

    (void)state;
    commit_past_the_second(w);
    start(&b, "b");
    check_barrier(&b, w->end);
    skwriter_connect(w, nodes.at[2].address); /* it wasn't fenced */
    w->tick_ms = 0;
    skwriter_append(w, 1000);
    sknodes_until(sk_committed, NULL, w, NULL);
    skwriter_destroy(w);
    qmachine_down(&b);
}

/* The second safekeeper never hears of the branch, so it can't fetch it either. */
static void test_quorum_fetch__barrier_settles_by_an_election_if_it_must(void **state)
{
    struct skwriter *w = skwriter_create(world.uuid, world.branch, NULL);
    struct pfs_members members;
    struct qmachine b;
    pfs_lsn end;

    (void)state;
    for (unsigned id = 1; id <= 3; id++)
        skwriter_connect(w, nodes.at[id].address);
    sknodes_until(sk_connected, NULL, w, NULL);
    members = skwriter_members(w);
    skwriter_disconnect(w, nodes.at[2].address);
    skwriter_start(w, &members, 1);
    sknodes_until(sk_leads, NULL, w, NULL);
    commit_quietly(w);
    end = w->end;
    skwriter_destroy(w);
    skproc_kill(&nodes, 3);
    start(&b, "b");
    check_barrier(&b, end);
    assert_false(pfs_quorum_has(b.quorum, world.branch));
    qmachine_down(&b);
}

static void test_quorum_fetch__hold_settles_the_tail_of_a_dead_writer(void **state)
{
    struct skwriter *w = skwriter_create(world.uuid, world.branch, NULL);
    struct pfs_segment_id id = {.branch = world.branch};
    struct pfs_replication *all;
    struct pfs_members members;
    struct qmachine b;
    pfs_lsn acknowledged, end, again;

    (void)state;
    memcpy(id.uuid, world.uuid, 16);
    for (unsigned i = 1; i <= 3; i++)
        skwriter_connect(w, nodes.at[i].address);
    sknodes_until(sk_connected, NULL, w, NULL);
    members = skwriter_members(w);
    skwriter_start(w, &members, 1);
    sknodes_until(sk_leads, NULL, w, NULL);
    commit_quietly(w);
    acknowledged = w->end;
    start(&b, "b");
    all = pfs_quorum_replication(b.quorum);
    assert_int_equal(all->ops->hold(all, &id, PFS_ACQUIRE_IF_FREE, &end), PFS_EBUSY);
    skwriter_destroy(w);
    assert_int_equal(all->ops->hold(all, &id, PFS_ACQUIRE_TAKEOVER, &end), 0);
    assert_int_equal(end, acknowledged);
    assert_int_equal(all->ops->hold(all, &id, PFS_ACQUIRE_IF_FREE, &again), 0);
    assert_int_equal(again, end);
    all->ops->let_go(all, id.branch);
    assert_int_equal(fetch(&b, end, &again), 0);
    assert_int_equal(again, end);
    all->ops->let_go(all, id.branch);
    assert_false(pfs_quorum_has(b.quorum, id.branch));
    qmachine_down(&b);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
#define TEST(name) cmocka_unit_test_setup_teardown(test_quorum_fetch__##name, setup, teardown)
        TEST(beside_a_writer),
        TEST(waits_for_what_is_yet_to_come),
        TEST(where_a_fenced_writer_was),
        TEST(over_segments_with_one_away),
        TEST(many_readers_and_a_writer),
        TEST(from_a_damaged_disk),
        TEST(barrier_needs_no_writer),
        TEST(barrier_has_safekeepers_fetch_from_each_other),
        TEST(barrier_settles_by_an_election_if_it_must),
        TEST(hold_settles_the_tail_of_a_dead_writer),
        cmocka_unit_test(test_quorum_fetch__what_is_gone),
    };

    pfs_log_set_level(PFS_LOG_ERROR);
    return cmocka_run_group_tests_name("quorum_fetch", tests, NULL, NULL);
}
