/* Bounds the memory of layers' indexes, filters and dictionaries. Each is a *part*, which is loaded
 * when it is needed, and dropped by the clock algorithm when all together exceed the budget. The
 * parts of a layer that is in use stay, even beyond it.
 *
 * A part is *valued* if it saves a read for few bytes: a filter that has ruled a key out, and the
 * compressed dictionaries. The others give way to those, down to an eighth of the room. Outlines
 * (layer_outline.c) are counted, too, but stay until their layer is closed. Threads: any. Private
 * to fs/store. */
#ifndef PFS_FS_STORE_LAYER_LAYER_INDEXES_H
#define PFS_FS_STORE_LAYER_LAYER_INDEXES_H

#include <pthread.h>
#include <stdatomic.h>
#include <stddef.h>

struct pfs_layer;
struct pfs_index_part;

struct pfs_index_ring {
    struct pfs_index_part *hand; /* the next to be tried; NULL: there is none */
    size_t n, bytes;
};

struct pfs_layer_indexes {
    size_t max_bytes;
    pthread_mutex_t mu;
    _Atomic size_t bytes;                /* of parts and outlines */
    _Atomic size_t outline_bytes;        /* of the latter */
    struct pfs_index_ring plain, valued; /* guarded by mu */
};

/* Allocate a part. NULL: out of memory. */
void *pfs_index_part_create(size_t bytes);
/* Free a part that wasn't added, or NULL. */
void pfs_index_part_destroy(void *data);

/* Put a part into a slot of a layer that is held, and drop others as necessary. `slot` is the
 * address of an atomic pointer. Takes the part, which may be NULL, and frees it if another thread
 * has filled the slot first. */
void pfs_index_part_add(struct pfs_layer *layer, void *slot, void *data);

/* Note that a part of a layer that is held was of use; and that it is valued from now on. */
void pfs_index_part_use(void *data);
void pfs_index_part_value(void *data);

/* Count the outline that a layer has just got. */
void pfs_layer_indexes_add(struct pfs_layer *layer);
/* Free the outline and all parts of a layer that is being closed. */
void pfs_layer_indexes_remove(struct pfs_layer *layer);

#endif
