/* Connections to safekeepers that all volumes of a process share. A *trunk* is a connection that
 * multiplexes many logical connections, its *channels* (channel.h). There is one trunk to each
 * address, and one thread, which drives the trunks and all their users, such as quorums and
 * followers. A user then needs no thread and no descriptor.
 *
 * A trunk is dialled while some link (links.h) holds it, with pauses of up to a second, and kept
 * for as long as it stays open. The log says once that a safekeeper is missing, and when it is
 * back.
 *
 * A trunk gets no new channel once our certificates were reloaded, or the safekeeper's has expired.
 * It is *retired* then: a new one is dialled, and the old one stays until its last channel closes.
 *
 * A trunk with channels has a heartbeat each second, so its users need none while they are idle. If
 * a heartbeat isn't answered before the next, the trunk is *silent*, and all users are woken.
 *
 * The thread works in rounds: it reads the trunks, gives a *turn* (one call of the `turn` callback)
 * to each user that is woken or due, and then sends what the users have queued. Deadlines that are
 * far away are put off a little, so that users share wake-ups.
 *
 * Threads: any. The lock isn't held during a turn; only that of net/tls.h is taken under it. */
#ifndef PFS_CONSENSUS_LINK_TRUNKS_H
#define PFS_CONSENSUS_LINK_TRUNKS_H

#include <jansson.h>
#include <stdatomic.h>

#include "consensus/link/channel.h"
#include "net/poller.h"

struct pfs_trunks;

/* Starts the thread. tls is borrowed; NULL: plain. Errors: PFS_ENOMEM, PFS_EIO. */
int pfs_trunks_create(struct pfs_tls *tls, struct pfs_trunks **out) PFS_MUST_USE;
/* All users must have left. trunks may be NULL. */
void pfs_trunks_destroy(struct pfs_trunks *trunks);

/* [ { "address", "state": "open", "connecting", "closed" or "retired", "why",
 * "channels" } ]; NULL: out of memory. */
json_t *pfs_trunks_status(struct pfs_trunks *trunks);

/* --- users ------------------------------------------------------------------------------------ */

/* What all users have in common. */
struct pfs_trunks_shared {
    struct pfs_tls *tls;
    struct pfs_poller poller; /* for connections of a user's own; the tag is the user */
    unsigned beat_ms;         /* heartbeats are sent this long before each full second */
    atomic_uint silent;       /* number of trunks whose heartbeat went unanswered */
    /* Bytes that followers have received but nobody has applied yet. */
    atomic_ullong followed_bytes;
};

#define PFS_BEAT_MS 1000

/* When heartbeats are due next. */
static inline uint64_t pfs_next_beat_ms(uint64_t now_ms, unsigned beat_ms)
{
    return now_ms + PFS_BEAT_MS - (now_ms + beat_ms) % PFS_BEAT_MS;
}

/* Get the state that all users share. It lives as long as `trunks`. */
struct pfs_trunks_shared *pfs_trunks_shared(struct pfs_trunks *trunks);

/* A user of the trunks, such as a quorum or a follower, which embeds this struct. */
struct pfs_trunks_user {
    struct pfs_trunks *trunks; /* NULL: it hasn't joined any */
    /* Runs one turn of the user. Must not wait for the network or a disk. Returns when the next
     * turn is due at the latest, by pfs_mono_ms(); UINT64_MAX: only when it is woken. */
    uint64_t (*turn)(void *ctx);
    void *ctx;

    /* Private; guarded by the lock. */
    struct pfs_trunks_user *next, *next_woken;
    uint64_t due_ms;
    bool joined, woken;
};

/* Begin to give turns to a user whose first three fields are set. Until then, waking it does
 * nothing. */
void pfs_trunks_join(struct pfs_trunks_user *user);
/* Stop giving turns to a user. Returns after the user's last turn, once its output has been offered
 * to the sockets. Its links must have been released. Don't call this in a turn, or with a lock that
 * turns take. */
void pfs_trunks_leave(struct pfs_trunks_user *user);
/* Give the user a turn soon. If its turn is running now, it gets another one afterwards. */
void pfs_trunks_wake(struct pfs_trunks_user *user);
/* Memory for use within one turn, aligned like malloc's. NULL: out of memory. */
void *pfs_trunks_scratch(struct pfs_trunks *trunks, size_t bytes);

/* --- channels --------------------------------------------------------------------------------- */

/* An address to which a trunk is kept. */
struct pfs_trunk_link;

/* Keep a trunk to this address connected until pfs_trunks_put() is called. NULL: out of memory. */
struct pfs_trunk_link *pfs_trunks_hold(struct pfs_trunks *trunks, const char *address);
void pfs_trunks_put(struct pfs_trunk_link *link);

/* Open a channel that wakes the user. Errors: PFS_EAGAIN the trunk isn't open, the message says
 * why, and the user is woken when that changes; PFS_ENOMEM. */
int pfs_trunks_connect(struct pfs_trunk_link *link, struct pfs_trunks_user *user,
                       const struct pfs_greeting *own, struct pfs_conn **out) PFS_MUST_USE;

/* Open a channel for a thread that drives it itself, if there is an open trunk to the address.
 * NULL: there is none, or it can't take another channel. */
struct pfs_conn *pfs_trunks_try(struct pfs_trunks *trunks, const char *address,
                                const struct pfs_greeting *own, struct pfs_channel_watcher watcher);

#endif
