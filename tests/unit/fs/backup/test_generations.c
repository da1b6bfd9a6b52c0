/* What a clone and an expiry do to the generations of a backup, and to their objects. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdlib.h>
#include <string.h>

#include <cmocka.h>

#include "base/clock.h"
#include "base/json.h"
#include "base/log.h"
#include "fs/backup/clone.h"
#include "fs/layout/lease.h"
#include "fs/repair/object_check.h"
#include "fs/store/manifest.h"
#include "tests/lib/faultstore.h"
#include "tests/lib/history_fixture.h"

static const struct pfs_keep_rule keep_none = {.is_given = true};

static char dir[64];
static struct pfs_objstore *store, *policed; /* the second stands before the first */
static struct pfs_clone_stats stats;

static int setup(void **state)
{
    strcpy(dir, "/tmp/pagefs-generations.XXXXXX");
    if (!mkdtemp(dir) || pfs_objstore_open(dir, NULL, &store))
        return -1;
    policed = faultstore_create(store, 1);
    return hist_setup(state);
}

static int teardown(void **state)
{
    pfs_objstore_close(policed);
    pfs_objstore_close(store);
    return hist_teardown(state) || system(pfs_path("rm -r %s", dir).s);
}

static void must(int err)
{
    if (err)
        fail_msg("%s", pfs_err_message());
}

static void put(const char *name, const char *text)
{
    must(pfs_obj_put(store, NULL, name, text, strlen(text), PFS_OBJ_ALWAYS, NULL, NULL));
}

/* Run a command in the store's directory. */
static bool holds(const char *command)
{
    return system(pfs_path("cd %s && %s", dir, command).s) == 0;
}

static void expect_left(const char *wanted)
{
    struct pfs_path numbers = {""};
    struct pfs_generations all;

    must(pfs_generations_list(store, &all));
    for (size_t i = 0; i < all.n; i++)
        numbers = pfs_path("%s%s%u", numbers.s, i ? " " : "", (unsigned)all.at[i].number);
    free(all.at);
    assert_string_equal(numbers.s, wanted);
}

static void expect_layers(unsigned n)
{
    assert_true(holds(pfs_path("test $(find branches -name '*.delta' | wc -l) = %u", n).s));
}

static int try_clone(struct hist *x, const struct pfs_keep_rule *keep)
{
    return pfs_clone_out(x->volume, policed,
                         &(struct pfs_clone_how){.flags = PFS_CLONE_COPY,
                                                 .keep = keep ? *keep : (struct pfs_keep_rule){0}},
                         &stats);
}

static void write_and_clone(struct hist *x, const struct pfs_keep_rule *keep)
{
    hist_write(x, 1, 3, 1);
    must(try_clone(x, keep));
}

/* Afterwards the volume has one new layer, and journal. */
static void replace_layer(struct hist *x)
{
    struct pfs_store *main_store;

    hist_write(x, 1, 3, 2);
    must(pfs_volume_branch(x->volume, 1, &main_store));
    must(pfs_store_flush(main_store));
    must(pfs_store_compact(main_store, PFS_COMPACT_FULL, NULL, NULL));
    pfs_volume_put(x->volume, main_store);
    hist_write(x, 1, 3, 3);
}

static void make_states(struct hist *x, unsigned n)
{
    for (unsigned i = 0; i < n; i++) {
        replace_layer(x);
        must(try_clone(x, NULL));
    }
}

static void expire_all(void)
{
    must(pfs_expire(store, &(struct pfs_expiry){.keep = keep_none}));
}

static struct pfs_object_check_result verify(void)
{
    const struct pfs_object_check how = {.purpose = PFS_CHECK_TO_VERIFY, .read_all = true};
    struct pfs_object_check_result found;

    must(pfs_check_objects(policed, &how, &found));
    return found;
}

/* --- what keeps a generation ------------------------------------------------------------------ */

static void test_generations__stay_if_held_or_in_doubt(void **state)
{
    const struct pfs_keep_rule stored = {.report = json_object()};

    make_states(*state, 3);
    must(pfs_generation_hold(store, 1, true));
    put(PFS_BUNDLE_DIR "rule", "damaged");
    write_and_clone(*state, &stored);
    assert_string_equal(
        json_string_value(json_array_get(json_object_get(stored.report, "notices"), 0)),
        "nothing expires until --keep is given again, since the stored rule is damaged");
    json_decref(stored.report);
    expect_left("1 2 3");
    expire_all();
    expect_left("1");
    expect_layers(2);
}

