/* A store whose journal is on a quorum: what counts is what the quorum has. */
#include <pthread.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdlib.h>
#include <string.h>

#include <cmocka.h>

#include "fs/store/store_impl.h"
#include "tests/lib/memio.h"
#include "tests/lib/memquorum.h"
#include "tests/lib/store_model.h"
#include "wal/segment.h"

#define SEED 4711

struct fixture {
    struct memquorum *q;
    struct memquorum_machine *machine;
    struct pfs_io *io;
    struct history h;
};

/* A store of this machine from now on; what was is not closed. */
static void on_machine(struct fixture *x, bool fresh)
{
    x->machine = memquorum_machine(x->q);
    x->h.config.replication = memquorum_replication(x->machine);
    x->h.config.replicated = true;
    x->h.config.fresh = fresh;
}

static int setup(void **state)
{
    struct fixture *x = calloc(1, sizeof(*x));

    x->io = memio_create();
    x->q = memquorum_create();
    if (x->io->ops->mkdir(x->io, "branches") || x->io->ops->mkdir(x->io, "branches/1"))
        return -1;
    history_init(&x->h, x->io, SEED);
    history_close(&x->h);
    on_machine(x, true);
    history_open(&x->h);
    x->h.config.fresh = false;
    *state = x;
    return 0;
}

static int teardown(void **state)
{
    struct fixture *x = *state;

    history_release(&x->h);
    memquorum_machine_close(x->machine);
    memquorum_destroy(x->q);
    x->io->ops->destroy(x->io);
    free(x);
    return 0;
}

/* What was committed past lsn is no part of history any more. */
static void forget_past(struct history *h, pfs_lsn lsn)
{
    size_t n = 0;

    for (size_t i = 0; i < h->n; i++) {
        if (h->v[i].lsn <= lsn)
            h->v[n++] = h->v[i];
        else
            free(h->v[i].bytes);
    }
    h->n = n;
}

/* The machine dies; another mount on the same disk. */
static void crash(struct fixture *x)
{
    history_abandon(&x->h);
    memquorum_machine_close(x->machine);
    on_machine(x, false);
}

/* Another machine, with an empty disk. */
static void move(struct fixture *x)
{
    x->io->ops->destroy(x->io);
    x->io = x->h.io = x->h.config.io = memio_create();
    assert_int_equal(x->io->ops->mkdir(x->io, "branches"), 0);
    assert_int_equal(x->io->ops->mkdir(x->io, "branches/1"), 0);
    assert_int_equal(pfs_store_create(&x->h.config), 0);
}

static pfs_lsn synced(struct fixture *x)
{
    pfs_lsn lsn = pfs_store_head(x->h.store);

    assert_int_equal(pfs_store_sync(x->h.store, lsn), 0);
    assert_int_equal(pfs_store_durable(x->h.store), lsn);
    return lsn;
}

static void said(const char *words)
{
    if (!strstr(pfs_err_message(), words))
        fail_msg("no \"%s\" in: %s", words, pfs_err_message());
}

/* --- tests ------------------------------------------------------------------------------------ */

static void test_store_replicated__keeps_what_the_quorum_has(void **state)
{
    struct fixture *x = *state;

    for (unsigned round = 0; round < 6; round++) {
        pfs_lsn lsn;

        history_commits(&x->h, 40);
        lsn = synced(x);
        history_commits(&x->h, 5); /* nobody waits for these */
        assert_true(pfs_store_durable(x->h.store) < pfs_store_head(x->h.store));
        crash(x);
        history_open(&x->h);
        forget_past(&x->h, lsn);
        history_check_all(&x->h, 20);
    }
}

static void test_store_replicated__a_clean_end_is_all_there(void **state)
{
    struct fixture *x = *state;

    history_commits(&x->h, 100);
    history_close(&x->h);
    assert_true(memquorum_end(x->q, 1) > 0);
    history_open(&x->h);
    history_check_all(&x->h, 20);
}

/* The journal is fetched from its start, and more of it than memory would take is flushed on the
 * way. */
static void test_store_replicated__another_machine_has_everything(void **state)
{
    struct fixture *x = *state;
    struct pfs_store_stats stats;
    pfs_lsn lsn;

    history_commits(&x->h, 1500);
    lsn = synced(x);
    history_commits(&x->h, 3);
    crash(x);
    move(x);
    history_open(&x->h);
    pfs_store_stats(x->h.store, &stats);
    assert_true(stats.flushes > 0);
    assert_true(stats.memtables <= 3 + 1);
    forget_past(&x->h, lsn);
    history_check_all(&x->h, 50);
    history_commits(&x->h, 20);
    synced(x);
    crash(x);
    history_open(&x->h);
    history_check_all(&x->h, 50);
}

