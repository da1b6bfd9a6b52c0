/* Requests about writes that haven't been uploaded to object storage. */
#include "base/path.h"
#include "fs/api/operation.h"
#include "fs/volume/unsent/unsent.h"
#include "fs/volume/volume_follow.h"

/* Find the branch with this name (NULL: any, as 0). A pageserver first gets its newest commits. */
static int choose_branch(struct pfs_node *node, const char *name, uint32_t *id_out)
{
    const struct pfs_catalog *c = pfs_volume_catalog(node->volume);
    const struct pfs_branch_ref *chosen = NULL;
    int err = name ? pfs_catalog_get_branch(c, name, &chosen) : 0;

    *id_out = chosen ? chosen->id : 0;
    for (unsigned i = 0; i < c->n_branches && !err; i++) {
        const struct pfs_branch_ref *ref = &c->branches[i];

        if (ref->made && (!chosen || ref == chosen))
            err = pfs_volume_unless_deleted(node->volume, ref->id,
                                            pfs_branch_barrier(node->volume, ref->id));
    }
    pfs_volume_catalog_put(node->volume, c);
    return err;
}

static int sync_to_store(struct pfs_node *node, const json_t *request, json_t *answer)
{
    struct pfs_remote_stats stats;
    uint32_t id;
    int err;

    if (!pfs_remote_stats(node->remote, &stats))
        return pfs_fail(PFS_ENOTSUP, "the volume is in a directory, so nothing is uploaded; to "
                                     "copy it to object storage, use `pagefs backup create`");
    err = choose_branch(node, pfs_arg_text(request, "branch"), &id);
    if (err)
        return err;
    err = pfs_json_bool(request, "layers") ? pfs_remote_sync_layers(node->remote)
                                           : pfs_remote_sync(node->remote, id);
    if (err)
        return pfs_context(err, "not everything is uploaded");
    pfs_json_set_text(answer, "url", stats.url);
    return 0;
}

static void add_name(void *names, const char *name)
{
    json_array_append_new(names, pfs_json_text(name));
}

static int rescue(struct pfs_node *node, const json_t *request, json_t *answer)
{
    json_t *names = json_array();
    int err = pfs_unsent_rescue(node->volume, pfs_arg_text(request, "directory"), add_name, names);

    if (err && json_array_size(names) > 0)
        err = pfs_context(err, "only a part is rescued, which `pagefs status` names");
    json_object_set_new(answer, "branches", names);
    return err;
}

/* clang-format off */
const struct pfs_operation pfs_upload_operations[] = {
    {"sync", sync_to_store, .fields = {{"branch"}, {"layers", PFS_FIELD_BOOL}},
     .role = PFS_MAY_MANAGE, .compute = {{"branch"}}, .grant = {PFS_GRANT_LIST, "branch"}},
    {"branch.rescue", rescue, .uses_host = true,
     .fields = {{"directory", .what = "a local directory of the volume", .required = true}}},
    {0},
};
