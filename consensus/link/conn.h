/* A connection between a writer and a safekeeper, or between two safekeepers. It exchanges messages
 * over TCP, with or without TLS. It never blocks, and is meant for an epoll loop. One connection
 * carries all branches of a volume. Instead of a socket of its own, it may use a channel in another
 * connection (channel.h).
 *
 * After the TLS handshake, the connecting side sends a greeting (conn_greeting.h has the format):
 * the protocol's version, its role, its node, the volume, and whether it wants to exchange messages
 * or to get a status report (report.h). The accepting side checks that the client's certificate
 * allows this (tls.h), and answers with its own greeting, or with a refusal, which ends the
 * connection. Then both sides exchange messages (consensus/wire.h). A writer's messages must be
 * about the volume in its greeting.
 *
 * Limits: the greeting must arrive within PFS_CONN_GREETING_MS, and nothing after it is read before
 * it was accepted. The input buffer holds one message, plus whatever came with the same read: at
 * most PFS_WIRE_HEAD_MAX + PFS_MESSAGE_DATA_MAX and some hundred KiB. Memory grows only with what
 * was received. Output waits in a queue of pfs_conn_queued() bytes. A sender must stop at
 * PFS_CONN_QUEUE_MAX. An accepted connection mostly answers requests, so it reads no more input
 * while that much is queued. Invalid input, a wrong version or missing rights end the connection,
 * with a reason. While the network is the bottleneck, journal is sent compressed
 * (consensus/pack.h).
 *
 * Threads: one at a time per connection. */
#ifndef PFS_CONSENSUS_LINK_CONN_H
#define PFS_CONSENSUS_LINK_CONN_H

#include <stdbool.h>
#include <stddef.h>

#include "consensus/wire.h"
#include "net/tls.h"

#define PFS_CONN_GREETING_MS 10000
#define PFS_CONN_REPORT_MS   30000
/* If more than this is queued, the other side is slow. */
#define PFS_CONN_QUEUE_MAX (UINT32_C(1) << 20)

enum pfs_conn_role {
    PFS_ROLE_WRITER = 1,
    PFS_ROLE_SAFEKEEPER = 2,
    PFS_ROLE_TOOL = 3,
    PFS_ROLE_PAGESERVER = 4, /* its greeting has the uuid of the volume that it serves */
    PFS_ROLE_FOLLOWER = 5,   /* reads committed journal */
};
enum pfs_conn_want {
    PFS_WANT_TALK = 1,
    PFS_WANT_REPORT = 2,
    PFS_WANT_CALLS = 3, /* requests to a pageserver */
    /* A trunk, which multiplexes other connections (channel.h). */
    PFS_WANT_CHANNELS = 4,
};

struct pfs_greeting {
    enum pfs_conn_role role;
    enum pfs_conn_want want;
    struct pfs_peer_id node; /* a writer's has id 0 */
    /* Zeros: all volumes that the certificate allows (a safekeeper talking to its peers), or the
     * only volume of a pageserver. */
    uint8_t uuid[16];
    uint8_t version; /* of the protocol (conn_greeting.h); 0: the newest */
};

enum pfs_conn_state {
    PFS_CONN_CONNECTING, /* TCP, TLS, greetings */
    PFS_CONN_OPEN,
    PFS_CONN_CLOSED, /* pfs_conn_why() tells the reason */
};

struct pfs_conn;
struct pfs_trunks;

/* Begin to connect to "host:port"; names are resolved as described in resolve.h. tls is borrowed
 * for the call; NULL: no TLS. Errors: PFS_EINVAL the address is malformed; PFS_ENOENT it can't be
 * resolved; PFS_ENOMEM; PFS_EIO. */
int pfs_conn_connect(const char *address, struct pfs_tls *tls, const struct pfs_greeting *own,
                     struct pfs_conn **out) PFS_MUST_USE;
/* Take over an accepted socket, which must be nonblocking and close-on-exec. After an error it
 * still belongs to the caller. */
int pfs_conn_accept(int fd, struct pfs_tls *tls, const struct pfs_greeting *own,
                    struct pfs_conn **out) PFS_MUST_USE;
/* For a connection that was just accepted without TLS: give rights only to root and our own user on
 * this machine. */
void pfs_conn_own_user(struct pfs_conn *conn);
void pfs_conn_free(struct pfs_conn *conn); /* conn may be NULL */

/* For level-triggered epoll: the socket, which never changes, and the events to wait for. These may
 * change with each call that transfers data. */
int pfs_conn_fd(const struct pfs_conn *conn);
uint32_t pfs_conn_events(const struct pfs_conn *conn);
/* For a connection over a channel, whose pfs_conn_fd() is -1: whether epoll would report one of
 * these events. */
