/* Branches of branches and views of the past against a model of their histories. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include <cmocka.h>

#include "base/log.h"
#include "fs/store/marks/marks.h"
#include "fs/store/merge/retain.h"
#include "fs/store/stats_json.h"
#include "tests/lib/layer_model.h"
#include "tests/lib/memio.h"
#include "tests/lib/store_model.h"
#include "wal/segment.h"

#define BRANCHES 12

struct family {
    struct pfs_io *io;
    struct history of[BRANCHES]; /* [0] stands on nothing, each other on one before it */
    int parent[BRANCHES];
    unsigned n;
    uint64_t random;
};

static int setup(void **state)
{
    struct family *f = calloc(1, sizeof(*f));

    assert_non_null(f);
    f->io = memio_create();
    f->random = 7;
    if (f->io->ops->mkdir(f->io, "branches") || f->io->ops->mkdir(f->io, "branches/1"))
        return -1;
    history_init(&f->of[0], f->io, 1);
    f->n = 1;
    *state = f;
    return 0;
}

static int teardown(void **state)
{
    struct family *f = *state;

    while (f->n > 0)
        history_release(&f->of[--f->n]);
    f->io->ops->destroy(f->io);
    free(f);
    return 0;
}

static uint64_t below(struct family *f, uint64_t n)
{
    return model_random(&f->random) % n;
}

static pfs_lsn some_lsn(struct family *f, struct history *h)
{
    return h->n ? h->v[below(f, h->n)].lsn : pfs_store_head(h->store);
}

static void add_branch(struct family *f, unsigned parent, pfs_lsn fork)
{
    history_fork(&f->of[f->n], &f->of[parent], fork, f->n + 1);
    f->parent[f->n++] = (int)parent;
}

/* Close all, children first, and open them again. */
static void reopen(struct family *f, bool kill)
{
    for (unsigned i = f->n; i-- > 0;)
        if (kill)
            history_abandon(&f->of[i]);
        else
            history_close(&f->of[i]);
    for (unsigned i = 0; i < f->n; i++) {
        if (i > 0)
            f->of[i].config.parent = f->of[f->parent[i]].store;
        history_open(&f->of[i]);
    }
}

static void no_damage(void *ctx, const char *file, uint64_t offset, const char *text)
{
    (void)ctx;
    fail_msg("%s: offset %llu: %s", file, (unsigned long long)offset, text);
}

static struct pfs_store_stats stats_of(const struct history *h)
{
    struct pfs_store_stats stats;

    pfs_store_stats(h->store, &stats);
    return stats;
}

static void check_view_stats(const struct history *view, const struct history *of, pfs_lsn lsn)
{
    struct pfs_store_stats have = stats_of(view), its = stats_of(of);

    assert_int_equal(have.head, lsn);
    assert_int_equal(have.fork, lsn);
    assert_int_equal(have.parent_id, of->config.branch_id);
    assert_int_equal(have.next_ino, its.next_ino);
    assert_int_equal(have.disk_total, its.disk_total);
    assert_true(have.disk_total > 0);
}

static void check_view(struct family *f, struct history *h)
{
    pfs_lsn lsn = some_lsn(f, h);
    struct history view;

    history_view(&view, h, lsn);
    assert_int_equal(pfs_store_role(view.store), PFS_STORE_READER);
    assert_int_equal(pfs_store_head(view.store), lsn);
    assert_int_equal(pfs_store_durable(view.store), lsn);
    assert_int_equal(pfs_store_sync(view.store, lsn), 0);
    assert_int_equal(pfs_store_flush(view.store), PFS_EROFS);
    assert_int_equal(pfs_store_verify(view.store, no_damage, NULL), 0);
    assert_int_equal(history_commit(&view), PFS_EROFS);
    check_view_stats(&view, h, lsn);
    history_check_all(&view, 1);
    history_close(&view);
    history_release(&view);
}

/* What status says of a branch: the parent and the fork only if it has them. */
static void check_json(const struct history *h, json_int_t parent_id, const char *fork)
{
    json_t *j = pfs_store_stats_json(h->store);
    const char *said = json_string_value(json_object_get(j, "fork"));

    assert_string_equal(json_string_value(json_object_get(j, "start")),
                        pfs_lsn_print(pfs_store_start(h->store)).s);
    assert_int_equal(json_integer_value(json_object_get(j, "parent_id")), parent_id);
    assert_int_equal(said != NULL, fork != NULL);
    if (said && fork)
        assert_string_equal(said, fork);
    json_decref(j);
}

