#include "apps/rehearse/name_map.h"

#include <search.h>
#include <stdlib.h>
#include <string.h>

struct name_entry {
    const char *name; /* stored after the value */
    max_align_t value[];
};

static int by_name(const void *a, const void *b)
{
    return strcmp(((const struct name_entry *)a)->name, ((const struct name_entry *)b)->name);
}

static struct name_entry *find(const struct pfs_name_map *map, const char *name)
{
    const struct name_entry key = {.name = name};
    struct name_entry *const *node = tfind(&key, &map->root, by_name);

    return node ? *node : NULL;
}

void *pfs_name_map_get(const struct pfs_name_map *map, const char *name)
{
    struct name_entry *e = find(map, name);

    return e ? e->value : NULL;
}

void *pfs_name_map_put(struct pfs_name_map *map, const char *name, size_t value_bytes)
{
    struct name_entry *e = calloc(1, sizeof(*e) + value_bytes + strlen(name) + 1);

    pfs_name_map_remove(map, name);
    if (!e)
        return NULL;
    e->name = strcpy((char *)e->value + value_bytes, name);
    if (tsearch(e, &map->root, by_name))
        return e->value;
    free(e);
    return NULL;
}

void pfs_name_map_remove(struct pfs_name_map *map, const char *name)
{
    struct name_entry *e = find(map, name);

    if (e)
        tdelete(e, &map->root, by_name);
    free(e);
}

void pfs_name_map_release(struct pfs_name_map *map)
{
    tdestroy(map->root, free);
    map->root = NULL;
}
