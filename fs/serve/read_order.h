/* Decides the order in which a mount tries its pageservers for a read:
 *
 *   1. the volume's readers in the mount's zone
 *   2. its other readers
 *   3. readers that are slow
 *   4. all other pageservers
 *
 * Within each of the first three groups, the order depends on which part of which file is read, by
 * rendezvous hashing. All mounts come to the same result, so each reader gets its own parts, and
 * only these parts move when that reader disappears. But a reader at which calls queue up comes
 * after the others in its group, so that uneven parts leave no reader idle. Under such load, they
 * also cache each other's parts.
 *
 * The order never decides what is read: every call names its LSN. Threads: any. */
#ifndef PFS_SERVE_READ_ORDER_H
#define PFS_SERVE_READ_ORDER_H

#include "fs/serve/calls.h"

#define PFS_PAGESERVERS_MAX 32
/* Pages in one part of a file; several times what a mount reads ahead. */
#define PFS_READ_PART_PAGES 512

/* What a mount knows of a pageserver. */
struct pfs_read_candidate {
    uint64_t id; /* a hash of its address */
    bool is_reader, is_nearby;
    uint32_t read_us; /* how long its recent reads took; 0: there were none */
    unsigned calls;   /* number of calls in flight to it */
};

/* Fill `order` with the n indexes into `all`, in the order in which to try them for `key`. Group 4
 * is tried starting from all[first]. */
void pfs_read_order(const struct pfs_read_candidate *all, unsigned n, unsigned first,
                    const struct pfs_key *key, unsigned *order);

#endif
