/* Internals of pfs_tree_check(), the filesystem's consistency check: what it records for each
 * inode, and its passes. Private to fs/tree/check*.c.
 *
 *   check.c        reads inodes and orphans, for which the other passes count
 *   check_names.c  counts directory entries and extended attributes, and checks their positions
 *   check_pages.c  reads all pages, and checks that none is past the end of its file
 *   check_links.c  finally compares the inodes' values with the counts
 *   check_files.c  after damage, names the files that can't be read */
#ifndef PFS_TREE_CHECK_H
#define PFS_TREE_CHECK_H

#include "fs/tree/inode.h"
#include "fs/tree/key_walk.h"

enum check_way { /* whether a directory is connected to the root */
                 CHECK_WAY_UNKNOWN,
                 CHECK_WAY_WALKED, /* visited by the current walk */
                 CHECK_WAY_ROOT,   /* connected to the root */
                 CHECK_WAY_ASTRAY, /* not connected; reported where the connection is broken */
};

/* An inode. The "left" fields are its stated count minus what was found: 0 if all is well. */
struct check_node {
    uint64_t ino;
    uint64_t parent;      /* of a directory, as stated by its value */
    int64_t entries_left; /* of a directory */
    uint32_t nlink;       /* as stated by its value */
    uint32_t links;       /* counted */
    int32_t xattrs_left;
    uint8_t type; /* mode >> 12 */
    uint8_t way;  /* enum check_way */
    bool orphan : 1;
    bool named : 1;   /* a directory to which an entry refers */
    bool suspect : 1; /* damage has kept some of its pages from being checked */
};

_Static_assert(sizeof(struct check_node) == 40, "40 bytes an inode are promised");

struct check {
    struct pfs_store *store;
    pfs_lsn lsn; /* the LSN at which the tree is checked */
    const struct pfs_tree_check_cb *cb;
    struct pfs_tree_check_stats *stats;
    uint64_t name_seed, next_ino;
    struct check_node *nodes; /* sorted by inode */
    size_t n_nodes;
    uint64_t steps;
    bool names_known, xattrs_known; /* the pass could read everything */
};

/* Report a fault. */
void check_fault(struct check *c, const char *fmt, ...) __attribute__((format(printf, 2, 3)));

/* Classify an error of the store. Damage is reported as a fault and gives 0; other errors are
 * returned. */
int check_judge(struct check *c, int err, const char *fmt, ...)
    __attribute__((format(printf, 3, 4))) PFS_MUST_USE;

/* Count one checked item, and report progress from time to time. */
void check_step(struct check *c);

/* Find an inode in c->nodes. Returns NULL if there is no such inode. */
struct check_node *check_find(struct check *c, uint64_t ino);

/* The passes. Return 0 after reporting any faults, or an error that ends the check. */
int check_dentries(struct check *c) PFS_MUST_USE;
int check_xattrs(struct check *c) PFS_MUST_USE;
int check_pages(struct check *c) PFS_MUST_USE;
int check_files(struct check *c) PFS_MUST_USE;

/* Compare each inode with the counts, after the passes. */
void check_links(struct check *c);

#endif
