#include "fs/api/api.h"

#include <string.h>

#include "base/peer_error.h"
#include "fs/api/active_requests.h"
#include "fs/api/forward.h"
#include "fs/api/principal.h"
#include "fs/api/scope.h"

/* --- calls ------------------------------------------------------------------------------------ */

/* Turn the list into an array of the answer. */
static int begin_array(void *ctx, json_t *answer, const char *key)
{
    json_t **array = ctx;

    *array = json_array();
    return json_object_set_new(answer, key, *array) ? pfs_fail(PFS_ENOMEM, "out of memory") : 0;
}

static int add_to_array(void *ctx, json_t *element)
{
    json_t **array = ctx;

    return json_array_append_new(*array, element) ? pfs_fail(PFS_ENOMEM, "out of memory") : 0;
}

static int run_in_scope(struct pfs_node *node, const struct pfs_operation *op,
                        const json_t *request, const struct pfs_api_list *list, json_t *answer)
{
    json_t *array = NULL;
    const struct pfs_api_list in_answer = {begin_array, add_to_array, &array};
    struct pfs_name_lock lock = {.name = ""};
    int err = pfs_scope_admit(node, op, request, &lock);
    const bool hides = !err && json_object_get(request, PFS_SCOPE_FIELD);

    if (!err)
        err = op->stream ? op->stream(node, request, answer, list ? list : &in_answer)
                         : op->run(node, request, answer);
    if (hides) {
        const struct pfs_catalog *c = pfs_volume_catalog(node->volume);

        err = pfs_scope_hide(c, request, err, answer);
        pfs_volume_catalog_put(node->volume, c);
    }
    pfs_name_lock_release(node, &lock);
    return err;
}

/* The owner checks the scope. But a branch that is to be taken away is let go here first, which a
 * request from outside its scope must not bring about. */
static int forward(struct pfs_node *node, const struct pfs_operation *op, const json_t *request,
                   json_t *answer)
{
    int err;

    if (op && op->takes && json_object_get(request, PFS_SCOPE_FIELD) &&
        ((err = pfs_operation_check(op, request)) ||
         (err = pfs_served_volume_refresh(node->served, node->volume)) ||
         (err = pfs_scope_admit(node, op, request, NULL))))
        return err;
    return pfs_forward(node, op, request, answer);
}

static int carry_out(struct pfs_node *node, const struct pfs_operation *op, const json_t *request,
                     const struct pfs_api_list *list, json_t *answer)
{
    uint64_t mark;
    int err;

    if (op && op->place == PFS_AT_PREFIX)
        return pfs_fail(PFS_EINVAL,
                        "%s is for pageservers that serve many volumes: send it to pagefs://HOSTS",
                        op->name);
    if (node->opt && node->config.use == PFS_NODE_SERVICE && node->opt->readonly &&
        pfs_request_changes(request))
        return pfs_fail(PFS_EROFS, "%s is mounted read-only", pfs_node_mountpoint(node));
    if (node->served && (!op || op->place == PFS_AT_OWNER)) /* which may be of a newer version */
        return forward(node, op, request, answer);
    err = pfs_operation_check(op, request);
    if (err || !op)
        return err;
    /* The catalog says which branches were written at all. */
    if (op->place == PFS_AT_READER && (err = pfs_served_volume_refresh(node->served, node->volume)))
        return err;
    mark = pfs_request_changes(request) ? pfs_remote_mark_production(node->remote) : 0;
    err = run_in_scope(node, op, request, list, answer);
    return err || !mark ? err : pfs_remote_await_production(node->remote, mark);
}

/* The checks here have used a copy of the catalog, and keep no other machine from giving a name to
 * another user's branch. So the owner repeats them, and adds the user's name itself. */
static int name_user(struct pfs_node *node, const struct pfs_user *user,
                     const struct pfs_operation *op, json_t *request)
{
    if (!user->identity || op->place != PFS_AT_OWNER || !node->served)
        return 0;
    if (op->grant.user)
        json_object_del(request, op->grant.user);
    return json_object_set(request, "as", user->identity) ? pfs_fail(PFS_ENOMEM, "out of memory")
                                                          : 0;
}

