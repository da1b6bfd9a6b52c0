#include "fs/store/layer/layer_indexes.h"

#include <stdlib.h>

#include "fs/store/layer/layer_impl.h"
#include "fs/store/merge/low_priority.h"

#define PLAIN_PART    8 /* valued parts must leave 1/8 of the parts' memory to the other parts */
#define RESERVED_PART 4 /* of the budget, which outlines can't take from the parts */

/* The data follow it. */
struct pfs_index_part {
    struct pfs_layer *layer;
    void *_Atomic *slot;
    size_t bytes;
    atomic_bool used; /* since the clock's hand passed it */
    atomic_bool is_valued;
    struct pfs_index_ring *ring; /* guarded by mu, like the links */
    struct pfs_index_part *prev, *next;
};

static struct pfs_index_part *part_of(void *data)
{
    return (struct pfs_index_part *)data - 1;
}

/* Not aligned to a cache line: glibc's aligned_alloc() can't reuse the hole of a part of the same
 * size, so the heap would grow with each index that is dropped. */
void *pfs_index_part_create(size_t bytes)
{
    struct pfs_index_part *part = malloc(sizeof(*part) + bytes);

    if (!part)
        return NULL;
    *part = (struct pfs_index_part){.bytes = sizeof(*part) + bytes, .used = true};
    return part + 1;
}

void pfs_index_part_destroy(void *data)
{
    if (data)
        free(part_of(data));
}

/* Readers on other cores share the line, so it is written only if it changes. */
static void set_flag(atomic_bool *flag)
{
    if (!atomic_load_explicit(flag, memory_order_relaxed))
        atomic_store_explicit(flag, true, memory_order_relaxed);
}

void pfs_index_part_use(void *data)
{
    set_flag(&part_of(data)->used);
}

void pfs_index_part_value(void *data)
{
    set_flag(&part_of(data)->used);
    set_flag(&part_of(data)->is_valued);
}

/* --- the clocks ------------------------------------------------------------------------------- */

static void enter(struct pfs_index_ring *ring, struct pfs_index_part *part)
{
    if (!ring->hand)
        ring->hand = part->prev = part;
    part->ring = ring;
    part->next = ring->hand;
    part->prev = ring->hand->prev;
    part->prev->next = part->next->prev = part;
    ring->n++;
    ring->bytes += part->bytes;
}

static void leave(struct pfs_index_part *part)
{
    struct pfs_index_ring *ring = part->ring;

    if (ring->hand == part)
        ring->hand = ring->n > 1 ? part->next : NULL;
    part->prev->next = part->next;
    part->next->prev = part->prev;
    ring->n--;
    ring->bytes -= part->bytes;
}

static void drop(struct pfs_layer_indexes *all, struct pfs_index_part *part)
{
    leave(part);
    all->bytes -= part->bytes;
    *part->slot = NULL;
    free(part);
}

/* A reader raises `pins` and then reads `loaded`. This does the opposite, so one sees the other. */
static void drop_if_idle(struct pfs_layer_indexes *all, struct pfs_index_part *part)
{
    struct pfs_layer *layer = part->layer;

    if (layer->pins > 0 || atomic_exchange(&part->used, false) ||
        pthread_mutex_trylock(&layer->load_mu) != 0)
        return;
    layer->loaded = false;
    if (layer->pins == 0)
        drop(all, part);
    layer->loaded = true;
    pthread_mutex_unlock(&layer->load_mu);
}

static bool is_too_full(const struct pfs_layer_indexes *all, const struct pfs_index_ring *ring)
{
    const size_t left = all->max_bytes - pfs_min64(all->outline_bytes, all->max_bytes);
    const size_t available = pfs_max64(left, all->max_bytes / RESERVED_PART);
    const size_t share =
        ring == &all->plain ? available / PLAIN_PART : available - available / PLAIN_PART;

    return all->plain.bytes + all->valued.bytes > available && ring->bytes > share;
}

static void trim(struct pfs_layer_indexes *all, struct pfs_index_ring *ring)
{
    for (size_t steps = 2 * ring->n; steps > 0 && ring->hand && is_too_full(all, ring); steps--) {
        struct pfs_index_part *part = ring->hand;

        ring->hand = part->next;
        if (part->is_valued && ring == &all->plain) {
            leave(part);
            enter(&all->valued, part);
        } else {
            drop_if_idle(all, part);
        }
    }
}

static struct pfs_layer_indexes *lock(const struct pfs_layer *layer)
{
    struct pfs_layer_indexes *all = pfs_block_cache_indexes(layer->cache);

    pfs_low_priority_pause();
    pthread_mutex_lock(&all->mu);
    return all;
}

static void unlock(struct pfs_layer_indexes *all)
{
    pthread_mutex_unlock(&all->mu);
    pfs_low_priority_resume();
}

void pfs_index_part_add(struct pfs_layer *layer, void *slot, void *data)
{
    struct pfs_layer_indexes *all;
    struct pfs_index_part *part;

    if (!data)
        return;
    part = part_of(data);
    part->layer = layer;
    part->slot = slot;
    all = lock(layer);
    if (*part->slot) {
        free(part);
    } else {
        *part->slot = data;
        all->bytes += part->bytes;
        enter(&all->plain, part);
        trim(all, &all->plain);
        trim(all, &all->valued);
    }
    unlock(all);
}

/* --- layers ----------------------------------------------------------------------------------- */

static size_t outline_bytes(const struct pfs_layer *layer)
{
    return (pfs_layer_pieces(layer) + (size_t)1) * (sizeof(*layer->outline) + sizeof(void *));
}

void pfs_layer_indexes_add(struct pfs_layer *layer)
{
    struct pfs_layer_indexes *all = pfs_block_cache_indexes(layer->cache);

    all->outline_bytes += outline_bytes(layer);
    all->bytes += outline_bytes(layer);
}

static void drop_any(struct pfs_layer_indexes *all, void *data)
{
    if (data)
        drop(all, part_of(data));
}

void pfs_layer_indexes_remove(struct pfs_layer *layer)
{
    struct pfs_layer_indexes *all;

    if (!layer->outline)
        return;
    all = lock(layer);
    for (uint32_t i = 0; i < pfs_layer_pieces(layer); i++)
        drop_any(all, layer->pieces[i]);
    drop_any(all, layer->index);
    drop_any(all, layer->filter);
    drop_any(all, layer->frames);
    drop_any(all, layer->dictionaries);
    all->outline_bytes -= outline_bytes(layer);
    all->bytes -= outline_bytes(layer);
    unlock(all);
    free(layer->outline);
    free((void *)layer->pieces);
}
