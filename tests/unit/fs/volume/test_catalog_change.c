/* Changes of the catalog: what they cost, that they lead to the same catalog everywhere, and their
 * file. GOLDEN holds that format fast (WRITE_GOLDEN=1 replaces it, for a new
 * version). */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include <cmocka.h>

#include "base/log.h"
#include "fs/store/sealed.h"
#include "fs/volume/catalog/catalog_file.h"
#include "fs/volume/catalog/catalog_impl.h"
#include "tests/lib/golden.h"
#include "tests/lib/history_fixture.h"
#include "tests/sim/rng.h"

#define GOLDEN     "refs_v3_after_v6.bin"
#define OLD_GOLDEN "refs_v3.bin" /* its changes follow a catalog of version 1 */

static void must(int err)
{
    if (err)
        fail_msg("%s", pfs_err_message());
}

static void expect_same(const struct pfs_catalog *x, const struct pfs_catalog *y)
{
    char *x_text, *y_text;
    size_t len;

    must(pfs_catalog_text(x, &x_text, &len));
    must(pfs_catalog_text(y, &y_text, &len));
    assert_string_equal(x_text, y_text);
    free(x_text);
    free(y_text);
}

/* --- a volume, and another that follows its catalog ------------------------------------------- */

struct pair {
    struct hist owner, copy;
};

static void open_with(struct hist *x, unsigned n_branches, bool readonly)
{
    struct pfs_branch_ref ref = {
        .parent = 1, .fork = PFS_LSN_FIRST, .start = PFS_LSN_FIRST, .first_ino = 2};
    struct pfs_catalog c;

    *x = (struct hist){.io = memio_create(), .readonly = readonly};
    must(hist_format(x->io));
    must(pfs_catalog_init(&c, 1));
    while (c.n_branches < n_branches) {
        ref.id = c.next_id++;
        snprintf(ref.name, sizeof(ref.name), "old-%u", ref.id);
        must(pfs_catalog_add_branch(&c, &ref));
    }
    must(pfs_catalog_write(x->io, &c));
    pfs_catalog_release(&c);
    hist_open(x);
}

static void pair_open(struct pair *p, unsigned n_branches)
{
    open_with(&p->owner, n_branches, false);
    open_with(&p->copy, n_branches, true);
}

static void pair_close(struct pair *p)
{
    hist_close(&p->owner);
    hist_close(&p->copy);
    p->owner.io->ops->destroy(p->owner.io);
    p->copy.io->ops->destroy(p->copy.io);
}

/* Returns the bytes that it took. */
static size_t send_news(struct pair *p)
{
    char *text;
    size_t len;

    must(pfs_volume_catalog_since(p->owner.volume, pfs_volume_generation(p->copy.volume), &text,
                                  &len, NULL));
    if (text)
        must(pfs_volume_take_catalog(p->copy.volume, text, len));
    free(text);
    return len;
}

/* --- cost ------------------------------------------------------------------------------------- */

struct cost {
    uint64_t written, sent, json_allocations;
};

static uint64_t json_allocations;

static void *counting_malloc(size_t size)
{
    json_allocations++;
    return malloc(size);
}

/* A copy of a catalog has no room before its first branch, unless it had to grow. */
static bool was_copied(struct hist *x)
{
    const struct pfs_catalog *c = pfs_volume_catalog(x->volume);
    const bool copied = c->branch_slack.before == 0;

    pfs_volume_catalog_put(x->volume, c);
    return copied;
}

/* Adds to *cost. */
static void four_changes(struct pair *p, struct cost *cost)
{
    const uint64_t written = memio_written(p->owner.io), allocations = json_allocations;

    for (unsigned i = 0; i < 4; i++) {
        must(i == 0   ? hist_create(&p->owner, "new", "main")
             : i == 1 ? hist_snapshot(&p->owner, "snap", "new")
             : i == 2 ? pfs_snapshot_delete(p->owner.volume, "snap")
                      : pfs_branch_delete(p->owner.volume, "new"));
        cost->sent += send_news(p);
    }
    cost->written += memio_written(p->owner.io) - written;
    cost->json_allocations += json_allocations - allocations;
}

/* Of enough changes that the whole catalog is written once among them. */
static struct cost cost_with(unsigned n_branches)
{
    struct cost cost = {0}, first = {0};
    struct pair p;

