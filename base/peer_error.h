/* Encodes and decodes errors that are sent between processes.
 *
 * In JSON, an error carries a machine-readable reason (enum pfs_reason). The pageserver's binary
 * protocol has no field for it, so the receiver recognizes some errors by their message text. The
 * phrases below are therefore part of that protocol. Only this module matches messages against
 * them. */
#ifndef PFS_BASE_PEER_ERROR_H
#define PFS_BASE_PEER_ERROR_H

#include <jansson.h>

#include "base/err.h"

#define PFS_SAYS_UNKNOWN_OPERATION "there is no operation"
#define PFS_SAYS_UNKNOWN_FIELD     "has no field"
#define PFS_SAYS_NO_RIGHT          "the certificate gives no right to"
#define PFS_SAYS_COMMITS_WAIT      "commits wait for synchronous standbys"

/* Fail with PFS_EAGAIN as a pageserver that doesn't own the volume. owner: its address, or "". */
int pfs_fail_not_owner(const char *owner);

/* This thread's error as the object that pagefs(5) describes; NULL if there is no memory. */
json_t *pfs_peer_error_json(int err);
/* Set this thread's error from a JSON error object, and return its code. */
int pfs_peer_error_take(const json_t *error);
/* The same for an error that has arrived as a code and a message. */
int pfs_peer_error_take_text(int err, const char *message);

#endif
