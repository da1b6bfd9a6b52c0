/* An open volume: its catalog (the list of its branches and snapshots, catalog.h), and the stores
 * that hold the data of its branches. Each store is opened on demand, and only once. Everything
 * that involves branches, snapshots and points in time goes through this interface: from the mount,
 * or, if the volume isn't mounted, from the commands.
 *
 * Threads: any. volume_impl.h describes the locks. Reads and writes of an open store take none of
 * them, and none is held while a store is opened. */
#ifndef PFS_VOLUME_VOLUME_H
#define PFS_VOLUME_VOLUME_H

#include <stdbool.h>
#include <stdint.h>

#include "base/err.h"
#include "fs/store/store.h"
#include "fs/tree/sizes.h"
#include "fs/volume/branch/branches.h"
#include "fs/volume/catalog/catalog.h"
#include "fs/volume/history.h"
#include "fs/volume/remote_branches.h"
#include "fs/volume/volume_dir.h"

struct pfs_volume;

/* fs/node/node.h describes the roles, and volume_roles.h what they mean here. */
enum pfs_volume_role {
    PFS_AS_EMBEDDED,
    PFS_AS_OWNER,   /* needs `replication` */
    PFS_AS_STANDBY, /* needs `replication`; its layers stay local, and its catalog is a copy */
    PFS_AS_COMPUTE, /* needs `server`; its catalog is a copy (pfs_volume_take_catalog()) */
    PFS_AS_COMPUTE_READER,
    PFS_AS_READER,
};

struct pfs_volume_config {
    struct pfs_volume_dir *volume_dir; /* borrowed; must outlive the volume */
    enum pfs_volume_role role;
    /* Flush and merge in the background, and apply retention and expiry automatically. */
    bool background;
    struct pfs_workers *workers; /* borrowed: for all background work; NULL: the default pool */
    size_t memtable_bytes;       /* per branch; 0: default */
    size_t cache_bytes;          /* for decompressed blocks of all branches together; 0: default */
    /* borrowed: a shared cache to use a part of, instead of a private cache; or NULL. */
    struct pfs_block_cache *cache;
    /* borrowed: a shared limit on memtables; NULL: the volume has its own. */
    struct pfs_index_memory *index;
    uint64_t flush_journal_bytes; /* 0: default */
    uint32_t segment_bytes;       /* size of journal segments: 0 except in tests */
    /* Access to the volume's journals on the safekeepers. If it is set, the volume's own journal
     * ("branch 0", volume_log.h) and the journals of its branches are acquired when they are
     * opened, and replace local data. If it is NULL, a replicated volume can only be read.
     * Borrowed, like everything below. */
    struct pfs_replication *replication;
    const struct pfs_members *safekeepers; /* makes an unreplicated volume a replicated one */
    uint32_t incarnation; /* for the journals that are then created on the safekeepers */
    /* JSON that describes this process, to be recorded in branch 0; NULL: "{}". */
    const char *writer;
    /* Finds pages that are no longer visible, which merges may drop (store.h). */
    const struct pfs_liveness *liveness;
    /* Object storage, for branches and layers that aren't local. */
    struct pfs_remote_branches *remote_branches;
    const char *mounted_branch; /* the name of the branch that is a mount's root; or NULL */
    uint64_t archive_ns; /* branches unused for this long are removed from this disk; 0: never */
    /* For opening branches as file trees (branches.h); NULL: files aren't needed. */
    const struct pfs_trees_config *trees;
    /* Finds exact points in Postgres' WAL (history.h); NULL: only the journal's timestamps are
     * used. */
    pfs_target_finder *find_target;
    struct pfs_layers_server *server; /* the pageserver that has the layers of a compute */
    /* Record in the authoritative catalog that a rewound branch's Postgres clusters were prepared
     * (see `rewound` below), by pfs_branch_set() with PFS_BRANCH_SET_PREPARED. */
    int (*prepared)(void *ctx, const char *branch);
    /* For a compute: fetch the catalog from the owning pageserver, which first verifies that it
     * still owns the volume. Called without locks. NULL: the catalog here is always current. */
    int (*confirm_catalog)(void *ctx);
    /* Returns the LSN up to which a backup has the branch's layers (struct pfs_store_config). */
    pfs_lsn (*backed_up)(void *ctx, uint32_t branch);
    void *ctx; /* for these functions */
};

