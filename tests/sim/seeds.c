#include "tests/sim/seeds.h"

#include <inttypes.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "base/clock.h"
#include "tests/sim/simclock.h"

static uint64_t number(const char *name, uint64_t otherwise)
{
    const char *text = getenv(name);

    return text && *text ? strtoull(text, NULL, 10) : otherwise;
}

static volatile uint64_t at_seed;

#define SEED_SECONDS 300 /* no seed takes so long but one that hangs */

/* An assertion of the product failed, or worse. */
static void on_crash(int signal)
{
    char text[80];
    int len = snprintf(text, sizeof(text), "# replay with SEED=%" PRIu64 "\n", at_seed);

    (void)!write(STDOUT_FILENO, text, (size_t)len);
    (void)!raise(signal);
}

struct seeds seeds_begin(uint64_t usual_count)
{
    const struct sigaction action = {.sa_handler = on_crash, .sa_flags = (int)SA_RESETHAND};
    const char *tier = getenv("TIER");
    struct seeds s = {.seed = number("SEED", number("SEED_BASE", 1)),
                      .count = getenv("SEED") ? 1 : number("SEEDS", 0),
                      .trace = getenv("SEED") ? (int)number("TRACE", 1) : 0,
                      .budget_ns = number("SIM_SECONDS", 0) * PFS_NS_PER_S,
                      .started_ns = simclock_real()};

    if (!s.count && !s.budget_ns)
        s.count = tier && strcmp(tier, "full") == 0 ? 3 * usual_count : usual_count;
    sigaction(SIGABRT, &action, NULL);
    sigaction(SIGSEGV, &action, NULL);
    sigaction(SIGALRM, &action, NULL);
    return s;
}

bool seeds_next(struct seeds *s)
{
    if (s->count ? s->done == s->count : simclock_real() - s->started_ns >= s->budget_ns)
        return false;
    if (s->done++ > 0)
        s->seed++;
    at_seed = s->seed;
    alarm(SEED_SECONDS);
    return true;
}

uint64_t seeds_ms(const struct seeds *s)
{
    return (simclock_real() - s->started_ns) / 1000000 + 1;
}

void seeds_tell_failure(const struct seeds *s, const char *failure)
{
    if (*failure)
        printf("# %s\n# replay with SEED=%" PRIu64 "\n", failure, s->seed);
}

void seeds_run(seeds_one *one, uint64_t usual_count, enum simdisk_plant plant,
               struct crash_result *result)
{
    struct seeds s = seeds_begin(usual_count);
    uint64_t took;

    while (!result->failure[0] && seeds_next(&s))
        one(&(struct crash_options){.seed = s.seed, .trace = s.trace, .plant = plant}, result);
    took = seeds_ms(&s);
    printf("# %" PRIu64 " seeds in %" PRIu64 " ms: %" PRIu64 " a second; %" PRIu64
           " lives, %" PRIu64 " operations, %" PRIu64 " calls of the disk, %" PRIu64
           " flushes, %" PRIu64 " merges, %" PRIu64 " bases of deltas, %" PRIu64
           " looks at old LSNs\n",
           s.done, took, s.done * 1000 / took, result->lives, result->ops, result->calls,
           result->flushes, result->merges, result->delta_bases, result->history_reads);
    seeds_tell_failure(&s, result->failure);
}
