/* Keeps a write from landing in a branch that has lost its name on another machine.
 *
 * The kernel, a working directory and the root of a mount refer to a branch by its id, which stays
 * while the name passes to another branch. So a mount notes the name by which its users came, and
 * checks it with the owner when it has become the branch's writer. From then on the name can't be
 * given away by a deletion, reset, restore or promotion, since the owner has to hold the branch for
 * that (branch_change.h). Threads: any. */
#ifndef PFS_VOLUME_BRANCH_NAMES_H
#define PFS_VOLUME_BRANCH_NAMES_H

#include "fs/volume/volume.h"

/* Note that users now reach the branch by this name. Does nothing unless the volume is served. */
void pfs_branch_note_name(struct pfs_volume *vol, uint32_t id, const char *name);

/* Whether this process is the branch's writer, as far as it knows. Never waits. */
bool pfs_branch_is_written_here(struct pfs_volume *vol, uint32_t id);

/* Call this after the election and before the first write, without locks: checks with the owner
 * that the noted name still means this branch. Fetches the catalog, which calls the hooks. Waits
 * while no owner answers. Errors: PFS_ESTALE the name leads elsewhere, or nowhere; PFS_ENOENT the
 * branch was deleted; PFS_ECANCELED. */
int pfs_branch_confirm_name(struct pfs_volume *vol, uint32_t id) PFS_MUST_USE;

/* The owner's side of that: check with a quorum that no other pageserver has taken the volume over,
 * and changed the catalog since. Errors: PFS_EAGAIN it has, or that can't be found out. */
int pfs_volume_confirm_owner(struct pfs_volume *vol) PFS_MUST_USE;

#endif
