/* A branch that is written, flushed and forked while its children are written and read: what they
 * see of it must stay as it was at the fork. */
#include <pthread.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stdatomic.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include <cmocka.h>

#include "base/bytes.h"
#include "base/log.h"
#include "fs/store/delta.h"
#include "fs/store/layer/block_cache.h"
#include "fs/store/store.h"
#include "tests/lib/layer_model.h"
#include "tests/lib/memio.h"
#include "wal/segment.h"

#define FILES  3 /* each is counted in by one thread a branch */
#define ROUNDS 1500
#define LINE   3 /* branches: each is a child of the one before */
#define FORKS  40
#define PAGE   512
#define BLOCKS 4

struct branch {
    struct family *family;
    struct pfs_store_config config;
    char dir[32];
    struct pfs_store *store;
    uint64_t base[FILES];  /* counts at the fork */
    uint64_t begun[FILES]; /* counts before the threads begin */
};

struct family {
    struct pfs_io *io;
    struct pfs_block_cache *cache;
    struct branch line[LINE];
    atomic_bool stop;
    atomic_uint failed, forks;
};

struct worker {
    pthread_t thread;
    struct branch *branch;
    unsigned file;
};

static void expect(struct branch *b, bool holds)
{
    if (!holds)
        b->family->failed++;
}

/* --- writing --------------------------------------------------------------------------------- */

static void fill_page(unsigned char *page, unsigned file, uint64_t count)
{
    for (size_t i = 0; i < PAGE; i += 16) {
        pfs_put64(page + i, file);
        pfs_put64(page + i + 8, count);
    }
}

/* Deltas on deltas on whole pages: who goes on from a fork's count stands on the parent's pages. */
static void make_page(struct pfs_entry *e, unsigned file, uint64_t count, unsigned char *data)
{
    unsigned char old[PAGE], new[PAGE];

    *e = (struct pfs_entry){.key = pfs_key(PFS_KEY_PAGE, file + 1, count % BLOCKS), .data = data};
    e->depth = (uint8_t)((count - 1) / BLOCKS % 4);
    e->kind = e->depth ? PFS_KIND_DELTA : PFS_KIND_VALUE;
    fill_page(new, file, count);
    if (e->depth) {
        fill_page(old, file, count - BLOCKS);
        e->len = (uint32_t)pfs_delta_encode(old, new, PAGE, data, PAGE);
    } else {
        memcpy(data, new, PAGE);
        e->len = PAGE;
    }
}

static bool write_count(struct branch *b, unsigned file, uint64_t count)
{
    unsigned char page[PAGE], number[8];
    struct pfs_entry entries[2] = {{.key = pfs_key(PFS_KEY_INODE, file + 1, 0),
                                    .kind = PFS_KIND_VALUE,
                                    .len = 8,
                                    .data = number}};
    pfs_lsn lsn;

    pfs_put64(number, count);
    make_page(&entries[1], file, count, page);
    return entries[1].len > 0 && pfs_store_commit(b->store, PFS_OP_WRITE, entries, 2, &lsn) == 0;
}

static void *write_counts(void *arg)
{
    struct worker *me = arg;
    uint64_t begun = me->branch->begun[me->file];

    for (uint64_t count = begun + 1; count <= begun + ROUNDS; count++)
        expect(me->branch, write_count(me->branch, me->file, count));
    return NULL;
}

/* --- reading --------------------------------------------------------------------------------- */

/* The count of a file at lsn; the pages must be those of that count. */
static uint64_t check_file(struct branch *b, struct pfs_store *store, unsigned file, pfs_lsn lsn)
{
    struct pfs_key key = pfs_key(PFS_KEY_INODE, file + 1, 0);
    struct pfs_page_version version;
    unsigned char page[PAGE], want[PAGE];
    struct pfs_buf value;
    uint64_t count = 0;
    int err;

    pfs_buf_init(&value, 4096);
    err = pfs_store_get(store, &key, lsn, &value, NULL);
    expect(b, err == 0 || err == PFS_ENOENT);
    if (!err)
        count = pfs_get64(value.data);
    pfs_buf_release(&value);
    for (uint64_t i = 0; i < BLOCKS && i < count; i++) {
        err = pfs_store_read_page(store, file + 1, (count - i) % BLOCKS, lsn, page, &version);
        fill_page(want, file, count - i);
        expect(b, err == 0 && memcmp(page, want, PAGE) == 0);
    }
    return count;
}

/* A scan at an LSN sees each file's count as a get does. */
static void check_scan(struct branch *b, struct pfs_store *store, pfs_lsn lsn)
{
    struct pfs_key from = pfs_key(PFS_KEY_INODE, 0, 0), to = pfs_key(PFS_KEY_INODE, FILES, 0);
    uint64_t count[FILES] = {0};
    struct pfs_version v;
    struct pfs_scan *scan;
    int err = pfs_scan_begin(store, &from, &to, lsn, &scan);

    expect(b, err == 0);
    if (err)
        return;
    while ((err = pfs_scan_next(scan, &v)) == 0)
        count[v.key.a - 1] = pfs_get64(v.data);
    expect(b, err == PFS_ENOENT);
    pfs_scan_end(scan);
    for (unsigned file = 0; file < FILES; file++)
        expect(b, count[file] == check_file(b, store, file, lsn));
}

static void *read_counts(void *arg)
{
    struct worker *me = arg;
    struct branch *b = me->branch;
    uint64_t random = b->config.branch_id, seen[FILES] = {0};

    do {
        pfs_lsn head = pfs_store_head(b->store);
        pfs_lsn past = head - model_random(&random) % (head - PFS_LSN_FIRST + 1);

        for (unsigned file = 0; file < FILES; file++) {
            uint64_t count = check_file(b, b->store, file, head);

            expect(b, count >= seen[file] && count >= b->base[file]);
            expect(b, check_file(b, b->store, file, past) <= count);
            if (b->config.parent)
                expect(b, check_file(b, b->store, file, b->config.fork) == b->base[file]);
            seen[file] = count;
        }
        check_scan(b, b->store, past);
    } while (!b->family->stop);
    return NULL;
}

