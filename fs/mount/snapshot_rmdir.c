#include "fs/mount/snapshot_rmdir.h"

#include <time.h>

#include "base/blocking.h"
#include "base/clock.h"
#include "base/epoch.h"
#include "fs/mount/caller.h"
#include "fs/mount/synthetic.h"

#define FIRST_STAND_IN (UINT64_C(1) << 16) /* a node ID (fuse_node.h) */
#define RELEASE_NS     (2 * PFS_NS_PER_S)  /* close() returns before the mount hears of it */
#define PAUSE_NS       PFS_NS_PER_S        /* between two files of a reader */
#define POLL_NS        (5 * 1000 * 1000)

/* A reader that goes by paths has nothing open between two files. So if a file was just opened,
 * wait to see whether another follows. */
static int check_unused(struct pfs_volume *vol, const struct pfs_snapshot_ref *snapshot)
{
    const struct pfs_point point = pfs_point_of_snapshot(snapshot);
    const struct pfs_view_name name = pfs_view_name_of_snapshot(snapshot);
    const struct pfs_tree_use first = pfs_branches_use(vol, &point, name);
    const uint64_t released_ns = pfs_mono_ns() + RELEASE_NS;
    const uint64_t paused_ns = first.opened_ns ? first.opened_ns + PAUSE_NS : 0;
    struct pfs_tree_use use = first;

    pfs_epoch_pause();
    while (use.opened_ns == first.opened_ns &&
           pfs_mono_ns() < (use.open > 0 ? released_ns : paused_ns)) {
        pfs_blocking();
        nanosleep(&(struct timespec){.tv_nsec = POLL_NS}, NULL);
        use = pfs_branches_use(vol, &point, name);
    }
    pfs_epoch_resume();
    if (use.open > 0 || use.opened_ns > first.opened_ns)
        return pfs_fail(PFS_EBUSY, "a program is reading snapshot '%s'", snapshot->name);
    return 0;
}

/* Only an open tree keeps its state without the snapshot, and a program that has just entered the
 * directory hasn't opened it. If that fails, the snapshot can be deleted all the same. */
static void keep_state(struct pfs_volume *vol, const struct pfs_snapshot_ref *snapshot)
{
    const struct pfs_point point = pfs_point_of_snapshot(snapshot);
    struct pfs_tree *tree;
    uint32_t id, generation;

    if (pfs_branches_view(vol, &point, pfs_view_name_of_snapshot(snapshot), &id, &generation))
        return;
    (void)!pfs_branches_tree(vol, id, &tree);
    pfs_branches_forget(vol, id, 1);
}

/* The caller holds mu. */
static struct pfs_snapshot_rmdir *find_call(struct pfs_snapshot_rmdirs *all, pid_t thread)
{
    for (struct pfs_snapshot_rmdir *c = all->calls; thread && c < all->calls + PFS_RMDIRS_MAX; c++)
        if (c->thread == thread)
            return c;
    return NULL;
}

static void begin_call(struct pfs_snapshot_rmdirs *all, pid_t thread, uint64_t created_ns)
{
    pfs_mutex_lock(&all->mu);
    all->calls[all->n_begun % PFS_RMDIRS_MAX] =
        (struct pfs_snapshot_rmdir){thread, created_ns, all->n_begun};
    all->n_begun++;
    pthread_mutex_unlock(&all->mu);
}

/* Forget the rmdir that the thread has begun, if any. Returns whether it was for this snapshot. */
static bool end_call(struct pfs_snapshot_rmdirs *all, pid_t thread, uint64_t created_ns)
{
    struct pfs_snapshot_rmdir *call;
    bool is_same;

    pfs_mutex_lock(&all->mu);
    call = find_call(all, thread);
    is_same = call && call->created_ns == created_ns;
    if (call)
        call->thread = 0;
    pthread_mutex_unlock(&all->mu);
    return is_same;
}

static int prepare(fuse_req_t req, const struct pfs_snapshot_ref *snapshot)
{
    struct pfs_mount *m = pfs_mount_of(req);
    const pid_t thread = fuse_req_ctx(req)->pid;
    const bool is_second = end_call(&m->rmdirs, thread, snapshot->created_ns);
    const int err = snapshot->n_holds ? 0 : check_unused(m->node->volume, snapshot);

    /* No stand-in is needed for a snapshot that is held, since its deletion will fail. None is
     * possible for an NFS server, which doesn't repeat a call, or for a caller without a pid. */
    if (err || is_second || snapshot->n_holds || pfs_caller_is(req, "nfsd"))
        return err;
    keep_state(m->node->volume, snapshot);
    begin_call(&m->rmdirs, thread, snapshot->created_ns);
    return PFS_ESTALE;
}

int pfs_snapshot_rmdir_prepare(fuse_req_t req, const char *name)
{
    struct pfs_volume *vol = pfs_mount_of(req)->node->volume;
    const struct pfs_catalog *c = pfs_volume_catalog(vol);
    const struct pfs_snapshot_ref *snapshot;
    int err = pfs_catalog_get_snapshot(c, name, &snapshot);

    if (!err)
        err = prepare(req, snapshot);
    pfs_volume_catalog_put(vol, c);
    return err;
}

bool pfs_snapshot_rmdir_stand_in(struct pfs_mount *m, const struct pfs_snapshot_ref *snapshot,
                                 pid_t thread, struct fuse_entry_param *e)
{
    const struct pfs_snapshot_rmdir *call;
    uint64_t nodeid = 0;

    pfs_mutex_lock(&m->rmdirs.mu);
    call = find_call(&m->rmdirs, thread);
    if (call && call->created_ns == snapshot->created_ns)
        nodeid = FIRST_STAND_IN + call->number;
    pthread_mutex_unlock(&m->rmdirs.mu);
    if (!nodeid)
        return false;
    /* Nothing of it may be cached, so that no other thread gets it. */
    *e = (struct fuse_entry_param){
        .ino = nodeid,
        .attr = {.st_ino = nodeid, .st_mode = S_IFDIR, .st_nlink = 2, .st_uid = m->owner_uid}};
    return true;
}
