/* Decodes rows of the catalogs of Postgres 13 to 19, by the offsets of their columns. All columns
 * that are read have a fixed width, precede any column of variable width, and are never null. */
#include <string.h>

#include "fs/postgres/names/pg_names_impl.h"

#define NAME_AT                4
#define CLASS_SCHEMA_AT        68
#define CLASS_OWNER_AT         80
#define CLASS_FILE_AT          88
#define CLASS_TABLESPACE_AT    92
#define TRIGGER_IS_INTERNAL_AT 83

/* Since Postgres 18 there is one more column before these, and before the table of a constraint. */
#define CLASS_TOAST_AT            108
#define CLASS_PERSISTENCE_AT      114
#define CLASS_KIND_AT             115
#define CLASS_ROW_SECURITY_AT     123
#define CLASS_REPLICA_IDENTITY_AT 126
#define CLASS_REWRITES_AT         128

static const struct {
    uint32_t oid;
    unsigned subject_at; /* the oid of what a row is about */
    unsigned needs_bytes;
    unsigned shift_18;
} catalogs[NAMES_CATALOGS] = {
    [NAMES_DATABASE] = {1262, 0, 68, 0},    [NAMES_SCHEMA] = {2615, 0, 68, 0},
    [NAMES_CLASS] = {1259, 0, 132, 4},      [NAMES_INDEX] = {2610, 0, 8, 0},
    [NAMES_ATTRIBUTE] = {1249, 0, 4, 0},    [NAMES_DEFAULT] = {2604, 4, 8, 0},
    [NAMES_CONSTRAINT] = {2606, 76, 80, 4}, [NAMES_INHERITS] = {2611, 0, 8, 0},
    [NAMES_POLICY] = {3256, 68, 72, 0},     [NAMES_RULE] = {2618, 68, 72, 0},
    [NAMES_TRIGGER] = {2620, 4, 84, 0},
};

uint32_t names_catalog_oid(enum names_catalog catalog)
{
    return catalogs[catalog].oid;
}

enum names_catalog names_catalog_of(uint32_t oid)
{
    enum names_catalog catalog = 0;

    while (catalog < NAMES_CATALOGS && catalogs[catalog].oid != oid)
        catalog++;
    return catalog;
}

static void take_class(const unsigned char *columns, unsigned shift, struct names_fact *out)
{
    out->schema = pfs_pg_uint32(columns + CLASS_SCHEMA_AT);
    out->owner = pfs_pg_uint32(columns + CLASS_OWNER_AT);
    out->file = pfs_pg_uint32(columns + CLASS_FILE_AT);
    out->tablespace = pfs_pg_uint32(columns + CLASS_TABLESPACE_AT);
    columns += shift;
    out->toast = pfs_pg_uint32(columns + CLASS_TOAST_AT);
    out->persistence = (char)columns[CLASS_PERSISTENCE_AT];
    out->kind = (char)columns[CLASS_KIND_AT];
    out->has_row_security = (char)columns[CLASS_ROW_SECURITY_AT];
    out->replica_identity = (char)columns[CLASS_REPLICA_IDENTITY_AT];
    out->table = pfs_pg_uint32(columns + CLASS_REWRITES_AT);
}

bool names_fact_of(const struct pfs_pg_heap_row *row, unsigned version, uint32_t database,
                   enum names_catalog catalog, struct names_fact *out)
{
    const unsigned shift = version >= 18 ? catalogs[catalog].shift_18 : 0;
    const unsigned char *columns = row->columns;

    *out = (struct names_fact){.database = database, .catalog = NAMES_UNREADABLE};
    if (row->known_bytes < catalogs[catalog].needs_bytes + shift)
        return true;
    out->catalog = catalog;
    out->oid = pfs_pg_uint32(columns + catalogs[catalog].subject_at +
                             (catalog == NAMES_CONSTRAINT ? shift : 0));
    for (size_t i = 0; catalog <= NAMES_CLASS && i < sizeof(out->name) - 1 && columns[NAME_AT + i];
         i++)
        out->name[i] = (char)columns[NAME_AT + i];
    switch (catalog) {
    case NAMES_DATABASE:
        out->kind = PFS_PG_KIND_DATABASE;
        return true;
    case NAMES_SCHEMA: /* Users can't begin a name with pg_. */
        out->kind = PFS_PG_KIND_SCHEMA;
        return strncmp(out->name, "pg_temp_", 8) != 0 &&
               strncmp(out->name, "pg_toast_temp_", 14) != 0;
    case NAMES_CLASS:
        take_class(columns, shift, out);
        return out->persistence != 't';
    case NAMES_INDEX:
    case NAMES_INHERITS:
        out->table = pfs_pg_uint32(columns + 4);
        return true;
    case NAMES_TRIGGER: /* Those of a foreign key are on the other table, too. */
        return !columns[TRIGGER_IS_INTERNAL_AT];
    default:
        return true;
    }
}
