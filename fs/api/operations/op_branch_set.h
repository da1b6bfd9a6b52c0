/* The settings of a branch in requests; op_branch.c has the operations' rows. */
#ifndef PFS_FS_API_OPERATIONS_OP_BRANCH_SET_H
#define PFS_FS_API_OPERATIONS_OP_BRANCH_SET_H

#include "fs/api/operation.h"

/* Parse the field "purpose". If it is missing, the branch is an ordinary user's branch. Errors:
 * PFS_EINVAL. */
int pfs_arg_purpose(const json_t *request, enum pfs_purpose *out) PFS_MUST_USE;
/* Carry out branch.set. */
int pfs_op_branch_set(struct pfs_volume *vol, const json_t *request) PFS_MUST_USE;
/* branch.warm. A mount answers from its own catalog, so this needs no pageserver. */
int pfs_op_branch_warm(struct pfs_node *node, const json_t *request, json_t *answer) PFS_MUST_USE;

#endif