static void test_store_replicated__journal_that_is_gone_is_an_error(void **state)
{
    struct fixture *x = *state;

    history_commits(&x->h, 100);
    synced(x);
    crash(x);
    move(x);
    memquorum_trim(x->q, 1, PFS_LSN_FIRST + 8192);
    assert_int_equal(pfs_store_open(&x->h.config, &x->h.store), PFS_ENOENT);
    said("no longer has");
    x->h.store = NULL;
}

/* Another machine's store, made of nothing. */
static struct pfs_store *open_elsewhere_as(struct fixture *x, struct pfs_io *io,
                                           struct memquorum_machine *machine,
                                           enum pfs_store_role role)
{
    struct pfs_store_config config = x->h.config;
    struct pfs_store *store;

    config.io = io;
    config.replication = memquorum_replication(machine);
    config.role = role;
    assert_int_equal(io->ops->mkdir(io, "branches"), 0);
    assert_int_equal(io->ops->mkdir(io, "branches/1"), 0);
    assert_int_equal(pfs_store_create(&config), 0);
    assert_int_equal(pfs_store_open(&config, &store), 0);
    return store;
}

static struct pfs_store *open_elsewhere(struct fixture *x, struct pfs_io *io,
                                        struct memquorum_machine *machine)
{
    return open_elsewhere_as(x, io, machine, PFS_STORE_WRITER);
}

/* What one store has written is looked for in another. */
static void check_in(struct fixture *x, struct pfs_store *store, unsigned every)
{
    struct pfs_store *own = x->h.store;

    x->h.store = store;
    history_check_all(&x->h, every);
    x->h.store = own;
}

/* A child on the other machine, upon the store that follows. */
static void write_child(struct fixture *x, struct pfs_io *io, struct memquorum_machine *machine,
                        struct pfs_store *parent)
{
    struct pfs_store_config config = x->h.config;
    struct pfs_entry value = {.key = pfs_key(PFS_KEY_INODE, 7, 0),
                              .kind = PFS_KIND_VALUE,
                              .data = "of the child",
                              .len = 12};
    struct pfs_store *child;
    pfs_lsn lsn;

    config.io = io;
    config.replication = memquorum_replication(machine);
    config.dir = "branches/2";
    config.branch_id = 2;
    config.parent = parent;
    config.fork = pfs_store_head(parent);
    config.start = pfs_store_child_start(parent, config.fork);
    config.fresh = true;
    assert_int_equal(io->ops->mkdir(io, "branches/2"), 0);
    assert_int_equal(pfs_store_create(&config), 0);
    assert_int_equal(pfs_store_open(&config, &child), 0);
    assert_int_equal(pfs_store_commit(child, PFS_OP_SETATTR, &value, 1, &lsn), 0);
    assert_int_equal(pfs_store_sync(child, lsn), 0);
    assert_int_equal(pfs_store_close(child), 0);
}

/* Another machine opens a child while its parent is written here, and follows the parent; then it
 * takes the parent over. */
static void test_store_replicated__followers_disturb_nobody(void **state)
{
    struct fixture *x = *state;
    struct memquorum_machine *elsewhere = memquorum_machine(x->q);
    struct pfs_io *io = memio_create();
    struct pfs_store *mine = x->h.store, *follower;
    struct pfs_store_stats stats;
    pfs_lsn lsn;

    history_commits(&x->h, 700);
    lsn = synced(x);
    follower = open_elsewhere_as(x, io, elsewhere, PFS_STORE_FOLLOWER);
    assert_int_equal(pfs_store_head(follower), lsn);
    check_in(x, follower, 40);
    write_child(x, io, elsewhere, follower);

    for (unsigned i = 0; i < 20; i++) { /* more than memory takes: it is flushed on the way */
        history_commits(&x->h, 60);
        lsn = synced(x);
        assert_int_equal(pfs_store_follow(follower, lsn), 0);
        assert_int_equal(pfs_store_head(follower), lsn);
    }
    check_in(x, follower, 60);
    pfs_store_stats(follower, &stats);
    assert_true(stats.flushes > 0);

    history_commits(&x->h, 10);
    lsn = synced(x);
    assert_int_equal(pfs_store_lead(follower), 0);
    assert_int_equal(pfs_store_lead(follower), 0); /* it does already */
    assert_true(pfs_store_head(follower) >= lsn);
    history_commits(&x->h, 1);
    assert_int_equal(pfs_store_sync(mine, pfs_store_head(mine)), PFS_EFENCED);
    forget_past(&x->h, lsn);
    x->h.store = follower;
    history_check_all(&x->h, 60);
    history_commits(&x->h, 300);
    synced(x);
    history_check_all(&x->h, 60);
    history_close(&x->h);
    x->h.store = mine;
    memquorum_machine_close(elsewhere);
    io->ops->destroy(io);
}

