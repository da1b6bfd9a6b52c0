/* Open files: opens, syncs and closes them, and deletes files that were unlinked while open. */
#include "fs/tree/handle.h"

#include <fcntl.h>
#include <stdlib.h>
#include <sys/stat.h>

#include "base/blocking.h"
#include "base/clock.h"
#include "base/log.h"
#include "base/workers.h"
#include "fs/tree/truncate.h"

/* Delete an unlinked file after its last user has closed it. The caller holds inode->mu. */
static void reap(struct pfs_tree *tree, struct pfs_inode *inode)
{
    struct pfs_entry entries[2] = {
        {.key = pfs_key(PFS_KEY_ORPHAN, inode->ino, 0), .kind = PFS_KIND_DELETE},
        {.key = pfs_key(PFS_KEY_INODE, inode->ino, 0), .kind = PFS_KIND_DELETE},
    };
    pfs_lsn lsn;

    if (tree->readonly)
        return;
    if (pfs_capacity_commit(tree, &inode->v, NULL, PFS_OP_REAP, entries, 2, &lsn))
        pfs_log_warn("tree", "unlinked inode %llu can't be removed before the next mount: %s",
                     (unsigned long long)inode->ino, pfs_err_message());
    else
        inode->last_lsn = lsn;
    inode->gone = true; /* if the orphan's key still exists, the next mount removes it */
}

/* Bring back an inode whose key was deleted with its last name. The kernel may still refer to it:
 * as a file that a rename has just replaced, or by O_PATH. It continues as an orphan with its old
 * pages. These are kept as long as the history before the removal, and from now on because the
 * inode exists again. A merge that already knows a later horizon, but not this record, may drop
 * them, so the horizon is checked after the record was written. The caller holds inode->mu. */
static int revive(struct pfs_tree *tree, struct pfs_inode *inode)
{
    const pfs_lsn removed = inode->last_lsn;
    struct pfs_entry entries[2] = {
        {.key = pfs_key(PFS_KEY_ORPHAN, inode->ino, 0), .kind = PFS_KIND_VALUE}};
    struct pfs_inode_change c;
    pfs_lsn lsn;
    int err;

    if (pfs_store_horizon(tree->store) >= removed)
        return PFS_ESTALE;
    pfs_inode_change_begin(&c, inode);
    entries[1] = pfs_inode_change_entry(&c);
    err = pfs_capacity_commit(tree, NULL, &c.v, PFS_OP_UNLINK, entries, 2, &lsn);
    if (err) /* if it no longer fits, the kernel looks up the name again */
        return err == PFS_ENOSPC ? PFS_ESTALE : err;
    pfs_inode_change_apply(&c, lsn);
    inode->gone = false;
    if (pfs_store_horizon(tree->store) < removed)
        return 0;
    reap(tree, inode);
    return PFS_ESTALE;
}

int pfs_handle_open(struct pfs_tree *tree, struct pfs_inode *inode, int flags,
                    struct pfs_handle **out)
{
    struct pfs_handle *handle = calloc(1, sizeof(*handle));
    struct pfs_inode *same;
    int err;

