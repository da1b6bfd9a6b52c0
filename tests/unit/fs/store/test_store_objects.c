/* A store whose layers are objects, and lose their files. */
#include <pthread.h>
#include <sched.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stdatomic.h>
#include <stddef.h>
#include <stdint.h>
#include <stdlib.h>
#include <string.h>

#include <cmocka.h>

#include "base/bytes.h"
#include "base/log.h"
#include "fs/store/store_impl.h"
#include "tests/lib/layer_model.h"
#include "tests/lib/memio.h"
#include "tests/lib/object_io.h"
#include "tests/lib/store_model.h"

#define DIR "branches/1"

struct fixture {
    struct history h;
    struct pfs_io *objects, *remote_io;
};

static int setup(void **state)
{
    struct fixture *f = calloc(1, sizeof(*f));
    struct pfs_io *io = memio_create();

    if (!f || io->ops->mkdir(io, "branches") || io->ops->mkdir(io, DIR))
        return -1;
    f->objects = memio_create();
    f->remote_io = object_io_create(f->objects);
    history_init(&f->h, io, 5);
    history_close(&f->h);
    f->h.config.remote_io = f->remote_io;
    f->h.config.layer_bytes = 3000;
    history_open(&f->h);
    *state = f;
    return 0;
}

static int teardown(void **state)
{
    struct fixture *f = *state;
    struct pfs_io *io = f->h.io;

    history_release(&f->h);
    f->remote_io->ops->destroy(f->remote_io);
    f->objects->ops->destroy(f->objects);
    io->ops->destroy(io);
    free(f);
    return 0;
}

/* Each makes one layer: appended pages get their own only if they fill a part of layer_bytes. */
static void flushes(struct history *h, unsigned n)
{
    h->store->config.layer_bytes = 1 << 30;
    while (n-- > 0) {
        history_commits(h, 15);
        assert_int_equal(pfs_store_flush(h->store), 0);
    }
    h->store->config.layer_bytes = h->config.layer_bytes;
}

static int count(void *ctx, const char *name)
{
    (void)name;
    ++*(unsigned *)ctx;
    return 0;
}

static unsigned files(struct fixture *f)
{
    unsigned n = 0;

    assert_int_equal(f->h.io->ops->list(f->h.io, DIR "/layers", count, &n), 0);
    return n;
}

static void test_store_objects__opening_costs_no_request(void **state)
{
    struct fixture *f = *state;
    struct pfs_store_stats stats;

    flushes(&f->h, 20);
    assert_int_equal(object_io_evict_all(f->objects, f->h.store), 20);
    assert_int_equal(files(f), 0);
    object_io_reads(f->remote_io);
    for (unsigned crash = 0; crash < 2; crash++) {
        if (crash)
            history_abandon(&f->h);
        else
            history_close(&f->h);
        history_open(&f->h);
        pfs_store_stats(f->h.store, &stats);
        assert_int_equal(stats.layers, 20);
        assert_int_equal(object_io_reads(f->remote_io), 0);
    }
    history_check_all(&f->h, 10);
    assert_true(object_io_reads(f->remote_io) >= 20);
    flushes(&f->h, 2);
    assert_int_equal(files(f), 2);
    history_check_all(&f->h, 10);
    assert_int_equal(pfs_store_verify(f->h.store, NULL, NULL), 0);
}

