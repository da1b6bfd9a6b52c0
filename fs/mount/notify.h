/* Invalidates what the kernel has cached of branches/, snapshots/ and the root of a mounted branch,
 * when something other than the kernel changes it: a command, an expiry, a reset.
 *
 * The kernel must not be notified from within a request, so a separate thread does it, by way of
 * invalidator.h. Only the change of the root's branch takes effect at once, before the reset is
 * answered. */
#ifndef PFS_MOUNT_NOTIFY_H
#define PFS_MOUNT_NOTIFY_H

#include <pthread.h>
#include <stdbool.h>
#include <stdint.h>

#include "base/buf.h"
#include "fs/volume/volume.h"

struct pfs_mount;

struct pfs_notifier {
    struct pfs_mount *m; /* NULL: the notifier isn't running */
    pthread_t thread;
    bool runs; /* the thread was started; used only by start and stop */
    pthread_mutex_t mu;
    pthread_cond_t cond; /* wanted, done or stop have changed */
    uint64_t wanted;     /* number of changes so far; guarded by mu, like all fields below */
    uint64_t done;       /* number of changes that the kernel has been notified of */
    bool stop;
    char root_name[PFS_REF_NAME_MAX + 1]; /* name of the branch that is the root; "": none */
    /* Names in the root that belonged to its former branch; NUL-terminated. */
    struct pfs_buf stale_names;
    /* For the thread that replaces the root: root_names lists the names in the view noted_root.
     * They are saved because the view's branch may be deleted later. */
    uint32_t noted_root;
    struct pfs_buf root_names;
    bool root_is_stale;
    struct pfs_buf stale_ranges; /* file ranges to invalidate */
    /* The root's branch, if its name went to another branch, which then becomes the root. */
    uint32_t gave;
    const struct pfs_catalog
        *known; /* used only by the thread: the catalog that the kernel knows */
};

/* Start the notifier, once the mount is ready. From then on, the volume reports its changes to the
 * notifier. Errors: PFS_ENOMEM. */
int pfs_notifier_start(struct pfs_mount *m) PFS_MUST_USE;
/* Stop notifying the kernel, and end the thread. Call this while requests are still answered: the
 * thread may wait for a directory that a request has locked. May be called twice. */
void pfs_notifier_stop(struct pfs_mount *m);
/* Also stop the volume's change reports; the volume's own thread has already exited. Call this
 * after the last request. */
void pfs_notifier_release(struct pfs_mount *m);

/* Replace the view (a read-only state of a branch) at the mount's root by `view`. Takes over the
 * caller's reference to `view` from pfs_branches_view(). Errors: those of reading the old root and
 * opening the new one; then nothing has changed. */
int pfs_notifier_replace_root(struct pfs_mount *m, uint32_t view) PFS_MUST_USE;
/* Save the names in the view that is the mount's root, so that the view can be replaced even after
 * its branch was deleted. */
int pfs_notifier_note_root(struct pfs_mount *m) PFS_MUST_USE;

/* Invalidate a range of a file in the kernel's cache, and wait at most wait_ns for that. Request
 * handlers may call this: the time limit prevents a deadlock if the invalidation waits for their
 * own request. */
void pfs_notifier_forget_range(struct pfs_notifier *n, uint64_t node, uint64_t off, uint64_t len,
                               uint64_t wait_ns);

/* Invalidate a name that the mount itself has created in a directory. Doesn't wait, so request
 * handlers may call this. */
void pfs_notifier_forget_name(struct pfs_notifier *n, uint32_t branch, uint64_t dir,
                              const char *name);

/* Like pfs_notifier_wait(), but wait at most wait_ns, so request handlers may call this. Returns
 * whether the kernel has been notified of all changes. */
bool pfs_notifier_wait_for(struct pfs_notifier *n, uint64_t wait_ns);
/* Wait until the kernel knows all changes made so far. Must not be called from a request. */
void pfs_notifier_wait(struct pfs_notifier *n);
/* Like pfs_notifier_wait(), and then block all further changes: the process is about to exit. */
void pfs_notifier_freeze(struct pfs_notifier *n);

#endif
