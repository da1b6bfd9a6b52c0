/* A mount's lease, which makes the pageserver retain the states (branch and LSN) that the mount
 * reads: the states that its stores are based on, and those that are pinned in its volume. One KEEP
 * call (calls.h) lists them all. It is sent whenever they have changed, and every quarter of
 * PFS_SERVED_KEEP_S. Threads: any, except where noted. */
#ifndef PFS_SERVE_STATE_LEASE_H
#define PFS_SERVE_STATE_LEASE_H

#include <pthread.h>

#include "base/workers.h"
#include "fs/serve/calls.h"

struct pfs_volume;

/* A state on the pageserver that a store is based on; embedded in its user. */
struct pfs_leased {
    struct pfs_leased *next, **prev;
    uint32_t branch;
    pfs_lsn lsn;
};

struct pfs_state_lease {
    struct pfs_caller *caller;
    uint64_t id;
    pthread_mutex_t mu; /* a leaf lock; guards the next four fields */
    uint64_t epoch;     /* the sequence number (*epoch*) of the last list of states */
    uint64_t settled;   /* all STATE calls of earlier epochs have ended */
    unsigned asking;    /* STATE calls under way */
    struct pfs_leased *states;

    /* Used only by the thread that renews the lease. */
    struct pfs_volume *volume;
    struct pfs_task task;
    struct pfs_buf sent; /* the last list that the pageserver has acknowledged */
    uint64_t sent_epoch; /* its epoch; 0: none */
    uint64_t renew_ns;   /* monotonic: when it is to be sent even if nothing has changed */
    unsigned lost;       /* the number of states that the pageserver refused in its last answer */
};

/* Initialize the lease. Borrows `caller`. */
void pfs_state_lease_init(struct pfs_state_lease *l, struct pfs_caller *caller);
void pfs_state_lease_release(struct pfs_state_lease *l);

/* Set the volume whose pins the lease lists; `vol` is borrowed. States that earlier STATE calls
 * have requested are part of the lease, too. Threads: one. */
void pfs_state_lease_begin(struct pfs_state_lease *l, struct pfs_volume *vol);
/* Send the list of states, if it has changed or is due. Returns the time at which the next renewal
 * is due. Waits while no pageserver answers. Threads: one at a time. */
uint64_t pfs_state_lease_renew(struct pfs_state_lease *l);
/* Begin the lease, and renew it in a task until it is stopped, which must be before the volume is
 * closed. Errors: PFS_EIO no thread can be started. */
int pfs_state_lease_start(struct pfs_state_lease *l, struct pfs_volume *vol,
                          struct pfs_workers *workers) PFS_MUST_USE;
void pfs_state_lease_stop(struct pfs_state_lease *l);
/* Report that a pin of the volume was added or removed. Never waits. */
void pfs_state_lease_changed(struct pfs_state_lease *l);

/* Put the lease into a STATE call that is about to be made. When the call has finished, call
 * pfs_state_lease_asked() with the state that it has returned, or NULL. */
void pfs_state_lease_asks(struct pfs_state_lease *l, struct pfs_call *call);
void pfs_state_lease_asked(struct pfs_state_lease *l, struct pfs_leased *state);
/* Remove a state that is no longer needed from the lease. */
void pfs_state_lease_drop(struct pfs_state_lease *l, struct pfs_leased *state);

#endif