    pair_open(&p, n_branches);
    four_changes(&p, &first);
    four_changes(&p, &first);
    for (unsigned i = 0; i < 250; i++) {
        four_changes(&p, &cost);
        assert_false(was_copied(&p.owner) || was_copied(&p.copy));
    }
    pair_close(&p);
    return cost;
}

static void test_catalog_change__costs_the_same_in_a_large_catalog(void **state)
{
    struct cost small, large;

    (void)state;
    json_set_alloc_funcs(counting_malloc, free);
    small = cost_with(10);
    large = cost_with(2000);
    json_set_alloc_funcs(malloc, free);
    assert_in_range(large.written, 1, small.written);
    assert_in_range(large.sent, 1, small.sent + small.sent / 20); /* numbers are longer */
    assert_in_range(large.json_allocations, 1, small.json_allocations);
}

/* --- the same catalog everywhere -------------------------------------------------------------- */

/* Many of them fail, and leave a draft that was altered. */
static void any_change(struct hist *x, struct rng *rng)
{
    char a[8], b[8];

    snprintf(a, sizeof(a), "n%u", (unsigned)(rng_next(rng) % 16));
    snprintf(b, sizeof(b), "n%u", (unsigned)(rng_next(rng) % 16));
    switch (rng_next(rng) % 12) {
    case 0:
        (void)hist_create(x, a, "main");
        break;
    case 1:
        (void)hist_create(x, a, b);
        break;
    case 2:
        (void)hist_snapshot(x, a, b);
        break;
    case 3:
        (void)!pfs_snapshot_delete(x->volume, a);
        break;
    case 4:
        (void)!pfs_snapshot_rename(x->volume, a, b);
        break;
    case 5:
        (void)!pfs_branch_rename(x->volume, a, b);
        break;
    case 6:
        (void)hist_reset(x, a, b, NULL);
        break;
    case 7:
        (void)hist_reset(x, a, a, b);
        break;
    case 8:
        (void)!pfs_branch_promote(x->volume, a, b, &(struct pfs_promote_plan){.timeline = 1});
        break;
    case 9:
        must(pfs_volume_set(x->volume, "max_branches", rng_next(rng) % 20));
        break;
    default:
        (void)!pfs_branch_delete(x->volume, a);
        break;
    }
}

/* The index gives the same answers as a look at all entries of `plain`. */
static void expect_index(const struct pfs_catalog *c, const struct pfs_catalog *plain)
{
    const struct pfs_catalog_counts counts = pfs_catalog_counts(c), all = pfs_catalog_counts(plain);

    assert_true(c->index && !plain->index);
    assert_memory_equal(&counts, &all, sizeof(all));
    for (const struct pfs_branch_ref *b = c->branches; b < c->branches + c->n_branches; b++) {
        const struct pfs_branch_uses uses = pfs_catalog_uses(c, b->id);
        const struct pfs_branch_uses found = pfs_catalog_uses(plain, b->id);

        assert_memory_equal(&uses, &found, sizeof(found));
        assert_ptr_equal(pfs_catalog_find_branch(c, b->name), *b->name ? b : NULL);
    }
}

static void expect_stored(struct hist *x, const struct pfs_catalog *stored)
{
    const struct pfs_catalog *c = pfs_volume_catalog(x->volume);

    expect_same(c, stored);
    expect_index(c, stored);
    pfs_volume_catalog_put(x->volume, c);
}

static void test_catalog_change__file_and_follower_agree(void **state)
{
    struct rng rng = rng_make(1);
    struct pair p;

    (void)state;
    setenv(PFS_CATALOG_SMALL_VARIABLE, "8", 1);
    pair_open(&p, 1);
    for (unsigned i = 0; i < 300; i++) {
        const struct pfs_catalog *held = pfs_volume_catalog(p.owner.volume);
        struct pfs_catalog stored, before;

        must(pfs_catalog_copy(held, &before));
        for (uint64_t n = i % 100 == 50 ? 500 : rng_next(&rng) % 8; n > 0; n--)
            any_change(&p.owner, &rng);
        expect_same(held, &before);
        pfs_volume_catalog_put(p.owner.volume, held);
        send_news(&p);
        must(pfs_catalog_read(p.owner.io, &stored));
        expect_stored(&p.owner, &stored);
        expect_stored(&p.copy, &stored);
        pfs_catalog_release(&stored);
        pfs_catalog_release(&before);
    }
    pair_close(&p);
    unsetenv(PFS_CATALOG_SMALL_VARIABLE);
}

