/* Helpers for the code that changes branches and snapshots. A *draft* is the private copy of the
 * catalog that is being edited. branch_change.h defines a change, and a shut branch. Private to
 * fs/volume. */
#ifndef PFS_FS_VOLUME_BRANCH_BRANCH_IMPL_H
#define PFS_FS_VOLUME_BRANCH_BRANCH_IMPL_H

#include "fs/volume/branch/branch_change.h"

/* Check that a name is unused. pfs_catalog_new_name() also checks that the name is valid. Errors:
 * PFS_EEXIST; for pfs_catalog_new_name() also those of pfs_ref_name_check(). */
int pfs_catalog_name_free(const struct pfs_catalog *c, const char *name) PFS_MUST_USE;
int pfs_catalog_new_name(const struct pfs_catalog *c, const char *name) PFS_MUST_USE;
/* Validate an expiry time; 0 means never. Errors: PFS_EINVAL the time has passed. */
int pfs_expiry_check(uint64_t expires_ns) PFS_MUST_USE;
/* Whether the time has passed. */
bool pfs_has_expired(uint64_t expires_ns, uint64_t now_ns);

/* Delete a branch or snapshot if it has expired. The expiry is checked again here, because the
 * expiry time or the name may have changed since the caller's check. Errors: PFS_EBUSY it hasn't
 * expired; those of deleting. */
int pfs_branch_expire(struct pfs_volume *vol, const char *name) PFS_MUST_USE;
int pfs_snapshot_expire(struct pfs_volume *vol, const char *name) PFS_MUST_USE;

/* Check the limits on the number of branches, in a draft catalog to which this branch was added.
 * Errors: PFS_EDQUOT. */
int pfs_quota_check_count(const struct pfs_catalog *draft,
                          const struct pfs_branch_ref *added) PFS_MUST_USE;
/* Set `over_quota` for a new branch in the draft, if the branch exceeds a quota from the start.
 * Errors: PFS_ENOMEM. */
int pfs_quota_mark_new(struct pfs_volume *vol, struct pfs_catalog *draft, uint32_t id) PFS_MUST_USE;

/* Pin the point's state, and make it durable. */
int pfs_pin_durable(struct pfs_volume *vol, const struct pfs_point *point,
                    struct pfs_pin **out) PFS_MUST_USE;

/* Check that nothing needs a branch, except the branch that has replaced it. Errors: PFS_EBUSY; the
 * message names what needs it. */
int pfs_branch_check_needed(const struct pfs_catalog *c, uint32_t id,
                            const char *name) PFS_MUST_USE;
/* Add a branch that is to be deleted to the change, with the ancestors that can be deleted with it:
 * those without a name or other children. */
int pfs_branch_take_line(struct pfs_branch_change *change, const struct pfs_catalog *c, uint32_t id,
                         const char *name) PFS_MUST_USE;
/* Remove a shut branch from the draft, with ancestors that no longer have a name or children.
 * `name` is for messages. Errors: PFS_EBUSY; the message says who needs it. */
int pfs_branch_discard(struct pfs_volume *vol, struct pfs_branch_change *change,
                       struct pfs_catalog *draft, uint32_t id, const char *name) PFS_MUST_USE;

#endif
