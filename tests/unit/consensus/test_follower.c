/* Following branches that are written, from real safekeepers: all that is committed comes, in
 * order, as it was written, whatever happens to one of them. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdlib.h>
#include <string.h>

#include <cmocka.h>

#include "base/clock.h"
#include "base/log.h"
#include "consensus/client/follower.h"
#include "tests/lib/qmachine.h"
#include "tests/lib/sknodes.h"
#include "tests/lib/skprocs.h"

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

static void start_writer(struct qmachine *m, const char *name)
{
    qmachine_init(m, &world, nodes.top, name, &three);
    qmachine_up(m);
    assert_int_equal(qmachine_acquire(m), 0);
}

static struct pfs_follower *start_follower(uint64_t window_bytes, uint64_t buffer_bytes)
{
    struct pfs_follower_config config = {
        .members = three, .window_bytes = window_bytes, .buffer_bytes = buffer_bytes};
    struct pfs_follower *f;

    memcpy(config.uuid, world.uuid, 16);
    assert_int_equal(pfs_follower_create(&config, &f), 0);
    return f;
}

/* The next piece goes on at *at, and is what the writer has there. False: none arrives in time. */
static bool take_piece(struct pfs_follower *f, struct qmachine *writer, pfs_lsn *at,
                       unsigned timeout_ms)
{
    static unsigned char theirs[PFS_SEGMENT_SIZE];
    const struct pfs_followed *piece;
    int err = pfs_follower_next(f, timeout_ms, &piece);

    if (err == PFS_EAGAIN)
        return false;
    assert_int_equal(err, 0);
    assert_int_equal(piece->branch, world.branch);
    assert_int_equal(piece->first, 0);
    assert_int_equal(piece->begin, *at);
    assert_true(piece->end > piece->begin && piece->end <= piece->commit);
    assert_true(piece->commit <= pfs_journal_end(writer->journal));
    assert_int_equal(pfs_journal_pread(writer->journal, theirs, piece->len, piece->begin), 0);
    assert_memory_equal(theirs, piece->data, piece->len);
    *at = piece->end;
    pfs_follower_done(f, piece);
    return true;
}

static void take_all(struct pfs_follower *f, struct qmachine *writer, pfs_lsn *at)
{
    while (*at < writer->end)
        assert_true(take_piece(f, writer, at, 30000));
}

static void test_follower__gets_all_of_it(void **state)
{
    pfs_lsn at = PFS_LSN_FIRST;
    struct pfs_follower *f;
    struct qmachine a;

    (void)state;
    f = start_follower(0, 0);
    assert_int_equal(pfs_follower_add(f, world.branch, at), 0); /* before there is one */
    assert_int_equal(pfs_follower_add(f, world.branch, at), PFS_EEXIST);
    start_writer(&a, "a");
    for (unsigned i = 0; i < 100; i++) {
        qmachine_write(&a, 1 + i * 997 % 20000);
        if (i % 10 == 0)
            take_all(f, &a, &at);
    }
    for (unsigned i = 0; i < 40; i++) /* over segments */
        assert_int_equal(qmachine_append(&a, 1000000 - i), 0);
    assert_int_equal(qmachine_sync(&a), 0);
    take_all(f, &a, &at);
    assert_int_equal(qmachine_lost(&a), 0);
    pfs_follower_remove(f, world.branch);
    pfs_follower_destroy(f);
    qmachine_down(&a);
}

static const char *source_of(struct pfs_follower *f, char address[64])
{
    json_t *status = pfs_follower_status(f);
    json_t *branch = json_array_get(json_object_get(status, "branches"), 0);
    const char *source = json_string_value(json_object_get(branch, "source"));

    snprintf(address, 64, "%s", source ? source : "");
    json_decref(status);
    return address;
}

static unsigned id_of(const char *address)
{
    for (unsigned id = 1; id <= 3; id++)
        if (strcmp(nodes.at[id].address, address) == 0)
            return id;
    fail_msg("no safekeeper is at '%s'", address);
    return 0;
}

/* The one that it reads from is killed, then another stops without a word. */
static void test_follower__changes_its_source(void **state)
{
    pfs_lsn at = PFS_LSN_FIRST;
    struct pfs_follower *f;
    char address[64];
    struct qmachine a;
    unsigned id;

    (void)state;
    start_writer(&a, "a");
    qmachine_write(&a, 5000);
    f = start_follower(0, 0);
    assert_int_equal(pfs_follower_add(f, world.branch, at), 0);
    take_all(f, &a, &at);
    id = id_of(source_of(f, address));
    skproc_kill(&nodes, id);
    for (unsigned i = 0; i < 20; i++)
        qmachine_write(&a, 5000);
    take_all(f, &a, &at);
    assert_true(id_of(source_of(f, address)) != id);
    skproc_start(&nodes, id);
    for (unsigned i = 0; i < 20; i++)
        qmachine_write(&a, 5000);
    take_all(f, &a, &at);
    id = id_of(source_of(f, address));
    skproc_freeze(&nodes, id, true);
    for (unsigned i = 0; i < 20; i++)
        qmachine_write(&a, 5000);
    take_all(f, &a, &at);
    assert_true(id_of(source_of(f, address)) != id);
    skproc_freeze(&nodes, id, false);
    pfs_follower_destroy(f);
    qmachine_down(&a);
}