/* Open a volume. No store is opened yet, except branch 0 of a replicated volume, which waits for a
 * quorum. Errors: those of pfs_catalog_read() and pfs_volume_log_open(); PFS_EROFS the volume is
 * replicated, but `replication` isn't set; PFS_EEXIST the volume is to become replicated, but the
 * safekeepers already have its journal. */
int pfs_volume_open(const struct pfs_volume_config *config, struct pfs_volume **out) PFS_MUST_USE;
/* Stop all background work; the hooks (struct pfs_volume_hooks) aren't called afterwards. At
 * shutdown, call this before releasing references to stores. */
void pfs_volume_stop(struct pfs_volume *vol);
/* After pfs_volume_stop(), for a replicated volume: stop leading its own journal, so that another
 * process can be elected at once. The catalog can no longer be changed here. */
void pfs_volume_resign(struct pfs_volume *vol);
/* Stop, close every store with a sync, and free. All references must have been released. Returns
 * the first error, including those of stores closed earlier; always frees. */
int pfs_volume_close(struct pfs_volume *vol);

/* For tests: free without writing anything, as after a power failure. */
void pfs_volume_abandon(struct pfs_volume *vol);

/* The current catalog. It is immutable; release it with pfs_volume_catalog_put(). */
const struct pfs_catalog *pfs_volume_catalog(struct pfs_volume *vol);
void pfs_volume_catalog_put(struct pfs_volume *vol, const struct pfs_catalog *catalog);
/* The catalog's generation, which each change increments. Never blocks. */
uint64_t pfs_volume_generation(const struct pfs_volume *vol);
/* For iterating over a catalog that may be outdated: returns err, or 0 if err is PFS_ENOENT because
 * the branch was deleted. */
int pfs_volume_unless_deleted(struct pfs_volume *vol, uint32_t id, int err) PFS_MUST_USE;

/* Visit the entries that differ between two catalogs of this volume. The time is proportional to
 * the number of changes between them, unless `old` is very old. */
struct pfs_catalog_visitor;
void pfs_volume_compare(struct pfs_volume *vol, const struct pfs_catalog *old,
                        const struct pfs_catalog *new, const struct pfs_catalog_visitor *visitor);

/* Encode the update from generation `since` to the current catalog: a change (catalog_change.h), or
 * the whole catalog if the changes are no longer known or `since` is 0. *text is NULL if there is
 * no update; the caller frees it. *generation (may be NULL) receives the generation after the
 * update. Errors: PFS_ENOMEM. */
int pfs_volume_catalog_since(struct pfs_volume *vol, uint64_t since, char **text, size_t *len,
                             uint64_t *generation) PFS_MUST_USE;
/* Like pfs_volume_catalog_since(), but encodes the update from generation `since` to c, a later
 * catalog of this volume. */
int pfs_volume_change_text(struct pfs_volume *vol, uint64_t since, const struct pfs_catalog *c,
                           char **text, size_t *len) PFS_MUST_USE;
/* Update the catalog of a volume that another process manages. `text` is that process's current
 * catalog, or a change. If it is newer than the local catalog, it is applied, and the hooks are
 * called. Errors: PFS_ECORRUPT; PFS_ESTALE the change applies to a later generation than the local
 * catalog's. */
int pfs_volume_take_catalog(struct pfs_volume *vol, const void *text, size_t len) PFS_MUST_USE;

/* Record the volume's safekeepers in the catalog. `next`: the safekeepers to which the branches are
 * moving, or NULL. */
int pfs_volume_set_safekeepers(struct pfs_volume *vol, const struct pfs_members *members,
                               const struct pfs_members *next) PFS_MUST_USE;

