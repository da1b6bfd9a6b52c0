#include "fs/api/principal.h"

#include <stdio.h>
#include <string.h>

#include "base/log.h"
#include "fs/api/prefix.h"
#include "fs/api/scope.h"
#include "fs/volume/owner_only.h"

#define ON_A_BRANCH (PFS_GRANT_RESET | PFS_GRANT_DELETE | PFS_GRANT_START)
#define OWNER_ONLY  "only root and the volume's owner may do this"

/* --- certificates ----------------------------------------------------------------------------- */

/* A fail-over that is complete may be asked for again, and changes nothing then. */
static int check_successor(const struct pfs_catalog *c, const json_t *request)
{
    const json_int_t old = json_integer_value(json_object_get(request, "id"));
    const json_int_t id = json_integer_value(json_object_get(request, "heir"));
    const struct pfs_branch_ref *successor = pfs_catalog_branch(c, (uint32_t)id);

    return successor && successor->replaced != old ? pfs_owner_only_check_branch(c, successor) : 0;
}

static int check_effects(const struct pfs_catalog *c, const struct pfs_compute_rule *rule,
                         const json_t *request)
{
    const struct pfs_purpose_rules *purpose =
        pfs_purpose_rules(pfs_purpose_named(pfs_arg_text(request, "purpose")));
    const struct pfs_branch_ref *ref = NULL;
    int err = pfs_owner_only_check_scheduled(
        c, rule->new_name ? pfs_json_string(request, rule->new_name) : "");

    if (!err && rule->effects & PFS_ADDS)
        err = pfs_owner_only_check_capacity(c);
    if (!err && rule->effects & PFS_ALTERS)
        err = pfs_catalog_get_branch(c, pfs_json_string(request, "name"), &ref);
    if (err)
        return err;
    err = ref ? pfs_owner_only_check_branch(c, ref) : 0;
    if (!err && ref && rule->effects & PFS_REPLACES && ref->parent)
        err = pfs_owner_only_check_branch(c, pfs_catalog_branch(c, ref->parent));
    if (!err && purpose->needs_owner)
        err = pfs_fail(PFS_EACCES, "the purpose is '%s'", purpose->name);
    if (!err && rule->effects & PFS_SUCCEEDS)
        err = check_successor(c, request);
    return err ? pfs_context(err, "this needs a certificate with the role writer") : 0;
}

static int admit_compute(struct pfs_node *node, const struct pfs_operation *op,
                         const struct pfs_compute_rule *rule, json_t *request,
                         struct pfs_name_lock *lock)
{
    const struct pfs_catalog *c;
    int err;

    /* Another such request might give the name to a reserved branch. */
    lock->kind = PFS_LOCK_ALL_NAMES;
    if (rule->effects & (PFS_ALTERS | PFS_SUCCEEDS) && (err = pfs_name_lock_acquire(node, lock)))
        return err;
    c = pfs_volume_catalog(node->volume);
    err = check_effects(c, rule, request);
    pfs_volume_catalog_put(node->volume, c);
    /* Limits apply to a reset only if it names a user. */
    if (!err && pfs_operation_field(op, "user") && !pfs_arg_given(request, "user") &&
        json_object_set_new(request, "user", json_string("")))
        err = pfs_fail(PFS_ENOMEM, "out of memory");
    return err;
}

static const struct pfs_compute_rule *find_rule(const struct pfs_operation *op,
                                                const json_t *request)
{
    for (size_t i = 0; i < sizeof(op->compute) / sizeof(op->compute[0]); i++)
        if (op->compute[i].fields && pfs_request_within(request, op->compute[i].fields))
            return &op->compute[i];
    return NULL;
}

static int admit_certificate(struct pfs_node *node, const struct pfs_rights *rights,
                             const struct pfs_operation *op, json_t *request,
                             struct pfs_name_lock *lock)
{
    const uint8_t *uuid = pfs_volume_dir_info(node->volume_dir)->uuid;
    const struct pfs_compute_rule *rule;
    int err = pfs_operation_check(op, request);

    if (err)
        return err;
    if (op->place == PFS_AT_LOCAL)
        return pfs_fail(PFS_EACCES, "%s can't be requested from another machine", op->name);
    if (op->uses_host && node->config.listener && !pfs_prefix_allows(rights, PFS_MAY_OWN))
        return pfs_fail(PFS_EACCES,
                        "%s could reach the other volumes of this pageserver, so it needs a "
                        "certificate with the role owner for all volumes",
                        op->name);
    if (op->role == PFS_ANY_ROLE)
        return 0;
    if (op->role != PFS_MAY_MANAGE)
        return pfs_rights_check(rights, op->role ? (enum pfs_right)op->role : PFS_MAY_OWN, uuid, 0);
    if (!pfs_request_changes(request))
        return pfs_rights_check(rights, PFS_MAY_READ, uuid, 0);
    rule = find_rule(op, request);
    if (!rule || pfs_rights_allow(rights, PFS_MAY_MANAGE, uuid, 0))
        return pfs_rights_check(rights, PFS_MAY_MANAGE, uuid, 0);
    err = pfs_rights_check(rights, PFS_MAY_WRITE, uuid, 0);
    return err ? err : admit_compute(node, op, rule, request, lock);
}

