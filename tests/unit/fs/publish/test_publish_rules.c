/* The publisher's decisions: whose journal goes first, and which pieces a root shows. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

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
    static struct pfs_publisher publisher;
    struct pfs_piece_ref pieces[] = {{10, 20, 0, 0}, {20, 30, 0, 0}, {40, 50, 0, 0}};
    struct pub_branch branch = {.id = 1, .pieces = pieces, .n_pieces = 3};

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

/* Words such as "3<1=main" are branches: id, parent and name. "1@name" is a snapshot. */
static struct pfs_catalog catalog_of(const char *text)
{
    struct pfs_catalog c = {.generation = 9, .next_id = 10};
    char *words = strdup(text), *rest = words;

    for (char *word; (word = strsep(&rest, " ")) != NULL;) {
        const uint32_t id = (uint32_t)(word[0] - '0');
        struct pfs_snapshot_ref snapshot = {.branch = id, .lsn = PFS_LSN_FIRST};
        struct pfs_branch_ref ref = {
            .id = id, .start = PFS_LSN_FIRST, .first_ino = 2, .made = true};

        if (word[1] == '@') {
            strcpy(snapshot.name, word + 2);
            assert_int_equal(pfs_catalog_add_snapshot(&c, &snapshot), 0);
            continue;
        }
        ref.parent = (uint32_t)(word[2] - '0');
        ref.fork = ref.parent ? PFS_LSN_FIRST : 0;
        strcpy(ref.name, word + 4);
        assert_int_equal(pfs_catalog_add_branch(&c, &ref), 0);
    }
    c.default_branch = pfs_catalog_find_branch(&c, "main")->id;
    free(words);
    return c;
}

static void print_catalog(const struct pfs_catalog *c, char *out)
{
    for (const struct pfs_branch_ref *b = c->branches; b < c->branches + c->n_branches; b++)
        out += sprintf(out, "%u<%u=%s ", b->id, b->parent, b->name);
    for (const struct pfs_snapshot_ref *s = c->snapshots; s < c->snapshots + c->n_snapshots; s++)
        out += sprintf(out, "%u@%s ", s->branch, s->name);
    out[-1] = '\0';
}

static void test_publish_rules__a_partial_catalog_has_only_what_production_needs(void **state)
{
    static const struct {
        const char *published, *current, *partial;
    } cases[] = {
        /* A restore. The copy's snapshot, its new name and its child have to wait. */
        {"1<0=main 2<1=copy", "1<0=old 2<1=masked 3<2=child 4<1=main 2@loaded",
         "1<0=old 2<1=copy 4<1=main"},
        /* A copy stays until its replacement is published. */
        {"1<0=main 2<1=db 2@first", "1<0= 3<1=db 4<1=main", "1<0= 2<1=db 4<1=main 2@first"},
        /* Production is based on copies that weren't published. */
        {"1<0=main", "1<0=old 2<1=a 3<2=b 4<1=c 5<3=main", "1<0=old 2<1=a 3<2=b 5<3=main"},
        /* The branch that had the name was deleted, and with it its parent. */
        {"1<0=first 2<1= 3<2=main", "1<0=first 4<1=main", "1<0=first 4<1=main"},
        /* Names pass from one branch to the next. */
        {"1<0=main 2<1=a 3<1=b", "1<0=a 2<1=b 4<1=main", "1<0=a 2<1=b 4<1=main"},
        /* Production's snapshots get the names of a copy and of a copy's snapshot. */
        {"1<0=main 2<1=a 3<1=b 1@gone 2@x 3@y", "1<0=main 3<1=b 1@a 1@y", "1<0=main 3<1=b 1@a 1@y"},
    };

    (void)state;
    for (size_t i = 0; i < sizeof(cases) / sizeof(*cases); i++) {
        struct pfs_catalog partial = catalog_of(cases[i].published);
        struct pfs_catalog current = catalog_of(cases[i].current);
        bool is_production[8];
        char text[256];

        for (unsigned k = 0; k < current.n_branches; k++)
            is_production[k] = current.branches[k].id == current.default_branch;
        assert_int_equal(pfs_pub_compose_partial(&current, is_production, &partial), 0);
        print_catalog(&partial, text);
        assert_string_equal(text, cases[i].partial);
        assert_int_equal(partial.default_branch, current.default_branch);
        assert_int_equal(partial.generation, current.generation - 1);
        pfs_catalog_release(&partial);
        pfs_catalog_release(&current);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_publish_rules__production_then_needed_copies_then_others),
        cmocka_unit_test(test_publish_rules__pieces_continue_the_layers_up_to_a_gap),
        cmocka_unit_test(test_publish_rules__a_newer_manifest_keeps_only_its_new_layers_local),
        cmocka_unit_test(test_publish_rules__a_partial_catalog_has_only_what_production_needs),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
