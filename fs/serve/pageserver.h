/* A pageserver: answers the calls of mounts on other machines (calls.h) from an open volume.
 *
 * Its connections come from a listener (listener.h), which is its own or shared with other volumes.
 * Every state is read through a pin, so garbage collection can't interfere; a state that can no
 * longer be pinned is refused. A mount protects the states that it reads (its *kept* states) by a
 * lease (PFS_CALL_KEEP). After a restart nothing is collected for PFS_SERVED_KEEP_S, to give all
 * mounts time to register theirs again.
 *
 * Threads: any, except start and stop. */
#ifndef PFS_SERVE_PAGESERVER_H
#define PFS_SERVE_PAGESERVER_H

#include <jansson.h>
#include <stdbool.h>

#include "base/metrics.h"
#include "base/path.h"
#include "fs/volume/volume.h"
#include "net/rights.h"

struct pfs_listener;
struct pfs_pageserver;

struct pfs_pageserver_config { /* strings are borrowed for the call */
    /* A shared listener, borrowed. Its `find` callback must not return this pageserver once the
     * pageserver is stopped. NULL: the pageserver creates its own listener from the next five
     * fields. */
    struct pfs_listener *listener;
    const char *listen; /* "host:port"; port 0: any */
    /* All NULL: no TLS; then `listen` must be a loopback address, or insecure must be set. */
    const char *ca_file, *cert_file, *key_file;
    bool insecure;
    const char *zone; /* borrowed until it is stopped; NULL: none */
    /* The volume is encrypted, so mounts should leave none of its pages on their disks. */
    bool encrypted;
    struct pfs_volume *volume; /* borrowed; must outlive the pageserver */
    /* Carries out a request of the control socket (JSON), if these rights allow it. The caller
     * frees *answer. Threads: any. */
    int (*request)(void *ctx, const struct pfs_rights *rights, const char *text, size_t len,
                   char **answer);
    /* NULL if this pageserver owns the volume. Otherwise it is a standby: it answers only reads,
     * and only if this function says that this machine has the branch up to lsn. Threads: any. */
    bool (*has)(void *ctx, uint32_t branch, pfs_lsn lsn);
    /* For a standby; may be NULL. Returns the address of the volume's owner; "": unknown. Threads:
     * any. */
    struct pfs_path (*owner)(void *ctx);
    /* Returns the list "pageservers" for PFS_REQUEST_READERS (calls.h), or NULL. The callback
     * itself may be NULL. Threads: any. */
    json_t *(*readers)(void *ctx);
    void *ctx; /* for all callbacks */
};

/* Start serving the volume. Errors: PFS_EINVAL, PFS_EBUSY the port is taken, PFS_EACCES; those of
 * TLS files. */
int pfs_pageserver_start(const struct pfs_pageserver_config *config,
                         struct pfs_pageserver **out) PFS_MUST_USE;
/* Drain: calls that have begun are answered, and later ones are sent to other pageservers. Then all
 * connections are closed. server may be NULL. */
void pfs_pageserver_stop(struct pfs_pageserver *server);

const char *pfs_pageserver_address(const struct pfs_pageserver *server); /* with the actual port */

/* Register a connection or another user. pfs_pageserver_stop() waits until each has called
 * pfs_pageserver_leave(). Errors: PFS_EAGAIN there are too many. */
int pfs_pageserver_enter(struct pfs_pageserver *server) PFS_MUST_USE;
void pfs_pageserver_leave(struct pfs_pageserver *server);
/* The number of registered users, plus the connections that wait for changes (catalog_push.h). */
unsigned pfs_pageserver_connections(struct pfs_pageserver *server);
/* Release the kept states that have expired, and return whether any are still kept. With a shared
 * listener, call this every few seconds. */
bool pfs_pageserver_upkeep(struct pfs_pageserver *server);

struct pfs_pageserver_stats {
    uint64_t connections, kept_states;
    uint64_t calls, refused_calls, bytes_out;
};
extern const struct pfs_metric pfs_serving_metrics[]; /* the last row has no name */
/* Counters since the start. */
void pfs_pageserver_stats(struct pfs_pageserver *server, struct pfs_pageserver_stats *out);
/* A JSON list of the mounts for which states are kept; see pfs_kept_states_holders(). */
json_t *pfs_pageserver_holders(struct pfs_pageserver *s);

#endif
