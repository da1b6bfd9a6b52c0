/* Requests about snapshots; pagefs(5) describes their fields and answers. */
#include <stdlib.h>

#include "fs/api/operation.h"

static json_t *holds_json(const struct pfs_snapshot_ref *ref)
{
    json_t *holds = json_array();

    for (unsigned i = 0; i < ref->n_holds; i++)
        json_array_append_new(holds, json_string(ref->holds[i]));
    return holds;
}

static void set_snapshot(json_t *j, const struct pfs_catalog *c, const struct pfs_snapshot_ref *ref)
{
    pfs_json_set_text(j, "name", ref->name);
    pfs_json_set_branch(j, "branch", c, ref->branch);
    pfs_json_set_lsn(j, "lsn", ref->lsn);
    pfs_json_set_uint(j, "created_ns", ref->created_ns);
    pfs_json_set_uint(j, "expires_ns", ref->expires_ns);
    json_object_set_new(j, "holds", holds_json(ref));
}

static int list(struct pfs_node *node, const json_t *request, json_t *answer)
{
    const struct pfs_catalog *c = pfs_volume_catalog(node->volume);
    uint64_t *sizes = calloc(c->n_snapshots + 1, sizeof(*sizes));
    json_t *snapshots = json_array();
    const char *name = pfs_arg_text(request, "name");
    const struct pfs_snapshot_ref *only = NULL;
    int err = name ? pfs_catalog_get_snapshot(c, name, &only) : 0;

    if (!err)
        err = sizes ? pfs_snapshot_sizes(node->volume, c, only, sizes)
                    : pfs_fail(PFS_ENOMEM, "out of memory");
    for (unsigned i = 0; i < c->n_snapshots && !err; i++) {
        if (only && only != &c->snapshots[i])
            continue;
        json_t *j = json_object();

        set_snapshot(j, c, &c->snapshots[i]);
        if (sizes[i] != PFS_SIZE_UNKNOWN)
            pfs_json_set_uint(j, "unique_bytes", sizes[i]);
        json_array_append_new(snapshots, j);
    }
    json_object_set_new(answer, "snapshots", snapshots);
    pfs_volume_catalog_put(node->volume, c);
    free(sizes);
    return err;
}

/* Add the snapshot's current state to the answer. */
static int describe(struct pfs_volume *vol, const char *name, json_t *answer)
{
    const struct pfs_catalog *c = pfs_volume_catalog(vol);
    const struct pfs_snapshot_ref *ref;
    int err = pfs_catalog_get_snapshot(c, name, &ref);

    if (!err)
        set_snapshot(answer, c, ref);
    pfs_volume_catalog_put(vol, c);
    return err;
}

static int create(struct pfs_node *node, const json_t *request, json_t *answer)
{
    const char *name = pfs_arg_text(request, "name");
    struct pfs_point of;
    int err;

    if ((err = pfs_arg_point(node->volume, request, "of", &of)) ||
        (err = pfs_snapshot_create(node->volume, name, &of, pfs_json_uint(request, "expires_ns"))))
        return err;
    pfs_json_set_rounded(answer, request, "of", &of);
    return describe(node->volume, name, answer);
}

static int rename_snapshot(struct pfs_node *node, const json_t *request, json_t *answer)
{
    const char *to = pfs_arg_text(request, "to");
    const int err = pfs_snapshot_rename(node->volume, pfs_arg_text(request, "name"), to);

    return err ? err : describe(node->volume, to, answer);
}

static int delete_snapshot(struct pfs_node *node, const json_t *request, json_t *answer)
{
    (void)answer;
    return pfs_snapshot_delete(node->volume, pfs_arg_text(request, "name"));
}

static int hold(struct pfs_node *node, const json_t *request, json_t *answer)
{
    const char *name = pfs_arg_text(request, "name");
    const int err = pfs_snapshot_hold(node->volume, name, pfs_arg_text(request, "tag"));

    return err ? err : describe(node->volume, name, answer);
}

static int unhold(struct pfs_node *node, const json_t *request, json_t *answer)
{
    const char *name = pfs_arg_text(request, "name");
    const int err = pfs_snapshot_unhold(node->volume, name, pfs_arg_text(request, "tag"));

    return err ? err : describe(node->volume, name, answer);
}

/* clang-format off */
#define NAME {"name", PFS_FIELD_TEXT, "the snapshot's name", .required = true}
#define TAG  {"tag", PFS_FIELD_TEXT, "the hold's tag", .required = true}

const struct pfs_operation pfs_snapshot_operations[] = {
    {"snapshot.list", list, .reads = true, .fields = {{"name"}}, .role = PFS_ANY_ROLE,
     .grant = {PFS_GRANT_LIST}, .token = {PFS_TOKEN_LIST, "list snapshots", ""}},
    {"snapshot.create", create,
     .fields = {NAME, {"of", PFS_FIELD_POINT}, {"expires_ns", PFS_FIELD_EXPIRY}},
     .role = PFS_MAY_MANAGE},
    {"snapshot.rename", rename_snapshot,
     .fields = {NAME, {"to", PFS_FIELD_TEXT, "its new name", .required = true}},
     .role = PFS_MAY_MANAGE},
    {"snapshot.delete", delete_snapshot, .fields = {NAME}, .role = PFS_MAY_MANAGE},
    {"snapshot.hold", hold, .fields = {NAME, TAG}, .role = PFS_MAY_MANAGE},
    {"snapshot.unhold", unhold, .fields = {NAME, TAG}, .role = PFS_MAY_MANAGE},
    {0},
};
