/* Internals of the publisher (publish.h). Private to fs/publish. A *round* uploads new journal, the
 * catalog and a new root object (root.h). It uploads the journal in *slices* of a few seconds, as
 * objects called *pieces*. A root *shows* the data that its objects cover. A *draft* is a root that
 * isn't stored yet. A *clone* is one run of a backup.
 *
 *     publish.c          branches, creation and destruction
 *     publish_stats.c    statistics, and the age of what isn't uploaded
 *     publish_thread.c   the background tasks: for layers, for rounds and for sweeps
 *     publish_all.c      publishing until everything is uploaded: once, a branch, a sync
 *     publish_stop.c     the end
 *     publish_layers.c   layers and manifests
 *     publish_slice.c    whose journal is uploaded first, and how much between two roots
 *     publish_journal.c  which pieces of journal a round uploads, and which it combines
 *     publish_piece.c    reading and storing one piece
 *     publish_tail.c     the pieces that no root lists yet
 *     publish_commit.c   an fsync that waits for the store
 *     publish_refs.c     the catalog
 *     publish_production.c  a catalog with only production's changes, while copies lag
 *     publish_draft.c    what the next root says
 *     publish_root.c     rounds, and the root
 *     publish_confirm.c  which root the store has, and whether it counts
 *     publish_resend.c   uploading again what the store has lost
 *     publish_copy.c     a copy of the root, in case it is lost
 *     publish_heat.c     which layers are read most: to keep locally, and to prefetch elsewhere
 *     publish_garbage.c  the table of objects, and the removal of unreferenced ones
 *     publish_sweep.c    listing the store, to find what others have left
 *
 * Two tasks may work at the same time: one uploads a branch's layers, holding the branch's
 * layers_mu; the other runs rounds (journal, catalog, root), holding round_mu. mu guards what they
 * share. Commits take neither of the first two. Lock order: round_mu, first_mu, layers_mu (by id),
 * then either mu or a tail's mu; these two are never held during a request. */
#ifndef PFS_PUBLISH_PUBLISH_IMPL_H
#define PFS_PUBLISH_PUBLISH_IMPL_H

#include <pthread.h>
#include <sys/queue.h>

#include "fs/layout/garbage_list.h"
#include "fs/publish/publish.h"
#include "fs/volume/catalog/catalog_file.h"

/* A layer in the store. */
struct pub_layer {
    uint64_t number, checksum, size_bytes;
    uint64_t heat; /* how much it was read lately */
    /* In pub_branch.sent: every manifest with this `serial` or a later one lists the layer. */
    uint64_t since;
};

struct pub_layers {
    struct pub_layer *at; /* heap */
    unsigned n;
};

/* A manifest in the store, whose layers are all there. */
struct pub_manifest {
    char tag[PFS_TAG_MAX]; /* "": there is none yet */
    pfs_lsn flushed;
    uint64_t serial; /* counts the manifests that this publisher has uploaded for the branch */
    /* The manifest's pfs_manifest_version(). 0: an earlier publisher uploaded it, and its layers
     * aren't known yet. */
    uint64_t version;
    struct pub_layers layers;
    /* For an earlier clone's manifest that may be reused if unchanged: its checksum; otherwise
     * 0. */
    uint64_t text_sum;
};

/* A piece with its journal. */
struct pub_piece {
    struct pfs_segment_id whose;
    struct pfs_piece_ref ref;
    uint64_t time_ns; /* of its last record; 0: not known */
    struct pfs_buf raw;
};

/* A branch's tail (publish_tail.c). */
struct pub_tail {
    uint64_t offered;      /* guarded by round_mu: the id that the last draft would open; or 0 */
    atomic_bool is_wanted; /* a commit has had to wait for a root */

    pthread_mutex_t mu; /* guards the rest */
    pthread_cond_t changed;
    enum { PUB_TAIL_NONE, PUB_TAIL_OPEN, PUB_TAIL_SENDING, PUB_TAIL_BROKEN } state;
    uint64_t id;    /* 0 in the state NONE; changed only while also holding round_mu */
    bool is_ending; /* a round waits for the running request, so commits begin no other */
    pfs_lsn end;    /* of the stored pieces; 0 in the state NONE */
    /* The end of the next piece, if an attempt to store it may have taken effect; else 0. */
    pfs_lsn unsure_end;
    uint64_t time_ns;             /* of the last stored record */
    struct pfs_piece_ref *pieces; /* heap: those that no round has taken yet */
    unsigned n_pieces;
    uint64_t n_stored, n_listed; /* pieces so far, and how many of them the root has passed */

