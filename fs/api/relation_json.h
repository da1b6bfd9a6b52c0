/* Describes Postgres relations in JSON answers. */
#ifndef PFS_API_RELATION_JSON_H
#define PFS_API_RELATION_JSON_H

#include "base/json.h"
#include "fs/postgres/names/pg_names.h"

/* Set "database", "schema" and "table", as far as they are known. */
void pfs_json_set_table(json_t *j, const struct pfs_pg_relation *relation);

/* What a relation is to its table: "table", "index" or "toast". */
const char *pfs_relation_part(const struct pfs_pg_relation *relation);

#endif