static int take_json(struct hist *x, const char *members)
{
    json_t *doc = json_pack("{s:i, s:i, s:i, s:i, s:[], s:[], s:[]}", "since", 1, "generation", 2,
                            "next_id", 5, "default_branch", 1, "branches", "snapshots", "removed");
    char *text;
    size_t len;
    int err;

    assert_int_equal(json_object_update_new(doc, json_loads(members, 0, NULL)), 0);
    must(pfs_sealed_text("refs", PFS_REFS_MAGIC, 3, doc, &text, &len));
    err = pfs_volume_take_catalog(x->volume, text, len);
    json_decref(doc);
    free(text);
    return err;
}

#define REST "\"fork\": \"0/1000000\", \"start\": \"0/1000000\", \"first_ino\": 2}]}"

static void test_catalog_change__one_that_does_not_fit_is_refused(void **state)
{
    static const char *const wrong[] = {
        "{\"removed\": [1]}",
        "{\"removed\": [true]}",
        "{\"next_id\": 3}",
        "{\"default_branch\": 4}",
        "{\"branches\": [{\"id\": 4, \"name\": \"old-2\", \"parent\": 1, " REST,
        "{\"branches\": [{\"id\": 4, \"parent\": 1, " REST,
        "{\"branches\": [{\"id\": 5, \"name\": \"x\", \"parent\": 1, " REST,
        "{\"branches\": [{\"id\": 0, \"name\": \"x\", \"parent\": 1, " REST,
        "{\"branches\": [{\"id\": 2, \"name\": \"x\", \"parent\": 4000000000, " REST,
        "{\"removed\": [2], \"branches\": [{\"id\": 4, \"name\": \"x\", \"parent\": 2, " REST,
        "{\"snapshots\": [{\"name\": \"main\", \"branch\": 1, \"lsn\": \"0/1\"}]}",
        "{\"snapshots\": [{\"name\": \"s\", \"branch\": 9, \"lsn\": \"0/1\"}]}",
        "{\"snapshots\": [{\"branch\": 1, \"lsn\": \"0/1\"}]}",
    };
    struct pfs_catalog stored;
    struct pair p;

    (void)state;
    pair_open(&p, 3);
    for (size_t i = 0; i < sizeof(wrong) / sizeof(wrong[0]); i++)
        if (take_json(&p.copy, wrong[i]) != PFS_ECORRUPT)
            fail_msg("taken: %s", wrong[i]);
    assert_int_equal(take_json(&p.copy, "{\"since\": 2, \"generation\": 3}"), PFS_ESTALE);
    must(take_json(&p.copy, "{\"generation\": 1, \"removed\": [2]}")); /* it is old */
    must(pfs_catalog_read(p.copy.io, &stored));
    expect_stored(&p.copy, &stored);
    pfs_catalog_release(&stored);
    must(take_json(&p.copy, "{\"removed\": [2]}"));
    assert_int_equal(hist_id(&p.copy, "old-2"), 0);
    pair_close(&p);
}

/* --- the file --------------------------------------------------------------------------------- */

static void store_next(struct pfs_io *io, struct pfs_catalog_chain *chain, struct pfs_catalog *c)
{
    char *text;
    size_t len;

    c->generation++;
    must(chain->space_left
             ? pfs_catalog_change_text(c, chain->generation, pfs_catalog_touched(c), &text, &len)
             : pfs_catalog_text(c, &text, &len));
    must(pfs_catalog_store(io, chain, c, text, len));
    pfs_catalog_chain_add(chain, c, text, len);
    pfs_catalog_index(c);
    free(text);
}

/* A file with a catalog and two changes. */
static struct pfs_io *sample(struct pfs_catalog *c)
{
    const struct pfs_snapshot_ref snapshot = {.name = "s", .branch = 1, .lsn = PFS_LSN_FIRST};
    struct pfs_catalog_chain chain = {0};
    struct pfs_io *io = memio_create();

    setenv(PFS_CATALOG_SMALL_VARIABLE, "0", 1);
    must(pfs_catalog_init(c, 10));
    store_next(io, &chain, c);
    must(pfs_catalog_add_snapshot(c, &snapshot));
    store_next(io, &chain, c);
    pfs_catalog_remove_snapshot(c, "s");
    pfs_catalog_edit_branch(c, 1)->protect = true;
    store_next(io, &chain, c);
    unsetenv(PFS_CATALOG_SMALL_VARIABLE);
    return io;
}

