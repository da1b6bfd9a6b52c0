/* When space is short, and how much history is given up for that. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "fs/volume/space/history_trim.h"
#include "fs/volume/space/shortage.h"

static void test_shortage__begins_at_the_mark_and_ends_at_twice_that(void **state)
{
    static const struct {
        uint64_t room, used, bytes;
    } cases[] = {
        {1000, 0, 0}, {1000, 900, 0}, {1000, 901, 101}, {1000, 1100, 300}, {0, 0, 0},
    };

    (void)state;
    for (size_t i = 0; i < sizeof(cases) / sizeof(cases[0]); i++)
        assert_int_equal(pfs_shortage_bytes(cases[i].room, cases[i].used), cases[i].bytes);
}

static void test_shortage__history_goes_in_large_steps_down_to_the_floor(void **state)
{
    static const struct {
        uint64_t lacking, history, floor, layers, given_up;
    } cases[] = {
        {200, 600, 10, 800, 200}, /* what is lacking */
        {5, 600, 10, 800, 100},   /* an eighth of the layers */
        {5, 60, 10, 800, 30},     /* but only half of the history */
        {200, 60, 10, 800, 50},   /* never the floor */
        {200, 10, 10, 800, 0},    {200, 5, 10, 800, 0},
    };

    (void)state;
    for (size_t i = 0; i < sizeof(cases) / sizeof(cases[0]); i++)
        assert_int_equal(pfs_history_trim_bytes(cases[i].lacking, cases[i].history, cases[i].floor,
                                                cases[i].layers),
                         cases[i].given_up);
}

/* 1000 bytes of history, written evenly in `length_ms` that ended `age_ms` ago. */
struct burst {
    uint64_t age_ms, length_ms;
    unsigned estimates;
};

static uint64_t bytes_older_than(void *ctx, uint64_t age_ns)
{
    struct burst *b = ctx;
    const uint64_t oldest_ms = b->age_ms + b->length_ms, age_ms = age_ns / 1000000;

    b->estimates++;
    if (age_ms >= oldest_ms)
        return 0;
    return age_ms <= b->age_ms ? 1000 : (oldest_ms - age_ms) * 1000 / b->length_ms;
}

static void test_shortage__a_burst_of_any_age_is_given_up_only_in_part(void **state)
{
    struct burst cases[] = {
        {0, 10000, 0},         {57000, 10000, 0}, {3600000, 10000, 0},
        {600000000, 10000, 0}, {0, 600000000, 0},
    };

    (void)state;
    for (struct burst *b = cases; b < cases + sizeof(cases) / sizeof(cases[0]); b++) {
        const uint64_t age_ns = pfs_history_trim_age(bytes_older_than, b, 200, 20);

        assert_in_range(b->estimates, 1, b->age_ms ? 32 : 12);
        assert_in_range(bytes_older_than(b, age_ns), 200, 220);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_shortage__begins_at_the_mark_and_ends_at_twice_that),
        cmocka_unit_test(test_shortage__history_goes_in_large_steps_down_to_the_floor),
        cmocka_unit_test(test_shortage__a_burst_of_any_age_is_given_up_only_in_part),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
