/* Internals of trunks.h. The caller of each function here holds mu.
 *
 *   trunks.c        the thread, and the users
 *   trunks_links.c  the connections */
#ifndef PFS_CONSENSUS_LINK_TRUNKS_IMPL_H
#define PFS_CONSENSUS_LINK_TRUNKS_IMPL_H

#include "consensus/link/trunks.h"

struct pfs_trunks {
    struct pfs_trunks_shared shared;
    pthread_t thread;
    void *scratch; /* used only by the thread */
    size_t scratch_bytes;

    pthread_mutex_t mu; /* guards all below, the links, and their trunks and channels */
    pthread_cond_t round_over;
    uint64_t rounds;
    bool asleep, ending;
    struct pfs_trunk_link *links;
    struct pfs_trunks_user *users, *first_woken, **after_woken;
    unsigned n_woken;
    uint64_t due_ms; /* no user is due before this time */
};

/* Wake the trunks' thread for another iteration of its loop. pfs_trunks_wake_user() also makes the
 * thread call one user's `turn` callback, and pfs_trunks_wake_users() that of every user. The first
 * two functions serve as callbacks for channel.h. */
void pfs_trunks_wake_thread(void *trunks);
void pfs_trunks_wake_user(void *user);
void pfs_trunks_wake_users(struct pfs_trunks *all);

/* Read from the trunk for which the poller has returned `tag`. Returns false if the tag identifies
 * a user instead of a trunk. */
bool pfs_trunks_serve(struct pfs_trunks *all, const void *tag, uint64_t now_ms);
/* Before each wait: dial, send, and close connections. Returns when this is due again. */
uint64_t pfs_trunks_settle(struct pfs_trunks *all, uint64_t now_ms);
/* Close and free all trunks, after the thread has exited. */
void pfs_trunks_release_links(struct pfs_trunks *all);

#endif
