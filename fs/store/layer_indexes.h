/* Bounds the memory of layers' indexes and filters. They are loaded when they are needed
 * (pfs_layer_pin()), and unloaded by the clock algorithm when all together exceed the budget. Those
 * in use stay, even beyond it. Threads: any. Private to fs/store. */
#ifndef PFS_FS_STORE_LAYER_INDEXES_H
#define PFS_FS_STORE_LAYER_INDEXES_H

#include <pthread.h>
#include <stdatomic.h>
#include <stddef.h>

struct pfs_layer;

struct pfs_layer_indexes {
    size_t max_bytes;
    pthread_mutex_t mu;
    _Atomic size_t bytes;   /* written under mu */
    unsigned n;             /* guarded by mu: layers in the ring */
    struct pfs_layer *hand; /* guarded by mu: a ring of the loaded layers; the next to be tried */
};

/* Count a layer that was just loaded, and is pinned. Unloads others as necessary. */
void pfs_layer_indexes_add(struct pfs_layer_indexes *all, struct pfs_layer *layer);

/* Unload a layer that is being closed, if it is loaded. */
void pfs_layer_indexes_remove(struct pfs_layer_indexes *all, struct pfs_layer *layer);

#endif
