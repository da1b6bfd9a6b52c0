/* Removes *retired* branches and snapshots: those that the driver created, and whose claim or CSI
 * snapshot has since been deleted. Each has a record of the kind CSI_RETIRED until it is gone, and
 * the driver removes nothing else.
 *
 * A retired branch is removed when no other branch or snapshot needs it, and it isn't protected or
 * mounted. The branch main is removed together with its volume, once the volume contains nothing
 * else.
 * Errors of all functions: those of csi_record.h. Threads: any, with a session each. */
#ifndef PFS_APPS_CSI_CSI_RETIRED_H
#define PFS_APPS_CSI_CSI_RETIRED_H

#include "apps/csi/csi_record.h"

/* Retire a branch or snapshot, which needn't exist. Then remove it if possible, along with the
 * retired branches and snapshots that only it still needed. */
int csi_retire(struct csi_session *s, const struct csi_id *id) PFS_MUST_USE;

/* Find out whether a branch or snapshot is retired. */
int csi_is_retired(struct csi_session *s, const struct csi_id *id, bool *out) PFS_MUST_USE;

/* Remove all retired branches and snapshots that are no longer needed, in all volumes. A volume
 * that fails is logged. */
int csi_collect_all(struct csi_session *s) PFS_MUST_USE;

/* Safekeepers need a moment to notice that a writer has gone. Pause, and return whether to check
 * again. *polls counts the attempts, and must be 0 before the first call. */
bool csi_writer_may_leave(unsigned *polls);

#endif
