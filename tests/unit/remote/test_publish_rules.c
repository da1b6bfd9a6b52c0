/* The publisher's decisions: whose journal goes first, and which pieces a root shows. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdlib.h>

#include <cmocka.h>

#include "fs/publish/publish_impl.h"

static void test_publish_rules__production_then_needed_copies_then_others(void **state)
{
    const struct pub_turn in_order[] = {
        {&(struct pub_branch){.id = 6, .turn = 8}, true},
        {&(struct pub_branch){.id = 5, .turn = 9, .needed = 1}, true},
        {&(struct pub_branch){.id = 4, .turn = 7, .needed = 1}, false},
        {&(struct pub_branch){.id = 3, .turn = 1}, false},
        {&(struct pub_branch){.id = 1, .turn = 2}, false},
        {&(struct pub_branch){.id = 2, .turn = 2}, false},
    };

    (void)state;
    for (size_t later = 0; later < sizeof(in_order) / sizeof(*in_order); later++) {
        for (size_t earlier = 0; earlier < later; earlier++) {
            assert_true(pfs_pub_compare_turns(&in_order[earlier], &in_order[later]) < 0);
            assert_true(pfs_pub_compare_turns(&in_order[later], &in_order[earlier]) > 0);
        }
    }
}

static void test_publish_rules__pieces_continue_the_layers_up_to_a_gap(void **state)
{
    static const struct {
        pfs_lsn flushed, end;
        unsigned n_pieces;
    } cases[] = {
        {5, 5, 0},                /* a gap before the first piece */
        {10, 30, 2}, {20, 30, 1}, /* the layers have the first piece */
        {25, 30, 1}, {40, 50, 1}, /* they have closed the gap */
        {50, 50, 0},
    };
    static const struct pfs_publisher publisher;
    struct pfs_piece_ref pieces[] = {{10, 20, 0}, {20, 30, 0}, {40, 50, 0}};
    const struct pub_branch branch = {.id = 1, .pieces = pieces, .n_pieces = 3};

    (void)state;
    for (size_t i = 0; i < sizeof(cases) / sizeof(*cases); i++) {
        struct pfs_root_branch shown;

        assert_int_equal(pfs_pub_state(&publisher, &branch, "tag", cases[i].flushed, &shown), 0);
        assert_int_equal(shown.n_pieces, cases[i].n_pieces);
        assert_int_equal(pfs_root_branch_end(&shown), cases[i].end);
        free(shown.pieces);
    }
}

static void test_publish_rules__a_newer_manifest_keeps_only_its_new_layers_local(void **state)
{
    const struct pub_branch b = {.tag = "five", .serial = 5, .sent = {.tag = "six", .serial = 6}};
    const struct pfs_root_branch planned = {.manifest = "five"}, older = {.manifest = "four"};

    (void)state;
    assert_true(pfs_pub_root_has_layer(&planned, &b, &(struct pub_layer){.since = 5}));
    assert_false(pfs_pub_root_has_layer(&planned, &b, &(struct pub_layer){.since = 6}));
    assert_false(pfs_pub_root_has_layer(&older, &b, &(struct pub_layer){.since = 5}));
    assert_false(pfs_pub_root_has_layer(NULL, &b, &(struct pub_layer){0}));
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_publish_rules__production_then_needed_copies_then_others),
        cmocka_unit_test(test_publish_rules__pieces_continue_the_layers_up_to_a_gap),
        cmocka_unit_test(test_publish_rules__a_newer_manifest_keeps_only_its_new_layers_local),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
