#include "fs/postgres/names/oid_map.h"

#include <stdlib.h>
#include <string.h>

#define SLOTS_MAX ((size_t)8 << 20)

static size_t home_of(const struct pfs_oid_map *map, uint64_t key)
{
    return (size_t)((key ^ key >> 29) * UINT64_C(0x9E3779B97F4A7C15) >> 32) & (map->n_slots - 1);
}

/* The slot of a key, or the free one that it would get. At least half of the slots are free. */
static struct pfs_oid_slot *slot_of(const struct pfs_oid_map *map, uint64_t key)
{
    size_t i = home_of(map, key);

    while (map->slots[i].value && map->slots[i].key != key)
        i = (i + 1) & (map->n_slots - 1);
    return &map->slots[i];
}

void *pfs_oid_map_get(const struct pfs_oid_map *map, uint64_t key)
{
    return map->n ? slot_of(map, key)->value : NULL;
}

static int grow(struct pfs_oid_map *map)
{
    struct pfs_oid_map larger = {.n_slots = map->n_slots ? map->n_slots * 2 : 16, .n = map->n};

    if (larger.n_slots > SLOTS_MAX)
        return pfs_fail(PFS_ENOMEM, "the cluster has too many relations");
    larger.slots = calloc(larger.n_slots, sizeof(*larger.slots));
    if (!larger.slots)
        return pfs_fail(PFS_ENOMEM, "out of memory");
    for (size_t i = 0; i < map->n_slots; i++)
        if (map->slots[i].value)
            *slot_of(&larger, map->slots[i].key) = map->slots[i];
    free(map->slots);
    *map = larger;
    return 0;
}

int pfs_oid_map_put(struct pfs_oid_map *map, uint64_t key, size_t value_bytes, void *out)
{
    void *value = pfs_oid_map_get(map, key);

    if (!value) {
        const int err = map->n * 2 >= map->n_slots ? grow(map) : 0;

        if (err)
            return err;
        value = calloc(1, value_bytes);
        if (!value)
            return pfs_fail(PFS_ENOMEM, "out of memory");
        *slot_of(map, key) = (struct pfs_oid_slot){key, value};
        map->n++;
    }
    memcpy(out, &value, sizeof(value));
    return 0;
}

void *pfs_oid_map_take(struct pfs_oid_map *map, uint64_t key)
{
    void *const value = pfs_oid_map_get(map, key);
    size_t i;

    if (!value)
        return NULL;
    i = (size_t)(slot_of(map, key) - map->slots);
    map->slots[i].value = NULL;
    map->n--;
    /* The keys behind it may have passed over its slot. */
    while (map->slots[i = (i + 1) & (map->n_slots - 1)].value) {
        const struct pfs_oid_slot moved = map->slots[i];

        map->slots[i].value = NULL;
        *slot_of(map, moved.key) = moved;
    }
    return value;
}

void pfs_oid_map_release(struct pfs_oid_map *map, void (*destroy)(void *value))
{
    for (size_t i = 0; i < map->n_slots; i++)
        if (map->slots[i].value)
            destroy(map->slots[i].value);
    free(map->slots);
    *map = (struct pfs_oid_map){0};
}
