/* The volume's interface for the publisher (fs/publish), which uploads the volume to object storage
 * while it is in use. The publisher inspects each branch's store under a *short reference*: a
 * deletion waits for such a reference, instead of failing. store_mirror.h has the corresponding
 * interface of a single store. */
#ifndef PFS_VOLUME_MIRROR_H
#define PFS_VOLUME_MIRROR_H

#include "base/workers.h"
#include "fs/store/store_mirror.h"
#include "fs/volume/volume.h"

/* --- short references to branches ------------------------------------------------------------- */

/* How much of a branch has been copied to object storage. */
struct pfs_mirrored {
    pfs_lsn end; /* end of the copied journal */
    /* The version of the copied set of layers (pfs_store_layers_version()); 0: any. */
    uint64_t layers;
    /* For a closed branch: the time since which it has data that isn't uploaded, as recorded when
     * the branch was closed. */
    uint64_t unsent_since_ns;
};

/* Get the store of a branch, and open it if necessary. *out is NULL if the branch was used in this
 * process, is closed, and contains no more than `have` says; or if it is closed and have is NULL.
 * This short reference never makes another operation fail with EBUSY: deleting the branch waits
 * until the reference is released, which must be soon. Errors: those of pfs_volume_branch(). */
int pfs_mirror_borrow(struct pfs_volume *vol, uint32_t id, const struct pfs_mirrored *have,
                      struct pfs_store **out) PFS_MUST_USE;
void pfs_mirror_borrow_end(struct pfs_volume *vol, struct pfs_store *store);

/* The part of a branch, open or closed, that isn't in object storage yet, given that the branch is
 * uploaded up to `uploaded`. Empty for a branch that this process hasn't opened. */
struct pfs_backlog pfs_mirror_backlog(struct pfs_volume *vol, uint32_t id, pfs_lsn uploaded);

/* A label is a hash of a branch's name, purpose and protection; never 0. pfs_mirror_first_label()
 * returns the label that the branch had when it was first opened, before anything was written to
 * it; or 0 if another process opened it first. */
uint64_t pfs_mirror_label(const struct pfs_branch_ref *ref);
uint64_t pfs_mirror_first_label(struct pfs_volume *vol, uint32_t id);

/* Whether a branch counts as production, which is uploaded first: the default branch, a protected
 * branch, or the mounted branch. */
bool pfs_mirror_is_production(struct pfs_volume *vol, const struct pfs_catalog *c, uint32_t id);

/* Make the writers of a production branch wait while its backlog (the data that isn't uploaded yet)
 * is older than `ns` or larger than `bytes`. With an age of 0 there is no limit. Threads: any. */
void pfs_mirror_limit_age(struct pfs_volume *vol, uint64_t ns);
void pfs_mirror_limit_bytes(struct pfs_volume *vol, uint64_t bytes);

/* A store's callback await_upload(). */
int pfs_mirror_await_upload(void *volume, struct pfs_store *store, pfs_lsn lsn) PFS_MUST_USE;

/* The volume is about to be closed: lift the limits on backlogs, and make commits fail that still
 * wait for object storage after `ms`. pfs_mirror_ends_waits() tells whether that time has come.
 * Threads: any. */
void pfs_mirror_end_waits(struct pfs_volume *vol, unsigned ms);
bool pfs_mirror_ends_waits(const struct pfs_volume *vol);

/* The ids of branches that were opened in this process; others haven't changed. The caller frees
 * *ids. */
int pfs_mirror_opened(struct pfs_volume *vol, uint32_t **ids, unsigned *n) PFS_MUST_USE;

/* Watchers: tasks that are woken when a branch is opened or written, and when its layers or the
 * catalog change. They are embedded in struct pfs_volume, so that writers can wake them without a
 * lock. */
enum pfs_watcher {
    PFS_WATCH_JOURNAL,
    PFS_WATCH_LAYERS,
    PFS_WATCH_INGEST,
    PFS_WATCH_MEMBERS,
    PFS_WATCH_MOUNTS,
    PFS_WATCHERS
};
/* Start a watcher task, which first runs after period_ns. The caller stops *out before the volume
 * is closed.
 * Errors: those of pfs_task_start(). */
int pfs_mirror_watch(struct pfs_volume *vol, enum pfs_watcher which, uint64_t (*run)(void *arg),
                     void *arg, uint64_t period_ns, struct pfs_task **out) PFS_MUST_USE;

/* Another process has become the volume's writer: refuse all further changes here. */
void pfs_mirror_fence(struct pfs_volume *vol, const char *why);
bool pfs_mirror_is_fenced(const struct pfs_volume *vol);

#endif
