/* What the agent of `pagefs follow` reports to the volume's mount: a JSON file in the volume's
 * local directory. It outlasts both processes, so an agent that is gone shows as a problem. */
#ifndef PFS_FS_API_FOLLOWER_REPORT_H
#define PFS_FS_API_FOLLOWER_REPORT_H

#include <jansson.h>
#include <stdbool.h>

#include "base/path.h"

struct pfs_node;

/* Replace the report, or remove it if that is NULL. If this fails, the old one goes stale. */
void pfs_follow_report_write(const char *volume, const json_t *report);
/* NULL: there is none. Ownership: the caller's. */
json_t *pfs_follow_report_read(const char *volume);
/* Whether its agent still runs and reports. */
bool pfs_follow_report_is_live(const json_t *report);
/* For the users of new copies: how old the data is, if the follower has stopped or lags; or "". */
struct pfs_path pfs_follow_age_warning(const char *volume);

/* Update the node's problems, and return the field "follower" of its status, or NULL. */
json_t *pfs_follow_status(struct pfs_node *node);

#endif
