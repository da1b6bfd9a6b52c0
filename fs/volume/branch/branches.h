/* Finds and opens the file trees of a volume's branches and views, by number. A view is a read-only
 * past state of a branch. Trees are opened when they are first used, and closed when they have been
 * unused for a while. The kernel may still know files in a closed tree; they are found again by
 * their numbers.
 *
 * A branch's number is its id. A view's number (wal/branch_id.h) isn't reused before
 * all others were used, because the kernel identifies a view's files by it and caches them
 * indefinitely. A view keeps its number as long as the kernel knows its root.
 *
 * Requests find a tree in a table, without a lock. To close a tree, it is first removed from the
 * table ("hidden"). A request for a hidden tree finds it under the lock, and shows it again. If
 * there was no such request for long enough, and all requests that may have found the tree before
 * are over (base/epoch.h), no pointer to the tree is left, and it is closed. So tracking the use of
 * trees costs requests nothing.
 *
 * On a compute, reading never makes this process a branch's writer. The tree of a branch that it
 * hasn't acquired is provisional (fs/tree/provisional.h): it shows what was committed when it was
 * opened, and is replaced by a newer one when it is found hidden and unused.
 *
 * Threads: any. The volume must have been opened with a pfs_trees_config. */
#ifndef PFS_FS_VOLUME_BRANCH_BRANCHES_H
#define PFS_FS_VOLUME_BRANCH_BRANCHES_H

#include <stdbool.h>
#include <stdint.h>

#include "fs/tree/tree.h"
#include "fs/volume/catalog/catalog.h"
#include "wal/replica.h"

struct pfs_point;
struct pfs_volume;

/* The name by which a view is reached. Each name of a state has its own view, and so its own inode
 * numbers: the kernel can't have a directory in two places, and marks a removed one as dead. */
struct pfs_view_name {
    enum pfs_view_kind {
        PFS_VIEW_UNNAMED,
        PFS_VIEW_ROOT,     /* the mount's root */
        PFS_VIEW_SNAPSHOT, /* `key` is the time of its creation, which a renaming keeps */
        PFS_VIEW_POINT,    /* `key` is a hash of the point's text */
    } kind;
    uint64_t key;
};
struct pfs_view_name pfs_view_name_of_snapshot(const struct pfs_snapshot_ref *snapshot);
struct pfs_view_name pfs_view_name_of_point(const char *text);

/* A view's number, state and kernel lookup count, as saved for the mount's next process. A view's
 * name and cut take further entries of this type (view_numbers.c). */
struct pfs_known_view {
    uint32_t id, generation, branch;
    pfs_lsn lsn;
    uint64_t lookups;
};

/* Supplied by the code that serves a volume's files. */
struct pfs_trees_config {
    enum pfs_atime atime;
    bool (*in_group)(uint32_t gid); /* whether the requesting process is in a group (tree.h) */
    /* Whether an unlinked file is still open from before the tree was opened (tree.h). */
    bool (*was_open)(uint64_t st_ino);
    /* Callbacks that know the application's files (fs/tree/observer.h). */
    const struct pfs_tree_observer *observer;
    struct pfs_scratch *scratch; /* storage for temporary files (fs/tree/scratch.h) */
    /* Called, under a lock, whenever the kernel's lookup count of a view changes. May be NULL. */
    void (*view_known)(const struct pfs_known_view *view);
    uint64_t idle_s; /* a tree is closed after being unused for this long */
    /* Called while the observer prepares a branch whose name now stands for an older state (struct
     * pfs_rewind). `must_recover` reports that the preparation is complete, and that the
     * application has work to do at its next start. All are called before anybody gets the tree; no
     * locks are held. */
    void (*renewed)(void *ctx, uint32_t branch, uint64_t dir, const char *name, uint64_t ino);
    void (*invalidated)(void *ctx, uint32_t branch, const char *name);
    void (*must_recover)(void *ctx, const struct pfs_branch_ref *branch);
    void *ctx;
};

/* --- for requests: between pfs_epoch_begin() and _end() --------------------------------------- */

/* The tree if it is in the table, else NULL. */
struct pfs_tree *pfs_branches_shown(const struct pfs_volume *vol, uint32_t id);
/* Get the tree of a branch or view, and open it if necessary. Waits while the branch is being
 * deleted, replaced or archived. Errors: PFS_ENOENT it doesn't exist, or a view's history is no
 * longer kept; PFS_ESTALE another machine has taken the branch over, and its old state is still in
 * use here; those of pfs_volume_branch(), pfs_volume_at() and pfs_tree_open(). */
int pfs_branches_tree(struct pfs_volume *vol, uint32_t id, struct pfs_tree **out) PFS_MUST_USE;
/* Like pfs_branches_tree(), for an operation that changes the tree: acquires the branch if it has
 * no writer. Acquiring invalidates everything that the request has looked up before. Errors also:
 * PFS_EROFS another machine writes the branch; those of pfs_branch_acquire(). */
int pfs_branches_tree_to_change(struct pfs_volume *vol, uint32_t id,
                                struct pfs_tree **out) PFS_MUST_USE;
/* Call this before using a file handle of a provisional tree: waits while that tree is being turned
 * into the writer's tree. */
