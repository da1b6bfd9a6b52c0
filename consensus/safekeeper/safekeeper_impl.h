/* Internals of safekeeper.h. Private to consensus/safekeeper/safekeeper*.c.
 *
 *   safekeeper.c           start and end: directory, lock, certificates, listening
 *   safekeeper_loop.c      the event loop: turns and ticks
 *   safekeeper_clients.c   accepted connections: permissions, and where answers go
 *   safekeeper_channels.c  those that share a socket
 *   safekeeper_peers.c     connections to other safekeepers
 *   safekeeper_volumes.c   tables of volumes and branches
 *   safekeeper_branches.c  opens, serves and closes branches, and handles damaged ones
 *   safekeeper_presence.c  whether their leaders are still there
 *   safekeeper_ready.c     whether writers can count on this safekeeper
 *   safekeeper_sync.c      syncs all journals that need it
 *   safekeeper_feeds.c     sends committed journal to followers
 *   safekeeper_space.c     quota and reserve
 *   safekeeper_trim.c      drops journal that is in object storage
 *   safekeeper_root.c      records the newest root of each volume
 *   safekeeper_threads.c   threads for slow operations
 *   safekeeper_report.c    the report as JSON; safekeeper_metrics.c: for Prometheus
 *
 * A *turn* is one iteration of the event loop, and a *tick* is its periodic maintenance. A *trunk*
 * is a connection that multiplexes *channels* (consensus/link/channel.h). A *feed* sends one branch
 * to one follower. A *root* lists a volume's objects in object storage (fs/layout/root.h). Names in
 * capitals are messages (consensus/message.h). Everything belongs to the loop's thread, unless said
 * otherwise. While syncs run in other threads, the loop waits for them, so they may use its data,
 * one at a time under send_mu. */
#ifndef PFS_CONSENSUS_SAFEKEEPER_SAFEKEEPER_IMPL_H
#define PFS_CONSENSUS_SAFEKEEPER_SAFEKEEPER_IMPL_H

#include <jansson.h>
#include <pthread.h>
#include <stdatomic.h>
#include <stdio.h>

#include "base/idle_sockets.h"
#include "base/io.h"
#include "base/uuid.h"
#include "consensus/link/links.h"
#include "consensus/presence.h"
#include "consensus/safekeeper/disk_acceptor.h"
#include "consensus/safekeeper/safekeeper.h"

#define SK_CLIENTS_MAX      1024  /* not counting clients that haven't sent their greeting yet */
#define SK_CHANNELS_MAX     32768 /* in all trunks */
#define SK_ROUTES           8
#define SK_VOLUMES_MAX      4096
#define SK_VOLUME_BRANCHES  65536  /* per volume */
#define SK_BRANCHES_MAX     262144 /* in total */
#define SK_BUCKETS          4096
#define SK_SETTLING_MAX     8      /* idle branches whose commit LSN is saved per tick */
#define SK_OPEN_MAX         1024   /* if more are open, unused ones are closed sooner */
#define SK_IDLE_MS          600000 /* after this time an unused branch is closed */
#define SK_IDLE_FULL_MS     10000  /* replaces SK_IDLE_MS if too many branches are open */
#define SK_DAMAGED_RETRY_MS 10000
#define SK_FAILED_RETRY_MS  1000
#define SK_LOG_AGAIN_MS     60000 /* a persistent problem is logged again after this time */
#define SK_WARNINGS         10    /* number of failed connections logged per second */
#define SK_THREADS          4

/* --- threads: safekeeper_threads.c ------------------------------------------------------------ */

enum sk_kind {
    SK_SYNC,   /* of one branch; in parallel on all threads */
    SK_UPKEEP, /* prepares segments; one at a time */
    SK_READ,   /* reads old journal for followers; one at a time */
    SK_KINDS,
};

/* Embedded in the object that the job is about. May be in one queue at a time. */
struct sk_job {
    struct sk_job *next;
    void (*run)(struct sk_job *job);
};

