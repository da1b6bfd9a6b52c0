/* Internals of remote.h, a volume in object storage. The *root* is the object that lists the
 * current objects (fs/layout/root.h). A *place* is the location of the objects, to which the root
 * *binds* the volume's journals (binding.h). `home` is the local directory's record of its store
 * (home.h). Private to fs/remote.
 *
 *     remote.c           the store, the cache; opening and closing
 *     remote_publish.c   starting and stopping the publisher
 *     remote_branches.c  requests of the volume
 *     remote_dir.c       the local directory, and the ownership of the volume
 *     remote_follow.c    readers that stay up to date
 *     remote_home.c      whether the local directory is that of the store
 *     remote_offline.c   mounts while the store doesn't answer
 *     remote_place.c     whether the objects are where the volume's journals belong
 *     remote_rollback.c  whether the store has gone back in time */
#ifndef PFS_REMOTE_REMOTE_IMPL_H
#define PFS_REMOTE_REMOTE_IMPL_H

#include <pthread.h>

#include "base/uuid.h"
#include "base/workers.h"
#include "fs/layout/home.h"
#include "fs/layout/lease.h"
#include "fs/layout/writer.h"
#include "fs/remote/remote.h"
#include "fs/remote/warm.h"
#include "fs/volume/remote_branches.h"
#include "fs/volume/unsent/unsent.h"
#include "objstore/cache.h"

struct pfs_remote {
    struct pfs_remote_branches remote_branches; /* first member: the volume gets a pointer to it */
    /* Strings belong to the caller, and are valid only while opening. */
    struct pfs_remote_config config;
    struct pfs_home home;
    struct pfs_store_place place; /* of a bucket; else its name is "" */
    char *dir;
    bool own_dir;     /* a temporary directory, deleted in the end */
    bool fresh;       /* the directory was created from the current root */
    uint64_t catalog; /* for writers: generation of the directory's catalog when it was opened */
    bool past;        /* the directory was older than what was uploaded from it */
    bool has_moved;   /* the store's address differs from the address recorded in the directory */
    bool took_all_commits; /* from the writer that it has fenced */
    bool went_back;        /* for readers: the store lacks what was uploaded from the directory */
    /* For a writer whose store has lost data: the last root whose objects all exist; else zeros. */
    struct pfs_root intact;
    /* A leaf lock, held while the file `last_root` is written. It guards the hash and the sequence
     * of the root in that file, and whether the last attempt to write it has failed. */
    pthread_mutex_t remember_mu;
    uint64_t remembered, remembered_sequence;
    bool cannot_remember;
    struct pfs_objstore *store;
    struct pfs_obj_cache *cache; /* NULL: not available, which only costs speed */
    /* Size limit of the cache; the local layers have a separate limit of the same size. */
    uint64_t cache_bytes;
    pthread_mutex_t mu;
    struct pfs_root root; /* guarded by mu: the current root */
    char etag[PFS_OBJ_ETAG_MAX];
    bool owned;               /* we own the root, but have no publisher yet that would release it */
    struct pfs_io *io;        /* of the directory, once the volume is open for writing; borrowed */
    char uuid[PFS_UUID_TEXT]; /* of the volume; `writer` describes us in the root (for writers) */
    char *writer;
    struct pfs_volume *volume; /* for writers; borrowed from start on */
    /* Guards the pointer; held while the volume uses the publisher. */
    pthread_rwlock_t publisher_lock;
    struct pfs_publisher *publisher;
    struct pfs_lease *lease; /* for readers */
    uint64_t opened_ns;      /* monotonic */
    /* monotonic: since when a reader may be using objects that are garbage; 0: it isn't. */
    uint64_t outdated_ns;
    atomic_bool grown;         /* a reader's directory may have grown since it was last measured */
    bool new_here;             /* this machine has no data of the volume yet */
    pthread_mutex_t warm_mu;   /* a leaf lock, except that it is held during requests */
    struct pfs_warmer *warmer; /* guarded by warm_mu; NULL: not running */
    struct pfs_task warm_up;
    atomic_bool ending;
    /* Another process may take the volume over while this one stops (pfs_remote_hand_over()). */
    bool hands_over;
    /* The directory to which writes that were never uploaded were moved at opening; or "". */
    struct pfs_unsent_name aside;
    /* Outermost lock: held while trying to reach the store from an offline mount. */
    pthread_mutex_t reach_mu;
    /* The store hasn't answered since the volume was mounted: there is no publisher. */
    atomic_bool offline;
    atomic_bool fenced;  /* the store has answered, and another process is the writer */
    char unreached[256]; /* guarded by mu: why the store couldn't be reached */
    struct pfs_task asker;
    /* For an unbound root. `binds`: the volume is about to use safekeepers, so the root must be
     * bound. `uuid_taken`: these safekeepers may have journals of another copy of the volume. */
    bool binds, uuid_taken;
    bool vouches; /* the safekeepers know of no root that is later than ours */
    /* The safekeepers from which the volume was detached when it was opened, if any. */
    struct pfs_members former;
    struct { /* cached from the catalog whose tag is `refs`; "": none was read */
        char refs[PFS_TAG_MAX];
        struct pfs_members safekeepers;
        uint32_t incarnation;
    } members;
};

/* Read r->home, or create it with a new writer id, and resolve r->place. Errors: PFS_ENOENT the
 * directory itself is the volume; PFS_EEXIST it belongs to another store. */