static void test_store_replicated__a_newer_writer_fences(void **state)
{
    struct fixture *x = *state;
    struct memquorum_machine *elsewhere = memquorum_machine(x->q);
    struct pfs_io *io = memio_create();
    struct pfs_store *mine = x->h.store, *other;
    struct pfs_entry none = {0};
    pfs_lsn lsn, last;

    history_commits(&x->h, 50);
    lsn = synced(x);
    history_commits(&x->h, 2);
    other = open_elsewhere(x, io, elsewhere); /* while the first one still lives */
    assert_int_equal(pfs_store_sync(mine, pfs_store_head(mine)), PFS_EFENCED);
    assert_int_equal(pfs_store_commit(mine, PFS_OP_TIMES, &none, 0, &last), PFS_EFENCED);
    assert_int_equal(pfs_store_flush(mine), PFS_EFENCED);
    history_check_all(&x->h, 5); /* reads go on */

    forget_past(&x->h, lsn);
    x->h.store = other;
    history_check_all(&x->h, 5);
    history_commits(&x->h, 30);
    history_close(&x->h);
    x->h.store = mine;
    memquorum_machine_close(elsewhere);
    io->ops->destroy(io);

    crash(x); /* the first comes back, and goes on from where the other one was */
    history_open(&x->h);
    history_check_all(&x->h, 20);
}

struct waiter {
    struct pfs_store *store;
    int err;
};

static void *wait_for_head(void *arg)
{
    struct waiter *w = arg;

    w->err = pfs_store_sync(w->store, pfs_store_head(w->store));
    return NULL;
}

static void test_store_replicated__stop_ends_a_wait(void **state)
{
    struct fixture *x = *state;
    struct waiter w = {.store = x->h.store};
    pthread_t thread;
    pfs_lsn lsn;

    history_commits(&x->h, 30);
    lsn = synced(x);
    memquorum_set_down(x->q, true);
    history_commits(&x->h, 3);
    history_check_all(&x->h, 5); /* reads need no quorum */
    assert_int_equal(pthread_create(&thread, NULL, wait_for_head, &w), 0);
    memquorum_stop(x->machine);
    assert_int_equal(pthread_join(thread, NULL), 0);
    assert_int_equal(w.err, PFS_ECANCELED);
    assert_int_equal(pfs_store_close(x->h.store), PFS_ECANCELED);
    x->h.store = NULL;
    memquorum_machine_close(x->machine);

    memquorum_set_down(x->q, false);
    on_machine(x, false);
    history_open(&x->h);
    forget_past(&x->h, lsn);
    history_check_all(&x->h, 20);
}

/* Without the quorum only what is known to be committed is shown. */
static void test_store_replicated__read_alone(void **state)
{
    struct fixture *x = *state;
    pfs_lsn first, second;

    history_commits(&x->h, 60);
    first = synced(x);
    history_commits(&x->h, 1); /* says that first was committed */
    second = synced(x);
    history_commits(&x->h, 1);
    history_commits(&x->h, 1);
    crash(x);
    memquorum_set_down(x->q, true);
    x->h.config.role = PFS_STORE_READER;
    history_open(&x->h);
    assert_true(pfs_store_head(x->h.store) >= first && pfs_store_head(x->h.store) <= second);
    history_check(&x->h, first);
    history_close(&x->h);
    x->h.config.role = PFS_STORE_WRITER;
    memquorum_set_down(x->q, false);
    history_open(&x->h);
    assert_true(pfs_store_head(x->h.store) >= second);
    forget_past(&x->h, second);
    history_check_all(&x->h, 10);
}