    /* For commits (publish_commit.c): */
    unsigned n_waiting;
    uint64_t waits_since_ns; /* monotonic: since then, none of them has succeeded; or 0 */
    uint64_t retry_ns;       /* monotonic */
    bool is_reported;        /* that wait is in the list of problems */
    char error[256];         /* of their last attempt; "": none */
};

struct pub_branch {
    struct pub_branch *next, *next_in_bucket;
    uint32_t id;
    pthread_mutex_t layers_mu; /* held while its layers are uploaded */
    /* The last uploaded manifest. Guarded by mu; changed only while also holding layers_mu. */
    struct pub_manifest sent;
    struct pub_layers others; /* guarded by layers_mu: in the store, but not in `sent` */
    bool listed;              /* guarded by layers_mu: `others` was determined */
    bool ours;                /* guarded by layers_mu: this publisher has uploaded or compared it */

    /* Guarded by round_mu: */
    char tag[PFS_TAG_MAX];        /* of the manifest for the next root; "": there is none yet */
    pfs_lsn flushed;              /* of that manifest */
    uint64_t serial;              /* likewise */
    bool busy;                    /* was checked in this round */
    struct pfs_piece_ref *pieces; /* heap; ascending; there may be gaps, which layers will fill */
    unsigned n_pieces;
    pfs_lsn journal;     /* end of the uploaded journal */
    uint64_t generation; /* of the writer that uploaded it last */
    bool checked;        /* the pieces are known to belong to this branch's journal */
    pfs_lsn reach;       /* a root that covers the branch only up to an earlier LSN is incomplete */
    pfs_lsn needed;      /* this round uploads at least this far; PFS_LSN_MAX: to the head */
    /* The publisher's counter `turns` when a piece of this branch was last uploaded. */
    uint64_t turn;
    /* A hash of the branch's name and purpose in the published catalog (pfs_mirror_label()); 0: not
     * known. */
    _Atomic uint64_t label;
    pfs_lsn dated;     /* the newest uploaded data ends here, */
    uint64_t dated_ns; /* and was written then */

    struct pub_tail tail;

    /* guarded by mu: why it can't be uploaded (pfs_pub_tolerate_damage()), or "" */
    char damage[256];
    atomic_bool unseen;   /* the damage prevents the branch from being opened */
    _Atomic pfs_lsn end;  /* how far the current root shows the branch */
    _Atomic uint64_t lag; /* bytes of journal that weren't uploaded at the last check */
};

enum pub_object_state { PUB_LIVE, PUB_DROPPED, PUB_GARBAGE };

/* An object in the store (publish_garbage.c). Guarded by mu. */
struct pub_object {
    const char *name;
    uint64_t size_bytes; /* 0: not known before the next sweep */
    enum pub_object_state state;
    LIST_ENTRY(pub_object) link; /* in the queue, unless it is live */
    uint64_t drop_number; /* if it is dropped: the publisher's counter `drops` at that time */
    /* For garbage; changed only while also holding round_mu: */
    uint64_t since_ns; /* monotonic; wraps around if it was before the machine started */
    uint64_t sequence; /* no root from this one on refers to it */
};

#define PUB_BUCKETS 256

/* Values of the parameter `whole`, which is otherwise the id of the branch whose writes a round
 * must publish completely. */
#define PUB_ALL  0
#define PUB_NONE UINT32_MAX

enum pub_work { PUB_JOURNAL, PUB_LAYERS, PUB_WORKS };

/* When the less urgent parts of a round were last done; monotonic. */
struct pub_maintenance {
    uint64_t heat_ns, hot_ns, owner_ns;
};

struct pfs_publisher {
    struct pfs_publisher_config config;
    uint64_t writer_id; /* this process's id as a writer */