/* Accessors for the objects that the volume was configured with. */
struct pfs_workers *pfs_volume_workers(struct pfs_volume *vol);
struct pfs_volume_dir *pfs_volume_get_dir(struct pfs_volume *vol);
/* The list of current problems (base/problems.h) that belongs to the volume's I/O object. */
struct pfs_problems *pfs_volume_problems(struct pfs_volume *vol);
/* The volume's interface to object storage; NULL: the volume is in a local directory. */
struct pfs_remote_branches *pfs_volume_remote_branches(struct pfs_volume *vol);

/* Get the store of a branch, with a reference; writable unless the volume is read-only, or a
 * compute hasn't acquired it. Waits while the branch is being deleted, replaced or archived
 * (branch_change.h). The first open of a new branch creates its directory. Its first record is
 * written when a tree is opened on it, and removes inherited postmaster.pid files
 * (fs/postgres/pidfiles.h). Errors: PFS_ENOENT no such id; those of pfs_store_open(). */
int pfs_volume_branch(struct pfs_volume *vol, uint32_t id, struct pfs_store **out) PFS_MUST_USE;
/* Get a read-only store of the branch's state at lsn, which stays readable until it is released.
 * Errors: PFS_ENOENT; PFS_ERANGE it isn't written yet, or no longer kept: the message has the valid
 * range. */
int pfs_volume_at(struct pfs_volume *vol, uint32_t id, pfs_lsn lsn,
                  struct pfs_store **out) PFS_MUST_USE;
/* Like pfs_volume_at(), but for the branch's head, on behalf of a process elsewhere that will
 * continue writing from there. A branch that was never opened is initialized. *end is the LSN at
 * which its journal continues; *prev is the checksum of the record that ends there. `all`: include
 * everything committed before the call, whoever wrote it; otherwise only what this machine has
 * already. */
int pfs_volume_head(struct pfs_volume *vol, uint32_t id, bool all, struct pfs_store **out,
                    pfs_lsn *end, uint64_t *prev) PFS_MUST_USE;
/* Wait until this volume has the branch up to lsn, which its writer elsewhere has committed.
 * Errors: PFS_EAGAIN the journal can't be fetched now. */
int pfs_volume_reach(struct pfs_volume *vol, uint32_t id, pfs_lsn lsn) PFS_MUST_USE;
void pfs_volume_put(struct pfs_volume *vol, struct pfs_store *store);

/* The store of a branch if it is open, with a reference; else NULL. */
struct pfs_store *pfs_volume_peek(struct pfs_volume *vol, uint32_t id);

/* --- points --------------------------------------------------------------------------------- */

/* A point in history: the state of a branch at an LSN. */
struct pfs_point {
    uint32_t branch;
    pfs_lsn lsn;  /* PFS_LSN_MAX: the current head */
    bool exact;   /* false: the requested point wasn't the end of a record, and was rounded down */
    bool forever; /* it always means the same state: an LSN, a snapshot, a time in the past */
    /* The exact point wasn't found in a cluster's WAL, so the state may include later commits. */
    bool approximate;
    /* For pfs_branch_reset(): give the name to `branch` itself, not to a new fork of it. */
    bool adopt;
    struct pfs_cut cut;  /* a position inside the write that ends at lsn (fs/tree/cut.h) */
    uint64_t cut_pg_lsn; /* the Postgres LSN at which the cut ends the WAL; 0: not known */
};

/* Parse a point as users write it: BRANCH, SNAPSHOT, BRANCH@LSN, BRANCH@TIME, BRANCH@-5min (30s,
 * 5min, 2h, 3d, 1w), BRANCH@pg:LSN, BRANCH@xid:N, BRANCH@before-xid:N, BRANCH@restore-point:NAME.
 * The last four may begin with /DIR: to name a cluster. BRANCH may be omitted for the default
 * branch. TIME is ISO 8601, in UTC if it has no zone; a blank may replace the T. LSN is 0/16B3748
 * or 0-16B3748. A search of the WAL may be long: it can be canceled, and
 * pauses the caller's request (base/epoch.h). Errors: PFS_ECANCELED;
 * PFS_ENOENT no such branch or snapshot (the message lists the existing ones); PFS_EINVAL malformed
 * (the message lists the valid forms); PFS_ERANGE (with the readable range of LSNs and times). */
