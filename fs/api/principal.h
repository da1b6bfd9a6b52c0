/* Checks that the caller has the rights that an operation requires (operation.h).
 *
 * The holder of a certificate (net/rights.h) may, with
 *
 *     any role   list branches, snapshots and safekeepers, and see the cluster's status
 *     reader     send requests that change nothing
 *     compute    make branches; rename, reset, promote, delete and let expire those that aren't
 *                reserved (fs/volume/owner_only.h); complete a fail-over
 *     writer     make all other changes: snapshots, protection, retention, quotas, grants
 *     owner      clone, and change safekeepers
 *
 * Regardless of grants, a user who doesn't own the volume can't change the default branch, a
 * protected branch, or any setting. About files, such a user learns only where Postgres servers
 * run, and their messages if they fail to start.
 *
 * A mount of a served volume passes such a user's request on to the pageserver with the field
 *
 *     "as": {"user": "ann", "groups": ["@dev"], "rights": 0}
 *
 * and the owner checks the grants of that user and these groups in its own catalog, besides the
 * mount's certificate. "rights" are those that the user has on that machine without a grant. */
#ifndef PFS_API_PRINCIPAL_H
#define PFS_API_PRINCIPAL_H

#include "fs/api/name_lock.h"
#include "fs/api/operation.h"

struct pfs_user {
    char name[PFS_USER_NAME_MAX + 1]; /* the user's name, or else the uid */
    unsigned rights;                  /* enum pfs_granted */
    json_t *identity; /* for the field "as"; may be NULL. Whoever has filled it in releases it */
};

/* Fill in a user from the field "as", with the user's rights on this node. Errors: PFS_EINVAL. */
int pfs_principal_user(struct pfs_node *node, const json_t *as, struct pfs_user *out) PFS_MUST_USE;

/* Check that the principal may send this request. This may add a field to the request. op is NULL
 * if the operation is unknown. The caller releases the lock when the request is done, also after an
 * error; until then, no branch name that was checked can be reassigned to a branch that the
 * principal must not touch.
 * Errors: PFS_EACCES; PFS_EINVAL; PFS_ENOENT; PFS_ENOSPC; PFS_ECANCELED. Threads: any. */
int pfs_principal_admit(struct pfs_node *node, const struct pfs_principal *principal,
                        const struct pfs_operation *op, json_t *request,
                        struct pfs_name_lock *lock) PFS_MUST_USE;

#endif
