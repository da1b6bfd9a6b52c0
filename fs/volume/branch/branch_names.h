/* Keeps a write from landing in a branch that has lost its name on another machine.
 *
 * The kernel, a working directory and the root of a mount refer to a branch by its id, which stays
 * while the name passes to another branch. So a mount notes the name by which its users came, and
 * checks it with the owner when it has become the branch's writer. From then on the name can't be
 * given away by a deletion, reset, restore or promotion, since the owner has to hold the branch for
 * that (branch_change.h). Threads: any. */
#ifndef PFS_FS_VOLUME_BRANCH_BRANCH_NAMES_H
#define PFS_FS_VOLUME_BRANCH_BRANCH_NAMES_H

#include "fs/volume/volume.h"

/* Note that users now reach the branch by this name. Does nothing unless the volume is served. */
void pfs_branch_note_name(struct pfs_volume *vol, uint32_t id, const char *name);
/* A thread has looked the branch up, and the kernel has one more reference to its root. While it
 * has others, users may be in the branch who came by an earlier name. Then the new name is noted
 * only when this thread goes on to change something. */
void pfs_branch_note_lookup(struct pfs_volume *vol, uint32_t id, const char *name, uint32_t thread);
/* The kernel has dropped so many references to the root. */
void pfs_branch_note_forget(struct pfs_volume *vol, uint32_t id, uint64_t count);
/* An earlier process may have let users into the branch, by a name that it has lost. */
void pfs_branch_note_strangers(struct pfs_volume *vol, uint32_t id);
/* This thread is about to acquire the branch. */
void pfs_branch_note_writer(struct pfs_volume *vol, uint32_t id, uint32_t thread);
/* Whether the kernel has references to the root. */
bool pfs_branch_is_known(struct pfs_volume *vol, uint32_t id);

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
