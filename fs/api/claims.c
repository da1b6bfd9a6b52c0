#include "fs/api/claims.h"

#include <poll.h>
#include <pthread.h>
#include <string.h>

#include "base/cancel.h"

#define RETRY_MS 20

static pthread_mutex_t claims_mu = PTHREAD_MUTEX_INITIALIZER; /* leaf; guards node->claims */

static bool try_claim(struct pfs_node *node, struct pfs_claim *claim)
{
    const struct pfs_claim *other;

    pthread_mutex_lock(&claims_mu);
    other = node->claims;
    while (other && (other->kind != claim->kind || strcmp(other->name, claim->name) != 0))
        other = other->next;
    if (!other) {
        claim->next = node->claims;
        node->claims = claim;
    }
    pthread_mutex_unlock(&claims_mu);
    return !other;
}

int pfs_claim_wait(struct pfs_node *node, struct pfs_claim *claim)
{
    int err;

    while (!(err = pfs_canceled()) && !try_claim(node, claim))
        (void)poll(NULL, 0, RETRY_MS);
    return err;
}

void pfs_claim_release(struct pfs_node *node, const struct pfs_claim *claim)
{
    struct pfs_claim **at = &node->claims;

    pthread_mutex_lock(&claims_mu);
    while (*at && *at != claim)
        at = &(*at)->next;
    if (*at)
        *at = claim->next;
    pthread_mutex_unlock(&claims_mu);
}
