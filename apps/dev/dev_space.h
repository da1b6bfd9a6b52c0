/* Measures the disk space that a `pagefs dev` project uses, and limits the size of its history. */
#ifndef PFS_APPS_DEV_DEV_SPACE_H
#define PFS_APPS_DEV_DEV_SPACE_H

#include "apps/dev/dev_project.h"

/* The disk usage of the project's volume, as du(1) counts it. */
uint64_t dev_disk_bytes(const struct dev_project *p);

/* Set the limit on a new project's history. Each database then keeps its last GiB of writes, or
 * four times the size of the imported data if that is more, so that a rewrite of all tables can be
 * undone. */
int dev_history_bound(struct dev_project *p) PFS_MUST_USE;
/* Adjust the limit on history to the size of the current import. Does nothing if the user has set
 * another limit, or the project has none. */
int dev_history_adapt(struct dev_project *p) PFS_MUST_USE;

#endif
