/* Directs the scenario "bucket": starts mounts, causes faults, and has the bucket audited. In the
 * end each machine comes back once more, and then the bucket must have every acknowledged write. */
#include "tests/sim/cluster_bucket.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>

#include "fs/client/create_in_store.h"
#include "fs/volume/catalog/catalog_file.h"

#define EVENTS      24
#define TICK_NS     (500 * MS)
#define TIMEOUT_NS  (30 * SEC)   /* the store's */
#define PATIENCE_NS (3600 * SEC) /* enough for all data on the slowest link */

struct bucket_world *bucket;
static unsigned end_of_mounts; /* the number after their last machine's */

/* Short segments let a small run trim its journals. */
WRAP(int, pfs_volume_open, const struct pfs_volume_config *config, struct pfs_volume **out)
{
    struct pfs_volume_config changed = *config;

    if (bucket)
        changed.segment_bytes = bucket->segment_bytes;
    return REAL(pfs_volume_open)(&changed, out);
}

/* The first branch is created before a volume is open. */
WRAP(int, pfs_store_create, const struct pfs_store_config *config)
{
    struct pfs_store_config changed = *config;

    if (bucket)
        changed.segment_bytes = bucket->segment_bytes;
    return REAL(pfs_store_create)(&changed);
}

static void choose_speed(unsigned machine)
{
    struct os_machine *m = &os->machines[machine];

    m->upload_bytes_per_s = os_span(24 << 10, 4 << 20);
    os_say("%s uploads %u KiB/s", m->name, (unsigned)(m->upload_bytes_per_s >> 10));
}

static void set_up(void)
{
    bucket = os_share(sizeof(*bucket));
    bucket->segment_bytes = (uint32_t)1 << (20 + os_below(2));
    end_of_mounts = FIRST_MOUNT + 2 + (unsigned)os_below(2);
    os->switch_in = (unsigned)os_span(4, 256);
    os->latency_ns = os_span(20 * US, 2 * MS);
    os->sync_ns = os_span(50 * US, 2 * MS);
    os->stall_in = os_one_in(4) ? 0 : (unsigned)os_span(1000, 10000);
    os->stall_max_ns = 200 * MS;
    os->store_timeout_ns = TIMEOUT_NS;
    world->flush_bytes = os_span(256 << 10, 8 << 20);
    world->idle_s = (unsigned)os_span(1, 64);
    if (os_one_in(2))
        setenv(PFS_CATALOG_SMALL_VARIABLE, "1", 1);
    if (os_one_in(2))
        setenv("PAGEFS_TEST_GARBAGE_SECONDS", "90", 1);
    snprintf(os->machines[AUDITOR].name, sizeof(os->machines[AUDITOR].name), "aud");
    for (unsigned i = FIRST_MOUNT; i < end_of_mounts; i++) {
        snprintf(os->machines[i].name, sizeof(os->machines[i].name), "m%c", '0' + i);
        choose_speed(i);
    }
    bucket->has_rollbacks = strcmp(world->name, "rollback") == 0;
    bucket->allows_lag = os_one_in(2);
    if (bucket->has_rollbacks) /* the second machine comes only in the end */
        end_of_mounts = FIRST_MOUNT + 1;
}

/* --- processes -------------------------------------------------------------------------------- */

static void check_progress(uint64_t since_ns, unsigned machine)
{
    if (os->now_ns - since_ns < PATIENCE_NS)
        return;
    os_say_threads();
    os_fail("progress: the process of %s doesn't end", os->machines[machine].name);
}

/* Run a process on the auditor's machine, while the mounts are paused. */
static void run_alone(void (*run)(void))
{
    const uint64_t since_ns = os->now_ns;
    const unsigned stall_in = os->stall_in;

    os->stall_in = 0;
    for (unsigned i = FIRST_MOUNT; i < end_of_mounts; i++)
        os->machines[i].stalled_ns = NEVER;
    os_spawn(AUDITOR, run);
    while (!os->machines[AUDITOR].ended) {
        check_progress(since_ns, AUDITOR);
        os_wait(os, os->now_ns + TICK_NS);
    }
    os_kill(AUDITOR);
    os_disk_wipe(AUDITOR);
    for (unsigned i = FIRST_MOUNT; i < end_of_mounts; i++)
        if (!os->machines[i].ended)
            os->machines[i].stalled_ns = 0;
    os->stall_in = stall_in;
}

static void make_volume(void)
{
    if (mkdir("store", 0700) ||
        pfs_create_in_store(STORE_URL, NULL,
                            &(struct pfs_new_volume){.page_size = PFS_PAGE_SIZE_MIN}))
        os_fail("error: the volume can't be made: %s", pfs_err_message());
}

static void start_mount(unsigned machine, bool takeover)
{
    world->hosts[machine].takeover = takeover;
    world->hosts[machine].succeeded = false;
    os_spawn(machine, bucket_run_mount);
}

static void crash(unsigned machine)
{
    const bool loses_power = os_one_in(2);

    os_say("FAULT %s %s", os->machines[machine].name, loses_power ? "loses power" : "is killed");
    world->counts[INJECTED]++;
    os_kill(machine);
    if (loses_power)
        os_disk_cut_power(machine);
    if (os_one_in(3) && !world->calm)
        start_mount(machine, false);
}

/* The store goes back at the step at which the mount stands still, which may also crash then. */
static void spring_trap(unsigned machine)
{
    const bool rolls_back = bucket->rolls_back_at_trap;

    bucket->rolls_back_at_trap = false;
    if (rolls_back)
        bucket_roll_back();
    if (rolls_back && !os_one_in(4))
        os->machines[machine].stalled_ns = 0;
    else
        crash(machine);
}

