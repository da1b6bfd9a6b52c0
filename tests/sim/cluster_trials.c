/* Runs with a script. The director gives orders to mounts (cluster_orders.c), and causes the faults
 * that matter. Afterwards the volume is verified as in any run. */
#include <inttypes.h>

#include "tests/sim/cluster_world.h"

#define MIB (UINT64_C(1) << 20)

enum { WRITER = FIRST_CLIENT, OTHER, THIRD };

/* --- orders ----------------------------------------------------------------------------------- */

static unsigned awaited;

static bool has_obeyed(void)
{
    return !world->hosts[awaited].order;
}

static void finish(unsigned machine)
{
    awaited = machine;
    world_await(has_obeyed, "a mount doesn't carry out its order");
}

/* Mounts the volume first, if necessary. */
static void begin(unsigned machine, order_fn *order, uint64_t amount)
{
    struct host *h = &world->hosts[machine];

    h->job = JOB_OBEY;
    h->order = order;
    h->amount = amount;
    if (!os->machines[machine].pid)
        world_start(machine);
    os_wake(machine, &h->order, true);
}

static void have(unsigned machine, order_fn *order, uint64_t amount)
{
    begin(machine, order, amount);
    finish(machine);
}

static void kill_servers(uint64_t down_ns, bool wipe)
{
    os_say("FAULT the pageservers are killed");
    for (unsigned i = FIRST_SERVER; i < FIRST_CLIENT; i++) {
        if (os->machines[i].pid)
            faults_kill(i, down_ns);
        world->hosts[i].wipe = wipe;
    }
}

static void cut_off_store(void)
{
    os_say("FAULT the store can't be reached");
    for (unsigned i = FIRST_SERVER; i < FIRST_CLIENT; i++)
        os->blocked[i][OS_CONTROL] = true;
}

static void disturb_servers(void)
{
    for (uint64_t left = os_below(3); left > 0; left--) {
        world_pass(os_span(10 * MS, SEC));
        faults_inject();
    }
    world_outlast_faults();
}

/* --- space ------------------------------------------------------------------------------------ */

/* Two writers fill the disk of an owner that crashes, and get their room back. */
static void full_disk(void)
{
    world->hosts[OTHER].name = 1;
    have(OTHER, order_branch, 0);
    have(OTHER, order_append, 0);
    have(WRITER, order_append, 0);
    kill_servers(os_span(MS, SEC), false);
    begin(WRITER, order_fill, 0);
    world_pass(os_span(MS, 2 * SEC));
    begin(OTHER, order_fill, 0);
    disturb_servers();
    finish(WRITER);
    finish(OTHER);
    have(THIRD, order_read, 0); /* all is applied */
    if (os->machines[FIRST_SERVER].refusals)
        model_broken("room: the owner's disk has filled up");
    have(WRITER, order_remove, 0);
    have(OTHER, order_remove, 0);
    begin(WRITER, order_recover, MIB);
    have(OTHER, order_recover, MIB);
    finish(WRITER);
}

static bool is_trimmed(void)
{
    for (unsigned i = FIRST_KEEPER; i < FIRST_SERVER; i++)
        if (os_disk_used(i) > 2 * PFS_SEGMENT_SIZE)
            return false;
    return true;
}

/* While the pageservers are away, more is written than their disks hold. The writer is gone when
 * they are back, so only they can have it trimmed. In the end they lose their disks. */
static void backlog(void)
{
    os->machines[WRITER].disk_bytes = 1024 * MIB; /* or it would soon wait for a pageserver */
    have(WRITER, order_append, 0);
    have(WRITER, order_bulk, MIB / 16);
    kill_servers(3600 * SEC, false);
    have(WRITER, order_bulk, os->machines[FIRST_SERVER].disk_bytes + 4 * MIB);
    faults_kill(WRITER, 0);
    os->machines[WRITER].disk_bytes = 0;
    for (unsigned i = FIRST_SERVER; i < FIRST_CLIENT; i++)
        world->hosts[i].start_ns = os->now_ns + os_below(SEC);
    disturb_servers();
    have(OTHER, order_read, 0);
    for (unsigned s = 0; !is_trimmed(); s++) {
        if (s == 180)
            model_broken("trim: the safekeepers keep what was applied three minutes ago");
        world_pass(SEC);
    }
    have(OTHER, order_append, 0);
    world_pass(os_span(SEC, 16 * SEC));
    kill_servers(SEC, true);
}

/* A mount has asked where the branch ends, and is elected only after that was trimmed away. */
static void late(void)
{
    have(WRITER, order_append, 0);
    have(OTHER, order_read, 0);
    world->hosts[OTHER].takeover = true;
    for (unsigned i = FIRST_KEEPER; i < FIRST_SERVER; i++)
        os->blocked[OTHER][i] = true;
    os_net_changed();
    begin(OTHER, order_take_over, 0);
    world_pass(SEC);
    have(WRITER, order_bulk, 3 * world->flush_bytes / 4096 * 4096);
    have(WRITER, order_append, 0);
    world_pass(os_span(4 * SEC, 32 * SEC));
    faults_mend(OTHER);
    finish(OTHER);
}

