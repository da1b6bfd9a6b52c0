/* A pageserver follows a branch that others write, from real safekeepers: what it shows at an LSN
 * is what its writer wrote, and was committed, while safekeepers and the pageserver are restarted,
 * writers change, and somebody reads all the time. */
#include <pthread.h>
#include <sched.h>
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

#include "base/bytes.h"
#include "base/log.h"
#include "consensus/client/quorum.h"
#include "fs/serve/ingest.h"
#include "fs/volume/volume_follow.h"
#include "tests/lib/memio.h"
#include "tests/lib/sknodes.h"

#define INODES  20
#define BYTES   50000 /* of each: a segment has some 300 */
#define COMMITS 4000

static const uint8_t uuid[16] = {1, 2, 3, 4};

/* Commit c gives inode 1 + c % INODES the value c. */
struct model {
    pfs_lsn end[COMMITS];
    atomic_uint n;
    _Atomic pfs_lsn head; /* of the writer; all up to there is noted */
};

struct pageserver {
    struct pfs_io *io;
    struct pfs_quorum *quorum;
    struct pfs_volume_dir *volume_dir;
    struct pfs_volume *volume;
    struct pfs_ingest *ingest;
    pthread_t reader;
    atomic_bool stop;  /* the reader */
    atomic_uint reads; /* the reader's */
};

struct writer {
    struct pfs_io *io;
    struct pfs_quorum *quorum;
    struct pfs_store *store;
    pfs_lsn
        began; /* its journal's end when it was elected: all that was committed before is below */
};

static struct sknodes nodes;
static struct pfs_members members;
static struct model model;
static struct pageserver ps;
static struct writer writer;

/* Also for threads that aren't cmocka's. */
static void must(int err)
{
    if (err) {
        fprintf(stderr, "%s\n", pfs_err_message());
        abort();
    }
}

static void must_be(bool yes, const char *what)
{
    if (!yes) {
        fprintf(stderr, "not so: %s\n", what);
        abort();
    }
}

static struct pfs_quorum *new_quorum(void)
{
    struct pfs_quorum_config config = {.members = members};
    struct pfs_quorum *q;

    memcpy(config.uuid, uuid, 16);
    must(pfs_quorum_create(&config, &q));
    return q;
}

/* --- what it shows ---------------------------------------------------------------------------- */

static void check_inode(struct pfs_store *store, unsigned i, unsigned n, struct pfs_buf *value)
{
    const struct pfs_key key = pfs_key(PFS_KEY_INODE, 1 + i, 0);
    const int err = pfs_store_get(store, &key, PFS_LSN_MAX, value, NULL);

    if (i >= n) {
        must_be(err == PFS_ENOENT, "an inode isn't there before it is written");
        return;
    }
    must(err);
    must_be(value->len == BYTES && pfs_get64(value->data) == i + (n - 1 - i) / INODES * INODES,
            "an inode has what was written last");
}

/* The store shows the branch at `end`. */
static void check(struct pfs_store *store, pfs_lsn end)
{
    struct pfs_buf value;
    unsigned n;

    while (model.head < end) /* its writer is about to note it */
        (void)sched_yield();
    for (n = model.n; n > 0 && model.end[n - 1] > end; n--)
        continue;
    pfs_buf_init(&value, 1 << 20);
    for (unsigned i = 0; i < INODES; i++)
        check_inode(store, i, n, &value);
    pfs_buf_release(&value);
}

/* Returns its end. */
static pfs_lsn check_head(bool all)
{
    struct pfs_store *store;
    uint64_t prev;
    pfs_lsn end;

    must(pfs_volume_head(ps.volume, 1, all, &store, &end, &prev));
    if (model.head) /* a writer has begun */
        check(store, end);
    pfs_volume_put(ps.volume, store);
    return end;
}

static void check_past(unsigned commit)
{
    struct pfs_store *store;

    must(pfs_volume_at(ps.volume, 1, model.end[commit], &store));
    check(store, model.end[commit]);
    pfs_volume_put(ps.volume, store);
}

/* --- the pageserver --------------------------------------------------------------------------- */

static void *keep_reading(void *arg)
{
    pfs_lsn last = 0;

    (void)arg;
    while (!ps.stop) {
        const pfs_lsn end = check_head(false);

        must_be(end >= last, "the state that is read grows");
        last = end;
        ps.reads++;
    }
    return NULL;
}

static void start_pageserver(bool first)
{
    struct pfs_follower_config follower = {.members = members};
    struct pfs_volume_config config = {.background = true,
                                       .role = PFS_AS_OWNER,
                                       .flush_journal_bytes = 2 << 20,
                                       .safekeepers = first ? &members : NULL};

    ps.quorum = new_quorum();
    if (first)
        must(pfs_quorum_learn(ps.quorum, 30000, &members));
    must(pfs_volume_dir_open_io(ps.io, PFS_VOLUME_WRITE, &ps.volume_dir));
    config.volume_dir = ps.volume_dir;
    config.replication = pfs_quorum_replication(ps.quorum);
    must(pfs_volume_open(&config, &ps.volume));
    memcpy(follower.uuid, uuid, 16);
    must(pfs_ingest_start(ps.volume, &follower, &ps.ingest));
    (void)check_head(true); /* that makes it a branch of the safekeepers */
    ps.stop = false;
    must_be(pthread_create(&ps.reader, NULL, keep_reading, NULL) == 0, "there is a thread");
}

