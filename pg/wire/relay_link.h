/* A *link* is one relayed connection. It has two *ends*, the client and its server, each with a
 * socket and a queue of bytes to be sent to it.
 *
 * Once there is a server, an end is read only while the other's queue is empty. So a slow receiver
 * slows down its sender and nobody else, and the queues stay short.
 *
 * Either relay.h drives many links in an event loop, and passes on their bytes as they come. Or a
 * thread that has to block between messages drives a single link, with the "message by message"
 * functions below.
 * Threads: one for each link. */
#ifndef PFS_PG_WIRE_RELAY_LINK_H
#define PFS_PG_WIRE_RELAY_LINK_H

#include <sys/queue.h>
#include <sys/types.h>

#include "net/tls_impl.h"
#include "pg/wire/framer.h"

/* Replaces recv() and send() on a socket that a library has connected, perhaps with TLS. */
struct pfs_pg_transport {
    ssize_t (*receive)(void *ctx, void *buf, size_t size);
    ssize_t (*send)(void *ctx, const void *bytes, size_t len);
    void *ctx;
};

struct pfs_pg_end {
    struct pfs_pg_link *of;
    int fd;                            /* nonblocking; -1: there is no server yet */
    struct pfs_pg_transport transport; /* zeros: the plain socket */
    uint32_t watched;                  /* its events in the relay's poller */
    bool at_eof;                       /* nothing more will be received */
    struct pfs_conn_buf queue;         /* bytes to be sent to this end */
    uint64_t sent_bytes;               /* bytes sent from `queue` so far */
    struct pfs_conn_buf inbox;         /* bytes received, if this end is read message by message */
};

struct pfs_pg_link {
    struct pfs_pg_end client, server;
    struct pfs_tls_stream tls; /* with the client */

    /* For relay.h. */
    LIST_ENTRY(pfs_pg_link) entry;
    bool settled; /* set by the owner: on_event() and on_server_data() are no longer needed */
    bool held;    /* set by on_event(): what the client has sent isn't passed on yet */
    bool closed;  /* closed, but not freed yet, since events may still point to the link */
};

/* Initialize a link that has no server yet. pfs_pg_link_release() frees its buffers.
 * Ownership: the caller closes both sockets. */
void pfs_pg_link_init(struct pfs_pg_link *link, int client_fd);
void pfs_pg_link_release(struct pfs_pg_link *link);

/* --- bytes; none of these waits --------------------------------------------------------------- */

static inline size_t pfs_pg_end_queued(const struct pfs_pg_end *e)
{
    return pfs_conn_buf_len(&e->queue);
}

/* Whether flow control allows reading from this end now. */
bool pfs_pg_end_may_read(const struct pfs_pg_end *e);
/* Read once. Returns the number of bytes; after 0, at_eof says whether more may come. */
size_t pfs_pg_end_receive(struct pfs_pg_end *e, void *buf, size_t size);

/* Queue bytes, encrypted if they are for a client with TLS. False: the link can't go on. */
bool pfs_pg_end_put(struct pfs_pg_end *e, const void *bytes, size_t len) PFS_MUST_USE;
/* Send once, if anything is queued. False: the peer has gone, and the queue was dropped. */
bool pfs_pg_end_send(struct pfs_pg_end *e);
/* Send as much as the socket takes. True: the queue is empty. */
bool pfs_pg_end_flush(struct pfs_pg_end *e);
/* Shut the socket down after a message was lost: the peer must not get what follows the gap. */
void pfs_pg_end_abort(struct pfs_pg_end *e);

/* --- TLS with the client; false: the link can't go on ----------------------------------------- */

/* Switch the client's connection to TLS. `in` holds the start of the handshake, and receives the
 * plaintext. */
bool pfs_pg_link_start_tls(struct pfs_pg_link *link, struct pfs_tls *tls, struct pfs_conn_buf *in);
/* Append the plaintext of the client's next bytes to `in`. */
bool pfs_pg_link_decrypt(struct pfs_pg_link *link, const unsigned char *bytes, size_t len,
                         struct pfs_conn_buf *in);

/* --- message by message ----------------------------------------------------------------------- */

/* Flush both queues, and then read from one end into its inbox: from the server if it has sent
 * anything, or else from the client if `wants_client` is set. False: nothing has arrived. */
bool pfs_pg_link_transfer(struct pfs_pg_link *link, bool wants_client);
/* Wait until pfs_pg_link_transfer() has more to do. Returns false on timeout. */
bool pfs_pg_link_wait(const struct pfs_pg_link *link, bool wants_client, int timeout_ms);
/* Take the next message from an inbox, if it is complete. It is valid until that end is read again.
 * An invalid length sets at_eof. */
bool pfs_pg_end_take(struct pfs_pg_end *e, struct pfs_pg_message *out);

#endif
