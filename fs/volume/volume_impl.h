/* Internals of a volume. Private to fs/volume. A *view* is a read-only past state of a branch. Each
 * open branch or view has an *entry* in a table (branch_entry.h). A branch's *horizon* is the LSN
 * at which its readable history begins. A *draft* is the private copy of the catalog that a change
 * edits.
 *
 * Lock order: pruning.mu or change_mu, clock_mu, edit_mu or retain_mu, mu; then the stores' own.
 *
 * - change_mu serializes the changes that take branches away from their users, and is held while
 *   they wait for these users.
 * - edit_mu serializes changes of the catalog, and is held while it is written.
 * - mu guards the pointer to the catalog and the tables. It is never held during disk access.
 *
 * No store or tree is opened or closed while edit_mu, retain_mu or mu is held. Instead, an entry
 * that is being opened is marked BUSY, and threads that need it wait for `settled`.
 *
 * Invariants
 * - A store is in the table only once. It references its parent's store, which therefore stays
 *   open.
 * - The horizon can't pass an LSN that is pinned or named by the catalog: the store that wrote it
 *   is told to keep it before the catalog or a view refers to it, and until nothing does any
 *   more. */
#ifndef PFS_VOLUME_VOLUME_IMPL_H
#define PFS_VOLUME_VOLUME_IMPL_H

#include <pthread.h>
#include <stdatomic.h>

#include "base/workers.h"
#include "fs/store/layer/block_cache.h"
#include "fs/store/memtable.h"
#include "fs/volume/branch/branch_entry.h"
#include "fs/volume/catalog/catalog_file.h"
#include "fs/volume/space/reclaim.h"
#include "fs/volume/volume.h"
#include "fs/volume/volume_log.h"
#include "fs/volume/volume_roles.h"

/* A reference-counted catalog. */
struct pfs_shared_catalog {
    struct pfs_catalog catalog; /* must be first: users have a pointer to it */
    atomic_uint refs;
};

#define PFS_SPARE_CATALOGS 3

/* What is kept of earlier catalogs (volume_catalog.c). */
struct pfs_catalog_past {
    pthread_mutex_t mu; /* guards all of this; no other lock is taken while it is held */
    /* The entries that each generation after `since` has changed, oldest first. */
    struct pfs_catalog_keys keys;
    uint64_t since;
    /* Catalogs that nobody uses any more, oldest first. They become drafts. */
    struct pfs_catalog *spares[PFS_SPARE_CATALOGS];
    unsigned n_spares;
};

#define PFS_SIZES_BYTES (PFS_BRANCH_SLOTS * sizeof(struct pfs_measured_branch))

#define PFS_CHUNK_IDS 1024

struct pfs_tree_chunk {
    _Atomic(struct pfs_tree *) trees[PFS_CHUNK_IDS];
};

/* The state shared by all trees (branch_trees.c). */
struct pfs_trees {
    /* The trees that requests can find, by branch id or view number (branches.h). Read by requests
     * without a lock; written under mu. */
    _Atomic(struct pfs_tree_chunk *) chunks[(PFS_VIEW_ID_MAX + 1) / PFS_CHUNK_IDS];
    struct pfs_recent_pages *recent; /* shared by all trees */
    uint32_t next_view;              /* guarded by mu, like all fields below */
    /* The entries that were last passed to pfs_branches_restore_view(), the latest first. */
    struct pfs_known_view restored[2];
    uint32_t generation; /* incremented when all numbers of views have been used */
    unsigned n_open;
    bool news; /* files are open in a branch that another machine has taken over */

    struct pfs_task closer; /* closes unused trees (idle_trees.c) */
    /* monotonic: when `closer` finished its last round; used only by that task. */
    uint64_t round_ended_ns;
};

struct pfs_measured_branch {
    _Atomic uint32_t id;
    _Atomic uint64_t bytes;
    _Atomic pfs_lsn head;
};