static void stop_pageserver(bool kill)
{
    ps.stop = true;
    pthread_join(ps.reader, NULL);
    pfs_ingest_stop(ps.ingest);
    if (kill)
        pfs_volume_abandon(ps.volume);
    else
        must(pfs_volume_close(ps.volume));
    pfs_volume_dir_close(ps.volume_dir);
    pfs_quorum_destroy(ps.quorum);
}

/* --- the writer ------------------------------------------------------------------------------- */

/* On a machine whose disk is empty. */
static void start_writer(void)
{
    struct pfs_store_config config = {
        .dir = "branches/1", .branch_id = 1, .page_size = 8192, .background = true};

    memcpy(config.uuid, uuid, 16);
    writer.quorum = new_quorum();
    writer.io = config.io = memio_create();
    must(config.io->ops->mkdir(config.io, "branches"));
    must(config.io->ops->mkdir(config.io, "branches/1"));
    must(pfs_store_create(&config));
    config.replicated = true;
    config.replication = pfs_quorum_replication(writer.quorum);
    must(pfs_store_open(&config, &writer.store));
    model.head = writer.began = pfs_store_head(writer.store);
}

static void stop_writer(bool kill)
{
    if (kill)
        pfs_store_abandon(writer.store);
    else
        must(pfs_store_close(writer.store));
    pfs_quorum_destroy(writer.quorum);
    writer.io->ops->destroy(writer.io);
}

static void write_some(unsigned n)
{
    static unsigned char bytes[BYTES];

    while (n-- > 0) {
        const unsigned c = model.n;
        const struct pfs_entry entry = {.key = pfs_key(PFS_KEY_INODE, 1 + c % INODES, 0),
                                        .kind = PFS_KIND_VALUE,
                                        .len = BYTES,
                                        .data = bytes};

        pfs_put64(bytes, c);
        must(pfs_store_commit(writer.store, PFS_OP_WRITE, &entry, 1, &model.end[c]));
        model.n = c + 1;
        model.head = pfs_store_head(writer.store);
    }
}

static void write_synced(unsigned n)
{
    write_some(n);
    must(pfs_store_sync(writer.store, PFS_LSN_MAX));
}

/* A writer learns from its first acknowledgements how far the journal is committed. A pageserver
 * may know it before, from the safekeepers. */
static void check_committed(void)
{
    const pfs_lsn end = check_head(false);

    assert_true(end <= writer.began || end <= pfs_store_durable(writer.store));
}

/* --- tests ------------------------------------------------------------------------------------ */

static int setup(void **state)
{
    (void)state;
    sknodes_begin(&nodes);
    members.n = 3;
    for (unsigned id = 1; id <= 3; id++) {
        sknode_start(&nodes, id);
        memcpy(members.at[id - 1].address, nodes.at[id].address, 64);
    }
    ps.io = memio_create();
    must(pfs_volume_dir_format(ps.io, 8192, uuid, 1, 1));
    start_pageserver(true);
    start_writer();
    return 0;
}

static int teardown(void **state)
{
    (void)state;
    stop_writer(false);
    stop_pageserver(false);
    ps.io->ops->destroy(ps.io);
    sknodes_end(&nodes);
    return 0;
}

/* What comes is flushed in the background. */
static void wait_for_layers(pfs_lsn lsn)
{
    struct pfs_followed_lsns lsns = {0};

    while (lsns.flushed < lsn) {
        (void)nanosleep(&(struct timespec){.tv_nsec = 1000000}, NULL);
        must(pfs_volume_followed(ps.volume, 1, &lsns));
    }
}

static void disturb(unsigned round)
{
    const unsigned id = 1 + round % 3;

    switch (round % 4) {
    case 0:
        sknode_stop(&nodes, id);
        write_synced(20);
        sknode_start(&nodes, id);
        break;
    case 1:
        stop_writer(round % 8 == 1);
        start_writer();
        break;
    case 2:
        stop_pageserver(round % 8 == 2);
        write_synced(20);
        start_pageserver(false);
        break;
    default:
        break;
    }
}

static void test_ingest__shows_what_was_committed(void **state)
{
    (void)state;
    for (unsigned round = 0; round < 8; round++) {
        pfs_lsn synced;

        write_some(40);
        check_committed();
        write_synced(1);
        synced = model.end[model.n - 1];
        assert_true(check_head(true) >= synced);
        disturb(round);
        check_committed();
        check_past(model.n / 2);
    }
    assert_true(ps.reads > 0);
    wait_for_layers(model.end[model.n / 2]);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup_teardown(test_ingest__shows_what_was_committed, setup, teardown),
    };

    pfs_log_set_level(PFS_LOG_ERROR);
    return cmocka_run_group_tests_name("ingest", tests, NULL, NULL);
}
