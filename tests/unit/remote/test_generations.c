/* When the generations of a backup expire, and what keeps one that has. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdlib.h>
#include <string.h>

#include <cmocka.h>

#include "base/log.h"
#include "fs/remote/clone.h"
#include "fs/remote/generations.h"
#include "fs/store/manifest.h"
#include "tests/lib/history_fixture.h"

static char dir[64];
static struct pfs_objstore *store;

static int setup(void **state)
{
    strcpy(dir, "/tmp/pagefs-generations.XXXXXX");
    if (!mkdtemp(dir) || pfs_objstore_open(dir, NULL, &store))
        return -1;
    return hist_setup(state);
}

static int teardown(void **state)
{
    pfs_objstore_close(store);
    return hist_teardown(state) || system(pfs_path("rm -r %s", dir).s);
}

static void put(const char *name, const char *text)
{
    assert_int_equal(pfs_obj_put(store, NULL, name, text, strlen(text), PFS_OBJ_ALWAYS, NULL, NULL),
                     0);
}

static void expect_left(const char *wanted)
{
    struct pfs_path numbers = {""};
    struct pfs_generations all;

    assert_int_equal(pfs_generations_list(store, &all), 0);
    for (size_t i = 0; i < all.n; i++)
        numbers = pfs_path("%s%s%u", numbers.s, i ? " " : "", (unsigned)all.at[i].number);
    free(all.at);
    assert_string_equal(numbers.s, wanted);
}

static void test_generations__have_an_age_that_no_clock_can_inflate(void **state)
{
    static const struct {
        uint64_t stored_ns[4]; /* the first is asked about */
        size_t n;
        uint64_t now_ns, age_ns;
    } cases[] = {
        {{10, 15}, 2, 20, 10},
        {{10}, 1, 1000, 0},             /* one pause may be a jump of the clock */
        {{10, 11}, 2, 1000, 2},         /* so it counts as the second longest */
        {{10, 1000, 1003}, 3, 1004, 7}, /* also in the past */
        {{100, 1, 50, 101}, 4, 102, 2}, /* the clock was behind for a while */
        {{10, 5000}, 2, 12, 0},         /* or ahead */
    };

    (void)state;
    for (size_t i = 0; i < sizeof(cases) / sizeof(*cases); i++) {
        struct pfs_generation at[4];
        const struct pfs_generations all = {at, cases[i].n};

        for (size_t k = 0; k < all.n; k++)
            at[k] = (struct pfs_generation){.number = k + 1, .stored_ns = cases[i].stored_ns[k]};
        if (!pfs_generation_has_expired(&all, 0, cases[i].age_ns, cases[i].now_ns) ||
            pfs_generation_has_expired(&all, 0, cases[i].age_ns + 1, cases[i].now_ns))
            fail_msg("case %zu has another age", i);
        at[0].stored_ns = 0; /* not known */
        assert_false(pfs_generation_has_expired(&all, 0, 0, cases[i].now_ns));
    }
}

static void test_generations__of_one_day_are_thinned_out_below_the_newest(void **state)
{
    struct pfs_generation at[PFS_GENERATIONS_DENSE + 2];
    const struct pfs_generations all = {at, PFS_GENERATIONS_DENSE + 2};

    (void)state;
    for (size_t i = 0; i < all.n; i++)
        at[i] = (struct pfs_generation){.number = i + 1, .stored_ns = i + 1};
    for (size_t i = 0; i < all.n; i++)
        assert_int_equal(pfs_generation_has_expired(&all, i, UINT64_MAX, 100), i == 1);
}

