/* The state of a lazy recovery (lazy_recovery.h). A page is *pending* until it is known to be up to
 * date. A request that needs such a page is *parked*: set aside for the recovery's thread. The
 * *worker* is the process that replays WAL on pages (redo_worker.h). Private to lazy_recovery.c,
 * lazy_pages.c and lazy_access.c. */
#ifndef PFS_FS_POSTGRES_REDO_LAZY_IMPL_H
#define PFS_FS_POSTGRES_REDO_LAZY_IMPL_H

#include <pthread.h>

#include "fs/postgres/redo/lazy_recovery.h"
#include "fs/postgres/redo/page_redo.h"
#include "fs/postgres/redo/skeleton.h"

enum pfs_lazy_state {
    PFS_LAZY_INDEXING,
    PFS_LAZY_OFFERED,
    PFS_LAZY_REPLAYING,
    PFS_LAZY_RUNNING,
    PFS_LAZY_OVER,
    PFS_LAZY_LOST,
};

struct pfs_lazy_recovery {
    struct pfs_redo_options options;
    struct pfs_lazy_host host;
    int fd;
    pthread_t thread;
    bool has_thread;
    atomic_bool is_abandoned, is_interrupted;
    struct pfs_crashed_cluster cluster;

    /* Only the recovery's thread uses these while the state is INDEXING. */
    struct pfs_redo_index index;
    struct pfs_lazy_files files;
    struct pfs_skeleton skeleton;
    uint64_t pages;

    /* Held to use the worker, to store a pending page or pg_control, or to change the state. Pages
     * that aren't pending are accessed without this lock. */
    pthread_mutex_t turn;
    _Atomic enum pfs_lazy_state state;
    struct pfs_page_redo *redo; /* guarded by turn */
    /* pg_control as the server believes it to be stored; guarded by turn. */
    struct pfs_control_image written;
    int server_pidfd;            /* guarded by turn */
    struct pfs_row_hints *hints; /* guarded by turn */
    size_t drained_files;        /* files that background redo has finished; guarded by turn */
    uint32_t drained_blocks;     /* blocks that it has finished in the next file; guarded by turn */

    pthread_mutex_t mu;
    struct pfs_lazy_parked *parked; /* requests, oldest first; guarded by mu, like their number */
    size_t n_parked;
    int wake_fd; /* readable when a request has been parked */

    _Atomic pid_t server;
    /* The process that reads the reduced WAL (skeleton.h); 0: none yet; -1: that WAL has been read
     * to its end. */
    _Atomic pid_t reader;
    atomic_bool has_read_start;
    atomic_bool has_redone;
};

/* Whether pages may be pending. */
static inline bool pfs_lazy_is_active(enum pfs_lazy_state state)
{
    return state == PFS_LAZY_REPLAYING || state == PFS_LAZY_RUNNING;
}

/* Fail with PFS_EIO if the state is PFS_LAZY_LOST. */
int pfs_lazy_check(const struct pfs_lazy_recovery *z) PFS_MUST_USE;
/* Abort the recovery, with this thread's error message as the reason. The caller holds `turn`. */
void pfs_lazy_give_up(struct pfs_lazy_recovery *z);

/* Redo the pending pages among these blocks of a file, or park the request. */
int pfs_lazy_redo(struct pfs_lazy_recovery *z, const struct pfs_lazy_file *f, uint64_t from,
                  uint64_t to) PFS_MUST_USE;
/* Like pfs_lazy_redo(), for a read of at most PFS_IO_MAX bytes. Returns 1 if it has filled buf. */
int pfs_lazy_read(struct pfs_lazy_recovery *z, const struct pfs_lazy_file *f, void *buf, size_t len,
                  uint64_t off) PFS_MUST_USE;
/* Redo all pages, or park the request. */
int pfs_lazy_redo_all(struct pfs_lazy_recovery *z) PFS_MUST_USE;
/* Redo the next group of blocks that has pending pages. Returns 1 if no such group is left.
 * Threads: any. */
int pfs_lazy_drain_step(struct pfs_lazy_recovery *z) PFS_MUST_USE;
/* In the recovery's thread: resume the oldest parked request. Returns false if there is none. */
bool pfs_lazy_serve_next(struct pfs_lazy_recovery *z);

/* End the recovery. is_drained: the server ran, and then all pages were redone.
 * Errors: PFS_EBUSY the server is still starting, and may be alive; those of writing. */
int pfs_lazy_end(struct pfs_lazy_recovery *z, bool is_drained, bool server_may_live) PFS_MUST_USE;
/* Replace the stored control file. The caller holds `turn`. */
int pfs_lazy_store_control(struct pfs_lazy_recovery *z,
                           const struct pfs_control_image *image) PFS_MUST_USE;

#endif
