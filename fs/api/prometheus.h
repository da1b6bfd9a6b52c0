/* The metrics of a mount or pageserver, for Prometheus (option metrics). They are its status
 * (status.h) in another form, so the two always agree; if the process has a zone, the results of
 * zone_loss.h are added. docs/metrics.md lists them. */
#ifndef PFS_API_PROMETHEUS_H
#define PFS_API_PROMETHEUS_H

#include <stdio.h>

#include "fs/node/node_table.h"
#include "net/metrics_http.h"

/* Serve the node's metrics over HTTP, if the option `metrics` is set. Errors: those of
 * pfs_metrics_http_start(). */
int pfs_prometheus_start(struct pfs_node *node, struct pfs_metrics_http **out) PFS_MUST_USE;
/* Like pfs_prometheus_start(), for all open volumes of a pageserver's node table, each with the
 * label "volume". A volume that can't be opened has a problem of the kind "pageserver". Any problem
 * but "history" fails /health. */
int pfs_prometheus_start_table(struct pfs_node_table *t,
                               struct pfs_metrics_http **out) PFS_MUST_USE;

/* Write the metrics of several mounts. Each is { "claim", "target", "status" }; the first two
 * become labels. */
void pfs_prometheus_put_mounts(FILE *f, const json_t *mounts);

#endif
