/* Operations on tokens. An admin token can create, list and revoke only tokens whose permissions it
 * has itself. */
#include <fcntl.h>
#include <openssl/crypto.h>
#include <poll.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

#include "apps/gateway/database/databases.h"
#include "apps/gateway/gateway.h"
#include "apps/gateway/token_store.h"
#include "base/clock.h"
#include "base/human_text.h"

#define LIFE_NS     (PFS_NS_PER_S * 90 * 86400)
#define URLS_END_NS (10 * PFS_NS_PER_S)
#define POLL_MS     50

static int add_token(json_t *answer, const struct pfs_token *token)
{
    return json_object_update_new(answer, pfs_token_json(token, false))
               ? pfs_fail(PFS_ENOMEM, "out of memory")
               : 0;
}

/* --- create ----------------------------------------------------------------------------------- */

static int set_rights(const struct pfs_token *giver, const char *text, struct pfs_token *t)
{
    int err;

    t->rights = PFS_TOKEN_USUAL & giver->rights;
    if (text && (err = pfs_token_parse_rights(text, &t->rights)))
        return err;
    err = pfs_token_check_rights(giver, t->rights);
    return err ? pfs_context(err, "a token can't grant more than it has") : 0;
}

static int set_expiry(const struct pfs_token *giver, const json_t *request, struct pfs_token *t)
{
    const uint64_t last_ns = giver->expires_ns ? giver->expires_ns : UINT64_MAX;

    if (!pfs_arg_uint(request, "expires_ns", &t->expires_ns))
        t->expires_ns = t->created_ns + LIFE_NS < last_ns ? t->created_ns + LIFE_NS : last_ns;
    if (t->expires_ns && t->expires_ns <= t->created_ns)
        return pfs_fail(PFS_EINVAL, "the expiry time has already passed");
    if ((t->expires_ns ? t->expires_ns : UINT64_MAX) > last_ns)
        return pfs_fail(PFS_EACCES, "a token can't outlast token '%s', which expires at %s",
                        giver->name, pfs_time(last_ns).s);
    return 0;
}

/* The owner of the state directory has no token, and so no id. */
static int set_makers(const struct pfs_token *giver, struct pfs_token *t)
{
    memcpy(t->created_by, giver->name, sizeof(t->created_by));
    if (!*giver->id)
        return 0;
    if (giver->n_makers == PFS_TOKEN_MAKERS_MAX)
        return pfs_fail(PFS_EACCES,
                        "token '%s' descends from %d others, and so can't create tokens",
                        giver->name, PFS_TOKEN_MAKERS_MAX);
    memcpy(t->makers[0], giver->id, sizeof(t->makers[0]));
    memcpy(t->makers + 1, giver->makers, giver->n_makers * sizeof(t->makers[0]));
    t->n_makers = giver->n_makers + 1;
    return 0;
}

static int set_volumes(const struct pfs_token *giver, const char *text, struct pfs_token *t)
{
    if (strcmp(text, "*") == 0) {
        t->n_volumes = giver->n_volumes;
        memcpy(t->volumes, giver->volumes, sizeof(t->volumes));
        return 0;
    }
    do {
        const size_t len = strcspn(text, ",");

        if (len == 0 || len > PFS_GATEWAY_NAME_MAX || strcspn(text, "/*") < len ||
            t->n_volumes == PFS_TOKEN_VOLUMES_MAX)
            return pfs_fail(PFS_EINVAL, "'volumes' has 1 to %d volume names, not paths, or '*'",
                            PFS_TOKEN_VOLUMES_MAX);
        memcpy(t->volumes[t->n_volumes], text, len);
        if (!pfs_token_has_volume(giver, t->volumes[t->n_volumes]))
            return pfs_gateway_no_volume(t->volumes[t->n_volumes]);
        t->n_volumes++;
        text += len;
    } while (*text++);
    return 0;
}

/* The volume of the URL, or else the only one. A token for all volumes would also cover those that
 * are mounted later, so it must be asked for. */
