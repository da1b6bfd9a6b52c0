/* The director: it starts the servers, gives jobs to the clients, and causes faults. Then it ends
 * them, and has the volume verified: first while a minority of the safekeepers stays broken, and
 * again when all is well. */
#include <jansson.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/bytes.h"
#include "fs/volume/catalog/catalog_file.h"
#include "tests/sim/cluster_world.h"

#define TICK_NS     (250 * MS)
#define PATIENCE_NS (180 * SEC) /* for progress, when there are no faults */

struct world *world;

/* clang-format off */
static const struct scenario scenarios[] = {
    /*            write monitor   snapshot branch reset     stall kill stop       safekeepers
     *            view mixed admin  restore promote delete  power-cut partition   pageservers
     *                              members                 cut slow disk-full    clients */
    {"all",      {4, 2, 2, 2, 3}, {4, 2, 2, 1, 1, 1, 1}, {4, 2, 1, 2, 3, 2, 1, 1}, {3, 2, 3}, 3, 5},
    {"writers",  {6, 2, 1, 1, 0}, {0, 0, 0, 0, 0, 0, 0}, {6, 1, 1, 1, 2, 2, 2, 0}, {3, 0, 1}, 1, 0},
    {"now",      {4, 0, 3, 0, 3}, {6, 1, 1, 0, 0, 0, 0}, {4, 3, 0, 2, 2, 0, 0, 0}, {1, 0, 5}, 1, 0},
    {"names",    {2, 1, 1, 4, 4}, {2, 2, 4, 2, 2, 2, 0}, {6, 1, 1, 1, 2, 1, 2, 0}, {1, 2, 3}, 2, 0},
    {"members",  {4, 1, 1, 1, 3}, {1, 1, 0, 0, 0, 0, 6}, {3, 2, 1, 2, 2, 1, 1, 0}, {2, 2, 2}, 2, 8},
    {"owners",   {4, 2, 2, 1, 3}, {4, 2, 1, 1, 1, 2, 0}, {4, 2, 1, 2, 3, 1, 1, 1}, {1, 5, 0}, 3, 0},
    {"takeover", {8, 1, 1, 1, 1}, {1, 0, 0, 0, 0, 0, 0}, {3, 2, 1, 4, 3, 2, 1, 1}, {4, 1, 2}, 1, 2},
};
/* What a trial takes, if it asks for a fault. */
static const struct scenario of_trials =
    {"",         {0},             {0},                   {2, 4, 1, 2, 1, 1, 0, 0}, {0, 1, 0}, 1, 0};
/* clang-format on */
#define SCENARIOS (sizeof(scenarios) / sizeof(scenarios[0]))

unsigned world_choose(const unsigned *weights, unsigned n)
{
    unsigned sum = 0, chosen = 0;

    for (unsigned i = 0; i < n; i++) {
        sum += weights[i];
        if (weights[i] && os_below(sum) < weights[i])
            chosen = i;
    }
    return chosen;
}

/* Every third seed is a trial. */
static void choose_scenario(uint64_t seed, const char *name)
{
    static const struct trial none;

    world->trial = &none;
    for (size_t i = 0; i < SCENARIOS; i++)
        if (name ? strcmp(scenarios[i].name, name) == 0 : seed % 3 && seed % SCENARIOS == i)
            world->scenario = &scenarios[i];
    for (size_t i = 0; i < TRIALS; i++)
        if (name ? strcmp(trials[i].name, name) == 0 : seed % 3 == 0 && seed / 3 % TRIALS == i) {
            world->trial = &trials[i];
            world->scenario = &of_trials;
        }
    if (!world->scenario)
        os_fail("limit: there is no scenario %s", name);
    world->name = world->trial->name ? world->trial->name : world->scenario->name;
}

