/* Prepares the clusters of a volume for failover agents, which mount it on other machines and in
 * another directory. Links to tablespaces on the volume become relative. A configuration that
 * Debian keeps in /etc/postgresql is copied into the data directory. */
#ifndef PFS_TOOLS_MOVE_MOVE_CONFIG_H
#define PFS_TOOLS_MOVE_MOVE_CONFIG_H

#include <jansson.h>

#include "base/err.h"

/* Do that for the clusters on the default branch of this mount. The files that are
 * created are appended to the array `created`, also before an error. */
int move_config_carry(const char *mountpoint, json_t *created) PFS_MUST_USE;
/* Remove those files again, so that they don't hide later changes in /etc/postgresql. */
void move_config_remove(const json_t *created);

#endif
