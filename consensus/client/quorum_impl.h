/* Internals of quorum.h. Private to consensus/client/quorum*.c.
 *
 *   quorum.c          the object, the loop
 *   quorum_links.c    connections to safekeepers
 *   quorum_branch.c   runs a branch's proposer: passes events, carries out actions
 *   quorum_stream.c   sends journal in batches
 *   quorum_acquire.c  becoming the writer of a branch
 *   quorum_hold.c     becoming its leader, without its files
 *   quorum_presence.c heartbeats of the connections; waiting for another writer to leave
 *   quorum_writer_name.c  takeovers that may fence only a writer with a given name
 *   quorum_local.c    a branch's files before it is open
 *   quorum_fetch.c    reading a branch that others write
 *   quorum_replica.c  the functions that the journal calls
 *   quorum_wait.c     waiting for a commit
 *   quorum_members.c  learns and changes the members
 *   quorum_live.c     tells the safekeepers which branches still exist
 *   quorum_published.c  tells them what they may drop
 *   quorum_status.c   watches whether there is a quorum, for log and status
 *
 * All state is guarded by mu, except atomics. One thread at a time is the driver (quorum.c): only
 * it waits in epoll, and frees links and connections. Other threads wake the driver when they have
 * changed something that the loop acts on. A *turn* is one iteration of the loop. *Trunks* are
 * connections that all volumes of a process share (consensus/link/trunks.h). Names in capitals are
 * messages (consensus/message.h). */
#ifndef PFS_CONSENSUS_CLIENT_QUORUM_IMPL_H
#define PFS_CONSENSUS_CLIENT_QUORUM_IMPL_H

#include <pthread.h>
#include <semaphore.h>
#include <stdatomic.h>

#include "base/workers.h"
#include "consensus/client/quorum.h"
#include "consensus/learner.h"
#include "consensus/link/links.h"
#include "consensus/proposer.h"
#include "wal/rawlog.h"
#include "wal/record.h"

/* For this long after a thread has waited for a commit, the quorum's own thread leaves the driver
 * role to waiting threads. Under load, the quorum's thread wakes at this interval. Journal that
 * nobody waits for is batched for the same time anyway. */
#define PFS_QUORUM_LEASE_NS (10 * PFS_NS_PER_S / 1000)

/* This much new journal is sent immediately, even if nobody waits for it. */
#define PFS_QUORUM_EAGER_BYTES (UINT64_C(1) << 20)

#define PFS_QUORUM_BUCKETS 256

/* What the quorum keeps for each of its links. */
struct q_link {
    struct pfs_link base;
    bool live_sent;          /* q->live was sent on this connection */
    uint64_t published_sent; /* q->published was sent on this connection up to this serial number */
    bool keeps_all;          /* the safekeeper has answered that it never drops journal */
    uint64_t full_ms;        /* when it last refused journal because its disk was full; 0: never */
    uint64_t asked_ms; /* when the oldest unanswered message was sent; 0: none is unanswered */
};

static inline struct q_link *q_link_of(struct pfs_link *link)
{
    return (struct q_link *)link;
}

/* A thread waiting for a commit; lives on its stack. */
struct q_waiter {
    struct q_waiter *next;
    pfs_lsn lsn;
    sem_t woken;
    bool asked; /* the thread was woken to become the driver, but hasn't noticed yet */
    bool over;  /* the wait is over, and the waiter was removed from its list */
    bool done;  /* `lsn` is committed; if only `over` is set, it never will be */
};

/* Progress of requested journal, which may take long to arrive. */
struct q_transfer {
    uint64_t in;    /* bytes received on that connection up to the last tick */
    unsigned ticks; /* number of ticks since the request */
};

/* What a safekeeper last said about another writer. */
struct q_writer {
    uint64_t witness, silence_ms;
    char address[PFS_ADDRESS_MAX];
};

