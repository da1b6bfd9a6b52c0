/* Detects whether the files of a branch or snapshot have lost pages, which merges had to drop as
 * unreadable. Lost pages are reported as a problem (base/problems.h) of the kind "damage" until
 * they are repaired, overwritten or deleted. A volume with background work checks its open branches
 * automatically.
 * Threads: any. */
#ifndef PFS_VOLUME_LOST_DATA_H
#define PFS_VOLUME_LOST_DATA_H

#include "fs/volume/volume.h"

/* The name of one branch that has lost pages, or else of one such snapshot. The other name is "".
 * Both names are "" if nothing is lost. */
struct pfs_lost_in {
    char branch[PFS_REF_NAME_MAX + 1], snapshot[PFS_REF_NAME_MAX + 1];
};

/* Check all branches and snapshots for lost pages, and raise or clear the problem. Errors: those of
 * opening and reading branches. */
int pfs_volume_find_lost(struct pfs_volume *vol, struct pfs_lost_in *out) PFS_MUST_USE;

#endif
