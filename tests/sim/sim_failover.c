/* Agents that decide by pg/replica/failover.c, in a model of branches and servers. Each step is one
 * message or system call of one host, so any host can be paused anywhere, for any time. Agents
 * crash, suspect healthy primaries, and act on old facts; requests are lost or late; standbys lag;
 * replicas are deleted. That a branch has one writer per term is taken from sim_consensus.
 *
 * After each step at most one server can commit, and each commit follows the last acknowledged one.
 * When the faults end, a server commits again. SEEDS, SEED_BASE, SEED. */
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>

#include "base/err.h"
#include "pg/replica/failover.h"
#include "tests/lib/envnum.h"
#include "tests/sim/rng.h"

#define HOSTS       4
#define FAULT_STEPS 1500
#define CALM_STEPS  1000

struct branch {
    bool exists;
    unsigned term;
    unsigned commits;        /* that it has */
    uint32_t seal, replaced; /* ids */
    bool in_recovery;        /* has standby.signal */
};

struct mount {
    uint32_t branch;
    unsigned term; /* 0: it knows its branch, but wasn't elected yet */
};

struct host {
    struct pfs_failover_facts f;
    struct mount own, fence;
    enum pfs_failover_action action; /* chosen, and not yet done */
    enum pfs_succession_step step;
    uint32_t seal; /* as read or written in this succession */
    unsigned paused_until;
};

static struct world {
    struct rng rng;
    bool calm;
    unsigned now, acknowledged;
    struct branch branches[FAULT_STEPS + CALM_STEPS];
    uint32_t next_id, named;
    struct host hosts[HOSTS];
    uint32_t late_old, late_successor; /* a request that is still on its way */
    const char *failure;
} w;

static uint64_t successions, cold_starts, unseals, commits;

static bool fault(unsigned one_in)
{
    return !w.calm && rng_one_in(&w.rng, one_in);
}

/* --- the volume ------------------------------------------------------------------------------- */

static bool leads(const struct mount *m)
{
    return m->term && w.branches[m->branch].exists && w.branches[m->branch].term == m->term;
}

static bool is_written(uint32_t id)
{
    for (const struct host *h = w.hosts; h < w.hosts + HOSTS; h++)
        if ((h->own.branch == id && leads(&h->own)) || (h->fence.branch == id && leads(&h->fence)))
            return true;
    return false;
}

/* Two steps: look up the name, and win the election. Returns true after the second. */
static bool mount_named(struct mount *m)
{
    if (m->branch)
        m->term = ++w.branches[m->branch].term;
    else
        m->branch = w.named;
    return m->term != 0;
}

static bool has_successor(uint32_t id)
{
    for (uint32_t i = 1; i < w.next_id; i++)
        if (w.branches[i].exists && w.branches[i].replaced == id)
            return true;
    return false;
}

/* As pfs_branch_succeed(). */
static int rename_now(uint32_t old, uint32_t successor)
{
    struct branch *b = &w.branches[successor];

    if (w.branches[old].exists && b->exists && b->replaced == old)
        return 0;
    if (!w.branches[old].exists || has_successor(old))
        return PFS_EIO;
    if (!b->exists || successor == old || b->replaced || has_successor(successor))
        return PFS_ENOENT;
    b->replaced = old;
    if (w.named == old)
        w.named = successor;
    successions++;
    return 0;
}

static int request_rename(uint32_t old, uint32_t successor)
{
    if (!fault(4))
        return rename_now(old, successor);
    w.late_old = old;
    w.late_successor = successor;
    return PFS_EIO;
}

/* --- an agent --------------------------------------------------------------------------------- */

static int succession_step(struct host *h, const struct mount *held)
{
    struct branch *primary = &w.branches[held->branch];

    if (h->step == PFS_SUCCESSION_RENAME)
        return request_rename(held->branch, h->seal ? h->seal : h->own.branch);
    if (!leads(held))
        return PFS_EIO;
    if (h->step == PFS_SUCCESSION_FENCE) {
        h->seal = primary->seal;
    } else if (h->step == PFS_SUCCESSION_CATCH_UP) {
        if ((h->f.lost = !leads(&h->own) || fault(6)))
            return PFS_EAGAIN;
        w.branches[h->own.branch].commits = primary->commits;
    } else {
        primary->in_recovery = true;
        primary->seal = h->seal = h->step == PFS_SUCCESSION_SEAL ? h->own.branch : 0;
        unseals += !h->seal;
    }
    return fault(10) ? PFS_EIO : 0; /* done, but the answer is lost */
}

/* Returns true at its end. */
static bool go_on_succeeding(struct host *h, struct mount *held)
{
    int err;

    if (!held->term && !mount_named(held))
        return false;
    err = succession_step(h, held);
    h->step = pfs_succession_next(h->step, err, h->seal != 0);
    return h->step == PFS_SUCCESSION_END;
}

static void read_seal(struct host *h)
{
    h->f.lost = !leads(&h->own);
    h->f.sealed = w.branches[h->own.branch].seal != 0;
    h->f.named = w.named;
}

static void drop(struct host *h)
{
    *h = (struct host){.f = {.named = h->f.named, .warm = h->f.warm}};
}