/* A safekeeper that has refused a branch's journal for lack of disk space. */
struct q_full {
    struct pfs_peer_id node; /* id 0: this entry is unused */
    uint64_t probe_ms;       /* when it may get the next probe */
    pfs_lsn probe_end;       /* once it has the journal up to this LSN, it has free space again */
};

/* A branch that is open, or is being acquired. */
struct q_branch {
    struct pfs_replica base;
    struct pfs_quorum *q;
    struct q_branch *next, *next_in_bucket;
    struct pfs_segment_id id;
    bool fresh;
    enum pfs_acquire_mode mode;
    /* Ignore the leaders up to this term, or silent for longer than `silence_ms`
     * (pfs_proposer_start). */
    pfs_term overruled;
    uint64_t silence_ms;
    bool endless;        /* wait without a time limit for another writer to leave */
    bool logged_waiting; /* the wait has been logged */
    struct q_writer writer;
    uint64_t told_ms;  /* when the branch's last heartbeat was sent */
    pfs_lsn told_trim; /* the trim LSN in that heartbeat */

    /* If the branch is only held (quorum_hold.c): the number of threads that hold it. */
    unsigned holders;
    bool resends;  /* pfs_quorum_resend() is sending a dead writer's uncommitted local journal */
    pfs_lsn first; /* where the local journal begins; nothing below is read */
    pfs_lsn have;  /* where it ended before it was acquired */
    /* If `fresh` (never replicated before): the safekeepers get the journal from this LSN on. */
    pfs_lsn from;
    bool started;     /* the proposer was started */
    bool leads;       /* the proposer was elected */
    unsigned n_asked; /* number of safekeepers that the proposer was started with */
    uint64_t began_ms;
    uint64_t tick_ms;
    uint64_t announce_ms; /* when to tell the safekeepers the last commit; 0: they know it */
    pfs_lsn stands_at;    /* the position at the last check for a stalled commit or election */
    /* Since when `stands_at` hasn't moved; 0: the branch isn't waiting (quorum_status.c). */
    uint64_t stands_ms;
    struct pfs_proposer p;
    struct pfs_actions actions;
    unsigned carried; /* number of actions already carried out */

    /* Until the branch is acquired, the thread in acquire() carries out slow actions. */
    struct pfs_rawlog *log;
    /* The acquiring thread is carrying out actions.at[carried]; the proposer must get no events
     * meanwhile. */
    bool busy;
    unsigned char *copy; /* a copy of that action's data */
    struct q_transfer transfer;
    pthread_cond_t turned;

    struct pfs_journal *journal; /* set by attach */
    _Atomic pfs_lsn end;         /* end of the journal: see pfs_replica_ops.written */
    _Atomic pfs_lsn streamed;    /* the loop has noticed the journal up to here */
    /* New journal that nobody waits for is batched until this time (quorum_stream.c). */
    uint64_t collect_ms;
    atomic_bool collects;      /* the loop will check `end` at `collect_ms`, without being woken */
    _Atomic pfs_lsn committed; /* the proposer's commit LSN, once it leads */
    struct q_waiter *waiters;
    struct q_full full[PFS_PEERS_MAX];
    bool is_read; /* the reader task (quorum_stream.c) is reading the journal, without mu */
    unsigned awaiting_reader; /* number of threads waiting for `is_read` to be cleared */
    pfs_term marked;          /* the term in which pfs_quorum_mark_led() marked the branch */
    int err;                  /* the error with which the branch has failed permanently */
    char why[256];
    bool unreported; /* config.lost must still be called */
};

/* The state of one fetch or barrier on a branch. The calling thread does the slow work, outside the
 * event loop. */
