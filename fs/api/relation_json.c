#include "fs/api/relation_json.h"

void pfs_json_set_table(json_t *j, const struct pfs_pg_relation *relation)
{
    if (*relation->database)
        pfs_json_set_text(j, "database", relation->database);
    if (*relation->schema)
        pfs_json_set_text(j, "schema", relation->schema);
    if (*relation->table)
        pfs_json_set_text(j, "table", relation->table);
}

const char *pfs_relation_part(const struct pfs_pg_relation *relation)
{
    return relation->is_toast ? "toast" : relation->kind == 'i' ? "index" : "table";
}