/* A reader is stopped for longer than any timer keeps its state, while history is collected. */
static void lease(void)
{
    world->model.entry_bytes = 4096; /* so that opening the file doesn't read it */
    have(WRITER, order_append, SEC);
    world->hosts[OTHER].pause_ns = os_span(128 * SEC, 160 * SEC);
    begin(OTHER, order_read, 0);
    for (int i = 0; i < 4; i++) {
        world_pass(30 * SEC);
        have(WRITER, order_append, 0);
        have(WRITER, order_collect, 0);
    }
    finish(OTHER);
}

/* A writer crashes at any step and is restarted, while others snapshot its branch or move it. */
static void restart(void)
{
    struct os_machine *m = &os->machines[WRITER];

    have(WRITER, order_append, 0);
    for (int round = 0; round < 6; round++) {
        begin(WRITER, order_append, 3600 * SEC);
        for (unsigned i = FIRST_KEEPER; i < FIRST_SERVER; i++) /* its last records may reach few */
            os->blocked[WRITER][i] = os_one_in(3);
        m->trap = (unsigned)os_span(16, 1000);
        while (m->stalled_ns != NEVER)
            os_wait(os, os->now_ns + SEC);
        os_say("FAULT %s crashes, and will be restarted", m->name);
        os_net_cut(WRITER, true);
        os_kill(WRITER);
        faults_mend(WRITER);
        os_trouble(WRITER, os->now_ns);
        world->hosts[WRITER].resumes = true;
        begin(OTHER, round % 2 ? order_snapshot : order_members, 0);
        world_pass(os_span(MS, 4 * SEC));
        begin(WRITER, order_resume, 0);
        world_pass(os_span(MS, SEC));
        have(THIRD, order_snapshot, 0);
        finish(OTHER);
        finish(WRITER);
    }
}

/* A writer dies before it has told the safekeepers of its last commit, so no stream brings that to
 * the standby. A branch begins there, and new mounts read it from either pageserver. */
static void fork_ahead(void)
{
    have(WRITER, order_append, 0);
    world_pass(15 * SEC); /* the standby follows main */
    world->hosts[WRITER].dies_at_ack = true;
    begin(WRITER, order_append, 0);
    while (os->machines[WRITER].stalled_ns != NEVER)
        os_wait(os, os->now_ns + SEC);
    os_say("FAULT %s is killed", os->machines[WRITER].name);
    faults_kill(WRITER, 0);
    world->hosts[OTHER].name = 1;
    have(OTHER, order_branch, 0);
    have(OTHER, order_append, 0);
    for (int i = 0; i < 8; i++) {
        world_pass(3 * SEC);
        world->hosts[THIRD].name = 1;
        have(THIRD, order_read, 0);
        faults_kill(THIRD, 0);
    }
}

/* --- cost ------------------------------------------------------------------------------------- */

struct cost {
    uint64_t bytes, waits;
};

/* What is sent to these machines in a while, and how often any thread wakes up. */
static struct cost measure(unsigned first, unsigned end, uint64_t ns)
{
    struct cost c = {.waits = os->waits};

    for (unsigned i = first; i < end; i++)
        os->machines[i].got_bytes = 0;
    world_pass(ns);
    for (unsigned i = first; i < end; i++)
        c.bytes += os->machines[i].got_bytes;
    c.waits = os->waits - c.waits;
    os_say("%" PRIu64 " bytes and %" PRIu64 " wake-ups in %" PRIu64 " s", c.bytes, c.waits,
           ns / SEC);
    return c;
}

/* A safekeeper with a full disk lacks much. */
static void flood(void)
{
    const unsigned full = FIRST_KEEPER + (unsigned)os_below(3);
    struct cost c;

    have(WRITER, order_append, 0);
    os_say("FAULT %s has a full disk", os->machines[full].name);
    os->machines[full].full = true;
    cut_off_store(); /* what is published isn't sent */
    os_trouble(full, os->now_ns + 60 * SEC);
    world_pass(2 * SEC);
    have(WRITER, order_bulk, 2 * MIB);
    world_pass(4 * SEC);
    c = measure(full, full + 1, 10 * SEC);
    if (c.bytes > MIB / 2)
        model_broken("cost: a full safekeeper is sent %" PRIu64 " KiB in 10 s", c.bytes >> 10);
    faults_mend(full);
    faults_mend(OS_CONTROL);
}

/* Compare the cost of an idle volume with this one. */
static void check_idle(struct cost limit, const char *what)
{
    struct cost c;

    world_pass(30 * SEC);
    c = measure(FIRST_KEEPER, OS_MACHINES, 30 * SEC);
    if (c.bytes > limit.bytes || c.waits > limit.waits)
        model_broken("cost: idle branches %s take %" PRIu64 " bytes and %" PRIu64
                     " wake-ups, not at most %" PRIu64 " and %" PRIu64,
                     what, c.bytes, c.waits, limit.bytes, limit.waits);
}

