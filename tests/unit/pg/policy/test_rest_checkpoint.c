/* When a server at rest makes a checkpoint. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "pg/policy/rest_checkpoint.h"

static void test_rest_checkpoint__is_due_once_after_work_has_ended(void **state)
{
    static const struct {
        uint64_t redo_kib, end_kib;
        bool is_due;
    } polls[] = {
        {1000, 9000, false},  /* one poll doesn't show whether the WAL grows */
        {1000, 9064, false},  /* it works */
        {1000, 9127, true},   /* that little is no work */
        {1000, 9127, false},  /* the checkpoint is under way, or has failed */
        {9127, 10150, false}, /* more work */
        {9127, 10150, false}, /* but too little to recover */
        {9127, 10151, true},  /* a trickle has added up */
        {1000, 5000, false},  /* the branch was reset */
        {1000, 5000, true},   /* the earlier request doesn't count then */
        {1000, 8000, false},  /* more work */
        {7000, 8000, false},  /* Postgres has made a checkpoint by itself */
    };
    struct pfs_pg_rest rest = {0};

    (void)state;
    for (size_t i = 0; i < sizeof(polls) / sizeof(*polls); i++)
        if (pfs_pg_rest_take_due(&rest, polls[i].redo_kib << 10, polls[i].end_kib << 10) !=
            polls[i].is_due)
            fail_msg("poll %zu", i);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_rest_checkpoint__is_due_once_after_work_has_ended),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
