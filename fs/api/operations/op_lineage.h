/* The request branch.lineage: a branch and its ancestors, at a cost that doesn't depend on the
 * number of other branches. Its row is in op_branch.c. */
#ifndef PFS_FS_API_OPERATIONS_OP_LINEAGE_H
#define PFS_FS_API_OPERATIONS_OP_LINEAGE_H

#include "fs/api/api.h"

/* The `run` of that row. That a branch doesn't exist is an answer, so no error can be taken for
 * it. */
int pfs_op_lineage(struct pfs_node *node, const json_t *request, json_t *answer) PFS_MUST_USE;

#endif
