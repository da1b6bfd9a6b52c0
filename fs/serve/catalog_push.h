/* Lets a pageserver notify mounts of changes as they happen, by long polling. A mount keeps one
 * REQUEST with PFS_REQUEST_WATCH (calls.h) waiting here, on a connection of its own. One task has
 * all of these connections, and answers a call when the catalog or the watched branch changes, or
 * when the call times out.
 * Threads: any, except start and stop. */
#ifndef PFS_SERVE_CATALOG_PUSH_H
#define PFS_SERVE_CATALOG_PUSH_H

#include "consensus/link/conn.h"
#include "fs/serve/pageserver.h"

struct pfs_catalog_push;

/* Borrows config. Errors: PFS_ENOMEM; those of the system. */
int pfs_catalog_push_start(const struct pfs_pageserver_config *config,
                           struct pfs_catalog_push **out) PFS_MUST_USE;
/* Close all connections, so that mounts turn to another pageserver. push may be NULL. */
void pfs_catalog_push_stop(struct pfs_catalog_push *push);

/* Take over an open connection on which no call is waiting. The connection is closed if it can't be
 * added. */
void pfs_catalog_push_take(struct pfs_catalog_push *push, struct pfs_conn *conn);
/* The number of its connections. push may be NULL. */
unsigned pfs_catalog_push_count(const struct pfs_catalog_push *push);

#endif