struct q_learner {
    struct pfs_quorum *q;
    struct q_learner *next;
    struct pfs_segment_id id;
    bool asks;     /* it is a barrier, and has no files */
    bool may_lead; /* our certificate allows leading the branch */
    bool started;  /* `core` was started */
    struct pfs_learner core;
    struct pfs_actions actions;
    unsigned carried; /* number of actions already carried out */
    /* The calling thread is carrying out actions.at[carried]; the learner must get no events
     * meanwhile. */
    bool busy;
    unsigned char *copy; /* a copy of that action's data */
    struct pfs_rawlog *log;
    struct q_transfer transfer;
    uint64_t tick_ms;
    uint64_t moved_ms;   /* when it began, or last made progress */
    bool logged_waiting; /* the log says that it is waiting */
    bool logged_damage;  /* the log says that it received damaged journal */
    pthread_cond_t turned;
};

/* Journal bytes read for sending, shared by all links that need the same. */
struct q_batch {
    const struct q_branch *branch;
    pfs_lsn begin, limit;      /* requested */
    struct pfs_span span;      /* actually read */
    unsigned char *data;       /* PFS_RECORD_MAX, and as much again for verifying */
    struct pfs_entry *entries; /* for verifying records: PFS_RECORD_ENTRIES_MAX */
};

/* How much of a branch is in layers in object storage. */
struct q_published {
    uint32_t branch; /* the last branch that used this slot */
    pfs_lsn lsn;
    uint64_t serial; /* `published_serial` at this entry's last change; 0: nothing is known */
};

struct pfs_quorum {
    struct pfs_replication base;
    atomic_bool sleeping; /* the driver is waiting in epoll, or about to */
    atomic_bool news;     /* a journal has grown */
    atomic_bool wanted;   /* a thread is about to need the role of the driver */
    pthread_mutex_t mu;
    struct pfs_quorum_config config; /* with the current members */
    struct pfs_members next;         /* the new members, during a membership change */
    /* Signaled when a node was learned, a membership change is complete, a branch was removed, the
     * reader has finished a read, or the quorum is stopped. Uses the monotonic clock. */
    pthread_cond_t changed;
    pthread_cond_t idle; /* our thread has something to do; monotonic clock */
    pthread_t thread;
    uint64_t files_ns; /* when our thread last checked the certificate files */
    struct pfs_poller poller;
    struct pfs_trunks_user user; /* with trunks, these three replace the thread and the poller */
    struct pfs_task reporter, reader;
    bool timers_paused; /* see pfs_quorum_idle_until_ms() */
    bool driven;        /* there is a driver */
    uint64_t driven_ns; /* when the current driver began */
    uint64_t waited_ns; /* when a thread last began to wait, or stopped driving */
    bool ending, stopped;
    bool unreported; /* config.lost must be called for a branch */
    bool more;       /* the last turn left something to send */
    uint64_t now_ms;
    unsigned beat_ms; /* heartbeats are sent this many milliseconds before each full second */
    uint64_t next_beat_ms;
    bool leaving; /* all branches are about to be released (pfs_quorum_leaving()) */
    /* How long to wait for another writer to leave (pfs_quorum_set_patience()). */
    unsigned patience_ms;
    /* Don't fence an active leader of branch 0 whose term is above `own_term`
     * (pfs_quorum_spare_owner()). */
    bool spares_owner;
    pfs_term own_term;
    uint64_t check_ms; /* the earliest time to check again whether there is a quorum */
    bool unchecked;    /* links or members have changed since the last check */
    struct pfs_links links;
    struct q_branch *branches;
    struct q_branch *buckets[PFS_QUORUM_BUCKETS]; /* the same branches, by their numbers */
    struct q_learner *learners;
    struct q_batch batch;
    unsigned char *live; /* data of the LIVE message (message.h), for all links; NULL: none yet */
    uint32_t live_len, live_end;
    /* A branch that was deleted after `live` was sent to the safekeepers; or 0. */
    uint32_t deleted;
    struct q_published *published; /* indexed by the branch's slot (wal/branch_id.h) */
    uint32_t n_published;
    uint64_t published_serial;
    bool fenced; /* branch 0 was fenced: nothing can be written any more */
    char why[256];
    uint64_t missed_ms; /* since when the quorum is missing; 0: it isn't */
    bool missed_logged;
    /* `waits`: a branch is waiting for the safekeepers; `stands`: a branch has been stalled for a
     * long time. */
    bool waits, stands;
};

