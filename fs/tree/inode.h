/* Inodes in memory: a cache between the kernel's references and the store. Private to fs/tree.
 *
 * An inode stays in memory while it has references: from the kernel (lookups that it hasn't
 * forgotten), open handles, or running calls. Its `mu` guards its value and makes every change
 * atomic, including the journal record. Operations on names first lock tree->names_mu, and may then
 * lock several inodes in any order. All others lock only one inode, so there can be no deadlock.
 *
 * Invariant: unless `dirty` is set, the store's head holds exactly `v`. */
#ifndef PFS_TREE_INODE_H
#define PFS_TREE_INODE_H

#include <pthread.h>
#include <stdatomic.h>
#include <stdbool.h>

#include "fs/tree/capacity.h"
#include "fs/tree/file_caching.h"
#include "fs/tree/icache.h"
#include "fs/tree/ivalue.h"
#include "fs/tree/observer.h"
#include "fs/tree/recent_pages.h"
#include "fs/tree/scratch_file.h"
#include "fs/tree/tree.h"

#define PFS_REPORTED_TO_ALL UINT64_MAX

struct pfs_inode {
    uint64_t ino;
    struct pfs_inode *next;   /* next in the hash chain; guarded by its stripe's lock (icache.h) */
    uint64_t refs;            /* guarded by the stripe */
    _Atomic uint64_t lookups; /* the kernel's references; decreased only while holding the stripe */
    /* A bit for each thread that has seen the current state (provisional.h). */
    _Atomic uint64_t told;
    pthread_mutex_t lent_mu; /* a leaf in the lock order */
    /* The file's state before a running write, for readers (pageio.h). Used and cleared under
     * lent_mu. */
    const struct pfs_read_state *_Atomic lent;
    _Atomic uint8_t unrelated; /* counts writes that differed too much for a delta (write.c) */
    pthread_mutex_t mu;
    struct pfs_ivalue v; /* guarded by mu, like all fields below */
    pfs_lsn last_lsn;    /* end of the inode's last record: fsync must cover this */
    pfs_lsn written_lsn; /* end of the last record with pages but without the inode */
    uint64_t epoch; /* the inode's id in the cache of recent_pages.h; changed by each truncation */
    uint64_t journaled_ns; /* the mtime in the store */
    unsigned opens;
    struct pfs_file_caching caching;
    struct pfs_scratch_file *scratch; /* the data of a temporary file; holds a reference */
    uint64_t observed[3]; /* state of the application's hooks (observer.h); zeros at first */
    bool dirty;           /* v has times that aren't in the store */
    bool gone;            /* its key was deleted */
    bool nameless;        /* created without a name; may still get one */
    bool no_caps;         /* known to have no security.capability */
    bool append_moved;    /* pfs_file_place_append() moved the last append to the file's real end */
    int load_error;       /* nonzero: loading failed, and the caller must drop its reference */
};

struct pfs_old_size {
    uint64_t ino, size;
};

struct pfs_tree {
    struct pfs_tree_config config;
    struct pfs_store *store;
    uint32_t page_size;
    bool readonly;
    atomic_bool provisional;
    /* The tree was opened on an empty store, before becoming its writer (provisional.h). */
    bool lacked_root;
    struct pfs_stand_in *stand_ins; /* files that exist only in memory (stand_ins.h) */
    /* Earlier sizes of the files that were in memory when this tree became the writer. */
    struct pfs_old_size *old_sizes;
    size_t n_old_sizes;
    struct pfs_recent_pages *recent;
    pthread_mutex_t names_mu; /* held during any change of names */
    /* The end of the last record that changed an inode whose `last_lsn` is no longer known, for
     * example because it left the cache. An inode that is loaded starts with at least this
     * `last_lsn`. */
    _Atomic pfs_lsn unnoted;
    _Atomic uint64_t n_inodes, n_handles;
    _Atomic uint64_t opened_ns; /* see struct pfs_tree_use */
    struct pfs_charges charges;
    struct pfs_icache icache;
};

struct pfs_handle {
    struct pfs_inode *inode;
    /* inode->scratch at the time of the open; holds a reference. */
    struct pfs_scratch_file *scratch;
    bool noatime;     /* O_NOATIME */
    bool is_mappable; /* allows a shared, writable mapping (file_caching.h) */
    enum pfs_caching caching;
};

/* Whether an open file's data is in a scratch file (scratch.h) instead of the journal. The data is
 * moved out only under the inode's mu. */
static inline bool pfs_handle_has_scratch(const struct pfs_handle *handle)
{
    return handle->scratch && !pfs_scratch_file_has_moved(handle->scratch);
}

/* Handle the result `err` of a change to the inode's scratch file. If the change failed for lack of
 * space, and the branch has a capacity, move the data to the journal (write.c) and return true: the
 * caller then makes the change as for any other file. The caller holds inode->mu. */
