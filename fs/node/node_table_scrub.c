/* Verifies the objects of the volumes that this pageserver should have, one volume at a time. */
#include "fs/node/node_table_impl.h"

#include <stdlib.h>

#include "base/cancel.h"
#include "base/log.h"

static void scrub_volume(struct pfs_node_table *t, const struct pfs_registry_entry *volume)
{
    struct pfs_table_entry *e;

    if (!pfs_table_is_live(t, volume->uuid) || pfs_peers_other(t->peers, volume->uuid))
        return;
    pthread_mutex_lock(&t->mu);
    e = pfs_table_get(t, volume->uuid);
    if (e)
        e->waiters++;
    pthread_mutex_unlock(&t->mu);
    if (!e)
        return;
    if (pfs_scrub_registered(&e->scrub, t->registry, volume) && !pfs_canceled())
        pfs_log_warn("pageserver", "the objects of volume %s can't be verified: %s", volume->name,
                     pfs_err_message());
    pthread_mutex_lock(&t->mu);
    e->waiters--;
    pthread_mutex_unlock(&t->mu);
}

uint64_t pfs_table_scrub(void *table)
{
    struct pfs_node_table *t = table;
    struct pfs_registry_entry *all;
    unsigned n;

    pfs_cancel_by(&t->scrubber.stopping);
    if (pfs_registry_list(t->registry, &all, &n) == 0) {
        for (unsigned i = 0; i < n && !pfs_canceled(); i++)
            scrub_volume(t, &all[i]);
        free(all);
    }
    return pfs_scrubber_next_ns(t->config.node.opt);
}
