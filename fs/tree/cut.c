#include "fs/tree/cut.h"

#include <string.h>

#include "base/blocking.h"
#include "base/bytes.h"
#include "fs/tree/pageio.h"

static int check_holds(struct pfs_tree *tree, bool *holds)
{
    const struct pfs_key from = pfs_key(PFS_KEY_PAGE, 0, 0);
    const struct pfs_key to = pfs_key(PFS_KEY_PAGE, UINT64_MAX, UINT64_MAX);
    const pfs_lsn head = pfs_store_head(tree->store);
    struct pfs_version v;
    struct pfs_scan *scan;
    int err;

    *holds = head <= tree->config.cut_lsn;
    if (*holds)
        return 0;
    err = pfs_scan_changes_begin(tree->store, &from, &to, tree->config.cut_lsn, head, &scan);
    if (!err) {
        err = pfs_scan_next(scan, &v);
        pfs_scan_end(scan);
        *holds = err == PFS_ENOENT;
    }
    /* Damage to what was written since must not keep the whole tree from being opened. */
    return *holds || err == PFS_ECORRUPT ? 0 : err;
}

/* The first record has the page with the offset, so a crash before any further one does no harm. */
static int carry_out(struct pfs_tree *tree, const struct pfs_cut *cut)
{
    struct pfs_inode_change change;
    struct pfs_inode *inode;
    int err = pfs_inode_get(tree, cut->ino, &inode);

    if (err)
        return err == PFS_ENOENT ? 0 : err;
    pfs_mutex_lock(&inode->mu);
    pfs_inode_change_begin(&change, inode);
    err = pfs_pageio_zero(tree, inode, cut->offset, inode->v.size, PFS_LSN_MAX, &change);
    pthread_mutex_unlock(&inode->mu);
    pfs_inode_put(tree, inode, 1);
    return err;
}

int pfs_cut_settle(struct pfs_tree *tree)
{
    struct pfs_cut *cut = &tree->config.cut;
    bool holds = false;
    int err = cut->ino ? check_holds(tree, &holds) : 0;

    /* A tree without an observer leaves the branch's first record to one that has it. */
    if (err || (holds && (tree->readonly || !tree->config.observer)))
        return err;
    err = holds ? carry_out(tree, cut) : 0;
    if (!err)
        cut->ino = 0;
    return err;
}

void pfs_cut_hide(const struct pfs_tree *tree, uint64_t ino, void *buf, size_t len, uint64_t off)
{
    const struct pfs_cut *cut = &tree->config.cut;

    if (ino == cut->ino && off + len > cut->offset) {
        const size_t kept = (size_t)(pfs_max64(cut->offset, off) - off);

        memset((char *)buf + kept, 0, len - kept);
    }
}
