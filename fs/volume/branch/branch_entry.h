/* The table of open branches and views (read-only past states): each has one entry, which owns its
 * store and its file tree. branches.h defines the numbers of views, and shown, hidden and
 * provisional trees. A branch is *served* if this process reads it through a pageserver. Private to
 * fs/volume.
 *
 * A change that takes a branch away from its users (delete, reset, promote, archive) shuts it
 * first. New users then wait until the change is over. Requests that were already under way still
 * get the branch, and the change waits for them to finish (base/epoch.h). To avoid deadlocks there
 * is one rule: code that opens something for which others are waiting must not wait for a change
 * (pfs_entry_get() doesn't). */
#ifndef PFS_FS_VOLUME_BRANCH_BRANCH_ENTRY_H
#define PFS_FS_VOLUME_BRANCH_BRANCH_ENTRY_H

#include "fs/store/merge/retain.h"
#include "fs/store/merge/store_reclaim.h"
#include "fs/tree/tree.h"
#include "fs/volume/branch/branches.h"
#include "fs/volume/mirror.h"
#include "fs/volume/space/reclaim.h"

#define PFS_ENTRY_BUCKETS 1024

enum pfs_entry_state { PFS_ENTRY_CLOSED, PFS_ENTRY_BUSY, PFS_ENTRY_OPEN };

/* The entry of a branch or view: its number, and its store and tree if they are open. All fields
 * are guarded by the volume's mu. A branch's entry exists until the branch is deleted; a view's
 * entry exists as long as anyone knows the view's number. */
struct pfs_branch_entry {
    struct pfs_branch_entry *next_by_id, *next_by_state;
    /* A view's number may be reused; the generation distinguishes its uses. */
    uint32_t id, generation;
    uint32_t branch;    /* a view's branch; for a branch, equal to `id` */
    pfs_lsn lsn;        /* a view's LSN; for a branch, PFS_LSN_MAX */
    struct pfs_cut cut; /* only for a view, like `name` */
    struct pfs_view_name name;
    unsigned waiting; /* number of threads waiting for this entry; it must not be freed meanwhile */

    /* The store of a branch. */
    enum pfs_entry_state state;
    struct pfs_store *_Atomic store; /* while open */
    struct pfs_store
        *reader; /* the store from before the first write (pfs_entry_catch_up()); or NULL */
    struct pfs_branch_entry *parent; /* while open: the entry of the parent store; NULL: none */
    unsigned refs;     /* all references: tree, users, pins, short references, open children */
    unsigned children; /* open children, as last counted (volume_maintenance.c) */
    unsigned users;    /* references to the store itself */
    /* Short references (mirror.h), which never make another operation fail with EBUSY. */
    unsigned borrows;
    bool alone;       /* pfs_entry_run_exclusive() is running */
    bool has_dir;     /* its store was opened, and the branch wasn't removed from this disk since */
    bool catching_up; /* pfs_entry_catch_up() is running */
    /* A hash of the branch's name and purpose when it was first opened
     * (pfs_mirror_first_label()). */
    _Atomic uint64_t first_label;
    /* What the store contained when it was last closed; zeros: never closed. */
    struct pfs_mirrored closed;
    /* While open: the retention rule given to the store (volume_retain.c). */
    struct pfs_retain rule;
    /* This process opened the branch as its writer and found the journal empty. So no earlier
     * process can have pinned a state of the branch for a reader, except its initial state. */
    bool began_here;
    /* Pruning and the reclaiming task hold short references for a long time, but can be told to
     * release them (volume_prune.c, reclaim_round.c). */
    bool is_held_for_pruning, is_held_for_reclaim;
    /* Only the reclaim task uses this: the garbage by effort, without and with pruning. */
    struct pfs_garbage garbage[PFS_EFFORT_ALL][2];
    /* For each effort: the volume's state when the deleted branch was last pruned. */
    _Atomic uint64_t pruned_state[PFS_EFFORT_ALL + 1];
    struct pfs_need quota_need;
    /* Only for the background task: the branch's writers wait at a quota (quotas.c). */
    struct {
        bool is_on;
        uint64_t ticket; /* of the attempt to free space; 0: that has ended */
        pfs_lsn head;    /* when the attempt was asked for */
    } freeing;
    uint64_t idle_ns; /* monotonic: when its last user left */
    /* The following fields apply to a served branch; see pfs_entry_only_reads(). */
    pfs_lsn read_from;  /* the head after the tree was opened and its clusters were prepared */
    uint64_t opened_ns; /* monotonic: when the tree was opened */
    /* Since this process became the writer, it has written the branch through a tree that is now
     * closed. */
    bool wrote;
    bool lets_go;       /* close the store as soon as it is unused */
    bool lost_reported; /* the kernel was told that another machine has taken it over */