bool pfs_inode_spill(struct pfs_tree *tree, struct pfs_inode *inode, int err);

/* Call the observer's `named`, if there is one. */
static inline void pfs_observe_name(struct pfs_tree *tree, struct pfs_inode *dir, const char *name,
                                    struct pfs_inode *inode)
{
    if (tree->config.observer)
        tree->config.observer->named(dir, name, inode);
}

/* Call the observer's `mark`, if there is an observer. Returns the number of entries created, 1 or
 * 0. */
static inline unsigned pfs_observe_mark(struct pfs_tree *tree, uint64_t dir, const char *name,
                                        struct pfs_entry *entry)
{
    return tree->config.observer && tree->config.observer->mark(tree, dir, name, entry);
}

/* The steps of opening a tree for writing (tree.c). pfs_tree_is_fresh() returns whether all of the
 * branch's data is inherited. pfs_tree_ensure_root() creates the root directory if it is missing.
 * pfs_tree_reap_orphans() deletes files that were unlinked but still open when the last writer
 * stopped. */
bool pfs_tree_is_fresh(struct pfs_tree *tree);
int pfs_tree_ensure_root(struct pfs_tree *tree) PFS_MUST_USE;
int pfs_tree_reap_orphans(struct pfs_tree *tree) PFS_MUST_USE;
/* Whether a provisional tree (provisional.h) hides this name of an inode, because the branch's
 * writer will remove the name. */
bool pfs_tree_hides(struct pfs_tree *tree, const char *name, uint64_t ino);

/* Load a cached inode again, or set its load_error. Nobody else may use the tree meanwhile. */
void pfs_inode_reload(struct pfs_tree *tree, struct pfs_inode *inode);

/* Get an inode and take a reference. Errors: PFS_ENOENT and the store's. */
int pfs_inode_get(struct pfs_tree *tree, uint64_t ino, struct pfs_inode **out) PFS_MUST_USE;

/* Add a new inode with one reference; takes over *v. Returns NULL, and releases v, if there is no
 * memory. */
struct pfs_inode *pfs_inode_new(struct pfs_tree *tree, uint64_t ino, struct pfs_ivalue *v,
                                pfs_lsn lsn);

/* Drop `count` references. Dropping the last one writes out a dirty inode. */
void pfs_inode_put(struct pfs_tree *tree, struct pfs_inode *inode, uint64_t count);

/* The initial value of an inode created in dir, with one link. */
void pfs_inode_value(const struct pfs_inode *dir, uint32_t mode, const struct pfs_cred *cred,
                     uint64_t now_ns, struct pfs_ivalue *out);

/* Pass the caller's reference to the kernel, until the kernel forgets it. References that the
 * kernel has from before the tree was opened aren't counted, and forgetting them has no effect. */
void pfs_inode_hand_out(struct pfs_inode *inode);

/* Journal the times that are only in memory. The caller holds inode->mu. */
int pfs_inode_write_times(struct pfs_tree *tree, struct pfs_inode *inode) PFS_MUST_USE;

/* Update atime in memory after a read, by the mount's rule (relatime etc.). The store gets it with
 * the inode's next record, or when the inode leaves the cache. Returns whether atime changed. */
bool pfs_inode_accessed(struct pfs_tree *tree, struct pfs_inode *inode);

/* Write out every dirty inode in the cache. */
int pfs_inode_write_all(struct pfs_tree *tree) PFS_MUST_USE;

/* Free all cached inodes without writing them out. */
void pfs_inode_drop_all(struct pfs_tree *tree);

/* Fill in the result of getattr. The caller holds inode->mu. */
void pfs_inode_attr(const struct pfs_tree *tree, const struct pfs_inode *inode,
                    struct pfs_attr *attr);

/* A change of an inode in progress: a working copy of its value, and the encoded value. The inode
 * gets the new value only after the record was committed. */
struct pfs_inode_change {
    struct pfs_inode *inode;
    struct pfs_ivalue v; /* shares truncations and target with the inode, unless owns_truncations */
    bool owns_truncations;
    unsigned char bytes[PFS_IVALUE_MAX];
};

/* Begin a change with the inode's current value. The caller holds inode->mu until the change is
 * applied or dropped. */
void pfs_inode_change_begin(struct pfs_inode_change *c, struct pfs_inode *inode);
/* The journal entry for c->v. */
struct pfs_entry pfs_inode_change_entry(struct pfs_inode_change *c);
/* The record was committed at lsn: copy c->v to the inode. */
void pfs_inode_change_apply(struct pfs_inode_change *c, pfs_lsn lsn);
/* The commit failed: discard c->v. */
void pfs_inode_change_drop(struct pfs_inode_change *c);

/* Take the number for a new inode. Errors: PFS_ENOSPC all have been used. */
int pfs_inode_take_number(struct pfs_tree *tree, uint64_t *out) PFS_MUST_USE;

#endif
