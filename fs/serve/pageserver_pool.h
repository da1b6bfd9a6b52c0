/* The connections to one pageserver. Each carries one call at a time, and waits in the pool between
 * calls. Threads: any. */
#ifndef PFS_SERVE_PAGESERVER_POOL_H
#define PFS_SERVE_PAGESERVER_POOL_H

#include <stdatomic.h>
#include <stdbool.h>
#include <stdint.h>

#include "consensus/link/conn.h"

/* Smallest and largest number of connections. Those above `min` are closed after idle_s without a
 * call. */
struct pfs_pool_size {
    unsigned min, max, idle_s;
};
#define PFS_POOL_MIN    1
#define PFS_POOL_MAX    64
#define PFS_POOL_IDLE_S 60

/* The conditions that cancel all waits. */
struct pfs_wait_end {
    int fd;              /* when this is readable, */
    _Atomic uint64_t ms; /* or from this moment on (monotonic; 0: never) */
};
/* Wait up to `ms` milliseconds until `conn` is ready; if `conn` is NULL, only sleep. Errors:
 * PFS_ECANCELED a condition in `end` is met; PFS_EIO. */
int pfs_wait_for(const struct pfs_wait_end *end, struct pfs_conn *conn, unsigned ms) PFS_MUST_USE;

/* A connection of a pool. */
struct pfs_pooled {
    struct pfs_pooled *next;
    struct pfs_conn *conn;
    uint64_t idle_ms; /* monotonic: since when it waits in the pool */
    bool used;        /* it has carried a call, so the other side may have closed it since */
};

struct pfs_pool;

struct pfs_pool_config {
    const char *address; /* borrowed, like the rest */
    struct pfs_tls *tls; /* NULL: no TLS */
    const struct pfs_greeting *own;
    const struct pfs_wait_end *end;
    struct pfs_pool_size size;
};

/* Makes no connection yet. Errors: PFS_ENOMEM. */
int pfs_pool_create(const struct pfs_pool_config *config, struct pfs_pool **out) PFS_MUST_USE;
void pfs_pool_destroy(struct pfs_pool *pool); /* all connections must have been given back */

/* Get an idle connection, or open a new one with a timeout of `patience_ms`. If the pool is at its
 * maximum size, wait for a connection. `apart`: always open a new connection. Errors: PFS_EIO
 * nobody answers; PFS_EACCES the other side refuses us, or isn't a pageserver; PFS_ECHANGED it has
 * hung up without saying why; PFS_ECANCELED; PFS_ENOMEM. */
int pfs_pool_take(struct pfs_pool *pool, bool apart, uint64_t patience_ms,
                  struct pfs_pooled **out) PFS_MUST_USE;
/* Return a connection to the pool. It is reused if `good`, and closed otherwise. */
void pfs_pool_put(struct pfs_pool *pool, struct pfs_pooled *pooled, bool good);
/* Open a connection that the pool doesn't count. pfs_pool_hang_up() closes it, and accepts NULL. */
int pfs_pool_dial(struct pfs_pool *pool, uint64_t patience_ms,
                  struct pfs_pooled **out) PFS_MUST_USE;
void pfs_pool_hang_up(struct pfs_pooled *pooled);
/* Close the connections that have been idle for too long. Call this periodically. */
void pfs_pool_tidy(struct pfs_pool *pool);
/* Close all idle connections. */
void pfs_pool_empty(struct pfs_pool *pool);

unsigned pfs_pool_count(struct pfs_pool *pool); /* of connections */

#endif
