/* The pageservers of a prefix, as one of them sees them: which live, which are drained, and which
 * say that they are unfit to open volumes. That is all that placement (placement.h) depends on.
 * The choice of readers also depends on their zones, and on which of them keep copies.
 * Unfit ones are passed over while there is another that isn't drained.
 *
 * A thread for each of the others keeps a connection to it, and sends pageserver.ping twice a
 * second. One whose connection ends, or that is silent for three seconds, counts as away. This may
 * be wrong, and the pageservers may disagree: it only decides who stands for election.
 *
 * Threads: any, except create, start and destroy. Its lock is a leaf. */
#ifndef PFS_NODE_PEERS_H
#define PFS_NODE_PEERS_H

#include <jansson.h>

#include "net/tls.h"
#include "objstore/objstore.h"

struct pfs_peers;

struct pfs_peers_config {
    const char *list;           /* the option pageservers; NULL: this is the only one */
    const char *listen;         /* where this one listens, with the actual port */
    const char *advertise;      /* its entry in the list; NULL: find it */
    const char *zone;           /* of this one; NULL: none */
    unsigned readers;           /* the option */
    struct pfs_tls *tls;        /* borrowed; NULL: plain */
    struct pfs_objstore *store; /* borrowed; it has the drained ones (drained_list.h) */
    void (*changed)(void *ctx); /* placement has; must not wait. Threads: any. */
    void *ctx;
};

/* At first, all count as live. Errors: PFS_EINVAL the list is malformed, or this one isn't found in
 * it; those of pfs_drained_read(). */
int pfs_peers_create(const struct pfs_peers_config *config, struct pfs_peers **out) PFS_MUST_USE;
/* Begin to ask the others. Errors: no thread can be started. */
int pfs_peers_start(struct pfs_peers *p) PFS_MUST_USE;
/* Stop asking, and free it. p may be NULL. */
void pfs_peers_destroy(struct pfs_peers *p);

/* This pageserver's address in the list. */
const char *pfs_peers_self(const struct pfs_peers *p);
/* Whether it is drained. */
bool pfs_peers_is_drained(const struct pfs_peers *p);
/* Whether it can open volumes, as it has said last; at first it can. */
bool pfs_peers_is_fit(const struct pfs_peers *p);
/* Say that. Threads: one at a time. */
void pfs_peers_set_fit(struct pfs_peers *p, bool fit);
/* Whether the list has others. */
bool pfs_peers_are_several(const struct pfs_peers *p);
/* The address of the one that should have a volume; NULL: this one. */
const char *pfs_peers_other(const struct pfs_peers *p, const uint8_t uuid[16]);
/* Whether this one should answer a volume's reads, even while it doesn't have the volume open. */
bool pfs_peers_is_reader(struct pfs_peers *p, const uint8_t uuid[16]);
/* The addresses of a volume's readers, as in pfs_placement_readers(). NULL: this pageserver has
 * neither a zone nor the option readers, or is the only one. */
json_t *pfs_peers_readers(struct pfs_peers *p, const uint8_t uuid[16]);
/* The "pageservers" of fs/serve/calls.h. NULL: the same. */
json_t *pfs_peers_for_mounts(struct pfs_peers *p, const uint8_t uuid[16]);

/* Read again which ones are drained. Errors: those of pfs_drained_read(). */
int pfs_peers_refresh(struct pfs_peers *p) PFS_MUST_USE;
/* Drain the pageserver "HOST" or "HOST:PORT", or undo that, durably. *address is borrowed. Errors:
 * those of pfs_placement_find() and pfs_drained_change(). */
int pfs_peers_drain(struct pfs_peers *p, const char *host, bool drained,
                    const char **address) PFS_MUST_USE;
/* Whether all others that live have learned which ones are drained, and have handed over the
 * volumes that they shouldn't have. */
bool pfs_peers_have_settled(struct pfs_peers *p);

/* Begin the answer to pageserver.ping. The caller then counts its volumes that belong to others,
 * and sets "leaving". */
void pfs_peers_pong(struct pfs_peers *p, json_t *answer);
/* A list with an object for each, this one included: "address", "live", "drained", "unfit",
 * "why" it isn't live, and its "zone" if it has told one. */
json_t *pfs_peers_status(struct pfs_peers *p);

#endif
