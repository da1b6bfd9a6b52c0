#include "fs/node/member_search.h"

#include "base/cancel.h"
#include "base/clock.h"
#include "base/log.h"

#define POLL_NS (3 * PFS_NS_PER_S)

static uint64_t poll_members(void *arg)
{
    struct pfs_member_search *search = arg;
    struct pfs_members members = {0};
    int err = 0;

    pfs_cancel_by(&search->task.stopping);
    if (pfs_quorum_is_missing(search->quorum))
        err = pfs_remote_newer_members(search->node->remote, &search->catalog, &members);
    if (!err && members.n) {
        pfs_quorum_locate(search->quorum, &members);
        err = pfs_quorum_set_members(search->quorum, &members);
    }
    if (err)
        pfs_log_debug("pageserver", "can't look for new safekeepers: %s", pfs_err_message());
    return pfs_mono_ns() + POLL_NS;
}

int pfs_member_search_start(struct pfs_member_search *search)
{
    const struct pfs_task_config config = {search->node->config.workers, PFS_LANE_VOLUME,
                                           poll_members, search, 0};

    return pfs_task_start(&search->task, &config, pfs_mono_ns() + POLL_NS);
}

void pfs_member_search_stop(struct pfs_member_search *search)
{
    pfs_task_stop(&search->task);
}