int pfs_api_stream(struct pfs_node *node, const struct pfs_principal *principal,
                   const json_t *request, const struct pfs_api_list *list, json_t **answer)
{
    const struct pfs_operation *op = pfs_operation_find(pfs_json_string(request, "op"));
    json_t *admitted = json_deep_copy(request);
    struct pfs_name_lock lock = {.name = ""};
    struct pfs_active_request active;
    int err;

    pfs_active_request_begin(&active, node, pfs_json_string(request, "op"));
    *answer = json_object();
    err = *answer && admitted ? 0 : pfs_fail(PFS_ENOMEM, "out of memory");
    if (!err && principal)
        err = pfs_principal_admit(node, principal, op, admitted, &lock);
    if (!err && principal && principal->user)
        err = name_user(node, principal->user, op, admitted);
    if (!err)
        err = carry_out(node, op, admitted, list, *answer);
    pfs_name_lock_release(node, &lock);
    pfs_active_request_end(&active);
    json_decref(admitted);
    if (err) {
        json_decref(*answer);
        *answer = NULL;
    }
    return err;
}

int pfs_api_call(struct pfs_node *node, const struct pfs_principal *principal,
                 const json_t *request, json_t **answer)
{
    return pfs_api_stream(node, principal, request, NULL, answer);
}

int pfs_api_change(struct pfs_node *node, json_t *request)
{
    json_t *answer = NULL;
    const int err = request ? pfs_api_call(node, NULL, request, &answer)
                            : pfs_fail(PFS_EINVAL, "the name is not UTF-8, or memory ran out");

    json_decref(answer);
    json_decref(request);
    return err;
}

/* Check the user for whom a mount asks, and remove the field that names it. */
static int admit_named_user(struct pfs_node *node, json_t *request, struct pfs_name_lock *lock)
{
    const struct pfs_operation *op = pfs_operation_find(pfs_json_string(request, "op"));
    struct pfs_user user;
    const int err = pfs_principal_user(node, json_object_get(request, "as"), &user);

    json_object_del(request, "as");
    return err ? err
               : pfs_principal_admit(node, &(struct pfs_principal){.user = &user}, op, request,
                                     lock);
}

int pfs_api_serve(void *ctx, const struct pfs_rights *rights, const char *text, size_t len,
                  char **out)
{
    json_error_t error;
    json_t *request = json_loadb(text, len, JSON_REJECT_DUPLICATES, &error), *answer = NULL;
    struct pfs_name_lock lock = {.name = ""};
    int err = 0;

    if (!request)
        return pfs_fail(PFS_EINVAL, "the request is not JSON: %s", error.text);
    if (json_object_get(request, "as"))
        err = admit_named_user(ctx, request, &lock);
    if (!err)
        err = pfs_api_call(ctx, &(struct pfs_principal){.certificate = rights}, request, &answer);
    pfs_name_lock_release(ctx, &lock);
    answer = pfs_api_answer(err, answer);
    *out = answer ? json_dumps(answer, JSON_COMPACT) : NULL;
    json_decref(answer);
    json_decref(request);
    return *out ? 0 : pfs_fail(PFS_ENOMEM, "out of memory");
}

/* --- errors on the way ------------------------------------------------------------------------ */

json_t *pfs_api_answer(int err, json_t *answer)
{
    if (!err)
        return answer;
    json_decref(answer);
    return json_pack("{s:o}", "error", pfs_peer_error_json(err));
}

int pfs_api_take_error(json_t **reply)
{
    const json_t *error = json_object_get(*reply, "error");
    int err;

    if (!*reply)
        return pfs_fail(PFS_ENOMEM, "out of memory");
    if (!error)
        return 0;
    err = pfs_peer_error_take(error);
    json_decref(*reply);
    *reply = NULL;
    return err;
}