static void test_generations__that_are_damaged_need_every_object(void **state)
{
    struct pfs_generation_needs needs = {0};

    make_states(*state, 3);
    must(pfs_generation_hold(store, 1, true));
    put(pfs_bundle_name(1).s, "damaged");
    must(pfs_generation_needs_load(store, &needs));
    assert_true(pfs_generation_needs_has(&needs, "any"));
    pfs_generation_needs_release(&needs);
    expire_all();
    expect_layers(3);
    assert_int_equal(verify().unusable_earlier, 1);
}

static void test_generations__outlast_a_short_history(void **state)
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
    expect_left("1 2 3");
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

    write_and_clone(x, NULL);
    write_and_clone(x, NULL);
    hist_write(x, 1, 5000, 2);
    must(pfs_volume_branch(x->volume, 1, &main_store));
    must(pfs_store_flush(main_store));
    pfs_volume_put(x->volume, main_store);
    pfs_manifest_layer_name(layer, "branches/1", 1);
    bytes = memio_bytes(x->io, layer, &len);
    bytes[len / 3] ^= 1;
    write_and_clone(x, &keep_none);
    assert_true(stats.is_incomplete);
    expire_all();
    expect_left("1 2");
    assert_true(holds("rm -r .generations/incomplete"));
    expire_all();
    expect_left("2");
}

/* An older program has left no note on the last complete state, and a clone was interrupted. */
static void test_generations__stay_if_the_only_note_is_of_an_incomplete_state(void **state)
{
    json_t *note;

    make_states(*state, 3);
    must(pfs_generations_get_note(store, "last", &note));
    json_object_set_new(note, "incomplete", json_true());
    must(pfs_generations_put_note(store, "last", note));
    json_decref(note);
    assert_true(holds("rm .generations/whole"));
    expire_all();
    expect_left("1 2");
}

static void test_generations__stay_while_the_current_state_lacks_an_object(void **state)
{
    make_states(*state, 2);
    assert_true(holds("rm $(ls branches/1/layers/* | tail -n1)"));
    expire_all();
    expect_left("1");
}

/* Another volume with the same uuid stands for a source that has gone back. */
static void test_generations__the_last_complete_one_is_held_with_a_failed_one(void **state)
{
    struct hist other = {.io = memio_create()};

    make_states(*state, 1);
    replace_layer(*state);
    faultstore_at(policed, 1, "whole", FAULTSTORE_REFUSED);
    assert_int_equal(try_clone(*state, NULL), PFS_EIO);
    must(hist_format(other.io));
    hist_open(&other);
    must(pfs_clone_out(other.volume, store,
                       &(struct pfs_clone_how){.flags = PFS_CLONE_FORCE, .keep = keep_none},
                       &stats));
    expect_left("1 2");
    hist_close(&other);
    other.io->ops->destroy(other.io);
}

/* --- readers ---------------------------------------------------------------------------------- */

struct test_reader {
    struct pfs_objstore *view;
    struct pfs_lease *lease;
    struct pfs_root root;
};

/* generation: 0 for the current state. */
static int begin_reading(struct test_reader *r, uint64_t generation)
{
    char etag[PFS_OBJ_ETAG_MAX];

    if (!r->view) {
        r->view = faultstore_create(policed, 1);
        if (generation)
            must(pfs_bundle_view_open(r->view, generation, &r->view));
    }
    must(pfs_root_get(r->view, NULL, &r->root, etag));
    return pfs_lease_take(r->view, &r->root, etag, NULL, &r->lease);
}

static void end_reading(struct test_reader *r)
{
    pfs_lease_end(r->lease);
    pfs_root_release(&r->root);
    pfs_objstore_close(r->view);
}

static void test_generations__stay_while_they_are_read(void **state)
{
    struct test_reader of_first = {0}, overtaken = {0};

    make_states(*state, 3);
    must(begin_reading(&of_first, 1));
    must(begin_reading(&overtaken, 0));
    make_states(*state, 1);
    assert_true(holds("touch -d '6 days ago' readers/*-g1"));
    expire_all();
    expect_left("1 3");
    expect_layers(3);
    assert_true(holds("test $(ls branches/1/manifest-* | wc -l) = 2"));
    assert_int_equal(pfs_expire(store, &(struct pfs_expiry){.only = 1}), PFS_EBUSY);
    faultstore_set_policy(policed, (struct faultstore_policy){.denies_removal = true});
    end_reading(&of_first);
    end_reading(&overtaken);
    expire_all();
    expect_left("");
    expect_layers(1);
}

static void read_at_removal(void *reader, const char *what, const char *name)
{
    if (strcmp(what, "remove") == 0 && strcmp(name, pfs_bundle_name(1).s) == 0)
        must(begin_reading(reader, 1));
}