/* Journal that layers have is only held for the volume's home: where it is damaged, less is. */
static void test_store_objects__held_journal_is_damaged(void **state)
{
    const pfs_lsn second = PFS_LSN_FIRST + 8192;
    struct fixture *f = *state;
    char name[PFS_SEGMENT_NAME];
    unsigned char *bytes;
    size_t len;

    history_close(&f->h);
    f->h.config.hold = 1;
    history_open(&f->h);
    flushes(&f->h, 20);
    history_abandon(&f->h);
    history_open(&f->h);
    assert_int_equal(pfs_store_hold_journal(f->h.store, PFS_HOLD_HOME, 1), PFS_LSN_FIRST);
    history_abandon(&f->h);
    pfs_segment_name(name, DIR "/journal", second);
    bytes = memio_bytes(f->h.io, name, &len);
    assert_non_null(bytes);
    memset(bytes, 0, PFS_SEGMENT_HEADER);
    history_open(&f->h);
    assert_int_equal(pfs_store_hold_journal(f->h.store, PFS_HOLD_HOME, 1), second + 8192);
    history_check_all(&f->h, 10);
}

/* Marks go on from the last one, which is far. */
static void test_store_objects__time_goes_on(void **state)
{
    struct fixture *f = *state;
    struct pfs_time_mark before, after;

    flushes(&f->h, 1);
    assert_int_equal(pfs_marks_at_lsn(f->h.store, PFS_LSN_MAX, &before), 0);
    assert_int_equal(object_io_evict_all(f->objects, f->h.store), 1);
    history_abandon(&f->h);
    f->h.config.mark_ns = 1;
    history_open(&f->h);
    memio_fail_at(f->objects, 1, PFS_EIO, true); /* without it there are no marks */
    history_commits(&f->h, 3);
    memio_fail_at(f->objects, 0, 0, false);
    assert_int_equal(pfs_marks_at_lsn(f->h.store, PFS_LSN_MAX, &after), 0);
    assert_int_equal(after.lsn, before.lsn);
    history_commits(&f->h, 3);
    assert_int_equal(pfs_marks_at_lsn(f->h.store, PFS_LSN_MAX, &after), 0);
    assert_true(after.lsn > before.lsn);
    assert_int_equal(after.epoch_lsn, before.epoch_lsn);
}

static void test_store_objects__merges_what_is_away(void **state)
{
    struct fixture *f = *state;
    unsigned made;

    for (unsigned i = 0; i < 4; i++) {
        flushes(&f->h, 6);
        if (i != 2) /* then some are here */
            assert_true(object_io_evict_all(f->objects, f->h.store) >= 6);
        flushes(&f->h, 1);
        assert_int_equal(pfs_store_compact(f->h.store, PFS_COMPACT_FULL, NULL, NULL), 0);
        made = files(f);
        assert_in_range(made, 1, 200);
        assert_int_equal(f->h.store->n_runs, 1);
        assert_int_equal(made, f->h.store->runs[0]->n);
        history_check_all(&f->h, 10);
        if (i % 2)
            history_abandon(&f->h);
        else
            history_close(&f->h);
        history_open(&f->h);
        assert_int_equal(files(f), made);
        history_check_all(&f->h, 10);
    }
}

/* Nothing is asked of object storage for each block when all are read. */
static void test_store_objects__reads_ahead(void **state)
{
    struct fixture *f = *state;

    history_close(&f->h);
    f->h.config.layer_bytes = 0;
    history_open(&f->h);
    flushes(&f->h, 60);
    assert_int_equal(pfs_store_compact(f->h.store, PFS_COMPACT_FULL, NULL, NULL), 0);
    flushes(&f->h, 1);
    assert_int_equal(object_io_evict_all(f->objects, f->h.store), 2);
    object_io_reads(f->remote_io);
    assert_int_equal(pfs_store_verify(f->h.store, NULL, NULL), 0);
    assert_int_equal(object_io_reads(f->remote_io), 2);
    assert_int_equal(pfs_store_compact(f->h.store, PFS_COMPACT_FULL, NULL, NULL), 0);
    assert_in_range(object_io_reads(f->remote_io), 1, 4);
    history_check_all(&f->h, 10);
}

static void note_file(void *ctx, const char *file, uint64_t offset, const char *text)
{
    (void)file, (void)offset;
    assert_non_null(strstr(text, ctx));
}