    pthread_mutex_t round_mu;
    struct pfs_root root; /* the current root; guarded by round_mu, like the following fields */
    char etag[PFS_OBJ_ETAG_MAX];
    bool unsure; /* an attempt to replace the root may have taken effect */
    /* The store has gone back in time (publish_resend.c). `etag` is that of the root in the store,
     * but only the objects of `intact` are known to exist. */
    atomic_bool resends;
    struct pfs_root intact;
    bool has_held_intact; /* the store's older state, if it has one, is saved as a generation */
    /* The next root must say that its writer was unmounted, and is uploading the rest. */
    bool leaving;
    /* The root refers to an older catalog, because not all data that the new catalog needs is
     * uploaded yet. */
    bool behind;
    /* For a clone: the store's catalog was compared with this volume's, and matches. */
    bool compared;
    /* It is known that no earlier backup generation (generations.h) needs any object. */
    bool needs_nothing_older;
    bool keeps;          /* retain pieces even if layers cover them (the setting `keep_journal`) */
    atomic_bool settled; /* branches that this process hasn't opened are fully uploaded */
    /* The last whole catalog that this process has uploaded: its tag, or "", and its generation.
     * Each later catalog is uploaded as a change against this base, until these changes together
     * reach the size limit in `chain`. */
    char base[PFS_TAG_MAX];
    uint64_t base_generation;
    struct pfs_catalog_chain chain;
    /* Tag of the root's copy, and a hash of its contents; "": none was uploaded yet. */
    char copy[PFS_TAG_MAX];
    uint64_t copied;
    uint64_t first_sequence; /* of the root with which this process began */
    /* Wall clock: when the previous writer stored its last root; 0: not known. */
    uint64_t inherited_ns;

    _Atomic uint64_t bytes_per_s; /* upload speed for journal, measured on the last long pieces */
    _Atomic uint64_t root_ns;     /* how long it took to store the last root */
    _Atomic uint64_t stored_ns;   /* monotonic: when the store last accepted a piece or a root */

    /* Guarded by round_mu, too (publish_slice.c): */
    uint64_t turns;
    bool has_more; /* the last slice ended before all durable journal was uploaded */

    pthread_mutex_t first_mu; /* held while a new branch gets its first manifest */

    pthread_mutex_t mu;
    struct pub_branch *branches; /* the list is guarded by mu; entries stay until the end */
    struct pub_branch *by_id[PUB_BUCKETS]; /* guarded by mu */
    /* Guarded by mu: the objects in the store as a tree for tsearch(), those that aren't live, and
     * how many were dropped so far. */
    void *objects;
    LIST_HEAD(pub_queue, pub_object) queue;
    uint64_t drops;
    /* A root of this process may have named objects that are neither needed nor in the queue. */
    atomic_bool has_missed_drops;
    atomic_bool is_swept; /* a sweep has judged all objects */
    /* Guarded by mu, like `errors`, which has each task's problem. */
    struct pfs_publisher_stats stats;
    char errors[PUB_WORKS][256];
    uint64_t until_ns; /* guarded by mu: deadline of requests that nothing depends on; 0: none */
    /* A stop or a sync is running the rounds, so requests get the store's full timeout. */
    atomic_bool is_awaited;
    /* The argument of pfs_publisher_stop(): another process may claim the root. */
    atomic_bool hands_over;
    atomic_bool is_overdue; /* the problem of an overdue upload was raised and logged */

    struct pfs_task *tasks[PUB_WORKS]; /* while `runs` is set */
    struct pfs_task sweeper;
    int last_errors[PUB_WORKS]; /* each element is used only by its task */
    /* Only for the task that runs rounds: after a failure, it pauses this long, until retry_ns. */
    uint64_t pause_ns, retry_ns;
    /* A commit waits for a root, so the pause ends at urgent_retry_ns already. */
    atomic_bool is_root_wanted;
    uint64_t urgent_retry_ns;
    struct pub_maintenance done;
    atomic_bool runs;
    atomic_bool canceled; /* cancels running uploads of layers */
};

/* --- publish.c --- */

/* The timeout and the cancellation flag for a request to the store. */
struct pfs_obj_call pfs_pub_call(struct pfs_publisher *p);
/* Find or create the entry of a branch. NULL: out of memory. */
struct pub_branch *pfs_pub_branch(struct pfs_publisher *p, uint32_t id);
/* The newest entry; the others follow by `next`. */
struct pub_branch *pfs_pub_branches(struct pfs_publisher *p);
/* The ids of branches that may have changed: those that this process has opened, and, until
 * p->settled is set, all local branches. The caller frees *ids. */