static void test_generations__stay_if_held_or_needed_or_in_doubt(void **state)
{
    json_t *second = json_pack("[i]", 2);

    (void)state;
    for (unsigned number = 1; number <= 3; number++)
        put(pfs_bundle_name(number).s, "any");
    assert_int_equal(pfs_generation_hold(store, 1, true), 0);
    assert_int_equal(
        pfs_generations_expire(store, &(struct pfs_keep_rule){.is_suspended = true}, 0), 0);
    expect_left("1 2 3");

    put(PFS_BUNDLE_DIR "rule", "damaged");
    assert_int_equal(pfs_generations_expire(store, &(struct pfs_keep_rule){0}, 0), 0);
    expect_left("1 2 3");

    assert_int_equal(
        pfs_generations_expire(store, &(struct pfs_keep_rule){.is_given = true, .also = second}, 0),
        0);
    expect_left("1 2");
    json_decref(second);
}

static void test_generations__that_are_damaged_need_every_object(void **state)
{
    struct pfs_generation_needs needs = {0};

    (void)state;
    put(pfs_bundle_name(1).s, "damaged");
    assert_int_equal(pfs_generation_needs_load(store, &needs), 0);
    assert_true(pfs_generation_needs_has(&needs, "any"));
    pfs_generation_needs_release(&needs);
}

static void write_and_clone(struct hist *x, const struct pfs_keep_rule *keep)
{
    struct pfs_clone_stats stats;

    hist_write(x, 1, 3, 1);
    if (pfs_clone_out(x->volume, store, PFS_CLONE_COPY, keep, NULL, NULL, &stats))
        fail_msg("%s", pfs_err_message());
}

static void test_generations__are_kept_as_long_as_the_history(void **state)
{
    struct hist *x = *state;

    write_and_clone(x, NULL);
    write_and_clone(x, NULL);
    expect_left("1");
    assert_int_equal(pfs_volume_set_retention(x->volume, 0, 1 << 30), 0); /* it has no time */
    write_and_clone(x, NULL);
    expect_left("1 2");
    assert_int_equal(pfs_volume_set_retention(x->volume, 0, 0), 0);
    write_and_clone(x, NULL);
    expect_left("");
}

static void test_generations__of_a_prefix_outlast_a_clone_of_one_volume(void **state)
{
    json_t *none = json_array();
    struct hist *x = *state;

    write_and_clone(x, &(struct pfs_keep_rule){.is_given = true, .also = none});
    write_and_clone(x, NULL);
    write_and_clone(x, NULL);
    expect_left("1");
    put(PFS_BUNDLE_DIR "needed", "damaged");
    write_and_clone(x, NULL);
    expect_left("1 3");
    json_decref(none);
}

/* The earlier one may have the only copy of what is lost. */
static void test_generations__stay_while_a_clone_lacks_blocks(void **state)
{
    struct hist *x = *state;
    struct pfs_store *main_store;
    unsigned char *bytes;
    char layer[256];
    size_t len;

    write_and_clone(x, &(struct pfs_keep_rule){.is_given = true});
    hist_write(x, 1, 5000, 2);
    assert_int_equal(pfs_volume_branch(x->volume, 1, &main_store), 0);
    assert_int_equal(pfs_store_flush(main_store), 0);
    pfs_volume_put(x->volume, main_store);
    pfs_manifest_layer_name(layer, "branches/1", 1);
    bytes = memio_bytes(x->io, layer, &len);
    bytes[len / 3] ^= 1;
    write_and_clone(x, NULL);
    expect_left("1");
}

#define TEST(f) cmocka_unit_test_setup_teardown(f, setup, teardown)

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(test_generations__have_an_age_that_no_clock_can_inflate),
        TEST(test_generations__of_one_day_are_thinned_out_below_the_newest),
        TEST(test_generations__stay_if_held_or_needed_or_in_doubt),
        TEST(test_generations__that_are_damaged_need_every_object),
        TEST(test_generations__are_kept_as_long_as_the_history),
        TEST(test_generations__of_a_prefix_outlast_a_clone_of_one_volume),
        TEST(test_generations__stay_while_a_clone_lacks_blocks),
    };

    pfs_log_set_level((enum pfs_log_level) - 1);
    return cmocka_run_group_tests(tests, NULL, NULL);
}
