/* Differences between states of a tree, against a walk of both from end to end. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>

#include <cmocka.h>

#include "base/bytes.h"
#include "fs/tree/diff.h"
#include "tests/lib/diff_model.h"
#include "tests/lib/layer_model.h"
#include "tests/lib/memio.h"
#include "tests/lib/tree_calls.h"

#define ROOT PFS_ROOT_INO
#define PAGE 8192
#define TEXT 65536

static const struct pfs_cred cred = {0};

/* --- what is told ----------------------------------------------------------------------------- */

struct told {
    char text[TEXT];
    size_t len;
    uint64_t pages, files;
};

static int on_file(void *ctx, const struct pfs_diff_file *f)
{
    struct told *t = ctx;
    uint64_t in_runs = 0;

    t->len += (size_t)snprintf(t->text + t->len, TEXT - t->len, "%s %s%s%s\n",
                               pfs_diff_kind_name(f->kind), f->from ? f->from : "",
                               f->from ? " -> " : "", f->path);
    assert_in_range(t->len, 1, TEXT - 1);
    for (size_t i = 0; i < f->n_runs; i++) {
        assert_int_equal(f->runs[i].ino, f->ino);
        in_runs += f->runs[i].count;
    }
    if (f->kind == PFS_DIFF_CHANGED && f->size_a <= f->size_b)
        assert_in_range(f->pages, 0, in_runs + (f->size_b + PAGE - 1) / PAGE);
    if (!f->again) {
        t->pages += f->pages;
        t->files++;
    }
    return 0;
}

/* The last LSN that both histories share. */
static pfs_lsn common_lsn(struct pfs_store *a, struct pfs_store *b)
{
    pfs_lsn of_a = pfs_store_head(a);

    for (; a; of_a = pfs_min64(of_a, pfs_store_fork(a)), a = pfs_store_parent(a)) {
        struct pfs_store *at = b;
        pfs_lsn of_b = pfs_store_head(b);

        for (; at; of_b = pfs_min64(of_b, pfs_store_fork(at)), at = pfs_store_parent(at))
            if (at == a)
                return pfs_min64(of_a, of_b);
    }
    return 0;
}

static void diff(struct told *t, struct pfs_store *a, struct pfs_store *b)
{
    memset(t, 0, sizeof(*t));
    if (pfs_tree_diff(a, b, common_lsn(a, b), on_file, t))
        fail_msg("diff: %s", pfs_err_message());
}

static struct pfs_store *view_at(struct pfs_store *store, pfs_lsn lsn)
{
    struct pfs_store *view;

    assert_int_equal(pfs_store_view_open(store, lsn, &view), 0);
    return view;
}

/* What has happened since lsn. */
static const char *since(struct calls *c, pfs_lsn lsn)
{
    static struct told t;
    struct pfs_store *a = view_at(c->x->store, lsn);

    diff(&t, a, c->x->store);
    assert_int_equal(pfs_store_close(a), 0);
    return t.text;
}

static pfs_lsn now(struct calls *c)
{
    return pfs_store_head(c->x->store);
}

static void write_pages(struct calls *c, uint64_t ino, uint64_t block, unsigned n, uint64_t *random)
{
    static unsigned char data[8 * PAGE];
    struct pfs_handle *h = calls_open(c, ino);

    for (size_t i = 0; i + 8 <= n * (size_t)PAGE; i += 8)
        pfs_put64(data + i, model_random(random) | 1);
    calls_write(c, h, data, n * (size_t)PAGE, block * PAGE);
    pfs_tree_release(c->tree, h);
}

/* --- one at a time ---------------------------------------------------------------------------- */