/* Returns true when the action is done. */
static bool act(struct host *h)
{
    struct branch *own = &w.branches[h->own.branch];

    switch (h->action) {
    case PFS_FAILOVER_DROP:
        drop(h);
        break;
    case PFS_FAILOVER_TAKE:
    case PFS_FAILOVER_RESUME:
        if (h->action == PFS_FAILOVER_TAKE ? !mount_named(&h->own) : !go_on_succeeding(h, &h->own))
            return false;
        read_seal(h);
        break;
    case PFS_FAILOVER_START:
        h->f.server = own->in_recovery ? PFS_SERVER_STANDBY : PFS_SERVER_PRIMARY;
        cold_starts++;
        break;
    case PFS_FAILOVER_COPY:
        w.branches[w.next_id] = (struct branch){
            .exists = true, .term = 1, .commits = w.branches[w.named].commits, .in_recovery = true};
        h->own = (struct mount){w.next_id++, 1};
        h->f.replica = true;
        break;
    case PFS_FAILOVER_FOLLOW:
        h->f.server = h->f.server ? PFS_SERVER_STANDBY : PFS_SERVER_STARTING;
        own->commits += leads(&h->own) && own->commits < w.acknowledged;
        break;
    case PFS_FAILOVER_SUCCEED:
        if (!go_on_succeeding(h, &h->fence))
            return false;
        h->fence = (struct mount){0};
        break;
    default:
        h->f.server = PFS_SERVER_PRIMARY;
        own->in_recovery &= !leads(&h->own);
    }
    return true;
}

static void choose(struct host *h)
{
    if (!fault(2))
        h->f.named = w.named;
    h->f.own = h->own.branch;
    h->f.lost |= h->f.own && !leads(&h->own) && !fault(2);
    h->f.replica &= h->f.own != h->f.named;
    h->f.written = is_written(h->f.named) && !fault(12);
    h->f.vacant = !h->f.written && rng_one_in(&w.rng, 2);
    h->action = pfs_failover_choose(&h->f);
    h->step = h->action == PFS_FAILOVER_RESUME ? PFS_SUCCESSION_RENAME : PFS_SUCCESSION_FENCE;
    h->seal = h->f.sealed ? w.branches[h->own.branch].seal : 0;
}

/* --- the world -------------------------------------------------------------------------------- */

/* Clients go on while an agent is paused. */
static void check_and_commit(void)
{
    struct branch *open = NULL;

    for (const struct host *h = w.hosts; h < w.hosts + HOSTS; h++) {
        if (h->f.server != PFS_SERVER_PRIMARY || !leads(&h->own))
            continue;
        if (open)
            w.failure = "two servers accept commits";
        open = &w.branches[h->own.branch];
    }
    if (w.branches[w.named].commits != w.acknowledged)
        w.failure = "the named branch lacks an acknowledged commit";
    if (open && rng_one_in(&w.rng, 4))
        open->commits = ++w.acknowledged;
}

static void step(void)
{
    struct host *h = &w.hosts[rng_below(&w.rng, HOSTS)];
    const uint32_t recent = w.next_id - 1 - (uint32_t)rng_below(&w.rng, w.next_id < 4 ? 1 : 4);

    if (w.late_old && rng_one_in(&w.rng, 40)) {
        (void)rename_now(w.late_old, w.late_successor);
        w.late_old = 0;
    } else if (fault(10) && recent != w.named && !is_written(recent)) {
        w.branches[recent].exists = false;
    } else if (fault(60)) {
        drop(h);
    } else if (fault(40)) {
        h->paused_until = w.now + (unsigned)rng_below(&w.rng, 200);
    } else if (w.now < h->paused_until) {
        return;
    } else if (h->action == PFS_FAILOVER_WAIT) {
        choose(h);
    } else if (act(h)) {
        h->action = PFS_FAILOVER_WAIT;
    }
}

static void run(uint64_t seed)
{
    unsigned before_calm = 0;

    w = (struct world){.rng = rng_make(seed), .next_id = 2, .named = 1, .branches[1].exists = true};
    for (struct host *h = w.hosts; h < w.hosts + HOSTS; h++)
        h->f = (struct pfs_failover_facts){.named = 1, .warm = !fault(4)};
    for (; w.now < FAULT_STEPS + CALM_STEPS && !w.failure; w.now++) {
        w.calm = w.now >= FAULT_STEPS;
        if (w.now == FAULT_STEPS + CALM_STEPS / 2)
            before_calm = w.acknowledged;
        step();
        check_and_commit();
    }
    if (!w.failure && w.acknowledged == before_calm)
        w.failure = "the faults have ended, but no server commits";
    commits += w.acknowledged;
}

int main(void)
{
    const uint64_t first = number_of("SEED", number_of("SEED_BASE", 1));
    const uint64_t seeds = getenv("SEED") ? 1 : number_of("SEEDS", 20000);
    uint64_t done = 0;

    while (done < seeds && !w.failure)
        run(first + done++);
    printf("# %" PRIu64 " seeds: %" PRIu64 " successions, %" PRIu64 " cold starts, %" PRIu64
           " seals removed, %" PRIu64 " commits\n",
           done, successions, cold_starts, unseals, commits);
    if (w.failure)
        printf("# step %u: %s\n# replay with SEED=%" PRIu64 "\n", w.now, w.failure,
               first + done - 1);
    printf("%sok 1 - one server commits, and has every commit\n1..1\n", w.failure ? "not " : "");
    return w.failure ? EXIT_FAILURE : EXIT_SUCCESS;
}
