#include "apps/gateway/gateway.h"

#include <string.h>

#include "apps/gateway/token_store.h"
#include "fs/api/scope.h"
#include "fs/client/client.h"

/* --- the volume and the scope ----------------------------------------------------------------- */

int pfs_call_volumes(const struct pfs_gateway_call *call, json_t **names)
{
    const int err = pfs_gateway_volumes_list(&call->gateway->volumes, names);

    for (size_t i = json_array_size(*names); i-- > 0;)
        if (!pfs_token_has_volume(call->token, json_string_value(json_array_get(*names, i))))
            json_array_remove(*names, i);
    return err;
}

static int only_volume(const struct pfs_gateway_call *call, struct pfs_path *name)
{
    json_t *names;
    int err;

    if (call->token->n_volumes == 1) {
        *name = pfs_path("%s", call->token->volumes[0]);
        return 0;
    }
    err = pfs_call_volumes(call, &names);
    if (!err && json_array_size(names) == 0)
        err = pfs_fail(PFS_ENOENT, "the gateway has no volume for this token");
    else if (!err && json_array_size(names) > 1)
        err = pfs_fail(PFS_EINVAL, "which volume? There are %zu: end the URL with one, such as /%s",
                       json_array_size(names), json_string_value(json_array_get(names, 0)));
    else if (!err)
        *name = pfs_path("%s", json_string_value(json_array_get(names, 0)));
    json_decref(names);
    return err;
}

/* The token keeps the floor, so that it still holds when the database's record is gone. */
static int current_root(const struct pfs_gateway_call *call, struct pfs_token_root *root)
{
    const struct pfs_token *t = call->token;
    const uint64_t floor = pfs_gateway_floor(call->gateway, t->uuid, t->roots[0].id, NULL);

    *root = t->roots[0];
    if (floor == 0 || floor == root->floor)
        return 0;
    root->floor = floor;
    return pfs_tokens_set_root(call->gateway->state_dir, t->uuid, *root, *root);
}

static int add_roots(const struct pfs_gateway_call *call)
{
    const struct pfs_token *t = call->token;
    struct pfs_token_root current;
    int err = current_root(call, &current);
    json_t *roots = json_array();

    for (unsigned i = 0; i < t->n_roots; i++) {
        const struct pfs_token_root *root = i ? &t->roots[i] : &current;

        if (root->floor || !current.floor) /* what was there before it got a mask is out of reach */
            json_array_append_new(roots, json_pack("{s:I, s:I}", "id", (json_int_t)root->id,
                                                   "floor", (json_int_t)root->floor));
    }
    pfs_json_set_text(call->scope, "name", t->subtree);
    return json_object_set_new(call->scope, "roots", roots) ? pfs_fail(PFS_ENOMEM, "out of memory")
                                                            : err;
}

int pfs_call_enter(struct pfs_gateway_call *call, const char *volume_name)
{
    const struct pfs_token *t = call->token;
    struct pfs_path name = pfs_path("%s", volume_name);
    int err = *volume_name ? 0 : only_volume(call, &name);

    if (err)
        return err;
    if (!pfs_token_has_volume(t, name.s))
        return pfs_gateway_no_volume(name.s);
    pfs_gateway_volume_put(&call->volume);
    if ((err = pfs_gateway_volumes_find(&call->gateway->volumes, name.s, &call->volume)))
        return err;
    if (t->n_roots && strcmp(t->uuid, call->volume.uuid) != 0)
        return pfs_gateway_no_volume(name.s);
    json_decref(call->scope);
    call->scope = json_pack("{s:b}", "protected", (t->rights & PFS_TOKEN_PROTECTED) != 0);
    if (!call->scope)
        return pfs_fail(PFS_ENOMEM, "out of memory");
    return t->n_roots ? add_roots(call) : 0;
}

/* --- requests to the volume ------------------------------------------------------------------- */

struct list_end {
    json_t *fields, *elements;
};