static void test_tree_diff__each_kind(void **state)
{
    struct calls *c = *state;
    uint64_t d = calls_dir(c, ROOT, "d"), e = calls_dir(c, d, "e"), random = 1;
    uint64_t f = calls_file(c, e, "f"), g = calls_file(c, ROOT, "g");
    struct pfs_attr attr = {.mode = 0600, .uid = 7};
    pfs_lsn lsn;

    write_pages(c, f, 0, 4, &random);
    write_pages(c, g, 0, 1, &random);
    lsn = now(c);
    assert_string_equal(since(c, lsn), "");
    calls_file(c, e, "new");
    assert_string_equal(since(c, lsn), "added d/e/new\n");
    lsn = now(c);
    write_pages(c, f, 1, 2, &random);
    assert_string_equal(since(c, lsn), "changed d/e/f\n");
    lsn = now(c);
    calls_truncate(c, f, 3 * PAGE);
    assert_string_equal(since(c, lsn), "changed d/e/f\n");
    lsn = now(c);
    assert_int_equal(pfs_tree_setattr(c->tree, d, PFS_SET_MODE, &attr, &attr), 0);
    assert_string_equal(since(c, lsn), "meta d\n");
    lsn = now(c);
    attr.uid = 8;
    assert_int_equal(pfs_tree_setattr(c->tree, ROOT, PFS_SET_UID, &attr, &attr), 0);
    assert_string_equal(since(c, lsn), "meta .\n");
    lsn = now(c);
    assert_int_equal(pfs_tree_setxattr(c->tree, g, "user.x", "1", 1, 0, false), 0);
    assert_string_equal(since(c, lsn), "meta g\n");
    lsn = now(c);
    assert_int_equal(pfs_tree_rename(c->tree, ROOT, "d", ROOT, "dir", 0, NULL), 0);
    assert_string_equal(since(c, lsn), "renamed d -> dir\n"); /* and nothing of what is in it */
    write_pages(c, f, 0, 1, &random);
    assert_string_equal(since(c, lsn), "renamed d -> dir\nchanged dir/e/f\n");
    lsn = now(c);
    assert_int_equal(pfs_tree_unlink(c->tree, e, "f"), 0);
    assert_string_equal(since(c, lsn), "removed dir/e/f\n");
    lsn = now(c);
    assert_int_equal(pfs_tree_rename(c->tree, e, "new", ROOT, "g", 0, NULL), 0);
    assert_string_equal(since(c, lsn), "removed g\nrenamed dir/e/new -> g\n");
    lsn = now(c);
    assert_int_equal(pfs_tree_rmdir(c->tree, d, "e"), 0);
    calls_dir(c, d, "e");
    assert_string_equal(since(c, lsn), ""); /* there it is, as it was */
    attr.mode = 0700;
    assert_int_equal(pfs_tree_setattr(c->tree, calls_find(c, d, "e"), PFS_SET_MODE, &attr, &attr),
                     0);
    assert_string_equal(since(c, lsn), "meta dir/e\n");
    lsn = now(c);
    assert_int_equal(pfs_tree_unlink(c->tree, ROOT, "g"), 0);
    calls_file(c, ROOT, "g");
    assert_string_equal(since(c, lsn), "changed g\n");
    lsn = now(c);
    assert_int_equal(pfs_tree_unlink(c->tree, ROOT, "g"), 0);
    calls_dir(c, ROOT, "g");
    assert_string_equal(since(c, lsn), "removed g\nadded g\n");
}

static void test_tree_diff__hard_links(void **state)
{
    struct calls *c = *state;
    uint64_t d = calls_dir(c, ROOT, "d"), f = calls_file(c, ROOT, "f"), random = 1;
    struct pfs_store *a;
    struct pfs_attr attr;
    struct told t;
    pfs_lsn lsn = now(c), before = lsn;

    assert_int_equal(pfs_tree_link(c->tree, f, d, "g", &attr), 0);
    assert_string_equal(since(c, lsn), "added d/g\n");
    lsn = now(c);
    write_pages(c, f, 0, 3, &random);
    a = view_at(c->x->store, lsn);
    diff(&t, a, c->x->store);
    assert_string_equal(t.text, "changed d/g\nchanged f\n");
    assert_int_equal(t.files, 1);
    assert_int_equal(t.pages, 3); /* counted once */
    assert_int_equal(pfs_store_close(a), 0);
    lsn = now(c);
    assert_int_equal(pfs_tree_unlink(c->tree, ROOT, "f"), 0); /* where it is noted to be */
    assert_string_equal(since(c, lsn), "removed f\n");
    write_pages(c, f, 0, 1, &random);
    assert_string_equal(since(c, lsn), "changed d/g\nremoved f\n");
    assert_string_equal(since(c, before), "renamed f -> d/g\n");
}

/* What was unlinked but is open is in no state. */
static void test_tree_diff__orphans(void **state)
{
    struct calls *c = *state;
    uint64_t f = calls_file(c, ROOT, "f");
    struct pfs_handle *h = calls_open(c, f);
    pfs_lsn lsn = now(c);

    assert_int_equal(pfs_tree_unlink(c->tree, ROOT, "f"), 0);
    assert_string_equal(since(c, lsn), "removed f\n");
    lsn = now(c);
    calls_write(c, h, "x", 1, 0);
    assert_string_equal(since(c, lsn), "");
    pfs_tree_release(c->tree, h);
    assert_string_equal(since(c, lsn), "");
}

