#include "fs/tree/truncate.h"

#include <stdlib.h>
#include <string.h>

#include "base/bytes.h"
#include "base/clock.h"
#include "fs/tree/pageio.h"

/* There are too many truncations: zero what the oldest one hides below the next one's size. Then
 * the oldest one can be dropped. */
static int retire_oldest(struct pfs_tree *tree, struct pfs_inode *inode,
                         struct pfs_truncation *truncations, unsigned n)
{
    uint64_t from = truncations[0].size;
    uint64_t to = pfs_min64(truncations[1].size, inode->v.size);
    int err = 0;

    if (from < to)
        err = pfs_pageio_zero_older(tree, inode, from, to, truncations[0].lsn);
    memmove(truncations, truncations + 1, (n - 1) * sizeof(*truncations));
    return err;
}

int pfs_truncate_change(struct pfs_tree *tree, struct pfs_inode_change *c, uint64_t size)
{
    struct pfs_truncation *truncations;
    unsigned n;
    int err = 0;

    if (size >= c->v.size) {
        c->v.size = size;
        return 0;
    }
    truncations = malloc((c->v.n_truncations + 1) * sizeof(*truncations));
    if (!truncations)
        return pfs_fail(PFS_ENOMEM, "out of memory");
    n = pfs_truncations_push(c->v.truncations, c->v.n_truncations, size, truncations);
    if (n > PFS_TRUNCATIONS_MAX) {
        err = retire_oldest(tree, c->inode, truncations, n);
        n--;
    }
    if (err) {
        free(truncations);
        return err;
    }
    c->v.truncations = truncations;
    c->v.n_truncations = n;
    c->owns_truncations = true;
    c->v.size = size;
    c->v.pages = pfs_min64(c->v.pages, pfs_pages_of(tree, size));
    return 0;
}

int pfs_truncate(struct pfs_tree *tree, struct pfs_inode *inode, uint64_t size)
{
    struct pfs_inode_change c;
    struct pfs_entry entry;
    pfs_lsn lsn;
    int err;

    if (inode->scratch)
        return pfs_scratch_file_resize(inode->scratch, size);
    pfs_inode_change_begin(&c, inode);
    err = pfs_truncate_change(tree, &c, size);
    if (err)
        return err;
    c.v.mtime_ns = c.v.ctime_ns = pfs_wall_ns();
    entry = pfs_inode_change_entry(&c);
    err = pfs_store_commit(tree->store, PFS_OP_TRUNCATE, &entry, 1, &lsn);
    if (err) {
        pfs_inode_change_drop(&c);
        return err;
    }
    pfs_inode_change_apply(&c, lsn);
    inode->epoch = pfs_recent_epoch(tree->recent);
    return 0;
}