struct pfs_volume {
    struct pfs_volume_config config;
    const struct pfs_role_ops *role;
    struct pfs_io *io;
    struct pfs_block_cache *cache;
    struct pfs_index_memory index; /* shared by all stores, unless one is configured */

    struct pfs_volume_log *log; /* for a replicated volume; used under edit_mu */
    void *volume_text;          /* the volume file, for `log` */
    size_t volume_text_len;

    pthread_mutex_t change_mu; /* held by the change that takes branches away (branch_change.h) */
    pfs_revoke_cb *revoke;     /* guarded by change_mu, like its context */
    void *revoke_ctx;

    pthread_mutex_t edit_mu;
    atomic_bool broken; /* written under edit_mu: writing the catalog has failed half way */
    /* Guarded by edit_mu: describes the whole catalog and later changes (catalog_file.h) that are
     * stored in the file and in `log`. */
    struct pfs_catalog_chain stored;
    struct pfs_catalog_past past;

    pthread_mutex_t retain_mu; /* held while telling a store what to keep */

    pthread_mutex_t mu;
    pthread_cond_t settled;           /* signaled when an entry is no longer busy */
    struct pfs_shared_catalog *shown; /* guarded by mu: the current catalog */
    struct pfs_pin *pins;             /* guarded by mu */
    struct pfs_volume_hooks hooks;    /* guarded by mu */
    _Atomic uint64_t generation;
    atomic_bool any_over_quota, any_capacity, has_wide_ids; /* cached from the current catalog */
    _Atomic uint32_t direct_branch;                         /* likewise */
    atomic_uint layer_style;                                /* likewise */
    /* The sizes of branches by slot (wal/branch_id.h), as the background task last measured them;
     * NULL if there is no background task. */
    struct pfs_measured_branch *sizes;

    struct pfs_branch_entry *by_id[PFS_ENTRY_BUCKETS];    /* guarded by mu */
    struct pfs_branch_entry *by_state[PFS_ENTRY_BUCKETS]; /* guarded by mu: views */
    struct pfs_trees trees;

    /* The wall clock and the boot clock when the volume was opened (volume_clock.c). */
    _Atomic uint64_t opened_wall_ns;
    uint64_t opened_boot_ns;
    uint64_t opened_generation;    /* of the catalog at that time */
    _Atomic uint64_t last_open_ns; /* when the volume was last known to be open before that */
    pthread_mutex_t clock_mu;      /* held while checking whether the clock was set */
    /* Guarded by clock_mu: by how much the clock is behind since it was set back; 0: it isn't. */
    uint64_t set_back_ns;
    uint64_t set_wall_ns; /* guarded by clock_mu: the wall-clock time just after it was set back */
    uint64_t seen_wall_ns, seen_boot_ns; /* guarded by clock_mu: at the last check */
    bool leapt;                          /* the clock has jumped; only for the background task */

    /* Limits on the age and size of data that isn't uploaded (pfs_mirror_limit_age()). */
    _Atomic uint64_t backlog_max_ns, backlog_max_bytes;
    _Atomic uint64_t waits_end_ns; /* monotonic, or 0: see pfs_mirror_end_waits() */

    atomic_bool fenced;  /* another process has become the volume's writer (pfs_mirror_fence()) */
    atomic_bool streams; /* all committed journal is streamed to this volume (volume_follow.h) */
    /* The monotonic time by which other machines will have renewed their pins on the states that
     * they read; 0: no other machine reads from this process. */
    _Atomic uint64_t asked_by_ns;

    char unsaved[512]; /* guarded by mu: what was lost when a store was closed; "": nothing */
    int unsaved_err;   /* guarded by mu: the error that caused this loss */

    struct {                /* volume_prune.c */
        pthread_mutex_t mu; /* held while one branch is pruned */
        atomic_bool stop;   /* a thread is waiting for pruning to release a reference */
    } pruning;