static int begin_list(void *ctx, json_t *answer, const char *key)
{
    struct list_end *l = ctx;

    l->elements = json_array();
    if (json_object_update(l->fields, answer) || json_object_set_new(l->fields, key, l->elements))
        return pfs_fail(PFS_ENOMEM, "out of memory");
    return 0;
}

static int add_to_list(void *ctx, json_t *element)
{
    struct list_end *l = ctx;

    if (json_array_size(l->elements) == PFS_GATEWAY_LIST_MAX) {
        json_array_remove(l->elements, 0);
        pfs_json_set_bool(l->fields, "more", true);
    }
    return json_array_append_new(l->elements, element) ? pfs_fail(PFS_ENOMEM, "out of memory") : 0;
}

static int ask_for_list(struct pfs_client *client, const json_t *request, json_t **reply)
{
    struct list_end l = {.fields = json_object()};
    const struct pfs_api_list list = {begin_list, add_to_list, &l};
    int err = pfs_client_stream(client, request, &list, reply);

    if (!err && json_object_update(*reply, l.fields))
        err = pfs_fail(PFS_ENOMEM, "out of memory");
    json_decref(l.fields);
    return err;
}

int pfs_call_ask(struct pfs_gateway_call *call, const json_t *request, json_t **reply)
{
    const struct pfs_operation *op = pfs_operation_find(pfs_json_string(request, "op"));
    json_t *confined = json_deep_copy(request);
    struct pfs_client *client = NULL;
    int err;

    *reply = NULL;
    if (!confined || (call->scope && json_object_set(confined, PFS_SCOPE_FIELD, call->scope)))
        err = pfs_fail(PFS_ENOMEM, "out of memory");
    else if (!(err = pfs_client_open(call->volume.dir.s, &client)))
        err = op && op->stream ? ask_for_list(client, confined, reply)
                               : pfs_client_call(client, confined, 0, reply);
    pfs_client_close(client);
    json_decref(confined);
    return err;
}

/* --- calls ------------------------------------------------------------------------------------ */

/* pg.traffic is the one operation that tells a confined token something about production. */
static bool needs_whole_volume(const struct pfs_gateway *gateway, const struct pfs_operation *op)
{
    if (op == &pfs_pg_traffic_operations[0])
        return gateway && gateway->hides_traffic;
    return op->token.whole;
}

static int admit(struct pfs_gateway_call *call, const struct pfs_operation *op)
{
    int err;

    if (!op->token.right)
        return pfs_fail(PFS_EACCES, "%s is not available to tokens", op->name);
    if ((err = pfs_token_check_rights(call->token, op->token.right)))
        return pfs_context(err, "%s", op->name);
    if (needs_whole_volume(call->gateway, op) && call->token->n_roots)
        return pfs_fail(PFS_EACCES, "%s needs a token that isn't limited to a subtree", op->name);
    return op->token.no_volume || !call->gateway ? 0 : pfs_call_enter(call, call->volume_name);
}

/* Setting when a branch expires deletes it, too. */
static bool changes_branch(const struct pfs_operation *op)
{
    return op->takes || op->token.right == PFS_TOKEN_DELETE;
}

int pfs_call_run(struct pfs_gateway_call *call, const struct pfs_operation *op,
                 const json_t *request, json_t **answer)
{
    int err = admit(call, op);

    *answer = NULL;
    if (!err && !op->serve)
        err = changes_branch(op) && call->gateway ? pfs_call_change_branch(call, request, answer)
                                                  : pfs_call_ask(call, request, answer);
    else if (!err)
        err = (*answer = json_object()) ? op->serve(call, request, *answer)
                                        : pfs_fail(PFS_ENOMEM, "out of memory");
    json_decref(call->scope);
    call->scope = NULL;
    pfs_gateway_volume_put(&call->volume);
    if (err) {
        json_decref(*answer);
        *answer = NULL;
    }
    return err;
}
