/* The steps of a *change* that needs exclusive access to branches: to delete them, to give their
 * names to other branches, or to remove them from this disk. A branch's users are the requests and
 * threads that access it; its views are its open past states. Private to fs/volume.
 *
 *   begin    one change at a time; names can't change meanwhile
 *   shut     new users of the branches wait from now on. When earlier requests have ended and no
 *            file is open, the trees of the branches and of their views are closed. The owner of a
 *            served volume then holds their journals (wal/replica.h) until the end
 *   mark     branches to be deleted become invisible to internal users, too
 *   commit   the catalog is replaced
 *   end      deleted branches are removed, the others are available again, and waiting users
 *            continue with the new state
 *
 * A change can be ended after each step, and must be ended. */
#ifndef PFS_FS_VOLUME_BRANCH_BRANCH_CHANGE_H
#define PFS_FS_VOLUME_BRANCH_BRANCH_CHANGE_H

#include "fs/volume/volume_impl.h"

struct pfs_taken_branch {
    uint32_t id;
    const char *name; /* for messages; borrowed */
    bool held;
};

struct pfs_branch_change {
    struct pfs_taken_branch *taken;
    unsigned n_taken;
    bool shut;
    uint32_t *deleting; /* ids, children first */
    unsigned n_deleting;
    /* The catalog may or may not have been replaced, so this mount must not write to the branches
     * in the change. */
    bool in_doubt;
};

/* Begin a change, after waiting for other changes to finish. The caller must hold no locks, and
 * must not be inside a request that uses a branch which a change may shut. */
void pfs_branch_change_begin(struct pfs_volume *vol, struct pfs_branch_change *change);
/* Add a branch to the change. */
int pfs_branch_change_take(struct pfs_branch_change *change, uint32_t id,
                           const char *name) PFS_MUST_USE;
/* Shut all added branches together. Call this only once: a second call could wait for a request
 * that is itself waiting for a branch shut by the first call. `goes`: the branches will be removed
 * completely, instead of only losing their names.
 * Errors: PFS_EBUSY a branch is in use (the message says by whom); PFS_EAGAIN there is no quorum,
 * so it is unknown whether other machines use the branches; PFS_ECANCELED. */
int pfs_branch_change_shut(struct pfs_volume *vol, struct pfs_branch_change *change,
                           bool goes) PFS_MUST_USE;
/* Prepare the shut branches for deletion: release the pins that are held on them for other machines
 * (pfs_volume_serves()), and wait briefly for the last calls that use them to finish. */
void pfs_branch_change_revoke(struct pfs_volume *vol, const struct pfs_branch_change *change);
/* Mark a shut branch for deletion, which hides it from internal users, too. The caller holds
 * edit_mu. Errors: PFS_EBUSY. */
int pfs_branch_change_mark_deleted(struct pfs_volume *vol, struct pfs_branch_change *change,
                                   uint32_t id) PFS_MUST_USE;
/* Replace the catalog by `draft`, the edited copy from pfs_volume_edit(), or discard the draft if
 * err is set. Returns the error. */
int pfs_branch_change_commit(struct pfs_volume *vol, struct pfs_branch_change *change,
                             struct pfs_catalog *draft, int err) PFS_MUST_USE;
/* End the change after a commit, or after a failure with err, whose message is preserved. Returns
 * err. */
int pfs_branch_change_end(struct pfs_volume *vol, struct pfs_branch_change *change, int err);

#endif
