/* Whether the files of a branch have pages that merges have given up. That is a problem of the kind
 * "damage" until the pages are repaired, overwritten or deleted. A volume with background work
 * watches its open branches by itself. Threads: any. */
#ifndef PFS_VOLUME_LOST_DATA_H
#define PFS_VOLUME_LOST_DATA_H

#include "fs/volume/volume.h"

/* Look at all branches, and begin or end the problem. `name` receives one that has lost pages, or
 * "". Errors: those of opening and reading branches. */
int pfs_volume_find_lost(struct pfs_volume *vol, char name[PFS_REF_NAME_MAX + 1]) PFS_MUST_USE;

#endif