struct sk_work {
    pthread_mutex_t mu; /* guards all fields below */
    pthread_cond_t wake, done;
    struct sk_job *first[SK_KINDS], *running[SK_KINDS];
    unsigned n_running[SK_KINDS];
    bool stop;
    unsigned n_threads;
    pthread_t threads[SK_THREADS];
};

void sk_work_init(struct sk_work *work);
void sk_work_release(struct sk_work *work);
/* Errors: PFS_ENOMEM. */
int sk_work_start(struct sk_work *work) PFS_MUST_USE;
/* Wait for running jobs, and drop queued ones. */
void sk_work_stop(struct sk_work *work);
/* Queue a job. Returns false if it is queued already. */
bool sk_work_add(struct sk_work *work, enum sk_kind kind, struct sk_job *job);
/* Remove a job from its queue, or wait until it has finished. Only for kinds that run one at a
 * time. */
void sk_work_cancel(struct sk_work *work, enum sk_kind kind, struct sk_job *job);
/* Run all queued jobs of a kind, with the help of the calling thread. */
void sk_work_all(struct sk_work *work, enum sk_kind kind);

/* --- the tables ------------------------------------------------------------------------------- */

/* An accepted connection. */
struct sk_client {
    struct pfs_conn *conn;
    struct sk_client *next;
    uint32_t watched; /* the events that epoll waits for */
    struct pfs_idle_socket socket;
    bool greeted;
    bool routed;      /* a branch's `routes` may point to this client */
    bool follows;     /* the client has feeds */
    bool ending;      /* the leaders on this connection have announced their shutdown */
    uint64_t beat_ms; /* when its last BEAT came, by sk->awake_ms */
    const char *cut;  /* why we are closing the connection; NULL: we aren't */

    struct pfs_trunk *trunk; /* NULL: the connection isn't a trunk */
    struct sk_client *next_trunk;
    struct pfs_safekeeper *sk; /* set for trunks and channels */
    bool is_channel;
    /* A channel's trunk, whose `beat_ms` also counts for the channel; NULL: none. */
    const struct sk_client *carrier;
    bool ready; /* it is a channel that waits to be served */
    struct sk_client *next_ready;
};

struct sk_volume {
    uint8_t uuid[16];
    char text[PFS_UUID_TEXT];
    struct sk_volume *next;
    struct sk_branch *branches;
    uint64_t bytes; /* of journal, in all its branches */
    uint64_t root;  /* the highest root sequence number that an owner has reported; or 0 */
    bool root_is_synced;
    unsigned n_branches;
    bool over; /* its quota is exhausted: appends are refused */
};

/* The connection on which replies to a node are sent. */
struct sk_route {
    struct pfs_peer_id node;
    struct sk_client *client;
    uint64_t used_ms;
};

struct sk_branch {
    struct pfs_segment_id whose;
    struct sk_volume *volume;
    struct sk_branch *next; /* next in the hash chain */
    struct sk_branch *next_in_volume, **place_in_volume;
    struct pfs_safekeeper *sk;
    char dir[96], made_file[96];
    bool has_made_file;               /* it was created here, so it must exist */
    bool deleted;                     /* the volume has deleted it, so its files must be removed */
    struct pfs_disk_acceptor *hosted; /* NULL: closed */
    pfs_lsn left_write, left_flush;   /* where its journal ended when it was closed; 0: unknown */
    uint64_t used_ms;
    uint64_t bytes;    /* of journal; an estimate while it is closed */
    pfs_lsn published; /* everything below is in object storage, says the volume's owner */
    bool trim_due;     /* not trimmed since `published` was last reported */
    bool shrink_due;   /* it may take more space than its journal needs */

    int err; /* why it is out of service; try again at retry_ms */
    uint64_t retry_ms, logged_ms;
    char *why; /* NULL: unknown */