int pfs_pub_busy(struct pfs_publisher *p, uint32_t **ids, unsigned *n) PFS_MUST_USE;

/* Handle the error of work on a branch. If the branch is damaged locally, other branches must still
 * be uploaded: the problem is logged, the branch keeps its last published state, and the result is
 * 0. For clones, which must be complete, the error is returned. */
int pfs_pub_tolerate_damage(struct pfs_publisher *p, struct pub_branch *b, int err) PFS_MUST_USE;
/* Get a branch's store like pfs_mirror_borrow(), but handle errors with pfs_pub_tolerate_damage().
 * *out is NULL after such an error, and if the branch was deleted. */
int pfs_pub_borrow(struct pfs_publisher *p, struct pub_branch *b, const struct pfs_mirrored *have,
                   struct pfs_store **out) PFS_MUST_USE;
bool pfs_pub_is_damaged(struct pfs_publisher *p, const struct pub_branch *b);
/* Clear a branch's recorded damage, because it was uploaded after all, or deleted. */
void pfs_pub_forget_damage(struct pfs_publisher *p, struct pub_branch *b);

/* --- publish_stats.c --- */

/* Report the bytes left to upload to the command for which this thread works. */
void pfs_pub_show_progress(uint64_t began_ns, uint64_t left_bytes);

/* --- publish_thread.c --- */

/* Sweep, unless that was done already, and remove the garbage that is due. Best effort. */
void pfs_pub_collect_due(struct pfs_publisher *p);
/* Cancel what the background tasks are doing, and stop them. */
void pfs_pub_stop_tasks(struct pfs_publisher *p);

/* --- publish_all.c --- */

/* Run rounds until everything written to `branch` (0: to all branches) is uploaded. With `leave`,
 * the last root names no writer. */
int pfs_pub_send_rest(struct pfs_publisher *p, uint32_t branch, bool leave) PFS_MUST_USE;

/* --- publish_layers.c --- */

/* Upload the current layers of these branches (ascending ids), each with a manifest. Deleted
 * branches are skipped. */
int pfs_pub_send_layers(struct pfs_publisher *p, const uint32_t *ids, unsigned n) PFS_MUST_USE;
/* Like pfs_pub_send_layers(), but for one branch, and with errors handled by
 * pfs_pub_tolerate_damage(). */
int pfs_pub_send_one(struct pfs_publisher *p, uint32_t id) PFS_MUST_USE;
/* Make sure that a branch has a manifest, without waiting for its layers unless this is a clone. */
int pfs_pub_send_first(struct pfs_publisher *p, struct pub_branch *b) PFS_MUST_USE;
/* Read which layers an earlier publisher's manifest refers to. The caller holds layers_mu. */
int pfs_pub_learn(struct pfs_publisher *p, struct pub_branch *b) PFS_MUST_USE;
const struct pub_layer *pfs_pub_find_layer(const struct pub_layers *layers, uint64_t number,
                                           uint64_t checksum);

/* --- publish_slice.c; the caller holds round_mu --- */

/* A branch that waits for its turn to be uploaded in a slice. */
struct pub_turn {
    struct pub_branch *b;
    bool is_production;
};

/* For qsort() of struct pub_turn: the order in which a slice uploads branches. */
int pfs_pub_compare_turns(const void *a, const void *b);
/* Set how far a round that publishes this catalog must upload each branch. */
int pfs_pub_plan_needs(struct pfs_publisher *p, const struct pfs_catalog *c,
                       uint32_t whole) PFS_MUST_USE;
/* Upload journal for one time slice. *enough: each branch is uploaded as far as
 * pfs_pub_plan_needs() has set. */
int pfs_pub_send_slice(struct pfs_publisher *p, const struct pfs_catalog *c,
                       bool *enough) PFS_MUST_USE;
/* Record each branch's `label`, after a root has published this catalog. */
void pfs_pub_note_names(struct pfs_publisher *p, const struct pfs_catalog *c);
/* The longest piece that fits into a slice. */
uint64_t pfs_pub_piece_bytes(const struct pfs_publisher *p);
/* Initialize the estimate of the upload speed; update it with a piece of `bytes` that took `ns`. */
void pfs_pub_init_speed(struct pfs_publisher *p);
void pfs_pub_note_speed(struct pfs_publisher *p, uint64_t bytes, uint64_t ns);

