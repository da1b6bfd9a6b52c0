#include "fs/postgres/skipped_changes.h"

#include <inttypes.h>
#include <stdio.h>
#include <string.h>

#include "base/array.h"
#include "fs/postgres/wal/pg_record_types.h"

/* Postgres' xl_logical_message. The prefix follows with its '\0', and then the content. */
struct logical_message {
    uint32_t database;
    uint8_t is_transactional;
    size_t prefix_bytes, content_bytes;
};

struct pfs_pg_skipped_table *pfs_pg_skipped_find(struct pfs_pg_skipped *s, uint32_t oid,
                                                 const char *schema, const char *table)
{
    for (size_t i = s->n; i-- > 0;) {
        const struct pfs_pg_relation *r = &s->tables[i].relation;

        if (r->oid == oid && strcmp(r->table, table) == 0 && strcmp(r->schema, schema) == 0)
            return &s->tables[i];
    }
    if (pfs_array_grow(&s->tables, s->n, 1, sizeof(*s->tables)))
        return NULL;
    struct pfs_pg_skipped_table *t = &s->tables[s->n++];

    *t = (struct pfs_pg_skipped_table){.relation = {.oid = oid, .table_oid = oid}};
    snprintf(t->relation.schema, sizeof(t->relation.schema), "%s", schema);
    snprintf(t->relation.table, sizeof(t->relation.table), "%s", table);
    return t;
}

struct pfs_path pfs_pg_skipped_encode(const struct pfs_pg_skipped_table *t)
{
    const struct pfs_pg_relation *r = &t->relation;

    return pfs_path("%" PRIu64 " %" PRIu64 " %" PRIu64 " %d %u %zu %s.%s", t->rows.inserted,
                    t->rows.updated, t->rows.deleted, t->is_truncated, r->oid, strlen(r->schema),
                    r->schema, r->table);
}

/* Any role can write a message, so one that makes no sense is no error. */
static int parse(char *content, uint32_t database, struct pfs_pg_skipped *s)
{
    struct pfs_pg_row_counts rows = {0};
    unsigned is_truncated, oid;
    size_t schema_bytes;
    int at = 0;

    if (sscanf(content, "%" SCNu64 " %" SCNu64 " %" SCNu64 " %u %u %2zu%n", &rows.inserted,
               &rows.updated, &rows.deleted, &is_truncated, &oid, &schema_bytes, &at) != 6 ||
        strlen(content + at) < schema_bytes + 2)
        return 0;
    char *schema = content + at + 1;

    schema[schema_bytes] = '\0';
    struct pfs_pg_skipped_table *t = pfs_pg_skipped_find(s, oid, schema, schema + schema_bytes + 1);

    if (!t)
        return pfs_fail(PFS_ENOMEM, "out of memory");
    t->relation.database_oid = database;
    t->is_truncated |= is_truncated != 0;
    pfs_pg_row_counts_add(&t->rows, &rows);
    return 0;
}

int pfs_pg_skipped_decode(const struct pfs_pg_record *record, struct pfs_pg_skipped *s)
{
    static const char prefix[] = PFS_PG_SKIPPED_PREFIX;
    const size_t content_at = sizeof(struct logical_message) + sizeof(prefix);
    struct logical_message header;
    char content[4 * PFS_PG_NAME_BYTES];

    if (record->type != XLOG_LOGICAL_MESSAGE || !record->data || record->data_bytes <= content_at ||
        record->data_bytes >= content_at + sizeof(content) ||
        memcmp(record->data + sizeof(header), prefix, sizeof(prefix)) != 0)
        return 0;
    memcpy(&header, record->data, sizeof(header));
    memcpy(content, record->data + content_at, record->data_bytes - content_at);
    content[record->data_bytes - content_at] = '\0';
    return parse(content, header.database, s);
}