/* --- quorum.c --------------------------------------------------------------------------------- */

/* Wake the driver if it is waiting. Threads: any, with or without mu. */
bool pfs_quorum_wake_driver(struct pfs_quorum *q);
/* Like pfs_quorum_wake_driver(), but if there is no driver, make some thread become the driver. The
 * caller holds mu. */
void pfs_quorum_wake(struct pfs_quorum *q);
/* Become the driver, run the loop until *over is set (for one turn if `over` is NULL), and give up
 * the role. Releases mu while waiting for events. */
void pfs_quorum_drive(struct pfs_quorum *q, const bool *over);

/* --- quorum_links.c --------------------------------------------------------------------------- */

/* Set up q->links, with a link to each member. */
void pfs_quorum_links_init(struct pfs_quorum *q);
/* Update the links: to the members and to nodes that the branches know of, and to no others. */
void pfs_quorum_links_update(struct pfs_quorum *q);
/* Send a message, which may get lost. The link must be open. */
void pfs_quorum_link_send(struct pfs_quorum *q, struct pfs_link *link,
                          const struct pfs_segment_id *whose, const struct pfs_message *m);
/* Whether the link's safekeeper has recently refused journal because its disk was full. */
bool pfs_quorum_link_full(const struct pfs_quorum *q, struct pfs_link *link);
/* Whether the safekeeper is connected, and answers. */
bool pfs_quorum_link_alive(const struct pfs_quorum *q, struct pfs_link *link);

/* --- quorum_branch.c -------------------------------------------------------------------------- */

/* Start the proposer, if enough nodes to ask are known. */
void pfs_quorum_branch_start(struct q_branch *b);
void pfs_quorum_branch_connected(struct q_branch *b, struct pfs_peer_id node);
void pfs_quorum_branch_disconnected(struct q_branch *b, struct pfs_peer_id node);
void pfs_quorum_branch_receive(struct q_branch *b, const struct pfs_message *m);
void pfs_quorum_branch_tick(struct q_branch *b);
/* Tell the safekeepers the last commit LSN, because no further journal has carried it. */
void pfs_quorum_announce_commit(struct q_branch *b);
/* Carry out the proposer's actions, from actions.at[carried] on. */
void pfs_quorum_branch_carry_out(struct q_branch *b);
/* Make our thread call config.lost. */
void pfs_quorum_report_loss(struct q_branch *b);
/* Fail the branch permanently. */
void pfs_quorum_branch_lose(struct q_branch *b, int err, const char *why);
/* Add a branch to the quorum. */
void pfs_quorum_branch_add(struct q_branch *b);
struct q_branch *pfs_quorum_branch_find(struct pfs_quorum *q, uint32_t branch);
/* Check whether the branch's files may be opened. Errors: PFS_EBUSY it is acquired, or being
 * fetched. The caller holds mu. */
int pfs_quorum_branch_check_free(struct pfs_quorum *q, uint32_t branch) PFS_MUST_USE;
/* Whether requested data is still arriving from `node`, however slowly. Requesting it again would
 * send it twice. */
bool pfs_quorum_is_receiving(struct pfs_quorum *q, struct pfs_peer_id node,
                             struct q_transfer *transfer);
/* Take a branch off the quorum. A leader first announces its last commit, and that it no longer
 * writes. The caller holds mu. */
void pfs_quorum_branch_remove(struct q_branch *b);
/* Free a branch. If it is listed, take mu and remove it first. */
void pfs_quorum_branch_free(struct q_branch *b, bool listed);

/* --- quorum_stream.c -------------------------------------------------------------------------- */

/* Send available journal, as much as the connections accept. Returns when it must be called
 * again (monotonic, in ms). */
uint64_t pfs_quorum_stream(struct pfs_quorum *q);
/* Record that this safekeeper has no disk space for the branch's journal. It then gets only an
 * occasional small batch (a *probe*), until it accepts one. */
