/* The consensus under a bad network, bad disks and crashes: quorum_world.h says what must hold.
 *
 * seeds.h says which seeds are run.
 * With PLANT=name, it runs with that fault of the runtime: the simulation must fail */
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "tests/sim/quorum_world.h"
#include "tests/sim/seeds.h"

static enum quorum_plant plant(void)
{
    const char *name = getenv("PLANT");

    if (!name || !*name)
        return QUORUM_HONEST;
    for (int i = 0; i < QUORUM_PLANTS; i++)
        if (strcmp(name, quorum_plant_name((enum quorum_plant)i)) == 0)
            return (enum quorum_plant)i;
    printf("Bail out! There is no PLANT=%s\n", name);
    exit(2);
}

int main(void)
{
    struct quorum_options options = {.plant = plant()};
    struct quorum_result r = {0};
    struct seeds seeds = seeds_begin(300);
    uint64_t ms;

    options.trace = seeds.trace;
    while (!r.failure[0] && seeds_next(&seeds)) {
        options.seed = seeds.seed;
        quorum_run(&options, &r);
    }
    ms = seeds_ms(&seeds);
    printf("# %" PRIu64 " seeds in %" PRIu64 " ms: %" PRIu64 " a minute; %" PRIu64
           " events, %" PRIu64 " a second\n",
           seeds.done, ms, seeds.done * 60000 / ms, r.events, r.events * 1000 / ms);
    printf("# %" PRIu64 " messages, %" PRIu64 " leaders, %" PRIu64 " fenced, %" PRIu64
           " commits, %" PRIu64 " crashes, %" PRIu64 " changes of members, %" PRIu64
           " lost disks, %" PRIu64 " journals begun anew, %" PRIu64 " reads from peers, %" PRIu64
           " by learners, %" PRIu64 " pieces to followers\n",
           r.messages, r.leaders, r.fenced, r.commits, r.crashes, r.changes, r.wipes, r.resets,
           r.fetches, r.learned, r.followed);
    seeds_tell_failure(&seeds, r.failure);
    printf("%sok 1 - one journal, whatever happens, and nothing committed is lost\n1..1\n",
           r.failure[0] ? "not " : "");
    return r.failure[0] ? EXIT_FAILURE : EXIT_SUCCESS;
}
