/* Keeps a read-only mount of a served branch up to date. The mount's root is a *view*, a read-only
 * state of the branch, which is replaced by a newer view as other machines write. Open files keep
 * showing the state in which they were opened. */
#ifndef PFS_MOUNT_NEWEST_STATE_H
#define PFS_MOUNT_NEWEST_STATE_H

#include "fs/mount/mount.h"

/* Whether this is a read-only mount that shows the newest state of a served branch. */
bool pfs_newest_state_is_shown(const struct pfs_mount *m);
/* Find the view of the newest state: everything committed before this call is in it.
 * Errors: PFS_ENOENT no such branch; those of the pageservers. */
int pfs_newest_state_find(struct pfs_mount *m, uint32_t *id) PFS_MUST_USE;
/* Start and stop updating the mount's root to the newest state that the pageserver has. The
 * notifier (notify.h) must be running in between. */
void pfs_newest_state_begin(struct pfs_mount *m);
void pfs_newest_state_end(struct pfs_mount *m);

#endif
