/* Limits the total size of a branch's live files to a *capacity*, as a disk of that size would.
 * History doesn't count.
 *
 * Each inode is charged 256 bytes, and a regular file also its size, in blocks of 4 KiB. Holes
 * count, because an inode doesn't say which of them fallocate(2) has reserved. "The sum" below is
 * the total of all charges.
 *
 * Invariants
 * 1. A record that raises the sum is committed only if the sum stays within the capacity. No other
 *    record is refused, so writing within a file's size always works.
 * 2. The sum isn't stored. It is counted from the inodes at one LSN, and each later record adds its
 *    difference. So it is right after a crash, on a new branch, and after older programs.
 *
 * Private to fs/tree. Lock order: an inode's mu, count_mu, mu. */
#ifndef PFS_TREE_CAPACITY_H
#define PFS_TREE_CAPACITY_H

#include <pthread.h>
#include <stdatomic.h>

#include "fs/tree/ivalue.h"
#include "fs/tree/tree.h"

struct pfs_charges {
    pthread_mutex_t count_mu; /* held while the inodes are read */
    atomic_bool is_known;     /* written under count_mu */
    pthread_mutex_t mu;
    pfs_lsn counted;       /* guarded by mu, like all below: the LSN of the count */
    int64_t bytes;         /* the sum of all inodes' charges */
    int64_t pending_bytes; /* of records that were admitted, and are being committed */
};

/* The branch's capacity in bytes; 0: it has none. */
uint64_t pfs_capacity_of(const struct pfs_tree *tree);

/* Like pfs_store_commit(), but enforce the capacity, for a record that changes an inode's value
 * from `old` to `new`. NULL stands for an inode that doesn't exist. Errors also: PFS_ENOSPC the
 * capacity is used up. */
int pfs_capacity_commit(struct pfs_tree *tree, const struct pfs_ivalue *old,
                        const struct pfs_ivalue *new, enum pfs_op op,
                        const struct pfs_entry *entries, unsigned n, pfs_lsn *lsn) PFS_MUST_USE;
/* Subtract the charge of an inode with the value `old`, which the record that ends at `lsn` has
 * deleted. */
void pfs_capacity_refund(struct pfs_tree *tree, const struct pfs_ivalue *old, pfs_lsn lsn);

/* Invalidate the sum after changes that bypassed the functions above. A writable tree with a
 * capacity recounts at once. */
void pfs_capacity_recount(struct pfs_tree *tree);

#endif
