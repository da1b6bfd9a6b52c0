/* Damage after a crash: tests/sim/crash_damage.c says what must hold.
 *
 * seeds.h says which seeds are run. */
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>

#include "tests/sim/seeds.h"

#define DAMAGES 6 /* at each crash */

static int tell(int n, bool good, const char *what)
{
    printf("%sok %d - %s\n", good ? "" : "not ", n, what);
    return !good;
}

int main(void)
{
    struct seeds seeds = seeds_begin(70);
    struct crash_options options = {.trace = seeds.trace, .damages = DAMAGES};
    struct crash_result r = {0};
    bool many;
    int failed;

    while (!r.failure[0] && seeds_next(&seeds)) {
        options.seed = seeds.seed;
        crash_run(&options, &r);
    }
    printf("# %" PRIu64 " seeds, %" PRIu64 " lives, %" PRIu64 " damages: %" PRIu64 " told, %" PRIu64
           " harmless, %" PRIu64 " that looked like a torn tail\n",
           seeds.done, r.lives, r.damages, r.damages_told, r.damages_harmless, r.damages_tails);
    seeds_tell_failure(&seeds, r.failure);
    failed =
        tell(1, !r.failure[0], "what is read after damage is right, or an error that names it");
    /* Else the test itself is blind. */
    many = seeds.done < 20 || (r.damages_told > r.damages / 10 &&
                               r.damages_harmless > r.damages / 10 && r.damages_tails > 0);
    failed += tell(2, many, "each outcome was seen");
    printf("1..2\n");
    return failed ? EXIT_FAILURE : EXIT_SUCCESS;
}
