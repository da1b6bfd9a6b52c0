/* Chooses the seeds of a simulation. By default they are the same on every machine.
 *
 *     TIER=full    three times the usual number
 *     SEEDS=n      so many seeds
 *     SIM_SECONDS  as many as fit in this time
 *     SEED_BASE=n  the first seed (default: 1)
 *     SEED=n       that one only, with a trace; TRACE=2: of the disk as well */
#ifndef PFS_TESTS_SIM_SEEDS_H
#define PFS_TESTS_SIM_SEEDS_H

#include "tests/sim/crash.h"

struct seeds {
    uint64_t seed; /* the one that is being run */
    uint64_t done; /* how many have been begun */
    int trace;     /* 0: none */
    uint64_t count, budget_ns, started_ns;
};

/* If a seed crashes or hangs from now on, the program says how to replay it. */
struct seeds seeds_begin(uint64_t usual_count);
/* Step to the next seed, if there is one. */
bool seeds_next(struct seeds *s);
/* The time since seeds_begin(); at least 1. */
uint64_t seeds_ms(const struct seeds *s);
/* Unless `failure` is empty, print it, and how to replay the last seed. */
void seeds_tell_failure(const struct seeds *s, const char *failure);

typedef void seeds_one(const struct crash_options *options, struct crash_result *result);

/* The whole loop, for simulations of a disk. Ends at the first failure, which is in *result. */
void seeds_run(seeds_one *one, uint64_t usual_count, enum simdisk_plant plant,
               struct crash_result *result);

#endif
