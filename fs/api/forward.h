/* Forwards API requests to the pageserver that owns the volume. Threads: any. */
#ifndef PFS_API_FORWARD_H
#define PFS_API_FORWARD_H

#include "fs/api/operation.h"

/* Send a request, and add the fields of the pageserver's response to `answer`. vol: NULL, or the
 * volume as it is open in this process; its catalog is then updated with the request's changes.
 * Errors: those of the operation; PFS_EIO it is unknown whether the request was carried out. */
int pfs_forward_ask(struct pfs_served_volume *served, struct pfs_volume *vol, const json_t *request,
                    json_t *answer) PFS_MUST_USE;

/* Like pfs_forward_ask(), but first commit what this node has written, and release the branches
 * that the operation replaces or deletes. op is NULL if this node doesn't know the operation; the
 * pageserver still may. */
int pfs_forward(struct pfs_node *node, const struct pfs_operation *op, const json_t *request,
                json_t *answer) PFS_MUST_USE;

#endif
