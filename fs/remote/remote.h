/* A volume in object storage, as used by this machine. A local directory holds what was written
 * here and isn't uploaded yet, and layers that were created here; everything else is fetched on
 * demand. If the directory is lost, everything uploaded is still in the store. The *root* is the
 * object that lists the volume's current objects (fs/layout/root.h), and the *publisher* does the
 * uploads (fs/publish/publish.h). The calls are made in this order:
 *
 *     open     read the root from the store; create the directory if necessary
 *     volume   open the volume in the directory. For writing, this makes us its only writer; if
 *              somebody else has written since we did, the directory is out of date and is emptied,
 *              but for writes that were never uploaded (fs/volume/unsent/unsent.h). That never
 *              happens if the store has gone back in time (remote_rollback.c)
 *     (the volume, with `remote_branches`)
 *     start    the publisher keeps the store up to date
 *     stop     called before the volume is closed: uploads the rest, and gives up the ownership
 *     close
 *
 * A reader gets a temporary directory of its own, unless the local directory has data that isn't in
 * the store: then it uses that, exclusively.
 * Threads: one at a time, except remote_branches and stats. */
#ifndef PFS_REMOTE_REMOTE_H
#define PFS_REMOTE_REMOTE_H

#include <pthread.h>
#include <stdbool.h>
#include <stdint.h>

#include "base/path.h"
#include "fs/publish/publish.h"
#include "fs/volume/volume.h"
#include "objstore/objio.h"

/* A NULL remote stands for a volume in a local directory. Many functions accept NULL, but some need
 * a store, for example pfs_remote_store() and pfs_remote_copy_root(). */
struct pfs_remote;

/* What the volumes below a prefix share; the first volume to be opened determines where the cache
 * is. Their local layers are bounded together if they share a reserve (publish_heat.c). */
struct pfs_remote_shared {
    pthread_mutex_t mu;          /* held while the cache is opened */
    struct pfs_obj_cache *cache; /* NULL: not available */
    uint64_t cache_bytes;        /* 0: it hasn't been opened */
    struct pfs_obj_memory memory;
    /* When their bucket was found to honour conditional writes (home.h). */
    _Atomic uint64_t checked_ns;
};
/* Initialize the shared state; release it after all its volumes are closed. */
void pfs_remote_shared_init(struct pfs_remote_shared *shared);
void pfs_remote_shared_release(struct pfs_remote_shared *shared);

struct pfs_remote_config {
    const char *url;     /* of the store (objstore.h); NULL: as stored in the directory (home.h) */
    const char *options; /* additional options of the store */
    struct pfs_objstore *store; /* for tests: used instead of the url; borrowed */
    const char *dir;            /* the local directory */
    const char *mount;          /* our mount point, shown to others who want to write */
    /* The address at which we serve the volume, which standbys pass on to clients; or NULL. */
    const char *listen;
    const char *cache_dir; /* for fetched blocks, shared by mounts; NULL: the default */
    uint64_t cache_bytes;  /* on disk; 0: the default */
    uint64_t interval_ns;  /* between uploads of journal; 0: 5 s; UINT64_MAX: only on request */
    /* Writers of production branches wait while data older than this isn't uploaded; 0: never. */
    uint64_t max_lag_ns;
    bool commits_wait; /* fsync on production waits for the store; not with `offline` */
    bool accepts_loss; /* with takeover: even if the store may lack acknowledged commits */
    /* Unless NULL, the source of a move loses its mark (root_move.h), and *revived is set if it
     * was retired. */
    bool *revived;
    struct pfs_workers *workers;      /* borrowed: for background work; NULL: the default pool */
    struct pfs_remote_shared *shared; /* borrowed; NULL: nothing is shared */
    bool readonly;
    bool takeover;   /* fence another writer */
    bool resumes;    /* fail with PFS_EFENCED unless this directory was the last to write */
    bool standby;    /* with takeover: fence only the writer that pfs_remote_open() has found */
    bool replicates; /* nothing is acknowledged before the root names safekeepers */
    bool offline;    /* if the store doesn't answer, use only local data until it does */
    bool cold;       /* prefetch neither hot layers nor what a start needs */
    struct pfs_problems *problems; /* borrowed, or NULL */
    /* Reports how much of each branch is in the root's layers. Called when a writer starts, and
     * after each root that it stores. Each time, the first call has branch 0, and the root's
     * `vouched` as lsn. Must not wait. May be NULL. */
    void (*published)(void *ctx, uint32_t branch, pfs_lsn lsn);
    void *ctx;
};

/* Open the store, and read its root. *out is NULL if the directory itself is the volume. Errors:
 * PFS_ENOENT there is no volume; PFS_ENOTEMPTY; those of the store. */
int pfs_remote_open(const struct pfs_remote_config *config, struct pfs_remote **out) PFS_MUST_USE;