/* The file is refused, or has the catalog. */
static int read_as(struct pfs_io *io, const void *file, size_t len, const struct pfs_catalog *c)
{
    struct pfs_catalog found;
    int err;

    memio_put(io, "refs", file, len);
    err = pfs_catalog_read(io, &found);
    if (!err) {
        expect_same(&found, c);
        pfs_catalog_release(&found);
    }
    return err;
}

static void test_catalog_change__damage_never_gives_an_older_catalog(void **state)
{
    static char file[4096];
    struct pfs_catalog c;
    struct pfs_io *io = sample(&c);
    size_t len, golden_len;
    const unsigned char *bytes = memio_bytes(io, "refs", &len);

    (void)state;
    if (getenv("WRITE_GOLDEN"))
        assert_int_equal(golden_write(GOLDEN, bytes, len), 0);
    golden_len = golden_read(GOLDEN, file, sizeof(file));
    assert_int_equal(golden_len, len);
    assert_memory_equal(file, bytes, len);

    must(read_as(io, file, len, &c));
    memcpy(file + len, "pagefs-refs 3 2", 15); /* an append that was torn */
    must(read_as(io, file, len + 15, &c));
    for (size_t at = 0; at < len; at++) {
        /* The first line's numbers may also be torn, and are then not needed. */
        const bool tolerated = at >= strlen("pagefs-refs 3 chain ") && at < 54;

        assert_int_equal(read_as(io, file, at, &c), PFS_ECORRUPT);
        file[at] = (char)(file[at] ^ 1 << at % 8);
        assert_int_equal(read_as(io, file, len, &c) == 0, tolerated);
        file[at] = (char)(file[at] ^ 1 << at % 8);
    }
    c.needs_migration = true;
    must(read_as(io, file, golden_read(OLD_GOLDEN, file, sizeof(file)), &c));
    pfs_catalog_release(&c);
    io->ops->destroy(io);
}

static bool is_whole(struct hist *x)
{
    return memcmp(memio_bytes(x->io, "refs", &(size_t){0}), "pagefs-refs 6 ", 14) == 0;
}

static void test_catalog_change__a_small_catalog_is_stored_whole(void **state)
{
    struct hist x;

    (void)state;
    open_with(&x, PFS_CATALOG_SMALL - 1, false);
    must(hist_create(&x, "a", "main"));
    assert_true(is_whole(&x));
    must(hist_create(&x, "b", "main"));
    assert_false(is_whole(&x));
    must(pfs_branch_delete(x.volume, "a"));
    assert_true(is_whole(&x));
    hist_close(&x);
    x.io->ops->destroy(x.io);
}

/* An append that fails at any step has either happened, or not; the next change succeeds. */
static void test_catalog_change__an_append_that_fails(void **state)
{
    bool failed = true;
    struct hist x;

    (void)state;
    setenv(PFS_CATALOG_SMALL_VARIABLE, "0", 1);
    for (unsigned nth = 1; failed; nth++) {
        struct pfs_catalog stored;
        int err;

        open_with(&x, 2, false);
        must(pfs_branch_rename(x.volume, "old-2", "a"));
        memio_fail_at(x.io, nth, PFS_EIO, false);
        err = pfs_branch_rename(x.volume, "a", "b");
        failed = memio_failed(x.io);
        memio_fail_at(x.io, 0, 0, false);
        for (unsigned i = 0; i < 3; i++) {
            must(pfs_catalog_read(x.io, &stored));
            assert_non_null(pfs_catalog_find_branch(&stored, err ? "a" : "b"));
            expect_stored(&x, &stored);
            pfs_catalog_release(&stored);
            must(pfs_volume_set(x.volume, "hourly", i));
        }
        hist_close(&x);
        x.io->ops->destroy(x.io);
    }
    unsetenv(PFS_CATALOG_SMALL_VARIABLE);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_catalog_change__costs_the_same_in_a_large_catalog),
        cmocka_unit_test(test_catalog_change__file_and_follower_agree),
        cmocka_unit_test(test_catalog_change__one_that_does_not_fit_is_refused),
        cmocka_unit_test(test_catalog_change__damage_never_gives_an_older_catalog),
        cmocka_unit_test(test_catalog_change__a_small_catalog_is_stored_whole),
        cmocka_unit_test(test_catalog_change__an_append_that_fails),
    };

    unsetenv(PFS_CATALOG_SMALL_VARIABLE);
    pfs_log_set_level(PFS_LOG_ERROR);
    return cmocka_run_group_tests(tests, NULL, NULL);
}
