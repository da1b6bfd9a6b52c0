/* Implements fallocate(2): allocating, zeroing a range, and punching holes. Allocating only checks
 * for free space, since an append-only journal can't reserve it. */
#include <linux/falloc.h>
#include <sys/stat.h>

#include "base/blocking.h"
#include "base/bytes.h"
#include "base/clock.h"
#include "fs/tree/pageio.h"

/* Check that there is enough space now. It can't be reserved in a journal to which everything is
 * appended. Needed are the bytes after the file's end, and as many pages before it as may be
 * holes. */
static int check_space(struct pfs_tree *tree, const struct pfs_ivalue *v, uint64_t off,
                       uint64_t len)
{
    const uint64_t size = v->size, end = off + len, page = tree->page_size;
    const uint64_t pages = size / page + (size % page != 0);
    const uint64_t behind = end > size ? end - pfs_max64(off, size) : 0;
    const uint64_t holes = pages > v->pages ? (pages - v->pages) * page : 0;
    const uint64_t missing = behind + pfs_min64(len - behind, holes);
    struct pfs_store_stats stats;

    pfs_store_stats(tree->store, &stats);
    if (stats.disk_total > 0 && missing > stats.disk_room)
        return pfs_fail(PFS_ENOSPC, "%llu bytes requested, %llu free", (unsigned long long)missing,
                        (unsigned long long)stats.disk_room);
    return pfs_store_check_granted(tree->store, missing);
}

/* Allocating changes only the size and times: pages that were never written are holes. */
static int change(struct pfs_tree *tree, struct pfs_inode *inode, int mode, uint64_t off,
                  uint64_t end, bool kill_priv)
{
    struct pfs_inode_change c;
    struct pfs_entry entry;
    pfs_lsn lsn;
    int err;

    pfs_inode_change_begin(&c, inode);
    if (!(mode & FALLOC_FL_KEEP_SIZE))
        c.v.size = pfs_max64(c.v.size, end);
    c.v.mtime_ns = c.v.ctime_ns = pfs_wall_ns();
    if (kill_priv)
        pfs_ivalue_kill_priv(&c.v, tree->config.in_group);
    if (mode & (FALLOC_FL_ZERO_RANGE | FALLOC_FL_PUNCH_HOLE))
        return pfs_pageio_zero(tree, inode, off, pfs_min64(end, inode->v.size), PFS_LSN_MAX, &c);
    entry = pfs_inode_change_entry(&c);
    err = pfs_capacity_commit(tree, &inode->v, &c.v, PFS_OP_FALLOCATE, &entry, 1, &lsn);
    if (!err)
        pfs_inode_change_apply(&c, lsn);
    return err;
}

int pfs_file_fallocate(struct pfs_tree *tree, struct pfs_handle *handle, int mode, uint64_t off,
                       uint64_t len, bool kill_priv)
{
    struct pfs_inode *inode = handle->inode;
    int what = mode & ~FALLOC_FL_KEEP_SIZE;
    int err;

    if (tree->readonly)
        return PFS_EROFS;
    if (len == 0)
        return PFS_EINVAL;
    if (off > PFS_FILE_MAX || len > PFS_FILE_MAX - off)
        return PFS_EFBIG;
    if (what != 0 && what != FALLOC_FL_ZERO_RANGE &&
        mode != (FALLOC_FL_PUNCH_HOLE | FALLOC_FL_KEEP_SIZE))
        return PFS_ENOTSUP;
    pfs_mutex_lock(&inode->mu);
    if (pfs_handle_has_scratch(handle)) {
        err = pfs_scratch_file_allocate(handle->scratch, mode, off + len);
        if (!pfs_inode_spill(tree, inode, err)) {
            pthread_mutex_unlock(&inode->mu);
            return err;
        }
    }
    err = S_ISREG(inode->v.mode) ? 0 : PFS_ENOTSUP;
    if (!err && what != FALLOC_FL_PUNCH_HOLE)
        err = check_space(tree, &inode->v, off, len);
    if (!err)
        err = change(tree, inode, mode, off, off + len, kill_priv);
    pthread_mutex_unlock(&inode->mu);
    return err;
}