/* --- publish_journal.c --- */

/* Upload the durable journal of a branch, except what the next root's manifest covers. After
 * `until_ns` (monotonic), no piece but the first is begun; if `until_ns` is 0, none is. Resets
 * b->needed to 0 once the upload has reached that LSN. All functions in this section need
 * round_mu. */
int pfs_pub_send_journal(struct pfs_publisher *p, struct pub_branch *b,
                         uint64_t until_ns) PFS_MUST_USE;
/* Build the branch's entry for a root, with the manifest `tag`, whose layers end at `flushed`.
 * Ownership: *out has its own copy of the pieces. */
int pfs_pub_state(struct pfs_publisher *p, struct pub_branch *b, const char *tag, pfs_lsn flushed,
                  struct pfs_root_branch *out) PFS_MUST_USE;
/* A root now refers to a manifest that covers everything up to `flushed`: earlier pieces are no
 * longer needed. */
void pfs_pub_drop_pieces(struct pfs_publisher *p, struct pub_branch *b, pfs_lsn flushed);

/* --- publish_piece.c; any thread --- */

/* The LSN that a piece which begins at `from` must not pass. */
pfs_lsn pfs_pub_piece_limit(const struct pfs_store *store, pfs_lsn from);
/* Read the journal of piece->ref into piece->raw, and set piece->whose. */
int pfs_pub_read_piece(struct pfs_store *store, struct pub_piece *piece) PFS_MUST_USE;
/* Store a piece, and set its checksum. Errors: PFS_ECORRUPT it belongs to a tail, and another
 * object has its name; those of the store. */
int pfs_pub_put_piece(struct pfs_publisher *p, struct pub_piece *piece) PFS_MUST_USE;

/* --- publish_tail.c --- */

/* Initialize a zeroed tail, and free what it holds. */
void pfs_pub_tail_init(struct pub_tail *t);
void pfs_pub_tail_release(struct pub_tail *t);
/* Whether a piece may be appended now. The caller holds t->mu. */
bool pfs_pub_tail_has_room(const struct pub_tail *t);
/* Append one piece of durable journal, or else break the tail. The caller holds the tail's mu,
 * which is released meanwhile. Errors: those of the store. */
int pfs_pub_tail_append(struct pfs_publisher *p, struct pub_branch *b) PFS_MUST_USE;

/* The rest need round_mu. */

/* Move the tail's new pieces to b->pieces. End the tail if the next root can't continue it. */
int pfs_pub_tail_take(struct pfs_publisher *p, struct pub_branch *b) PFS_MUST_USE;
/* Like pfs_pub_tail_take(), but first append a piece if there is no new one. */
int pfs_pub_tail_advance(struct pfs_publisher *p, struct pub_branch *b) PFS_MUST_USE;
/* Like pfs_pub_tail_take(), but end the tail in any case. */
int pfs_pub_tail_end(struct pfs_publisher *p, struct pub_branch *b) PFS_MUST_USE;
/* Set the tail of the branch's entry in a draft: the open one, or an offer if a commit wants one.
 * Errors: PFS_EBUSY the draft is useless. */
int pfs_pub_tail_draft(struct pfs_publisher *p, struct pub_branch *b,
                       struct pfs_root_branch *entry) PFS_MUST_USE;
/* A root with this entry has become current. */
void pfs_pub_tail_adopt(struct pfs_publisher *p, struct pub_branch *b,
                        const struct pfs_root_branch *entry);

/* --- publish_commit.c --- */

/* Record each branch's `label` as the first root has it, so that commits needn't wait for the whole
 * catalog. If that fails, they do. The caller holds round_mu. */
void pfs_pub_learn_names(struct pfs_publisher *p);

/* --- publish_refs.c --- */

/* Make the next root refer to this catalog, and upload it if necessary. The caller holds
 * round_mu. */
int pfs_pub_send_refs(struct pfs_publisher *p, const struct pfs_catalog *c,
                      struct pfs_root *next) PFS_MUST_USE;
/* Drop the objects of an old root's catalog that the current root doesn't need. */
void pfs_pub_drop_refs(struct pfs_publisher *p, const struct pfs_root *old);

/* --- publish_production.c; the caller holds round_mu --- */

