/* What becomes of a list of volumes that has gone back in time. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdlib.h>
#include <string.h>

#include <cmocka.h>

#include "fs/registry/registry_impl.h"

/* A list has one character for each volume, in the order of their creation: L is live, D deleted,
 * P being purged, and - is not in the list. All have the same name. */
static struct pfs_volume_list list_of(const char *states, const char *has_first_place)
{
    struct pfs_volume_list list = {.entries = calloc(strlen(states), sizeof(*list.entries))};

    for (unsigned i = 0; states[i]; i++) {
        const struct pfs_registry_entry entry = {.name = "shop",
                                                 .uuid = {(uint8_t)i},
                                                 .state = states[i] == 'L'   ? PFS_REGISTRY_LIVE
                                                          : states[i] == 'D' ? PFS_REGISTRY_DELETED
                                                                             : PFS_REGISTRY_PURGING,
                                                 .is_later = has_first_place[i] != 'y',
                                                 .created_ns = i + 1};

        if (states[i] != '-')
            pfs_volume_list_insert(&list, &entry);
    }
    return list;
}

static void test_registry_rollback__no_live_volume_is_given_up(void **state)
{
    static const struct {
        const char *copy, *stored, *has_first_place, *result;
    } cases[] = {
        {"L", "-", "y", "L"},     /* it was created since */
        {"L", "D", "y", "L"},     /* it was brought back since */
        {"D", "L", "y", "L"},     /* a deletion isn't repeated */
        {"L", "P", "y", "P"},     /* its objects may be gone */
        {"DL", "L-", "yn", "DL"}, /* it was deleted, and created again */
        {"L-", "-L", "yy", "-L"}, /* another volume was created at its place meanwhile */
        {"L-", "DL", "yn", "DL"}, /* or under its name */
    };

    (void)state;
    for (size_t i = 0; i < sizeof(cases) / sizeof(cases[0]); i++) {
        struct pfs_volume_list copy = list_of(cases[i].copy, cases[i].has_first_place);
        struct pfs_volume_list stored = list_of(cases[i].stored, cases[i].has_first_place);
        struct pfs_volume_list result = list_of(cases[i].result, cases[i].has_first_place);
        bool is_changed;

        assert_int_equal(pfs_registry_revive(&copy, &stored, &is_changed), 0);
        assert_int_equal(is_changed, strcmp(cases[i].stored, cases[i].result) != 0);
        assert_int_equal(stored.n, result.n);
        for (unsigned k = 0; k < result.n; k++) {
            assert_memory_equal(stored.entries[k].uuid, result.entries[k].uuid, 16);
            assert_int_equal(stored.entries[k].state, result.entries[k].state);
        }
        if (is_changed && stored.entries[0].state == PFS_REGISTRY_DELETED)
            assert_int_equal(stored.entries[0].purge_ns, PFS_REGISTRY_NEVER);
        free(copy.entries);
        free(stored.entries);
        free(result.entries);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_registry_rollback__no_live_volume_is_given_up),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
