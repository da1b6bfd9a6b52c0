/* Removes a name of an inode, for unlink, rmdir and a rename that replaces it. Private to
 * fs/tree. */
#ifndef PFS_TREE_REMOVE_H
#define PFS_TREE_REMOVE_H

#include "fs/tree/inode.h"

struct pfs_removal {
    struct pfs_inode_change change;
    bool last; /* this was the inode's last name */
    bool gone; /* `last`, and the inode isn't open, so it is deleted */
};

/* Append the journal entries (at most two) that remove one link of the inode to `entries`, and
 * advance *n. If that was its last link, the inode is deleted, or becomes an orphan while it is
 * open. Call pfs_removal_apply() after the commit. The caller holds inode->mu. */
void pfs_removal_begin(struct pfs_removal *r, struct pfs_inode *inode, uint64_t now,
                       struct pfs_entry *entries, unsigned *n);
void pfs_removal_apply(struct pfs_removal *r, pfs_lsn lsn);

#endif
