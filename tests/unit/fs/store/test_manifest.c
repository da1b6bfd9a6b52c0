/* The manifest of a branch. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdlib.h>
#include <string.h>

#include <cmocka.h>

#include "fs/store/manifest.h"
#include "fs/store/sealed.h"
#include "tests/lib/golden.h"
#include "tests/lib/memio.h"
#include "wal/segment.h"

#define MAGIC "pagefs-manifest"

static int setup(void **state)
{
    *state = memio_create();
    return 0;
}

static int teardown(void **state)
{
    struct pfs_io *io = *state;

    io->ops->destroy(io);
    return 0;
}

static struct pfs_manifest_layer make_layer(const struct pfs_manifest *m, uint64_t number,
                                            uint64_t key)
{
    struct pfs_manifest_layer l = {.number = number,
                                   .first = pfs_key(PFS_KEY_PAGE, key, 3),
                                   .last = pfs_key(PFS_KEY_PAGE, key, UINT64_MAX),
                                   .info = {.branch = m->branch_id,
                                            .entries = number,
                                            .raw_bytes = 10 * number,
                                            .size_bytes = 20 * number,
                                            .checksum = ~number}};

    memcpy(l.info.uuid, m->uuid, 16);
    return l;
}

static void add_layers(const struct pfs_manifest *m, struct pfs_manifest_run *run, uint64_t first,
                       unsigned n)
{
    for (unsigned i = 0; i < n; i++) {
        struct pfs_manifest_layer l = make_layer(m, first + i, i);

        l.info.lsn_from = run->from;
        l.info.lsn_to = run->to;
        assert_int_equal(pfs_manifest_run_add(run, &l), 0);
    }
}

/* n runs of 1000 bytes of journal each, of 0, 1, 2, 0, 1, 2… layers. */
static struct pfs_manifest make(unsigned n)
{
    struct pfs_manifest m = {.uuid = "\xff\x80 uuid of vol",
                             .branch_id = 12,
                             .start = PFS_LSN_FIRST,
                             .horizon = PFS_LSN_FIRST + 7,
                             .flushed = PFS_LSN_FIRST + 1000 * n,
                             .flushed_prev = UINT64_MAX,
                             .durable = PFS_LSN_FIRST + 1000 * n + 500,
                             .next_ino = 77,
                             .next_layer = 3 * n + 1};

    for (unsigned i = 0; i < n; i++) {
        assert_int_equal(
            pfs_manifest_add_run(&m, PFS_LSN_FIRST + 1000 * i, PFS_LSN_FIRST + 1000 * (i + 1)), 0);
        m.runs[i].retain = i;
        add_layers(&m, &m.runs[i], 3 * i, i % 3);
    }
    return m;
}

/* The last two runs are being merged. */
static void add_merge(struct pfs_manifest *m, unsigned n_layers)
{
    m->merge = calloc(1, sizeof(*m->merge));
    assert_non_null(m->merge);
    m->merge->from = m->runs[m->n_runs - 2].from;
    m->merge->to = m->runs[m->n_runs - 1].to;
    m->merge->retain = 5;
    m->next_layer += n_layers;
    add_layers(m, m->merge, m->next_layer - n_layers, n_layers);
}

static void same_run(const struct pfs_manifest_run *x, const struct pfs_manifest_run *y)
{
    assert_int_equal(x->from, y->from);
    assert_int_equal(x->to, y->to);
    assert_int_equal(x->retain, y->retain);
    assert_int_equal(x->n_layers, y->n_layers);
    for (unsigned i = 0; i < x->n_layers; i++) {
        assert_int_equal(x->layers[i].number, y->layers[i].number);
        assert_int_equal(pfs_key_cmp(&x->layers[i].first, &y->layers[i].first), 0);
        assert_int_equal(pfs_key_cmp(&x->layers[i].last, &y->layers[i].last), 0);
        assert_memory_equal(&x->layers[i].info, &y->layers[i].info, sizeof(x->layers[i].info));
    }
}

static void same(const struct pfs_manifest *x, const struct pfs_manifest *y)
{
    assert_memory_equal(x->uuid, y->uuid, 16);
    assert_int_equal(x->branch_id, y->branch_id);
    assert_int_equal(x->start, y->start);
    assert_int_equal(x->flushed, y->flushed);
    assert_true(x->flushed_prev == y->flushed_prev);
    assert_int_equal(x->durable, y->durable);
    assert_int_equal(x->horizon, y->horizon);
    assert_int_equal(x->next_ino, y->next_ino);
    assert_int_equal(x->next_layer, y->next_layer);
    assert_int_equal(x->n_runs, y->n_runs);
    for (unsigned i = 0; i < x->n_runs; i++)
        same_run(&x->runs[i], &y->runs[i]);
    assert_int_equal(x->merge != NULL, y->merge != NULL);
    if (x->merge)
        same_run(x->merge, y->merge);
}

