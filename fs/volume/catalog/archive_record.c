#include "fs/volume/catalog/archive_record.h"

static int set(json_t *j, const char *key, uint64_t value)
{
    return value ? json_object_set_new(j, key, json_integer((json_int_t)value)) : 0;
}

int pfs_archive_record_to_json(const struct pfs_archive_record *record, json_t *entry)
{
    json_t *j;
    int failed = 0;

    if (!record->layers_version)
        return 0;
    j = json_object();
#define SET(name) failed |= set(j, #name, record->name);
    PFS_ARCHIVE_RECORD_FIELDS(SET)
    return json_object_set_new(entry, "archived", j) | failed;
}

void pfs_archive_record_from_json(const json_t *entry, struct pfs_archive_record *out)
{
    const json_t *j = json_object_get(entry, "archived");

    *out = (struct pfs_archive_record){0};
    if (!json_integer_value(json_object_get(j, "layers_version")))
        return;
#define GET(name) out->name = (uint64_t)json_integer_value(json_object_get(j, #name));
    PFS_ARCHIVE_RECORD_FIELDS(GET)
}
