/* Accepts connections, and passes the bytes of each between its client and a server. Such a pair is
 * a *link* (relay_link.h). The module that uses the relay, its *owner*, inspects a client's first
 * bytes, and chooses the server. If the owner starts TLS, the relay terminates it.
 *
 * Until a link has a server, its client's bytes gather in server.queue. No queue holds more than
 * PFS_PG_RELAY_QUEUE_MAX, and the queues of an idle connection are freed.
 * Threads: one. */
#ifndef PFS_PG_WIRE_RELAY_H
#define PFS_PG_WIRE_RELAY_H

#include <sys/socket.h>

#include "net/poller.h"
#include "pg/wire/relay_link.h"

#define PFS_PG_RELAY_QUEUE_MAX 65536

/* Callbacks of the module that uses the relay. If a callback returns false, the relay tries once
 * more to send what is queued, and closes the connection. */
struct pfs_pg_relay_owner {
    /* Size of the owner's per-connection structure, which begins with the link and is initially
     * zeroed. */
    size_t link_bytes;
    bool (*on_accept)(void *ctx, struct pfs_pg_link *link, const struct sockaddr_storage *from);
    /* Called when the link's state may have changed, before the bytes that the client has just sent
     * are forwarded. */
    bool (*on_event)(void *ctx, struct pfs_pg_link *link);
    /* Called with bytes from the server, to queue them for the client. If NULL, the relay queues
     * them. */
    bool (*on_server_data)(void *ctx, struct pfs_pg_link *link, const unsigned char *bytes,
                           size_t len);
    void (*on_close)(void *ctx, struct pfs_pg_link *link);
};

struct pfs_pg_relay {
    const struct pfs_pg_relay_owner *owner;
    void *ctx;
    struct pfs_poller poller; /* any thread may wake it */
    struct pfs_pg_end listener, second_listener;
    LIST_HEAD(pfs_pg_links, pfs_pg_link) open, closed;
    unsigned links, links_max;
    uint64_t tidy_ns; /* when to next free empty queues, and resume polling the listeners */
    unsigned char received[PFS_PG_RELAY_QUEUE_MAX / 2];
};

/* Initialize a relay. While there are links_max connections, further ones wait in the kernel.
 * Ownership: borrows the listening socket, and makes it nonblocking. */
int pfs_pg_relay_init(struct pfs_pg_relay *r, int listener, unsigned links_max,
                      const struct pfs_pg_relay_owner *owner, void *ctx) PFS_MUST_USE;
/* Accept connections on a second socket, too, which is also borrowed. */
int pfs_pg_relay_add_listener(struct pfs_pg_relay *r, int listener) PFS_MUST_USE;
/* Close all connections. */
void pfs_pg_relay_release(struct pfs_pg_relay *r);

/* Wait for events for at most timeout_ms, and handle them. */
void pfs_pg_relay_step(struct pfs_pg_relay *r, int timeout_ms);
/* Handle a link as if it had an event. Must not be called from the owner's callbacks. */
void pfs_pg_relay_visit(struct pfs_pg_relay *r, struct pfs_pg_link *link);
/* Close a connection. The link stays allocated until the next pfs_pg_relay_step() returns. */
void pfs_pg_relay_close(struct pfs_pg_relay *r, struct pfs_pg_link *link);

/* Begin to connect the link to a server. On failure, returns false with errno set, and the link
 * still has no server. */
bool pfs_pg_link_dial(struct pfs_pg_link *link, const void *address, socklen_t len);
/* Detach the server from the link, but keep the bytes in server.queue. Returns the server's socket,
 * which the caller then owns. */
int pfs_pg_relay_take_server(struct pfs_pg_relay *r, struct pfs_pg_link *link);
/* Switch the client's connection to TLS. Any bytes in server.queue are the start of the
 * handshake. */
bool pfs_pg_relay_start_tls(struct pfs_pg_relay *r, struct pfs_pg_link *link, struct pfs_tls *tls);

#endif
