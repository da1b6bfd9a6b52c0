/* The state of a lazy recovery. Private to lazy_recovery.c and lazy_access.c. */
#ifndef PFS_PG_REDO_LAZY_IMPL_H
#define PFS_PG_REDO_LAZY_IMPL_H

#include <pthread.h>

#include "pg/redo/lazy_recovery.h"
#include "pg/redo/page_redo.h"
#include "pg/redo/skeleton.h"

enum pfs_lazy_state {
    PFS_LAZY_INDEXING,
    PFS_LAZY_OFFERED,
    PFS_LAZY_REPLAYING,
    PFS_LAZY_RUNNING,
    PFS_LAZY_OVER,
    PFS_LAZY_LOST,
};

struct pfs_lazy_recovery {
    struct pfs_redo_wish wish;
    struct pfs_lazy_host host;
    int fd;
    pthread_t thread;
    bool has_thread;
    atomic_bool is_abandoned;
    struct pfs_crashed_cluster cluster;

    /* These belong to the thread while it is INDEXING. */
    struct pfs_redo_index index;
    struct pfs_lazy_files files;
    struct pfs_skeleton skeleton;
    uint64_t pages;

    /* Whose turn it is to use the worker, to store a pending page or pg_control, or to change the
     * state. Pages that aren't pending are accessed without it. */
    pthread_mutex_t turn;
    atomic_uint n_waiting; /* requests, which go before the drain */
    atomic_uint n_turns;   /* that they have had */
    _Atomic enum pfs_lazy_state state;
    struct pfs_page_redo *redo;       /* guarded by turn */
    struct pfs_control_image written; /* what the server believes to be stored; guarded by turn */
    int server_pidfd;                 /* guarded by turn */

    _Atomic pid_t server;
    _Atomic pid_t reader; /* of the skeleton; 0: none yet; -1: it has been read to its end */
    atomic_bool has_read_start;
    atomic_bool has_redone;
};

/* Whether pages may be pending. */
static inline bool pfs_lazy_is_active(enum pfs_lazy_state state)
{
    return state == PFS_LAZY_REPLAYING || state == PFS_LAZY_RUNNING;
}

/* Errors: PFS_EIO it is lost. */
int pfs_lazy_check(const struct pfs_lazy_recovery *z) PFS_MUST_USE;
/* Redo the pending pages among these blocks of a file. */
int pfs_lazy_redo(struct pfs_lazy_recovery *z, const struct pfs_lazy_file *f, uint64_t from,
                  uint64_t to) PFS_MUST_USE;
/* End the recovery; if the server runs, after redoing all pages. Errors: PFS_EBUSY it is still
 * starting, and may be alive; those of redo. */
int pfs_lazy_drain(struct pfs_lazy_recovery *z, bool server_may_live) PFS_MUST_USE;
/* Replace the stored control file. The caller has the turn. */
int pfs_lazy_store_control(struct pfs_lazy_recovery *z,
                           const struct pfs_control_image *image) PFS_MUST_USE;

#endif
