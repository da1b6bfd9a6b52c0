#include "base/cancel.h"

#include <stddef.h>
#include <time.h>

#include "base/bytes.h"
#include "base/clock.h"

static _Thread_local const atomic_bool *canceled_by;
static _Thread_local uint64_t canceled_at_ns;
static _Thread_local bool (*canceled_if)(void *ctx);
static _Thread_local void *canceled_if_ctx;

void pfs_cancel_by(const atomic_bool *flag)
{
    canceled_by = flag;
}

void pfs_cancel_at(uint64_t ns)
{
    canceled_at_ns = ns;
}

void pfs_cancel_if(bool (*gives_up)(void *ctx), void *ctx)
{
    canceled_if = gives_up;
    canceled_if_ctx = ctx;
}

const atomic_bool *pfs_cancel_flag(void)
{
    return canceled_by;
}

int pfs_canceled(void)
{
    if (canceled_at_ns && pfs_mono_ns() >= canceled_at_ns)
        return pfs_fail(PFS_ECANCELED, "no answer in time");
    if ((canceled_by && *canceled_by) || (canceled_if && canceled_if(canceled_if_ctx)))
        return pfs_fail(PFS_ECANCELED, "canceled");
    return 0;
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
