/* A hash table from numbers to values on the heap, which keep their addresses. A zeroed struct is
 * an empty map. Threads: one at a time. */
#ifndef PFS_FS_POSTGRES_NAMES_OID_MAP_H
#define PFS_FS_POSTGRES_NAMES_OID_MAP_H

#include <stddef.h>
#include <stdint.h>

#include "base/err.h"

struct pfs_oid_map {
    struct pfs_oid_slot {
        uint64_t key;
        void *value; /* NULL: the slot is free */
    } * slots;
    size_t n_slots, n;
};

/* The value of a key, or NULL. */
void *pfs_oid_map_get(const struct pfs_oid_map *map, uint64_t key);

/* Find a key's value, or add a zeroed value of value_bytes bytes. `out` points to a pointer to the
 * value's type. Errors: PFS_ENOMEM, also beyond four million keys. */
int pfs_oid_map_put(struct pfs_oid_map *map, uint64_t key, size_t value_bytes,
                    void *out) PFS_MUST_USE;

/* Remove a key. Returns its value, which the caller frees, or NULL. */
void *pfs_oid_map_take(struct pfs_oid_map *map, uint64_t key);

/* Pass each value to `destroy`, which frees it, and leave the map empty. */
void pfs_oid_map_release(struct pfs_oid_map *map, void (*destroy)(void *value));

#endif