static int set_default_volume(const struct pfs_gateway_call *call, struct pfs_token *t)
{
    json_t *names = NULL;
    int err;

    if (*call->volume_name)
        return set_volumes(call->token, call->volume_name, t);
    if (call->token->n_volumes == 1)
        return set_volumes(call->token, call->token->volumes[0], t);
    err = pfs_call_volumes(call, &names);
    if (!err && json_array_size(names) != 1)
        err = pfs_fail(PFS_EINVAL,
                       "which volume is the token for? %zu were found: add --volume NAME, or "
                       "--volume '*' for all present and future ones",
                       json_array_size(names));
    if (!err)
        err = set_volumes(call->token, json_string_value(json_array_get(names, 0)), t);
    json_decref(names);
    return err;
}

static bool has_roles_of(const struct pfs_token *giver, const struct pfs_token *t)
{
    struct pfs_path role;

    if (!*giver->roles)
        return true;
    for (const char *list = t->roles; pfs_role_list_next(&list, &role);)
        if (!pfs_role_list_has(giver->roles, role.s))
            return false;
    return *t->roles;
}

static int set_roles(const struct pfs_token *giver, const char *text, struct pfs_token *t)
{
    struct pfs_path roles = {""}, role;
    int err = text && !*text ? pfs_fail(PFS_EINVAL, "the list of roles is empty") : 0;

    for (const char *list = text ? text : giver->roles; !err && pfs_role_list_next(&list, &role);)
        err = pfs_role_list_add(&roles, role.s);
    if (err)
        return err;
    memcpy(t->roles, roles.s, strlen(roles.s) + 1);
    if (!has_roles_of(giver, t))
        return pfs_fail(PFS_EACCES, "token '%s' is only for these roles: %s", giver->name,
                        giver->roles);
    if (*t->roles && t->rights & (PFS_TOKEN_MASK | PFS_TOKEN_SUPERUSER))
        return pfs_fail(PFS_EINVAL, "a token that is limited to roles can't have the rights 'mask' "
                                    "and 'superuser', which act as any role");
    return 0;
}

static bool has_id(const json_t *branches, uint32_t id)
{
    for (size_t i = 0; i < json_array_size(branches); i++)
        if (pfs_json_uint(json_array_get(branches, i), "id") == id)
            return true;
    return false;
}

/* What was made from a database before it was reset is in its subtree, too, as far as the giver
 * reaches it. */
static int add_earlier_roots(struct pfs_gateway_call *call, struct pfs_token *t)
{
    json_t *request = json_pack("{s:s}", "op", "branch.names"), *reply;
    const int err = pfs_call_ask(call, request, &reply);
    struct pfs_db_record r;

    pfs_databases_stored_record(call->gateway->state_dir, t->uuid, t->roots[0].id, t->subtree, &r);
    for (size_t i = r.n_floors; i-- > 0 && t->n_roots < PFS_TOKEN_ROOTS_MAX;)
        if (r.floors[i].id < t->roots[0].id &&
            has_id(json_object_get(reply, "branches"), r.floors[i].id))
            t->roots[t->n_roots++] = (struct pfs_token_root){r.floors[i].id, r.floors[i].lsn};
    pfs_db_record_release(&r);
    json_decref(request);
    json_decref(reply);
    return err;
}

/* A reset that has ended while the token was being made hasn't found it. */
static void follow_missed_reset(struct pfs_gateway *gateway, const struct pfs_token *t)
{
    const struct pfs_token_root *root = &t->roots[0];
    struct pfs_db_record r;

    pfs_databases_stored_record(gateway->state_dir, t->uuid, root->id, t->subtree, &r);
    if (r.branch_id > root->id)
        pfs_gateway_follow_reset(gateway, t->uuid, root->id,
                                 pfs_db_record_floor(&r, t->uuid, root->id, NULL),
                                 (uint32_t)r.branch_id);
    pfs_db_record_release(&r);
}

