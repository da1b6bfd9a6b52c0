/* Internals of follower.h. Private to consensus/client/follower*.c.
 *
 *   follower.c        the object, its branches, and the pieces for its users
 *   follower_links.c  connections to safekeepers, and what arrives on them
 *
 * All state is guarded by mu. The follower's thread releases it only while it waits for events.
 * Other threads may send messages too, and then wake that thread. */
#ifndef PFS_CONSENSUS_CLIENT_FOLLOWER_IMPL_H
#define PFS_CONSENSUS_CLIENT_FOLLOWER_IMPL_H

#include <pthread.h>
#include <stdbool.h>

#include "consensus/client/follower.h"
#include "consensus/link/links.h"
#include "consensus/subscription.h"
#include "wal/record.h"

#define FOLLOWER_BUCKETS 1024

/* A safekeeper. Subscriptions (consensus/subscription.h) identify it by its index in `sources`. */
struct f_source {
    struct pfs_link *link; /* NULL: this entry is unused */
    uint64_t in_bytes;     /* received up to the last tick */
};

struct f_piece {
    struct pfs_followed shown; /* must be first: users have a pointer to it */
    struct f_piece *next;
    struct f_branch *branch;
};

struct f_branch {
    struct f_branch *next; /* in its bucket */
    uint32_t id;
    struct pfs_subscription core;
    bool over;                    /* the journal is gone: nothing more will arrive */
    bool logged_damage;           /* the log says that its journal is damaged somewhere */
    struct f_piece *first, *last; /* received journal, queued for pfs_follower_next() */
    bool ready;                   /* in the list of branches that next() chooses from */
    struct f_branch *next_ready;
    struct f_piece *out; /* the piece that the user is applying; NULL: none */
    bool removed;        /* free the branch when `out` is given back */
};

/* Work area for pfs_span_verify(). */
struct f_scratch {
    unsigned char bytes[(size_t)PFS_MESSAGE_DATA_MAX + PFS_RECORD_MAX];
    struct pfs_entry entries[PFS_RECORD_ENTRIES_MAX];
};

struct pfs_follower {
    struct pfs_follower_config config;
    pthread_mutex_t mu;
    pthread_cond_t some; /* a branch is ready, or the follower was stopped; monotonic clock */
    pthread_t thread;
    struct pfs_poller poller;
    /* With shared connections (trunks.h), this replaces the thread and the poller. */
    struct pfs_trunks_user user;
    uint64_t tick_ms; /* time of the next tick; UINT64_MAX: the subscriptions are idle */
    bool ending, stopped;
    uint64_t id;            /* of this follower as a node */
    struct pfs_links links; /* paused while too much received journal is queued */
    struct f_source sources[PFS_SOURCES_MAX];
    struct f_branch *buckets[FOLLOWER_BUCKETS];
    struct f_branch *first_ready, *last_ready;
    uint64_t queued_bytes;
    struct f_scratch *scratch; /* with trunks, this points to their scratch memory */
};

/* --- follower.c ------------------------------------------------------------------------------- */

struct f_branch *follower_find(struct pfs_follower *f, uint32_t branch);
/* Queue the journal that was verified in f->scratch, which is len bytes. Errors: PFS_ENOMEM. */
int follower_queue(struct pfs_follower *f, struct f_branch *b, const struct pfs_message *m,
                   size_t len) PFS_MUST_USE;
/* Queue an empty piece, which tells the user that the safekeepers have dropped the journal below
 * `first`. */
void follower_queue_end(struct pfs_follower *f, struct f_branch *b, pfs_lsn first);
/* Whether messages can be sent to this source. */
static inline bool follower_is_open(const struct pfs_follower *f, unsigned source)
{
    return f->sources[source].link && f->sources[source].link->open;
}

/* --- follower_links.c ------------------------------------------------------------------------- */

/* Send the FOLLOW messages of a subscription. Threads: any, with mu. */
void follower_send(struct pfs_follower *f, const struct f_branch *b,
                   const struct pfs_follows *follows);
/* Initialize f->links as an empty set. */
void follower_links_init(struct pfs_follower *f);
/* Have a link to each of these addresses, and no others. Errors: PFS_ENOMEM some are missing. */
int follower_links_set(struct pfs_follower *f, const struct pfs_members *members) PFS_MUST_USE;
/* Subscribe a new branch on all open links. */
void follower_subscribe(struct pfs_follower *f, struct f_branch *b);
/* Run the once-a-second tick of all subscriptions. Returns false if that has changed nothing: then
 * further ticks won't either, until something else happens. */
bool follower_tick(struct pfs_follower *f);

#endif
