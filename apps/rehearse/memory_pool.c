#include "apps/rehearse/memory_pool.h"

#include <stdlib.h>
#include <string.h>

#include "base/json.h"

struct pfs_pool_block {
    struct pfs_pool_block *next;
    max_align_t data[];
};

void *pfs_memory_pool_alloc(struct pfs_memory_pool *pool, size_t size)
{
    struct pfs_pool_block *block = calloc(1, sizeof(*block) + size);

    if (!block) {
        pool->has_failed = true;
        return NULL;
    }
    block->next = pool->blocks;
    pool->blocks = block;
    return block->data;
}

const char *pfs_memory_pool_copy(struct pfs_memory_pool *pool, const char *text)
{
    char *copy = pfs_memory_pool_alloc(pool, strlen(text) + 1);

    return copy ? strcpy(copy, text) : "";
}

const char *pfs_memory_pool_utf8(struct pfs_memory_pool *pool, const char *text)
{
    json_t *valid = pfs_json_text(text);
    const char *copy = valid ? pfs_memory_pool_copy(pool, json_string_value(valid)) : "";

    pool->has_failed |= !valid;
    json_decref(valid);
    return copy;
}

void pfs_memory_pool_release(struct pfs_memory_pool *pool)
{
    while (pool->blocks) {
        struct pfs_pool_block *block = pool->blocks;

        pool->blocks = block->next;
        free(block);
    }
}
