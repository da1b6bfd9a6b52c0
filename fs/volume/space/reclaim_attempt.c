#include "fs/volume/space/reclaim_attempt.h"

#include "base/cancel.h"
#include "base/log.h"
#include "fs/volume/space/history_trim.h"
#include "fs/volume/volume_impl.h"

struct pfs_shortage pfs_attempt_shortage(const struct pfs_attempt *a)
{
    switch (a->kind) {
    case PFS_NEED_DISK:
    case PFS_NEED_DISK_FOR_COPY:
        return pfs_disk_shortage(a->round.vol, a->is_awaited ? a->branch : 0);
    case PFS_NEED_VOLUME_QUOTA:
        return pfs_quota_shortage(a->round.vol, 0);
    case PFS_NEED_BRANCH_QUOTA:
        return pfs_quota_shortage(a->round.vol, a->branch);
    default:
        return (struct pfs_shortage){0};
    }
}

static bool is_short(const struct pfs_attempt *a)
{
    return !pfs_is_canceled() && pfs_attempt_shortage(a).bytes > 0;
}

static void make_round(struct pfs_attempt *a, enum pfs_effort effort)
{
    int *last = &a->round.vol->reclaim.errors[effort];
    int err;

    a->round.effort = effort;
    err = pfs_round_run(&a->round);
    if (err == PFS_ECANCELED || err == PFS_EBUSY)
        return;
    if (err && err != *last)
        pfs_log_warn("volume", "expired history can't be removed yet: %s", pfs_err_message());
    *last = err;
}

static void remove_all_garbage(struct pfs_attempt *a)
{
    make_round(a, PFS_EFFORT_QUICK);
    if (is_short(a))
        make_round(a, PFS_EFFORT_THOROUGH);
}

/* An estimate may promise more than a collection frees, so this is repeated while it helps. */
static void give_up_history(struct pfs_attempt *a, bool of_production)
{
    struct pfs_short_window window = {.at_quota = a->round.branch, .of_production = of_production};
    uint64_t freed_bytes;

    do {
        const struct pfs_shortage shortage = pfs_attempt_shortage(a);

        if (pfs_is_canceled() || !pfs_history_trim_choose(&a->round, &shortage, &window))
            return;
        freed_bytes = a->round.freed_bytes;
        pfs_history_trim_report(a->round.vol, &window);
        a->round.shorter = &window;
        make_round(a, PFS_EFFORT_QUICK);
        a->round.shorter = NULL;
        if (is_short(a))
            make_round(a, PFS_EFFORT_THOROUGH);
    } while (a->round.freed_bytes > freed_bytes);
}

bool pfs_attempt_run(struct pfs_attempt *a)
{
    struct pfs_round *round = &a->round;

    pfs_idle_views_close(round->vol, a->is_awaited);
    round->branch = a->kind == PFS_NEED_BRANCH_QUOTA ? a->branch : 0;
    round->flushes = is_short(a);
    make_round(a, a->kind == PFS_NEED_ROUTINE ? PFS_EFFORT_ROUTINE : PFS_EFFORT_QUICK);
    if (is_short(a)) {
        round->opens = round->flushes = true;
        remove_all_garbage(a);
        give_up_history(a, false);
        give_up_history(a, true);
    }
    return !pfs_is_canceled();
}
