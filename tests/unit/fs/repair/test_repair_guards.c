/* What a repair may take from a donor, and what it must refuse. branch_sketch.h explains the
 * notation. By default, both copies end with the same record and keep all states. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <string.h>

#include <cmocka.h>

#include "fs/repair/repair.h"
#include "fs/store/branch_copy.h"
#include "tests/lib/branch_sketch.h"
#include "tests/lib/memio.h"
#include "wal/record.h"

struct repair_case {
    struct sketch own, donor;
    const char *result;  /* NULL: nothing may be stored */
    const char *refusal; /* a part of the reason that is reported; NULL: there is none */
    bool is_deleted;     /* the branch, in the volume's own catalog */
    bool donor_lacks_catalog;
    int put_err; /* with which storing a layer fails */
};

struct outcome {
    struct pfs_io *disk;
    int put_err;
    unsigned n_put;
    struct pfs_path refusals;
};

static int put_layer(void *ctx, const struct pfs_manifest_layer *l, const void *bytes)
{
    struct outcome *o = ctx;
    char name[256];

    if (o->put_err)
        return pfs_fail(o->put_err, "the layer can't be stored");
    pfs_manifest_layer_name(name, SKETCH_DIR, l->number);
    /* After a crash, the old manifest must still find its layers. */
    assert_false(memio_has(o->disk, name));
    memio_put(o->disk, name, bytes, l->info.size_bytes);
    o->n_put++;
    return 0;
}

static void note_refusal(void *ctx, const char *text)
{
    struct outcome *o = ctx;

    o->refusals = pfs_path("%s%s\n", o->refusals.s, text);
}

static void repair(const struct repair_case *c, struct pfs_io *donor, struct pfs_manifest *m,
                   struct outcome *o)
{
    struct pfs_io *const disks[] = {donor, NULL};
    struct pfs_catalog catalog;
    const struct pfs_repair how = {
        .volume = &(struct pfs_volume_info){.page_size = SKETCH_PAGE},
        .catalog = &catalog,
        .files = o->disk,
        .sources.disks = disks,
        .scratch = memio_create(),
        .scope = PFS_REPAIR_MISSING,
        .put = put_layer,
        .failed = note_refusal,
        .ctx = o,
    };

    assert_int_equal(pfs_catalog_read(o->disk, &catalog), 0);
    if (c->is_deleted)
        catalog.branches[0].name[0] = '\0';
    assert_int_equal(pfs_repair_branch(&how, m), c->put_err);
    how.scratch->ops->destroy(how.scratch);
    pfs_catalog_release(&catalog);
}

static void run_case(const struct repair_case *c)
{
    struct outcome o = {.disk = memio_create(), .put_err = c->put_err};
    struct pfs_io *donor = memio_create();
    struct pfs_manifest ours, theirs;

    sketch_write(o.disk, &c->own, &ours);
    sketch_write(donor, &c->donor, &theirs);
    /* A star in the donor's sketch marks a layer that the volume has given up. */
    memcpy(ours.given_up, theirs.given_up, sizeof(ours.given_up));
    if (c->donor_lacks_catalog)
        assert_int_equal(donor->ops->unlink(donor, "refs"), 0);
    const struct pfs_path before = sketch_read(o.disk, &ours);

    repair(c, donor, &ours, &o);
    assert_string_equal(sketch_read(o.disk, &ours).s, c->result ? c->result : before.s);
    assert_int_equal(o.n_put, c->result != NULL);
    if (c->refusal ? !strstr(o.refusals.s, c->refusal) : *o.refusals.s != '\0')
        fail_msg("%s from %s: the refusal is '%s'", c->own.runs, c->donor.runs, o.refusals.s);
    pfs_manifest_release(&ours);
    pfs_manifest_release(&theirs);
    o.disk->ops->destroy(o.disk);
    donor->ops->destroy(donor);
}

static void run_cases(const struct repair_case *cases, size_t n)
{
    for (size_t i = 0; i < n; i++)
        run_case(&cases[i]);
}

/* These donors end earlier, so only the layer with the star shows that the history is the same. */
static void test_repair_guards__a_given_up_layer_needs_the_older_versions(void **state)
{
    static const struct repair_case cases[] = {
        {{.runs = "30: a25+ a11?20 a5"},
         {.runs = "10: a5 | 20*: a15"},
         .result = "30: a25+ a15 a5"},
        /* The donor has collected a5. A reader at 5 would see a hole, or the older a3. */
        {{.runs = "30: a11?20 a5"}, {.runs = "10: b5 | 20*: a15"}, .refusal = "lacks older"},
        {{.runs = "30: a11?20 a5 a3"}, {.runs = "10: a3 | 20*: a15"}, .refusal = "lacks older"},
        /* Each older version counts, not just the first. */
        {{.runs = "30: a11?20 a5 a3"}, {.runs = "10: a5 | 20*: a15"}, .refusal = "lacks older"},
        /* Nothing shows that a5 is all that the earlier loss took. */
        {{.runs = "30: a11?20 a1?10"}, {.runs = "10: a5 | 20*: a15"}, .refusal = "lacks older"},
        /* Older runs aren't replaced, so the donor needn't have their versions. */
        {{.runs = "10: a5 | 30: a11?20"},
         {.runs = "10: b5 | 20*: a15"},
         .result = "10: a5 | 30: a15"},
        /* It must be the very layer whose versions were lost. */
        {{.runs = "30: a11?20"}, {.runs = "20: a15"}, .refusal = "isn't known"},
        {{.runs = "40: a11?20"}, {.runs = "20: a15 | 30*: a25"}, .refusal = "isn't known"},
    };

    (void)state;
    run_cases(cases, sizeof(cases) / sizeof(*cases));
}

