#include "fs/api/forward.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "fs/serve/pageserver_client.h"
#include "fs/store/store_mirror.h"
#include "fs/volume/branch/branch_names.h"
#include "fs/volume/mirror.h"

int pfs_forward_ask(struct pfs_served_volume *served, struct pfs_volume *vol, const json_t *request,
                    json_t *answer)
{
    char *text = json_dumps(request, JSON_COMPACT), *said = NULL;
    json_t *reply = NULL;
    int err = text ? pfs_served_volume_request(served, vol, text, &said)
                   : pfs_fail(PFS_ENOMEM, "out of memory");

    if (!err) {
        reply = json_loads(said, 0, NULL);
        err = json_is_object(reply) ? pfs_api_take_error(&reply)
                                    : pfs_fail(PFS_ECORRUPT, "the pageserver's answer is not JSON");
        if (err == PFS_ECANCELED && pfs_request_changes(request)) /* it may have been half done */
            err = pfs_context(PFS_EIO, PFS_OUTCOME_UNKNOWN ": the pageserver is stopping");
    }
    if (!err && json_object_update(answer, reply))
        err = pfs_fail(PFS_ENOMEM, "out of memory");
    json_decref(reply);
    free(text);
    free(said);
    return err;
}

/* A branch's head includes what was acknowledged here, even for requests handled elsewhere. */
static int commit_all(struct pfs_node *node)
{
    uint32_t *ids;
    unsigned n;
    int err = pfs_mirror_opened(node->volume, &ids, &n);

    for (unsigned i = 0; i < n && !err; i++) {
        struct pfs_store *store =
            pfs_id_is_view(ids[i]) ? NULL : pfs_volume_peek(node->volume, ids[i]);

        if (!store)
            continue;
        if (pfs_store_role(store) == PFS_STORE_WRITER && !pfs_store_is_fenced(store)) {
            const pfs_lsn head = pfs_store_head(store);

            err = pfs_store_sync(store, head);
            if (!err)
                err = pfs_served_volume_reach(node->served, ids[i], head);
        }
        pfs_volume_put(node->volume, store);
    }
    free(ids);
    return err;
}

struct forwarded {
    struct pfs_node *node;
    const json_t *request;
    json_t *answer;
};

static int commit_and_ask(void *ctx)
{
    const struct forwarded *f = ctx;
    int err = commit_all(f->node);

    if (!err)
        err = pfs_forward_ask(f->node->served, f->node->volume, f->request, f->answer);
    /* A working directory follows a branch that gets a new name from here, as after mv(1). */
    if (!err && pfs_arg_given(f->answer, "id") && pfs_arg_text(f->answer, "name") &&
        strcmp(pfs_json_string(f->request, "op"), "branch.set") != 0)
        pfs_branch_note_name(f->node->volume, (uint32_t)pfs_json_uint(f->answer, "id"),
                             pfs_arg_text(f->answer, "name"));
    return err;
}

static void parent_of(struct pfs_node *node, const char *name, char out[PFS_REF_NAME_MAX + 1])
{
    const struct pfs_catalog *c = pfs_volume_catalog(node->volume);
    const struct pfs_branch_ref *ref = pfs_catalog_find_branch(c, name);

    ref = ref ? pfs_catalog_branch(c, ref->parent) : NULL;
    snprintf(out, PFS_REF_NAME_MAX + 1, "%s", ref ? ref->name : "");
    pfs_volume_catalog_put(node->volume, c);
}

/* A succession normally leaves this mount on the old branch, where a server may still run. "follow"
 * names that branch, so that it is closed here first. The owner doesn't know this field. */
static int succeed_and_follow(struct pfs_node *node, const json_t *request, json_t *answer)
{
    json_t *plain = json_deep_copy(request);
    struct forwarded f = {node, plain, answer};
    int err = commit_all(node);

    json_object_del(plain, "follow");
    if (!err)
        err = pfs_branch_release(node->volume, pfs_arg_text(request, "follow"), NULL, false,
                                 commit_and_ask, &f);
    json_decref(plain);
    return err;
}

int pfs_forward(struct pfs_node *node, const struct pfs_operation *op, const json_t *request,
                json_t *answer)
{
    const char *name = pfs_arg_text(request, "name");
    struct forwarded f = {node, request, answer};
    char parent[PFS_REF_NAME_MAX + 1] = "";
    int err;

    if (op && strcmp(op->name, "branch.succeed") == 0 && pfs_arg_text(request, "follow"))
        return succeed_and_follow(node, request, answer);
    if (!op || op->takes == PFS_TAKES_NOTHING || !name)
        return commit_and_ask(&f);
    /* The name may be new, or mean another branch than it did here. */
    err = pfs_served_volume_refresh(node->served, node->volume);
    if (err)
        return err;
    if (op->takes == PFS_TAKES_AND_PARENT)
        parent_of(node, name, parent);
    err = commit_all(node);
    return err ? err
               : pfs_branch_release(node->volume, name, *parent ? parent : NULL,
                                    op->takes == PFS_TAKES_AND_DELETES, commit_and_ask, &f);
}
