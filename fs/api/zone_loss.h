/* Reports whether commits and reads would survive the loss of any one zone (net/zones.h), in the
 * field "zone_loss" of an API response. The field has an object "commits" if there are safekeepers,
 * and an object "reads" if the pageservers are known. Each object has:
 *
 *     survive   true only if they are known to survive the loss of any one zone
 *     known     false: a server is unavailable or has no zone, and the outcome depends on it
 *     zones     the zones whose loss is known to stop the commits or reads
 *     text      the result as a sentence
 *
 * The field is missing if no server has a zone. Threads: any. */
#ifndef PFS_API_ZONE_LOSS_H
#define PFS_API_ZONE_LOSS_H

#include "fs/node/node.h"

/* Set the field "zone_loss" of j. safekeepers: from pfs_reports_list(). pageservers: from
 * pfs_peers_status() or pfs_pageservers_status(); NULL: they aren't known. */
void pfs_zone_loss_set(json_t *j, const json_t *safekeepers, const json_t *pageservers);
/* The same with the pageservers that a node knows of. */
void pfs_zone_loss_set_for(json_t *j, const json_t *safekeepers, struct pfs_node *node);

/* The same, but ask the node's safekeepers, which takes a second if one hangs. Does nothing for a
 * node without a zone. `asked` is an object that keeps their answers, so that many volumes share
 * them. */
void pfs_zone_loss_ask(json_t *j, struct pfs_node *node, json_t *asked);
/* Like pfs_zone_loss_ask(), for a pageserver with many volumes: ask the safekeepers that its node
 * table assigns to new volumes. */
struct pfs_node_table;
void pfs_zone_loss_ask_table(json_t *j, struct pfs_node_table *t, json_t *asked);

#endif