    struct pfs_presence presence;
    pfs_term heard_term; /* term of the leader from which a message last came; 0: a candidate */
    /* That leader's id, and the time of its message by sk->awake_ms. */
    uint64_t heard_from, heard_ms;
    char heard_at[PFS_ADDRESS_MAX]; /* address of that leader */
    /* The leader's connection; NULL: it has closed, or the leader has left. */
    const struct sk_client *heard_on;
    struct sk_route routes[SK_ROUTES];
    struct sk_route asker; /* sender of the request being answered */
    struct sk_feed *feeds; /* its followers */
    pfs_lsn opened_end;    /* where its journal ended when it was opened */

    pfs_lsn ready_goal; /* what its leader had committed at the last tick; 0: unknown */

    bool dirty; /* needs a sync */
    struct sk_branch *next_dirty;
    struct sk_job sync;
    int sync_err;
    char *sync_why;
    uint64_t sync_ns;

    struct sk_job upkeep;
    pfs_lsn prepared; /* the current segment when the next ones were last prepared */
};

/* Reasons for dropping a message. */
enum sk_drop {
    SK_DROP_ROLE,    /* the sender has no right to send it */
    SK_DROP_UNKNOWN, /* the branch doesn't exist, and this message doesn't create it */
    SK_DROP_SERVICE, /* the branch is out of service */
    SK_DROP_LIMIT,   /* too many branches */
    SK_DROP_QUOTA,
    SK_DROP_DISK,
    SK_DROPS,
};

struct sk_counts {
    uint64_t messages[PFS_MSG_LIMIT], refused[PFS_REFUSED_LIMIT], dropped[SK_DROPS];
    uint64_t accepted, ended_badly, appends, append_bytes, followed_bytes;
    uint64_t syncs, sync_errors, sync_ns;
    uint64_t sync_buckets[8];     /* up to 0.25, 0.5, 1, 2, 4, 16, 64 ms, and more */
    uint64_t bytes_in, bytes_out; /* totals of closed connections */
};

struct pfs_safekeeper {
    struct pfs_safekeeper_config config;
    struct pfs_io *io;
    int lock_fd, listen_fd;
    uint32_t listen_watched;
    struct pfs_poller poller;
    struct pfs_peer_id node;
    struct pfs_tls *tls;
    char address[96];
    atomic_bool stop, reload;

    uint64_t now_ms;
    uint64_t awake_ms;            /* a clock that doesn't advance while the loop is stalled */
    uint64_t return_ms, doubt_ms; /* see struct pfs_presence_timing */
    uint64_t tick_ms;             /* the earliest time for the next tick */
    bool bad;                     /* a disk failure was found in this tick */
    uint64_t accept_from_ms;      /* no connections are accepted before this time */
    unsigned warnings;            /* since the last tick */
    /* When it was last logged that an unexpected node replies at a peer's address. */
    uint64_t stranger_logged_ms;
    /* Not ready until this time, because a leader has addressed another incarnation of this
     * node. */
    uint64_t mistaken_until_ms;
    /* A volume that expects this node's former disk, according to its pageserver; "": none. */
    char missed_by[PFS_UUID_TEXT];
    uint64_t log_unready_ms; /* `why_unready` isn't logged before this time */
    struct sk_client *clients;
    unsigned n_clients;
    struct sk_client *trunks;   /* the clients that carry channels */
    struct sk_client *channels; /* not among the clients */
    unsigned n_channels;
    struct sk_client *first_ready, *last_ready;
    bool channel_ended;           /* a channel has closed in this turn */
    struct pfs_idle_sockets idle; /* accepted clients that haven't greeted */
    struct pfs_links peers;
    struct sk_volume *volumes;
    unsigned n_volumes, n_branches, n_open;
    struct sk_branch *buckets[SK_BUCKETS];
    struct sk_branch *dirty;
    struct sk_feed *feeds, *last_feed; /* queue of feeds that may have something to send */
    unsigned n_feeds, n_feeds_queued;
    bool deleted;      /* the files of some branches must be removed */
    unsigned settling; /* how many pfs_disk_acceptor_settle() calls this tick still allows */
    uint64_t disk_free, disk_total; /* as of the last tick, minus what was appended since */
    atomic_bool disk_full;
    struct sk_counts counts;
    struct sk_work work;
    pthread_mutex_t send_mu; /* guards sending by syncs, which run in parallel */

