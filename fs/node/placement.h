/* Chooses the pageserver that should own a volume, by rendezvous hashing (Thaler and Ravishankar,
 * 1996). Each pair of a pageserver and a volume has a score, and the highest wins. So all
 * pageservers come to the same result, whatever the order of their lists. When a pageserver becomes
 * unavailable, only its volumes move, evenly to all others; when it returns, only these move back.
 * The scores must never change, since pageservers of different versions work together. Threads:
 * any. */
#ifndef PFS_NODE_PLACEMENT_H
#define PFS_NODE_PLACEMENT_H

#include <stdint.h>

#include "consensus/members.h"
#include "fs/serve/pageserver_client.h"

_Static_assert(PFS_PAGESERVERS_MAX <= 32, "a set of pageservers is an unsigned");

struct pfs_placement {
    unsigned n;
    char addresses[PFS_PAGESERVERS_MAX][PFS_ADDRESS_MAX];
};

/* Read "HOST:PORT+HOST:PORT". Errors: PFS_EINVAL. */
int pfs_placement_parse(const char *list, struct pfs_placement *out) PFS_MUST_USE;

/* Find the pageserver that "HOST:PORT" or "HOST" means. Errors: PFS_ENOENT; PFS_EINVAL the host has
 * several pageservers. */
int pfs_placement_find(const struct pfs_placement *p, const char *host, unsigned *out) PFS_MUST_USE;

/* The index of the pageserver that should own the volume. `live` and `drained` have a bit for each
 * index, and `live` isn't 0. A drained pageserver (drained_list.h) is chosen only if no other is
 * alive. */
unsigned pfs_placement_choose(const struct pfs_placement *p, unsigned live, unsigned drained,
                              const uint8_t uuid[16]);

/* Who may answer a volume's reads besides its owner, and how many should. */
struct pfs_reader_choice {
    unsigned owner;
    unsigned candidates; /* bit i stands for the pageserver with index i */
    unsigned wanted;     /* number of readers, including the owner; 0: one per zone, at least two */
    const char *zones[PFS_PAGESERVERS_MAX];
};

/* Fill in the indexes of the volume's readers, and return their number. The owner is first. The
 * others follow in the order of their scores, alternating between zones. So the second reader, the
 * volume's standby, is in another zone if there is one, and gets the volume if the owner's zone is
 * lost. */
unsigned pfs_placement_readers(const struct pfs_placement *p, const struct pfs_reader_choice *c,
                               const uint8_t uuid[16], unsigned out[PFS_PAGESERVERS_MAX]);

#endif
