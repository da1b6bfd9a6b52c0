/* Lists the requests that this process is carrying out, so that a command that waits for a request
 * can be told what the request is waiting for (base/waiting.h). Threads: any. */
#ifndef PFS_API_ACTIVE_REQUESTS_H
#define PFS_API_ACTIVE_REQUESTS_H

#include "base/waiting.h"
#include "fs/node/node.h"

/* Lives on the stack of the request's thread. */
struct pfs_active_request {
    const struct pfs_node *node; /* NULL: it isn't listed */
    const char *op;
    struct pfs_waiting waiting;
    struct pfs_active_request *next;
};

/* List this thread's request until pfs_active_request_end(), unless the thread already reports its
 * waits elsewhere. Borrows node and op. */
void pfs_active_request_begin(struct pfs_active_request *u, const struct pfs_node *node,
                              const char *op);
void pfs_active_request_end(struct pfs_active_request *u);

/* Copy into `what` what the oldest request for this operation is doing. False if no request reports
 * that. */
bool pfs_active_request_status(const struct pfs_node *node, const char *op, char *what,
                               size_t size);

#endif
