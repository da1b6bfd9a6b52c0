/* The publisher keeps a volume's copy in object storage (root.h) up to date while the volume is in
 * use. The *root* is the object that lists the current objects; data is *published* once a root
 * refers to it. A *clone* is a backup made by running the publisher once. *Production* means the
 * default, protected and mounted branches.
 *
 *     layers     whenever a branch's layers change: uploads missing ones, then a manifest
 *     journal    every few seconds: uploads what is durable and new, as pieces
 *     commits    an fsync on production uploads its journal at once, without a new root
 *     root       then replaced by compare-and-swap, and refers to all of these
 *     garbage    objects to which only earlier roots refer: removed after a while, because others
 *                may still be reading them. Each writer lists the store for what others have left
 *
 * A root refers to the catalog at one moment, to all the journal that this catalog needs, and to
 * layers of an earlier moment. So everything in the catalog can be read. A publisher that finds
 * another writer in the root is fenced: the volume then accepts no more changes. A publisher that
 * finds an earlier root, or finds that a new root's objects are missing, uploads again what the
 * store has lost.
 *
 * Threads: one at a time for creating, starting, stopping and destroying, and for
 * pfs_publish_once(); any for the other functions. */
#ifndef PFS_PUBLISH_PUBLISH_H
#define PFS_PUBLISH_PUBLISH_H

#include "fs/layout/root.h"
#include "fs/volume/mirror.h"

struct pfs_publisher;

/* Reports how many bytes of layers were uploaded, and how many there are. Called by any of its
 * threads, one at a time. */
typedef void pfs_publish_progress(void *ctx, uint64_t done_bytes, uint64_t total_bytes);

struct pfs_publisher_config {
    struct pfs_volume *volume;  /* borrowed; must stay open until after stop */
    struct pfs_objstore *store; /* borrowed */
    /* The current root, which names this process as its writer; borrowed during creation. */
    const struct pfs_root *root;
    const char *etag; /* of the root; "": there is none yet */
    /* NULL, unless the store has lost `root` or some of its objects: an earlier root whose objects
     * all exist. The rest is then uploaded again. Borrowed for create. */
    const struct pfs_root *intact;
    enum pfs_hold hold; /* the kind of hold that keeps local journal until it is uploaded */
    bool alone;         /* publish the copy as a volume without safekeepers */
    /* With `alone`: mark the copy's branches as rewound (fs/volume/catalog/catalog.h). */
    bool rewinds;
    bool is_original; /* with `rewinds`, its clusters are copies unless this is set */
    /* For a clone: the volume descends from the root's state, so the manifests there that haven't
     * changed are kept. Otherwise new manifests are written, to distinguish the two states
     * (clone_lineage.c). */
    bool descends;
    bool vouches;         /* set `vouched` in the roots that it stores (root.h) */
    bool settled;         /* branches that this process hasn't opened are fully uploaded already */
    uint64_t interval_ns; /* time between two roots; 0: 5 s */
    /* production's writers wait while data older than this isn't uploaded; 0: never. */
    uint64_t max_lag_ns;
    bool commits_wait;   /* each fsync calls pfs_publish_commit() */
    uint64_t garbage_ns; /* how long unreferenced objects are kept */
    /* Maximum of uploaded layers to keep on this machine; 0: no limit. */
    uint64_t local_bytes;
    unsigned threads;               /* number of layers to upload in parallel, up to 8; 0: 2 */
    pfs_publish_progress *progress; /* or NULL */
    void *ctx;
    /* Receives each new root after it was stored. May be NULL. */
    void (*replaced)(void *ctx, const struct pfs_root *root);
    void *replaced_ctx;
};

/* Ownership: the caller destroys *out, after stopping it if it was started. Errors: PFS_ENOMEM. */
int pfs_publisher_create(const struct pfs_publisher_config *config,
                         struct pfs_publisher **out) PFS_MUST_USE;
void pfs_publisher_destroy(struct pfs_publisher *p);

/* Publish everything written before this call, including layers. *root is the result, and lives as
 * long as p. Errors: PFS_EFENCED; those of the volume and the store. */
int pfs_publish_once(struct pfs_publisher *p, const struct pfs_root **root) PFS_MUST_USE;

/* Start publishing in the background. */
int pfs_publisher_start(struct pfs_publisher *p) PFS_MUST_USE;
/* Stop publishing in the background, publish the rest, and store a root that names no writer. There
 * is no time limit: the call gives up only when the store refuses a request, or has accepted no
 * data for its timeout. `hands_over`: the safekeepers have everything, so another process may claim
 * the root, which stops the upload. Returns 0 if everything was published. Errors: PFS_EFENCED;
 * those of the store. */
