/* Handlers of the requests that change or read a branch's settings. The operations are declared in
 * op_branch.c. */
#ifndef PFS_FS_API_OPERATIONS_OP_BRANCH_SET_H
#define PFS_FS_API_OPERATIONS_OP_BRANCH_SET_H

#include "fs/api/operation.h"

/* Parse the field "purpose". If it is missing, the branch is an ordinary user's branch. Errors:
 * PFS_EINVAL. */
int pfs_arg_purpose(const json_t *request, enum pfs_purpose *out) PFS_MUST_USE;
/* Carry out branch.set. */
int pfs_op_branch_set(struct pfs_volume *vol, const json_t *request) PFS_MUST_USE;
/* Carry out branch.warm, which returns the branch's settings for `pagefs pg keep-warm`. A mount
 * reads them from its own catalog, so this needs no pageserver. */
int pfs_op_branch_warm(struct pfs_node *node, const json_t *request, json_t *answer) PFS_MUST_USE;

#endif
