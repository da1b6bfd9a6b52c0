/* One seed of the crash simulation: a history of operations on a tree, cut into lives by power
 * cuts, kills, failing disks and clean ends, and after each what must be true:
 *
 *   - what is recovered is the state after some operation, the one the recovered LSN belongs to
 *, whatever sectors, sizes and names the power cut kept;
 *   - that operation is no earlier than what the last successful sync covered; after a
 *     kill nothing at all is missing;
 *   - every earlier state can still be read at its LSNs;
 *   - nothing is damaged and nothing of a life that was forgotten comes back;
 *   - an operation that found no space has changed nothing. */
#ifndef PFS_TESTS_SIM_CRASH_H
#define PFS_TESTS_SIM_CRASH_H

#include "tests/sim/simdisk.h"

struct crash_options {
    uint64_t seed;
    enum simdisk_plant plant;
    int trace;   /* 1: operations, 2: also what the disk does */
    int damages; /* so many at each crash, on copies of the disk: see crash_damage.c */
};

struct crash_result {
    char failure[1024]; /* empty: none */
    uint64_t lives, ops, calls, flushes, merges, delta_bases, history_reads;
    uint64_t closed_forks; /* looks at them, which were refused */
    uint64_t damages, damages_told, damages_harmless, damages_tails;
};

/* The counters are added to. */
void crash_run(const struct crash_options *options, struct crash_result *result);

#endif
