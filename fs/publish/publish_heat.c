/* Tracks how much each layer is read (its *heat*), to decide which layers to evict from the local
 * disk, and which to prefetch.
 *
 * Layers created on this machine stay here, because new data is likely to be read soon, until they
 * exceed their limit or fill the disk. Then the coldest are removed, if the current root refers
 * to them, so that they can be fetched again. And a machine that mounts the volume later fetches
 * the hottest layers first (hot_layers.h). */
#include <stdlib.h>
#include <string.h>

#include "base/array.h"
#include "base/bytes.h"
#include "base/log.h"
#include "fs/layout/hot_layers.h"
#include "fs/publish/publish_impl.h"
#include "fs/store/space/reserve.h"
#include "fs/volume/space/upload_space.h"
#include "fs/volume/volume_dir.h"

#define COOLING 8 /* each time a layer loses 1/COOLING of its heat */

struct local {
    struct pub_branch *b;
    uint64_t number, size_bytes, heat;
};

struct layer_scan {
    struct local *at; /* heap: local layers that could be removed */
    size_t n;
    uint64_t bytes; /* of all local layers */
    struct pub_branch *b;
    const struct pfs_root_branch *shown; /* b in the current root; or NULL */
};

static int add_local(struct layer_scan *scan, const struct local *one)
{
    if (pfs_array_grow(&scan->at, scan->n, 1, sizeof(*scan->at)))
        return PFS_ENOMEM; /* the layer stays */
    scan->at[scan->n++] = *one;
    return 0;
}

static int cmp_number(const void *number, const void *layer)
{
    const uint64_t x = *(const uint64_t *)number, y = ((const struct pub_layer *)layer)->number;

    return (x > y) - (x < y);
}

/* While a branch is written, `sent` is often newer than the root, but shares most layers. */
bool pfs_pub_root_has_layer(const struct pfs_root_branch *shown, const struct pub_branch *b,
                            const struct pub_layer *l)
{
    return shown && strcmp(shown->manifest, b->tag) == 0 && l->since <= b->serial;
}

/* The caller holds p->mu. */
static void note_layer(void *ctx, const struct pfs_store_layer *layer)
{
    struct layer_scan *scan = ctx;
    struct pub_layers *sent = &scan->b->sent.layers;
    struct pub_layer *l =
        sent->n ? bsearch(&layer->number, sent->at, sent->n, sizeof(*l), cmp_number) : NULL;

    scan->bytes += layer->here ? layer->size_bytes : 0;
    if (!l)
        return;
    l->heat += layer->reads - l->heat / COOLING;
    if (pfs_pub_root_has_layer(scan->shown, scan->b, l) && layer->here)
        (void)add_local(scan, &(struct local){scan->b, layer->number, layer->size_bytes, l->heat});
}

static int cmp_heat(const void *a, const void *b)
{
    const struct local *x = a, *y = b;

    return (x->heat > y->heat) - (x->heat < y->heat);
}

static void evict(struct pfs_publisher *p, const struct local *l)
{
    struct pfs_store *store;

    if (pfs_mirror_borrow(p->config.volume, l->b->id, NULL, &store) || !store)
        return;
    if (pfs_store_evict_layer(store, l->number))
        pfs_log_debug("remote", "a layer can't be removed from this disk: %s", pfs_err_message());
    pfs_mirror_borrow_end(p->config.volume, store);
}

bool pfs_pub_lacks_space(struct pfs_publisher *p)
{
    return p->config.local_bytes &&
           pfs_volume_dir_reserve(pfs_volume_get_dir(p->config.volume))->scarce;
}

/* How much the local layers may take. Volumes that share a disk share the bound: each may have what
 * the others leave, or else an equal part. On a disk that is nearly full, half of them go. */