static void test_store_ancestry__a_fresh_branch_shows_its_parent(void **state)
{
    struct family *f = *state;
    struct history *main = &f->of[0], *dev = &f->of[1];
    pfs_lsn fork;

    history_commits(main, 100);
    fork = pfs_store_head(main->store);
    add_branch(f, 0, fork);
    assert_int_equal(pfs_store_fork(dev->store), fork);
    assert_int_equal(pfs_store_start(dev->store) % 8192, 0);
    assert_true(pfs_store_start(dev->store) >= fork);
    assert_ptr_equal(pfs_store_parent(dev->store), main->store);
    assert_int_equal(stats_of(dev).fork, fork);
    assert_int_equal(stats_of(dev).start, pfs_store_start(dev->store));
    assert_int_equal(stats_of(dev).parent_id, 1);
    assert_int_equal(stats_of(main).parent_id, 0);
    check_json(dev, 1, pfs_lsn_print(fork).s);
    check_json(main, 0, NULL);
    history_check_all(dev, 5);
    history_commits(main, 100); /* which it doesn't see */
    assert_int_equal(pfs_store_flush(main->store), 0);
    history_check_all(dev, 5);
    history_commits(dev, 100);
    history_check_all(dev, 5);
    history_check_all(main, 5);
}

/* Copy what a few ancestors of a branch wrote, so that its reads search at most `max` stores. Which
 * of them makes the copy isn't known from here, so all merge. */
static void shorten(struct family *f, struct history *h, unsigned max)
{
    pfs_store_shorten_chain(h->store, max);
    for (unsigned i = 0; i < f->n; i++)
        assert_int_equal(pfs_store_compact(f->of[i].store, PFS_COMPACT_NORMAL, NULL, NULL), 0);
    assert_in_range(pfs_store_chain(h->store), 1, max);
    assert_int_equal(stats_of(h).stores, pfs_store_chain(h->store));
}

/* Anything in any order, on any branch. */
static void test_store_ancestry__agrees_with_history_whatever_happens(void **state)
{
    struct family *f = *state;

    for (unsigned i = 0; i < 160; i++) {
        struct history *h = &f->of[below(f, f->n)];

        history_commits(h, (unsigned)below(f, 30));
        switch (below(f, 9)) {
        case 0:
            assert_int_equal(pfs_store_flush(h->store), 0);
            break;
        case 1:
            if (f->n < BRANCHES && h->n)
                add_branch(f, (unsigned)(h - f->of), some_lsn(f, h));
            break;
        case 2:
            check_view(f, h);
            break;
        case 3:
            if (below(f, 4) == 0)
                reopen(f, below(f, 2));
            break;
        case 4:
            shorten(f, h, 2 + (unsigned)below(f, 2));
            break;
        case 5:
            assert_int_equal(pfs_store_compact(h->store, PFS_COMPACT_FULL, NULL, NULL), 0);
            break;
        default:
            history_check_all(h, 1);
            break;
        }
    }
    assert_int_equal(f->n, BRANCHES);
    for (unsigned i = 0; i < f->n; i++)
        history_check_all(&f->of[i], 2);
}

static pfs_lsn rounded(struct pfs_store *store, pfs_lsn lsn)
{
    pfs_lsn out = 0;

    assert_int_equal(pfs_store_round(store, lsn, &out), 0);
    return out;
}

/* Another version of a mark, of which the model knows nothing. */
static pfs_lsn commit_mark(struct history *h, const struct pfs_key *key)
{
    const struct pfs_entry entry = {.key = *key, .kind = PFS_KIND_VALUE, .data = "x", .len = 1};
    pfs_lsn lsn = 0;

    assert_int_equal(pfs_store_commit(h->store, PFS_OP_WRITE, &entry, 1, &lsn), 0);
    return lsn;
}

static int count_versions(void *ctx, const struct pfs_page_version *v)
{
    (void)v;
    ++*(unsigned *)ctx;
    return 0;
}

