/* The numbers of views: each name has its own, and the mount's next process finds them again. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include <cmocka.h>

#include "base/remove_tree.h"
#include "fs/volume/volume_impl.h"

#define N_NUMBERS (PFS_VIEW_ID_MAX - PFS_VIEW_ID_MIN + 1)

static char path[256];
static struct pfs_volume_dir *volume_dir;
static struct pfs_known_view saved[N_NUMBERS];

static void save(const struct pfs_known_view *view)
{
    saved[view->id - PFS_VIEW_ID_MIN] = *view;
}

/* As the next process does. */
static struct pfs_volume *open_with_saved(uint32_t n_saved)
{
    static const struct pfs_trees_config trees = {.idle_s = 3600, .view_known = save};
    const struct pfs_volume_config config = {.volume_dir = volume_dir, .trees = &trees};
    struct pfs_volume *vol;

    assert_int_equal(pfs_volume_open(&config, &vol), 0);
    for (uint32_t i = 0; i < n_saved; i++) {
        saved[i].id = PFS_VIEW_ID_MIN + i;
        assert_int_equal(pfs_branches_restore_view(vol, &saved[i]), 0);
    }
    return vol;
}

static int setup(void **state)
{
    const char *tmp = getenv("TMPDIR");

    (void)state;
    memset(saved, 0, sizeof(saved));
    snprintf(path, sizeof(path), "%s/pagefs-test-XXXXXX", tmp ? tmp : "/tmp");
    return !mkdtemp(path) || pfs_volume_dir_create(path, 8192) ||
           pfs_volume_dir_open(path, PFS_VOLUME_WRITE, 0, &volume_dir);
}

static int teardown(void **state)
{
    (void)state;
    pfs_volume_dir_close(volume_dir);
    return pfs_remove_tree(path);
}

static const struct view {
    struct pfs_view_name name;
    struct pfs_cut cut;
} views[] = {
    {{PFS_VIEW_SNAPSHOT, 1}, {0}},    {{PFS_VIEW_SNAPSHOT, 2}, {0}},
    {{PFS_VIEW_POINT, 1}, {0}},       {{PFS_VIEW_POINT, 1}, {7, 8192}},
    {{PFS_VIEW_UNNAMED, 0}, {7, 42}}, {{PFS_VIEW_UNNAMED, 0}, {0}}, /* as 0.8 has saved them */
    {{PFS_VIEW_ROOT, 0}, {0}},        {{PFS_VIEW_SNAPSHOT, UINT64_MAX}, {7, PFS_CUT_OFFSET_MAX}},
};
#define N_VIEWS (sizeof(views) / sizeof(views[0]))

static uint32_t number_of(struct pfs_volume *vol, const struct view *view)
{
    const struct pfs_point point = {.branch = 1, .lsn = 1000, .cut = view->cut};
    uint32_t id, generation;

    assert_int_equal(pfs_branches_view(vol, &point, view->name, &id, &generation), 0);
    return id;
}

static void check_restart(struct pfs_volume *vol, const uint32_t *ids)
{
    assert_int_equal(pfs_volume_close(vol), 0);
    vol = open_with_saved(N_NUMBERS);
    for (size_t i = 0; i < N_VIEWS; i++)
        assert_int_equal(number_of(vol, &views[i]), ids[i]);
    assert_int_equal(pfs_volume_close(vol), 0);
}

static void test_view_numbers__differ_by_name_and_survive_a_restart(void **state)
{
    (void)state;
    /* The numbers begin again after each of the first few, in the middle of a view's entries. */
    for (uint32_t left = 1; left < 10; left++) {
        struct pfs_volume *vol = open_with_saved(0);
        uint32_t ids[N_VIEWS];

        memset(saved, 0, sizeof(saved));
        vol->trees.next_view = N_NUMBERS - left;
        for (size_t i = 0; i < N_VIEWS; i++) {
            ids[i] = number_of(vol, &views[i]);
            for (size_t other = 0; other < i; other++)
                assert_int_not_equal(ids[i], ids[other]);
        }
        check_restart(vol, ids);
    }
}

static void test_view_numbers__a_second_lap_overwrites_no_entry(void **state)
{
    struct pfs_volume *vol = open_with_saved(0);
    uint32_t ids[N_VIEWS], id, generation;

    (void)state;
    for (size_t i = 0; i < N_VIEWS; i++)
        ids[i] = number_of(vol, &views[i]);
    vol->trees.next_view = N_NUMBERS - 1;
    for (pfs_lsn lsn = 1; lsn < 6; lsn++) /* each takes one number, so it fits into any gap */
        assert_int_equal(pfs_branches_view(vol, &(struct pfs_point){.branch = 1, .lsn = lsn},
                                           (struct pfs_view_name){0}, &id, &generation),
                         0);
    check_restart(vol, ids);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup_teardown(test_view_numbers__differ_by_name_and_survive_a_restart,
                                        setup, teardown),
        cmocka_unit_test_setup_teardown(test_view_numbers__a_second_lap_overwrites_no_entry, setup,
                                        teardown),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