static void test_repair_guards__a_delta_needs_the_same_base(void **state)
{
    static const struct repair_case cases[] = {
        {{.runs = "10: a5 | 20: a11?20", .horizon = 20},
         {.runs = "10: a5 | 20: a15+"},
         .result = "10: a5 | 20: a15+"},
        /* The volume has collected a8. Applied to a5, the delta would make a wrong page. */
        {{.runs = "10: a5 | 20: a11?20", .horizon = 20},
         {.runs = "10: a8 a5 | 20: a15+"},
         .refusal = "have expired"},
        /* The same for a page that isn't the last of its gap. */
        {{.runs = "10: a5 | 20!: a15 b15", .horizon = 20},
         {.runs = "10: a8 a5 | 20: a15+ b15"},
         .refusal = "have expired"},
        /* A whole page needs no base. */
        {{.runs = "10: a5 | 20: a11?20", .horizon = 20},
         {.runs = "10: a8 a5 | 20: a15"},
         .result = "10: a5 | 20: a15"},
        /* Bases that can't be read can't be compared. */
        {{.runs = "10!: a5 | 20: a11?20", .horizon = 20},
         {.runs = "10!: a8 | 20: a15+"},
         .refusal = "lost versions"},
        /* They need no comparison if the volume still keeps the state between the runs. */
        {{.runs = "10: a5 | 20: a11?20", .horizon = 10},
         {.runs = "10!: a5 | 20: a15+"},
         .result = "10: a5 | 20: a15+"},
        /* On a lost base, the page stays unreadable until another donor supplies that. */
        {{.runs = "10: a1?10 | 20: a11?20", .horizon = 20},
         {.runs = "10: a2?10 | 20: a15+"},
         .result = "10: a1?10 | 20: a15+",
         .refusal = "lost these pages"},
    };

    (void)state;
    run_cases(cases, sizeof(cases) / sizeof(*cases));
}

static void test_repair_guards__the_donor_must_cover_the_gap(void **state)
{
    static const struct repair_case cases[] = {
        {{.runs = "20!: a15 a5 b5"}, {.runs = "10: a5 b5 | 20: a15"}, .result = "20: a15 a5 b5"},
        /* The run with a15 ends after the gap, or begins before it. */
        {{.runs = "20: a1?20 | 30: b25"},
         {.runs = "10: a5 | 30: a15 b25"},
         .refusal = "merged further"},
        {{.runs = "10: b5 | 30: a11?30"},
         {.runs = "20: a15 b5 | 30: a25"},
         .refusal = "merged further"},
        /* The donor lacks a layer, too. That doesn't mean that the page was never written. */
        {{.runs = "20: a1?20 b15"}, {.runs = "10!: a5 | 20: b15"}, .refusal = "damaged there"},
        {{.runs = "10!: a5"}, {.runs = "10: b5"}, .refusal = "no versions"},
        /* A page that both have lost doesn't hold up the others. */
        {{.runs = "10: a1?10 b1?10"},
         {.runs = "10: a2?10 b5"},
         .result = "10: a1?10 b5",
         .refusal = "lost these pages"},
    };

    (void)state;
    run_cases(cases, sizeof(cases) / sizeof(*cases));
}

static void test_repair_guards__the_donor_must_have_the_same_history(void **state)
{
    static const struct repair_case cases[] = {
        /* A common time mark proves it up to the next mark, and no further. */
        {{.runs = "20: a1?10 m16 m5"},
         {.runs = "10: a5 m5 | 20: m15", .last_record = 1},
         .result = "20: a5 m16 m5"},
        {{.runs = "20: a1?20 m16 m5"},
         {.runs = "20: a15 m15 m5", .last_record = 1},
         .refusal = "isn't known"},
        /* Lost marks look alike, whatever they were. */
        {{.runs = "10: a1?10 m1?10"},
         {.runs = "10: a5 m1?10", .last_record = 1},
         .refusal = "lost versions"},
        /* Another volume, and another branch that has had the same number. */
        {{.runs = "10: a1?10"}, {.runs = "10: a5", .volume = 1}, .result = NULL},
        {{.runs = "10: a1?10", .horizon = 10},
         {.runs = "10: a5", .start = 2, .horizon = 2},
         .result = NULL},
    };

    (void)state;
    run_cases(cases, sizeof(cases) / sizeof(*cases));
}