    struct { /* reclaim.c */
        struct pfs_task task;
        struct pfs_need needs[PFS_NEED_BRANCH_QUOTA]; /* guarded by mu, like the next two */
        enum pfs_urgency running;                     /* of the current attempt */
        bool is_stopped;
        atomic_bool stop;      /* written under mu: cancels the current attempt */
        uint64_t postponed_ns; /* only for the task: when routine work is due again; 0: it isn't */
        int errors[PFS_EFFORT_ALL]; /* likewise: of the last round with each effort */
    } reclaim;

    struct pfs_task watchers[PFS_WATCHERS]; /* tasks that are woken by changes (mirror.h) */
    struct pfs_task maintenance;            /* the background task (volume_maintenance.c) */
    /* Only for that task. Monotonic: when it last moved horizons, when they can next move, and when
     * it last looked for old branches. */
    uint64_t moved_ns, movable_ns, checked_ns;
    uint64_t lost_due_ns; /* monotonic: the earliest time of the next check for lost pages */
    /* A hash of the branch or snapshot in which any thread last found lost pages. */
    _Atomic uint64_t lost_state;
    int quota_err, schedule_err;
    bool has_quotas; /* there were quotas at the task's last check */
    bool is_freeing; /* writers were waiting at a quota at that check */
    bool is_filling; /* a quota was nearly full at that check */
};

/* A copy of a branch's entry in the catalog; zeros for a view or a deleted branch. Takes mu. */
struct pfs_branch_ref pfs_volume_copy_ref(struct pfs_volume *vol, uint32_t id);

/* --- the current catalog (volume_catalog.c); the caller holds edit_mu or is the only user ----- */

/* Get a catalog that equals the current one and may be altered. Errors: PFS_ENOMEM. */
int pfs_volume_draft(struct pfs_volume *vol, struct pfs_catalog *draft) PFS_MUST_USE;
/* Discard a draft. */
void pfs_volume_draft_drop(struct pfs_volume *vol, struct pfs_catalog *draft);
/* Make `catalog` the current catalog. Takes ownership of it, and releases it on an error. */
int pfs_volume_show(struct pfs_volume *vol, struct pfs_catalog *catalog) PFS_MUST_USE;
/* Free the current catalog, and what is kept of earlier ones. */
void pfs_volume_catalogs_release(struct pfs_volume *vol);

/* --- changing the catalog (volume.c) --- */

/* Begin a change of the catalog: *draft is a copy to work on. Then commit or abort it. Takes
 * edit_mu. Errors: PFS_EROFS; PFS_EIO an earlier change has failed half way; PFS_ENOMEM. */
int pfs_volume_edit(struct pfs_volume *vol, struct pfs_catalog *draft) PFS_MUST_USE;
/* Write the draft, and make it the current catalog; takes ownership of the draft. After an error
 * the old catalog stays current. */
int pfs_volume_commit(struct pfs_volume *vol, struct pfs_catalog *draft) PFS_MUST_USE;
/* Discard the draft. Returns err, whose message is preserved. */
int pfs_volume_abort(struct pfs_volume *vol, struct pfs_catalog *draft, int err);
/* End a change: commit the draft, or discard it if err is set, and call the hooks. Returns the
 * error. */
int pfs_volume_finish(struct pfs_volume *vol, struct pfs_catalog *draft, int err) PFS_MUST_USE;
/* Write a catalog to branch 0 (volume_log.h), if the volume is replicated, and then to the file.
 * *unknown_out is set if an error leaves it unknown whether the old or the new catalog is valid
 * (volume_replicated.c). */
int pfs_volume_write(struct pfs_volume *vol, const struct pfs_catalog *c,
                     bool *unknown_out) PFS_MUST_USE;
/* Open branch 0, and replace *catalog, read from the file, by the catalog in branch 0; or make the
 * volume a replicated one (volume_replicated.c). After an error *catalog still belongs to the
 * caller. */