    if (!handle)
        return pfs_fail(PFS_ENOMEM, "out of memory");
    err = pfs_inode_get(tree, inode->ino, &same);
    if (err) {
        free(handle);
        return err;
    }
    handle->inode = inode;
    handle->noatime = (flags & O_NOATIME) != 0;
    pfs_mutex_lock(&inode->mu);
    if ((flags & O_DIRECTORY) && !S_ISDIR(inode->v.mode))
        err = PFS_ENOTDIR;
    else if (S_ISDIR(inode->v.mode) && (flags & O_ACCMODE) != O_RDONLY)
        err = PFS_EISDIR;
    else if (tree->readonly && ((flags & O_ACCMODE) != O_RDONLY || (flags & O_TRUNC)))
        err = PFS_EROFS;
    else if (inode->gone && !S_ISDIR(inode->v.mode)) /* of a directory, nothing is left to read */
        err = revive(tree, inode);
    if (!err && S_ISREG(inode->v.mode) && (flags & O_TRUNC))
        err = pfs_truncate(tree, inode, 0); /* truncating an empty file updates its times, too */
    if (!err) {
        inode->opens++;
        pfs_file_caching_open(handle, flags);
        handle->scratch = pfs_scratch_file_hold(inode->scratch);
    }
    pthread_mutex_unlock(&inode->mu);
    if (err) {
        pfs_inode_put(tree, inode, 1);
        free(handle);
        return err;
    }
    tree->opened_ns = pfs_mono_ns();
    if (tree->n_handles++ == 0 && tree->config.on_use)
        pfs_task_nudge(tree->config.on_use);
    *out = handle;
    return 0;
}

int pfs_tree_open_file(struct pfs_tree *tree, uint64_t ino, int flags, struct pfs_handle **out)
{
    struct pfs_inode *inode;
    int err = pfs_inode_get(tree, ino, &inode);

    if (err)
        return err;
    err = pfs_handle_open(tree, inode, flags, out);
    pfs_inode_put(tree, inode, 1);
    return err;
}

int pfs_tree_reopen(struct pfs_tree *tree, uint64_t ino, int flags, struct pfs_handle **out)
{
    const int err = pfs_tree_open_file(tree, ino, flags & (O_ACCMODE | O_NOATIME), out);

    if (!err && (flags & O_TMPFILE) == O_TMPFILE) {
        pfs_mutex_lock(&(*out)->inode->mu);
        (*out)->inode->nameless = (*out)->inode->v.nlink == 0;
        pthread_mutex_unlock(&(*out)->inode->mu);
    }
    return err;
}

int pfs_tree_open_dir(struct pfs_tree *tree, uint64_t ino, struct pfs_handle **out)
{
    return pfs_tree_open_file(tree, ino, O_RDONLY | O_DIRECTORY, out);
}

bool pfs_dir_may_be_cached(struct pfs_tree *tree, struct pfs_handle *handle)
{
    bool alone;

    pfs_mutex_lock(&handle->inode->mu);
    alone = handle->inode->opens == 1;
    pthread_mutex_unlock(&handle->inode->mu);
    return alone || (tree->readonly && !tree->provisional);
}

struct pfs_scratch_file *pfs_file_scratch(const struct pfs_handle *handle)
{
    return handle->scratch;
}

void pfs_tree_release(struct pfs_tree *tree, struct pfs_handle *handle)
{
    struct pfs_task *const on_use = tree->config.on_use; /* outlives the tree */
    struct pfs_inode *inode = handle->inode;

    pfs_mutex_lock(&inode->mu);
    inode->opens--;
    pfs_file_caching_release(handle);
    if (inode->opens == 0 && inode->v.nlink == 0 && !inode->gone)
        reap(tree, inode);
    pthread_mutex_unlock(&inode->mu);
    pfs_scratch_file_put(handle->scratch);
    pfs_inode_put(tree, inode, 1);
    if (--tree->n_handles == 0 && on_use)
        pfs_task_nudge(on_use);
    free(handle);
}

int pfs_file_sync(struct pfs_tree *tree, struct pfs_handle *handle, bool data_only)
{
    struct pfs_inode *inode = handle->inode;
    pfs_lsn lsn, before_times;
    int err = 0;

    pfs_mutex_lock(&inode->mu);
    before_times = inode->last_lsn;
    if (!data_only)
        err = pfs_inode_write_times(tree, inode);
    lsn = inode->last_lsn;
    pthread_mutex_unlock(&inode->mu);
    if (!err)
        err = pfs_store_sync(tree->store, lsn);
    /* Times alone aren't worth a request: a checkpoint would make one for each file. */
    return err ? err : pfs_store_await_upload(tree->store, before_times);
}