static void test_manifest__comes_back(void **state)
{
    struct pfs_io *io = *state;

    for (unsigned n = 0; n <= 100; n += 20) {
        struct pfs_manifest m = make(n), back;

        if (n >= 40)
            add_merge(&m, n / 20 - 2);
        assert_int_equal(pfs_manifest_write(io, "b", &m), 0);
        assert_int_equal(pfs_manifest_read(io, "b", &back), 0);
        same(&back, &m);
        pfs_manifest_release(&back);
        pfs_manifest_release(&m);
    }
}

static void test_manifest__a_merge_takes_the_place_of_its_runs(void **state)
{
    struct pfs_manifest m = make(6), next;
    unsigned first, count;

    (void)state;
    assert_true(pfs_manifest_names(&m, 6));
    assert_true(pfs_manifest_names(&m, 3));
    m.merge = calloc(1, sizeof(*m.merge));
    assert_non_null(m.merge);
    *m.merge = (struct pfs_manifest_run){.from = PFS_LSN_FIRST + 1000, .to = PFS_LSN_FIRST + 4000};
    add_layers(&m, m.merge, 17, 1);
    assert_int_equal(pfs_manifest_check(&m), 0);
    assert_int_equal(pfs_manifest_merged(&m, &next, &first, &count), 0);
    assert_int_equal(first, 1);
    assert_int_equal(count, 3);
    pfs_manifest_adopt(&m, &next);
    assert_null(m.merge);
    assert_int_equal(m.n_runs, 4);
    assert_int_equal(pfs_manifest_check(&m), 0);
    assert_false(pfs_manifest_names(&m, 3));
    assert_false(pfs_manifest_names(&m, 6));
    assert_true(pfs_manifest_names(&m, 17));
    assert_true(pfs_manifest_names(&m, 16)); /* of the last run */
    pfs_manifest_release(&m);
}

/* A copy of what ancestors wrote comes before all other runs. */
static void test_manifest__a_copy_is_the_oldest_run(void **state)
{
    struct pfs_manifest m = make(3), next;
    unsigned first, count;

    (void)state;
    m.start = m.runs[1].from; /* the first run, which has no layers, becomes a copy */
    memmove(m.runs, m.runs + 1, --m.n_runs * sizeof(*m.runs));
    assert_int_equal(pfs_manifest_check(&m), 0);
    m.merge = calloc(1, sizeof(*m.merge));
    assert_non_null(m.merge);
    *m.merge = (struct pfs_manifest_run){.from = PFS_LSN_FIRST, .to = m.start};
    add_layers(&m, m.merge, 1, 1);
    assert_int_equal(pfs_manifest_check(&m), 0);
    assert_int_equal(pfs_manifest_merged(&m, &next, &first, &count), 0);
    assert_int_equal(first, 0);
    assert_int_equal(count, 0);
    pfs_manifest_adopt(&m, &next);
    assert_int_equal(m.n_runs, 3);
    assert_int_equal(pfs_manifest_begin(&m), PFS_LSN_FIRST);
    assert_int_equal(pfs_manifest_check(&m), 0);
    pfs_manifest_release(&m);
}

static void test_manifest__names_of_layers(void **state)
{
    char name[256];

    (void)state;
    pfs_manifest_layer_name(name, "branches/1", 10);
    assert_string_equal(name, "branches/1/layers/000000000000000a.delta");
}

/* Reading it fails so, and says which file. */
static void refused(struct pfs_io *io, int err)
{
    struct pfs_manifest m;

    assert_int_equal(pfs_manifest_read(io, "b", &m), err);
    assert_int_equal(m.n_runs, 0);
    assert_null(m.runs);
    assert_null(m.merge);
    assert_non_null(strstr(pfs_err_message(), "b/manifest"));
}

static void test_manifest__missing_or_damaged(void **state)
{
    struct pfs_io *io = *state;
    struct pfs_manifest m = make(3);
    unsigned char *bytes;
    size_t len;

    refused(io, PFS_ENOENT);
    assert_int_equal(pfs_manifest_write(io, "b", &m), 0);
    bytes = memio_bytes(io, "b/manifest", &len);
    for (size_t i = 60; i < len; i += 7) {
        bytes[i] ^= 1;
        refused(io, PFS_ECORRUPT);
        bytes[i] ^= 1;
    }
    pfs_manifest_release(&m);
}