/* Whether the root is known to be at the place to which its journals belong (binding.h). */
bool pfs_remote_is_in_place(const struct pfs_remote *r);
/* Determine whether the journals that the catalog names belong to these objects, or to an original
 * from which the objects were copied. If pfs_remote_is_in_place() is false, a writer calls this
 * before it asks any safekeeper for anything. Afterwards the catalog names no safekeepers, or
 * journals that belong here. `given`: the safekeepers in the options. `tls`: for connections to
 * safekeepers, or NULL. Errors: PFS_ESTALE only the user can tell a copy from a move; PFS_EAGAIN
 * too few safekeepers answer; those of pfs_recover_store(). */
struct pfs_tls;
int pfs_remote_check_place(struct pfs_remote *r, const struct pfs_members *given,
                           struct pfs_tls *tls) PFS_MUST_USE;
/* For a writer, after pfs_remote_check_place(): compare the root's sequence with `newest`, the
 * highest sequence that the safekeepers have just reported. Errors: PFS_ESTALE the root is behind;
 * those of pfs_root_get(). */
int pfs_remote_check_current(struct pfs_remote *r, uint64_t newest) PFS_MUST_USE;
/* Whether the volume is in a store that has answered, as pfs_remote_check_current() requires. */
bool pfs_remote_is_online(const struct pfs_remote *r);
/* Record that a majority of safekeepers has answered for pfs_remote_check_current(), so this writer
 * sets `vouched` in its roots (root.h). */
void pfs_remote_vouch(struct pfs_remote *r);
/* Whether this is a writer for which pfs_remote_vouch() hasn't been called yet. */
bool pfs_remote_is_unchecked(const struct pfs_remote *r);
/* The safekeepers from which pfs_remote_check_place() has detached the volume; n is 0 if it
 * hasn't. */
struct pfs_members pfs_remote_former_members(const struct pfs_remote *r);
/* The incarnation of the journals that the volume's writer may begin. */
uint32_t pfs_remote_incarnation(struct pfs_remote *r);

/* Open the volume, like pfs_volume_dir_open_held(). Errors: its errors, and PFS_EBUSY another mount
 * writes to the volume, and takeover wasn't requested; PFS_EPERM a takeover may lose commits, and
 * that wasn't accepted; PFS_EFENCED with config.standby, another process has taken the volume over
 * first; PFS_ESTALE the store has gone back in time, and the user must choose a state. */
int pfs_remote_volume(struct pfs_remote *r, unsigned wait_ms, int lock_fd,
                      struct pfs_volume_dir **out) PFS_MUST_USE;

/* Whether a mount on another machine, or with another local directory, writes to the volume. If so,
 * describes it. */
bool pfs_remote_elsewhere(const struct pfs_remote *r, char *out, size_t size);

/* Whether pfs_remote_volume() has taken over from another writer with all commits of production. */
bool pfs_remote_took_all_commits(const struct pfs_remote *r);

/* When the newest data that the store has of a branch was written; 0: not known. Threads: any. */
uint64_t pfs_remote_newest_ns(struct pfs_remote *r, uint32_t branch);
/* Describe the time and age of that newest data in words. Only before pfs_remote_start(). */
struct pfs_path pfs_remote_say_newest(const struct pfs_remote *r, uint32_t branch);

/* The directory into which pfs_remote_volume() has moved writes that were never uploaded; or "". */
struct pfs_path pfs_remote_set_aside(const struct pfs_remote *r);

/* Whether the writer named in the root has `replicates` in its configuration. */
bool pfs_remote_writer_replicates(const struct pfs_remote *r);

/* The address at which the volume's writer serves the volume, as of the last pfs_remote_refresh();
 * "": the root names none.
 * Threads: any. */
struct pfs_path pfs_remote_writer_address(struct pfs_remote *r);

/* Read the volume's safekeepers from the store; n is 0 if it has none. `uuid` receives the uuid of
 * its journals.
 * Errors: those of the store. */
int pfs_remote_members(struct pfs_remote *r, uint8_t uuid[16],
                       struct pfs_members *out) PFS_MUST_USE;

/* Read the safekeepers from the root that the store has now, and set *catalog to the generation of
 * its catalog. If *catalog already has that value, *out stays unchanged. Threads: any. */
int pfs_remote_newer_members(struct pfs_remote *r, uint64_t *catalog,
                             struct pfs_members *out) PFS_MUST_USE;

/* Whether another writer has continued the volume without data that this machine hadn't
 * uploaded. */
bool pfs_remote_left_behind(const struct pfs_remote *r);

/* For a reader: whether the store has gone back in time, and lacks what this machine uploaded. */
bool pfs_remote_went_back(const struct pfs_remote *r);

/* Whether the store, whose current root is `stored`, is known to have lost roots that were uploaded
 * from the local directory `dir`. */
struct pfs_root;
bool pfs_remote_dir_is_ahead(const char *dir, const struct pfs_root *stored);
/* Log a warning if the store lacks roots that the local directory has uploaded, or if that can't be
 * determined. */
void pfs_remote_warn_of_rollback(const char *dir, struct pfs_objstore *store);

