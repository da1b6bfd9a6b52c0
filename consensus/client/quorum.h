/* The writer's side of replication: a volume's connections to its safekeepers, and a proposer
 * (proposer.h) for each open branch. It implements pfs_replication (wal/replica.h) for the volume's
 * stores.
 *
 * Journal is sent as it is written. A thread that waits for a commit continues when a quorum has
 * synced it. One epoll loop serves all connections and proposers. It has a thread of its own, but a
 * thread that waits for a commit runs the loop itself (quorum.c explains why). If the quorum uses
 * *trunks*, the connections that all volumes of a process share (consensus/link/trunks.h), only the
 * trunks' thread runs the loop. A lost connection is made again (consensus/link/links.h). When the
 * quorum is lost, the log names the missing safekeepers, and it reports when the quorum is back.
 * Meanwhile waiting threads keep waiting.
 *
 * A branch whose writer was fenced fails permanently. If branch 0 is fenced (the volume's own
 * journal, see fs/volume/volume_log.h), so is the whole volume. Threads: any. Lock order:
 * quorum->mu is a leaf, except for reading from a journal. */
#ifndef PFS_CONSENSUS_CLIENT_QUORUM_H
#define PFS_CONSENSUS_CLIENT_QUORUM_H

#include <jansson.h>
#include <stdbool.h>
#include <stdint.h>

#include "consensus/config.h"
#include "net/tls.h"
#include "wal/replica.h"

struct pfs_quorum;
struct pfs_trunks;
struct pfs_workers;

struct pfs_quorum_config {
    uint8_t uuid[16]; /* of the journals: pfs_uuid_of_journals() */
    /* Addresses are required; node ids that aren't known yet are zeros. */
    struct pfs_members members;
    struct pfs_tls *tls; /* borrowed; NULL: plain */
    /* Borrowed. If set, the quorum has no thread and no connections of its own, and `lost` is
     * called by a task of `workers` (NULL: the default pool). */
    struct pfs_trunks *trunks;
    struct pfs_workers *workers;
    /* Backpressure: appenders wait while more than this is written to a branch but not committed
     * (pfs_journal_throttle()). 0: 256 MiB. */
    uint64_t behind_bytes;
    /* Called once, by the quorum's thread, when an open branch is permanently fenced (PFS_EFENCED),
     * deleted (PFS_ESTALE) or broken. */
    void (*lost)(void *ctx, uint32_t branch, int err, const char *why);
    void *ctx;
    /* Called, under a lock, when this process has become a journal's writer; it has the journal
     * from the committed LSN `from` on. Called again with term 0 when the process has released the
     * journal. May be NULL. */
    void (*leads)(uint32_t branch, uint64_t term, pfs_lsn from);
    /* If `after_term` isn't 0, this writer replaces a writer that died in that term. The first
     * branch that it acquires must then be `after_branch`, and that branch must have had no other
     * writer since; otherwise acquiring fails with PFS_EFENCED. */
    uint32_t after_branch;
    uint64_t after_term;
    struct pfs_problems *problems; /* borrowed, or NULL */
    /* `writer` is this writer's name. `takeover_from` has the names, joined by '+', of writers that
     * may be fenced even with PFS_ACQUIRE_IF_FREE. Both are borrowed, or NULL. */
    const char *writer, *takeover_from;
};

/* Starts the thread. Doesn't wait for connections. Errors: PFS_EINVAL, PFS_ENOMEM, PFS_EIO. */
int pfs_quorum_create(const struct pfs_quorum_config *config, struct pfs_quorum **out) PFS_MUST_USE;
/* Free the quorum. Every `pfs_replica` acquired from it must have been released. */
void pfs_quorum_destroy(struct pfs_quorum *q);
/* From now on, threads that wait for a quorum, or would have to, get PFS_ECANCELED. This lets a
 * mount shut down without a quorum. */
void pfs_quorum_stop(struct pfs_quorum *q);

/* Tell the safekeepers that all branches are about to be released, so that whoever wants one waits
 * for that, instead of failing. */
void pfs_quorum_leaving(struct pfs_quorum *q);
/* How long PFS_ACQUIRE_IF_FREE waits for another writer to leave before it fails. The default is
 * PFS_QUORUM_PATIENCE_MS. */
#define PFS_QUORUM_PATIENCE_MS 1000
void pfs_quorum_set_patience(struct pfs_quorum *q, unsigned ms);
/* From now on branch 0 is acquired only if it is free (has no active leader), even with
 * PFS_ACQUIRE_TAKEOVER. The branch also counts as free if its leader's term is at most `own_term`,
 * or its leader has been silent for three seconds. */
