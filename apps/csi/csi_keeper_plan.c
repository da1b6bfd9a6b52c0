#include "apps/csi/csi_keeper_plan.h"

#include <assert.h>

#include "base/backoff.h"
#include "base/clock.h"

#define RETRY_MIN_MS 500
#define RETRY_MAX_MS 16000

static bool is_alive(enum csi_mount_state mount)
{
    return mount == CSI_MOUNT_SERVING || mount == CSI_MOUNT_PAUSED;
}

static enum csi_keeper_state next_state(enum csi_keeper_state was, const struct csi_keeper_facts *f)
{
    static const enum csi_keeper_state unsupervised[] = {[CSI_MOUNT_SERVING] = CSI_KEEPER_ORPHANED,
                                                         [CSI_MOUNT_PAUSED] = CSI_KEEPER_PAUSED,
                                                         [CSI_MOUNT_DEAD] = CSI_KEEPER_DEAD,
                                                         [CSI_MOUNT_FENCED] = CSI_KEEPER_FENCED};

    if (f->supervisor == CSI_SUPERVISOR_NONE)
        return was == CSI_KEEPER_RELEASED && f->mount == CSI_MOUNT_FENCED ? was
                                                                          : unsupervised[f->mount];
    if (f->supervisor == CSI_SUPERVISOR_FOREIGN && was == CSI_KEEPER_STRANDED)
        return was;
    if (!is_alive(f->mount))
        return CSI_KEEPER_FAILING;
    if (f->supervisor == CSI_SUPERVISOR_FOREIGN)
        return CSI_KEEPER_FOREIGN;
    return f->mount == CSI_MOUNT_SERVING ? CSI_KEEPER_KEPT : CSI_KEEPER_STARTING;
}

static enum csi_keeper_action next_action(const struct csi_keeper_plan *p,
                                          const struct csi_keeper_facts *f)
{
    if (f->is_leaving && !f->is_ending)
        return f->has_own_pod && f->supervisor == CSI_SUPERVISOR_OURS ? CSI_KEEPER_PARK
                                                                      : CSI_KEEPER_WAIT;
    if (f->now_ns < p->retry_ns)
        return CSI_KEEPER_WAIT;
    if (f->is_ending)
        return CSI_KEEPER_FINISH;
    switch (p->state) {
    case CSI_KEEPER_FOREIGN:
    case CSI_KEEPER_STRANDED:
        return f->is_newest && is_alive(f->mount) ? CSI_KEEPER_TAKE_OVER : CSI_KEEPER_WAIT;
    case CSI_KEEPER_PAUSED:
        if (!f->is_oldest)
            return CSI_KEEPER_CONTINUE;
        return p->attempts < CSI_KEEPER_ATTEMPTS ? CSI_KEEPER_REVIVE : CSI_KEEPER_GIVE_UP;
    case CSI_KEEPER_ORPHANED:
    case CSI_KEEPER_DEAD:
    case CSI_KEEPER_FENCED:
        return CSI_KEEPER_REVIVE;
    case CSI_KEEPER_NEW:
    case CSI_KEEPER_KEPT:
    case CSI_KEEPER_STARTING:
    case CSI_KEEPER_FAILING:
    case CSI_KEEPER_RELEASED:
        break;
    }
    return CSI_KEEPER_WAIT;
}

static bool revives(enum csi_keeper_action action)
{
    return action == CSI_KEEPER_REVIVE || action == CSI_KEEPER_GIVE_UP;
}

/* In the order of their numbers in the header. */
static void assert_invariants(const struct csi_keeper_plan *p, const struct csi_keeper_facts *f)
{
    const bool takes_over = p->action == CSI_KEEPER_TAKE_OVER;
    const bool restarts = p->action == CSI_KEEPER_CONTINUE || revives(p->action);

    assert(!takes_over || (f->is_newest && f->supervisor == CSI_SUPERVISOR_FOREIGN));
    assert(p->action != CSI_KEEPER_GIVE_UP ||
           (f->is_oldest && f->mount == CSI_MOUNT_PAUSED && p->attempts >= CSI_KEEPER_ATTEMPTS));
    assert(!f->is_leaving || !(takes_over || restarts));
    assert(!restarts || f->supervisor == CSI_SUPERVISOR_NONE);
}

struct csi_keeper_plan csi_keeper_decide(struct csi_keeper_plan plan,
                                         const struct csi_keeper_facts *facts)
{
    const enum csi_keeper_state was = plan.state;

    plan.state = next_state(was, facts);
    /* Its supervisor is gone, and programs are waiting: earlier failures must not delay them. */
    if (was == CSI_KEEPER_STRANDED && plan.state != was) {
        plan.failures = 0;
        plan.retry_ns = 0;
    }
    if (facts->mount != CSI_MOUNT_PAUSED)
        plan.attempts = 0;
    plan.action = next_action(&plan, facts);
    assert_invariants(&plan, facts);
    return plan;
}

struct csi_keeper_plan csi_keeper_conclude(struct csi_keeper_plan plan,
                                           enum csi_keeper_result result, uint64_t now_ns)
{
    assert(result != CSI_RESULT_STRANDED || plan.action == CSI_KEEPER_TAKE_OVER);
    assert(result != CSI_RESULT_RELEASED || revives(plan.action));
    if (plan.action == CSI_KEEPER_TAKE_OVER && result != CSI_RESULT_POSTPONED)
        plan.state = result == CSI_RESULT_STRANDED ? CSI_KEEPER_STRANDED : CSI_KEEPER_FOREIGN;
    if (result == CSI_RESULT_RELEASED)
        plan.state = CSI_KEEPER_RELEASED;
    if (revives(plan.action) && result != CSI_RESULT_DONE && result != CSI_RESULT_BUSY)
        plan.attempts++;
    if (result == CSI_RESULT_DONE || result == CSI_RESULT_POSTPONED ||
        result == CSI_RESULT_CANCELED)
        plan.failures = 0;
    else
        plan.retry_ns = now_ns + pfs_backoff(plan.failures++, RETRY_MIN_MS, RETRY_MAX_MS) *
                                     (PFS_NS_PER_S / 1000);
    plan.action = CSI_KEEPER_WAIT;
    return plan;
}

bool csi_keeper_awaits(enum csi_keeper_state state)
{
    return state == CSI_KEEPER_NEW || state == CSI_KEEPER_STARTING || state == CSI_KEEPER_FOREIGN ||
           state == CSI_KEEPER_ORPHANED || state == CSI_KEEPER_PAUSED;
}
