/* Builds the answer to the request `status`, and declares the metrics of its fields. */
#ifndef PFS_API_STATUS_H
#define PFS_API_STATUS_H

#include <jansson.h>

#include "fs/node/node.h"

/* The metrics of struct pfs_remote_stats, pfs_tree_stats and pfs_scratch_stats. The last row of
 * each has no name. */
extern const struct pfs_metric pfs_home_metrics[], pfs_tree_metrics[], pfs_scratch_metrics[];

/* A mount's counters of lazy redo (docs/design/lazy-redo.md), and their metrics. */
struct pfs_redo_stats {
    uint64_t cache_bytes, summarized_bytes, lost;
    uint64_t waiting_requests, version_bytes, versions_used, replayed_records;
};
extern const struct pfs_metric pfs_redo_metrics[];

/* Build the node's status. Ownership: the caller decrefs the result. NULL: out of memory. Threads:
 * any, while the mount runs. */
json_t *pfs_status_json(struct pfs_node *node);
/* The fields of the status that describe the process rather than a volume, with the problems in
 * `list`. */
json_t *pfs_status_of_process(struct pfs_problems *list);

/* The first element of an object's "problems" that affects its health; NULL: there is none. History
 * that is cut short is only a warning. */
const json_t *pfs_status_first_failure(const json_t *status);

/* Parts that the status of an unmounted volume has, too. pfs_status_in_store() describes one branch
 * in object storage, for the list home.branches. pfs_status_unsent() builds the list `unsent`: the
 * branches and directories with writes that were never uploaded. dir: the volume's local
 * directory. */
json_t *pfs_status_in_store(struct pfs_remote *remote, const struct pfs_branch_ref *ref);
json_t *pfs_status_unsent(struct pfs_volume *vol, const char *dir);

#endif