void pfs_quorum_spare_owner(struct pfs_quorum *q, uint64_t own_term);
/* Wait until branch 0 is free or its leader hangs, then hold the branch, and set *term_out to the
 * term of the hold. Release the hold with pfs_replication_ops.let_go.
 * Errors: those of `hold`, but never PFS_EBUSY. */
int pfs_quorum_await_volume(struct pfs_quorum *q, uint64_t *term_out) PFS_MUST_USE;

/* The replication object for the volume's stores. Lives as long as the quorum. */
struct pfs_replication *pfs_quorum_replication(struct pfs_quorum *q);

/* A process on this machine led the journal in `term`, and has died. Send and commit all that the
 * process wrote to the local files; acquiring the journal would drop the uncommitted part.
 * how->from is known to be committed. The leaders of later terms don't matter if they are gone, and
 * wrote nothing. If `always` is set, run an election even if there is nothing to send. Errors:
 * PFS_EFENCED the journal has had another writer since; those of `acquire`. */
int pfs_quorum_resend(struct pfs_quorum *q, const struct pfs_acquire *how, uint64_t term,
                      bool always) PFS_MUST_USE;

/* Wait until the safekeeper at each configured address has reported its id and incarnation. A new
 * volume uses the result as its first configuration. Errors: PFS_ECANCELED; PFS_EBUSY some haven't
 * answered within timeout_ms; the message names them. */
int pfs_quorum_learn(struct pfs_quorum *q, unsigned timeout_ms,
                     struct pfs_members *out) PFS_MUST_USE;

/* Change the members of an acquired or held branch, and wait until the change is complete. Errors:
 * PFS_EINVAL; PFS_EBUSY another change is in progress, or timeout_ms has passed: the message says
 * whether nothing was changed, or the change continues and can be waited for again; PFS_EFENCED,
 * PFS_EIO, PFS_ECANCELED. */
int pfs_quorum_change(struct pfs_quorum *q, uint32_t branch, const struct pfs_members *members,
                      unsigned timeout_ms) PFS_MUST_USE;
/* Whether the branch is open, or being acquired. */
bool pfs_quorum_has(struct pfs_quorum *q, uint32_t branch);
/* Set the current members: connect to them, and disconnect from all others except those that an
 * open branch's configuration still has. Missing node ids are filled in when the safekeepers reply.
 * Errors: PFS_EINVAL. */
int pfs_quorum_set_members(struct pfs_quorum *q, const struct pfs_members *members) PFS_MUST_USE;
/* Like pfs_quorum_set_members(), during a membership change to `next`, which may be empty: connect
 * to both sets, and create new branches on `next`. */
int pfs_quorum_set_change(struct pfs_quorum *q, const struct pfs_members *members,
                          const struct pfs_members *next) PFS_MUST_USE;
/* Mark the branches that this process leads now, for pfs_quorum_move(). Returns whether any of them
 * hadn't been marked in its current term yet. */
bool pfs_quorum_mark_led(struct pfs_quorum *q);
/* Begin to change the members of all marked branches, without waiting. Sets *left if a branch that
 * this process leads or is acquiring doesn't have these members yet; call this again later in that
 * case. Errors: PFS_EFENCED. */
int pfs_quorum_move(struct pfs_quorum *q, const struct pfs_members *members,
                    bool *left) PFS_MUST_USE;
/* Fill in the addresses at which known members answer, which may be newer than those in a
 * configuration. */
void pfs_quorum_locate(struct pfs_quorum *q, struct pfs_members *members);

/* Tell the safekeepers that the branch's journal below `lsn` is in layers in object storage, so
 * that they drop it, whoever writes the branch. Only the volume's owner may call this. For branch
 * 0, `lsn` is the sequence number of the volume's root object (fs/layout/root.h), and the
 * safekeepers are asked whether they drop journal at all. Never waits. */
void pfs_quorum_published(struct pfs_quorum *q, uint32_t branch, pfs_lsn lsn);
/* List the connected safekeepers that don't drop published journal: "safekeeper 2 runs without
 * --trim; …", or "". */
void pfs_quorum_list_untrimmed(struct pfs_quorum *q, char *text, size_t size);

/* Whether too few safekeepers answer at the moment. */
bool pfs_quorum_is_missing(struct pfs_quorum *q);

/* The status as JSON: { "quorum": true, "safekeepers": [ { "id", "address", "state": "open"
 * ("silent": it doesn't answer; "connecting", "closed"), "why", "sent_bytes", "received_bytes",
 * "queued_bytes", "lag_bytes" } ], "branches": [ { "branch", "phase", "term", "written", "commit",
 * "config", "why" } ] }; NULL: out of memory. */
json_t *pfs_quorum_status(struct pfs_quorum *q);

#endif
