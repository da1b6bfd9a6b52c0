/* The object `hot` lists the most-read layers of a volume, in descending order. It is only a hint
 * for machines that have no data of the volume yet: it may be missing, outdated, or list deleted
 * layers. Sealed JSON: {"layers": [[branch, number, checksum, bytes], …]}, with number and checksum
 * in hex. */
#ifndef PFS_LAYOUT_HOT_LAYERS_H
#define PFS_LAYOUT_HOT_LAYERS_H

#include <stdint.h>

#include "base/err.h"
#include "objstore/objstore.h"

#define PFS_OBJECT_HOT "hot"
#define PFS_HOT_MAX    4096

struct pfs_hot_layer {
    uint32_t branch;
    uint64_t number, checksum, size_bytes;
    uint64_t heat; /* how much it was read; not in the object */
};

struct pfs_hot_layers {
    struct pfs_hot_layer *at; /* heap */
    unsigned n;
};

/* Store the PFS_HOT_MAX hottest layers. Sorts `hot`. */
int pfs_hot_put(struct pfs_objstore *store, const struct pfs_obj_call *call,
                struct pfs_hot_layers *hot) PFS_MUST_USE;
/* Read the list, which is empty if the object doesn't exist. Ownership: the caller frees out->at.
 * Errors: those of the store, PFS_ECORRUPT. */
int pfs_hot_get(struct pfs_objstore *store, const struct pfs_obj_call *call,
                struct pfs_hot_layers *out) PFS_MUST_USE;

#endif