/* The copy loses what only the ancestors have to keep. What asks for history asks them. */
static void test_store_ancestry__copies_hide_no_history(void **state)
{
    const struct pfs_key key = pfs_key(PFS_KEY_MARK, PFS_MARK_PIDFILE, 1);
    struct family *f = *state;
    struct pfs_retain rule = {0};
    struct history *last = &f->of[0];
    pfs_lsn marked = 0, at, fork;
    struct pfs_buf value;
    unsigned n = 0;

    while (f->n < 6) {
        history_commits(last, f->n < 4 ? 40 : 4); /* so that the last ones are copied first */
        marked = commit_mark(last, &key);
        add_branch(f, f->n - 1, pfs_store_head(last->store));
        last = &f->of[f->n - 1];
    }
    fork = pfs_store_fork(last->store);
    shorten(f, last, 4);
    commit_mark(last, &key);
    history_commits(last, 20);
    rule.horizon = pfs_store_head(last->store);
    assert_int_equal(pfs_store_set_retain(last->store, &rule), 0);
    assert_int_equal(pfs_store_compact(last->store, PFS_COMPACT_FULL, NULL, NULL), 0);
    shorten(f, last, 2);
    assert_int_equal(stats_of(last).runs, 2);
    history_check(last, PFS_LSN_MAX);
    history_check(last, fork - 1);

    assert_int_equal(rounded(last->store, fork), fork);
    assert_int_equal(pfs_store_versions(last->store, &key, 0, PFS_LSN_MAX, count_versions, &n), 0);
    assert_int_equal(n, 6);
    pfs_buf_init(&value, 16);
    assert_int_equal(pfs_store_get(last->store, &key, pfs_store_start(last->store), &value, &at),
                     0);
    assert_int_equal(at, marked);
    pfs_buf_release(&value);
}

static void test_store_ancestry__a_chain_may_be_long(void **state)
{
    struct family *f = *state;
    struct history *chain = calloc(130, sizeof(*chain)), *last = &f->of[0];
    unsigned n = 0;

    assert_non_null(chain);
    history_commits(last, 50);
    for (; n < 125; n++) {
        history_fork(&chain[n], last, pfs_store_head(last->store), 20 + n);
        last = &chain[n];
        history_commits(last, 2);
        if (n % 10 == 0)
            assert_int_equal(pfs_store_flush(last->store), 0);
    }
    history_check_all(last, 3);
    while (n > 0)
        history_release(&chain[--n]);
    free(chain);
}

static int note_version(void *ctx, const struct pfs_page_version *v)
{
    const struct history_version ***at = ctx;
    const struct history_version *want = *--*at;

    assert_int_equal(v->lsn, want->lsn);
    assert_int_equal(v->kind, want->kind);
    return 0;
}

static void test_store_ancestry__all_versions_of_a_key(void **state)
{
    struct family *f = *state;
    struct pfs_key key = pfs_key(PFS_KEY_INODE, 3, 0);
    const struct history_version *list[HISTORY_MAX], **at = list;
    struct history *dev = &f->of[1];
    pfs_lsn from, to;

    history_commits(&f->of[0], 200);
    add_branch(f, 0, f->of[0].v[f->of[0].n / 2].lsn);
    history_commits(dev, 200);
    assert_int_equal(pfs_store_flush(dev->store), 0);
    from = dev->v[dev->n / 8].lsn;
    to = dev->v[dev->n * 7 / 8].lsn;
    for (size_t i = 0; i < dev->n; i++)
        if (pfs_key_cmp(&dev->v[i].key, &key) == 0 && dev->v[i].lsn > from && dev->v[i].lsn <= to)
            *at++ = &dev->v[i];
    assert_true(at - list > 4);
    assert_int_equal(pfs_store_versions(dev->store, &key, from, to, note_version, &at), 0);
    assert_ptr_equal(at, list);
}

static const struct history_version *newest(const struct history *h, const struct pfs_key *key,
                                            pfs_lsn from, pfs_lsn to)
{
    for (size_t i = h->n; i-- > 0;)
        if (pfs_key_cmp(&h->v[i].key, key) == 0 && h->v[i].lsn > from && h->v[i].lsn <= to)
            return &h->v[i];
    return NULL;
}

static void check_changes(struct family *f, struct history *h)
{
    struct pfs_key first = {0}, last = pfs_key(PFS_KEY_PAGE, UINT64_MAX, UINT64_MAX), *key;
    pfs_lsn x = some_lsn(f, h), y = some_lsn(f, h), from = x < y ? x : y, to = x < y ? y : x;
    struct pfs_key none = {0}, before = none;
    struct pfs_version v;
    struct pfs_scan *scan;
    size_t changed = 0, told = 0;

    for (size_t i = 0; i < h->n; i++) {
        key = &h->v[i].key;
        changed += newest(h, key, from, to) == &h->v[i];
    }
    assert_int_equal(pfs_scan_changes_begin(h->store, &first, &last, from, to, &scan), 0);
    while (pfs_scan_next(scan, &v) == 0) {
        const struct history_version *want = newest(h, &v.key, from, to);

        assert_non_null(want);
        assert_int_equal(v.lsn, want->lsn);
        assert_int_equal(v.kind, want->kind);
        assert_true(pfs_key_cmp(&before, &v.key) < 0);
        before = v.key;
        told++;
    }
    pfs_scan_end(scan);
    assert_int_equal(told, changed);
}

