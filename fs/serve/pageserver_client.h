/* The client through which a mount calls a volume's pageservers.
 *
 * One pageserver owns the volume; the others stand by, and answer reads. Each mount picks a random
 * pageserver to ask first for reads, so that the pageservers share the load. If a server doesn't
 * answer, or can't yet, the next one is asked, and so on: reads have no side effects, and readers
 * wait while no pageserver is available. So a call (calls.h) returns only with an answer, or when
 * the mount shuts down; a REQUEST or KEEP also returns when its thread is canceled (base/cancel.h).
 * A REQUEST that may change something is the only call that isn't retried; PFS_EIO then means that
 * its answer was lost.
 *
 * Pageservers of many volumes name the volume's owner, which needn't be among those that were
 * given. The owner names its readers, if it has several. A mount spreads its reads over these, and
 * prefers its own zone (read_order.h). Threads: any. */
#ifndef PFS_SERVE_PAGESERVER_CLIENT_H
#define PFS_SERVE_PAGESERVER_CLIENT_H

#include <jansson.h>
#include <stdint.h>

#include "base/metrics.h"
#include "fs/serve/calls.h"
#include "fs/serve/pageserver_pool.h"
#include "fs/serve/read_order.h"

/* The start of the error message when a request that changes something got no definite answer. */
#define PFS_OUTCOME_UNKNOWN "it is unknown whether the request was carried out"

struct pfs_tls;
struct pfs_pageservers;

struct pfs_pageservers_config {
    const char *addresses; /* "host:port+host:port" */
    struct pfs_tls *tls;   /* borrowed; NULL: no TLS */
    uint8_t uuid[16];      /* of the volume; zeros: the only volume that the pageservers serve */
    const char *name;      /* NULL, or the volume's name; a uuid takes precedence */
    /* Without uuid and name: if the pageservers serve many volumes, calls are about their
     * prefix. */
    bool or_all;
    unsigned wait_ms;          /* timeout of the first call; later ones wait indefinitely */
    struct pfs_pool_size pool; /* for each pageserver; max 0: the default */
    unsigned near;             /* 1-based index of the pageserver to ask first for reads; 0: any */
    const char *zone;          /* of this machine; NULL: none */
    bool only_these; /* ask only `addresses`, even if a standby names another pageserver */
    /* The pageservers have accepted us before, so a hang-up means unavailable, not refused. */
    bool were_reached;
    struct pfs_problems *problems; /* borrowed, or NULL */
};

/* Connect, and find the pageserver that owns the volume; it may still be starting. If the owner
 * isn't in `addresses`, but a standby knows its address, it is added. Errors: PFS_EINVAL, also if
 * the pageservers need a volume name and none is given, or don't use names and one is given;
 * PFS_ENOENT no such volume, or none that we may see; PFS_EIO none of them answers, or they all
 * stand by; PFS_EACCES none of them accepts us; the message says why. */
int pfs_pageservers_open(const struct pfs_pageservers_config *config,
                         struct pfs_pageservers **out) PFS_MUST_USE;
/* Fail with PFS_EINVAL, because these pageservers serve many volumes, and none was named. */
int pfs_pageservers_need_name(const char *addresses) PFS_MUST_USE;
/* Cancel waiting and future calls: they return PFS_ECANCELED. */
void pfs_pageservers_stop(struct pfs_pageservers *ps);
/* Like pfs_pageservers_stop(), but takes effect after `ms` milliseconds. Until then, waiting calls
 * may still get an answer. */
void pfs_pageservers_stop_in(struct pfs_pageservers *ps, unsigned ms);
void pfs_pageservers_close(struct pfs_pageservers *ps); /* no call may be running */

/* The uuid of the served volume; zeros: calls are about the pageservers' whole prefix. */
const uint8_t *pfs_pageservers_uuid(const struct pfs_pageservers *ps);

/* The object for making calls. */
struct pfs_caller *pfs_pageservers_caller(struct pfs_pageservers *ps);

/* Send a call that waits for changes (PFS_REQUEST_WATCH) to the last known owner of the volume. The
 * call has its own connection, and isn't retried. Errors: PFS_ECANCELED; any other if that
 * pageserver no longer owns the volume, or is silent long past the call's timeout, or the call was
 * interrupted.
 * Threads: one at a time. */
int pfs_pageservers_watch(struct pfs_pageservers *ps, uint32_t branch, const struct pfs_call *call,
                          struct pfs_reply *reply) PFS_MUST_USE;
/* Interrupt the running pfs_pageservers_watch(), or else the next one. */
void pfs_pageservers_interrupt(struct pfs_pageservers *ps);

/* Usage statistics for one pageserver. */
struct pfs_pageserver_use {
    uint64_t calls, connections;
    bool has_volume, reads_first, away;
};
extern const struct pfs_metric pfs_pageserver_metrics[]; /* the last row has no name */

/* Check whether unavailable pageservers are back, and ask for the zones that the owner doesn't
 * report. Blocks briefly for each pageserver that doesn't answer. */
void pfs_pageservers_probe(struct pfs_pageservers *ps);
/* Ask the pageservers whose zones are unknown for their zones, if that matters for reads. Blocks
 * briefly for each pageserver that doesn't answer. */
void pfs_pageservers_find_nearby(struct pfs_pageservers *ps);
/* Whether the pageservers are known to serve many volumes. */
bool pfs_pageservers_have_many(const struct pfs_pageservers *ps);
/* A list with an object for each pageserver: "address", and the fields of struct
 * pfs_pageserver_use; "zone" if it has one; "reader" if the owner has named the readers. */
json_t *pfs_pageservers_status(struct pfs_pageservers *ps);

#endif