    pthread_mutex_t metrics_mu;
    char *metrics;                   /* guarded by metrics_mu: as of the last tick */
    _Atomic uint64_t turn_ms;        /* time of the last turn */
    atomic_bool failing;             /* a disk failure was found in the last tick, or since */
    const char *_Atomic why_unready; /* as of the last tick; NULL: it is ready */
};

/* --- safekeeper_clients.c --------------------------------------------------------------------- */

void sk_clients_accept(struct pfs_safekeeper *sk);
/* Whether the connection limit is reached, counting connections to peers. */
bool sk_clients_full(const struct pfs_safekeeper *sk);
/* Send and receive data, and process messages. */
void sk_client_serve(struct pfs_safekeeper *sk, struct sk_client *client);
/* Pass a message to its branch, which is created first if it is new and `create` is set. client
 * NULL: the message is a peer's answer. */
void sk_deliver(struct pfs_safekeeper *sk, struct sk_client *client,
                const struct pfs_segment_id *whose, const struct pfs_message *m, bool create);
/* Log a warning about a connection. Anybody can cause such warnings, so only a few per second are
 * logged. */
void sk_warn(struct pfs_safekeeper *sk, const char *fmt, ...) __attribute__((format(printf, 2, 3)));
/* Whether the client's connection has closed, so that the client only remains to be freed. */
bool sk_client_has_ended(const struct sk_client *client);
/* Free a client whose connection has closed and that is in no list. Also removes its routes and
 * feeds. */
void sk_client_free(struct pfs_safekeeper *sk, struct sk_client *client);
/* At the end of a turn: update epoll, and free ended connections. */
void sk_clients_settle(struct pfs_safekeeper *sk);
/* Send a message: answers go to the requester, requests to peers. Also called by syncs, with
 * send_mu. */
void sk_send(struct pfs_safekeeper *sk, struct sk_branch *branch, const struct pfs_message *m);
struct pfs_greeting sk_greeting(const struct pfs_safekeeper *sk);

/* --- safekeeper_channels.c -------------------------------------------------------------------- */

/* Call sk_trunk_begin() when a client has greeted as a trunk. Call sk_trunk_end() when any client's
 * connection has closed; it does nothing unless the client is a trunk. */
void sk_trunk_begin(struct pfs_safekeeper *sk, struct sk_client *client);
void sk_trunk_end(struct pfs_safekeeper *sk, struct sk_client *client);
/* Send the output that is queued on channels. Also called by syncs; takes `send_mu`. */
void sk_trunks_flush(struct pfs_safekeeper *sk);
/* Queue the channels that have closed, or whose deadline has come, to be served. */
void sk_channels_tick(struct pfs_safekeeper *sk);
/* Serve the channels that are ready, in order and for a limited time. */
void sk_channels_serve(struct pfs_safekeeper *sk);
/* At the end of a turn: free ended channels, and send. */
void sk_channels_settle(struct pfs_safekeeper *sk);
/* Free all trunks and channels. */
void sk_channels_release(struct pfs_safekeeper *sk);

/* --- safekeeper_peers.c ----------------------------------------------------------------------- */

/* The connection to a member of the branch. If there is none, starts one if possible, and returns
 * NULL: the message is lost, and the state machine will repeat it. */
struct pfs_conn *sk_peer_conn(struct pfs_safekeeper *sk, const struct sk_branch *branch,
                              struct pfs_peer_id node);
/* Set up sk->peers, without any links. */
void sk_peers_init(struct pfs_safekeeper *sk);
/* Give up links that are no longer used. */
void sk_peers_tick(struct pfs_safekeeper *sk);

/* --- safekeeper_volumes.c --------------------------------------------------------------------- */

