/* Which of three connections' turns count as the first one's time. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <string.h>

#include <cmocka.h>

#include "apps/rehearse/migration_clock.h"

static void test_migration_clock__counts_only_the_migration(void **state)
{
    static const char letters[] = ".so"; /* one nanosecond: the client's, the server's, or ours */
    static const struct {
        const char *turns[3];
        uint64_t elapsed_ns;
    } cases[] = {
        {{"soo..so", ".......", "......."}, 4}, /* alone */
        {{"o.....o", "..soo..", "......."}, 3}, /* the tool takes turns */
        {{"ossssso", "..ooo..", "......."}, 5}, /* its own statement runs */
        {{"o.....o", "..ooo..", "..sss.."}, 5}, /* another's statement runs */
        {{"o.....o", "oooo...", "......."}, 5}, /* the other was busy already */
        {{"o.....o", "...oooo", "......."}, 5}, /* the other is still busy */
    };

    (void)state;
    for (size_t i = 0; i < sizeof(cases) / sizeof(*cases); i++) {
        struct pfs_migration_clock clocks[3] = {0};
        struct pfs_migration_clocks all = {0};
        uint64_t ns;

        for (ns = 0; cases[i].turns[0][ns]; ns++) {
            for (size_t k = 0; k < 3; k++) {
                const enum pfs_migration_turn turn =
                    (enum pfs_migration_turn)(strchr(letters, cases[i].turns[k][ns]) - letters);

                if (turn != clocks[k].turn)
                    pfs_migration_clock_turn(&clocks[k], &all, turn, ns);
            }
        }
        assert_int_equal(pfs_migration_clock_read(&clocks[0], ns), cases[i].elapsed_ns);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_migration_clock__counts_only_the_migration),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