/* For a standby, which reads the store and follows the branches' journals: switch to the newest
 * root and its catalog, report the branches that were written since the last call, and advance the
 * reader's lease (lease.h). Errors: those of the store. */
typedef void pfs_written_cb(void *ctx, uint32_t branch);
int pfs_remote_refresh(struct pfs_remote *r, struct pfs_volume *vol, pfs_written_cb *written,
                       void *ctx) PFS_MUST_USE;
/* Whether a standby's reader should be reopened: it has been open for long, its local directory has
 * grown large, or its lease keeps garbage in the store (lease.h). */
bool pfs_remote_is_old(struct pfs_remote *r);
/* Cancel all waits for the store. Threads: any. */
void pfs_remote_cancel(struct pfs_remote *r);

/* The interface through which the volume fetches and uploads branches
 * (fs/volume/remote_branches.h). */
struct pfs_remote_branches *pfs_remote_branches(struct pfs_remote *r);
/* The remote to which remote_branches belongs; NULL for NULL. */
struct pfs_remote *pfs_remote_of(struct pfs_remote_branches *remote_branches);

/* Start the background work for the open volume. Errors: PFS_ENOMEM, PFS_EIO (no thread). */
int pfs_remote_start(struct pfs_remote *r, struct pfs_volume *vol) PFS_MUST_USE;
/* Call this before pfs_remote_stop(), for a volume with safekeepers: lets another process take the
 * volume over at once. If a process does so, pfs_remote_stop() succeeds, since that process gets
 * all data from the safekeepers. */
void pfs_remote_hand_over(struct pfs_remote *r);
/* Upload the rest, for as long as that makes progress. After an error, some data exists only on
 * this machine. It is uploaded when the volume is next mounted on this machine. Errors: those of
 * the store; PFS_EFENCED another mount writes to the volume now, and unsent data isn't part of
 * it. */
int pfs_remote_stop(struct pfs_remote *r);
void pfs_remote_close(struct pfs_remote *r);

/* Create the directory for this machine's disk caches, if possible, and return its path. A NULL
 * `dir` selects the default directory. If *bytes is 0, it is set to the default cache size. */
struct pfs_path pfs_remote_cache_place(const char *dir, uint64_t *bytes);
/* For how long an object stays after the last root that refers to it. */
uint64_t pfs_remote_garbage_ns(void);
/* Whether the volume's objects are encrypted. r may be NULL. */
bool pfs_remote_is_encrypted(const struct pfs_remote *r);
/* The volume's store; borrowed. */
struct pfs_objstore *pfs_remote_store(const struct pfs_remote *r);
/* Copy the current root. The caller releases *out. Errors: PFS_ENOMEM. */
int pfs_remote_copy_root(struct pfs_remote *r, struct pfs_root *out) PFS_MUST_USE;

/* Statistics of the publisher and of fetched data. Returns false if the volume is in a local
 * directory. */
struct pfs_remote_stats {
    const char *url; /* borrowed */
    struct pfs_publisher_stats published;
    struct pfs_obj_stats requests;
    struct pfs_obj_io_stats fetched;  /* layers fetched from the store, */
    struct pfs_obj_cache_stats cache; /* and from the disk cache */
    bool offline; /* the store hasn't answered yet; `published` has only the error */
};
bool pfs_remote_stats(struct pfs_remote *r, struct pfs_remote_stats *out);

/* Report each branch's data that isn't uploaded yet, as pfs_publisher_backlogs() does. Does nothing
 * without a publisher. r must not be NULL. Threads: any. */
void pfs_remote_backlogs(struct pfs_remote *r, pfs_backlog_cb *cb, void *ctx);

/* Return when the store has all that was written to a branch (0: to any). Errors: PFS_EROFS; those
 * of pfs_publish_sync(). r must not be NULL. Threads: any. */
int pfs_remote_sync(struct pfs_remote *r, uint32_t branch) PFS_MUST_USE;
/* The same for all branches, whose long journals are first turned into layers. */
int pfs_remote_sync_layers(struct pfs_remote *r) PFS_MUST_USE;

/* A restore, promotion, renaming or protection of production is a commit, too. Take a mark before a
 * request, and pass it to pfs_remote_await_production() afterwards. That waits for the store if
 * commits do, and production has changed since the mark. r may be NULL. Errors: those of
 * pfs_publish_commit(). Threads: any. */
uint64_t pfs_remote_mark_production(struct pfs_remote *r);
int pfs_remote_await_production(struct pfs_remote *r, uint64_t mark) PFS_MUST_USE;

/* Return when the store has the current catalog. Errors: PFS_EFENCED, those of the store. Threads:
 * any. */
int pfs_remote_publish_catalog(struct pfs_remote *r) PFS_MUST_USE;

/* The LSN up to which a branch is uploaded; 0: not at all, or not known. r must not be NULL. */
pfs_lsn pfs_remote_published(struct pfs_remote *r, uint32_t branch);

#endif