int pfs_point_resolve(struct pfs_volume *vol, const char *text, struct pfs_point *out) PFS_MUST_USE;
struct pfs_point pfs_point_of_snapshot(const struct pfs_snapshot_ref *snapshot);
/* Set the cut in the configuration of a tree for this point: the point's own cut, or else the cut
 * at which its branch or an ancestor was forked. */
void pfs_volume_set_cut(struct pfs_volume *vol, const struct pfs_point *point,
                        struct pfs_tree_config *config);

/* --- changes: each replaces the catalog once, and is durable on return ------------------------ */

/* Callbacks for the code that presents branches to the kernel. No locks are held during the
 * calls. */
struct pfs_volume_hooks {
    /* A branch is about to be deleted, or to give its name to another. This is its tree, which has
     * no users any more. The change may still fail. */
    void (*leaving)(void *ctx, uint32_t branch, struct pfs_tree *tree);
    /* `name` has passed from `branch` to another branch. Requests for the old branch are still
     * blocked during this call. */
    void (*moved)(void *ctx, uint32_t branch, const char *name);
    /* The catalog has changed, or the contents of open files have changed: another machine has
     * taken their branch over, or wrote to the branch before this machine acquired it. */
    void (*changed)(void *ctx);
    void *ctx;
};
void pfs_volume_set_hooks(struct pfs_volume *vol, const struct pfs_volume_hooks *hooks);

struct pfs_branch_options {
    uint64_t expires_ns; /* wall clock; 0: never */
    bool protect;
    const char *owner; /* or NULL */
    enum pfs_purpose purpose;
};

/* Errors of all functions below: PFS_EEXIST, PFS_ENOENT; PFS_EINVAL the name is invalid; PFS_EBUSY
 * the branch or snapshot has children or snapshots, is protected, held or in use (the message names
 * them); PFS_ERANGE, PFS_EROFS, PFS_ENOSPC, PFS_EIO. */

/* Create a branch that begins with the state at `from`. This costs one replacement of the catalog,
 * and a sync of the parent's journal unless that point is durable already. */
int pfs_branch_create(struct pfs_volume *vol, const char *name, const struct pfs_point *from,
                      const struct pfs_branch_options *options) PFS_MUST_USE;
int pfs_branch_rename(struct pfs_volume *vol, const char *name, const char *to) PFS_MUST_USE;
int pfs_branch_delete(struct pfs_volume *vol, const char *name) PFS_MUST_USE;
/* Like pfs_branch_delete(), but a branch with files is refused. That error, PFS_ENOTEMPTY with its
 * message, comes from pfs_branch_fail_not_empty(). */
int pfs_branch_delete_empty(struct pfs_volume *vol, const char *name) PFS_MUST_USE;
int pfs_branch_fail_not_empty(const char *name) PFS_MUST_USE;
/* Whether children or snapshots keep a branch from being deleted. */
bool pfs_branch_is_needed(const struct pfs_catalog *c, const struct pfs_branch_ref *ref);
/* Reset `name` to the state at `to`: a new branch forked there gets the name. The old branch is
 * renamed to `retired_name`, or deleted if that is NULL.
 * `timeline`: the latest timeline that Postgres has used in the old branch, or 0 if the state at
 * `to` has no cluster; see `rewound` below.
 * `user`: NULL for the volume's owner. Otherwise the limits on branches apply, and `user` names the
 * holder of a grant (grants.h), or is "" for the role compute. */
int pfs_branch_reset(struct pfs_volume *vol, const char *name, const struct pfs_point *to,
                     const char *retired_name, uint32_t timeline, const char *user) PFS_MUST_USE;
