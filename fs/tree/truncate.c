#include "fs/tree/truncate.h"

#include <stdlib.h>
#include <string.h>

#include "base/bytes.h"
#include "base/clock.h"
#include "fs/tree/pageio.h"
#include "wal/record.h"

/* Begin a scan of the pages between the sizes of two successive truncations. */
static int scan_between(struct pfs_tree *tree, const struct pfs_inode *inode,
                        const struct pfs_truncation t[2], struct pfs_scan **out)
{
    const struct pfs_key a = pfs_key(PFS_KEY_PAGE, inode->ino, t[0].size / tree->page_size);
    const struct pfs_key b = pfs_key(PFS_KEY_PAGE, inode->ino, (t[1].size - 1) / tree->page_size);

    return pfs_scan_begin(tree->store, &a, &b, PFS_LSN_MAX, out);
}

/* Find out whether a hole for each of these pages would take much more journal than their data. */
static int check_sparse(struct pfs_tree *tree, const struct pfs_inode *inode,
                        const struct pfs_truncation t[2], bool *sparse)
{
    const uint64_t pages = (t[1].size - t[0].size) / tree->page_size;
    uint64_t holes = PFS_ZERO_BATCH; /* that are acceptable */
    struct pfs_version v;
    struct pfs_scan *scan;
    int err;

    *sparse = false;
    if (pages <= holes)
        return 0;
    err = scan_between(tree, inode, t, &scan);
    if (err)
        return err;
    while (pages > holes && (err = pfs_scan_next(scan, &v)) == 0)
        holes += tree->page_size / PFS_RECORD_ENTRY;
    pfs_scan_end(scan);
    *sparse = pages > holes;
    return err == PFS_ENOENT ? 0 : err;
}

/* Write those of these pages again that were written between the two truncations. */
static int rewrite_between(struct pfs_tree *tree, struct pfs_inode *inode,
                           const struct pfs_truncation t[2])
{
    unsigned char *page = malloc(tree->page_size);
    struct pfs_version v;
    struct pfs_scan *scan;
    int err;

    if (!page)
        return pfs_fail(PFS_ENOMEM, "out of memory");
    err = scan_between(tree, inode, t, &scan);
    if (!err) {
        while (!err && (err = pfs_scan_next(scan, &v)) == 0)
            if (v.lsn >= t[1].lsn)
                err = pfs_pageio_check_dated(&v);
            else if (v.lsn >= t[0].lsn)
                err = pfs_pageio_rewrite(tree, inode, v.key.b, page);
        pfs_scan_end(scan);
    }
    free(page);
    return err == PFS_ENOENT ? 0 : err;
}

/* There are too many truncations: make one of the oldest two. Either what the first one hides below
 * the second one's size is zeroed, and it is dropped. Or, in a sparse file, what it doesn't hide
 * there is written again, and the second one gets its size.
 *
 * Neither relies on finding the hidden pages. A merge may have dropped them here, while a standby
 * pageserver or the layers in object storage still have them, and will get the same records. */
static int retire_oldest(struct pfs_tree *tree, struct pfs_inode *inode, struct pfs_truncation *t,
                         unsigned n)
{
    bool sparse;
    int err = check_sparse(tree, inode, t, &sparse);

    if (!err && sparse) {
        err = rewrite_between(tree, inode, t);
        t[1].size = t[0].size;
    } else if (!err) {
        err = pfs_pageio_zero_older(tree, inode, t[0].size, t[1].size, t[0].lsn);
    }
    memmove(t, t + 1, (n - 1) * sizeof(*t));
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
    err = pfs_capacity_commit(tree, &inode->v, &c.v, PFS_OP_TRUNCATE, &entry, 1, &lsn);
    if (err) {
        pfs_inode_change_drop(&c);
        return err;
    }
    pfs_inode_change_apply(&c, lsn);
    inode->epoch = pfs_recent_epoch(tree->recent);
    return 0;
}
