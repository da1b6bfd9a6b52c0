#include "base/cancel.h"

#include <stddef.h>
#include <time.h>

#include "base/bytes.h"
#include "base/clock.h"

static _Thread_local const atomic_bool *canceled_by;
static _Thread_local uint64_t canceled_at_ns;

void pfs_cancel_by(const atomic_bool *flag)
{
    canceled_by = flag;
}

void pfs_cancel_at(uint64_t ns)
{
    canceled_at_ns = ns;
}

const atomic_bool *pfs_cancel_flag(void)
{
    return canceled_by;
}

int pfs_canceled(void)
{
    if (canceled_at_ns && pfs_mono_ns() >= canceled_at_ns)
        return pfs_fail(PFS_ECANCELED, "no answer in time");
    return canceled_by && *canceled_by ? pfs_fail(PFS_ECANCELED, "canceled") : 0;
}

int pfs_cancel_sleep(uint64_t ns)
{
    const uint64_t until = pfs_mono_ns() + ns;
    uint64_t now;
    int err;

    while (!(err = pfs_canceled()) && (now = pfs_mono_ns()) < until) {
        const struct timespec step = pfs_timespec_of_ns(pfs_min64(until - now, PFS_NS_PER_S / 10));

        nanosleep(&step, NULL);
    }
    return err;
}