/* Read the directories of volumes and branches, without opening any. */
int sk_table_scan(struct pfs_safekeeper *sk) PFS_MUST_USE;
/* Save the commit LSNs of the open branches, close them, and free the tables. Errors: PFS_EIO a
 * commit LSN couldn't be saved. */
int sk_table_release(struct pfs_safekeeper *sk);
struct sk_branch *sk_table_find(struct pfs_safekeeper *sk, const struct pfs_segment_id *whose);
/* Add a branch to the table. Returns NULL and sets the error message if the table is full, or there
 * is no memory. */
struct sk_branch *sk_table_add(struct pfs_safekeeper *sk, const struct pfs_segment_id *whose);
/* Remove the files of deleted branches, a few per tick. */
void sk_table_remove_deleted(struct pfs_safekeeper *sk);
/* Call cb for each branch. */
void sk_table_each(struct pfs_safekeeper *sk, void (*cb)(void *ctx, struct sk_branch *b),
                   void *ctx);
/* Call `cb` for each branch of the volume `uuid`. */
void sk_volume_each(struct pfs_safekeeper *sk, const uint8_t uuid[16],
                    void (*cb)(void *ctx, struct sk_branch *b), void *ctx);
/* Whether a client may create journals under `uuid`. Each incarnation of a volume has its own uuid
 * and quota here, so a certificate for one volume may create only a few incarnations. */
bool sk_volume_may_add(const struct pfs_safekeeper *sk, const struct pfs_rights *rights,
                       const uint8_t uuid[16]);

/* --- safekeeper_branches.c -------------------------------------------------------------------- */

/* Open the branch if it is closed. Errors: PFS_ENOENT it doesn't exist, and `create` isn't set;
 * others: it is out of service, which was logged. */
int sk_branch_open(struct sk_branch *b, bool create) PFS_MUST_USE;
/* Read the branch's state without the cost of opening the branch. */
int sk_branch_peek(struct sk_branch *b, struct pfs_acceptor *out) PFS_MUST_USE;
void sk_branch_close(struct sk_branch *b);
/* The branch has failed: close it, so that only what is on disk counts, as after a crash. */
void sk_branch_give_up(struct sk_branch *b, int err, const char *why);
/* Pass a message to the branch's acceptor. `client` is NULL if the message is a reply from another
 * safekeeper. */
void sk_branch_receive(struct sk_branch *b, struct sk_client *client, const struct pfs_message *m);
/* Handle a LIVE message: mark the branches that the volume has deleted. */
void sk_branches_live(struct pfs_safekeeper *sk, const struct pfs_segment_id *whose,
                      const struct pfs_message *m);
/* Remove the branch's files. Errors: those of the file operations; the call may be repeated. */
int sk_branch_remove(struct sk_branch *b) PFS_MUST_USE;
void sk_branches_tick(struct pfs_safekeeper *sk);

/* --- safekeeper_presence.c -------------------------------------------------------------------- */

/* Set the clocks at the beginning of a turn. */
void sk_presence_turn(struct pfs_safekeeper *sk, uint64_t now_ms);
/* Handle a BEAT. */
void sk_presence_beat(struct pfs_safekeeper *sk, struct sk_client *client,
                      const struct pfs_segment_id *whose, const struct pfs_message *m);
/* Call these before and after the acceptor handles a client's message. sk_presence_before() sets
 * the flags of a PROBE or CLAIM to say whether the current leader is still active
 * (consensus/presence.h). */
void sk_presence_before(struct sk_branch *b, const struct sk_client *client, struct pfs_message *m);
void sk_presence_after(struct sk_branch *b, const struct sk_client *client,
                       const struct pfs_message *m);
/* Add to a PRESENCE what is known of the writer. */
void sk_presence_describe(const struct sk_branch *b, struct pfs_message *answer);
/* Call this when a client's connection has closed. If the branch's leader used that connection, the
 * leader is marked as disconnected. */
void sk_presence_hang_up(struct sk_branch *b, const struct sk_client *client);
/* Milliseconds since the last message from the leader of the branch's current term; -1: there was
 * none. */
