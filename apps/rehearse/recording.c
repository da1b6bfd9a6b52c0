/* Helpers that record observations in a rehearsal's facts (facts.h), which all connections
 * share. */
#include <assert.h>

#include "apps/rehearse/rehearsal_impl.h"

void pfs_rehearsal_give_up(struct pfs_rehearsal *r, const char *why)
{
    pthread_mutex_lock(&r->mu);
    if (!r->facts.incomplete || strcmp(r->facts.incomplete, why) != 0)
        r->facts.incomplete = pfs_rehearsal_text(r, why);
    pthread_mutex_unlock(&r->mu);
}

const char *pfs_rehearsal_text(struct pfs_rehearsal *r, const char *text)
{
    return pfs_memory_pool_utf8(&r->facts.pool, text);
}

void *pfs_rehearsal_alloc(struct pfs_rehearsal *r, size_t size)
{
    return pfs_memory_pool_alloc(&r->facts.pool, size);
}

void *pfs_rehearsal_map_entry(struct pfs_rehearsal *r, struct pfs_oid_map *map, uint32_t oid,
                              size_t size)
{
    void *value;

    if (pfs_oid_map_put(map, oid, size, &value) == 0)
        return value;
    r->facts.incomplete = "out of memory";
    return NULL;
}

int64_t pfs_rehearsal_set_size(struct pfs_rehearsal *r, uint32_t oid, uint64_t bytes)
{
    uint64_t *size = pfs_rehearsal_map_entry(r, &r->sizes, oid, sizeof(*size));

    if (!size)
        return 0;
    const int64_t growth = (int64_t)bytes - (int64_t)*size;

    *size = bytes;
    return growth;
}

void pfs_rehearsal_list_table(struct pfs_rehearsal *r, struct pfs_existing_table *t)
{
    for (; t; t = t->parent) {
        if (t->is_listed)
            continue;
        assert(!*r->tables_tail && !t->facts.next);
        t->is_listed = true;
        *r->tables_tail = &t->facts;
        r->tables_tail = &t->facts.next;
    }
}

struct pfs_effect *pfs_rehearsal_effect(struct pfs_rehearsal *r, struct pfs_statement_facts *s,
                                        struct pfs_existing_table *t)
{
    const struct pfs_table_facts *table = t ? &t->facts : NULL;
    struct pfs_effect **at = &s->effects;

    pfs_rehearsal_list_table(r, t);
    while (*at && (*at)->table != table)
        at = &(*at)->next;
    if (!*at)
        *at = pfs_rehearsal_alloc(r, sizeof(**at));
    if (*at)
        (*at)->table = table;
    return *at;
}