static uint64_t pages_since(struct calls *c, pfs_lsn lsn)
{
    struct pfs_store *a = view_at(c->x->store, lsn);
    struct told t;

    diff(&t, a, c->x->store);
    assert_int_equal(pfs_store_close(a), 0);
    return t.pages;
}

static void test_tree_diff__counts_pages(void **state)
{
    struct calls *c = *state;
    uint64_t f = calls_file(c, ROOT, "f"), random = 1;
    pfs_lsn lsn = now(c);

    write_pages(c, f, 0, 8, &random);
    assert_int_equal(pages_since(c, lsn), 8);
    lsn = now(c);
    write_pages(c, f, 2, 2, &random);
    write_pages(c, f, 3, 2, &random);
    assert_int_equal(pages_since(c, lsn), 3);
    calls_truncate(c, f, 4 * PAGE); /* 2, 3 written; 4 to 7 cut off */
    assert_int_equal(pages_since(c, lsn), 6);
    calls_truncate(c, f, 8 * PAGE); /* they are zeros now */
    assert_int_equal(pages_since(c, lsn), 6);
    write_pages(c, f, 6, 1, &random);
    assert_int_equal(pages_since(c, lsn), 6);
    write_pages(c, f, 9, 1, &random);
    assert_int_equal(pages_since(c, lsn), 7);
    lsn = now(c);
    calls_truncate(c, f, 3 * PAGE + 5);
    assert_int_equal(pages_since(c, lsn), 7);
    lsn = now(c);
    assert_int_equal(pfs_tree_unlink(c->tree, ROOT, "f"), 0);
    assert_int_equal(pages_since(c, lsn), 4);
}

/* The cost is that of the change: of a thousand files with pages, none is looked at. */
static void test_tree_diff__costs_what_has_changed(void **state)
{
    struct calls *c = *state;
    struct pfs_store_stats before, after;
    uint64_t d, random = 1, f = 0;
    char name[32];
    pfs_lsn lsn;

    for (unsigned k = 0; k < 20; k++) {
        snprintf(name, sizeof(name), "d%u", k);
        d = calls_dir(c, ROOT, name);
        for (unsigned i = 0; i < 50; i++) {
            snprintf(name, sizeof(name), "f%u", i);
            f = calls_file(c, d, name);
            write_pages(c, f, 0, 8, &random);
        }
    }
    assert_int_equal(pfs_store_flush(c->x->store), 0);
    lsn = now(c);
    write_pages(c, f, 3, 1, &random);
    pfs_store_stats(c->x->store, &before);
    assert_string_equal(since(c, lsn), "changed d19/f49\n");
    pfs_store_stats(c->x->store, &after);
    assert_in_range(after.cache_hits + after.cache_misses - before.cache_hits - before.cache_misses,
                    1, 60); /* blocks of layers, of 64 KiB; all of them are more than 900 */
}

/* --- anything, against a walk of everything --------------------------------------------------- */

static void compare(struct pfs_store *a, struct pfs_store *b, uint64_t own_ino)
{
    static char want[TEXT];
    static struct told t;

    diff_model(a, b, own_ino, want, sizeof(want));
    diff(&t, a, b);
    assert_string_equal(t.text, want);
}

static uint64_t below(uint64_t *random, uint64_t n)
{
    return model_random(random) % n;
}

