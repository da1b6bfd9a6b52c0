/* Accepts connections, and passes the bytes of each between its client and a server. The relay's
 * owner looks at a client's first bytes, and chooses the server. TLS, if the owner starts it, ends
 * here.
 *
 * Each end has a queue of bytes to be sent to it. Once there is a server, an end is read only while
 * the other's queue is empty, so a slow receiver slows its sender down and nobody else. No queue
 * holds more than PFS_PG_RELAY_QUEUE_MAX, and those of an idle connection are freed.
 * Threads: one. */
#ifndef PFS_PG_WIRE_RELAY_H
#define PFS_PG_WIRE_RELAY_H

#include <sys/queue.h>
#include <sys/socket.h>

#include "net/poller.h"
#include "net/tls_impl.h"

#define PFS_PG_RELAY_QUEUE_MAX 65536

struct pfs_pg_end {
    struct pfs_pg_link *of;
    int fd;           /* -1: there is no server yet */
    uint32_t watched; /* its events in the poller */
    bool at_eof;
    struct pfs_conn_buf queue;
};

/* One client's connection. Until it has a server, the client's bytes gather in server.queue. */
struct pfs_pg_link {
    LIST_ENTRY(pfs_pg_link) entry;
    struct pfs_pg_end client, server;
    struct pfs_tls_stream tls; /* with the client */
    bool settled;              /* set by the owner: look() and overhear() are no longer needed */
    bool held;                 /* set by look(): what the client has sent isn't passed on yet */
    bool closed;               /* events may still point to it */
};

/* The functions that return false have the connection closed, after a last attempt to send. */
struct pfs_pg_relay_owner {
    size_t link_bytes; /* of the owner's structure, which begins with the link; zeroed at first */
    bool (*accepted)(void *ctx, struct pfs_pg_link *link, const struct sockaddr_storage *from);
    /* Something may have happened. What the client has just sent isn't passed on yet. */
    bool (*look)(void *ctx, struct pfs_pg_link *link);
    /* These bytes of the server are about to be passed on. May be NULL. */
    bool (*overhear)(void *ctx, struct pfs_pg_link *link, const unsigned char *bytes, size_t len);
    void (*closed)(void *ctx, struct pfs_pg_link *link);
    bool passes_on; /* overhear() does that itself, by pfs_pg_link_say() */
};

struct pfs_pg_relay {
    const struct pfs_pg_relay_owner *owner;
    void *ctx;
    struct pfs_poller poller; /* any thread may wake it */
    struct pfs_pg_end listener;
    LIST_HEAD(pfs_pg_links, pfs_pg_link) open, closed;
    unsigned links, links_max;
    uint64_t tidy_ns; /* when tidy() is due */
    unsigned char received[PFS_PG_RELAY_QUEUE_MAX / 2], decrypted[PFS_TLS_RECORD];
};

/* Ownership: borrows the listening socket, and makes it nonblocking. While there are links_max
 * connections, further ones wait in the kernel. */
int pfs_pg_relay_init(struct pfs_pg_relay *r, int listener, unsigned links_max,
                      const struct pfs_pg_relay_owner *owner, void *ctx) PFS_MUST_USE;
/* Close all connections. */
void pfs_pg_relay_release(struct pfs_pg_relay *r);

/* Wait for events for at most timeout_ms, and handle them. */
void pfs_pg_relay_step(struct pfs_pg_relay *r, int timeout_ms);
/* Handle a link as if it had an event. Not for the owner's functions above. */
void pfs_pg_relay_visit(struct pfs_pg_relay *r, struct pfs_pg_link *link);
/* Close a connection. Its memory lasts until the end of the next step. */
void pfs_pg_relay_close(struct pfs_pg_relay *r, struct pfs_pg_link *link);

/* Begin to connect to the link's server. False, with errno: it still has none. */
bool pfs_pg_link_dial(struct pfs_pg_link *link, const void *address, socklen_t len);
/* Queue bytes for the client. */
bool pfs_pg_link_say(struct pfs_pg_link *link, const void *bytes, size_t len);
/* From here on, the client speaks TLS; what is in server.queue is the beginning of that. */
bool pfs_pg_relay_start_tls(struct pfs_pg_relay *r, struct pfs_pg_link *link, struct pfs_tls *tls);

#endif
