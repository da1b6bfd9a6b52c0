/* A request can be confined to a subtree of branches. The gateway does that for its tokens, by the
 * field
 *
 *     "within": {"roots": [{"id": 7, "floor": 50331648}], "name": "masked", "protected": false}
 *
 * The field only restricts rights, so any principal may send it, except another user of the
 * machine. It is checked where the request is carried out, against ids and resolved points.
 * Programs that don't know the field refuse the request. A *root* is a branch at the top of the
 * subtree, and what the request may access is *in reach*.
 *
 * 1. A state is in reach if it derives from a root at or after that root's fork and its floor, an
 *    LSN. A branch is in reach if it is a root, or its first state is. Without roots, all are.
 * 2. What is out of reach looks as if it didn't exist, in answers and in errors. Only a name that
 *    is taken can't be hidden from a request that wants it.
 * 3. Without "protected", no root and no reserved branch (fs/volume/owner_only.h) is changed.
 * 4. A point that is missing is the head of the branch "name", instead of the default branch's.
 *
 * There are several roots if the branch was reset: its earlier states may still have children.
 * Threads: any. */
#ifndef PFS_API_SCOPE_H
#define PFS_API_SCOPE_H

#include "fs/api/name_lock.h"
#include "fs/api/operation.h"

#define PFS_SCOPE_FIELD  "within"
#define PFS_SCOPE_CLOSED INT64_MAX /* as a root's floor: no state of that root is in reach */

/* The functions below allow everything if the request has no field "within". */

/* Check that the operation can be confined to a subtree, and that the scope allows the names in the
 * request. The caller releases the lock when the request is done, also after an error; lock may be
 * NULL. Errors: PFS_EACCES; PFS_ENOENT; PFS_EINVAL; PFS_ENOSPC; PFS_ECANCELED. */
int pfs_scope_admit(struct pfs_node *node, const struct pfs_operation *op, const json_t *request,
                    struct pfs_name_lock *lock) PFS_MUST_USE;

/* Resolve a point that must be in reach; text NULL: see rule 4. Errors: those of
 * pfs_point_resolve(). */
int pfs_scope_resolve(struct pfs_volume *vol, const json_t *request, const char *text,
                      struct pfs_point *out) PFS_MUST_USE;
/* Whether a state is in reach. */
bool pfs_scope_has_point(const struct pfs_catalog *c, const json_t *request,
                         const struct pfs_point *point);

/* Check that a branch may be changed, by rule 3. Errors: PFS_EACCES. */
int pfs_scope_check_change(const struct pfs_catalog *c, const json_t *request,
                           const struct pfs_branch_ref *ref) PFS_MUST_USE;

/* Remove what is out of reach from an operation's answer or, if err is set, from this thread's
 * message. Returns err. */
int pfs_scope_hide(const struct pfs_catalog *c, const json_t *request, int err,
                   json_t *answer) PFS_MUST_USE;

#endif
