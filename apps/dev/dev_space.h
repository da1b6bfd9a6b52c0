/* The disk space that a project takes, and the bound on its history. */
#ifndef PFS_APPS_DEV_DEV_SPACE_H
#define PFS_APPS_DEV_DEV_SPACE_H

#include "apps/dev/dev_project.h"

/* What its volume takes on the disk, as du(1) counts it. */
uint64_t dev_disk_bytes(const struct dev_project *p);

/* Set the limit on a new project's history. Each database then keeps its last GiB of writes, or
 * four times the size of the import if that is more, so that a rewrite of all tables can be taken
 * back. */
int dev_history_bound(struct dev_project *p) PFS_MUST_USE;
/* Adapt that bound to the import, unless the user has set another, or the project has none. */
int dev_history_adapt(struct dev_project *p) PFS_MUST_USE;

#endif
