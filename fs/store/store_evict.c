/* Lists a store's layers, and evicts the local files of layers that are also in object storage. */
#include <assert.h>
#include <inttypes.h>

#include "fs/store/store_impl.h"

void pfs_store_layers(struct pfs_store *s, pfs_store_layer_cb *cb, void *ctx)
{
    struct pfs_source_set *sources;

    if (s->is_view)
        return;
    sources = pfs_store_sources(s);
    for (unsigned r = 0; r < sources->n_runs; r++)
        for (unsigned i = 0; i < sources->runs[r]->n; i++) {
            const struct pfs_run_layer *l = &sources->runs[r]->layers[i];

            cb(ctx, &(struct pfs_store_layer){.number = l->number,
                                              .size_bytes = pfs_layer_info(l->layer)->size_bytes,
                                              .reads = pfs_layer_take_reads(l->layer),
                                              .here = pfs_layer_is_local(l->layer)});
        }
    pfs_source_set_put(sources);
}

static struct pfs_layer *find(const struct pfs_source_set *sources, uint64_t number)
{
    for (unsigned r = 0; r < sources->n_runs; r++)
        for (unsigned i = 0; i < sources->runs[r]->n; i++)
            if (sources->runs[r]->layers[i].number == number)
                return sources->runs[r]->layers[i].layer;
    return NULL;
}

int pfs_store_evict_layer(struct pfs_store *s, uint64_t number)
{
    struct pfs_layer *layer;
    struct pfs_source_set *sources;
    int err;

    assert(s->config.remote_io && !s->is_view);
    sources = pfs_store_sources(s); /* while we hold it, no merge removes the layer */
    layer = find(sources, number);
    err = layer ? pfs_layer_evict(layer)
                : pfs_fail(PFS_ENOENT, "%s has no layer %" PRIx64, s->dir, number);
    pfs_source_set_put(sources);
    return err;
}