/* --- other users ------------------------------------------------------------------------------ */

static bool is_listed(const json_t *groups, const char *who)
{
    for (size_t i = 0; i < json_array_size(groups); i++)
        if (json_is_string(json_array_get(groups, i)) &&
            strcmp(json_string_value(json_array_get(groups, i)), who) == 0)
            return true;
    return false;
}

int pfs_principal_user(struct pfs_node *node, const json_t *as, struct pfs_user *out)
{
    const char *name = pfs_json_string(as, "user");
    const struct pfs_catalog *c;

    if (!*name || strlen(name) > PFS_USER_NAME_MAX)
        return pfs_fail(PFS_EINVAL, "the request names no valid user");
    *out = (struct pfs_user){.rights = (unsigned)(pfs_json_uint(as, "rights") & PFS_GRANT_USUAL)};
    snprintf(out->name, sizeof(out->name), "%s", name);
    c = pfs_volume_catalog(node->volume);
    for (const struct pfs_user_grant *g = c->grants.at; g < c->grants.at + c->grants.n; g++)
        if (*g->who == '@' ? is_listed(json_object_get(as, "groups"), g->who)
                           : strcmp(g->who, name) == 0)
            out->rights |= g->rights;
    pfs_volume_catalog_put(node->volume, c);
    return 0;
}

static int check_right(const struct pfs_user *u, unsigned right)
{
    if (u->rights & right)
        return 0;
    return pfs_fail(
        PFS_EACCES,
        "Permission denied: use sudo, or ask the volume's owner for `pagefs allow %s %s`",
        pfs_shell_word(u->name).s, pfs_granted_print(right).s);
}

static int check_branch(struct pfs_node *node, const struct pfs_user *u, const char *name)
{
    const struct pfs_catalog *c = pfs_volume_catalog(node->volume);
    const struct pfs_branch_ref *ref;
    int err = pfs_catalog_get_branch(c, name, &ref);

    if (!err && pfs_owner_only_check_branch(c, ref))
        err = pfs_fail(PFS_EACCES, "%s: " OWNER_ONLY, pfs_err_message());
    if (!err && ref->id == node->frontend->root(node->frontend_ctx))
        err = pfs_fail(PFS_EACCES, "branch '%s' is the mounted one: " OWNER_ONLY, name);
    if (!err && strcmp(ref->owner, u->name) != 0 && check_right(u, PFS_GRANT_OTHERS))
        err = pfs_context(PFS_EACCES, "branch '%s' belongs to %s", name,
                          *ref->owner ? ref->owner : "the volume's owner");
    pfs_volume_catalog_put(node->volume, c);
    return err;
}

static int admit_user(struct pfs_node *node, const struct pfs_user *u,
                      const struct pfs_operation *op, json_t *request, struct pfs_name_lock *lock)
{
    int err;

    if (!op || !op->grant.right || !pfs_request_within(request, op->grant.fields) ||
        json_object_get(request, PFS_SCOPE_FIELD))
        return pfs_fail(PFS_EACCES, "Permission denied: " OWNER_ONLY);
    if ((err = check_right(u, op->grant.right)) || (err = pfs_operation_check(op, request)) ||
        op->grant.right == PFS_GRANT_LIST)
        return err;
    /* The name might pass to another user's branch. */
    *lock = (struct pfs_name_lock){.kind = PFS_LOCK_NAME, .name = pfs_json_string(request, "name")};
    if ((err = pfs_name_lock_acquire(node, lock)) ||
        (op->grant.right & ON_A_BRANCH && (err = check_branch(node, u, lock->name))))
        return err;
    if (op->grant.user && json_object_set_new(request, op->grant.user, json_string(u->name)))
        return pfs_fail(PFS_EINVAL, "the user's name is not UTF-8");
    pfs_log_info("mount", "user %s: %s %s", u->name, op->name, lock->name);
    return 0;
}

int pfs_principal_admit(struct pfs_node *node, const struct pfs_principal *principal,
                        const struct pfs_operation *op, json_t *request, struct pfs_name_lock *lock)
{
    return principal->user ? admit_user(node, principal->user, op, request, lock)
                           : admit_certificate(node, principal->certificate, op, request, lock);
}