static void test_store_ancestry__what_changed(void **state)
{
    struct family *f = *state;

    history_commits(&f->of[0], 200);
    assert_int_equal(pfs_store_flush(f->of[0].store), 0);
    history_commits(&f->of[0], 100);
    add_branch(f, 0, f->of[0].v[f->of[0].n / 2].lsn);
    history_commits(&f->of[1], 100);
    add_branch(f, 1, pfs_store_head(f->of[1].store));
    assert_int_equal(pfs_store_flush(f->of[1].store), 0);
    history_commits(&f->of[2], 100);
    for (unsigned i = 0; i < 60; i++)
        check_changes(f, &f->of[i % 3]);
}

/* What reads find must not depend on how often a key was written. */
static void test_store_ancestry__many_versions_of_few_keys(void **state)
{
    struct family *f = *state;
    struct history *h = &f->of[0];

    for (unsigned i = 0; i < 10; i++) {
        history_commits(h, 100);
        if (i % 3 == 0)
            assert_int_equal(pfs_store_flush(h->store), 0);
    }
    for (unsigned i = 0; i < 10; i++)
        check_view(f, h);
}

static void test_store_ancestry__lsns_are_rounded_to_records(void **state)
{
    struct family *f = *state;
    struct history *h = &f->of[0];
    pfs_lsn a, b;

    history_commits(h, 20);
    a = pfs_store_head(h->store);
    history_commits(h, 1);
    b = pfs_store_head(h->store);
    assert_int_equal(rounded(h->store, a), a);
    assert_int_equal(rounded(h->store, b - 1), a);
    assert_int_equal(rounded(h->store, b), b);
    add_branch(f, 0, a);
    history_commits(&f->of[1], 1);
    assert_int_equal(rounded(f->of[1].store, b), a);
    assert_int_equal(rounded(f->of[1].store, PFS_LSN_MAX), pfs_store_head(f->of[1].store));
}

/* Layers remember where the records ended that they were made of, and merges don't forget it. */
static void test_store_ancestry__flushed_lsns_are_rounded_too(void **state)
{
    struct family *f = *state;
    struct history *main = &f->of[0], *dev = &f->of[1];
    pfs_lsn before;

    for (unsigned i = 0; i < 3; i++) {
        history_commits(main, i == 1 ? 2500 : 100);
        assert_int_equal(pfs_store_flush(main->store), 0);
    }
    assert_int_equal(pfs_store_compact(main->store, PFS_COMPACT_FULL, NULL, NULL), 0);
    before = main->v[0].lsn;
    for (unsigned i = 1; i < main->n; i++) {
        if (main->v[i].lsn == before)
            continue;
        assert_int_equal(rounded(main->store, main->v[i].lsn - 1), before);
        before = main->v[i].lsn;
        assert_int_equal(rounded(main->store, before), before);
    }
    add_branch(f, 0, main->v[main->n / 2].lsn);
    history_commits(dev, 10);
    assert_int_equal(pfs_store_flush(dev->store), 0);
    history_commits(dev, 10);
    before = pfs_store_fork(dev->store);
    assert_int_equal(rounded(dev->store, before - 1), rounded(main->store, before - 1));
    for (unsigned i = 0; i < dev->n; i++) {
        if (dev->v[i].lsn <= before) /* inherited, or a second version of one record */
            continue;
        assert_int_equal(rounded(dev->store, dev->v[i].lsn - 1), before);
        before = dev->v[i].lsn;
        assert_int_equal(rounded(dev->store, before), before);
    }
}

/* A head is a record's end even if it is that of padding; before its first record a child has
 * nothing to round to but its parent's. */
