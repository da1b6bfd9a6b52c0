/* What an owner promises to writers always fits its disk, and is all handed out in the end. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdlib.h>

#include <cmocka.h>

#include "base/bytes.h"
#include "fs/volume/space/space_ledger.h"

#define MIB     (UINT64_C(1) << 20)
#define START   (16 * MIB)
#define WRITERS 6

struct writer {
    struct pfs_space_request last; /* it may arrive again */
    pfs_lsn head, holds, applied;
};

struct world {
    struct pfs_space_ledger ledger;
    struct writer writers[WRITERS];
    uint64_t available_bytes, random;
};

static uint64_t below(struct world *w, uint64_t n)
{
    w->random = w->random * 6364136223846793005u + 1442695040888963407u;
    return (w->random >> 33) % n;
}

static struct pfs_space ask(struct world *w, uint32_t branch, pfs_lsn applied,
                            const struct pfs_space_request *request)
{
    struct pfs_promise *p;
    struct pfs_space space;

    pfs_space_ledger_tidy(&w->ledger);
    assert_int_equal(pfs_space_ledger_get(&w->ledger, branch, applied, &p), 0);
    p->applied = applied;
    pfs_space_ledger_offer(&w->ledger, p, request, w->available_bytes, &space);
    pfs_space_ledger_note(p, request, space.until);
    return space;
}

/* Answers get lost, and requests arrive again after later ones. */
static void write_some(struct world *w, uint32_t i)
{
    struct writer *x = &w->writers[i];
    const struct pfs_space_request earlier = x->last;
    const uint32_t bytes = (uint32_t)(8 + below(w, MIB));
    struct pfs_space space;

    if (x->head + bytes <= x->holds) {
        x->head += bytes;
        if (below(w, 4) > 0)
            return;
    }
    x->last = (struct pfs_space_request){.since = START,
                                         .number = earlier.number + 1,
                                         .head = x->head,
                                         .committed = x->head,
                                         .holds = x->holds,
                                         .needs_bytes = bytes,
                                         .wants_bytes = below(w, 2) * below(w, 100 * MIB)};
    space = ask(w, i, x->applied, &x->last);
    if (below(w, 8) > 0)
        x->holds = space.until;
    if (earlier.number && below(w, 4) == 0)
        (void)ask(w, i, x->applied, &earlier);
}

/* In the worst case, each byte stays in the journal and in a layer. */
static void apply_some(struct world *w, struct writer *x)
{
    const uint64_t bytes = pfs_min64(x->head - x->applied, below(w, 4 * MIB));

    x->applied += bytes;
    w->available_bytes -= 2 * bytes;
}

static void test_space_ledger__what_writers_hold_fits_the_disk(void **state)
{
    (void)state;
    for (uint64_t seed = 1; seed <= 40; seed++) {
        struct world w = {.available_bytes = seed * 10 * MIB, .random = seed};

        for (unsigned i = 0; i < WRITERS; i++)
            w.writers[i] = (struct writer){.head = START, .holds = START, .applied = START};
        for (unsigned step = 0; step < 3000; step++) {
            uint64_t sum = 0;

            write_some(&w, (uint32_t)below(&w, WRITERS));
            if (below(&w, 3) == 0)
                apply_some(&w, &w.writers[below(&w, WRITERS)]);
            for (const struct writer *x = w.writers; x < w.writers + WRITERS; x++)
                sum += pfs_max64(x->holds, x->head) - x->applied;
            assert_true(2 * sum <= w.available_bytes);
        }
        assert_in_range(w.available_bytes, 0, 8 * MIB);
        free(w.ledger.at);
    }
}

static void test_space_ledger__idle_writers_leave_space(void **state)
{
    const struct pfs_space_request first = {.since = START, .number = 1, .head = START};
    const struct pfs_space_request last = {
        .since = START, .number = 2, .head = START, .leaves = true};
    struct world w = {.available_bytes = 100000 * MIB};

    (void)state;
    assert_true(ask(&w, 1, START, &first).until > START + 1024 * MIB);
    for (uint32_t branch = 2; branch <= 1000; branch++)
        assert_true(ask(&w, branch, START, &first).until >= START + MIB);
    assert_true(pfs_space_ledger_left(&w.ledger, 0, w.available_bytes) > w.available_bytes / 5 * 4);
    for (uint32_t branch = 1; branch <= 1000; branch++)
        (void)ask(&w, branch, START, &last);
    assert_int_equal(pfs_space_ledger_left(&w.ledger, 0, w.available_bytes), w.available_bytes);
    free(w.ledger.at);
}

/* Otherwise the last to come would wait as soon as the owner is away. */
static void test_space_ledger__writers_share_the_advance(void **state)
{
    struct world w = {.available_bytes = 100000 * MIB};
    pfs_lsn holds[30] = {0};

    (void)state;
    for (uint64_t round = 1; round <= 5; round++)
        for (uint32_t i = 0; i < 30; i++) {
            const struct pfs_space_request request = {
                .since = START, .number = round, .head = START, .holds = holds[i]};

            holds[i] = ask(&w, i + 1, START, &request).until;
        }
    for (uint32_t i = 0; i < 30; i++)
        assert_true(holds[i] >= START + 64 * MIB);
    free(w.ledger.at);
}

/* Applied and flushed, it will take less than is counted for it. */
static void test_space_ledger__writers_wait_for_a_backlog(void **state)
{
    const pfs_lsn end = START + 60 * MIB;
    const struct pfs_space_request ahead = {
        .since = START, .number = 1, .head = end, .committed = end, .needs_bytes = MIB};
    const struct pfs_space_request other = {
        .since = START, .number = 1, .head = START, .committed = START, .needs_bytes = MIB};
    struct world w = {.available_bytes = 100 * MIB};
    struct pfs_space space = ask(&w, 1, START, &ahead);

    (void)state;
    assert_true(space.until == end && !space.full);
    space = ask(&w, 2, START, &other);
    assert_true(space.until == START && !space.full);
    w.available_bytes = 0; /* another program has filled the disk */
    assert_true(ask(&w, 1, START, &ahead).full && ask(&w, 2, START, &other).full);
    free(w.ledger.at);
}

/* A writer that was replaced may still ask. */
static void test_space_ledger__only_the_newest_writer_lowers_a_grant(void **state)
{
    const struct pfs_space_request new = {.since = START + 48, .number = 1, .head = START + 48};
    const struct pfs_space_request old = {
        .since = START, .number = 9, .head = START, .leaves = true};
    struct world w = {.available_bytes = 1000 * MIB};
    const pfs_lsn until = ask(&w, 1, START, &new).until;

    (void)state;
    (void)ask(&w, 1, START, &old);
    assert_int_equal(w.ledger.at[0].until, until);
    free(w.ledger.at);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_space_ledger__what_writers_hold_fits_the_disk),
        cmocka_unit_test(test_space_ledger__idle_writers_leave_space),
        cmocka_unit_test(test_space_ledger__writers_share_the_advance),
        cmocka_unit_test(test_space_ledger__writers_wait_for_a_backlog),
        cmocka_unit_test(test_space_ledger__only_the_newest_writer_lowers_a_grant),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
