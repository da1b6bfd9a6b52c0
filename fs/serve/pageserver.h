/* A pageserver: answers the calls of mounts on other machines (calls.h) from an open volume.
 *
 * Each connection has a thread, which answers one call after the other; only those that wait for
 * changes share one (catalog_push.h). Every state is read through a pin, so garbage collection
 * can't interfere; a state that can no longer be pinned is refused. A mount has its states kept by
 * a lease (PFS_CALL_KEEP). After a restart nothing is collected for PFS_SERVED_KEEP_S, to give all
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

struct pfs_pageserver;

struct pfs_pageserver_config { /* strings are borrowed for the call */
    const char *listen;        /* "host:port"; port 0: any */
    /* All NULL: no TLS; then `listen` must be a loopback address, or insecure must be set. */
    const char *ca_file, *cert_file, *key_file;
    bool insecure;
    bool encrypted; /* the volume is, so mounts should leave none of its pages on their disks */
    struct pfs_volume *volume; /* borrowed; must outlive the pageserver */
    /* Carries out a request of the control socket (JSON), if these rights allow it. The caller
     * frees *answer. Threads: any. */
    int (*request)(void *ctx, const struct pfs_rights *rights, const char *text, size_t len,
                   char **answer);
    /* NULL: this pageserver has the volume. Otherwise another has it, and this one answers only
     * reads, if this function says that the branch is here up to lsn. Threads: any. */
    bool (*has)(void *ctx, uint32_t branch, pfs_lsn lsn);
    /* With has, or NULL: where the one that has the volume listens; "": unknown. Threads: any. */
    struct pfs_path (*owner)(void *ctx);
    void *ctx; /* for all of them */
};

/* Errors: PFS_EINVAL, PFS_EBUSY the port is taken, PFS_EACCES; those of TLS files. */
int pfs_pageserver_start(const struct pfs_pageserver_config *config,
                         struct pfs_pageserver **out) PFS_MUST_USE;
/* Drain: calls that have begun are answered, and later ones are sent to other pageservers. Then all
 * connections end. server may be NULL. */
void pfs_pageserver_stop(struct pfs_pageserver *server);

const char *pfs_pageserver_address(const struct pfs_pageserver *server); /* with the actual port */

struct pfs_pageserver_stats {
    uint64_t connections, kept_states;
    uint64_t calls, refused_calls, bytes_out;
};
extern const struct pfs_metric pfs_serving_metrics[]; /* the last row has no name */
/* Counters since the start. */
void pfs_pageserver_stats(struct pfs_pageserver *server, struct pfs_pageserver_stats *out);
/* pfs_kept_states_holders(). */
json_t *pfs_pageserver_holders(struct pfs_pageserver *s);

#endif