static void test_store_ancestry__heads_are_records_ends(void **state)
{
    struct family *f = *state;
    struct history *main = &f->of[0], *dev = &f->of[1];
    pfs_lsn fork, head;

    history_commits(main, 20);
    reopen(f, false);
    head = pfs_store_head(main->store);
    assert_true(head > main->v[main->n - 1].lsn);
    assert_int_equal(rounded(main->store, PFS_LSN_MAX), head);
    assert_int_equal(rounded(main->store, head - 8), main->v[main->n - 1].lsn);
    fork = main->v[main->n - 1].lsn;
    add_branch(f, 0, fork);
    assert_int_equal(rounded(dev->store, PFS_LSN_MAX), pfs_store_head(dev->store));
    for (pfs_lsn lsn = fork; lsn < pfs_store_head(dev->store); lsn += 8)
        assert_int_equal(rounded(dev->store, lsn), fork);
    history_close(dev);
    dev->config.role = PFS_STORE_READER;
    history_open(dev);
    assert_true(pfs_store_head(dev->store) >= fork);
    assert_true(pfs_store_durable(dev->store) <= pfs_store_head(dev->store));
    history_check_all(dev, 3);
}

static uint64_t blocks_read(const struct history *h)
{
    struct pfs_store_stats stats = stats_of(h);

    return stats.cache_hits + stats.cache_misses;
}

/* A scan over one key finds its version `want`, and looks at few blocks of the layer, which is
 * main's, for that. */
static void check_leap(struct history *h, const struct history *main, pfs_lsn lsn, pfs_lsn want)
{
    struct pfs_key key = pfs_key(PFS_KEY_INODE, 500, 0);
    uint64_t before = blocks_read(main);
    struct pfs_version v;
    struct pfs_scan *scan;

    assert_int_equal(pfs_scan_begin(h->store, &key, &key, lsn, &scan), 0);
    assert_int_equal(pfs_scan_next(scan, &v), 0);
    assert_int_equal(v.lsn, want);
    assert_int_equal(pfs_scan_next(scan, &v), PFS_ENOENT);
    pfs_scan_end(scan);
    assert_in_range(blocks_read(main) - before, 1, 6);
}

/* What a scan costs doesn't grow with the number of versions, before what it may see or after. */
static void test_store_ancestry__scans_leap_over_versions(void **state)
{
    struct family *f = *state;
    struct history *main = &f->of[0], *dev = &f->of[1];
    struct pfs_key key = pfs_key(PFS_KEY_INODE, 500, 0);
    unsigned char value[200];
    pfs_lsn lsn[2000];

    main->config.flush_journal_bytes = 1 << 30; /* one layer */
    reopen(f, false);
    for (unsigned i = 0; i < 2000; i++) {
        struct pfs_entry e = {.key = key, .kind = PFS_KIND_VALUE, .len = 200, .data = value};

        for (unsigned k = 0; k < sizeof(value); k++)
            value[k] = (unsigned char)below(f, 256);
        assert_int_equal(pfs_store_commit(main->store, PFS_OP_WRITE, &e, 1, &lsn[i]), 0);
    }
    assert_int_equal(pfs_store_flush(main->store), 0);
    assert_int_equal(stats_of(main).layers, 1);
    add_branch(f, 0, lsn[1000]);
    check_leap(main, main, PFS_LSN_MAX, lsn[1999]);
    check_leap(main, main, lsn[700], lsn[700]);
    check_leap(main, main, lsn[0], lsn[0]);
    check_leap(dev, main, PFS_LSN_MAX, lsn[1000]);
    check_leap(dev, main, lsn[3], lsn[3]);
}

static void test_store_ancestry__start_must_be_the_catalogs(void **state)
{
    struct family *f = *state;
    struct history *dev = &f->of[1];

    history_commits(&f->of[0], 50);
    add_branch(f, 0, pfs_store_head(f->of[0].store));
    history_close(dev);
    dev->config.start += 8192;
    assert_int_equal(pfs_store_open(&dev->config, &dev->store), PFS_ECORRUPT);
    assert_non_null(strstr(pfs_err_message(), "branches/2/manifest"));
    dev->config.start -= 8192;
    history_open(dev);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
#define TEST(name) cmocka_unit_test_setup_teardown(test_store_ancestry__##name, setup, teardown)
        TEST(a_fresh_branch_shows_its_parent), TEST(agrees_with_history_whatever_happens),
        TEST(copies_hide_no_history),          TEST(a_chain_may_be_long),
        TEST(all_versions_of_a_key),           TEST(what_changed),
        TEST(many_versions_of_few_keys),       TEST(lsns_are_rounded_to_records),
        TEST(flushed_lsns_are_rounded_too),    TEST(heads_are_records_ends),
        TEST(scans_leap_over_versions),        TEST(start_must_be_the_catalogs),
    };

    pfs_log_set_level(PFS_LOG_ERROR);
    return cmocka_run_group_tests(tests, NULL, NULL);
}
