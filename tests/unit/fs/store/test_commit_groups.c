/* Concurrent commits share one write to the journal, and one rate while merges are behind. */
#include <pthread.h>
#include <sched.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdlib.h>
#include <string.h>

#include <cmocka.h>

#include "base/clock.h"
#include "fs/store/merge/compact.h"
#include "fs/store/store_impl.h"
#include "tests/lib/memio.h"
#include "tests/lib/store_model.h"

#define WRITERS 16

struct writer {
    struct pfs_store *store;
    pthread_t thread;
    unsigned char page[HISTORY_PAGE];
    uint64_t block;
    pfs_lsn lsn;
    int err;
};

struct world {
    struct history h;
    struct writer writers[WRITERS];
};

static void *commit_page(void *arg)
{
    struct writer *w = arg;
    const struct pfs_entry entry = {.key = pfs_key(PFS_KEY_PAGE, 9, w->block),
                                    .kind = PFS_KIND_VALUE,
                                    .len = HISTORY_PAGE - 3,
                                    .data = w->page};

    w->err = pfs_store_commit(w->store, PFS_OP_WRITE, &entry, 1, &w->lsn);
    return NULL;
}

static unsigned committing(struct pfs_store *s)
{
    unsigned n;

    pthread_mutex_lock(&s->queue.mu);
    n = s->queue.has_leader;
    for (const struct pfs_commit *c = s->queue.first; c; c = c->next)
        n++;
    pthread_mutex_unlock(&s->queue.mu);
    return n;
}

/* Let all writers commit at once. With `fails`, the first write to the disk finds no space. */
static void commit_together(struct world *x, bool fails)
{
    struct pfs_store *s = x->h.store;

    pthread_mutex_lock(&s->commit_mu);
    for (unsigned i = 0; i < WRITERS; i++) {
        struct writer *w = &x->writers[i];

        *w = (struct writer){.store = s, .block = i};
        memset(w->page, (int)i + 1, HISTORY_PAGE - 3);
        assert_int_equal(pthread_create(&w->thread, NULL, commit_page, w), 0);
        while (committing(s) <= i)
            sched_yield();
    }
    memio_fail_at(x->h.io, fails, PFS_ENOSPC, false);
    pthread_mutex_unlock(&s->commit_mu);
    for (unsigned i = 0; i < WRITERS; i++)
        pthread_join(x->writers[i].thread, NULL);
}

/* Each page that was committed is there from its own LSN on, and the others aren't. */
static void check_pages(struct world *x)
{
    for (const struct writer *w = x->writers; w < x->writers + WRITERS; w++) {
        unsigned char page[HISTORY_PAGE];
        struct pfs_page_version version;

        assert_int_equal(pfs_store_read_page(x->h.store, 9, w->block, PFS_LSN_MAX, page, &version),
                         0);
        assert_int_equal(version.lsn, w->err ? 0 : w->lsn);
        if (!w->err)
            assert_memory_equal(page, w->page, HISTORY_PAGE);
    }
}

static struct world *begin(uint32_t segment_bytes, uint64_t flush_bytes)
{
    struct world *x = calloc(1, sizeof(*x));
    struct pfs_io *io = memio_create();

    assert_non_null(x);
    assert_int_equal(io->ops->mkdir(io, "branches"), 0);
    assert_int_equal(io->ops->mkdir(io, "branches/1"), 0);
    x->h = (struct history){.io = io,
                            .config = {.io = io,
                                       .dir = "branches/1",
                                       .branch_id = 1,
                                       .page_size = HISTORY_PAGE,
                                       .mark_ns = UINT64_MAX,
                                       .flush_journal_bytes = flush_bytes,
                                       .segment_bytes = segment_bytes}};
    assert_int_equal(pfs_store_create(&x->h.config), 0);
    history_open(&x->h);
    x->writers[0] = (struct writer){.store = x->h.store, .block = WRITERS};
    commit_page(&x->writers[0]); /* this reserves space in the journal */
    assert_int_equal(x->writers[0].err, 0);
    return x;
}

/* Check the pages, also after a recovery. */
static void end(struct world *x)
{
    check_pages(x);
    history_abandon(&x->h);
    history_open(&x->h);
    check_pages(x);
    history_close(&x->h);
    x->h.io->ops->destroy(x->h.io);
    free(x);
}

static void test_commit_groups__waiting_commits_share_one_write(void **state)
{
    struct world *x = begin(1 << 16, 0);
    const struct pfs_store *s = x->h.store;

    (void)state;
    commit_together(x, false);
    assert_int_equal(s->commits, 1 + WRITERS);
    assert_int_equal(s->journal_writes, 2);
    assert_true(s->commit_wait_ns > 0 && s->commit_busy_ns > 0);
    for (unsigned i = 0; i < WRITERS; i++)
        assert_true(x->writers[i].err == 0 &&
                    (i == 0 || x->writers[i].lsn > x->writers[i - 1].lsn));
    end(x);
}

