/* Background maintenance of volumes, one at a time and without opening them. It records a volume's
 * location in object storage where an older version has omitted it (pfs_registry_bind()), and
 * verifies the volumes that are assigned to this pageserver. */
#include "fs/node/node_table_impl.h"

#include <stdlib.h>

#include "base/cancel.h"
#include "base/clock.h"
#include "base/log.h"
#include "migrate/fs/registry/unbound_volume.h"

#define BIND_AGAIN_NS (60 * PFS_NS_PER_S)

/* Until a root has its place, nothing tells a copy of it from the volume. Returns false if the
 * store has failed; other errors are reported when the volume is opened or verified. */
static bool bind_volumes(struct pfs_node_table *t, const struct pfs_registry_entry *all, unsigned n)
{
    struct pfs_members given;

    pfs_mount_options_safekeepers(t->config.node.opt, &given);
    for (unsigned i = 0; i < n; i++) {
        const bool exists =
            all[i].state == PFS_REGISTRY_LIVE || all[i].state == PFS_REGISTRY_DELETED;
        const int err = exists ? pfs_registry_bind(t->registry, &all[i], &given) : 0;

        if (err == PFS_EIO || err == PFS_EUNKNOWN || pfs_canceled())
            return false;
    }
    return true;
}

static void scrub_volume(struct pfs_node_table *t, const struct pfs_registry_entry *volume)
{
    struct pfs_table_entry *e;
    int err;

    if (!pfs_table_is_live(t, volume->uuid) || pfs_peers_other(t->peers, volume->uuid))
        return;
    pthread_mutex_lock(&t->mu);
    e = pfs_table_get(t, volume->uuid);
    if (e)
        e->waiters++;
    pthread_mutex_unlock(&t->mu);
    if (!e)
        return;
    err = t->config.local ? pfs_scrub_registered(&e->scrub, t->registry, volume)
                          : pfs_scrub_path(&e->scrub, pfs_registry_place(t->registry, volume).s);
    if (err && !pfs_canceled())
        pfs_log_warn("pageserver", "volume %s can't be verified: %s", volume->name,
                     pfs_err_message());
    pthread_mutex_lock(&t->mu);
    e->waiters--;
    pthread_mutex_unlock(&t->mu);
}

uint64_t pfs_table_scrub(void *table)
{
    struct pfs_node_table *t = table;
    const struct pfs_mount_options *opt = t->config.node.opt;
    const bool verifies = t->has_tried_binding && opt->verify_ns; /* not right at the start */
    struct pfs_registry_entry *all;
    unsigned n;

    pfs_cancel_by(&t->scrubber.stopping);
    if (pfs_registry_list(t->registry, &all, &n) == 0) {
        t->is_bound = t->is_bound || !t->config.local || bind_volumes(t, all, n);
        for (unsigned i = 0; verifies && i < n && !pfs_canceled(); i++)
            scrub_volume(t, &all[i]);
        free(all);
    }
    t->has_tried_binding = true;
    if (!t->is_bound)
        return pfs_mono_ns() + BIND_AGAIN_NS;
    return opt->verify_ns ? pfs_scrubber_next_ns(opt) : PFS_NEVER;
}
