#include "fs/api/name_lock.h"

#include <poll.h>
#include <pthread.h>
#include <string.h>

#include "base/cancel.h"

#define RETRY_MS 20

static pthread_mutex_t list_mu = PTHREAD_MUTEX_INITIALIZER; /* leaf; guards node->name_locks */

static bool try_lock(struct pfs_node *node, struct pfs_name_lock *lock)
{
    const struct pfs_name_lock *other;

    pthread_mutex_lock(&list_mu);
    other = node->name_locks;
    while (other && (other->kind != lock->kind || strcmp(other->name, lock->name) != 0))
        other = other->next;
    if (!other) {
        lock->next = node->name_locks;
        node->name_locks = lock;
    }
    pthread_mutex_unlock(&list_mu);
    return !other;
}

int pfs_name_lock_acquire(struct pfs_node *node, struct pfs_name_lock *lock)
{
    int err;

    while (!(err = pfs_canceled()) && !try_lock(node, lock))
        (void)poll(NULL, 0, RETRY_MS);
    return err;
}

void pfs_name_lock_release(struct pfs_node *node, const struct pfs_name_lock *lock)
{
    struct pfs_name_lock **at = &node->name_locks;

    pthread_mutex_lock(&list_mu);
    while (*at && *at != lock)
        at = &(*at)->next;
    if (*at)
        *at = lock->next;
    pthread_mutex_unlock(&list_mu);
}