/* A branch costs nothing. One that a mount has written and keeps costs a few messages a minute. */
static void idle(void)
{
    const unsigned more = 12;
    struct cost one;

    have(WRITER, order_append, 0);
    have(OTHER, order_read, 0);
    world_pass(30 * SEC);
    one = measure(FIRST_KEEPER, OS_MACHINES, 30 * SEC);
    one = (struct cost){one.bytes + one.bytes / 8, one.waits + one.waits / 8};
    have(OTHER, order_branches, more);
    check_idle((struct cost){one.bytes + more * 12000, one.waits + more * 90}, "with a writer");
    faults_kill(OTHER, 0);
    have(OTHER, order_read, 0);
    check_idle(one, "without a writer");
}

/* --- the catalog and its safekeepers ---------------------------------------------------------- */

/* The catalog is stored as changes, and the last of them are only on the safekeepers when the
 * pageservers lose their disks. */
static void catalog(void)
{
    for (int round = 0; round < 2; round++) {
        for (uint64_t left = 5 + os_below(8); left > 0; left--) {
            have(WRITER, order_append, 0);
            world_pass(os_span(MS, 2 * SEC));
            have(OTHER, order_snapshot, 0);
        }
        cut_off_store();
        have(OTHER, order_snapshot, 0);
        kill_servers(SEC, true);
        faults_mend(OS_CONTROL);
        have(THIRD, order_read, 0);
    }
}

/* The safekeepers change under a writer that stays, so that nobody else can move its branch. */
static void move(void)
{
    have(WRITER, order_append, 0);
    if (os_one_in(2))
        begin(WRITER, order_append, 3600 * SEC);
    for (uint64_t left = 1 + os_below(3); left > 0; left--) {
        begin(OTHER, order_members, 0);
        disturb_servers();
        finish(OTHER);
    }
    if (!world->hosts[WRITER].order)
        have(WRITER, order_append, 0);
}

/* A safekeeper returns with much to catch up, and then a minority of the others fails. While a new
 * writer waits for it, what it lacks is published, and trimmed on its peers. */
static void rolling(void)
{
    const unsigned lags = FIRST_KEEPER + (unsigned)os_below(3);

    have(WRITER, order_append, 0);
    os_say("FAULT %s is killed", os->machines[lags].name);
    faults_kill(lags, 3600 * SEC);
    cut_off_store();
    have(WRITER, order_bulk, 3 * world->flush_bytes / 4096 * 4096);
    have(WRITER, order_append, 0);
    faults_kill(WRITER, 0);
    world->hosts[lags].start_ns = 0;
    for (unsigned i = FIRST_KEEPER; i < FIRST_SERVER; i++) /* it fetches nothing for now */
        os->blocked[lags][i] = true;
    world_pass(os_span(SEC, 8 * SEC));
    faults_freeze(1u << lags);
    begin(OTHER, order_append, 0);
    world_pass(os_span(SEC, 16 * SEC));
    faults_mend(OS_CONTROL);
    world_pass(os_span(SEC, 32 * SEC));
    faults_mend(lags);
    finish(OTHER);
}

/* A writer has a majority of the safekeepers, but one of these can't get what it lacks: the writer
 * has dropped that, and the peers are out of its reach. */
static void stuck(void)
{
    const unsigned lags = FIRST_KEEPER + (unsigned)os_below(3);

    have(WRITER, order_append, 0);
    os_say("FAULT %s is killed", os->machines[lags].name);
    faults_kill(lags, 3600 * SEC);
    cut_off_store(); /* it would skip what is published */
    have(WRITER, order_bulk, 3 * world->flush_bytes / 4096 * 4096);
    faults_kill(WRITER, 0);
    have(OTHER, order_append, 0);
    world->hosts[lags].start_ns = 0;
    for (unsigned i = FIRST_KEEPER; i < FIRST_SERVER; i++)
        os->blocked[lags][i] = true;
    world_pass(8 * SEC);
    faults_freeze(1u << lags);
    begin(OTHER, order_append, 0);
    world_pass(30 * SEC);
    faults_mend(lags);
    faults_mend(OS_CONTROL);
    finish(OTHER);
}

const struct trial trials[TRIALS] = {
    {"room", full_disk, .disk_mib = 24, .in_directory = true},
    {"late", .run = late},
    {"lease", .run = lease},
    {"flood", .run = flood},
    {"move", .run = move},
    {"catalog", .run = catalog},
    {"restart", .run = restart},
    {"idle", .run = idle},
    {"backlog", backlog, .disk_mib = 32},
    {"fork", .run = fork_ahead},
    {"rolling", .run = rolling},
    {"stuck", .run = stuck},
    {"disasters", .run = trial_disasters},
};