/* Runs must follow each other without a gap and end where it was flushed; layers stand in order; a
 * merge is one of whole runs. */
static void break_it(struct pfs_manifest *m, unsigned how)
{
    switch (how) {
    case 0:
        m->runs[1].from++;
        break;
    case 1:
        m->runs[1].to--;
        break;
    case 2:
        m->runs[2].to = m->runs[2].from;
        break;
    case 3:
        m->flushed += 8;
        break;
    case 4:
        pfs_manifest_run_release(&m->runs[--m->n_runs]);
        break;
    case 5:
        m->start -= 8;
        break;
    case 6:
        m->runs[0].from += 8; /* history would begin too late */
        break;
    case 7:
        m->durable = m->flushed - 8;
        break;
    case 8:
        m->runs[2].layers[1].first.a--; /* overlaps */
        break;
    case 9:
        m->runs[2].layers[0].first = pfs_key(PFS_KEY_PAGE, 99, 0);
        break;
    case 10:
        m->runs[2].layers[0].number = m->next_layer;
        break;
    case 11:
        m->merge->from += 8;
        break;
    case 12:
        m->merge->to -= 8;
        break;
    case 13:
        m->merge->from = m->merge->to;
        break;
    default:
        m->merge->layers[1].last = m->merge->layers[0].last;
        break;
    }
}

static void test_manifest__must_make_sense(void **state)
{
    struct pfs_io *io = *state;

    for (unsigned i = 0; i < 15; i++) {
        struct pfs_manifest m = make(4);

        add_merge(&m, 2);
        assert_int_equal(pfs_manifest_check(&m), 0);
        break_it(&m, i);
        assert_int_equal(pfs_manifest_write(io, "b", &m), 0);
        refused(io, PFS_ECORRUPT);
        pfs_manifest_release(&m);
    }
}

struct needed {
    const char *key;
    int level; /* 0: of the manifest; 1: of a run; 2: of a layer; 3: of the merge */
};

static json_t *at_level(json_t *doc, int level)
{
    json_t *run = json_array_get(json_object_get(doc, "runs"), 2);

    switch (level) {
    case 0:
        return doc;
    case 1:
        return run;
    case 2:
        return json_array_get(json_object_get(run, "layers"), 1);
    default:
        return json_object_get(doc, "merge");
    }
}

/* Sealed well, but a key is missing or of the wrong sort. */
static void test_manifest__every_key_is_needed(void **state)
{
    static const struct needed all[] = {
        {"uuid_high", 0},  {"uuid_low", 0}, {"branch", 0}, {"flushed", 0}, {"flushed_prev", 0},
        {"durable", 0},    {"next_ino", 0}, {"start", 0},  {"horizon", 0}, {"next_layer", 0},
        {"runs", 0},       {"from", 1},     {"to", 1},     {"retain", 1},  {"layers", 1},
        {"number", 2},     {"first", 2},    {"last", 2},   {"entries", 2}, {"raw_bytes", 2},
        {"size_bytes", 2}, {"checksum", 2}, {"from", 3},   {"to", 3},      {"retain", 3},
        {"layers", 3}};
    struct pfs_io *io = *state;
    struct pfs_manifest m = make(4);

    add_merge(&m, 2);
    for (unsigned i = 0; i < 2 * sizeof(all) / sizeof(all[0]); i++) {
        const struct needed *n = &all[i / 2];
        json_t *doc, *object;

        assert_int_equal(pfs_manifest_write(io, "b", &m), 0);
        assert_int_equal(pfs_sealed_read(io, "b/manifest", MAGIC, PFS_MANIFEST_VERSION, &doc), 0);
        object = at_level(doc, n->level);
        assert_non_null(json_object_get(object, n->key));
        if (i % 2)
            json_object_del(object, n->key);
        else
            json_object_set_new(object, n->key, json_true());
        assert_int_equal(pfs_sealed_write(io, "b", "b/manifest", MAGIC, PFS_MANIFEST_VERSION, doc),
                         0);
        json_decref(doc);
        refused(io, PFS_ECORRUPT);
    }
    pfs_manifest_release(&m);
}

