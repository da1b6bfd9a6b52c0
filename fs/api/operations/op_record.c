/* Operations on the records below a prefix (fs/registry/records.h); pagefs(5) describes their
 * fields and answers. A record may be about any volume, so these operations need the right to all
 * volumes. */
#include "fs/api/operation.h"
#include "fs/node/node_table.h"
#include "fs/registry/records.h"

static struct pfs_objstore *store_of(struct pfs_node_table *t)
{
    return pfs_registry_store(pfs_node_table_registry(t));
}

static int get(struct pfs_node_table *t, const struct pfs_rights *rights, const json_t *request,
               json_t *answer)
{
    uint64_t version;
    json_t *value;
    const int err = pfs_records_get(store_of(t), pfs_arg_text(request, "kind"),
                                    pfs_arg_text(request, "key"), &value, &version);

    (void)rights;
    pfs_json_set_uint(answer, "version", version);
    json_object_set_new(answer, "value", value ? value : json_null());
    return err;
}

static int put(struct pfs_node_table *t, const struct pfs_rights *rights, const json_t *request,
               json_t *answer)
{
    const json_t *value =
        pfs_arg_given(request, "value") ? json_object_get(request, "value") : NULL;
    uint64_t version = pfs_json_uint(request, "version");
    const int err = pfs_records_put(store_of(t), pfs_arg_text(request, "kind"),
                                    pfs_arg_text(request, "key"), value, &version);

    (void)rights;
    pfs_json_set_uint(answer, "version", version);
    return err;
}

static int list(struct pfs_node_table *t, const struct pfs_rights *rights, const json_t *request,
                json_t *answer)
{
    json_t *records = json_array();
    bool more;
    const int err =
        pfs_records_list(store_of(t), pfs_arg_text(request, "kind"), pfs_arg_text(request, "group"),
                         pfs_arg_text(request, "after"), records, &more);

    (void)rights;
    json_object_set_new(answer, "records", records);
    pfs_json_set_bool(answer, "more", more);
    return err;
}

/* clang-format off */
#define KIND {"kind", PFS_FIELD_TEXT, "the record's kind", .required = true}
#define KEY  {"key", PFS_FIELD_TEXT, "the record's key", .required = true}

const struct pfs_operation pfs_record_operations[] = {
    {"record.get", .run_prefix = get, .place = PFS_AT_PREFIX, .reads = true,
     .fields = {KIND, KEY}, .role = PFS_MAY_READ},
    {"record.put", .run_prefix = put, .place = PFS_AT_PREFIX,
     .fields = {KIND, KEY, {"version", PFS_FIELD_COUNT, "its present version", .required = true},
                {"value", PFS_FIELD_ANY}},
     .role = PFS_MAY_MANAGE},
    {"record.list", .run_prefix = list, .place = PFS_AT_PREFIX, .reads = true,
     .fields = {KIND, {"group"}, {"after"}}, .role = PFS_MAY_READ},
    {0},
};