static void set_up(uint64_t seed, const char *scenario)
{
    static const unsigned entry_bytes[] = {16, 200, 1000, 4096, 5000};

    choose_scenario(seed, scenario);
    for (unsigned i = 1; i < OS_MACHINES; i++)
        snprintf(os->machines[i].name, sizeof(os->machines[i].name), "%s%u",
                 i < FIRST_SERVER   ? "sk"
                 : i < FIRST_CLIENT ? "ps"
                                    : "c",
                 i);
    os->switch_in = (unsigned)os_span(4, 256);
    os->latency_ns = os_span(20 * US, 2 * MS);
    os->sync_ns = os_span(50 * US, 2 * MS);
    os->store_timeout_ns = 60 * SEC;
    world->members = ((1u << (os_one_in(4) ? 4 + os_below(2) : 3)) - 1) << FIRST_KEEPER;
    world->flush_bytes = os_span(32 << 10, 1 << 20);
    world->idle_s = world->trial->name ? PFS_MOUNT_IDLE_DEFAULT : (unsigned)os_span(1, 64);
    world->model.entry_bytes = entry_bytes[os_below(5)];
    for (unsigned i = FIRST_SERVER; i < FIRST_CLIENT; i++)
        os->machines[i].disk_bytes = (uint64_t)world->trial->disk_mib << 20;
    if (world->trial->disk_mib) { /* these write much */
        world->members = 7u << FIRST_KEEPER;
        world->flush_bytes = os_span(2 << 20, 64 << 20);
    }
    if (strcmp(world->name, "catalog") == 0 || !os_one_in(3)) /* the catalog is stored as changes */
        setenv(PFS_CATALOG_SMALL_VARIABLE, os_one_in(2) ? "1" : "4", 1);
    os_say("scenario %s, %d safekeepers, entries of %u bytes", world->name,
           __builtin_popcount(world->members), world->model.entry_bytes);
}

/* --- processes -------------------------------------------------------------------------------- */

void world_start(unsigned machine)
{
    struct host *h = &world->hosts[machine];

    h->start_ns = os->now_ns;
    h->busy_ns = 0;
    if (machine >= FIRST_CLIENT && !world->calm && !world->trial->name) {
        h->job = world_choose(world->scenario->jobs, JOBS);
        h->name = (unsigned)os_below(world->scenario->names);
        if (!(world->model.known.had[h->name] & ~world->model.known.lost[h->name]))
            h->name = 0;
        h->takeover = h->job == JOB_WRITE && os_one_in(world->scenario->takeover_in);
    }
    os_spawn(machine, machine < FIRST_SERVER   ? run_safekeeper
                      : machine < FIRST_CLIENT ? run_pageserver
                                               : run_mount);
}

static bool is_needed(unsigned machine)
{
    if (world->frozen >> machine & 1)
        return false;
    if (machine < FIRST_SERVER)
        return world->members >> machine & 1 || machine == world->change.joins;
    if (machine < FIRST_CLIENT)
        return (world->served && !world->trial->in_directory) || machine == FIRST_SERVER;
    return world->served && !world->calm && !world->trial->name;
}

static void replace_disk(unsigned machine)
{
    os_say("FAULT %s loses its disk", os->machines[machine].name);
    if (os->machines[machine].pid)
        faults_kill(machine, 0);
    os_disk_wipe(machine);
    os_trouble(machine, os->now_ns + PATIENCE_NS);
    world->hosts[machine].wipe = false;
}

/* Let time pass, and do what is due. */
static void tick(uint64_t until_ns)
{
    until_ns = pfs_min64(until_ns, os->now_ns + TICK_NS);
    for (unsigned i = 1; i < OS_MACHINES; i++) {
        struct host *h = &world->hosts[i];

        if (os->machines[i].ended)
            faults_kill(i,
                        world->calm && i >= FIRST_CLIENT ? 15 * SEC : os_span(200 * MS, 4 * SEC));
        if (model_silence_ns(i) > 2 * SEC)
            os_wake(i, &h->busy_ns, true);
        if (h->wipe)
            replace_disk(i);
        if (h->mend_ns && h->mend_ns <= os->now_ns)
            faults_mend(i);
        if (!os->machines[i].pid && is_needed(i) && h->start_ns <= os->now_ns)
            world_start(i);
    }
    os_wait(os, until_ns);
}

void world_pass(uint64_t ns)
{
    for (const uint64_t until_ns = os->now_ns + ns; os->now_ns < until_ns;)
        tick(until_ns);
}

void world_await(bool (*done)(void), const char *what)
{
    const uint64_t until_ns = os->now_ns + PATIENCE_NS;

    while (!done()) {
        if (os->now_ns >= until_ns) {
            os_say_threads();
            os_fail("progress: %s within %u s without faults", what, (unsigned)(PATIENCE_NS / SEC));
        }
        tick(NEVER);
    }
}

/* --- a run ------------------------------------------------------------------------------------ */

static bool is_served(void)
{
    return world->served;
}

static bool jobs_are_over(void)
{
    for (unsigned i = FIRST_CLIENT; i < OS_MACHINES; i++)
        if (os->machines[i].pid)
            return false;
    return true;
}

/* A mount may be refused for a while, as long as the safekeepers hear from an earlier writer. */
static bool is_verified(void)
{
    struct host *h = &world->hosts[FIRST_CLIENT];

    if (!os->machines[FIRST_CLIENT].pid && !h->succeeded && h->start_ns <= os->now_ns) {
        h->job = JOB_VERIFY;
        world_start(FIRST_CLIENT);
    }
    return h->succeeded;
}

