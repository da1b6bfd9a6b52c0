#include "fs/store/layer/layer.h"

#include <assert.h>
#include <stdlib.h>
#include <string.h>

#include "base/bytes.h"
#include "fs/store/layer/layer_impl.h"

/* --- opening ---------------------------------------------------------------------------------- */

static int init(struct pfs_layer *layer, struct pfs_io *io, const char *name,
                const struct pfs_layer_object *object, const struct pfs_layer_info *expect)
{
    pthread_mutex_init(&layer->load_mu, NULL);
    layer->name = strdup(name);
    layer->here = (struct pfs_pooled_file){.io = io, .name = layer->name};
    if (object) {
        layer->object = strdup(object->name);
        layer->object_file = (struct pfs_pooled_file){.io = object->io, .name = layer->object};
    }
    if (expect) {
        layer->info = *expect;
        layer->expected = true;
    }
    return layer->name && (!object || layer->object)
               ? 0
               : pfs_fail(PFS_ENOMEM, "%s: out of memory", name);
}

int pfs_layer_open_any(struct pfs_io *io, const char *name, const struct pfs_layer_object *object,
                       const struct pfs_layer_info *expect, struct pfs_block_cache *cache,
                       struct pfs_layer **out)
{
    struct pfs_layer *layer = calloc(1, sizeof(*layer));
    uint64_t size = UINT64_MAX;
    int err;

    assert(!object || expect);
    if (!layer)
        return pfs_fail(PFS_ENOMEM, "%s: out of memory", name);
    layer->cache = cache;
    err = init(layer, io, name, object, expect);
    if (!err && object)
        layer->away = pfs_layer_size(layer, &layer->here, &size) == PFS_ENOENT;
    else if (!err && expect)
        err = pfs_layer_size(layer, &layer->here, &size);
    if (!err && !layer->away && !(expect && size == expect->size_bytes))
        err = pfs_layer_load(layer); /* which says what is wrong */
    if (err) {
        pfs_layer_close(layer);
        return err;
    }
    if (!expect)
        layer->info = layer->footer.info;
    layer->owner = pfs_block_cache_owner(cache);
    *out = layer;
    return 0;
}

int pfs_layer_open(struct pfs_io *io, const char *name, const struct pfs_layer_info *expect,
                   struct pfs_block_cache *cache, struct pfs_layer **out)
{
    struct pfs_layer *layer = NULL;
    int err = pfs_layer_open_any(io, name, NULL, expect, cache, &layer);

    if (!err)
        err = pfs_layer_load(layer);
    if (err)
        pfs_layer_close(layer);
    else
        *out = layer;
    return err;
}

struct pfs_layer *pfs_layer_share(struct pfs_layer *layer)
{
    layer->shares++;
    return layer;
}

bool pfs_layer_is_shared(const struct pfs_layer *layer)
{
    return layer->shares > 0;
}

int pfs_layer_keys_at(struct pfs_layer *layer, uint64_t offset, struct pfs_key *first,
                      struct pfs_key *last)
{
    const int err = pfs_layer_pin(layer);
    uint32_t i = 0;

    if (err)
        return err;
    while (i + 1 < layer->footer.blocks && layer->index[i + 1].offset <= offset)
        i++;
    if (i < layer->footer.blocks)
        *first = pfs_layer_index_key(&layer->index[i]);
    if (i + 1 < layer->footer.blocks)
        *last = pfs_layer_index_key(&layer->index[i + 1]);
    pfs_layer_unpin(layer);
    return 0;
}

void pfs_layer_close(struct pfs_layer *layer)
{
    if (!layer || atomic_fetch_sub(&layer->shares, 1) > 0)
        return;
    if (layer->owner && layer->outline)
        pfs_block_cache_drop(layer->cache, layer->owner, layer->footer.blocks);
    pfs_file_pool_forget(pfs_block_cache_files(layer->cache), &layer->here);
    pfs_file_pool_forget(pfs_block_cache_files(layer->cache), &layer->object_file);
    assert(layer->pins == 0);
    pfs_layer_indexes_remove(layer);
    pthread_mutex_destroy(&layer->load_mu);
    free(layer->rebuilt);
    free(layer->name);
    free(layer->object);
    free(layer);
}

const struct pfs_layer_info *pfs_layer_info(const struct pfs_layer *layer)
{
    return &layer->info;
}

const char *pfs_layer_name(const struct pfs_layer *layer)
{
    return layer->name;
}

/* --- the file --------------------------------------------------------------------------------- */

bool pfs_layer_is_local(const struct pfs_layer *layer)
{
    return !layer->away;
}

uint64_t pfs_layer_take_reads(struct pfs_layer *layer)
{
    return atomic_exchange(&layer->reads, 0);
}

int pfs_layer_evict(struct pfs_layer *layer)
{
    struct pfs_io *io = layer->here.io;
    int err;

    assert(layer->object_file.io);
    layer->away = true;
    pfs_file_pool_retire(pfs_block_cache_files(layer->cache), &layer->here);
    err = io->ops->unlink(io, layer->name);
    return err == PFS_ENOENT ? 0 : err;
}
