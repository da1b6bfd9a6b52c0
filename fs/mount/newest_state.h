/* Read-only mounts of a branch that pageservers serve show its newest state: the mount's root is a
 * view, which is replaced as others write the branch. Files that are open stay as they were. */
#ifndef PFS_MOUNT_NEWEST_STATE_H
#define PFS_MOUNT_NEWEST_STATE_H

#include "fs/mount/mount.h"

/* Whether this is a read-only mount that shows the newest state of a served branch. */
bool pfs_newest_state_is_shown(const struct pfs_mount *m);
/* Find the view of the newest state: everything committed before this call is in it.
 * Errors: PFS_ENOENT no such branch; those of the pageservers. */
int pfs_newest_state_find(struct pfs_mount *m, uint32_t *id) PFS_MUST_USE;
/* From begin to end, while the notifier runs, show the newest state that the pageserver has. */
void pfs_newest_state_begin(struct pfs_mount *m);
void pfs_newest_state_end(struct pfs_mount *m);

#endif