static void make_volume(void)
{
    os_spawn(FIRST_CLIENT, run_mkfs);
    while (!os->machines[FIRST_CLIENT].ended)
        os_wait(os, os->now_ns + SEC);
    os_kill(FIRST_CLIENT);
    world_await(is_served, "the volume isn't served");
}

static void cause_faults_until(uint64_t end_ns, uint64_t gap_ns)
{
    while (os->now_ns < end_ns) {
        world_pass(pfs_min64(os_below(gap_ns), end_ns - os->now_ns));
        if (os->now_ns < end_ns)
            faults_inject();
    }
}

/* The member whose fault has ended last, or will. It is the most likely one to lag. */
static unsigned last_troubled(void)
{
    unsigned last = 0;

    for (unsigned i = FIRST_KEEPER; i < FIRST_SERVER; i++)
        if (world->members >> i & 1 &&
            (!last || os->machines[i].troubled_ns > os->machines[last].troubled_ns))
            last = i;
    return last;
}

static void cause_faults(void)
{
    const uint64_t end_ns = os->now_ns + os_span(20 * SEC, 60 * SEC);
    const uint64_t gap_ns = os_span(2 * SEC, 16 * SEC);

    os->stall_in = os_one_in(4) ? 0 : (unsigned)os_span(300, 10000);
    os->stall_max_ns = os_one_in(3) ? 16 * SEC : 200 * MS;
    os->stall_in *= os->stall_max_ns > SEC ? 8 : 1;
    if (os_one_in(2)) /* then an owner that is stopped has something left to upload */
        for (unsigned i = FIRST_SERVER; i < FIRST_CLIENT; i++)
            os->machines[i].upload_bytes_per_s = os_span(2 << 10, 64 << 10);
    cause_faults_until(end_ns, gap_ns);
    /* A change of members needs all of the new ones, and may have wiped a disk. */
    if (!world->change.leaves && !world->change.joins && !os_one_in(4)) {
        faults_freeze(1u << last_troubled());
        cause_faults_until(os->now_ns + os_span(SEC, 16 * SEC), gap_ns);
    }
    os->stall_in = 0;
}

static void run_trial(void)
{
    os->stall_in = os_one_in(4) ? 0 : (unsigned)os_span(1000, 10000);
    os->stall_max_ns = 50 * MS;
    world->trial->run();
    os->stall_in = 0;
    for (unsigned i = FIRST_CLIENT; i < OS_MACHINES; i++) {
        world->hosts[i].stop = os->machines[i].pid != 0;
        os_wake(i, &world->hosts[i].order, true);
    }
}

void world_outlast_faults(void)
{
    uint64_t until_ns = 0;

    for (unsigned i = 1; i < OS_MACHINES; i++) {
        if (world->frozen >> i & 1)
            continue;
        until_ns = pfs_max64(until_ns, world->hosts[i].mend_ns);
        if (!os->machines[i].ended)
            until_ns = pfs_max64(until_ns, os->machines[i].stalled_ns);
        if (i < FIRST_CLIENT)
            until_ns = pfs_max64(until_ns, world->hosts[i].start_ns);
    }
    while (os->now_ns < until_ns)
        tick(until_ns);
}

static void verify(const char *what)
{
    world_await(jobs_are_over, "a mount doesn't end its job");
    world->hosts[FIRST_CLIENT].start_ns = 0;
    world->hosts[FIRST_CLIENT].succeeded = false;
    world_await(is_verified, what);
}

void world_run(uint64_t seed, const char *scenario)
{
    json_object_seed(1);
    os_begin(seed);
    if (!scenario && seed % 12 == 4) /* never a trial's seed */
        scenario = seed % 24 == 4 ? "bucket" : "rollback";
    if (scenario && (strcmp(scenario, "bucket") == 0 || strcmp(scenario, "rollback") == 0)) {
        world->name = strcmp(scenario, "bucket") == 0 ? "bucket" : "rollback";
        bucket_run();
        return;
    }
    set_up(seed, scenario);
    make_volume();
    if (world->trial->name)
        run_trial();
    else
        cause_faults();
    world->calm = true;
    os_say("no new faults or jobs begin");
    world_outlast_faults();
    if (world->frozen) {
        verify("the branches can't be written with a healthy majority of the safekeepers");
        faults_thaw();
    }
    verify("the branches can't be written, or the safekeepers changed,");
    if (!world->counts[ELECTIONS] || !world->counts[OWNERS])
        os_fail("limit: the log no longer tells of elections");
}