static void test_commit_groups__a_failed_write_fails_only_the_leader(void **state)
{
    struct world *x = begin(1 << 16, 0);

    (void)state;
    commit_together(x, true);
    for (unsigned i = 0; i < WRITERS; i++)
        assert_int_equal(x->writers[i].err, i == 0 ? PFS_ENOSPC : 0);
    end(x);
}

static void test_commit_groups__end_with_their_segment(void **state)
{
    struct world *x = begin(1 << 12, 0);

    (void)state;
    commit_together(x, false);
    assert_int_equal(x->h.store->commits, 1 + WRITERS);
    assert_in_range(x->h.store->journal_writes, 4, WRITERS - 4);
    end(x);
}

/* A pageserver ends its memtables at the same records, although it knows nothing of groups. */
static void test_commit_groups__end_with_their_memtable(void **state)
{
    enum { RECORD = PFS_RECORD_HEADER + PFS_RECORD_ENTRY + HISTORY_PAGE };
    struct world *x = begin(1 << 16, (uint64_t)10 * RECORD);
    const struct pfs_store *s = x->h.store;

    (void)state;
    commit_together(x, false);
    assert_int_equal(s->n_frozen, 1);
    assert_int_equal(pfs_memtable_count(s->frozen[0].memtable->mt), 10);
    end(x);
}

/* No upkeep task runs here, so the writer that finds all memtables full flushes one. */
static void test_commit_groups__writers_wait_for_a_flush_one_by_one(void **state)
{
    struct world *x = begin(1 << 16, (uint64_t)2 * HISTORY_PAGE);
    const struct pfs_store *s = x->h.store;

    (void)state;
    commit_together(x, false);
    assert_int_equal(s->commits, 1 + WRITERS);
    assert_true(s->flushes > 0 && s->flush_wait_ns > 0);
    end(x);
}

enum { BULK_COMMITS = 10, BULK_PAGES = 40 };

static void *commit_in_bulk(void *arg)
{
    struct writer *w = arg;
    struct pfs_entry entries[BULK_PAGES];

    for (unsigned i = 0; i < BULK_PAGES; i++)
        entries[i] = (struct pfs_entry){.key = pfs_key(PFS_KEY_PAGE, 10, i),
                                        .kind = PFS_KIND_VALUE,
                                        .len = HISTORY_PAGE,
                                        .data = w->page};
    for (unsigned i = 0; i < BULK_COMMITS && !w->err; i++)
        w->err = pfs_store_commit(w->store, PFS_OP_WRITE, entries, BULK_PAGES, &w->lsn);
    return NULL;
}

static void test_commit_groups__many_writers_get_the_rate_of_one(void **state)
{
    enum { RUNS = 60 };
    const uint64_t one_ns = pfs_compact_delay_ns(RUNS, (uint64_t)BULK_PAGES * HISTORY_PAGE, 1);
    struct world *x = begin(1 << 16, 0);
    struct pfs_store *s = x->h.store;
    uint64_t began_ns;

    (void)state;
    while (s->n_runs < RUNS) {
        commit_page(&x->writers[0]);
        assert_int_equal(pfs_store_flush(s), 0);
    }
    s->merge_total = 1; /* as while a merge runs */
    began_ns = pfs_mono_ns();
    for (struct writer *w = x->writers; w < x->writers + WRITERS; w++) {
        *w = (struct writer){.store = s};
        assert_int_equal(pthread_create(&w->thread, NULL, commit_in_bulk, w), 0);
    }
    for (struct writer *w = x->writers; w < x->writers + WRITERS; w++) {
        pthread_join(w->thread, NULL);
        assert_int_equal(w->err, 0);
    }
    assert_true(pfs_mono_ns() - began_ns >= one_ns * WRITERS * BULK_COMMITS);
    assert_true(s->merge_wait_ns >= one_ns * WRITERS * BULK_COMMITS);
    s->merge_total = 0;
    commit_together(x, false);
    end(x);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_commit_groups__waiting_commits_share_one_write),
        cmocka_unit_test(test_commit_groups__a_failed_write_fails_only_the_leader),
        cmocka_unit_test(test_commit_groups__end_with_their_segment),
        cmocka_unit_test(test_commit_groups__end_with_their_memtable),
        cmocka_unit_test(test_commit_groups__writers_wait_for_a_flush_one_by_one),
        cmocka_unit_test(test_commit_groups__many_writers_get_the_rate_of_one),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