/* The branch is looked up with the giver's own scope, so it lies in the giver's subtree. */
static int set_subtree(struct pfs_gateway_call *call, const char *name, struct pfs_token *t)
{
    const struct pfs_token *giver = call->token;
    const struct pfs_path branch = pfs_gateway_branch_name(name);
    json_t *request = json_pack("{s:s, s:s}", "op", "branch.check", "name", branch.s);
    json_t *reply = NULL;
    int err = t->n_volumes > 1 ? pfs_fail(PFS_EINVAL, "a subtree must be within one volume") : 0;

    if (!err && !(err = pfs_call_enter(call, t->n_volumes ? t->volumes[0] : "")))
        err = pfs_call_ask(call, request, &reply);
    t->roots[0].id = (uint32_t)pfs_json_uint(reply, "id");
    json_decref(request);
    json_decref(reply);
    if (err)
        return err;
    t->n_roots = t->n_volumes = 1;
    t->roots[0].floor =
        pfs_gateway_floor(call->gateway, call->volume.uuid, t->roots[0].id, branch.s);
    for (unsigned i = 0; i < giver->n_roots && !t->roots[0].floor; i++)
        if (giver->roots[i].id == t->roots[0].id)
            t->roots[0].floor = giver->roots[i].floor;
    memcpy(t->volumes[0], call->volume.name, sizeof(t->volumes[0]));
    memcpy(t->uuid, call->volume.uuid, sizeof(t->uuid));
    snprintf(t->subtree, sizeof(t->subtree), "%.255s", branch.s);
    return add_earlier_roots(call, t);
}

static int create(struct pfs_gateway_call *call, const json_t *request, json_t *answer)
{
    const struct pfs_token *giver = call->token;
    const char *name = pfs_arg_text(request, "name"), *subtree = pfs_arg_text(request, "subtree");
    const char *volumes = pfs_arg_text(request, "volumes");
    struct pfs_token t = {.created_ns = pfs_wall_ns()};
    char text[PFS_TOKEN_TEXT_LEN + 1];
    int err;

    if ((err = pfs_token_check_name(name)) || (err = set_makers(giver, &t)) ||
        (err = set_rights(giver, pfs_arg_text(request, "rights"), &t)) ||
        (err = set_roles(giver, pfs_arg_text(request, "roles"), &t)) ||
        (err = set_expiry(giver, request, &t)) ||
        (err = volumes ? set_volumes(giver, volumes, &t) : set_default_volume(call, &t)) ||
        ((subtree || giver->n_roots) &&
         (err = set_subtree(call, subtree ? subtree : giver->subtree, &t))))
        return err;
    snprintf(t.name, sizeof(t.name), "%s", name);
    if (!(err = pfs_token_generate(&t, text)) &&
        !(err = pfs_tokens_add(call->gateway->state_dir, &t))) {
        if (t.n_roots)
            follow_missed_reset(call->gateway, &t);
        pfs_json_set_text(answer, "token", text);
        err = add_token(answer, &t);
    }
    OPENSSL_cleanse(text, sizeof(text));
    return err;
}

/* --- list and revoke -------------------------------------------------------------------------- */

struct seeing {
    struct pfs_gateway_call *call;
    json_t *branches; /* of the caller's subtree, if it has one */
    json_t *tokens;
};

static bool is_in_subtree(const struct seeing *s, const struct pfs_token *t)
{
    return t->n_roots && strcmp(t->uuid, s->call->token->uuid) == 0 &&
           has_id(s->branches, t->roots[0].id);
}

static int see_token(void *ctx, struct pfs_token *t)
{
    const struct seeing *s = ctx;
    const struct pfs_token *admin = s->call->token;
    bool sees = !(t->rights & ~admin->rights) && (t->n_volumes || !admin->n_volumes) &&
                has_roles_of(admin, t) && (!admin->n_roots || is_in_subtree(s, t));

    for (unsigned i = 0; i < t->n_volumes; i++)
        sees = sees && pfs_token_has_volume(admin, t->volumes[i]);
    if (sees && json_array_append_new(s->tokens, pfs_token_json(t, false)))
        return pfs_fail(PFS_ENOMEM, "out of memory");
    return 0;
}

