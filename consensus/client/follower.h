/* Receives the committed journal of a volume's branches from the safekeepers, as others write it.
 * For pageservers. Writers aren't disturbed, and idle branches cost nothing.
 *
 *     add ──▶ next ──▶ apply the piece ──▶ done ──▶ next … ──▶ remove
 *
 * There is one connection to each safekeeper for all branches. Each branch has one safekeeper as
 * its source (consensus/subscription.h), and switches to another when that one dies, lags, or sends
 * damaged journal. Every record is verified on arrival, and is queued until pfs_follower_next()
 * returns it. The queues hold at most `window_bytes` per branch and `buffer_bytes` in total,
 * rounded up to whole records.
 *
 * Threads: any. The follower has a thread of its own, unless it uses trunks. */
#ifndef PFS_CONSENSUS_CLIENT_FOLLOWER_H
#define PFS_CONSENSUS_CLIENT_FOLLOWER_H

#include <jansson.h>
#include <stddef.h>

#include "consensus/members.h"
#include "net/tls.h"
#include "wal/lsn.h"

struct pfs_follower;
struct pfs_trunks;

struct pfs_follower_config {
    uint8_t uuid[16];           /* of the volume */
    struct pfs_members members; /* only the addresses count */
    struct pfs_tls *tls;        /* borrowed; NULL: plain */
    /* The process's shared connections and their thread (consensus/link/trunks.h); borrowed, or
     * NULL. Followers with the same trunks share `buffer_bytes`, but a follower with an empty queue
     * may always receive one more piece. */
    struct pfs_trunks *trunks;
    uint64_t window_bytes; /* 0: 4 MiB */
    uint64_t buffer_bytes; /* 0: 64 MiB */
    /* Called, under the follower's lock, for each piece that next() can return; may be NULL. */
    void (*ready)(void *ctx);
    void *ctx;
};

/* A piece of one branch's journal. */
struct pfs_followed {
    uint32_t branch;
    pfs_lsn begin, end;        /* whole records and pads; empty if `first` is set */
    const unsigned char *data; /* from begin to the end of the last record, or of the last pad's
                                * header; zeros follow up to `end` */
    size_t len;
    pfs_lsn commit; /* how far the journal is known to be committed */
    pfs_lsn first;  /* if not 0: the safekeepers' journal begins only here, and what is missing
                     * since `end` is only in layers. Remove the branch, and add it again */
};

/* Starts the thread. Doesn't wait for connections. Errors: PFS_EINVAL, PFS_ENOMEM, PFS_EIO. */
int pfs_follower_create(const struct pfs_follower_config *config,
                        struct pfs_follower **out) PFS_MUST_USE;
/* Free the follower. All pieces must have been released with pfs_follower_done(). */
void pfs_follower_destroy(struct pfs_follower *f);
/* next() returns PFS_ECANCELED from now on. */
void pfs_follower_stop(struct pfs_follower *f);

/* Follow a branch from lsn on, the end of a record. The safekeepers needn't have the branch yet.
 * Errors: PFS_EEXIST, PFS_ENOMEM. */
int pfs_follower_add(struct pfs_follower *f, uint32_t branch, pfs_lsn lsn) PFS_MUST_USE;
/* Stop following a branch. A piece of it that is still in use must be given back as usual. */
void pfs_follower_remove(struct pfs_follower *f, uint32_t branch);

/* The known commit LSN of a followed branch; 0: the branch isn't followed. */
pfs_lsn pfs_follower_commit(struct pfs_follower *f, uint32_t branch);

/* Wait for the next piece of any branch. Pieces of one branch come in order, and the next one only
 * after the last was given back. Errors: PFS_EAGAIN nothing arrived within timeout_ms;
 * PFS_ECANCELED.
 * Ownership: *out is given back with pfs_follower_done(). */
int pfs_follower_next(struct pfs_follower *f, unsigned timeout_ms,
                      const struct pfs_followed **out) PFS_MUST_USE;
/* Free a piece that was applied, which lets the follower receive more. */
void pfs_follower_done(struct pfs_follower *f, const struct pfs_followed *piece);

/* Use these safekeepers from now on. Errors: PFS_EINVAL the members are invalid, and the old ones
 * stay in use; PFS_ENOMEM. */
int pfs_follower_set_members(struct pfs_follower *f,
                             const struct pfs_members *members) PFS_MUST_USE;

/* { "safekeepers": [ { "address", "state": "open", "connecting" or "closed", "why" } ], "branches":
 * [ { "branch", "received", "commit", "source" (address, null: none) } ], "queued_bytes" }; NULL:
 * out of memory. */
json_t *pfs_follower_status(struct pfs_follower *f);

#endif
