/* Prevents writes to a branch whose name was taken from it by an operation on another machine.
 *
 * The kernel, a working directory and the root of a mount refer to a branch by its id, which stays
 * the same when the name passes to another branch. So a mount records the name by which its users
 * reached the branch, and verifies that name with the volume's owner after becoming the branch's
 * writer. From then on no deletion, reset, restore or promotion can take the name, since the owner
 * would have to hold the branch (branch_change.h). Threads: any. */
#ifndef PFS_FS_VOLUME_BRANCH_BRANCH_NAMES_H
#define PFS_FS_VOLUME_BRANCH_BRANCH_NAMES_H

#include "fs/volume/volume.h"

/* Record that users now reach the branch by this name. Does nothing unless the volume is mounted
 * through pageservers. */
void pfs_branch_note_name(struct pfs_volume *vol, uint32_t id, const char *name);
/* Record that a thread has looked the branch up, so the kernel has one more reference to its root.
 * If the kernel has older references, the branch may still have users who reached it by an earlier
 * name. In that case the new name takes effect only when this thread goes on to change
 * something. */
void pfs_branch_note_lookup(struct pfs_volume *vol, uint32_t id, const char *name, uint32_t thread);
/* Record that the kernel has dropped `count` references to the branch's root. */
void pfs_branch_note_forget(struct pfs_volume *vol, uint32_t id, uint64_t count);
/* Record that the branch may have users from an earlier process, who reached it by a name that it
 * no longer has. */
void pfs_branch_note_unknown_users(struct pfs_volume *vol, uint32_t id);
/* Record that `thread` is about to acquire the branch; see pfs_branch_note_lookup(). */
void pfs_branch_note_writer(struct pfs_volume *vol, uint32_t id, uint32_t thread);
/* Whether the kernel has references to the branch's root directory. */
bool pfs_branch_is_known(struct pfs_volume *vol, uint32_t id);

/* Whether this process is the branch's writer, as far as it knows. Never waits. */
bool pfs_branch_is_written_here(struct pfs_volume *vol, uint32_t id);

/* Call this after the election and before the first write, without locks: checks with the owner
 * that the recorded name still means this branch. Fetches the catalog, which calls the volume's
 * hooks (struct pfs_volume_hooks). Waits while no owner answers. Errors: PFS_ESTALE the name refers
 * to another branch, or no longer exists; PFS_ENOENT the branch was deleted; PFS_ECANCELED. */
int pfs_branch_confirm_name(struct pfs_volume *vol, uint32_t id) PFS_MUST_USE;

/* The owner's side of pfs_branch_confirm_name(): check with a quorum that no other pageserver has
 * taken the volume over and changed the catalog since. Errors: PFS_EAGAIN another pageserver has
 * done so, or the check isn't possible now. */
int pfs_volume_confirm_owner(struct pfs_volume *vol) PFS_MUST_USE;

#endif
