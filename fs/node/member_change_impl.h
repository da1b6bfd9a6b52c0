/* The state of a change of a volume's safekeepers. Private to member_change.c (the task of every
 * node), member_moves.c (the task's part on the node that owns the volume) and member_request.c
 * (begins a change, and waits for it).
 * Lock order: edit_mu, the volume's locks; mu is a leaf. */
#ifndef PFS_NODE_MEMBER_CHANGE_IMPL_H
#define PFS_NODE_MEMBER_CHANGE_IMPL_H

#include "consensus/client/move_progress.h"
#include "fs/node/member_change.h"
#include "fs/node/safekeepers_impl.h"

/* A catalog's current safekeepers, and the set that a change is moving to. */
struct pfs_member_sets {
    struct pfs_members now, next;
};

/* The progress of a change of safekeepers. */
struct pfs_change_progress {
    unsigned moved, branches;
    uint64_t lack_bytes;
    /* The change waits only for writers that don't take part, or a branch is damaged. */
    bool needs_help;
    int err;             /* nonzero: why this node can no longer complete the change */
    char waits_for[512]; /* what the change is waiting for; "": nothing that needs attention */
};

struct pfs_member_change {
    struct pfs_node *node;
    struct pfs_quorum *quorum;
    struct pfs_task *task;
    pthread_mutex_t edit_mu; /* held while the catalog's sets are read in order to change them */

    /* Only the task uses these fields. */
    struct pfs_member_sets seen; /* the sets in the catalog that was read last */
    struct pfs_members target;   /* the newest of these sets, with addresses that work from here */
    bool moving;      /* a branch that this node leads may not have moved to `target` yet */
    bool unconfirmed; /* the catalog may be older than this node's election for such a branch */
    struct pfs_move_progress progress;

    pthread_mutex_t mu;
    pthread_cond_t changed;          /* the task has run; monotonic clock */
    struct pfs_change_progress news; /* guarded by mu; zeros: there is no change */
};

/* Read the sets in the current catalog. */
void pfs_member_change_sets(struct pfs_member_change *mc, struct pfs_member_sets *out);
/* Replace mc->news, and wake the threads that wait on mc->changed. */
void pfs_member_change_report(struct pfs_member_change *mc, const struct pfs_change_progress *news);

/* Check the progress of the branches, move those without a writer, and complete the change if all
 * have moved. led_left: a branch that this node leads hasn't moved yet. Returns when to call this
 * again. */
uint64_t pfs_member_moves_step(struct pfs_member_change *mc, bool led_left);

#endif
