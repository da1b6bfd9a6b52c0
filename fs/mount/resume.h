/* Continues a supervised mount (supervisor.h) in a new process, and saves the state that the next
 * process will need for that (handover.h).
 *
 * Invariant: the new process has every write that the old one acknowledged, and no other mount has
 * written since. Programs, and the kernel's cache, rely on both. Writes are in the local journal
 * before they are acknowledged, and the supervisor keeps the volume locked. A writer on another
 * machine is detected by a new term on the safekeepers, or a new generation in object storage. If
 * in doubt, the mount shuts down.
 *
 * Without a supervisor, all of this does nothing. */
#ifndef PFS_MOUNT_RESUME_H
#define PFS_MOUNT_RESUME_H

#include "fs/mount/mount.h"

/* --- keeping: callbacks of the quorum, the volume and the notifier ---------------------------- */

/* Build the field `handover` of the node's configuration. */
struct pfs_node_handover pfs_resume_handover(const struct pfs_mount_options *opt);
/* Record that the branch (0: every branch) has another writer now, or is gone. */
void pfs_resume_keep_lost(uint32_t branch);
/* Record a view (a read-only state of a branch) whenever the kernel's lookup count for it changes.
 * This is the callback `view_known` in branches.h. */
void pfs_resume_keep_view(const struct pfs_known_view *view);
/* Record the catalog and the root that the kernel knows. */
void pfs_resume_keep_catalog(struct pfs_volume *vol, const struct pfs_catalog *catalog,
                             uint32_t root);

/* --- resuming, in this order, after fs/node/resume_journals.h --------------------------------- */

/* The catalog that the kernel knows. The caller releases it. */
int pfs_resume_catalog(struct pfs_catalog *out) PFS_MUST_USE;
/* Find the branch or view that is the mount's root, and give all views the ids that they had in the
 * previous process. Errors: PFS_ESTALE the root was just being replaced by another branch. */
int pfs_resume_numbers(struct pfs_mount *m, uint32_t *root) PFS_MUST_USE;
/* Reopen the files and directories that the kernel has open. Requests on a handle that can't be
 * reopened fail with ESTALE. */
void pfs_resume_handles(struct pfs_mount *m);

/* Record that the branch's name has passed to another branch. The next process must not let
 * programs that still use the old branch write to it (fs/volume/branch/branch_names.h). */
void pfs_resume_keep_retired(struct pfs_mount *m, uint32_t branch);

#endif