/* Turn *published into a *partial* catalog, by applying only those changes of `current` that
 * concern production branches. `is_production` has one flag for each branch of `current`.
 * Errors: PFS_ENOMEM; PFS_ECORRUPT the result isn't a consistent catalog. */
int pfs_pub_compose_partial(const struct pfs_catalog *current, const bool *is_production,
                            struct pfs_catalog *published) PFS_MUST_USE;
/* Get the partial catalog for c. It has no branches if none is needed or possible. The caller
 * releases *out. Errors: those of the store. */
int pfs_pub_partial_catalog(struct pfs_publisher *p, const struct pfs_catalog *c,
                            struct pfs_catalog *out) PFS_MUST_USE;
/* Whether production's part of the catalog has changed since c, and could be published ahead of the
 * other changes. */
bool pfs_pub_production_has_changed(struct pfs_publisher *p, const struct pfs_catalog *c);

/* --- publish_draft.c; the caller holds round_mu, and releases *next even after an error --- */

/* Draft the next root, and upload its catalog. *old_names is set if the draft keeps the previous
 * catalog. */
int pfs_pub_draft_root(struct pfs_publisher *p, const struct pfs_catalog *c, struct pfs_root *next,
                       bool *old_names) PFS_MUST_USE;
/* Draft a root that adds the uploaded journal, but keeps the previous catalog even if c is
 * newer. */
int pfs_pub_draft_interim(struct pfs_publisher *p, const struct pfs_catalog *c,
                          struct pfs_root *next) PFS_MUST_USE;
/* Draft a root with a partial catalog, and upload that catalog. *is_ready is false, and the draft
 * useless, if some data that the catalog needs isn't uploaded yet. */
int pfs_pub_draft_partial(struct pfs_publisher *p, const struct pfs_catalog *partial,
                          struct pfs_root *next, bool *is_ready) PFS_MUST_USE;
/* Whether a draft differs from the current root. */
bool pfs_pub_has_news(const struct pfs_publisher *p, const struct pfs_root *next);

/* --- publish_root.c --- */

/* Whether a root shows everything written to a branch. Journal that was dropped before it was
 * uploaded is in layers, which must be uploaded first. The caller holds round_mu. */
bool pfs_pub_is_whole(const struct pfs_root *root, const struct pub_branch *b);
/* Publish journal, catalog and root. `whole`: see PUB_ALL. With `leave`, the root names no writer
 * if it shows everything written. The caller holds round_mu. Errors: PFS_EFENCED; PFS_EBUSY another
 * round may succeed. */
int pfs_pub_round(struct pfs_publisher *p, uint32_t whole, bool leave) PFS_MUST_USE;

/* --- publish_confirm.c; the caller holds round_mu --- */

/* Call this after the store has accepted the root *next. Makes *next the current root, if the store
 * still has its objects. Takes ownership of *next. Errors: PFS_EBUSY some objects are missing, and
 * will be uploaded again. */
int pfs_pub_confirm_root(struct pfs_publisher *p, struct pfs_root *next,
                         const char *etag) PFS_MUST_USE;
/* Read the store's root to find out what has happened: another writer may have replaced the root,
 * or our own replacement succeeded but its response was lost, or the store was rolled back. Errors:
 * PFS_EFENCED; those of pfs_pub_confirm_root(). */
int pfs_pub_read_root(struct pfs_publisher *p) PFS_MUST_USE;
/* Record that this root of another writer has replaced ours. Returns PFS_EFENCED. */
int pfs_pub_fenced(struct pfs_publisher *p, const struct pfs_root *now) PFS_MUST_USE;

/* --- publish_resend.c; the caller holds round_mu --- */

/* Start, or finish, uploading again what was stored after the root `intact`. pfs_pub_begin_resend()
 * takes ownership of *intact. */
void pfs_pub_begin_resend(struct pfs_publisher *p, struct pfs_root *intact);
void pfs_pub_end_resend(struct pfs_publisher *p);
/* Find out which objects are missing, and upload layers and manifests again. The next round does
 * that for journal and catalog. Errors: PFS_ECORRUPT this machine lacks the data, too. */
int pfs_pub_resend_layers(struct pfs_publisher *p) PFS_MUST_USE;
/* Whether a draft has the new catalog, and shows each branch as far as it was published before. */
bool pfs_pub_shows_all_again(const struct pfs_publisher *p, const struct pfs_root *next);