/* Run the checks of pfs_branch_reset(), except the check that nobody uses the branch. If to->lsn is
 * PFS_LSN_MAX, it is replaced by the head's actual LSN. */
int pfs_branch_check_reset(struct pfs_volume *vol, const char *name, struct pfs_point *to,
                           const char *retired_name) PFS_MUST_USE;
/* What the caller of a promotion has found out beforehand. */
struct pfs_promote_plan {
    uint32_t child;     /* the child's expected id */
    const char *parent; /* the parent's expected name; NULL: neither this nor `child` is checked */
    /* As for pfs_branch_reset(); if it isn't 0, nobody may use the child meanwhile. */
    uint32_t timeline;
};
/* Give the child its parent's name, and rename the parent to retired_name. plan may be NULL.
 * PFS_ECHANGED: the plan is out of date. */
int pfs_branch_promote(struct pfs_volume *vol, const char *child, const char *retired_name,
                       const struct pfs_promote_plan *plan) PFS_MUST_USE;
/* Have the branch's clusters begin a timeline after `timeline`, as if the branch were promoted over
 * the branch `after`, which may be NULL. Nobody may use the branch meanwhile. */
int pfs_branch_rewind(struct pfs_volume *vol, const char *name, const char *after,
                      uint32_t timeline) PFS_MUST_USE;
/* Complete a fail-over (pg/replica/failover.h): the branch `successor` gets the name and
 * settings of `old`, while both may have writers elsewhere. `old` is renamed to retired_name, and
 * expires with its history. If this was done already, it succeeds. Returns 1 if `successor` is gone
 * for good.
 * Errors: PFS_ESTALE `old` was deleted, or replaced by another; PFS_EBUSY it is in use here. */
int pfs_branch_succeed(struct pfs_volume *vol, uint32_t old, uint32_t successor,
                       const char *retired_name) PFS_MUST_USE;

/* If a branch's name now stands for an older state than before, the branch is marked as `rewound`
 * until its tree is first opened (branches.h). Then its Postgres clusters are prepared for that,
 * durably (fs/postgres/timeline.h). */
/* Mark all branches, or all but production, as rewound, because their last writes are lost. */
int pfs_branches_rewound(struct pfs_volume *vol, bool spares_production) PFS_MUST_USE;

/* Remove a branch from this disk, and mark it as archived until its files are next used. It is in
 * object storage, and is fetched on demand (volume_archive.c). Errors also: PFS_ENOTSUP the volume
 * is in a local directory. */
int pfs_branch_archive(struct pfs_volume *vol, const char *name) PFS_MUST_USE;
/* Fetch what is needed to open the branch now. It is no longer archived. */
int pfs_branch_unarchive(struct pfs_volume *vol, const char *name) PFS_MUST_USE;
/* Whether a branch is archived. Takes only mu, and does no I/O. */
bool pfs_branch_is_archived(struct pfs_volume *vol, uint32_t id);
/* What the catalog knows of an archived branch; NULL if it isn't archived, or ref is NULL. */
const struct pfs_archive_record *pfs_branch_archive_record(const struct pfs_volume *vol,
                                                           const struct pfs_branch_ref *ref);
/* Get the attributes of an archived branch's root directory, which has no xattrs. False: the branch
 * isn't archived, or has to be opened for that. */
bool pfs_branch_archived_root(struct pfs_volume *vol, uint32_t id, struct pfs_attr *out);
/* Opening the store of an archived branch is a *visit*: the branch stays archived, and leaves the
 * disk a few seconds after its last use. This ends a visit at once: it uploads what has changed,
 * updates the record, and removes the branch here. Does nothing for other branches. The caller
 * holds no locks. Errors: PFS_EBUSY it is in use, and will leave later; those of uploading. */
int pfs_branch_end_visit(struct pfs_volume *vol, uint32_t id) PFS_MUST_USE;
/* End the visits that are over, as far as that needs no upload. If the volume `is_closing`, no
 * pause is awaited, and the catalog isn't changed. Returns the time of the next call. */