static int see_tokens(struct pfs_gateway_call *call, json_t *tokens)
{
    json_t *request = json_pack("{s:s}", "op", "branch.names"), *reply = NULL;
    int err = 0;

    if (call->token->n_roots && !(err = pfs_call_enter(call, "")))
        err = pfs_call_ask(call, request, &reply);
    if (!err)
        err = pfs_tokens_each(call->gateway->state_dir, see_token,
                              &(struct seeing){call, json_object_get(reply, "branches"), tokens});
    json_decref(request);
    json_decref(reply);
    return err;
}

static int list(struct pfs_gateway_call *call, const json_t *request, json_t *answer)
{
    json_t *tokens = json_array();
    const int err = see_tokens(call, tokens);

    (void)request;
    for (size_t i = 1; i < json_array_size(tokens); i++) { /* sort them by name */
        json_t *token = json_array_get(tokens, i);
        size_t at = 0;

        while (strcmp(pfs_json_string(json_array_get(tokens, at), "name"),
                      pfs_json_string(token, "name")) < 0)
            at++;
        if (json_array_insert(tokens, at, token) == 0)
            json_array_remove(tokens, i + 1);
    }
    json_object_set_new(answer, "tokens", tokens);
    return err;
}

struct revocation {
    const char *id;
    json_t *ids; /* as keys: `id`, and those of the tokens that it has made */
};

static int note_if_revoked(void *ctx, struct pfs_token *t)
{
    const struct revocation *r = ctx;

    if (strcmp(t->id, r->id) != 0 && !pfs_token_is_made_by(t, r->id))
        return 0;
    return json_object_set_new(r->ids, t->id, json_null()) ? pfs_fail(PFS_ENOMEM, "out of memory")
                                                           : 0;
}

/* A call with a token runs in the gateway, which would lose its lock by closing that file. */
static bool is_gateway_running(const struct pfs_gateway_call *call)
{
    struct flock lock = {.l_type = F_WRLCK, .l_whence = SEEK_SET};
    int fd;

    if (*call->token->id)
        return true;
    fd = open(pfs_path("%s/" PFS_GATEWAY_LOCK, call->gateway->state_dir).s, O_RDONLY | O_CLOEXEC);
    if (fd < 0)
        return false;
    (void)fcntl(fd, F_GETLK, &lock);
    close(fd);
    return lock.l_type != F_UNLCK;
}

/* The gateway's watcher ends the URLs (database_urls.c). The record of a busy database changes
 * later, but its sessions end and it admits nobody as soon as the watcher has polled. */
static void wait_for_urls_to_end(const struct pfs_gateway_call *call, const json_t *ids)
{
    const uint64_t deadline_ns = pfs_mono_ns() + URLS_END_NS;
    json_t *left = json_array();

    while (pfs_mono_ns() < deadline_ns && is_gateway_running(call) &&
           (pfs_databases_stored_urls(call->gateway->state_dir, ids, left) ||
            json_array_size(left) > 0)) {
        json_array_clear(left);
        (void)poll(NULL, 0, POLL_MS);
    }
    json_decref(left);
}

/* A record that can't be read must not keep a token from being revoked. */
static int remove_token(const struct pfs_gateway_call *call, const char *id, json_t *made,
                        json_t *databases)
{
    const char *state_dir = call->gateway->state_dir;
    struct revocation r = {id, json_object()};
    int err = pfs_tokens_each(state_dir, note_if_revoked, &r);

    (void)!pfs_databases_stored_urls(state_dir, r.ids, databases);
    if (!err && !(err = pfs_tokens_remove(state_dir, id, made)))
        wait_for_urls_to_end(call, r.ids);
    json_decref(r.ids);
    return err;
}