void pfs_quorum_stream_refused(struct q_branch *b, struct pfs_peer_id node);
/* Allocate a batch. False: out of memory; it must be released even then. */
bool pfs_quorum_batch_init(struct q_batch *batch);
void pfs_quorum_batch_release(struct q_batch *batch);
/* Run the task q->reader, which reads and sends older journal, so that the trunks' thread needn't
 * wait for the disk. */
uint64_t pfs_quorum_run_reader(void *quorum);
/* Wait until the reader task isn't reading this branch. Call this before freeing the branch or
 * removing one of its files. The caller holds mu, which may be released meanwhile. */
void pfs_quorum_await_reader(struct q_branch *b);

/* --- quorum_acquire.c, quorum_replica.c, quorum_wait.c ---------------------------------------- */

/* The implementations of pfs_replication_ops.acquire, of `pfs_replica_ops`, and of
 * pfs_replica_ops.wait. */
int pfs_quorum_acquire(struct pfs_replication *all, const struct pfs_acquire *how,
                       struct pfs_replica **out, pfs_lsn *end_out) PFS_MUST_USE;
extern const struct pfs_replica_ops pfs_quorum_replica_ops;
/* Wait until everything below `lsn` is committed. The caller holds no lock. */
int pfs_quorum_wait(struct pfs_replica *base, pfs_lsn lsn) PFS_MUST_USE;
/* Wake the threads whose LSN is now committed, or all of them if the branch is lost. */
void pfs_quorum_wake_waiters(struct q_branch *b);
/* Wake a waiting thread to become the driver. Returns false if none is waiting. */
bool pfs_quorum_pass_on(struct pfs_quorum *q);

/* Add the branch to the quorum, and start its proposer. The caller holds mu. */
int pfs_quorum_begin(struct pfs_quorum *q, struct q_branch *b) PFS_MUST_USE;

/* --- quorum_hold.c ---------------------------------------------------------------------------- */

/* Lead a branch without writing to it, and release it again. These implement
 * pfs_replication_ops.hold and `let_go`. */
int pfs_quorum_hold(struct pfs_replication *all, const struct pfs_segment_id *id,
                    enum pfs_acquire_mode mode, pfs_lsn *end_out) PFS_MUST_USE;
void pfs_quorum_let_go(struct pfs_replication *all, uint32_t branch);

/* --- quorum_writer_name.c --------------------------------------------------------------------- */

/* Return the proposer id `id` with a hash of config.writer in its upper half, if config.writer is
 * set. */
uint64_t pfs_quorum_name_id(const struct pfs_quorum *q, uint64_t id);
/* The term in which a writer of config.takeover_from leads the branch. 0: none does, or most
 * safekeepers don't answer. Called without mu. */
pfs_term pfs_quorum_term_to_take(struct pfs_quorum *q, const struct pfs_segment_id *id);

/* --- quorum_presence.c ------------------------------------------------------------------------ */

/* When heartbeats are due next: at the same moment for all, so that they share one wake-up. */
uint64_t pfs_quorum_next_beat_ms(const struct pfs_quorum *q);
/* Send a BEAT on each connection. There must be a branch. */
void pfs_quorum_beat(struct pfs_quorum *q);
/* Whether the branch needs no heartbeat of its own now: its safekeepers are up to date, so the
 * connection's BEAT is enough. */
bool pfs_quorum_branch_is_idle(struct q_branch *b);
/* If the quorum is idle and the trunks' heartbeats are enough, the quorum may *doze*: its timers
 * need no turn before the returned time. Returns 0 if the quorum may not doze. */
uint64_t pfs_quorum_idle_until_ms(const struct pfs_quorum *q);
/* Wake a dozing quorum after a change that needs timers. Does nothing if the quorum isn't
 * dozing. */
