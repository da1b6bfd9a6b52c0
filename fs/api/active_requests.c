#include "fs/api/active_requests.h"

#include <string.h>

#include "base/clock.h"

#define LEAST_NS PFS_NS_PER_S /* shorter waits are part of the work */

static pthread_mutex_t list_mu = PTHREAD_MUTEX_INITIALIZER; /* before a pfs_waiting's mu */
static struct pfs_active_request *list;                     /* guarded by list_mu; newest first */

void pfs_active_request_begin(struct pfs_active_request *u, const struct pfs_node *node,
                              const char *op)
{
    *u = (struct pfs_active_request){.op = op, .waiting = PFS_WAITING_INIT};
    if (pfs_waiting_has_listener())
        return;
    u->node = node;
    pfs_waiting_listen(&u->waiting);
    pthread_mutex_lock(&list_mu);
    u->next = list;
    list = u;
    pthread_mutex_unlock(&list_mu);
}

void pfs_active_request_end(struct pfs_active_request *u)
{
    struct pfs_active_request **at = &list;

    if (!u->node)
        return;
    pfs_waiting_listen(NULL);
    pthread_mutex_lock(&list_mu);
    while (*at != u)
        at = &(*at)->next;
    *at = u->next;
    pthread_mutex_unlock(&list_mu);
}

bool pfs_active_request_status(const struct pfs_node *node, const char *op, char *what, size_t size)
{
    bool found = false;
    uint64_t until_ns;

    pthread_mutex_lock(&list_mu);
    for (struct pfs_active_request *u = list; u; u = u->next)
        if (u->node == node && strcmp(u->op, op) == 0)
            found |= pfs_waiting_get(&u->waiting, LEAST_NS, what, size, &until_ns);
    pthread_mutex_unlock(&list_mu);
    return found;
}
