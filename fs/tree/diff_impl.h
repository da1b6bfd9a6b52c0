/* The passes of pfs_tree_diff() (diff.h). The two compared states are the *sides*, and a *node* is
 * an inode that may differ between them. Private to fs/tree/diff*.c.
 *
 *   diff.c         finds inodes that may differ and written pages, and reads the inodes' states
 *   diff_names.c   finds the names of these inodes on each side, and the paths of directories
 *   diff_report.c  compares the states and reports the differences */
#ifndef PFS_TREE_DIFF_IMPL_H
#define PFS_TREE_DIFF_IMPL_H

#include "fs/tree/diff.h"

/* An inode on one side of the diff. */
struct diff_state {
    bool there;
    uint32_t mode, uid, gid, nlink;
    uint64_t size, pages, mtime_ns, parent;
    /* The smallest size it was truncated to after the common LSN; UINT64_MAX: never. */
    uint64_t cut;
};

struct diff_node {
    uint64_t ino;
    bool xattrs;    /* its extended attributes have changed */
    bool two_files; /* the two sides have different files with the same inode number */
    struct diff_state s[2];
    size_t first_run, n_runs;
};

struct diff_name {
    uint64_t ino, parent;
    char *name; /* heap */
};

/* A directory whose parents are known. */
struct diff_dir {
    uint64_t ino; /* 0: unused slot */
    uint64_t parent;
    char *name; /* heap */
    char *path; /* heap; NULL: not computed yet */
};

struct diff_side {
    struct pfs_store *store;
    pfs_lsn lsn;
    struct diff_name *names; /* of the nodes; sorted by inode, parent, name */
    size_t n_names;
    struct diff_dir *dirs; /* a hash table */
    size_t n_dirs, cap_dirs;
};

struct diff {
    struct diff_side side[2];
    pfs_lsn common;
    uint32_t page_size;
    struct diff_node *nodes; /* sorted by inode */
    size_t n_nodes;
    struct pfs_diff_run *runs; /* sorted by inode and block */
    size_t n_runs;
};

struct diff_node *diff_find(const struct diff *d, uint64_t ino);

/* Find the names of all nodes on both sides. */
int diff_names(struct diff *d) PFS_MUST_USE;
void diff_names_release(struct diff_side *side);
/* The sort order of names, for qsort and bsearch. */
int diff_name_cmp(const void *x, const void *y);
/* Compute a name's path; *out is on the heap. */
int diff_path(struct diff_side *side, const struct diff_name *name, char **out) PFS_MUST_USE;

/* Compare the nodes and report the differences. */
int diff_report(struct diff *d, pfs_diff_cb *cb, void *ctx) PFS_MUST_USE;

#endif