/* A random change of the tree. Many fail, as they should. */
static void change(struct calls *c, uint64_t *random)
{
    static struct walk_tree w;
    const struct walk_name *x, *y;
    struct pfs_attr attr = {0};
    uint64_t dir;
    char name[32];

    walk_tree(&w, c->x->store);
    x = w.n ? &w.names[below(random, w.n)] : NULL;
    y = w.n ? &w.names[below(random, w.n)] : NULL;
    dir = y && below(random, 3) ? y->ino : ROOT; /* often no directory */
    snprintf(name, sizeof(name), "n%u", (unsigned)below(random, 30));
    switch (below(random, w.n > 120 ? 9 : 12)) {
    case 0:
    case 1:
        if (x && S_ISREG(calls_attr(c, x->ino).mode))
            write_pages(c, x->ino, below(random, 10), 1 + (unsigned)below(random, 3), random);
        break;
    case 2:
        attr.size = below(random, 12 * PAGE);
        if (x)
            (void)!pfs_tree_setattr(c->tree, x->ino, PFS_SET_SIZE, &attr, &attr);
        break;
    case 3:
        if (x)
            (void)!pfs_tree_rename(c->tree, x->parent, x->name, dir, name, 0, NULL);
        break;
    case 4:
        if (x && y)
            (void)!pfs_tree_rename(c->tree, x->parent, x->name, y->parent, y->name, 2,
                                   NULL); /* both */
        break;
    case 5:
        if (x && !pfs_tree_unlink(c->tree, x->parent, x->name))
            break;
        if (x)
            (void)!pfs_tree_rmdir(c->tree, x->parent, x->name);
        break;
    case 6:
        attr.mode = (uint32_t)below(random, 01000);
        if (x)
            (void)!pfs_tree_setattr(c->tree, x->ino, PFS_SET_MODE, &attr, &attr);
        break;
    case 7:
        if (x && !pfs_tree_link(c->tree, x->ino, dir, name, &attr))
            pfs_tree_forget(c->tree, attr.ino, 1);
        break;
    case 8:
        if (below(random, 4) == 0)
            assert_int_equal(pfs_store_flush(c->x->store), 0);
        break;
    case 9:
        if (!pfs_tree_mkdir(c->tree, dir, name, 0755, &cred, &attr))
            pfs_tree_forget(c->tree, attr.ino, 1);
        break;
    default:
        if (!pfs_tree_mknod(c->tree, dir, name, 0644, 0, &cred, &attr)) {
            pfs_tree_forget(c->tree, attr.ino, 1);
            write_pages(c, attr.ino, 0, 1 + (unsigned)below(random, 4), random);
        }
        break;
    }
}

static void test_tree_diff__agrees_with_a_walk(void **state)
{
    struct calls *c = *state;
    uint64_t random = 11;
    pfs_lsn points[60];

    for (unsigned i = 0; i < 60; i++) {
        for (unsigned k = 0; k < 25; k++)
            change(c, &random);
        points[i] = now(c);
        for (unsigned k = 0; k < 6; k++) {
            struct pfs_store *a = view_at(c->x->store, points[below(&random, i + 1)]);
            struct pfs_store *b = view_at(c->x->store, points[below(&random, i + 1)]);

            compare(a, b, UINT64_MAX); /* also backwards */
            assert_int_equal(pfs_store_close(a), 0);
            assert_int_equal(pfs_store_close(b), 0);
        }
    }
}

/* Two branches that both go on, and one of the other's past. */
static void test_tree_diff__between_branches(void **state)
{
    struct calls *c = *state, child = {0};
    struct pfs_store_config config = {.io = c->x->io,
                                      .dir = "branches/2",
                                      .uuid = {1, 2, 3},
                                      .branch_id = 2,
                                      .page_size = PAGE,
                                      .parent = c->x->store};
    struct fixture y = {.io = c->x->io};
    uint64_t random = 5;
    pfs_lsn early;

    for (unsigned k = 0; k < 300; k++)
        change(c, &random);
    early = now(c);
    for (unsigned k = 0; k < 100; k++)
        change(c, &random);
    config.fork = now(c);
    config.start = pfs_store_child_start(c->x->store, config.fork);
    config.first_ino = pfs_store_new_ino(c->x->store); /* both go on with the same numbers */
    assert_int_equal(c->x->io->ops->mkdir(c->x->io, "branches/2"), 0);
    assert_int_equal(pfs_store_create(&config), 0);
    assert_int_equal(pfs_store_open(&config, &y.store), 0);
    child.x = &y;
    child.tree = fixture_open_tree(&y);
    for (unsigned i = 0; i < 10; i++) {
        struct pfs_store *a = view_at(c->x->store, early);

        compare(c->x->store, y.store, config.first_ino);
        compare(y.store, c->x->store, config.first_ino);
        compare(a, y.store, UINT64_MAX);
        assert_int_equal(pfs_store_close(a), 0);
        for (unsigned k = 0; k < 20; k++)
            change(below(&random, 2) ? c : &child, &random);
    }
    pfs_tree_close(child.tree);
    pfs_store_abandon(y.store);
}

#define TEST(name)                                                                                 \
    cmocka_unit_test_setup_teardown(test_tree_diff__##name, calls_setup, calls_teardown)

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(each_kind),
        TEST(hard_links),
        TEST(orphans),
        TEST(counts_pages),
        TEST(costs_what_has_changed),
        TEST(agrees_with_a_walk),
        TEST(between_branches),
    };

    return cmocka_run_group_tests_name("diff", tests, NULL, NULL);
}
