/* Private to member_change.c (the task of every node), member_moves.c (its part on the node that
 * has the volume) and member_request.c (begins a change, and waits for it).
 * Lock order: edit_mu, the volume's locks; mu is a leaf. */
#ifndef PFS_NODE_MEMBER_CHANGE_IMPL_H
#define PFS_NODE_MEMBER_CHANGE_IMPL_H

#include "consensus/client/move_progress.h"
#include "fs/node/member_change.h"
#include "fs/node/safekeepers_impl.h"

/* The two sets of a catalog. */
struct pfs_member_sets {
    struct pfs_members now, next;
};

/* How far a change is. */
struct pfs_change_news {
    unsigned moved, branches;
    uint64_t lack_bytes;
    bool needs_help; /* it waits only for writers that don't take part, or a branch is damaged */
    int err;         /* this node can't complete it any more */
    char waits_for[512]; /* "": nothing that needs attention */
};

struct pfs_member_change {
    struct pfs_node *node;
    struct pfs_quorum *quorum;
    struct pfs_task *task;
    pthread_mutex_t edit_mu; /* held while the catalog's sets are read in order to change them */

    /* Only for the task. */
    struct pfs_member_sets seen; /* in the last catalog */
    struct pfs_members target;   /* its newest set, with the addresses that work here */
    bool moving;                 /* a branch that is led here may not have that set yet */
    bool unconfirmed;            /* the catalog may be older than the election for such a branch */
    struct pfs_move_progress progress;

    pthread_mutex_t mu;
    pthread_cond_t changed;      /* the task has run; monotonic clock */
    struct pfs_change_news news; /* guarded by mu; zeros: there is no change */
};

/* Read the sets in the current catalog. */
void pfs_member_change_sets(struct pfs_member_change *mc, struct pfs_member_sets *out);
/* Replace the news, and wake those who wait. */
void pfs_member_change_tell(struct pfs_member_change *mc, const struct pfs_change_news *news);

/* Look how far the branches are, move those without a writer, and end the change if all have moved.
 * led_left: a branch that is led here hasn't. Returns when to call this again. */
uint64_t pfs_member_moves_step(struct pfs_member_change *mc, bool led_left);

#endif