uint64_t pfs_volume_end_visits(struct pfs_volume *vol, bool is_closing);

/* Measure a branch at its head. This opens it, even if it is archived. */
int pfs_branch_sizes(struct pfs_volume *vol, const struct pfs_branch_ref *ref,
                     struct pfs_sizes *out) PFS_MUST_USE;

enum pfs_branch_set {
    PFS_BRANCH_SET_PROTECT = 1,
    PFS_BRANCH_SET_EXPIRES = 2,
    PFS_BRANCH_SET_RETENTION = 4,
    PFS_BRANCH_SET_PREPARED = 8, /* clear the branch's flag `rewound`; see above */
    PFS_BRANCH_SET_QUOTA = 16,
    PFS_BRANCH_SET_CAPACITY = 32,
    PFS_BRANCH_SET_PURPOSE = 64,
    PFS_BRANCH_SET_WARM = 128,
    PFS_BRANCH_SET_PORT = 256,
    PFS_BRANCH_SET_ROLE = 512,
};
/* The bytes that a branch's live files may take; 0: there is no limit, or no such branch. */
uint64_t pfs_branch_capacity(struct pfs_volume *vol, uint32_t id);
/* How much of this disk's free space a branch must leave for production branches
 * (fs/store/space/reserve.h). */
uint64_t pfs_branch_headroom(struct pfs_volume *vol, uint32_t id);
/* Grant and revoke rights of a user or @group (grants.h). */
int pfs_volume_grant(struct pfs_volume *vol, const char *who, unsigned give,
                     unsigned take) PFS_MUST_USE;
/* Change the settings selected by `what` to those in *in. */
int pfs_branch_set(struct pfs_volume *vol, const char *name, unsigned what,
                   const struct pfs_branch_ref *in) PFS_MUST_USE;
/* Set the volume's retention, which makes it strict (volume_settings.h). */
int pfs_volume_set_retention(struct pfs_volume *vol, uint64_t retention_ns,
                             uint64_t retention_bytes) PFS_MUST_USE;
/* Change a setting of the volume by its name (volume_settings.h). Errors also: PFS_EINVAL. */
int pfs_volume_set(struct pfs_volume *vol, const char *name, uint64_t value) PFS_MUST_USE;

/* A snapshot is a name for a point. A *hold* is a tag on a snapshot that prevents its deletion. */
int pfs_snapshot_create(struct pfs_volume *vol, const char *name, const struct pfs_point *of,
                        uint64_t expires_ns) PFS_MUST_USE;
int pfs_snapshot_rename(struct pfs_volume *vol, const char *name, const char *to) PFS_MUST_USE;
int pfs_snapshot_delete(struct pfs_volume *vol, const char *name) PFS_MUST_USE;
int pfs_snapshot_hold(struct pfs_volume *vol, const char *name, const char *tag) PFS_MUST_USE;
int pfs_snapshot_unhold(struct pfs_volume *vol, const char *name, const char *tag) PFS_MUST_USE;

/* Estimate for each of c's snapshots what deleting only that one would let garbage collection free.
 * bytes_out has one element for each. It is PFS_SIZE_UNKNOWN if the branch is archived, or can't be
 * read within ten seconds. Unless `only` is NULL, it is the one snapshot that is measured. Errors:
 * PFS_ENOMEM, PFS_ECANCELED. */
#define PFS_SIZE_UNKNOWN UINT64_MAX
int pfs_snapshot_sizes(struct pfs_volume *vol, const struct pfs_catalog *c,
                       const struct pfs_snapshot_ref *only, uint64_t *bytes_out) PFS_MUST_USE;

/* Delete expired branches and snapshots, unless they are needed; with `background`, a volume does
 * this automatically. A dry run only reports them. cb may be NULL. */
typedef void pfs_expired_cb(void *ctx, const char *name);
void pfs_volume_expire(struct pfs_volume *vol, bool dry_run, pfs_expired_cb *cb, void *ctx);