static int revoke_token(struct pfs_gateway_call *call, const json_t *request, json_t *answer)
{
    const char *name = pfs_arg_text(request, "name");
    json_t *tokens = json_array(), *made = json_array(), *databases = json_array();
    int err = pfs_token_check_name(name); /* it may be a token's text, which must not be shown */
    const json_t *token;

    if (!err)
        err = see_tokens(call, tokens);
    token = pfs_json_named(tokens, name);
    if (!err && !token)
        err = pfs_fail(PFS_ENOENT, "there is no token '%s'; `pagefs token list` shows them", name);
    if (!err)
        err = remove_token(call, pfs_json_string(token, "id"), made, databases);
    pfs_json_set_text(answer, "name", name);
    json_object_set_new(answer, "made", made);
    json_object_set_new(answer, "databases", databases);
    json_decref(tokens);
    return err;
}

/* --- about the caller ------------------------------------------------------------------------- */

static int self(struct pfs_gateway_call *call, const json_t *request, json_t *answer)
{
    (void)request;
    pfs_json_set_bool(answer, "gateway", call->gateway != NULL);
    return add_token(answer, call->token);
}

static int list_volumes(struct pfs_gateway_call *call, const json_t *request, json_t *answer)
{
    json_t *names;
    const int err = pfs_call_volumes(call, &names);

    (void)request;
    json_object_set_new(answer, "volumes", names);
    return err;
}

/* clang-format off */
#define NAME {"name", PFS_FIELD_TEXT, "the token's name", .required = true}
#define A_TOKEN                                                                                    \
    NAME, {"id"}, {"rights", PFS_FIELD_ANY, "a list of names"},                                    \
    {"volumes", PFS_FIELD_ANY, "a list of names; *: all"},                                         \
    {"subtree", PFS_FIELD_TEXT, "the name of its root, or null"},                                  \
    {"roles", PFS_FIELD_TEXT, "those that it is limited to, separated by commas; or null"},        \
    {"expires_ns", PFS_FIELD_EXPIRY}, {"created_ns", PFS_FIELD_COUNT}, {"created_by"}

static const struct pfs_field
    created[] = {{"token", PFS_FIELD_TEXT, "the secret, which is shown only here"}, A_TOKEN, {0}},
    listed[] = {{"tokens", PFS_FIELD_ANY, "a list, each as of token.self"}, {0}},
    revoked[] = {NAME, {"made", PFS_FIELD_ANY, "the names of those that went with it"},
                 {"databases", PFS_FIELD_ANY, "the names of those whose URLs have ended"}, {0}},
    myself[] = {A_TOKEN, {"gateway", PFS_FIELD_BOOL, "false under `pagefs web`"}, {0}},
    served[] = {{"volumes", PFS_FIELD_ANY, "a list of names"}, {0}};

const struct pfs_operation pfs_token_operations[] = {
    {"token.create", .serve = create,
     .fields = {NAME,
                {"rights", PFS_FIELD_TEXT,
                 "separated by commas; default: list,connect,start,create,reset,delete"},
                {"volumes", PFS_FIELD_TEXT,
                 "separated by commas, or * for all of the caller's; default: that of the URL, or "
                 "the only one"},
                {"subtree", PFS_FIELD_TEXT, "only this branch and its descendants"},
                {"roles", PFS_FIELD_TEXT, "only URLs for these roles, separated by commas"},
                {"expires_ns", PFS_FIELD_EXPIRY, "default: in 90 days"}},
     .token = {PFS_TOKEN_ADMIN, "create a token that has no more than the caller's",
               .no_volume = true, .answer = created}},
    {"token.list", .serve = list, .reads = true,
     .token = {PFS_TOKEN_ADMIN, "list the tokens that have no more than the caller's",
               .no_volume = true, .answer = listed}},
    {"token.revoke", .serve = revoke_token, .fields = {NAME},
     .token = {PFS_TOKEN_ADMIN, "revoke a token, the tokens that it has made, and their URLs",
               .no_volume = true, .answer = revoked}},
    {"gateway.volumes", .serve = list_volumes, .reads = true,
     .token = {PFS_TOKEN_VALID, "list the volumes that the token is for", .no_volume = true,
               .answer = served}},
    {0},
};

const struct pfs_operation pfs_caller_operations[] = {
    {"token.self", .serve = self, .reads = true,
     .token = {PFS_TOKEN_VALID, "show the caller's token", .no_volume = true, .answer = myself}},
    {0},
};