static uint64_t limit_bytes(struct pfs_publisher *p, const struct layer_scan *scan)
{
    struct pfs_volume_dir *dir = pfs_volume_get_dir(p->config.volume);
    struct pfs_reserve *disk = pfs_volume_dir_reserve(dir);
    const uint64_t all = p->config.local_bytes;
    struct pfs_disk_balance others;
    uint64_t limit;

    pthread_mutex_lock(&disk->copies.mu);
    others = pfs_disk_accounts_others(&disk->copies, pfs_volume_dir_path(dir));
    limit = pfs_max64(all - pfs_min64(all, others.bytes), all / (others.holders + 1));
    if (pfs_pub_lacks_space(p))
        limit = pfs_min64(limit, scan->bytes / 2);
    (void)!pfs_disk_accounts_set(&disk->copies, pfs_volume_dir_path(dir),
                                 (struct pfs_disk_balance){pfs_min64(limit, scan->bytes), 1});
    pthread_mutex_unlock(&disk->copies.mu);
    return limit;
}

/* If the store has gone back in time, a local layer may be the only copy. */
static bool may_have_gone_back(struct pfs_publisher *p)
{
    return p->resends || pfs_pub_check_writer(p) != 0;
}

static void take_heat(struct pfs_publisher *p, bool evicts_all)
{
    struct layer_scan scan = {0};
    struct pfs_store *store;
    uint64_t limit;

    if (pfs_pub_lacks_space(p)) /* a later round evicts their layers */
        pfs_uploads_open_closed(p->config.volume);
    for (struct pub_branch *b = pfs_pub_branches(p); b; b = b->next) {
        const struct pfs_root_branch *ref = pfs_root_find(&p->root, b->id);

        if (!b->busy || pfs_mirror_borrow(p->config.volume, b->id, NULL, &store) || !store)
            continue;
        scan.b = b;
        pthread_mutex_lock(&p->mu);
        scan.shown = ref;
        /* Looking resets the counts of reads, so wait until it is known which layers were sent. */
        if (b->sent.version || !b->sent.tag[0])
            pfs_store_layers(store, note_layer, &scan);
        pthread_mutex_unlock(&p->mu);
        pfs_mirror_borrow_end(p->config.volume, store);
    }
    limit = evicts_all ? 0 : limit_bytes(p, &scan);
    if ((evicts_all || p->config.local_bytes) && scan.n > 0 && scan.bytes > limit &&
        !may_have_gone_back(p)) {
        qsort(scan.at, scan.n, sizeof(*scan.at), cmp_heat);
        for (size_t i = 0; i < scan.n && scan.bytes > limit; i++) {
            evict(p, &scan.at[i]);
            scan.bytes -= scan.at[i].size_bytes;
        }
    }
    free(scan.at);
}

void pfs_pub_take_heat(struct pfs_publisher *p)
{
    take_heat(p, false);
}

void pfs_publish_evict_all(struct pfs_publisher *p)
{
    pthread_mutex_lock(&p->round_mu);
    take_heat(p, true);
    pthread_mutex_unlock(&p->round_mu);
}

int pfs_pub_put_heat(struct pfs_publisher *p)
{
    const struct pfs_obj_call call = pfs_pub_call(p);
    struct pfs_hot_layers hot = {0};
    unsigned all = 0;
    int err;

    pthread_mutex_lock(&p->mu);
    for (const struct pub_branch *b = p->branches; b; b = b->next)
        all += b->sent.layers.n;
    hot.at = calloc(all + 1, sizeof(*hot.at));
    for (const struct pub_branch *b = p->branches; b && hot.at; b = b->next)
        for (unsigned i = 0; i < b->sent.layers.n; i++) {
            const struct pub_layer *l = &b->sent.layers.at[i];

            if (l->heat > 0)
                hot.at[hot.n++] =
                    (struct pfs_hot_layer){b->id, l->number, l->checksum, l->size_bytes, l->heat};
        }
    pthread_mutex_unlock(&p->mu);
    err = hot.n ? pfs_hot_put(p->config.store, &call, &hot) : 0;
    free(hot.at);
    return err;
}