void pfs_branches_await(struct pfs_volume *vol, uint32_t id);
/* Like pfs_branches_tree(), but only if the tree is open; else NULL. */
struct pfs_tree *pfs_branches_peek(struct pfs_volume *vol, uint32_t id);
/* Get the attributes of a tree's root for stat(2). Doesn't open the tree. */
int pfs_branches_root_attr(struct pfs_volume *vol, uint32_t id, struct pfs_attr *attr) PFS_MUST_USE;
/* Get a tree for reading the root directory without opening the branch: a closed branch shows the
 * state in which it was closed. End with pfs_branches_close_preview(*preview), unless *preview is
 * NULL because the tree is open anyway. */
int pfs_branches_preview(struct pfs_volume *vol, uint32_t id, struct pfs_tree **out,
                         struct pfs_tree **preview) PFS_MUST_USE;
void pfs_branches_close_preview(struct pfs_volume *vol, struct pfs_tree *preview);

/* --- the writer of a branch ------------------------------------------------------------------- */

/* Become the writer of a branch, unless this process already is. A provisional tree becomes the
 * writer's tree. The branch is released when its tree is closed with nothing written, or after its
 * idle time. Waits while there is no quorum. A request must not use anything that it looked up
 * before; the volume needs no pfs_trees_config. Errors: PFS_EBUSY `mode` is PFS_ACQUIRE_IF_FREE,
 * and the branch has another writer; PFS_EROFS; those of pfs_branches_tree(). */
int pfs_branch_acquire(struct pfs_volume *vol, uint32_t id,
                       enum pfs_acquire_mode mode) PFS_MUST_USE;
/* Sync and close the store and tree of branch `name`, and of `other` unless that is NULL, so that
 * the owner can hold the branches and reassign their names. Nobody uses them on this machine until
 * `call` returns; `call` returns once the local catalog is the new one. `goes`: branch `name` will
 * be deleted. Errors: PFS_ENOENT; PFS_EBUSY a branch is in use here; those of the sync and of
 * `call`. */
int pfs_branch_release(struct pfs_volume *vol, const char *name, const char *other, bool goes,
                       int (*call)(void *ctx), void *ctx) PFS_MUST_USE;
/* Report that another machine has taken a branch over. A background task then closes the branch,
 * and calls the hook `changed` if files are open in it. Never waits. */
void pfs_volume_lost(struct pfs_volume *vol);

/* --- views ------------------------------------------------------------------------------------ */

/* Get the number of the view of a point, which must not be a branch's head. Increments the kernel's
 * lookup count of the view's root; pfs_branches_forget() decrements it. *generation distinguishes
 * the uses of a number, for file handles. Errors: PFS_ENOMEM; PFS_ENOSPC all numbers are in use. */
int pfs_branches_view(struct pfs_volume *vol, const struct pfs_point *point,
                      struct pfs_view_name name, uint32_t *id_out,
                      uint32_t *generation) PFS_MUST_USE;
void pfs_branches_forget(struct pfs_volume *vol, uint32_t id, uint64_t count);
/* Give a view the number that it had in an earlier process. Call this for all numbers that were
 * ever used, in order, before any view is used. Errors: PFS_ENOMEM. */
int pfs_branches_restore_view(struct pfs_volume *vol,
                              const struct pfs_known_view *view) PFS_MUST_USE;
/* The open files and directories of a view; none if it has no number. */
struct pfs_tree_use pfs_branches_use(struct pfs_volume *vol, const struct pfs_point *point,
                                     struct pfs_view_name name);
/* The name of the view with this number. A branch, or an unused number, is PFS_VIEW_UNNAMED. */
struct pfs_view_name pfs_branches_view_name(struct pfs_volume *vol, uint32_t id);
/* The snapshot of `c` that the view was reached as, or NULL. */
const struct pfs_snapshot_ref *pfs_branches_snapshot(struct pfs_volume *vol,
                                                     const struct pfs_catalog *c, uint32_t id);
/* Whether the view has a cut of its own, so that its branch and LSN alone mean another state. */
bool pfs_branches_has_cut(struct pfs_volume *vol, uint32_t id);
/* Get the branch and the LSN that the number `id` stands for. *lsn is PFS_LSN_MAX if `id` is a
 * branch, not a view. Returns false if the number is unused. */
bool pfs_branches_state(struct pfs_volume *vol, uint32_t id, uint32_t *branch, pfs_lsn *lsn);

/* --- for other code --------------------------------------------------------------------------- */

/* Keep a tree open, even if it is unused. mounted_on: NULL, or the mount point whose root it is, so
 * that its branch can't be deleted; borrowed. */
void pfs_branches_hold(struct pfs_volume *vol, uint32_t id, const char *mounted_on);
/* Undo pfs_branches_hold(). */
void pfs_branches_let_go(struct pfs_volume *vol, uint32_t id);

/* Open a branch that was set back to an older state, to prepare its files before anybody accesses
 * them. That can take seconds, so the caller must hold nothing that other branches need. */
void pfs_branches_open_rewound(struct pfs_volume *vol, const char *name);

/* Call cb for each open tree. A lock is held, so cb must be quick. */
typedef void pfs_branches_cb(void *ctx, uint32_t id, uint32_t branch, pfs_lsn lsn,
                             struct pfs_tree *tree);
void pfs_branches_walk(struct pfs_volume *vol, pfs_branches_cb *cb, void *ctx);

/* Close all trees. No file may be open, and no request running or coming. */
void pfs_branches_close(struct pfs_volume *vol);

#endif