int pfs_remote_find_home(struct pfs_remote *r) PFS_MUST_USE;
/* After the root was requested: record r->place as the directory's place. Errors: PFS_EEXIST. */
int pfs_remote_adopt_place(struct pfs_remote *r) PFS_MUST_USE;

/* Set up r->remote_branches, except its io. */
void pfs_remote_init_branches(struct pfs_remote *r);
/* A task that prefetches the most-read layers, until they are all here or r->ending is set. arg:
 * the remote. */
uint64_t pfs_remote_warm_all(void *arg);

/* Start the publisher. The current root must be ours. */
int pfs_remote_publish(struct pfs_remote *r) PFS_MUST_USE;
/* Stop and free the publisher. */
void pfs_remote_unpublish(struct pfs_remote *r);

/* Whether the directory is older than what was uploaded from it, because it was restored from a
 * backup or its disk has lost writes. Branches are checked when they are opened. */
bool pfs_remote_is_past(const struct pfs_remote *r, const struct pfs_root *root);

/* Find out whether a local branch continues its uploaded state, `there`. Compares only the last
 * piece of journal, because records are chained: if it is the same, so are earlier ones. */
struct pfs_store;
int pfs_remote_goes_on(struct pfs_remote *r, const struct pfs_root_branch *there,
                       struct pfs_store *store, bool *yes) PFS_MUST_USE;

/* Whether this directory's mount was the last one to write to the volume. */
bool pfs_remote_wrote_last(const struct pfs_home *home, const struct pfs_root *root);

/* Call this when reading the root has failed with err. Returns 0 if the mount can continue offline,
 * otherwise err. If the option `offline` would have let it continue, the message says so. */
int pfs_remote_go_offline(struct pfs_remote *r, int err) PFS_MUST_USE;
/* Start a task that tries to reach the store until the store responds. The volume must be open. */
int pfs_remote_start_reconnecting(struct pfs_remote *r) PFS_MUST_USE;
/* If the mount is offline, try to reach the store now. Returns 0 if there is a publisher
 * afterwards. */
int pfs_remote_reach(struct pfs_remote *r) PFS_MUST_USE;
/* The mount is shutting down (`ending` is set): try to reach the store one last time. If that
 * starts no publisher, none will be started later. */
void pfs_remote_stop_asking(struct pfs_remote *r);

/* Save a root in the local file `last_root`, so that a rollback of the store can be detected. This
 * directory's writer must have stored the root, and its objects must exist. A failure is only
 * logged, since the upload may be what frees the disk. */
void pfs_remote_remember(struct pfs_remote *r, const struct pfs_root *root);

/* Save the current root locally even if it has only added journal; pfs_remote_remember() skips such
 * roots. Threads: any. */
int pfs_remote_remember_journal(struct pfs_remote *r) PFS_MUST_USE;

/* Replace r->root and r->etag by what the store has now. */
int pfs_remote_read_root_again(struct pfs_remote *r) PFS_MUST_USE;

/* For a reader: check whether the store was rolled back. If so, set r->went_back, set *reads_dir to
 * whether the local directory is read instead of the store, and make r->root the root of the state
 * that is read. */
int pfs_remote_check_to_read(struct pfs_remote *r, bool *reads_dir) PFS_MUST_USE;

/* Call this if the store has no root. Returns true, and sets r->root and r->went_back, if the store
 * has lost the whole volume, and this process only reads the local directory, which is all that is
 * left. */
bool pfs_remote_reads_without_root(struct pfs_remote *r);

enum pfs_store_state {
    PFS_STORE_CURRENT,
    PFS_STORE_BEHIND,        /* it has an earlier root, and nobody else has written since */
    PFS_STORE_LACKS_OBJECTS, /* it has our newest root, but not all of its objects */
    PFS_STORE_RECOVERED,     /* it lacks roots of ours, and the user has accepted that */
};
/* For a writer that has read the root `stored`: check whether the store has gone back in time.
 * *last receives the last root that was saved in the local directory; the caller releases it, also
 * after an error. Errors: PFS_ESTALE only the user can choose a state; PFS_ECHANGED that root has
 * been replaced; those of the store and the disk. */
int pfs_remote_check_to_write(struct pfs_remote *r, const struct pfs_obj_call *call,
                              const struct pfs_root *stored, const char *etag,
                              struct pfs_root *last, enum pfs_store_state *out) PFS_MUST_USE;
/* After pfs_remote_check_to_write(): claim the root, as pfs_root_claim() does. But if the store has
 * lost something, write nothing yet: make *root the newer of the two roots, and r->intact the
 * other. */
int pfs_remote_claim_root(struct pfs_remote *r, const struct pfs_obj_call *call,
                          const struct pfs_writer *self, enum pfs_store_state state,
                          struct pfs_root *last, struct pfs_root *root,
                          char etag[PFS_OBJ_ETAG_MAX]) PFS_MUST_USE;

/* Bind r->root to this place before it is claimed, if need be. Errors: PFS_EAGAIN the root refers
 * to the journals of another place. */
int pfs_remote_bind(struct pfs_remote *r) PFS_MUST_USE;

/* Record in the directory that it may have unsent data from now on. home.settled keeps its value,
 * which the publisher needs. */
int pfs_remote_note_writing(struct pfs_remote *r) PFS_MUST_USE;

/* Create the directory, if necessary, with the files of a volume. */
int pfs_remote_prepare_dir(struct pfs_remote *r) PFS_MUST_USE;

#endif
