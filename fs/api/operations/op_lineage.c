#include "fs/api/operations/op_lineage.h"

#include "fs/api/operation.h"

static json_t *lineage_of(const struct pfs_catalog *c, const struct pfs_branch_ref *ref)
{
    json_t *list = json_array();

    for (; ref; ref = pfs_catalog_branch(c, ref->parent)) {
        json_t *j = json_object();

        pfs_json_set_uint(j, "id", ref->id);
        pfs_json_set_branch(j, "name", c, ref->id);
        pfs_json_set_branch(j, "upstream", c, pfs_catalog_upstream(c, ref));
        pfs_json_set_lsn(j, "fork", ref->fork);
        json_array_append_new(list, j);
    }
    return list;
}

static int set_head(struct pfs_volume *vol, uint32_t id, json_t *answer)
{
    struct pfs_store *view;
    const int err = pfs_volume_at(vol, id, PFS_LSN_MAX, &view);

    if (err)
        return err;
    pfs_json_set_lsn(answer, "head", pfs_store_head(view));
    pfs_volume_put(vol, view);
    return 0;
}

int pfs_op_lineage(struct pfs_node *node, const json_t *request, json_t *answer)
{
    const struct pfs_catalog *c = pfs_volume_catalog(node->volume);
    const char *name = pfs_arg_text(request, "name");
    const uint64_t id = pfs_json_uint(request, "id");
    const struct pfs_branch_ref *ref = name && *name ? pfs_catalog_find_branch(c, name)
                                       : id <= PFS_BRANCH_ID_MAX
                                           ? pfs_catalog_branch(c, (uint32_t)id)
                                           : NULL;
    const uint32_t found = ref ? ref->id : 0;

    pfs_json_set_text(answer, "uuid", pfs_volume_dir_info(node->volume_dir)->uuid_text);
    pfs_json_set_branch(answer, "default", c, c->default_branch);
    json_object_set_new(answer, "lineage", lineage_of(c, ref));
    if (ref) {
        pfs_json_set_uint(answer, "expires_ns", ref->expires_ns);
        pfs_json_set_bool(answer, "protect", ref->protect);
        pfs_json_set_text(answer, "purpose", pfs_purpose_rules(ref->purpose)->name);
        pfs_json_set_uint(answer, "quota_bytes", ref->quota_bytes);
        pfs_json_set_bool(answer, "over_quota", ref->over_quota && !ref->quota_waits);
        pfs_json_set_uint(answer, "capacity_bytes", ref->capacity_bytes);
        pfs_json_set_bool(answer, "needed", pfs_branch_is_needed(c, ref));
    }
    pfs_volume_catalog_put(node->volume, c);
    return found && pfs_json_bool(request, "head") ? set_head(node->volume, found, answer) : 0;
}
