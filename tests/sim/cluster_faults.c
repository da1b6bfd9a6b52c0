/* The faults that the director causes. Stalls of single threads come by themselves, at any step. */
#include "base/bytes.h"
#include "tests/sim/cluster_world.h"

static const char *name_of(unsigned machine)
{
    return os->machines[machine].name;
}

void faults_kill(unsigned machine, uint64_t down_ns)
{
    struct host *h = &world->hosts[machine];

    os_kill(machine);
    if (h->takeover) /* its messages may still wait somewhere */
        world->model.takeover_ns = os->now_ns + 2 * SEC;
    if (world->change.by == machine)
        world->change.by = 0;
    if (machine >= FIRST_CLIENT)
        os_disk_wipe(machine);
    else
        os_trouble(machine, os->now_ns + down_ns + SEC);
    *h = (struct host){.start_ns = os->now_ns + down_ns,
                       .mend_ns = h->mend_ns,
                       .wipe = h->wipe,
                       .succeeded = h->succeeded};
}

void faults_mend(unsigned machine)
{
    struct os_machine *m = &os->machines[machine];

    os_say("the network and the disk of %s work again", m->name);
    world->hosts[machine].mend_ns = 0;
    m->slow_ns = 0;
    m->full = false;
    for (unsigned other = 0; other < OS_MACHINES; other++)
        if (!world->hosts[other].mend_ns && !(world->frozen >> other & 1))
            os->blocked[machine][other] = os->blocked[other][machine] = false;
    os_net_changed();
}

static void break_for(unsigned machine, uint64_t ns)
{
    struct host *h = &world->hosts[machine];

    h->mend_ns = pfs_max64(h->mend_ns, os->now_ns + ns);
    os_trouble(machine, h->mend_ns);
    /* What is blocked between two broken machines stays so until both are mended. */
    for (unsigned other = 0; other < OS_MACHINES; other++)
        if (world->hosts[other].mend_ns)
            os_trouble(other, h->mend_ns);
}

/* Cut a machine off from all others or from some, in both directions or in one. */
static void partition(unsigned machine, bool all)
{
    const bool out = all || !os_one_in(4), in = all || !out || !os_one_in(4);

    for (unsigned other = 0; other < OS_MACHINES; other++) {
        if (other == machine || (!all && os_one_in(2)))
            continue;
        os->blocked[machine][other] |= out;
        os->blocked[other][machine] |= in;
        if (!all && (other == OS_CONTROL || os->machines[other].pid))
            os_say("FAULT %s %s %s is cut", name_of(machine),
                   !in    ? "->"
                   : !out ? "<-"
                          : "<->",
                   other == OS_CONTROL ? "store" : name_of(other));
    }
    os_net_changed();
}

/* Let the process run to a random step, or to the end of an fsync, unless that takes long. */
static void aim(unsigned machine)
{
    struct os_machine *m = &os->machines[machine];
    struct host *h = &world->hosts[machine];
    const uint64_t until_ns = os->now_ns + SEC;

    h->dies_at_ack =
        machine >= FIRST_CLIENT && (h->job == JOB_WRITE || h->job == JOB_MIXED) && os_one_in(2);
    m->trap = h->dies_at_ack ? 0 : (unsigned)os_span(1, 2000);
    while (m->stalled_ns != NEVER && os->now_ns < until_ns)
        os_wait(os, until_ns);
    m->trap = 0;
    h->dies_at_ack = false;
    if (m->stalled_ns == NEVER && !m->ended)
        m->stalled_ns = 0;
}

static unsigned choose_victim(void)
{
    static const unsigned first[] = {FIRST_KEEPER, FIRST_SERVER, FIRST_CLIENT, OS_MACHINES};
    const unsigned kind = world_choose(world->scenario->victims, 3);
    unsigned machine = 0;

    for (int tries = 0; tries < 8; tries++) {
        machine = first[kind] + (unsigned)os_below(first[kind + 1] - first[kind]);
        if (machine < FIRST_SERVER
                ? world->members >> machine & 1
                : world->hosts[machine].writes || world->hosts[machine].owner_since)
            break; /* members, writers and owners come first */
    }
    return machine;
}

