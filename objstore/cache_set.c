#include "objstore/cache_set.h"

#include <stddef.h>
#include <string.h>

#include "base/bytes.h"
#include "base/checksum.h"

struct pfs_cache_entry *pfs_cache_set_find(struct pfs_cache_set *set, const struct pfs_obj_key *key)
{
    for (unsigned i = 0; i < PFS_CACHE_WAYS; i++) {
        struct pfs_cache_entry *e = &set->entries[i];

        if (e->key.a == key->a && e->key.b == key->b && e->len > 0 && e->len <= PFS_OBJ_CHUNK)
            return e;
    }
    return NULL;
}

uint64_t pfs_cache_entry_sum(const struct pfs_cache_entry *entry, uint32_t page, const void *data)
{
    const uint64_t seed = pfs_hash(entry, offsetof(struct pfs_cache_entry, frequency), page);

    return pfs_hash(data, pfs_min64(PFS_CACHE_PAGE, entry->len - page * PFS_CACHE_PAGE), seed);
}

/* --- eviction --------------------------------------------------------------------------------- */

static bool was_here(struct pfs_cache_set *set, uint32_t ghost)
{
    for (unsigned i = 0; i < PFS_CACHE_GHOSTS; i++)
        if (set->ghosts[i] == ghost) {
            set->ghosts[i] = 0;
            return true;
        }
    return false;
}

static void remember(struct pfs_cache_set *set, uint32_t ghost)
{
    set->ghosts[set->ghost % PFS_CACHE_GHOSTS] = ghost;
    set->ghost = (uint8_t)((set->ghost + 1) % PFS_CACHE_GHOSTS);
}

/* Find the next slot that is unused, if may_grow, or whose chunk has frequency 0. */
static struct pfs_cache_entry *search(struct pfs_cache_set *set, bool may_grow)
{
    for (unsigned i = 0; i < PFS_CACHE_WAYS; i++) {
        const unsigned at = (set->hand + i) % PFS_CACHE_WAYS;
        struct pfs_cache_entry *e = &set->entries[at];

        if (e->len == 0 ? !may_grow : e->frequency > 0)
            continue;
        set->hand = (uint8_t)((at + 1) % PFS_CACHE_WAYS);
        return e;
    }
    return NULL;
}

static struct pfs_cache_entry *victim(struct pfs_cache_set *set, bool may_grow)
{
    struct pfs_cache_entry *e = search(set, may_grow);

    for (unsigned round = 0; !e && round <= PFS_CACHE_FREQUENCY_MAX; round++) {
        for (unsigned i = 0; i < PFS_CACHE_WAYS; i++) {
            uint8_t *f = &set->entries[i].frequency;

            *f = (uint8_t)pfs_min64(*f ? *f - 1U : 0, PFS_CACHE_FREQUENCY_MAX);
        }
        e = search(set, may_grow);
    }
    return e;
}

static struct pfs_cache_entry *find_or_add(struct pfs_cache_set *set, const struct pfs_obj_key *key,
                                           bool may_grow)
{
    struct pfs_cache_entry *e = pfs_cache_set_find(set, key);

    if (e)
        return e;
    e = victim(set, may_grow);
    if (!e)
        return NULL;
    if (e->len > 0)
        remember(set, (uint32_t)e->key.b);
    e->key = *key;
    e->frequency = was_here(set, (uint32_t)key->b);
    memset(e->sums, 0, sizeof(e->sums));
    return e;
}

static void set_sums(struct pfs_cache_entry *e, uint32_t at, const char *data, uint32_t len)
{
    for (uint32_t done = 0; done < len; done += PFS_CACHE_PAGE) {
        const uint32_t page = (at + done) / PFS_CACHE_PAGE;

        e->sums[page] = pfs_cache_entry_sum(e, page, data + done);
    }
}

struct pfs_cache_entry *pfs_cache_set_insert(struct pfs_cache_set *set,
                                             const struct pfs_obj_key *key, const void *data,
                                             uint32_t len, bool may_grow)
{
    struct pfs_cache_entry *e = find_or_add(set, key, may_grow);

    if (e) {
        e->len = len;
        set_sums(e, 0, data, len);
    }
    return e;
}

struct pfs_cache_entry *pfs_cache_set_insert_pages(struct pfs_cache_set *set,
                                                   const struct pfs_obj_key *key, uint32_t at,
                                                   const void *data, uint32_t len)
{
    struct pfs_cache_entry *e = find_or_add(set, key, true);

    if (e) {
        e->len = PFS_OBJ_CHUNK;
        set_sums(e, at, data, len);
    }
    return e;
}