void pfs_quorum_resume_timers(struct pfs_quorum *q);
/* Remember the writer that a PRESENCE names. */
void pfs_quorum_note_writer(struct q_branch *b, const struct pfs_message *m);
/* Fail the branch with PFS_EBUSY if it still has another writer after `patience_ms`. Returns true
 * in that case. */
bool pfs_quorum_give_up_if_written(struct q_branch *b);
/* Wait a moment for the branch's election to make progress. Called with mu. Errors:
 * PFS_ECANCELED. */
int pfs_quorum_await_turn(struct q_branch *b) PFS_MUST_USE;

/* --- quorum_local.c --------------------------------------------------------------------------- */

/* Whether the files have committed journal up to *have_out >= lsn. Then a fetch needn't open them
 * for writing, which reads the rest of a segment and syncs it. */
bool pfs_quorum_local_has(const struct pfs_acquire *how, pfs_lsn lsn, pfs_lsn *have_out);
/* Open the existing files. They then contain [*first_out, *have_out), all of which is known to be
 * committed. What follows is removed, unless `keep` is set because it may be committed, too.
 * *first_out <= how->from <= *have_out. */
int pfs_quorum_local_open(const struct pfs_acquire *how, bool keep, struct pfs_rawlog **out,
                          pfs_lsn *first_out, pfs_lsn *have_out) PFS_MUST_USE;

/* --- quorum_fetch.c --------------------------------------------------------------------------- */

/* Copy committed journal to the local files. Implements pfs_replication_ops.fetch. */
int pfs_quorum_fetch(struct pfs_replication *all, const struct pfs_acquire *how, pfs_lsn to,
                     pfs_lsn *end_out) PFS_MUST_USE;
/* Find a committed LSN that covers all acknowledged writes. Implements
 * pfs_replication_ops.barrier. */
int pfs_quorum_barrier(struct pfs_replication *all, const struct pfs_segment_id *id,
                       pfs_lsn *out) PFS_MUST_USE;
/* Pass events to the running fetches and barriers. Call the first function after connections were
 * made or lost, the second for each message, and the third regularly; it returns when to call it
 * again. */
void pfs_quorum_learners_sync_peers(struct pfs_quorum *q);
void pfs_quorum_learners_receive(struct pfs_quorum *q, uint32_t branch,
                                 const struct pfs_message *m);
uint64_t pfs_quorum_learners_tick(struct pfs_quorum *q);

/* --- quorum_live.c ---------------------------------------------------------------------------- */

/* Record which branches still exist. Implements pfs_replication_ops.live. */
void pfs_quorum_live(struct pfs_replication *all, const uint32_t *ids, uint32_t n, uint32_t limit);
/* Whether the branch was deleted, according to the last pfs_quorum_live(). The caller holds mu. */
bool pfs_quorum_is_deleted(const struct pfs_quorum *q, uint32_t branch);
/* Record that one branch was deleted. Implements pfs_replication_ops.deleted. */
void pfs_quorum_deleted(struct pfs_replication *all, uint32_t id);
/* Send LIVE to safekeepers that haven't received it yet. */
void pfs_quorum_send_live(struct pfs_quorum *q);

/* --- quorum_published.c ----------------------------------------------------------------------- */

/* Send PUBLISHED to safekeepers that haven't received the newest yet. */
void pfs_quorum_send_published(struct pfs_quorum *q);
/* Advance the branch's trim LSN to the start of a member's journal, as reported in `position`.
 * Journal that a member has dropped is durable elsewhere, and lagging members must skip it, because
 * they couldn't fetch it. */
void pfs_quorum_see_first(struct q_branch *b, const struct pfs_message *position);

/* --- quorum_status.c -------------------------------------------------------------------------- */

/* Check whether there is a quorum, and log changes. Returns when to call this again. */
uint64_t pfs_quorum_check(struct pfs_quorum *q);
/* List the missing members: "2 at 10.0.0.2:5454 (connection refused), …". */
void pfs_quorum_name_missing(const struct pfs_quorum *q, const struct pfs_members *members,
                             char *text, size_t size);

#endif