/* --- branches -------------------------------------------------------------------------------- */

static int open_branch(struct branch *b, struct family *f, struct branch *parent, pfs_lsn fork,
                       uint32_t id)
{
    int err;

    b->family = f;
    snprintf(b->dir, sizeof(b->dir), "b%u", (unsigned)id);
    b->config = (struct pfs_store_config){.io = f->io,
                                          .dir = b->dir,
                                          .branch_id = id,
                                          .page_size = PAGE,
                                          .background = true,
                                          .flush_journal_bytes = 65536,
                                          .segment_bytes = 16384,
                                          .cache = f->cache};
    if (parent) {
        b->config.parent = parent->store;
        b->config.fork = fork;
        b->config.start = pfs_store_child_start(parent->store, fork);
    }
    err = f->io->ops->mkdir(f->io, b->dir);
    if (!err)
        err = pfs_store_create(&b->config);
    if (!err)
        err = pfs_store_open(&b->config, &b->store);
    return err;
}

/* Fork off the last of the line, whatever is being written there, and look at the same LSN. */
static void fork_once(struct branch *of, uint32_t id)
{
    pfs_lsn lsn = pfs_store_head(of->store);
    struct pfs_store *view;
    struct branch child;

    if (pfs_store_view_open(of->store, lsn, &view)) {
        expect(of, false);
        return;
    }
    if (open_branch(&child, of->family, of, lsn, id)) {
        expect(of, false);
    } else {
        for (unsigned file = 0; file < FILES; file++) {
            uint64_t count = check_file(of, view, file, PFS_LSN_MAX);

            expect(of, count == check_file(of, of->store, file, lsn));
            expect(of, count == check_file(of, child.store, file, PFS_LSN_MAX));
            expect(of, write_count(&child, file, count + 1));
            expect(of, check_file(of, child.store, file, PFS_LSN_MAX) == count + 1);
            expect(of, check_file(of, view, file, PFS_LSN_MAX) == count);
        }
        expect(of, pfs_store_flush(child.store) == 0);
        check_scan(of, child.store, PFS_LSN_MAX);
        expect(of, pfs_store_close(child.store) == 0);
    }
    expect(of, pfs_store_close(view) == 0);
}

static void *fork_often(void *arg)
{
    struct worker *me = arg;
    struct family *f = me->branch->family;

    do {
        fork_once(me->branch, 100 + f->forks);
        f->forks++;
    } while (!f->stop && f->forks < FORKS);
    return NULL;
}

static void start_worker(struct worker *w, void *(*run)(void *), struct branch *b, unsigned file)
{
    *w = (struct worker){.branch = b, .file = file};
    assert_int_equal(pthread_create(&w->thread, NULL, run, w), 0);
}

/* A line of three branches, each with some counts of its own before the next forks off. */
static void make_line(struct family *f)
{
    f->io = memio_create();
    assert_int_equal(pfs_block_cache_create(1 << 20, &f->cache), 0);
    for (unsigned i = 0; i < LINE; i++) {
        struct branch *b = &f->line[i], *parent = i ? b - 1 : NULL;
        pfs_lsn fork = parent ? pfs_store_head(parent->store) : 0;

        assert_int_equal(open_branch(b, f, parent, fork, i + 1), 0);
        for (unsigned file = 0; file < FILES; file++) {
            b->base[file] = parent ? check_file(b, parent->store, file, fork) : 0;
            b->begun[file] = b->base[file] + 10 + i + file;
            for (uint64_t count = b->base[file]; count < b->begun[file]; count++)
                assert_true(write_count(b, file, count + 1));
        }
    }
}

static void test_store_ancestry_threads__children_of_a_busy_branch(void **state)
{
    struct worker writers[LINE][FILES], readers[LINE], forker;
    struct family f = {0};

    (void)state;
    make_line(&f);
    for (unsigned i = 0; i < LINE; i++) {
        struct branch *b = &f.line[i];

        start_worker(&readers[i], read_counts, b, 0);
        for (unsigned file = 0; file < FILES; file++)
            start_worker(&writers[i][file], write_counts, b, file);
    }
    start_worker(&forker, fork_often, &f.line[0], 0);
    for (unsigned i = 0; i < LINE; i++)
        for (unsigned file = 0; file < FILES; file++)
            pthread_join(writers[i][file].thread, NULL);
    f.stop = true;
    for (unsigned i = 0; i < LINE; i++)
        pthread_join(readers[i].thread, NULL);
    pthread_join(forker.thread, NULL);
    assert_int_equal(f.failed, 0);
    assert_in_range(f.forks, 1, FORKS);
    for (unsigned i = LINE; i-- > 0;) {
        struct branch *b = &f.line[i];
        struct pfs_store_stats stats;

        pfs_store_stats(b->store, &stats);
        assert_in_range(stats.flushes, 3, 1000);
        for (unsigned file = 0; file < FILES; file++)
            assert_int_equal(check_file(b, b->store, file, PFS_LSN_MAX), b->begun[file] + ROUNDS);
        assert_int_equal(pfs_store_close(b->store), 0);
    }
    assert_int_equal(f.failed, 0);
    pfs_block_cache_destroy(f.cache);
    f.io->ops->destroy(f.io);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_store_ancestry_threads__children_of_a_busy_branch),
    };

    pfs_log_set_level(PFS_LOG_ERROR);
    return cmocka_run_group_tests(tests, NULL, NULL);
}