void faults_inject(void)
{
    static const char *const names[FAULTS] = {"stalls",      "is killed",      "is stopped",
                                              "loses power", "is cut off",     "loses a connection",
                                              "is slow",     "has a full disk"};
    const enum fault fault = world_choose(world->scenario->faults, FAULTS);
    const unsigned machine = choose_victim();
    const uint64_t ns = os_one_in(40)  ? os_span(30 * SEC, 180 * SEC)
                        : os_one_in(4) ? os_span(100 * US, SEC)
                                       : os_span(SEC, 16 * SEC);
    struct os_machine *m = &os->machines[machine];

    if (!m->pid || world->frozen >> machine & 1 || (fault == STOP && machine >= FIRST_CLIENT))
        return;
    aim(machine);
    if (m->ended)
        return;
    world->counts[INJECTED]++;
    os_say("FAULT %s %s, for %u ms", m->name, names[fault], (unsigned)(ns / MS));
    switch (fault) {
    case STALL:
        m->stalled_ns = pfs_max64(m->stalled_ns, os->now_ns + ns);
        if (ns >= OS_LONG_NS)
            os_trouble(machine, m->stalled_ns);
        break;
    case KILL:
        faults_kill(machine, ns);
        break;
    case STOP:
        world->hosts[machine].stop = true;
        os_trouble(machine, os->now_ns + 10 * SEC);
        os_wake(machine, &world->hosts[machine].stop, true);
        break;
    case POWER_CUT:
        break_for(machine, ns);
        partition(machine, true);
        os_net_cut(machine, true);
        faults_kill(machine, ns);
        os_disk_cut_power(machine);
        break;
    case PARTITION:
        break_for(machine, ns);
        partition(machine, os_one_in(2));
        break;
    case CUT:
        os_trouble(machine, os->now_ns);
        os_net_cut(machine, os_one_in(2));
        break;
    case SLOW:
        break_for(machine, ns);
        m->slow_ns = os_span(5 * MS, SEC);
        break;
    default:
        break_for(machine, ns);
        m->full = true;
    }
}

/* --- a minority that stays broken ------------------------------------------------------------- */

static void freeze(unsigned machine)
{
    static const char *const names[] = {"is killed", "stalls", "is cut off", "has a full disk"};
    struct os_machine *m = &os->machines[machine];
    const uint64_t how = m->pid && !m->ended ? os_below(4) : 0;

    os_say("FAULT %s %s, for good", m->name, names[how]);
    world->counts[INJECTED]++;
    world->frozen |= 1u << machine;
    world->hosts[machine].mend_ns = 0;
    os_trouble(machine, NEVER);
    if (how == 0 && m->pid)
        faults_kill(machine, 0);
    else if (how == 1)
        m->stalled_ns = NEVER;
    else if (how == 2)
        partition(machine, true);
    else if (how == 3)
        m->full = true;
}

void faults_freeze(unsigned spared)
{
    for (int left = (__builtin_popcount(world->members) - 1) / 2; left > 0;) {
        const unsigned machine = FIRST_KEEPER + (unsigned)os_below(FIRST_SERVER - FIRST_KEEPER);

        if ((world->members & ~world->frozen & ~spared) >> machine & 1) {
            freeze(machine);
            left--;
        }
    }
}

void faults_thaw(void)
{
    for (unsigned machine = FIRST_KEEPER; machine < FIRST_SERVER; machine++) {
        struct os_machine *m = &os->machines[machine];

        if (!(world->frozen >> machine & 1))
            continue;
        world->frozen &= ~(1u << machine);
        m->troubled_ns = os->now_ns;
        if (!m->ended)
            m->stalled_ns = 0;
        faults_mend(machine);
    }
}
