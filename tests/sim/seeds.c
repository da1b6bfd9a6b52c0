#include "tests/sim/seeds.h"

#include <inttypes.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <unistd.h>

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

void seeds_run(seeds_one *one, enum simdisk_plant plant, struct crash_result *result)
{
    struct sigaction action = {.sa_handler = on_crash, .sa_flags = (int)SA_RESETHAND};
    struct crash_options options = {.plant = plant};
    uint64_t seeds = number("SEEDS", 0), budget = number("SIM_SECONDS", 30) * UINT64_C(1000000000);
    uint64_t started = simclock_real(), done = 0, took;

    sigaction(SIGABRT, &action, NULL);
    sigaction(SIGSEGV, &action, NULL);
    sigaction(SIGALRM, &action, NULL);
    options.seed = number("SEED_BASE", 1);
    if (getenv("SEED")) {
        options.seed = number("SEED", 1);
        options.trace = (int)number("TRACE", 1);
        seeds = 1;
    }
    for (; !result->failure[0] && (seeds ? done < seeds : simclock_real() - started < budget);
         done++, options.seed++) {
        at_seed = options.seed;
        alarm(SEED_SECONDS);
        one(&options, result);
    }
    took = (simclock_real() - started) / 1000000 + 1;
    printf("# %" PRIu64 " seeds in %" PRIu64 " ms: %" PRIu64 " a second; %" PRIu64
           " lives, %" PRIu64 " operations, %" PRIu64 " calls of the disk, %" PRIu64
           " flushes, %" PRIu64 " merges, %" PRIu64 " bases of deltas, %" PRIu64
           " looks at old LSNs\n",
           done, took, done * 1000 / took, result->lives, result->ops, result->calls,
           result->flushes, result->merges, result->delta_bases, result->history_reads);
    if (result->failure[0])
        printf("# %s\n# replay with SEED=%" PRIu64 "\n", result->failure, options.seed - 1);
}
