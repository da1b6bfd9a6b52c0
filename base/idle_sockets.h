/* Prevents idle connections from locking other clients out of a port. A server adds each socket
 * that it accepts to a set, and removes it once the client has sent a request or has authenticated.
 * If the set is full, the socket that has been idle longest is evicted: it is shut down, so that
 * the code serving it reads end of file and closes it. Sockets outside the set are never touched.
 *
 * A set has 512 slots (`places`), or a sixteenth of the process's descriptor limit if that is less.
 * A new socket is protected from eviction for half a millisecond times the number of slots;
 * otherwise clients that keep connecting would evict a client during its TLS handshake. While no
 * socket can be evicted, new connections wait in the kernel's backlog, where they take no
 * descriptor.
 *
 * Threads: any. */
#ifndef PFS_BASE_IDLE_SOCKETS_H
#define PFS_BASE_IDLE_SOCKETS_H

#include <pthread.h>
#include <stdbool.h>
#include <stdint.h>

#define PFS_IDLE_SLOTS_MAX 1024 /* the largest result of pfs_idle_slots() */

/* Embedded in the server's per-connection state, and initialized with zeros. Guarded by the set's
 * `mu`. */
struct pfs_idle_socket {
    struct pfs_idle_socket *next;
    int fd;
    uint64_t since_ms; /* monotonic */
    bool added, evicted;
};

struct pfs_idle_sockets {
    unsigned places;
    pthread_mutex_t mu; /* a leaf lock; guards all fields below */
    pthread_cond_t removed;
    struct pfs_idle_socket *first;
    unsigned n;
    unsigned n_evicted; /* sockets that were evicted but not removed yet */
};

/* Create and destroy a set. The limit on descriptors must have been raised before. */
void pfs_idle_init(struct pfs_idle_sockets *set);
void pfs_idle_release(struct pfs_idle_sockets *set);

/* How many connections a server must allow for in addition to those of its active clients: the idle
 * connections, and evicted ones that it has yet to close. */
unsigned pfs_idle_slots(const struct pfs_idle_sockets *set);

/* For event loops: how long pfs_idle_add() would wait for a free slot now. */
unsigned pfs_idle_wait_ms(struct pfs_idle_sockets *set);
/* Add a socket, which must stay open until it is removed. Waits for a free slot, for a fraction of
 * a second at most. */
void pfs_idle_add(struct pfs_idle_sockets *set, struct pfs_idle_socket *socket, int fd);
/* Remove a socket, if it was added. Returns false if it was evicted: then no answer can be sent, so
 * its request must not be carried out. */
bool pfs_idle_remove(struct pfs_idle_sockets *set, struct pfs_idle_socket *socket);

#endif