/* Memory is bounded while nobody takes what comes, and then all of it is there. */
static void test_follower__that_is_slow(void **state)
{
    const uint64_t window = 4 << 20, buffer = 1 << 20;
    const struct pfs_followed *piece;
    pfs_lsn at = PFS_LSN_FIRST;
    struct pfs_follower *f;
    struct qmachine a;
    json_t *status;

    (void)state;
    start_writer(&a, "a");
    f = start_follower(window, buffer);
    assert_int_equal(pfs_follower_add(f, world.branch, at), 0);
    for (unsigned i = 0; i < 30; i++) {
        assert_int_equal(qmachine_append(&a, 1000000), 0);
        assert_int_equal(qmachine_sync(&a), 0);
    }
    assert_int_equal(pfs_follower_next(f, 30000, &piece), 0);
    assert_int_equal(piece->begin, at);
    at = piece->end;
    status = pfs_follower_status(f);
    assert_in_range(json_integer_value(json_object_get(status, "queued_bytes")), 1,
                    window + PFS_RECORD_MAX); /* of 30 MB */
    json_decref(status);
    pfs_follower_done(f, piece);
    take_all(f, &a, &at);
    assert_int_equal(pfs_follower_next(f, 0, &piece), PFS_EAGAIN);
    pfs_follower_stop(f);
    assert_int_equal(pfs_follower_next(f, 30000, &piece), PFS_ECANCELED);
    pfs_follower_destroy(f);
    qmachine_down(&a);
}

/* Journal of long ago, from safekeepers that have been started anew and have not opened it. */
static void test_follower__catches_up(void **state)
{
    pfs_lsn at = PFS_LSN_FIRST;
    struct pfs_follower *f;
    struct qmachine a;

    (void)state;
    start_writer(&a, "a");
    for (unsigned i = 0; i < 50; i++)
        assert_int_equal(qmachine_append(&a, 1000000 - i), 0);
    assert_int_equal(qmachine_sync(&a), 0);
    for (unsigned id = 1; id <= 3; id++) {
        skproc_kill(&nodes, id);
        skproc_start(&nodes, id);
    }
    f = start_follower(0, 0);
    assert_int_equal(pfs_follower_add(f, world.branch, at), 0);
    take_all(f, &a, &at);
    pfs_follower_destroy(f);
    qmachine_down(&a);
}

/* Damaged journal is refused, and comes from another safekeeper. */
static void test_follower__a_damaged_disk(void **state)
{
    struct pfs_segment_id id = {.branch = world.branch};
    pfs_lsn at = PFS_LSN_FIRST;
    struct pfs_follower *f;
    struct qmachine a;

    (void)state;
    memcpy(id.uuid, world.uuid, 16);
    start_writer(&a, "a");
    skproc_kill(&nodes, 2);
    for (unsigned i = 0; i < 5; i++) /* the others have all of it */
        qmachine_write(&a, 5000);
    skproc_kill(&nodes, 3);
    skproc_damage(&nodes, 1, &id, a.end - 1000);
    f = start_follower(0, 0);
    assert_int_equal(pfs_follower_add(f, world.branch, at), 0);
    while (take_piece(f, &a, &at, 300)) /* what stands before the damage */
        assert_true(at < a.end);
    skproc_start(&nodes, 3);
    take_all(f, &a, &at);
    pfs_follower_destroy(f);
    qmachine_down(&a);
}

/* --- journal that was let go ------------------------------------------------------------------ */

struct trimmed {
    struct sknodes nodes;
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

static void test_follower__what_is_gone(void **state)
{
    static struct trimmed t;
    const struct pfs_followed *piece;
    struct pfs_follower *f;
    struct qmachine a;
    pfs_lsn at;

    (void)state;
    qworld_init(&world, 3);
    sknodes_begin(&t.nodes);
    three = (struct pfs_members){.n = 3};
    for (unsigned id = 1; id <= 3; id++) {
        t.nodes.at[id].config.keep_all = false;
        sknode_start(&t.nodes, id);
        memcpy(three.at[id - 1].address, t.nodes.at[id].address, 64);
    }
    qmachine_init(&a, &world, t.nodes.top, "a", &three);
    qmachine_up(&a);
    assert_int_equal(qmachine_acquire(&a), 0);
    qmachine_write(&a, 5000);
    t.lsn = at = a.end;
    qmachine_write(&a, 5000);
    a.replica->ops->elsewhere(a.replica, t.lsn);
    qmachine_until(all_have_trimmed, &t, "it is let go");
    f = start_follower(0, 0);
    assert_int_equal(pfs_follower_add(f, world.branch, PFS_LSN_FIRST), 0);
    assert_int_equal(pfs_follower_next(f, 30000, &piece), 0);
    assert_int_equal(piece->first, t.lsn);
    assert_int_equal(piece->begin, piece->end);
    pfs_follower_done(f, piece);
    pfs_follower_remove(f, world.branch);
    assert_int_equal(pfs_follower_add(f, world.branch, at), 0);
    take_all(f, &a, &at);
    pfs_follower_destroy(f);
    qmachine_down(&a);
    sknodes_end(&t.nodes);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
#define TEST(name) cmocka_unit_test_setup_teardown(test_follower__##name, setup, teardown)
        TEST(gets_all_of_it), TEST(changes_its_source),
        TEST(that_is_slow),   TEST(catches_up),
        TEST(a_damaged_disk), cmocka_unit_test(test_follower__what_is_gone),
    };

    pfs_log_set_level(PFS_LOG_ERROR);
    return cmocka_run_group_tests_name("follower", tests, NULL, NULL);
}