static void test_generations__spare_a_reader_that_comes_during_their_removal(void **state)
{
    struct test_reader in_time = {0}, late = {0};

    make_states(*state, 2);
    must(pfs_bundle_view_open(faultstore_create(store, 1), 1, &late.view));
    faultstore_on_request(policed, read_at_removal, &in_time);
    must(pfs_expire(policed, &(struct pfs_expiry){.keep = keep_none}));
    expect_left("");
    expect_layers(2);
    assert_int_equal(begin_reading(&late, 1), PFS_ENOENT);
    end_reading(&late);
    end_reading(&in_time);
    expire_all();
    expect_layers(1);
}

/* --- other clones ----------------------------------------------------------------------------- */

static void test_generations__expire_beside_an_unfinished_clone(void **state)
{
    make_states(*state, 2);
    replace_layer(*state);
    faultstore_at(policed, 1, "manifest", FAULTSTORE_REFUSED);
    assert_int_equal(try_clone(*state, NULL), PFS_EIO);
    expire_all();
    expect_left("2"); /* that is the current state */
    expect_layers(2);
    must(pfs_expire(store, &(struct pfs_expiry){.force = true}));
    expect_layers(1);
}

struct late_clone {
    struct hist *x;
    bool has_run;
};

/* The expiry has read a root without an owner, and lists what this clone has sent. */
static void clone_before_listing(void *ctx, const char *what, const char *name)
{
    struct late_clone *c = ctx;

    if (c->has_run || strcmp(what, "list") != 0 || *name)
        return;
    c->has_run = true;
    make_states(c->x, 1);
}

static void test_generations__expiry_notices_a_clone_that_overtakes_it(void **state)
{
    make_states(*state, 1);
    faultstore_on_request(policed, clone_before_listing, &(struct late_clone){.x = *state});
    must(pfs_expire(policed, &(struct pfs_expiry){0}));
    faultstore_on_request(policed, NULL, NULL);
    assert_int_equal(verify().missing, 0);
}

static void test_generations__a_removal_of_leftovers_is_announced(void **state)
{
    struct pfs_generations all;

    make_states(*state, 2);
    assert_true(holds("rm .generations/1*"));
    faultstore_at(policed, 1, ".time-", FAULTSTORE_REFUSED);
    assert_int_equal(pfs_expire(policed, &(struct pfs_expiry){0}), PFS_EIO);
    expect_layers(2);
    faultstore_at(policed, 1, "/layers/", FAULTSTORE_NOT_DONE);
    assert_int_equal(pfs_expire(policed, &(struct pfs_expiry){0}), PFS_EUNKNOWN);
    must(pfs_generations_list(store, &all));
    assert_true(all.is_being_removed);
    must(try_clone(*state, NULL)); /* which has nothing to send, but completes it */
    expect_layers(1);
    free(all.at);
}

/* Afterwards only generation 1 needs the layer of x, which a clone of x would need again. */
static void replace_by_other_history(struct hist *x)
{
    struct hist other = {.io = memio_create()};

    make_states(x, 1);
    must(hist_format(other.io));
    hist_open(&other);
    must(pfs_clone_out(other.volume, store, &(struct pfs_clone_how){.flags = PFS_CLONE_FORCE},
                       &stats));
    hist_close(&other);
    other.io->ops->destroy(other.io);
}

struct stalled_removal {
    struct hist *x;
    bool has_second_expiry, has_run;
};

static void clone_before_removal(void *ctx, const char *what, const char *name)
{
    struct stalled_removal *s = ctx;

    if (s->has_run || strcmp(what, "remove") != 0 || !strstr(name, "/layers/"))
        return;
    s->has_run = true;
    if (s->has_second_expiry)
        expire_all();
    must(pfs_clone_out(s->x->volume, store, &(struct pfs_clone_how){.flags = PFS_CLONE_FORCE},
                       &stats));
}

static void expect_reported_loss(struct stalled_removal *s, const struct pfs_expiry *how)
{
    faultstore_on_request(policed, clone_before_removal, s);
    assert_int_equal(pfs_expire(policed, how), PFS_ECORRUPT);
    expect_layers(0);
    faultstore_set_policy(policed, (struct faultstore_policy){0});
    must(try_clone(s->x, NULL));
    assert_int_equal(verify().missing, 0);
}

static void test_generations__an_overtaken_expiry_reports_a_loss(void **state)
{
    replace_by_other_history(*state);
    expect_reported_loss(&(struct stalled_removal){.x = *state, .has_second_expiry = true},
                         &(struct pfs_expiry){.only = 1});
}