/* Not even written in another way: there is one form for each key. */
static void test_manifest__keys_of_layers_have_one_form(void **state)
{
    static const char *const bad[] = {"",
                                      "50",
                                      "50:0000000000000001:000000000000000g",
                                      "5 :0000000000000001:0000000000000001",
                                      "50:0000000000000001:00000000000000AB",
                                      "50:0000000000000001 0000000000000001",
                                      "50:0000000000000001:00000000000000001"};
    struct pfs_io *io = *state;
    struct pfs_manifest m = make(4);

    for (unsigned i = 0; i < sizeof(bad) / sizeof(bad[0]); i++) {
        json_t *doc;

        assert_int_equal(pfs_manifest_write(io, "b", &m), 0);
        assert_int_equal(pfs_sealed_read(io, "b/manifest", MAGIC, PFS_MANIFEST_VERSION, &doc), 0);
        json_object_set_new(at_level(doc, 2), "first", json_string(bad[i]));
        assert_int_equal(pfs_sealed_write(io, "b", "b/manifest", MAGIC, PFS_MANIFEST_VERSION, doc),
                         0);
        json_decref(doc);
        refused(io, PFS_ECORRUPT);
    }
    pfs_manifest_release(&m);
}

/* --- golden files ----------------------------------------------------------------------------- */

static void put_golden(struct pfs_io *io, const char *name)
{
    char bytes[16384];
    size_t len = golden_read(name, bytes, sizeof(bytes));

    assert_int_not_equal(len, 0);
    memio_put(io, "b/manifest", bytes, len);
}

static void test_manifest__golden(void **state)
{
    struct pfs_io *io = *state;
    struct pfs_manifest want = make(4), m;
    unsigned char *now;
    char golden[16384];
    size_t len, golden_len;

    add_merge(&want, 2);
    assert_int_equal(pfs_manifest_write(io, "b", &want), 0);
    now = memio_bytes(io, "b/manifest", &len);
    if (getenv("WRITE_GOLDEN"))
        assert_int_equal(golden_write("manifest_v5", now, len), 0);
    golden_len = golden_read("manifest_v5", golden, sizeof(golden));
    assert_int_equal(golden_len, len);
    assert_memory_equal(golden, now, len);
    put_golden(io, "manifest_v2");
    assert_int_equal(pfs_manifest_read(io, "b", &m), 0);
    same(&m, &want);
    pfs_manifest_release(&m);
    pfs_manifest_release(&want);
}

static void test_manifest__newer(void **state)
{
    struct pfs_io *io = *state;
    json_t *doc = json_object();

    assert_int_equal(pfs_sealed_write(io, "b", "b/manifest", MAGIC, PFS_MANIFEST_VERSION + 1, doc),
                     0);
    json_decref(doc);
    refused(io, PFS_EVERSION);
}

/* The text is made by hand, and must be what jansson makes of it. */
static void test_manifest__has_the_layout_of_other_documents(void **state)
{
    struct pfs_manifest m = make(4);
    char *ours, *theirs;
    size_t len;
    json_t *doc;

    (void)state;
    add_merge(&m, 2);
    m.durable_prev = m.runs[1].horizon = 9;
    m.runs[1].layers[0].lost.first = m.runs[1].layers[0].lost.last = m.runs[1].layers[0].first;
    pfs_manifest_note_given_up(&m, 7);
    pfs_manifest_note_given_up(&m, 8);
    assert_int_equal(pfs_manifest_text(&m, &ours, &len), 0);
    assert_int_equal(pfs_sealed_parse("manifest", ours, len, MAGIC, PFS_MANIFEST_VERSION, &doc), 0);
    assert_int_equal(pfs_sealed_text("manifest", MAGIC, PFS_MANIFEST_VERSION, doc, &theirs, &len),
                     0);
    assert_string_equal(ours, theirs);
    json_decref(doc);
    free(ours);
    free(theirs);
    pfs_manifest_release(&m);
}

#define TEST(f) cmocka_unit_test_setup_teardown(f, setup, teardown)

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(test_manifest__comes_back),
        cmocka_unit_test(test_manifest__a_copy_is_the_oldest_run),
        cmocka_unit_test(test_manifest__names_of_layers),
        cmocka_unit_test(test_manifest__a_merge_takes_the_place_of_its_runs),
        TEST(test_manifest__missing_or_damaged),
        TEST(test_manifest__must_make_sense),
        TEST(test_manifest__every_key_is_needed),
        TEST(test_manifest__newer),
        TEST(test_manifest__has_the_layout_of_other_documents),
        TEST(test_manifest__keys_of_layers_have_one_form),
        TEST(test_manifest__golden),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
