/* Whether the files of a branch or snapshot have pages that merges have given up. That is a problem
 * of the kind "damage" until the pages are repaired, overwritten or deleted. A volume with
 * background work watches its open branches by itself. Threads: any. */
#ifndef PFS_VOLUME_LOST_DATA_H
#define PFS_VOLUME_LOST_DATA_H

#include "fs/volume/volume.h"

/* One branch that has lost pages, or else one snapshot. The other name is ""; both are, if nothing
 * is lost. */
struct pfs_lost_in {
    char branch[PFS_REF_NAME_MAX + 1], snapshot[PFS_REF_NAME_MAX + 1];
};

/* Look at all branches and snapshots, and begin or end the problem. Errors: those of opening and
 * reading branches. */
int pfs_volume_find_lost(struct pfs_volume *vol, struct pfs_lost_in *out) PFS_MUST_USE;

#endif