static void test_generations__an_unannounced_expiry_reports_a_loss(void **state)
{
    replace_by_other_history(*state);
    assert_true(holds("rm .generations/1*"));
    faultstore_set_policy(policed, (struct faultstore_policy){.is_full = true});
    expect_reported_loss(&(struct stalled_removal){.x = *state}, &(struct pfs_expiry){0});
}

static void test_generations__a_clone_during_a_removal_is_no_loss(void **state)
{
    struct stalled_removal s = {.x = *state};

    make_states(*state, 2);
    faultstore_on_request(policed, clone_before_removal, &s);
    must(pfs_expire(policed, &(struct pfs_expiry){.only = 1}));
    assert_true(s.has_run);
    assert_int_equal(verify().missing, 0);
}

/* --- healing ---------------------------------------------------------------------------------- */

static void test_generations__the_next_clone_heals_what_verify_has_found(void **state)
{
    static const char *const objects[] = {"branches/1/layers/*", "branches/1/journal/*",
                                          "branches/1/manifest-*", "refs-*"};

    make_states(*state, 1);
    must(try_clone(*state, NULL));
    faultstore_set_policy(policed, (struct faultstore_policy){.denies_removal = true});
    for (size_t i = 0; i < sizeof(objects) / sizeof(*objects); i++) {
        assert_true(holds(pfs_path("printf '?!' | dd of=$(ls %s) bs=1 seek=70 conv=notrunc "
                                   "status=none",
                                   objects[i])
                              .s));
        assert_int_equal(verify().unusable, 1);
        must(try_clone(*state, NULL));
        assert_int_equal(stats.resent, 1);
        assert_int_equal(verify().damaged, 0);
    }
}

static void test_generations__earlier_ones_are_verified_and_healed(void **state)
{
    make_states(*state, 2);
    write_and_clone(*state, NULL);
    write_and_clone(*state, NULL);
    /* The source has merged the first layer, and still has the journal after the second. */
    assert_true(holds("rm $(ls branches/1/layers/* | head -n1)"));
    assert_true(holds("rm $(ls branches/1/journal/* | sed -n 2p)"));
    assert_int_equal(verify().unusable_earlier, 2);
    must(try_clone(*state, NULL));
    assert_int_equal(stats.lost_earlier, 1);
    assert_int_equal(verify().missing, 1);
    expire_all();
    assert_true(holds("test -z \"$(find .generations -name '*.note')\""));
}

static void test_generations__cold_objects_are_sent_again_or_named(void **state)
{
    struct pfs_object_check_result found;

    make_states(*state, 2);
    assert_true(holds("find branches -type f -exec touch -d yesterday {} +"));
    faultstore_set_policy(
        policed, (struct faultstore_policy){.cold_before_ns = pfs_wall_ns() - 3600 * PFS_NS_PER_S});
    assert_int_equal(verify().unusable, 2);
    must(try_clone(*state, NULL));
    assert_int_equal(stats.resent, 2);
    found = verify();
    assert_int_equal(found.unusable + found.unusable_earlier, 0);
    assert_int_equal(found.cold_to, 1);
}

#define TEST(f) cmocka_unit_test_setup_teardown(f, setup, teardown)

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(test_generations__stay_if_held_or_in_doubt),
        TEST(test_generations__that_are_damaged_need_every_object),
        TEST(test_generations__outlast_a_short_history),
        TEST(test_generations__of_a_prefix_outlast_a_clone_of_one_volume),
        TEST(test_generations__stay_while_a_clone_lacks_blocks),
        TEST(test_generations__stay_if_the_only_note_is_of_an_incomplete_state),
        TEST(test_generations__stay_while_the_current_state_lacks_an_object),
        TEST(test_generations__the_last_complete_one_is_held_with_a_failed_one),
        TEST(test_generations__stay_while_they_are_read),
        TEST(test_generations__spare_a_reader_that_comes_during_their_removal),
        TEST(test_generations__expire_beside_an_unfinished_clone),
        TEST(test_generations__expiry_notices_a_clone_that_overtakes_it),
        TEST(test_generations__a_removal_of_leftovers_is_announced),
        TEST(test_generations__an_overtaken_expiry_reports_a_loss),
        TEST(test_generations__an_unannounced_expiry_reports_a_loss),
        TEST(test_generations__a_clone_during_a_removal_is_no_loss),
        TEST(test_generations__the_next_clone_heals_what_verify_has_found),
        TEST(test_generations__earlier_ones_are_verified_and_healed),
        TEST(test_generations__cold_objects_are_sent_again_or_named),
    };

    pfs_log_set_level((enum pfs_log_level) - 1);
    return cmocka_run_group_tests(tests, NULL, NULL);
}
