/* An observer is a set of hooks through which code that knows an application's files takes part in
 * the operations of a tree. The tree itself knows no application; fs/postgres/pgfiles.h has the
 * observer that mounts use. An observer may use the private headers of fs/tree, and keep what it
 * learns about an inode in `observed` (inode.h). */
#ifndef PFS_TREE_OBSERVER_H
#define PFS_TREE_OBSERVER_H

#include "fs/tree/tree.h"

struct pfs_inode;

/* Called for each name that now refers to another or changed file (ino), or to nothing (0). Caches
 * from an earlier use of the tree must drop it. */
typedef void pfs_renewed_cb(void *ctx, uint64_t dir, const char *name, uint64_t ino);

/* A point where this branch's history diverges from another branch that once had this branch's
 * name, for example before a restore. */
struct pfs_fork {
    struct pfs_tree *shared; /* the last state that both have; NULL: it can't be read */
    struct pfs_tree *other;  /* the head of the other branch; NULL: it can't be read */
    bool took_name;          /* this side of the fork has also had the name since then */
};
/* Returns whether to go on to the next older fork. */
typedef bool pfs_fork_cb(void *arg, const struct pfs_fork *fork);

/* Describes a rewind: a branch's name now refers to an older state than before. */
struct pfs_rewind {
    struct pfs_tree *before; /* the newer state that was replaced; or NULL */
    /* The latest Postgres timeline of the replaced states, or 0 (fs/volume/catalog/catalog.h). */
    uint32_t timeline;
    pfs_renewed_cb *renewed;
    /* Called with the name of each object that the rewind had to invalidate: for Postgres, a
     * logical replication slot. */
    void (*invalidated)(void *ctx, const char *name);
    /* Call cb for each fork, the newest first. Returns false if the state is foreign: it has
     * replaced a branch, but doesn't descend from one that has had the name. */
    bool (*each_fork)(void *ctx, pfs_fork_cb *cb, void *arg);
    void *ctx;
};

struct pfs_tree_observer {
    /* The inode has got this name in dir, or was looked up by it. The caller holds inode->mu. */
    void (*named)(struct pfs_inode *dir, const char *name, struct pfs_inode *inode);
    /* A write was committed. The caller holds inode->mu. This is on the write path. */
    void (*written)(struct pfs_tree *tree, struct pfs_inode *inode, const void *buf, size_t size,
                    uint64_t off);
    /* A record is about to create this name in dir. Returns whether *entry, a mark
     * (fs/store/marks/marks.h), is to be a part of that record. */
    bool (*mark)(struct pfs_tree *tree, uint64_t dir, const char *name, struct pfs_entry *entry);
    /* Whether a file that is about to be created is of use only to the running application, so that
     * its data needs no history (scratch.h). The caller holds no lock. */
    bool (*is_temporary)(struct pfs_tree *tree, uint64_t dir, const char *name);

    /* Whether the hook `opened` removes files of this name that the branch has inherited. */
    bool (*drops)(const char *name);
    /* Called when a tree was opened before becoming the writer (provisional.h), and `rewound` has
     * yet to run. Adds in-memory substitutes (stand_ins.h) for the files that `rewound` will change
     * and that the application reads before its first write. */
    int (*will_rewind)(struct pfs_tree *tree);
    /* Whether the application may be running on the tree, even though it has no file open. */
    bool (*may_run)(struct pfs_tree *tree);

    /* The two hooks below may change the tree, which nobody else uses yet. After a crash or an
     * error they are called again. */

    /* Called when the tree was opened for writing, and all of the branch's data is inherited. An
     * error fails the open. */
    int (*opened)(struct pfs_tree *tree);
    /* Prepare the files for going on from an older state. *must_recover: the application has work
     * to do at its next start. */
    int (*rewound)(struct pfs_tree *tree, const struct pfs_rewind *rewind, bool *must_recover);
};

#endif