/* Let time pass, and do what is due. A process that stands still has reached its trap, unless it
 * waits for an audit. */
static void tick(void)
{
    os_wait(os, os->now_ns + TICK_NS);
    if (bucket->wants_audit)
        run_alone(bucket_run_auditor);
    bucket->wants_audit = false;
    for (unsigned i = FIRST_MOUNT; i < end_of_mounts; i++) {
        if (os->machines[i].ended)
            os_kill(i);
        else if (os->machines[i].stalled_ns == NEVER)
            spring_trap(i);
        if (world->hosts[i].mend_ns && world->hosts[i].mend_ns <= os->now_ns) {
            faults_mend(i);
            bucket->hosts[i].mended_ns = os->now_ns;
        }
    }
}

static void await_end(unsigned machine)
{
    const uint64_t since_ns = os->now_ns;

    while (os->machines[machine].pid || world->hosts[machine].mend_ns) {
        check_progress(since_ns, machine);
        tick();
    }
}

/* --- events ----------------------------------------------------------------------------------- */

/* A machine with a mount, or one without; 0: there is none. */
static unsigned choose_machine(bool with_mount)
{
    unsigned machine = 0;

    for (unsigned i = FIRST_MOUNT, n = 0; i < end_of_mounts; i++)
        if ((os->machines[i].pid != 0) == with_mount && os_one_in(++n))
            machine = i;
    return machine;
}

/* Requests, or only their replies, are held up for clearly less than the timeout, or for more. */
static void stall_link(unsigned machine)
{
    const bool is_outage = os_one_in(3), only_replies = os_one_in(2);
    const uint64_t ns =
        is_outage ? TIMEOUT_NS + os_below(2 * TIMEOUT_NS) : SEC + os_below(TIMEOUT_NS - 6 * SEC);
    struct bucket_host *h = &bucket->hosts[machine];

    if (world->hosts[machine].mend_ns || os->now_ns - h->mended_ns < 5 * SEC)
        return; /* two short stalls in a row would be an outage */
    os_say("FAULT the %s of %s stall for %u ms", only_replies ? "replies" : "requests",
           os->machines[machine].name, (unsigned)(ns / MS));
    world->counts[INJECTED]++;
    os->blocked[OS_CONTROL][machine] = true;
    os->blocked[machine][OS_CONTROL] = !only_replies;
    world->hosts[machine].mend_ns = os->now_ns + ns;
    if (is_outage)
        h->outage_ns = os->now_ns + ns + TICK_NS;
}

static void set_trap(unsigned machine)
{
    os->machines[machine].trap = (unsigned)os_span(16, 16000);
}

static void mount_elsewhere(void)
{
    const unsigned machine = choose_machine(false);

    if (!machine)
        return;
    start_mount(machine, !os_one_in(4));
    if (os_one_in(4)) /* it may hit the takeover or the rescue */
        set_trap(machine);
}

/* A snapshot of a store that lacks objects could never be mounted. */
static void snapshot_or_roll_back(void)
{
    if (os_one_in(3) && !bucket->rolled_back_ns) {
        bucket_take_snapshot();
    } else if (!os->machines[FIRST_MOUNT].pid) {
        bucket_roll_back();
    } else {
        bucket->rolls_back_at_trap = true;
        set_trap(FIRST_MOUNT);
    }
}

static void cause_event(void)
{
    enum { MOUNT, CRASH, STALL_LINK, LOSE_REPLY, CHANGE_SPEED, AUDIT, KINDS };
    static const unsigned weights[KINDS] = {3, 4, 3, 2, 1, 2};
    const unsigned machine = choose_machine(true);

    switch (machine ? world_choose(weights, KINDS) : MOUNT) {
    case MOUNT:
        mount_elsewhere();
        break;
    case CRASH:
        set_trap(machine);
        break;
    case STALL_LINK:
        stall_link(machine);
        break;
    case LOSE_REPLY:
        os->machines[machine].loses_reply_in = 1 + (unsigned)os_below(4);
        break;
    case CHANGE_SPEED:
        choose_speed(machine);
        break;
    default:
        bucket->wants_audit = !bucket->rolled_back_ns;
    }
    if (bucket->has_rollbacks && os_one_in(2))
        snapshot_or_roll_back();
}

static void run_process(unsigned machine, void (*run)(void))
{
    os_spawn(machine, run);
    await_end(machine);
}

/* The last mount has stored a root since the snapshot, so the two machines diverge. */
static void diverge(void)
{
    bucket_roll_back();
    end_of_mounts++;
    run_process(FIRST_MOUNT + 1, bucket_mount_and_leave);
    run_process(FIRST_MOUNT, bucket_expect_refusal);
    run_process(FIRST_MOUNT, bucket_read_own_directory);
}

void bucket_run(void)
{
    set_up();
    run_alone(make_volume);
    if (bucket->has_rollbacks)
        bucket_take_snapshot();
    for (unsigned i = 0; i < EVENTS; i++) {
        const uint64_t next_ns = os->now_ns + os_span(SEC, 16 * SEC);

        cause_event();
        while (os->now_ns < next_ns)
            tick();
    }

    os_say("no new faults begin");
    world->calm = true;
    for (unsigned i = FIRST_MOUNT; i < end_of_mounts; i++)
        await_end(i);
    for (unsigned i = FIRST_MOUNT; i < end_of_mounts; i++) {
        os->machines[i].loses_reply_in = 0;
        os->machines[i].trap = 0;
        start_mount(i, true);
        await_end(i);
        if (!world->hosts[i].succeeded)
            os_fail("error: the last mount of %s has failed", os->machines[i].name);
    }
    bucket->all_returned = true;
    run_alone(bucket_run_auditor);
    if (bucket->has_rollbacks)
        diverge();
}
