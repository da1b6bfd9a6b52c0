#include "apps/rehearse/production_traffic.h"

static struct pfs_id_list decode_ids(struct pfs_memory_pool *pool, const json_t *array)
{
    const size_t n = json_array_size(array);
    struct pfs_id_list list = {.ids = pfs_memory_pool_alloc(pool, n * sizeof(*list.ids))};

    for (; list.ids && list.n < n; list.n++)
        list.ids[list.n] = (uint32_t)json_integer_value(json_array_get(array, list.n));
    return list;
}

int pfs_production_traffic_decode(const json_t *answer, struct pfs_production_traffic *out)
{
    const json_t *tables = json_object_get(answer, "tables");
    const char *unknown = pfs_json_string(answer, "unknown");

    *out = (struct pfs_production_traffic){.span.unknown = *unknown ? unknown : NULL,
                                           .span.span_ns = pfs_json_uint(answer, "span_ns"),
                                           .span.until_ns = pfs_json_uint(answer, "until_ns"),
                                           .system_id = pfs_json_string(answer, "system_id"),
                                           .n_tables = json_array_size(tables)};
    out->tables = pfs_memory_pool_alloc(&out->pool, out->n_tables * sizeof(*out->tables));
    for (size_t i = 0; out->tables && i < out->n_tables; i++) {
        const json_t *table = json_array_get(tables, i);
        struct pfs_production_writes *w = &out->tables[i];

        w->database_oid = (uint32_t)pfs_json_uint(table, "database_oid");
        w->oid = (uint32_t)pfs_json_uint(table, "oid");
        w->transactions = pfs_json_uint(table, "transactions");
        w->inserters = decode_ids(&out->pool, json_object_get(table, "inserters"));
        w->updaters = decode_ids(&out->pool, json_object_get(table, "updaters"));
        w->later_tables = decode_ids(&out->pool, json_object_get(table, "later_tables"));
        out->span.has_details = json_object_get(table, "inserters") != NULL;
    }
    if (!out->pool.has_failed)
        return 0;
    pfs_memory_pool_release(&out->pool);
    return pfs_fail(PFS_ENOMEM, "out of memory");
}