int pfs_publisher_stop(struct pfs_publisher *p, bool hands_over) PFS_MUST_USE;

/* If the branch is production, and the volume has no safekeepers: return once a new writer would
 * find the branch's journal up to `lsn`, which must be durable here. That normally takes one
 * request. Waits while the store is away. The publisher must have been started. Errors:
 * PFS_EFENCED; PFS_ECANCELED the caller was canceled, or the volume is being closed
 * (pfs_mirror_end_waits()); PFS_ENOMEM. */
int pfs_publish_commit(struct pfs_publisher *p, struct pfs_store *store, pfs_lsn lsn) PFS_MUST_USE;

/* A hash of which branches are production, and under which names; 0 with safekeepers. */
uint64_t pfs_publisher_production(struct pfs_publisher *p);
/* Wait like pfs_publish_commit() until the store knows all of them by these names. */
int pfs_publish_production(struct pfs_publisher *p) PFS_MUST_USE;

/* Wait until a root covers everything that was written to a branch (0: all branches, and the
 * catalog). Waits and fails like pfs_publisher_stop(). */
int pfs_publish_sync(struct pfs_publisher *p, uint32_t branch) PFS_MUST_USE;

/* Publish everything written so far, including layers, but remain the root's writer. Errors: those
 * of pfs_publisher_stop(). */
int pfs_publish_all(struct pfs_publisher *p) PFS_MUST_USE;
/* Like pfs_publish_all(), but first turn long journals into layers, as an unmount would. */
int pfs_publish_layers(struct pfs_publisher *p) PFS_MUST_USE;
/* Publish the current catalog, with as little else as possible. Errors: those of
 * pfs_publisher_stop(). */
int pfs_publish_catalog(struct pfs_publisher *p) PFS_MUST_USE;
/* Publish the current state of one branch, including layers. Errors: PFS_EFENCED, those of the
 * volume and the store. */
int pfs_publish_branch(struct pfs_publisher *p, uint32_t branch) PFS_MUST_USE;
/* Remove the layers that the root refers to from the local disk, in all open branches. */
void pfs_publish_evict_all(struct pfs_publisher *p);
/* Whether the branch's last uploaded manifest has the tag `manifest` and the layer version
 * `layers`, and no other upload is running. */
bool pfs_publisher_sent(struct pfs_publisher *p, uint32_t branch, const char *manifest,
                        uint64_t layers);
/* List the store, and remove what has been garbage for garbage_ns; with `now`, all garbage,
 * whatever leases there are. `removed` may be NULL. */
int pfs_publish_collect(struct pfs_publisher *p, bool now, uint64_t *removed) PFS_MUST_USE;

struct pfs_publisher_stats {
    uint64_t generation, sequence;
    uint64_t catalog;     /* generation of the catalog to which the root refers */
    uint64_t published_s; /* wall clock time of the last root; 0: none yet */
    uint64_t lag_bytes;   /* written, but not yet visible in the store */
    uint64_t lag_s;       /* age of the oldest such write of production; 0: there is none */
    uint64_t stall_s;     /* how long commits have been waiting, if that is a problem; else 0 */
    uint64_t layers, layers_sent;    /* referenced by the root; uploaded by us */
    uint64_t bytes, bytes_sent;      /* of these layers */
    uint64_t journal_sent;           /* compressed bytes of pieces */
    uint64_t lost_blocks;            /* blocks that the uploaded layers lack (layer_damage.h) */
    uint64_t stored_bytes;           /* of all objects; too low until the store was listed */
    uint64_t garbage, garbage_bytes; /* the objects among them that are to be removed */
    unsigned branches;               /* number of branches in the root */
    bool fenced;
    /* With fenced: the new writer has continued from an older root, or with other journals
     * (binding.h). So this machine may have the only copy of some commits, even with
     * safekeepers. */
    bool diverged;
    char error[256]; /* of the last attempt; "": none */
};
/* Get the statistics. Also raises or clears the problem that the upload of production branches is
 * overdue. */
void pfs_publisher_stats(struct pfs_publisher *p, struct pfs_publisher_stats *out);

/* Call cb with the backlog (data that isn't uploaded yet) of each branch that this process may have
 * written. */
typedef void pfs_backlog_cb(void *ctx, const struct pfs_branch_ref *ref, bool is_production,
                            const struct pfs_backlog *backlog);
void pfs_publisher_backlogs(struct pfs_publisher *p, pfs_backlog_cb *cb, void *ctx);

/* The LSN up to which the stored root covers a branch; 0: not at all. */
pfs_lsn pfs_publisher_end(struct pfs_publisher *p, uint32_t branch);

#endif