/* --- publish_copy.c --- */

/* Store a spare copy of the next root, if more than its journal has changed. The caller holds
 * round_mu. */
int pfs_pub_copy_root(struct pfs_publisher *p, const struct pfs_root *next) PFS_MUST_USE;

/* --- publish_heat.c --- */

/* Whether `shown`, a root's entry for the branch (may be NULL), is known to refer to layer l of
 * b->sent. Only then may the local copy of the layer be removed. The caller holds round_mu and
 * mu. */
bool pfs_pub_root_has_layer(const struct pfs_root_branch *shown, const struct pub_branch *b,
                            const struct pub_layer *l);
/* Record which layers were read, and evict local layers that exceed config.local_bytes. The caller
 * holds round_mu. */
void pfs_pub_take_heat(struct pfs_publisher *p);
/* Whether the disk is so full that pfs_pub_take_heat() should run after each round. */
bool pfs_pub_lacks_space(struct pfs_publisher *p);
/* Store the list of hot layers. */
int pfs_pub_put_heat(struct pfs_publisher *p) PFS_MUST_USE;

/* --- publish_garbage.c --- */

/* Check that the root is still the one that we know. The caller holds round_mu. Errors:
 * PFS_ECHANGED. */
int pfs_pub_check_writer(struct pfs_publisher *p) PFS_MUST_USE;
/* Check that p->root is the store's root as far as we know, and has all its objects. Sends no
 * request. The caller holds round_mu. Errors: PFS_EBUSY. */
int pfs_pub_check_certain(const struct pfs_publisher *p) PFS_MUST_USE;
/* Upload an object unless it exists, and record it. Errors: those of pfs_obj_put(). */
int pfs_pub_put(struct pfs_publisher *p, const char *name, const void *data,
                size_t len) PFS_MUST_USE;
/* Record that a sweep has found an object: as garbage, or as needed if `since` is NULL. An object
 * that is in the queue already keeps its state. Returns whether it has become garbage. The caller
 * holds round_mu. */
bool pfs_pub_note_listed(struct pfs_publisher *p, const char *name, uint64_t size_bytes,
                         const struct pfs_garbage_entry *since);
/* Record that no future root will refer to this object, or to any known one with this prefix. */
void pfs_pub_drop(struct pfs_publisher *p, const char *name);
void pfs_pub_drop_all(struct pfs_publisher *p, const char *prefix);
/* Count the drops before drafting a root. Once the store has that root or an equal one,
 * pfs_pub_confirm_drops() makes garbage of their objects. The caller holds round_mu. */
uint64_t pfs_pub_drops(struct pfs_publisher *p);
void pfs_pub_confirm_drops(struct pfs_publisher *p, uint64_t drops);
/* Call cb, with mu held, for each object that is garbage. */
typedef void pub_garbage_cb(void *ctx, struct pub_object *o, uint64_t age_ns);
void pfs_pub_visit_garbage(struct pfs_publisher *p, pub_garbage_cb *cb, void *ctx);
/* Monotonic: when the oldest garbage is due; or PFS_NEVER. */
uint64_t pfs_pub_next_removal_ns(struct pfs_publisher *p);
/* Remove what has been garbage for this long, if the root is still ours, and add the number of
 * these objects to *removed, which may be NULL. The caller holds round_mu. */
int pfs_pub_clean(struct pfs_publisher *p, uint64_t for_ns, bool heeds_leases,
                  uint64_t *removed) PFS_MUST_USE;
/* Free the table of objects. */
void pfs_pub_forget_objects(struct pfs_publisher *p);
/* Whether a branch of the catalog has layers in the store, or may get some. */
bool pfs_pub_is_made(struct pfs_publisher *p, uint32_t id);
/* Whether the root refers to this piece, or will. The caller holds round_mu. */
bool pfs_pub_lists_piece(const struct pub_branch *b, const struct pfs_piece_ref *piece);

/* --- publish_sweep.c --- */

/* List all objects, and queue the unreferenced ones. Unless it `waits`, it skips the layers of a
 * branch that is being uploaded; p->is_swept tells whether any sweep was complete. The caller holds
 * no lock. Errors: PFS_EBUSY; those of the store. */
int pfs_pub_sweep(struct pfs_publisher *p, bool waits) PFS_MUST_USE;

#endif
