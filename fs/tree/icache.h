/* Finds a tree's in-memory inodes by their numbers: chained hash tables, each with its own lock.
 * The tables grow with their contents, so an unused tree takes almost no memory. Private to
 * fs/tree; inode.h says when an inode is in memory. */
#ifndef PFS_TREE_ICACHE_H
#define PFS_TREE_ICACHE_H

#include <pthread.h>
#include <stdbool.h>
#include <stdint.h>

#define PFS_ICACHE_STRIPES 64

struct pfs_inode;

struct pfs_icache_stripe {
    pthread_mutex_t mu;
    struct pfs_inode **buckets; /* guarded by mu, like all fields below */
    unsigned n_buckets;         /* a power of two; 0 until the first inode is added */
    unsigned n_inodes;
};

struct pfs_icache {
    struct pfs_icache_stripe stripes[PFS_ICACHE_STRIPES];
};

/* Initialize an empty cache. */
void pfs_icache_init(struct pfs_icache *cache);
/* Free the tables, but not the inodes. */
void pfs_icache_release(struct pfs_icache *cache);

/* The stripe for this inode number. */
struct pfs_icache_stripe *pfs_icache_stripe(struct pfs_icache *cache, uint64_t ino);

/* Find, add or remove an inode. The caller holds the stripe's mu. pfs_icache_add() returns false if
 * out of memory. */
struct pfs_inode *pfs_icache_find(const struct pfs_icache_stripe *stripe, uint64_t ino);
bool pfs_icache_add(struct pfs_icache_stripe *stripe, struct pfs_inode *inode);
void pfs_icache_remove(struct pfs_icache_stripe *stripe, struct pfs_inode *inode);

/* Call `cb` for each inode until `cb` returns nonzero, and return that result. `cb` may free the
 * inode. Nobody else may use the cache meanwhile. */
typedef int pfs_icache_cb(void *ctx, struct pfs_inode *inode);
int pfs_icache_each(struct pfs_icache *cache, pfs_icache_cb *cb, void *ctx);

#endif