int pfs_volume_open_log(struct pfs_volume *vol, struct pfs_catalog *catalog) PFS_MUST_USE;
/* Tell the safekeepers of a replicated volume which branches still exist. */
void pfs_volume_tell_live(struct pfs_volume *vol);
/* Tell the safekeepers that a branch was deleted. A mount of a served volume stops writing the
 * branch. */
void pfs_volume_tell_deleted(struct pfs_volume *vol, uint32_t id);

/* Call the hooks after a commit. The caller holds no locks. */
void pfs_volume_changed(struct pfs_volume *vol);
/* Call the hook `moved` for a branch whose name has passed to another branch, before any request
 * can use the old branch again. */
void pfs_volume_moved(struct pfs_volume *vol, uint32_t branch, const char *name);
struct pfs_volume_hooks pfs_volume_hooks(struct pfs_volume *vol);

/* --- what is kept (volume_retain.c, retention.c) --- */

/* Build a branch's retention rule, which says what garbage collection must keep
 * (fs/store/merge/retain.h). The rule has `horizon`, or the branch's current horizon if that is
 * later. Ownership: the caller releases *out. */
int pfs_rule_make(struct pfs_volume *vol, struct pfs_branch_entry *entry, pfs_lsn horizon,
                  struct pfs_retain *out) PFS_MUST_USE;
/* Build a rule as pfs_rule_make() does, and give it to the branch's store. The caller holds no
 * locks. */
int pfs_rule_apply(struct pfs_volume *vol, struct pfs_branch_entry *entry,
                   pfs_lsn horizon) PFS_MUST_USE;
/* A branch's store was just opened: set `began_here` in its entry if the journal is empty. Only a
 * writer knows where the journal ends. Takes mu. */
void pfs_rule_note_if_new(struct pfs_volume *vol, const struct pfs_branch_ref *ref,
                          struct pfs_store *store);
/* Whether the rule keeps the state at lsn. The caller holds mu. */
bool pfs_rule_keeps(const struct pfs_branch_entry *entry, pfs_lsn lsn);
/* Whether the deleted branch `id` must be retained up to its head, because a rewound branch still
 * has to read from that head which timelines Postgres has used. */
bool pfs_rule_keeps_head(const struct pfs_catalog *c, uint32_t id);
/* Advance the horizons of open branches. Returns the monotonic time before which none of them can
 * move again, unless the volume changes. */
uint64_t pfs_volume_move_horizons(struct pfs_volume *vol);

/* Start the clock for retention and expiry (volume_clock.c), with the volume's first catalog before
 * that is in use. A reader's gets the expiry times that a writer would give it. */
void pfs_volume_clock_start(struct pfs_volume *vol, struct pfs_catalog *catalog);
/* Record in a new draft that the volume is open now, and move its expiry times by any pause that
 * this adds or takes back. The caller holds edit_mu. */
void pfs_volume_clock_stamp(struct pfs_volume *vol, struct pfs_catalog *draft);
/* Change the catalog if its record of the clock is out of date. Takes edit_mu. Errors: those of the
 * change, but only if expiry times had to move. */
int pfs_volume_clock_record(struct pfs_volume *vol) PFS_MUST_USE;
/* The same. Also, if the clock was corrected since the last check, postpone the expiry of what was
 * created while it was behind. */
int pfs_volume_clock_follow(struct pfs_volume *vol) PFS_MUST_USE;
/* The time that is span_ns before pfs_volume_now(), not counting pauses; at least 0. Takes mu. */
uint64_t pfs_volume_time_before(struct pfs_volume *vol, uint64_t span_ns);
/* Log a message if the wall clock has jumped. */
void pfs_volume_clock_watch(struct pfs_volume *vol);

/* Archive branches that have been unused for this long (volume_archive.c). */
void pfs_volume_archive_idle(struct pfs_volume *vol, uint64_t for_ns);
/* Like pfs_volume_archive_idle(), but for branches that weren't used since the volume was opened.
 * Their files show how long they have been unused. */
