/* Branch ids beyond the number of slots: in the catalog, in its index, and in st_ino. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>

#include <cmocka.h>

#include "fs/tree/st_ino.h"
#include "fs/volume/catalog/catalog_impl.h"
#include "wal/segment.h"

static void put(struct pfs_catalog *c, uint32_t id, uint32_t parent)
{
    struct pfs_branch_ref ref = {
        .id = id, .parent = parent, .fork = PFS_LSN_FIRST, .start = PFS_LSN_FIRST, .first_ino = 2};

    snprintf(ref.name, sizeof(ref.name), "b%u", id);
    assert_int_equal(pfs_catalog_add_branch(c, &ref), 0);
}

static uint32_t add(struct pfs_catalog *c, uint32_t parent)
{
    uint32_t id = 0;

    assert_int_equal(pfs_catalog_take_id(c, &id), 0);
    put(c, id, parent);
    assert_int_equal(pfs_catalog_check_draft(c), 0);
    pfs_catalog_index(c);
    return id;
}

/* The format version with which it is stored, and read back. */
static char version_of(const struct pfs_catalog *c)
{
    struct pfs_catalog back;
    char *text, version;
    size_t len;

    assert_int_equal(pfs_catalog_text(c, &text, &len), 0);
    assert_int_equal(pfs_catalog_parse(text, len, &back), 0);
    version = text[sizeof(PFS_REFS_MAGIC)];
    pfs_catalog_release(&back);
    free(text);
    return version;
}

static void test_branch_ids__skip_views_and_taken_slots(void **state)
{
    struct pfs_catalog c;
    uint32_t id;

    (void)state;
    assert_int_equal(pfs_catalog_init(&c, 1), 0);
    assert_int_equal(add(&c, 1), 2);
    c.next_id = PFS_BRANCH_SLOTS - 1;
    assert_int_equal(add(&c, 1), PFS_BRANCH_SLOTS - 1);
    assert_int_equal(add(&c, PFS_BRANCH_SLOTS - 1), PFS_WIDE_ID_MIN + 3);
    assert_int_equal(version_of(&c), '6');
    c.next_id = PFS_BRANCH_ID_MAX - 1;
    assert_int_equal(add(&c, 1), PFS_BRANCH_ID_MAX - 1);
    assert_int_equal(pfs_catalog_take_id(&c, &id), PFS_ENOSPC);
    put(&c, PFS_WIDE_ID_MIN + 2, 1);
    assert_int_equal(pfs_catalog_check_draft(&c), PFS_ECORRUPT);
    pfs_catalog_release(&c);
}

static void test_branch_ids__a_slot_passes_on(void **state)
{
    struct pfs_catalog c;
    uint32_t old, child;

    (void)state;
    assert_int_equal(pfs_catalog_init(&c, 1), 0);
    old = add(&c, 1);
    for (uint32_t lap = 4; lap < 10; lap++) {
        const uint32_t id = lap * PFS_BRANCH_SLOTS + 2;

        pfs_catalog_remove_branch(&c, old);
        if (lap % 2) /* otherwise in the same draft */
            pfs_catalog_index(&c);
        c.next_id = lap * PFS_BRANCH_SLOTS + 1;
        assert_int_equal(add(&c, 1), id);
        child = add(&c, id);
        assert_int_equal(pfs_catalog_uses(&c, 1).children, 1);
        assert_int_equal(pfs_catalog_uses(&c, id).children, 1);
        assert_int_equal(pfs_catalog_uses(&c, old).children, 0);
        assert_ptr_equal(pfs_catalog_find_branch(&c, c.branches[1].name), &c.branches[1]);
        pfs_catalog_remove_branch(&c, child);
        old = id;
    }
    pfs_catalog_release(&c);
}

static void expect_round_trips(uint32_t id)
{
    const uint64_t inos[] = {1, pfs_ino_limit(id) - 1, pfs_ino_max(id) - PFS_STAND_IN_INOS,
                             pfs_ino_max(id)};

    for (size_t i = 0; i < sizeof(inos) / sizeof(*inos); i++) {
        const uint64_t st_ino = pfs_tree_st_ino(id, inos[i]);

        assert_int_equal(pfs_st_ino_branch(st_ino), id);
        assert_int_equal(pfs_st_ino_inode(st_ino), inos[i]);
        if (id < PFS_WIDE_ID_MIN) /* as the kernel knows it from an older process */
            assert_int_equal(st_ino, (uint64_t)id << 44 | inos[i]);
    }
}

static void test_branch_ids__st_ino_holds_branch_and_inode(void **state)
{
    (void)state;
    for (uint32_t id = 0; id < PFS_BRANCH_ID_MAX; id += PFS_BRANCH_SLOTS) {
        expect_round_trips(id + 1);
        expect_round_trips(id + PFS_BRANCH_SLOTS - 1);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_branch_ids__skip_views_and_taken_slots),
        cmocka_unit_test(test_branch_ids__a_slot_passes_on),
        cmocka_unit_test(test_branch_ids__st_ino_holds_branch_and_inode),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
