#include "fs/postgres/redo/drain_pace.h"

#include "base/bytes.h"

#define CPU_POLL_NS UINT64_C(20000000) /* while busy CPUs are the only obstacle */

void pfs_drain_pace_served(struct pfs_drain_pace *p, uint64_t now_ns)
{
    p->quiet_ns = now_ns + PFS_DRAIN_QUIET_NS;
}

enum pfs_drain_choice pfs_drain_pace_choose(const struct pfs_drain_pace *p, uint64_t now_ns,
                                            bool (*cpus_are_idle)(void))
{
    if (now_ns >= p->quiet_ns && cpus_are_idle())
        return PFS_DRAIN_FREE;
    return now_ns >= p->share_ns ? PFS_DRAIN_CHARGED : PFS_DRAIN_WAIT;
}

uint64_t pfs_drain_pace_next(const struct pfs_drain_pace *p, uint64_t now_ns)
{
    return pfs_min64(p->share_ns, now_ns < p->quiet_ns ? p->quiet_ns : now_ns + CPU_POLL_NS);
}

/* Each recovery waits until its own step and all earlier ones are paid off, so they take turns. */
void pfs_drain_pace_charge(struct pfs_drain_pace *p, uint64_t began_ns, uint64_t cpu_ns)
{
    uint64_t paid_ns = *p->paid_ns;

    do
        p->share_ns = pfs_max64(paid_ns, began_ns) + PFS_DRAIN_PART * cpu_ns;
    while (!atomic_compare_exchange_weak(p->paid_ns, &paid_ns, p->share_ns));
}