void pfs_volume_archive_old(struct pfs_volume *vol, uint64_t for_ns);
/* pfs_branch_is_archived() for a caller that holds mu (archived_branch.c). */
bool pfs_entry_is_archived(const struct pfs_volume *vol, uint32_t id);
/* Describe a branch as it is now, which opens it; put a record, or zeros, into the catalog. */
int pfs_archive_record_make(struct pfs_volume *vol, const struct pfs_branch_ref *ref,
                            struct pfs_archive_record *r) PFS_MUST_USE;
int pfs_archive_record_store(struct pfs_volume *vol, uint32_t id,
                             const struct pfs_archive_record *r) PFS_MUST_USE;
/* A user has opened the branch, so it is no longer archived. The caller has a reference to it. */
void pfs_branch_note_use(struct pfs_volume *vol, uint32_t id);
/* Find the archived branches that an earlier process has left on the disk, so that
 * pfs_volume_end_visits() removes them. */
void pfs_volume_resume_visits(struct pfs_volume *vol);

/* Measure the branches, and mark those that are over a quota (quotas.c). */
int pfs_quota_watch(struct pfs_volume *vol) PFS_MUST_USE;
/* Lower the total and free sizes to what the quotas leave for branch `id` (0: no particular
 * branch), if that is less. */
struct pfs_space;
void pfs_quota_limit_space(struct pfs_volume *vol, uint32_t id, struct pfs_space *space);
/* Measure an open branch again, after space was freed in it. */
void pfs_quota_note_size(struct pfs_volume *vol, const struct pfs_branch_entry *entry);

/* The limits on a writer (write_limits.c). pfs_limits_class() returns a branch's quota class. The
 * other three implement a store's callbacks may_grow(), which fails with PFS_EDQUOT, and
 * headroom(), and a tree's callback capacity(). */
enum pfs_quota_class pfs_limits_class(const struct pfs_catalog *c,
                                      const struct pfs_branch_ref *ref);
int pfs_limits_may_grow(void *volume, uint32_t id) PFS_MUST_USE;
uint64_t pfs_limits_headroom(void *volume, uint32_t id);
uint64_t pfs_limits_capacity(void *volume, uint32_t id);

/* Create the snapshots that are due (schedule.c). */
int pfs_schedule_snapshots(struct pfs_volume *vol) PFS_MUST_USE;

/* Check for lost pages, and raise or clear that problem (lost_data.c). Returns the time of the next
 * call, if nothing changes. */
uint64_t pfs_volume_watch_lost(struct pfs_volume *vol);

/* The background task (volume_maintenance.c). */
int pfs_volume_maintenance_start(struct pfs_volume *vol) PFS_MUST_USE;
void pfs_volume_maintenance_stop(struct pfs_volume *vol);
/* Wake the background task and the watchers, because a store, the catalog or their set of users has
 * changed. Takes no lock of the volume. */
void pfs_volume_nudge(void *volume);

/* --- directories (branch_dirs.c) --- */

/* Create a new branch's directory, and remove leftovers of an earlier attempt. Durable on
 * return. */
int pfs_volume_make_dir(struct pfs_volume *vol, const struct pfs_store_config *config) PFS_MUST_USE;
/* Create a missing directory: from object storage, or empty if safekeepers have the branch, whose
 * journal will then be fetched. Errors: PFS_ENOENT the branch isn't anywhere. */
int pfs_volume_missing_dir(struct pfs_volume *vol, const struct pfs_branch_ref *ref,
                           const struct pfs_store_config *config) PFS_MUST_USE;
/* Remove the directory with its contents. */
int pfs_volume_remove_dir(struct pfs_volume *vol, uint32_t id) PFS_MUST_USE;
/* Remove the directories of branches that aren't in the catalog. */
int pfs_volume_clean_dirs(struct pfs_volume *vol) PFS_MUST_USE;

#endif
