/* Bounds the memory of layers' indexes, filters and dictionaries. Each is a *part*, which is loaded
 * when it is needed, and dropped by the clock algorithm when all together exceed the budget. The
 * parts of a layer that is in use stay, even if they exceed the budget.
 *
 * A part is *valued* if it saves reads but takes little memory: a filter that has ruled a key out,
 * and the compressed dictionaries. Other parts are evicted first, until they are down to an eighth
 * of the memory for parts. Outlines, the small top levels of the indexes (layer_outline.c), are
 * counted, too, but stay until their layer is closed. Threads: any. Private to fs/store. */
#ifndef PFS_FS_STORE_LAYER_LAYER_INDEXES_H
#define PFS_FS_STORE_LAYER_LAYER_INDEXES_H

#include <pthread.h>
#include <stdatomic.h>
#include <stddef.h>

struct pfs_layer;
struct pfs_index_part;

struct pfs_index_ring {
    struct pfs_index_part *hand; /* the next candidate for eviction; NULL: the ring is empty */
    size_t n, bytes;
};

struct pfs_layer_indexes {
    size_t max_bytes;
    pthread_mutex_t mu;
    _Atomic size_t bytes;                /* of parts and outlines */
    _Atomic size_t outline_bytes;        /* of outlines alone */
    struct pfs_index_ring plain, valued; /* guarded by mu */
};

/* Allocate a part. NULL: out of memory. */
void *pfs_index_part_create(size_t bytes);
/* Free a part that wasn't passed to pfs_index_part_add(). `data` may be NULL. */
void pfs_index_part_destroy(void *data);

/* Put a part into a slot of a layer that the caller holds (pfs_layer_hold()), and evict other parts
 * as necessary. `slot` is the address of an atomic pointer. Takes the part, which may be NULL, and
 * frees it if another thread has filled the slot first. */
void pfs_index_part_add(struct pfs_layer *layer, void *slot, void *data);

/* pfs_index_part_use() marks a part as recently used; pfs_index_part_value() marks it as valued
 * from now on. The caller holds the part's layer. */
void pfs_index_part_use(void *data);
void pfs_index_part_value(void *data);

/* Charge a layer's newly built outline to the budget. */
void pfs_layer_indexes_add(struct pfs_layer *layer);
/* Free the outline and all parts of a layer that is being closed. */
void pfs_layer_indexes_remove(struct pfs_layer *layer);

#endif