    /* The tree, if files were requested. */
    enum pfs_entry_state tree_state;
    struct pfs_tree *tree; /* while open, like all fields below */
    struct pfs_pin *pin;   /* for a view or a provisional tree */
    bool shown;            /* requests find it in the volume's table */
    /* If not shown: the request epoch (base/epoch.h) in which the tree was hidden. */
    uint64_t hidden_epoch;
    uint64_t hidden_ns; /* monotonic: when it was hidden */
    /* Not 0: a provisional tree is about to be *confirmed*, which makes it the writer's tree.
     * Requests of later epochs than this wait. */
    uint64_t draining_epoch;
    bool held;              /* the tree must stay open */
    const char *mounted_on; /* NULL, or where it is mounted as the root, so it can't be deleted */
    uint64_t lookups;       /* for a view: the kernel's lookup count of its root */
    bool of_snapshot;       /* the view showed a snapshot when its tree was opened */

    /* The name by which users reached the branch (branch_names.h); "": not known. */
    char reached_as[PFS_REF_NAME_MAX + 1];
    uint64_t roots_known;                /* the kernel's lookup count of the branch's root */
    char new_name[PFS_REF_NAME_MAX + 1]; /* another name by which it was looked up; or "" */
    uint32_t newcomer;                   /* the last thread that looked up new_name */

    /* A change of a branch (branch_change.h). */
    bool shut;           /* new users wait */
    uint64_t shut_epoch; /* requests of this epoch or earlier don't wait */
    bool deleting;       /* the branch is being deleted, and can't be referenced any more */
    bool in_doubt;       /* its state is unknown until the volume is opened again */
};

/* A pin keeps one state of a branch readable. It also holds the read-only store (view) of that
 * state, if one was opened. */
struct pfs_pin {
    struct pfs_pin *next;
    struct pfs_branch_entry *entry; /* referenced: the branch that wrote this state */
    pfs_lsn lsn;
    struct pfs_store *view; /* NULL: a pin without a view */
    /* Pins a former root of the mount, so the pageserver isn't asked to keep the state
     * (served_pins.c). */
    bool old_root;
};

static inline bool pfs_entry_is_view(const struct pfs_branch_entry *entry)
{
    return pfs_id_is_view(entry->id);
}

/* --- the table (branch_table.c). The caller holds mu ------------------------------------------ */

/* Find the entry of a branch. NULL: the branch has no entry yet. */
struct pfs_branch_entry *pfs_entry_find(const struct pfs_volume *vol, uint32_t id);
/* Find the entry of the view of a point by this name. NULL: the view has no number. */
struct pfs_branch_entry *pfs_entry_find_view(struct pfs_volume *vol, const struct pfs_point *point,
                                             struct pfs_view_name name);
/* Add an entry to the table. NULL: out of memory. */
struct pfs_branch_entry *pfs_entry_add(struct pfs_volume *vol, uint32_t id, uint32_t branch,
                                       pfs_lsn lsn);
/* Find the entry of a branch, or add it. */
struct pfs_branch_entry *pfs_entry_find_or_add(struct pfs_volume *vol, uint32_t id);
/* Remove an entry. Its store and tree must be closed, and it must have no references or waiters. */
void pfs_entry_remove(struct pfs_volume *vol, struct pfs_branch_entry *entry);
/* Iterate in any order: returns the entry after this one, or the first one for NULL. NULL: there
 * are no more. */
struct pfs_branch_entry *pfs_entry_next(const struct pfs_volume *vol,
                                        const struct pfs_branch_entry *entry);
/* Wait while a branch is being deleted. With `outside`, for a user outside fs/volume, also wait
 * while the branch is shut, unless the caller's request began before it was shut. Releases mu
 * meanwhile. Errors: PFS_EIO the entry has `in_doubt` set. */
int pfs_entry_admit(struct pfs_volume *vol, uint32_t id, bool outside) PFS_MUST_USE;
/* The entry, if its store is open and nobody has to wait for it; else NULL. */
struct pfs_branch_entry *pfs_entry_find_open(const struct pfs_volume *vol, uint32_t id);
/* Report that the branch's state is in doubt: sets the error message and returns PFS_EIO. */
int pfs_entry_in_doubt(const struct pfs_branch_entry *entry);

/* --- stores (branch_stores.c) ----------------------------------------------------------------- */

/* Open the store of an entry that this thread has marked as busy (volume_open.c). */
int pfs_entry_open(struct pfs_volume *vol, const struct pfs_catalog *c,
                   struct pfs_branch_entry *entry) PFS_MUST_USE;