bool pfs_conn_is_ready(const struct pfs_conn *conn, uint32_t events);
enum pfs_conn_state pfs_conn_state(const struct pfs_conn *conn);
const char *pfs_conn_why(const struct pfs_conn *conn);        /* why it is CLOSED, for people */
const char *pfs_conn_peer(const struct pfs_conn *conn);       /* "127.0.0.1:5454", for people */
enum pfs_reason pfs_conn_reason(const struct pfs_conn *conn); /* why it is CLOSED, for programs */
/* Whether the connection is CLOSED because the peer has closed or reset it without giving a
 * reason. */
bool pfs_conn_was_hung_up(const struct pfs_conn *conn);
/* Whether the TCP connect is still pending, on the last of the host name's addresses. */
bool pfs_conn_is_unanswered(const struct pfs_conn *conn);

/* The other side's greeting and rights; valid once the connection is OPEN. */
const struct pfs_greeting *pfs_conn_greeting(const struct pfs_conn *conn);
const struct pfs_rights *pfs_conn_rights(const struct pfs_conn *conn);

/* Call this when the socket is ready, and at pfs_conn_due_ms(): sends and receives data. now_ms
 * must be monotonic. Afterwards, get the messages with pfs_conn_next(). */
void pfs_conn_step(struct pfs_conn *conn, uint64_t now_ms);
/* When the connection needs a step even if its socket isn't ready: to try another address, to give
 * up waiting, or to return memory. UINT64_MAX: never. */
uint64_t pfs_conn_due_ms(const struct pfs_conn *conn);

/* Get the next complete message, verified and decoded. *m is about the journal *whose, and points
 * into the connection until the next call of next or step. Returns false if there is none. A
 * message that is damaged, or about another volume than the connection, closes it. */
bool pfs_conn_next(struct pfs_conn *conn, struct pfs_segment_id *whose, struct pfs_message *m);

/* Send a message with its data. What the socket doesn't accept is copied to the queue. Small
 * messages sent while the caller processes received ones are held back until pfs_conn_next()
 * returns false, and are then sent together. Messages to a connection that isn't OPEN are lost,
 * which the protocol allows. Errors show in the connection's state. */
void pfs_conn_send(struct pfs_conn *conn, const struct pfs_segment_id *whose,
                   const struct pfs_message *m);
/* While a connection is corked, small messages are collected, and sent together when it is uncorked
 * at the latest. */
void pfs_conn_cork(struct pfs_conn *conn, bool corked);
/* Answer a request for a report with this text (copied), and then close the connection, within
 * PFS_CONN_REPORT_MS. */
void pfs_conn_send_report(struct pfs_conn *conn, const char *text, size_t len);
/* The received report, borrowed, or NULL while it is incomplete. At most 16 MiB. */
const char *pfs_conn_report(const struct pfs_conn *conn, size_t *len_out);

size_t pfs_conn_queued(const struct pfs_conn *conn); /* in bytes */
/* Bytes received and sent since the connection began, without those added by TLS. */
void pfs_conn_counted(const struct pfs_conn *conn, uint64_t *in_out, uint64_t *out_out);

/* For tools: connect, get a report, and return it as text, which the caller frees. uuid zeros:
 * about all volumes that the certificate allows. Blocks for up to timeout_ms. Errors: as
 * pfs_conn_connect(); PFS_EIO with the reason. */
int pfs_conn_ask_report(const char *address, struct pfs_tls *tls, const uint8_t uuid[16],
                        unsigned timeout_ms, char **text_out) PFS_MUST_USE;

struct pfs_report_request {
    const char *address; /* set by the caller; the rest begins as zeros */
    char *text;          /* the report, which the caller frees; NULL on failure */
    int err;             /* the error, if `text` is NULL */
    char why[256];
};
struct pfs_report_wait {
    uint64_t timeout_ms;
    uint64_t minority_ms; /* the timeout once a majority has answered; 0: `timeout_ms` */
    /* Called at least ten times a second; false ends the wait. May be NULL. */
    bool (*meanwhile)(void *ctx);
    void *ctx;
    /* If not NULL, these shared connections (trunks.h) are used where they are open, instead of new
     * connections. */
    struct pfs_trunks *trunks;
};
/* Like pfs_conn_ask_report(), for up to PFS_MEMBERS_MAX safekeepers at once. */
void pfs_conn_ask_reports(struct pfs_report_request *requests, unsigned n, struct pfs_tls *tls,
                          const uint8_t uuid[16], const struct pfs_report_wait *wait);

#endif