static void test_store_objects__an_object_that_is_missing(void **state)
{
    struct fixture *f = *state;
    struct pfs_manifest_layer *l;
    struct pfs_buf value;
    char name[256];

    flushes(&f->h, 2);
    assert_int_equal(object_io_evict_all(f->objects, f->h.store), 2);
    history_close(&f->h);
    history_open(&f->h);
    l = &f->h.store->manifest.runs[1].layers[0];
    pfs_manifest_object_name(name, 1, l);
    assert_int_equal(f->objects->ops->unlink(f->objects, name), 0);
    pfs_buf_init(&value, 4096);
    assert_int_equal(pfs_store_get(f->h.store, &l->first, PFS_LSN_MAX, &value, NULL), PFS_ECORRUPT);
    assert_non_null(strstr(pfs_err_message(), name));
    pfs_buf_release(&value);
    assert_int_equal(pfs_store_verify(f->h.store, note_file, name), PFS_ECORRUPT);
}

static void sum_reads(void *ctx, const struct pfs_store_layer *layer)
{
    assert_true(layer->size_bytes > 0);
    *(uint64_t *)ctx += layer->reads;
}

static void test_store_objects__says_what_is_read(void **state)
{
    struct fixture *f = *state;
    uint64_t reads = 0;

    flushes(&f->h, 5);
    history_close(&f->h);
    history_open(&f->h);
    pfs_store_layers(f->h.store, sum_reads, &reads);
    assert_int_equal(reads, 0);
    history_check_all(&f->h, 2);
    pfs_store_layers(f->h.store, sum_reads, &reads);
    assert_true(reads >= 5);
    reads = 0;
    pfs_store_layers(f->h.store, sum_reads, &reads);
    assert_int_equal(reads, 0);
    assert_int_equal(pfs_store_evict_layer(f->h.store, 12345), PFS_ENOENT);
}

/* --- beside readers, writers and merges ------------------------------------------------------- */

#define INOS   4
#define BLOCKS 16
#define ROUNDS 60

struct world {
    struct pfs_store *stores[3]; /* a branch, a child of it, a view of it */
    pfs_lsn fork;
    atomic_bool stop;
    atomic_uint reads, wrong;
};

/* Each page says which it is and from which LSN it was written. */
static void write_some(struct world *w, struct pfs_store *store, uint64_t *random)
{
    unsigned char page[HISTORY_PAGE];
    struct pfs_entry entry = {.kind = PFS_KIND_VALUE, .len = sizeof(page), .data = page};
    pfs_lsn lsn;

    for (unsigned i = 0; i < 40; i++) {
        entry.key =
            pfs_key(PFS_KEY_PAGE, 1 + model_random(random) % INOS, model_random(random) % BLOCKS);
        memset(page, (int)i, sizeof(page));
        pfs_put64(page, entry.key.a);
        pfs_put64(page + 8, entry.key.b);
        pfs_put64(page + 16, pfs_store_head(store));
        if (pfs_store_commit(store, PFS_OP_WRITE, &entry, 1, &lsn))
            w->wrong++;
    }
}

static void *reader(void *arg)
{
    struct world *w = arg;
    uint64_t random = (uintptr_t)&random;

    while (!w->stop) {
        struct pfs_store *store = w->stores[model_random(&random) % 3];
        uint64_t ino = 1 + model_random(&random) % INOS, block = model_random(&random) % BLOCKS;
        pfs_lsn head = pfs_store_head(store);
        pfs_lsn lsn = w->fork + model_random(&random) % (head - w->fork + 1);
        unsigned char page[HISTORY_PAGE];
        struct pfs_page_version version;

        if (pfs_store_read_page(store, ino, block, lsn, page, &version) || !version.lsn ||
            version.lsn > lsn || pfs_get64(page) != ino || pfs_get64(page + 8) != block ||
            pfs_get64(page + 16) >= version.lsn)
            w->wrong++;
        w->reads++;
    }
    return NULL;
}

