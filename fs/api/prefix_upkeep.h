/* What a pageserver does for its prefix in the background: it finds volumes that other commands
 * have created, completes creations that were interrupted, purges deleted volumes when their purge
 * is due, and removes its local directories of purged volumes. All pageservers do so; any step may
 * be repeated. */
#ifndef PFS_API_PREFIX_UPKEEP_H
#define PFS_API_PREFIX_UPKEEP_H

#include "base/workers.h"
#include "fs/node/node_table.h"

struct pfs_prefix_upkeep { /* private */
    struct pfs_node_table *table;
    struct pfs_task task;
    uint64_t began_wall_ns, began_boot_ns;
    uint64_t sequence; /* the registry's sequence number in the last round */
    uint64_t round_ns; /* monotonic: when the next round is due */
    bool has_scanned;
    unsigned failures; /* consecutive failed rounds */
};

/* Start the task. The table must outlive it. Errors: no thread can be started. */
int pfs_prefix_upkeep_start(struct pfs_prefix_upkeep *u, struct pfs_node_table *t) PFS_MUST_USE;
void pfs_prefix_upkeep_stop(struct pfs_prefix_upkeep *u);

#endif
