/* The request "cluster.status": who writes each branch, who serves the volume, and how far each
 * branch's journal has come on its way:
 *
 *     written ──▶ committed ──▶ applied ──▶ published
 *     writer      safekeepers   pageserver  object storage, or layers in the volume's directory
 *
 * The process that owns the volume handles the request, since no other knows the last two stages.
 * It learns the first two from the safekeepers. Threads: any. */
#ifndef PFS_API_CLUSTER_STATUS_H
#define PFS_API_CLUSTER_STATUS_H

#include "base/metrics.h"
#include "fs/serve/served_volume.h"

/* A branch's metrics, such as the LSN and lag of each stage. An entry without a name ends them. */
extern const struct pfs_metric pfs_stage_metrics[];

/* Send the request to the pageserver that owns the volume, like pfs_forward_ask(). Then add the
 * field "pageservers": their status as probed from this machine. */
int pfs_cluster_status_ask(struct pfs_served_volume *served, struct pfs_volume *vol,
                           const json_t *request, json_t *answer) PFS_MUST_USE;

/* Summarize a volume from the reports of its safekeepers: set the fields "writers" (a list of
 * "branch" and "writer"), "n_branches", and the lags of all branches together. */
struct pfs_node;
struct pfs_reports;
void pfs_cluster_status_sum(struct pfs_node *node, const struct pfs_reports *reports, json_t *j);

#endif
