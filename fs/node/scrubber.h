/* The task that verifies a node's volume in the background (fs/repair/scrub.h). A pageserver with
 * many volumes (node_table.h) has one task for all of them instead, which uses the last three
 * functions here. */
#ifndef PFS_NODE_SCRUBBER_H
#define PFS_NODE_SCRUBBER_H

#include <jansson.h>

#include "base/workers.h"
#include "fs/node/mount_options.h"
#include "fs/repair/scrub.h"

struct pfs_node;

/* Embedded in the node, and zeroed at first. */
struct pfs_scrubber {
    struct pfs_scrub scrub;
    struct pfs_task task;
};

/* Start the task, if the node is a mount or pageserver (PFS_NODE_SERVICE) and its options enable
 * verification. Errors: no thread can be started. */
int pfs_scrubber_start(struct pfs_node *node) PFS_MUST_USE;
void pfs_scrubber_stop(struct pfs_scrubber *scrubber);

/* Take the interval and the rate from the options. */
void pfs_scrubber_configure(struct pfs_scrub *scrub, const struct pfs_mount_options *opt,
                            struct pfs_problems *problems);
/* When to check next whether a verification pass is due, as a time of pfs_mono_ns(). */
uint64_t pfs_scrubber_next_ns(const struct pfs_mount_options *opt);
/* Add "verified": { "age_seconds" } to a status, unless verified_ns is 0. */
void pfs_scrubber_status(uint64_t verified_ns, json_t *status);

#endif