/* A copy that lost in a power cut what the quorum has is no damage, but isn't the state either. */
static void test_store_replicated__a_copy_that_is_short(void **state)
{
    struct fixture *x = *state;
    unsigned char *bytes;
    size_t len;

    history_commits(&x->h, 60);
    history_close(&x->h);
    bytes = memio_bytes(x->io, "branches/1/journal/0000000001000000.seg", &len);
    if (!bytes) /* of small segments */
        bytes = memio_bytes(x->io, "branches/1/journal/0000000001002000.seg", &len);
    assert_non_null(bytes);
    memset(bytes + PFS_SEGMENT_HEADER + 200, 0, len - PFS_SEGMENT_HEADER - 200);
    x->h.config.role = PFS_STORE_READER;
    assert_int_equal(pfs_store_open(&x->h.config, &x->h.store), PFS_ENOENT);
    said("mount the volume");
    x->h.config.role = PFS_STORE_WRITER;
    history_open(&x->h);
    history_check_all(&x->h, 20);
}

/* --- a store that becomes replicated ---------------------------------------------------------- */

static int setup_local(void **state)
{
    struct fixture *x = calloc(1, sizeof(*x));

    x->io = memio_create();
    x->q = memquorum_create();
    if (x->io->ops->mkdir(x->io, "branches") || x->io->ops->mkdir(x->io, "branches/1"))
        return -1;
    history_init(&x->h, x->io, SEED);
    x->h.config.flush_journal_bytes = 1 << 20; /* nothing is flushed */
    history_abandon(&x->h);
    history_open(&x->h);
    *state = x;
    return 0;
}

static void test_store_replicated__local_journal_is_the_beginning(void **state)
{
    struct fixture *x = *state;

    history_commits(&x->h, 100);
    history_close(&x->h);
    on_machine(x, true);
    history_open(&x->h);
    history_check_all(&x->h, 20);
    history_commits(&x->h, 20);
    synced(x);
    crash(x);
    move(x);
    history_open(&x->h);
    history_check_all(&x->h, 30);
}

/* Interrupted before the quorum had anything new, and however often. */
static void test_store_replicated__beginning_can_be_repeated(void **state)
{
    struct fixture *x = *state;

    history_commits(&x->h, 100);
    history_close(&x->h);
    for (unsigned i = 0; i < 3; i++) {
        on_machine(x, true);
        history_open(&x->h);
        history_check_all(&x->h, 5);
        history_abandon(&x->h);
        memquorum_machine_close(x->machine);
    }
    on_machine(x, true);
    history_open(&x->h);
    history_commits(&x->h, 5);
    synced(x);
    history_check_all(&x->h, 20);
}

/* So a follower's layers don't separate a delta from the base that the writer had at hand. */
static void test_store_replicated__memtables_end_together(void **state)
{
    struct fixture *x = *state;
    struct memquorum_machine *elsewhere = memquorum_machine(x->q);
    struct pfs_io *io = memio_create();
    struct pfs_store *follower;
    struct pfs_store_stats ours, theirs;
    bool more = true;

    history_commits(&x->h, 30);
    assert_int_equal(pfs_store_flush(x->h.store), 0); /* now they begin at different records */
    history_commits(&x->h, 500);
    synced(x);
    follower = open_elsewhere_as(x, io, elsewhere, PFS_STORE_FOLLOWER);
    while (more)
        assert_int_equal(pfs_store_flush_one(follower, &more), 0);
    for (more = true; more;)
        assert_int_equal(pfs_store_flush_one(x->h.store, &more), 0);
    pfs_store_stats(x->h.store, &ours);
    pfs_store_stats(follower, &theirs);
    assert_true(theirs.flushes > 1);
    assert_int_equal(ours.flushed, theirs.flushed);
    pfs_store_abandon(follower);
    memquorum_machine_close(elsewhere);
    io->ops->destroy(io);
}

int main(void)
{
#define TEST(name)  cmocka_unit_test_setup_teardown(name, setup, teardown)
#define LOCAL(name) cmocka_unit_test_setup_teardown(name, setup_local, teardown)
    const struct CMUnitTest tests[] = {
        TEST(test_store_replicated__keeps_what_the_quorum_has),
        TEST(test_store_replicated__a_clean_end_is_all_there),
        TEST(test_store_replicated__another_machine_has_everything),
        TEST(test_store_replicated__journal_that_is_gone_is_an_error),
        TEST(test_store_replicated__a_newer_writer_fences),
        TEST(test_store_replicated__followers_disturb_nobody),
        TEST(test_store_replicated__memtables_end_together),
        TEST(test_store_replicated__stop_ends_a_wait),
        TEST(test_store_replicated__read_alone),
        TEST(test_store_replicated__a_copy_that_is_short),
        LOCAL(test_store_replicated__local_journal_is_the_beginning),
        LOCAL(test_store_replicated__beginning_can_be_repeated),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