/* Set the state of an entry, and wake those who wait for it. */
void pfs_entry_settle(struct pfs_volume *vol, struct pfs_branch_entry *entry,
                      enum pfs_entry_state state);

/* Get the entry of a branch with its store open, and take a reference; end with pfs_entry_put(). */
int pfs_entry_get(struct pfs_volume *vol, uint32_t id, struct pfs_branch_entry **out) PFS_MUST_USE;
/* Like pfs_entry_get(), but for users outside fs/volume: waits while the branch is shut. */
int pfs_entry_acquire(struct pfs_volume *vol, uint32_t id,
                      struct pfs_branch_entry **out) PFS_MUST_USE;
/* Bring an open entry up to date, for callers that need the branch's head, or more than is known
 * here: become the branch's writer, or, if the volume only follows, fetch what others have
 * committed. Others may use the store meanwhile. Errors: those of pfs_store_lead() and
 * pfs_store_follow(). */
enum pfs_catch_up {
    PFS_TO_READ, /* becomes the writer only if the branch can't have another one */
    /* On a compute, same as PFS_TO_READ: it writes only branches that it has acquired. */
    PFS_TO_WRITE
};
int pfs_entry_catch_up(struct pfs_volume *vol, struct pfs_branch_entry *entry,
                       enum pfs_catch_up what) PFS_MUST_USE;
/* Catch up until the store has everything below lsn. Errors: PFS_EAGAIN it can't get that far. */
int pfs_entry_reach(struct pfs_volume *vol, struct pfs_branch_entry *entry,
                    pfs_lsn lsn) PFS_MUST_USE;
/* Become the branch's writer, unless this process already is (volume_roles.c). May replace
 * entry->store. */
int pfs_entry_lead(struct pfs_volume *vol, struct pfs_branch_entry *entry,
                   enum pfs_acquire_mode mode) PFS_MUST_USE;
/* Take a reference if the entry is open and not shut; else returns NULL. */
struct pfs_branch_entry *pfs_entry_peek(struct pfs_volume *vol, uint32_t id);
void pfs_entry_put(struct pfs_volume *vol, struct pfs_branch_entry *entry);
/* Take a short reference, which never makes another operation fail with EBUSY (mirror.h). *out is
 * NULL if the store is closed and contains no more than `have` says. */
int pfs_entry_borrow(struct pfs_volume *vol, uint32_t id, const struct pfs_mirrored *have,
                     struct pfs_branch_entry **out) PFS_MUST_USE;
void pfs_entry_borrow_end(struct pfs_volume *vol, struct pfs_branch_entry *entry);
/* The entry to which a store belongs; NULL: it is a view's. The caller holds mu. */
struct pfs_branch_entry *pfs_entry_of(const struct pfs_volume *vol, const struct pfs_store *store);

/* Close stores without references, children before their parents, with or without a sync. Returns
 * the first error. */
int pfs_entries_close_idle(struct pfs_volume *vol, bool sync);
/* Close the stores that only read, and have had no reference for this long. */
void pfs_entries_close_readers(struct pfs_volume *vol, uint64_t idle_ns);
/* Close the unused stores that have `lets_go` set. */
void pfs_entries_close_released(struct pfs_volume *vol);
/* Mark a shut branch for deletion: no new references are given out. Doesn't wait. Marked children
 * don't count as users. Errors: PFS_EBUSY it is in use. The caller holds edit_mu. */
int pfs_entry_mark_deleted(struct pfs_volume *vol, uint32_t id) PFS_MUST_USE;
/* Close the store if it is open, then run `call`, while nobody else can open the store. Errors:
 * PFS_EBUSY it has references; those of call. */
int pfs_entry_run_exclusive(struct pfs_volume *vol, uint32_t id,
                            int (*call)(struct pfs_volume *vol, uint32_t id, void *ctx),
                            void *ctx) PFS_MUST_USE;
/* A marked branch was deleted: close its store without a sync, and forget it. */
void pfs_entry_free_deleted(struct pfs_volume *vol, uint32_t id);

/* --- pins (branch_pins.c) --------------------------------------------------------------------- */

/* Keep the state of a branch at lsn (PFS_LSN_MAX: its head) readable. Opens the store that wrote
 * it, and waits while the branch is shut. Errors: PFS_ENOENT; PFS_ERANGE (the message has the valid
 * range). */
int pfs_pin_acquire(struct pfs_volume *vol, uint32_t branch, pfs_lsn lsn,
                    struct pfs_pin **out) PFS_MUST_USE;
/* A deleted branch drops its data above an LSN, its ceiling (retain.h). A pin above the ceiling is
 * possible, but can read only the journal's timestamps. Check that this pin preserves a complete
 * state. Errors: PFS_ENOENT. */
