#include "fs/store/layer_indexes.h"

#include "fs/store/layer_impl.h"
#include "fs/store/low_priority.h"

static void unload(struct pfs_layer_indexes *all, struct pfs_layer *layer)
{
    if (all->hand == layer)
        all->hand = all->n > 1 ? layer->next : NULL;
    layer->prev->next = layer->next;
    layer->next->prev = layer->prev;
    all->n--;
    all->bytes -= pfs_layer_memory(layer);
    pfs_layer_free_index(layer);
}

/* A reader raises `pins` and then reads `loaded`. This does the opposite, so one sees the other. */
static void unload_if_idle(struct pfs_layer_indexes *all, struct pfs_layer *layer)
{
    if (layer->pins > 0 || atomic_exchange(&layer->used, false) ||
        pthread_mutex_trylock(&layer->load_mu) != 0)
        return;
    layer->loaded = false;
    if (layer->pins > 0)
        layer->loaded = true;
    else
        unload(all, layer);
    pthread_mutex_unlock(&layer->load_mu);
}

void pfs_layer_indexes_add(struct pfs_layer_indexes *all, struct pfs_layer *layer)
{
    pthread_mutex_lock(&all->mu);
    if (!all->hand)
        all->hand = layer->prev = layer;
    layer->next = all->hand;
    layer->prev = all->hand->prev;
    layer->prev->next = layer->next->prev = layer;
    all->n++;
    all->bytes += pfs_layer_memory(layer);
    for (unsigned steps = 2 * all->n; steps > 0 && all->hand && all->bytes > all->max_bytes;
         steps--) {
        all->hand = all->hand->next;
        unload_if_idle(all, all->hand->prev);
    }
    pthread_mutex_unlock(&all->mu);
}

void pfs_layer_indexes_remove(struct pfs_layer_indexes *all, struct pfs_layer *layer)
{
    pfs_low_priority_pause();
    pthread_mutex_lock(&all->mu);
    if (layer->loaded)
        unload(all, layer);
    pthread_mutex_unlock(&all->mu);
    pfs_low_priority_resume();
}
