/* Determines the effects on Postgres clusters when a branch's name is moved to another state, as by
 * a restore. */
#ifndef PFS_API_REWIND_EFFECTS_H
#define PFS_API_REWIND_EFFECTS_H

#include <jansson.h>

#include "fs/volume/volume.h"

/* `state` is about to become the branch `name`. Returns the latest timeline that Postgres has used
 * under that name, or 0 if the state has no cluster that is affected. Adds to the answer:
 *
 *     new_timeline   whether a cluster will begin a new timeline
 *     lost_slots     names of the logical slots that will be invalid, or that the state lacks */
uint32_t pfs_rewind_effects(struct pfs_volume *vol, const char *name, const struct pfs_point *state,
                            json_t *answer);

#endif
