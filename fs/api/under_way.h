/* The requests that this process is carrying out, so that a command that waits for one can be told
 * the real reason (base/waiting.h). Threads: any. */
#ifndef PFS_API_UNDER_WAY_H
#define PFS_API_UNDER_WAY_H

#include "base/waiting.h"
#include "fs/node/node.h"

/* Lives on the stack of the request's thread. */
struct pfs_under_way {
    const struct pfs_node *node; /* NULL: it isn't listed */
    const char *op;
    struct pfs_waiting waiting;
    struct pfs_under_way *next;
};

/* List this thread's request until the end, unless the thread already reports to somebody. Borrows
 * node and op. */
void pfs_under_way_begin(struct pfs_under_way *u, const struct pfs_node *node, const char *op);
void pfs_under_way_end(struct pfs_under_way *u);

/* What the oldest request for this operation is doing; false if none says. */
bool pfs_under_way_look(const struct pfs_node *node, const char *op, char *what, size_t size);

#endif