/* For a volume that will be closed for a long time: delete what has expired, and create the
 * scheduled snapshots. Sets *due_ns to the wall-clock time at which this maintenance is next due;
 * UINT64_MAX: never. Errors: those of creating a snapshot. */
int pfs_volume_do_timed_maintenance(struct pfs_volume *vol, uint64_t *due_ns) PFS_MUST_USE;

/* The time used for all expiry. It is never later than the wall clock, and is earlier if the clock
 * has jumped ahead (volume_clock.c). */
uint64_t pfs_volume_now(const struct pfs_volume *vol);
/* How long from now the volume must be open again, so that the time until then counts in full for
 * retention and expiry. Less than a day. */
uint64_t pfs_volume_clock_due_in(struct pfs_volume *vol);
/* The end of the last time that didn't count, because the volume was closed; 0: there is none. */
uint64_t pfs_volume_resumed_ns(struct pfs_volume *vol);

/* --- retention ------------------------------------------------------------------------------ */

/* Declare that other machines read states of this volume, and renew their pins at least every
 * `within_ns`. The branches' horizons (the LSNs at which their readable history begins) then don't
 * move until that time has passed, and never pass a pinned state. So a pinned state can still be
 * read after a restart, and on a machine that takes over. The initial wait doesn't apply to a
 * branch whose journal this process has started.
 *
 * Such pins outlast their readers, so they don't keep a branch from being deleted: `revoke` is
 * called before the deletion, and releases them. Call this again with a NULL `revoke` before ctx is
 * freed. */
typedef void pfs_revoke_cb(void *ctx, uint32_t branch);
void pfs_volume_serves(struct pfs_volume *vol, uint64_t within_ns, pfs_revoke_cb *revoke,
                       void *ctx);
/* Whether the initial wait of pfs_volume_serves() is still running. */
bool pfs_volume_awaits_readers(const struct pfs_volume *vol);

#define PFS_GC_WHY_MAX 1024

struct pfs_gc_branch {
    uint32_t branch;
    char name[PFS_REF_NAME_MAX + 1];
    pfs_lsn horizon_before, horizon_after; /* history is readable from here on */
    uint64_t layer_bytes;                  /* before the collection */
    uint64_t reclaimed_bytes;              /* of layers; an estimate in a dry run */
    /* Number of states below the horizon that are still needed. */
    unsigned n_pins;
    /* Reasons for keeping history: "window of 7 days", "snapshot x", ... */
    char why[PFS_GC_WHY_MAX];
};
typedef void pfs_gc_cb(void *ctx, const struct pfs_gc_branch *of);

/* The beginning of the history that can be read through a branch, possibly in an ancestor. Opens
 * the branch. */
int pfs_volume_horizon(struct pfs_volume *vol, uint32_t id, pfs_lsn *out) PFS_MUST_USE;

/* Move the horizons according to the retention, delete what has expired, and collect garbage:
 * rewrite layers until only what is needed remains. A dry run changes nothing, and reports what
 * would be done. After an error in one branch, the others are still collected. Errors:
 * PFS_ECORRUPT a damaged block has versions that are still needed, so its layer stays as it is. */
int pfs_volume_gc(struct pfs_volume *vol, bool dry_run, pfs_gc_cb *cb, void *ctx) PFS_MUST_USE;
/* Like pfs_volume_gc(), but give up the pages in such blocks. That needs the user's consent. */
int pfs_volume_gc_with_loss(struct pfs_volume *vol, pfs_gc_cb *cb, void *ctx) PFS_MUST_USE;
/* Like a dry run of pfs_volume_gc(), but for routine use: it avoids fetching cold data from object
 * storage. A large branch there reports nothing to reclaim if its saved sample shows less than 10 %
 * garbage.
 * Errors: PFS_EROFS. */
int pfs_volume_gc_survey(struct pfs_volume *vol, pfs_gc_cb *cb, void *ctx) PFS_MUST_USE;

#endif
