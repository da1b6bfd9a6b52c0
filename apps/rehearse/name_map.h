/* A map from strings to values on the heap, which keep their addresses. A map of zeros is empty.
 * Threads: one at a time. */
#ifndef PFS_APPS_REHEARSE_NAME_MAP_H
#define PFS_APPS_REHEARSE_NAME_MAP_H

#include <stddef.h>

struct pfs_name_map {
    void *root;
};

/* The value of a name, or NULL. */
void *pfs_name_map_get(const struct pfs_name_map *map, const char *name);
/* Allocate a zeroed value of value_bytes for `name`, and free its old value. Returns the new value,
 * or NULL if out of memory. */
void *pfs_name_map_put(struct pfs_name_map *map, const char *name, size_t value_bytes);
/* pfs_name_map_remove() removes one name, if the map has it. pfs_name_map_release() removes all
 * names. */
void pfs_name_map_remove(struct pfs_name_map *map, const char *name);
void pfs_name_map_release(struct pfs_name_map *map);

#endif