int pfs_pin_check_whole(struct pfs_volume *vol, const struct pfs_pin *pin) PFS_MUST_USE;
void pfs_pin_drop(struct pfs_volume *vol, struct pfs_pin *pin);
/* Pin a state with a view, which is a read-only store. Doesn't wait for a shut branch. */
int pfs_view_open(struct pfs_volume *vol, uint32_t branch, pfs_lsn lsn,
                  struct pfs_pin **out) PFS_MUST_USE;
void pfs_view_close(struct pfs_volume *vol, struct pfs_pin *pin);
/* Close the view with this store. */
void pfs_view_put_back(struct pfs_volume *vol, struct pfs_store *view);

/* --- trees (branch_trees.c). The caller holds mu ---------------------------------------------- */

/* if more trees are open, the least recently used are closed at once */
#define PFS_OPEN_USUAL      128
#define PFS_OPEN_TREES_HIGH 256 /* from this number on, opening a tree closes another one first */

/* pfs_trees_init() is called when the volume is opened, and pfs_trees_release() after everything in
 * the volume was closed. The caller holds no locks. */
int pfs_trees_init(struct pfs_volume *vol) PFS_MUST_USE;
void pfs_trees_release(struct pfs_volume *vol);

/* Whether the branch is served, and was acquired but not written. The caller holds mu. */
bool pfs_entry_only_reads(const struct pfs_volume *vol, const struct pfs_branch_entry *entry);
/* Whether the branch is served, and another machine has taken it over from this one. Its open store
 * and tree then show an outdated state: they get no new users, and are closed as soon as they are
 * unused. The caller holds mu. */
bool pfs_entry_is_lost(const struct pfs_volume *vol, const struct pfs_branch_entry *entry);

/* Let requests find an open tree, unless its branch is shut. Errors: PFS_ENOMEM; PFS_ESTALE another
 * machine has taken the branch over, and the tree is hidden. */
int pfs_entry_show_tree(struct pfs_volume *vol, struct pfs_branch_entry *entry) PFS_MUST_USE;
/* Hide an open, shown tree from requests. */
void pfs_entry_hide_tree(struct pfs_volume *vol, struct pfs_branch_entry *entry);
/* Whether nobody can use an open tree any more. The caller holds mu. */
bool pfs_entry_tree_is_free(const struct pfs_branch_entry *entry);
/* Close an open, hidden tree to which no request can still have a pointer. Releases mu
 * meanwhile. */
void pfs_entry_close_tree(struct pfs_volume *vol, struct pfs_branch_entry *entry);
/* Like pfs_entry_close_tree(), for a tree whose idle time has passed. A served branch is also
 * released, unless a server may be running on it. */
void pfs_entry_close_idle_tree(struct pfs_volume *vol, struct pfs_branch_entry *entry);
/* Wait while the tree is being opened, confirmed or closed. Releases mu meanwhile. */
void pfs_entry_settle_tree(struct pfs_volume *vol, struct pfs_branch_entry *entry);
/* Like pfs_entry_settle_tree(), but also waits while the branch is shut. Errors: those of
 * pfs_entry_admit(). */
int pfs_entry_await_tree(struct pfs_volume *vol, struct pfs_branch_entry *entry) PFS_MUST_USE;

/* If a branch whose tree was just opened shows an older state than before, have the tree's observer
 * (fs/tree/observer.h) prepare Postgres' files for that before anybody sees them
 * (branch_rewound.c). If this fails, the branch is opened nevertheless, and the next open tries
 * again. Returns whether files may have changed. The caller holds no locks. */
bool pfs_rewound_prepare(struct pfs_volume *vol, uint32_t id, struct pfs_tree *tree);
/* For the newly opened provisional tree of a rewound branch: make the files appear prepared,
 * without writing anything. */
void pfs_rewound_show(struct pfs_volume *vol, uint32_t id, struct pfs_tree *tree);

/* The task that closes unused trees (idle_trees.c). pfs_idle_trees_close_one() closes one at
 * once, or returns false if that isn't possible now. The caller holds mu, which is released
 * meanwhile. */
int pfs_idle_trees_start(struct pfs_volume *vol) PFS_MUST_USE;
void pfs_idle_trees_stop(struct pfs_volume *vol);
bool pfs_idle_trees_close_one(struct pfs_volume *vol);
/* Whether a snapshot has the state that a view shows. The caller holds mu. */
bool pfs_view_is_snapshot(const struct pfs_volume *vol, const struct pfs_branch_entry *view);
/* Close the views of deleted snapshots that no program is in, since they keep their states. With
 * `all`, also close the other views that stay unused for a second. The caller holds no lock. */
void pfs_idle_views_close(struct pfs_volume *vol, bool all);

#endif
