/* The request branch.lineage: a branch and its ancestors, at a cost that doesn't depend on the
 * number of other branches. The operation is declared in op_branch.c. */
#ifndef PFS_FS_API_OPERATIONS_OP_LINEAGE_H
#define PFS_FS_API_OPERATIONS_OP_LINEAGE_H

#include "fs/api/api.h"

/* Carry out branch.lineage. A missing branch is reported in the answer, not as an error, so that
 * callers can't mistake a failure for a missing branch. */
int pfs_op_lineage(struct pfs_node *node, const json_t *request, json_t *answer) PFS_MUST_USE;

#endif