static void test_repair_guards__each_kept_state_comes_back(void **state)
{
    static const struct repair_case cases[] = {
        /* The snapshot needs a5. Nothing needs a8. */
        {{.runs = "20: a1?20", .horizon = 20, .snapshot = 6},
         {.runs = "20: a15 a8 a5"},
         .result = "20: a15 a5"},
        /* The donor lacks that snapshot, or keeps a shorter history. */
        {{.runs = "20: a1?20", .horizon = 20, .snapshot = 6},
         {.runs = "20: a15", .horizon = 20},
         .refusal = "dropped states"},
        {{.runs = "20: a1?20", .horizon = 6},
         {.runs = "20: a15", .horizon = 18},
         .refusal = "dropped states"},
        /* Without its catalog, it isn't known what it keeps. */
        {{.runs = "20: a1?20"}, {.runs = "20: a15"}, .donor_lacks_catalog = true},
        /* Without the deletion, a5 would reappear. */
        {{.runs = "10: a5 | 20: a11?20 b15", .horizon = 20},
         {.runs = "10: a5 | 20: a15- b15"},
         .result = "10: a5 | 20: a15- b15"},
        /* The catalog gives only a lower bound for what is needed of a deleted branch. */
        {{.runs = "20: a1?20 b5"},
         {.runs = "20: a15 b5"},
         .result = "20: a15 b5",
         .is_deleted = true},
        /* Versions from the intact a15 upwards stay as they are. */
        {{.runs = "20: a15 a1?20"}, {.runs = "20: a18+ a15 a5"}, .result = "20: a15 a5"},
    };

    (void)state;
    run_cases(cases, sizeof(cases) / sizeof(*cases));
}

static void test_repair_guards__a_layer_that_is_not_stored_is_not_listed(void **state)
{
    static const struct repair_case cases[] = {
        {{.runs = "10: a1?10"}, {.runs = "10: a5"}, .put_err = PFS_ENOSPC},
        /* From a donor, this error would only mean that it is of no use. */
        {{.runs = "10: a1?10"}, {.runs = "10: a5"}, .put_err = PFS_ENOENT},
    };

    (void)state;
    run_cases(cases, sizeof(cases) / sizeof(*cases));
}

/* Whether a copy whose last record has the checksum 1 accepts a record that follows `prev`. */
static bool accepts_record(uint64_t prev, bool is_damaged)
{
    const struct pfs_manifest m = {.flushed = PFS_LSN_FIRST, .flushed_prev = 1};
    struct pfs_record rec = {
        .lsn = m.flushed, .durable = m.flushed, .prev = prev, .op = PFS_OP_WRITE};
    struct pfs_entry entry = {
        .key = pfs_key(PFS_KEY_PAGE, 2, 0), .kind = PFS_KIND_VALUE, .len = 8, .data = "12345678"};
    struct pfs_layer_places places = {.scratch = memio_create()};
    unsigned char bytes[256] = {0};
    struct pfs_branch_copy copy;

    pfs_record_seal_payloads(&entry, 1);
    pfs_record_encode(&rec, &entry, 1, bytes);
    memcpy(bytes + (entry.pos - rec.lsn), is_damaged ? "12345679" : entry.data, entry.len);
    assert_int_equal(pfs_block_cache_create(1 << 20, &places.cache), 0);
    assert_int_equal(pfs_branch_copy_open(&m, &places, &copy), 0);
    assert_int_equal(pfs_branch_copy_append(&copy, &(struct pfs_segment_id){.branch = 1}, bytes,
                                            rec.len, PFS_LSN_MAX),
                     0);
    const bool has_grown = copy.end > m.flushed;

    pfs_branch_copy_release(&copy);
    pfs_block_cache_destroy(places.cache);
    places.scratch->ops->destroy(places.scratch);
    return has_grown;
}

static void test_repair_guards__only_its_own_journal_continues_a_donor(void **state)
{
    (void)state;
    assert_true(accepts_record(1, false));
    assert_false(accepts_record(2, false));
    assert_false(accepts_record(1, true));
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_repair_guards__a_given_up_layer_needs_the_older_versions),
        cmocka_unit_test(test_repair_guards__a_delta_needs_the_same_base),
        cmocka_unit_test(test_repair_guards__the_donor_must_cover_the_gap),
        cmocka_unit_test(test_repair_guards__the_donor_must_have_the_same_history),
        cmocka_unit_test(test_repair_guards__each_kept_state_comes_back),
        cmocka_unit_test(test_repair_guards__a_layer_that_is_not_stored_is_not_listed),
        cmocka_unit_test(test_repair_guards__only_its_own_journal_continues_a_donor),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