int64_t sk_branch_heard(const struct sk_branch *b);

/* --- safekeeper_ready.c ----------------------------------------------------------------------- */

#define SK_JUST_STARTED "it has just started, and writers may not have found it yet\n"

/* Inspect a message about any branch, even an unknown one. If a leader has addressed it to another
 * incarnation of this node, the safekeeper isn't ready for a while. */
void sk_ready_note(struct pfs_safekeeper *sk, const struct pfs_message *m);
/* Set or clear sk->missed_by according to a PUBLISHED for branch 0 from the volume's owner. */
void sk_ready_note_owner(struct pfs_safekeeper *sk, const uint8_t uuid[16],
                         const struct pfs_message *m);
/* Set sk->why_unready. */
void sk_ready_tick(struct pfs_safekeeper *sk);

/* --- safekeeper_sync.c ------------------------------------------------------------------------ */

/* Queue the branch for sk_sync_all(), if it needs a sync. */
void sk_sync_later(struct sk_branch *b);
/* Sync all branches that need it. */
void sk_sync_all(struct pfs_safekeeper *sk);
void sk_sync_job(struct sk_job *job);

/* --- safekeeper_feeds.c ----------------------------------------------------------------------- */

/* Handle a FOLLOW. */
void sk_feed_follow(struct pfs_safekeeper *sk, struct sk_client *client,
                    const struct pfs_segment_id *whose, const struct pfs_message *m);
/* Queue the branch's feeds that have something to send. Call this when the commit LSN may have
 * advanced. */
void sk_feeds_moved(struct sk_branch *b);
/* Close the client's feeds of this branch. If `client` is NULL, close all feeds of the branch, and
 * notify their followers. */
void sk_feeds_end(struct sk_branch *b, const struct sk_client *client);
/* Send available journal, up to a limit. Returns when more can be sent (monotonic, in ms). */
uint64_t sk_feeds_serve(struct pfs_safekeeper *sk);
/* Call this after all branches were removed. */
void sk_feeds_release(struct pfs_safekeeper *sk);

/* --- safekeeper_space.c ----------------------------------------------------------------------- */

/* Measure the size of the branch's journal. */
void sk_space_measure(struct sk_branch *b);
/* Whether the quota and the free disk space let the journal grow by `bytes`. Implements
 * pfs_disk_acceptor_config.may_grow. */
bool sk_space_may_grow(void *ctx, struct pfs_disk_acceptor *hosted, uint64_t bytes);
void sk_space_check(struct pfs_safekeeper *sk);

/* --- safekeeper_root.c ------------------------------------------------------------------------ */

void sk_root_load(struct pfs_safekeeper *sk, struct sk_volume *v);
/* Record the root sequence number that the volume's owner has reported. */
void sk_root_note(struct pfs_safekeeper *sk, struct sk_volume *v, uint64_t root);
/* Make the recorded root sequence number durable. Call this before any journal of the volume is
 * dropped. */
void sk_root_sync(struct pfs_safekeeper *sk, struct sk_volume *v);
void sk_root_remove(struct pfs_safekeeper *sk, const struct sk_volume *v);

/* --- safekeeper_trim.c ------------------------------------------------------------------------ */

/* Handle a PUBLISHED. */
void sk_trim_published(struct pfs_safekeeper *sk, struct sk_client *client,
                       const struct pfs_segment_id *whose, const struct pfs_message *m);
/* Trim and shrink some of the branches that need it. */
void sk_trim_tick(struct pfs_safekeeper *sk);

/* --- safekeeper_report.c, safekeeper_metrics.c ------------------------------------------------ */

/* Create the report or the metrics. The caller frees the text; NULL: out of memory. The report
 * contains what these rights allow, limited to the requested volume (zeros: all). */
char *sk_report_make(struct pfs_safekeeper *sk, const struct pfs_rights *rights,
                     const uint8_t uuid[16]);
char *sk_metrics_make(struct pfs_safekeeper *sk);

#endif
