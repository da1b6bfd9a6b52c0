/* One pageserver's view of all pageservers of its prefix: which are alive, which are drained (told
 * to hand their volumes over), and which report that they are unfit to open volumes. Placement
 * (placement.h) depends on nothing else. The choice of readers also depends on their zones. An
 * unfit pageserver is skipped while there is another that isn't drained.
 *
 * For each peer, a thread keeps a connection and sends pageserver.ping twice a second. A peer
 * counts as unavailable if its connection closes or it is silent for three seconds. This may be
 * wrong, and the pageservers may disagree: it only decides who stands for election.
 *
 * Threads: any, except create, start and destroy. The module's lock is a leaf. */
#ifndef PFS_NODE_PEERS_H
#define PFS_NODE_PEERS_H

#include <jansson.h>

#include "net/tls.h"
#include "objstore/objstore.h"

struct pfs_peers;

struct pfs_peers_config {
    const char *list;      /* the option `pageservers`; NULL: this is the only pageserver */
    const char *listen;    /* where this pageserver listens, with the actual port */
    const char *advertise; /* this pageserver's entry in `list`; NULL: detect it */
    const char *zone;      /* this pageserver's zone; NULL: none */
    unsigned readers;      /* the value of the option readers */
    struct pfs_tls *tls;   /* borrowed; NULL: no TLS */
    /* borrowed; holds the list of drained pageservers (drained_list.h). */
    struct pfs_objstore *store;
    /* Called when placement has changed; must not block. Threads: any. */
    void (*changed)(void *ctx);
    void *ctx;
};

/* Create the view; at first all peers count as alive. Errors: PFS_EINVAL the list is malformed, or
 * doesn't contain this pageserver; those of pfs_drained_read(). */
int pfs_peers_create(const struct pfs_peers_config *config, struct pfs_peers **out) PFS_MUST_USE;
/* Start pinging the peers. Errors: no thread can be started. */
int pfs_peers_start(struct pfs_peers *p) PFS_MUST_USE;
/* Stop pinging, and free p, which may be NULL. */
void pfs_peers_destroy(struct pfs_peers *p);

/* This pageserver's address in the list. */
const char *pfs_peers_self(const struct pfs_peers *p);
/* Whether this pageserver is drained. */
bool pfs_peers_is_drained(const struct pfs_peers *p);
/* Whether this pageserver can open volumes, as last set by pfs_peers_set_fit(); initially true. */
bool pfs_peers_is_fit(const struct pfs_peers *p);
/* Announce whether this pageserver can open volumes. Threads: one at a time. */
void pfs_peers_set_fit(struct pfs_peers *p, bool fit);
/* Whether the list has more than one pageserver. */
bool pfs_peers_are_several(const struct pfs_peers *p);
/* The address of the pageserver that should own a volume; NULL if that is this pageserver. */
const char *pfs_peers_other(const struct pfs_peers *p, const uint8_t uuid[16]);
/* Whether this pageserver should answer a volume's reads, even while it doesn't have the volume
 * open. */
bool pfs_peers_is_reader(struct pfs_peers *p, const uint8_t uuid[16]);
/* The addresses of a volume's readers, as in pfs_placement_readers(). NULL: this pageserver is
 * the only one. */
json_t *pfs_peers_readers(struct pfs_peers *p, const uint8_t uuid[16]);
/* The list of pageservers that is sent to a volume's mounts: each one's address and zone, and
 * whether it is a reader (the field "pageservers" in fs/serve/calls.h). NULL in the same case as
 * pfs_peers_readers(). */
json_t *pfs_peers_for_mounts(struct pfs_peers *p, const uint8_t uuid[16]);

/* Reread the list of drained pageservers. Errors: those of pfs_drained_read(). */
int pfs_peers_refresh(struct pfs_peers *p) PFS_MUST_USE;
/* Drain the pageserver "HOST" or "HOST:PORT", or undo that, durably. *address is borrowed. Errors:
 * those of pfs_placement_find() and pfs_drained_change(). */
int pfs_peers_drain(struct pfs_peers *p, const char *host, bool drained,
                    const char **address) PFS_MUST_USE;
/* Whether all live peers have learned which pageservers are drained, and have handed over the
 * volumes that they shouldn't have. */
bool pfs_peers_have_settled(struct pfs_peers *p);

/* Fill in the response to pageserver.ping, except for "leaving". The caller sets that field
 * afterwards, to the number of its volumes that other pageservers should own. */
void pfs_peers_pong(struct pfs_peers *p, json_t *answer);
/* A list with an object for each pageserver, including this one: "address", "live", "drained",
 * "unfit", "why" it isn't live, and its "zone" if it has reported one. */
json_t *pfs_peers_status(struct pfs_peers *p);

#endif
