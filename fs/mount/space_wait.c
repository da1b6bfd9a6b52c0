#include "fs/mount/space_wait.h"

#include <linux/fuse.h>
#include <time.h>

#include "base/blocking.h"
#include "base/clock.h"
#include "base/epoch.h"
#include "base/problems.h"
#include "fs/mount/caller.h"
#include "fs/mount/fuse_node.h"
#include "fs/mount/fuse_wire.h"
#include "fs/store/space/reserve.h"
#include "fs/volume/space/reclaim.h"
#include "fs/volume/volume_dir.h"

#define NAP_NS   (PFS_NS_PER_S / 20)
#define GRACE_NS (5 * PFS_NS_PER_S) /* before waiting for local work counts as a problem */

struct space_wait {
    struct pfs_mount *mount; /* NULL: the request was never deferred */
    uint32_t branch;
    uint64_t ticket;  /* for pfs_reclaim_may_help() */
    bool is_deferred; /* by the last attempt */
    bool is_final;    /* a failed write asks a second time, when it answers */
    bool is_for_copy; /* it counts in n_for_copies */
    /* Before the last attempt: */
    bool was_scarce; /* the disk was nearly full, */
    bool could_free; /* and some of it could be freed */
};

static _Thread_local struct space_wait *current;
static atomic_uint n_for_copies;

static bool is_scarce(const struct pfs_mount *m)
{
    struct pfs_reserve *reserve = pfs_volume_dir_reserve(m->node->volume_dir);

    (void)pfs_reserve_available(reserve, pfs_volume_dir_io(m->node->volume_dir));
    return reserve->scarce;
}

/* A refused request must not count even briefly, or it would get another request refused. */
static bool take_thread_for_copy(unsigned limit)
{
    unsigned n = n_for_copies;

    while (n < limit)
        if (atomic_compare_exchange_weak(&n_for_copies, &n, n + 1))
            return true;
    return false;
}

/* Copies must leave threads to production. */
static bool admit(struct space_wait *w, struct pfs_mount *m)
{
    const struct fuse_in_header *header = (const void *)pfs_wire_request()->bytes;
    const uint32_t branch = pfs_st_ino_branch(header->nodeid);

    w->mount = m;
    w->branch = branch ? branch : m->root;
    if (pfs_branch_headroom(m->node->volume, w->branch) == 0)
        return true;
    w->is_for_copy = take_thread_for_copy(m->node->opt->threads / 2);
    return w->is_for_copy;
}

/* Space may be freed at any moment. So ENOSPC is final only if it was known before the attempt
 * that nothing could be freed, or if the disk wasn't the reason: a capacity is another one. */
static bool may_succeed_later(const struct space_wait *w)
{
    return w->was_scarce ? w->could_free : is_scarce(w->mount);
}

bool pfs_request_defer(fuse_req_t req, int err)
{
    struct pfs_mount *m = pfs_mount_of(req);
    struct space_wait *w = current;

    if (err != PFS_ENOSPC || !w || w->is_final)
        return false;
    if (m->node->ending || fuse_session_exited(m->se) || pfs_caller_is_killed())
        return false;
    w->is_deferred = w->mount ? may_succeed_later(w) : admit(w, m);
    w->is_final = !w->is_deferred;
    return w->is_deferred;
}

static void await_next_attempt(struct space_wait *w)
{
    struct pfs_node *node = w->mount->node;
    const bool uploads = node->remote || node->served;

    pfs_blocking();
    w->was_scarce = is_scarce(w->mount);
    w->could_free = w->was_scarce && pfs_reclaim_may_help(node->volume, w->branch, &w->ticket);
    if (!w->could_free)
        return;
    pfs_problem_set(node->problems, PFS_PROBLEM_SPACE, w, uploads ? 0 : GRACE_NS,
                    "the disk is full, so writers wait until %s",
                    uploads ? "uploads have freed space" : "old history is removed");
    (void)nanosleep(&(struct timespec){.tv_nsec = NAP_NS}, NULL);
}

void pfs_request_handle(struct fuse_session *se, const struct fuse_buf *buf)
{
    struct space_wait w = {0};

    current = &w;
    do {
        if (w.is_deferred)
            await_next_attempt(&w);
        w.is_deferred = false;
        pfs_epoch_begin();
        fuse_session_process_buf(se, buf);
        pfs_epoch_end();
    } while (w.is_deferred);
    current = NULL;
    if (w.is_for_copy)
        n_for_copies--;
    if (w.mount)
        pfs_problem_clear(w.mount->node->problems, PFS_PROBLEM_SPACE, &w);
}