/* Merges what is due, and once more at the end: then there was something. */
static void *merger(void *arg)
{
    struct world *w = arg;
    bool last;

    do {
        last = w->stop;
        for (unsigned i = 0; i < 2; i++)
            if (pfs_store_compact(w->stores[i], PFS_COMPACT_NORMAL, NULL, NULL))
                w->wrong++;
    } while (!last);
    return NULL;
}

static void write_all(struct pfs_store *store)
{
    unsigned char page[HISTORY_PAGE] = {0};
    struct pfs_entry entry = {.kind = PFS_KIND_VALUE, .len = sizeof(page), .data = page};
    pfs_lsn lsn;

    for (uint64_t i = 0; i < INOS * BLOCKS; i++) {
        entry.key = pfs_key(PFS_KEY_PAGE, 1 + i / BLOCKS, i % BLOCKS);
        pfs_put64(page, entry.key.a);
        pfs_put64(page + 8, entry.key.b);
        assert_int_equal(pfs_store_commit(store, PFS_OP_WRITE, &entry, 1, &lsn), 0);
    }
}

static void test_store_objects__evicted_beside_readers(void **state)
{
    struct fixture *f = *state;
    struct pfs_store_config config = f->h.config;
    struct world w = {0};
    uint64_t random = 3;
    pthread_t threads[4];
    unsigned evicted = 0;

    history_close(&f->h);
    config.background = true;
    config.layer_bytes = 20000;
    config.flush_journal_bytes = 1 << 20;
    assert_int_equal(pfs_store_open(&config, &w.stores[0]), 0);
    write_all(w.stores[0]);
    w.fork = pfs_store_head(w.stores[0]);
    config.dir = "branches/2";
    config.branch_id = 2;
    config.parent = w.stores[0];
    config.fork = w.fork;
    config.start = pfs_store_child_start(w.stores[0], w.fork);
    assert_int_equal(config.io->ops->mkdir(config.io, config.dir), 0);
    assert_int_equal(pfs_store_create(&config), 0);
    assert_int_equal(pfs_store_open(&config, &w.stores[1]), 0);
    assert_int_equal(pfs_store_view_open(w.stores[0], w.fork, &w.stores[2]), 0);
    for (unsigned i = 0; i < 4; i++)
        assert_int_equal(pthread_create(&threads[i], NULL, i ? reader : merger, &w), 0);
    for (unsigned i = 0; i < ROUNDS; i++) {
        struct pfs_store *store = w.stores[i % 2];

        write_some(&w, store, &random);
        assert_int_equal(pfs_store_flush(store), 0);
        evicted += object_io_evict_all(f->objects, store);
        while (w.reads < 2 * (i + 1)) /* the readers keep up */
            sched_yield();
    }
    w.stop = true;
    for (unsigned i = 0; i < 4; i++)
        pthread_join(threads[i], NULL);
    assert_int_equal(w.wrong, 0);
    assert_true(w.reads > 100);
    assert_in_range(evicted, ROUNDS / 2, 100 * ROUNDS);
    assert_true(w.stores[0]->merges > 0);
    for (unsigned i = 3; i-- > 0;)
        assert_int_equal(pfs_store_close(w.stores[i]), 0);
}

#define TEST(f) cmocka_unit_test_setup_teardown(f, setup, teardown)

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(test_store_objects__opening_costs_no_request),
        TEST(test_store_objects__time_goes_on),
        TEST(test_store_objects__merges_what_is_away),
        TEST(test_store_objects__reads_ahead),
        TEST(test_store_objects__an_object_that_is_missing),
        TEST(test_store_objects__says_what_is_read),
        TEST(test_store_objects__evicted_beside_readers),
        TEST(test_store_objects__held_journal_is_damaged),
    };

    pfs_log_set_level(PFS_LOG_ERROR);
    return cmocka_run_group_tests(tests, NULL, NULL);
}
