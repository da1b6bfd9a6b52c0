/* The request pg.du, which reports the disk space of each Postgres table. The operation is declared
 * in op_inspect.c. */
#ifndef PFS_FS_API_OPERATIONS_OP_PG_DU_H
#define PFS_FS_API_OPERATIONS_OP_PG_DU_H

#include "fs/api/api.h"

/* Carry out pg.du. */
int pfs_op_pg_du(struct pfs_node *node, const json_t *request, json_t *answer) PFS_MUST_USE;

#endif
