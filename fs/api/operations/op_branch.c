/* Requests about branches; pagefs(5) describes their fields and answers. */
#include <stdio.h>
#include <string.h>

#include "base/bytes.h"
#include "base/clock.h"
#include "base/epoch.h"
#include "base/human_text.h"
#include "fs/api/operation.h"
#include "fs/api/operations/op_branch_set.h"
#include "fs/api/operations/op_lineage.h"
#include "fs/api/rewind_effects.h"
#include "fs/api/scope.h"
#include "fs/volume/branch/branch_names.h"

#define NAME_TRIES 100

/* --- list ------------------------------------------------------------------------------------- */

static json_t *children_of(const struct pfs_catalog *c, uint32_t id)
{
    const bool any = pfs_catalog_has_child(c, id);
    json_t *list = json_array();

    for (unsigned i = 0; any && i < c->n_branches; i++)
        if (c->branches[i].parent == id && *c->branches[i].name)
            json_array_append_new(list, json_string(c->branches[i].name));
    return list;
}

static json_t *snapshots_of(const struct pfs_catalog *c, uint32_t id)
{
    const bool any = pfs_catalog_uses(c, id).snapshots > 0;
    json_t *list = json_array();

    for (unsigned i = 0; any && i < c->n_snapshots; i++)
        if (c->snapshots[i].branch == id)
            json_array_append_new(list, json_string(c->snapshots[i].name));
    return list;
}

/* A branch that was never opened has only its fork, and an archived one has its record. Any other
 * is opened to read its positions. */
static int set_positions(struct pfs_volume *vol, const struct pfs_branch_ref *ref, json_t *j)
{
    const struct pfs_archive_record *record = pfs_branch_archive_record(vol, ref);
    const pfs_lsn closed_head = record ? record->head : ref->fork;
    struct pfs_store *store = record ? NULL : pfs_volume_peek(vol, ref->id);
    pfs_lsn horizon;
    int err = 0;

    pfs_json_set_bool(j, "open", store != NULL);
    pfs_json_set_bool(j, "archived", record != NULL);
    if (!store && !record && ref->made)
        err = pfs_volume_branch(vol, ref->id, &store);
    if (err)
        return err;
    pfs_json_set_lsn(j, "head", store ? pfs_store_head(store) : closed_head);
    pfs_json_set_lsn(j, "durable", store ? pfs_store_durable(store) : closed_head);
    if (store)
        pfs_volume_put(vol, store);
    err = pfs_volume_horizon(vol, ref->id, &horizon);
    pfs_json_set_lsn(j, "horizon", horizon);
    return err;
}

static int branch_json(struct pfs_volume *vol, const struct pfs_catalog *c,
                       const struct pfs_branch_ref *ref, json_t **out)
{
    json_t *j = json_object();
    int err;

    pfs_json_set_branch(j, "name", c, ref->id);
    pfs_json_set_uint(j, "id", ref->id);
    pfs_json_set_branch(j, "parent", c, ref->parent);
    pfs_json_set_uint(j, "parent_id", ref->parent); /* may be nameless by now; 0: no parent */
    pfs_json_set_branch(j, "upstream", c, pfs_catalog_upstream(c, ref));
    pfs_json_set_lsn(j, "fork", ref->fork);
    pfs_json_set_lsn(j, "start", ref->start);
    pfs_json_set_uint(j, "created_ns", ref->created_ns);
    pfs_json_set_bool(j, "protect", ref->protect);
    pfs_json_set_uint(j, "expires_ns", ref->expires_ns);
    pfs_json_set_uint(j, "keep_ns", ref->retention_ns);
    pfs_json_set_uint(j, "keep_bytes", ref->retention_bytes);
    pfs_json_set_text(j, "owner", *ref->owner ? ref->owner : NULL);
    pfs_json_set_uint(j, "quota_bytes", ref->quota_bytes);
    pfs_json_set_bool(j, "over_quota", ref->over_quota && !ref->quota_waits);
    pfs_json_set_uint(j, "capacity_bytes", ref->capacity_bytes);
    pfs_json_set_bool(j, "quota_trims", ref->quota_trims);
    pfs_json_set_bool(j, "default", ref->id == c->default_branch);
    pfs_json_set_bool(j, "standby", ref->purpose == PFS_FOR_STANDBY);
    pfs_json_set_text(j, "purpose", pfs_purpose_rules(ref->purpose)->name);
    pfs_json_set_text(j, "role", pfs_catalog_role_word(c, ref->id));
    pfs_json_set_bool(j, "named_copy", ref->role == PFS_NAMED_COPY);
    pfs_json_set_bool(j, "listed", pfs_purpose_of(ref)->is_listed);
    pfs_json_set_uint(j, "line_id", ref->line ? ref->line : ref->id);
    pfs_json_set_uint(j, "port", ref->port);
    pfs_json_set_bool(j, "of_past", ref->of_past);
    pfs_json_set_bool(j, "succeeds", ref->succeeds);
    json_object_set_new(j, "children", children_of(c, ref->id));
    json_object_set_new(j, "snapshots", snapshots_of(c, ref->id));
    err = set_positions(vol, ref, j);
    if (err)
        json_decref(j);
    else
        *out = j;
    return err;
}

static int list(struct pfs_node *node, const json_t *request, json_t *answer)
{
    struct pfs_volume *vol = node->volume;
    int err = pfs_json_bool(request, "confirmed") ? pfs_volume_confirm_owner(vol) : 0;
    const struct pfs_catalog *c = pfs_volume_catalog(vol);
    json_t *branches = json_array(), *j;

    for (unsigned i = 0; i < c->n_branches && !err; i++) {
        j = NULL;
        pfs_epoch_begin(); /* changes to the branch wait for this, as for a request */
        err = pfs_volume_unless_deleted(vol, c->branches[i].id,
                                        branch_json(vol, c, &c->branches[i], &j));
        pfs_epoch_end();
        if (!err && j)
            json_array_append_new(branches, j);
    }
    json_object_set_new(answer, "branches", branches);
    pfs_volume_catalog_put(vol, c);
    return err;
}

static void set_entry(json_t *j, const struct pfs_catalog *c, const struct pfs_branch_ref *ref)
{
    pfs_json_set_branch(j, "name", c, ref->id);
    pfs_json_set_uint(j, "id", ref->id);
    pfs_json_set_branch(j, "parent", c, ref->parent);
    pfs_json_set_uint(j, "parent_id", ref->parent);
    pfs_json_set_uint(j, "expires_ns", ref->expires_ns);
}

/* Only what the catalog says, so that no branch is opened. */
static int list_names(struct pfs_node *node, const json_t *request, json_t *answer)
{
    const struct pfs_catalog *c = pfs_volume_catalog(node->volume);
    json_t *branches = json_array();

    (void)request;
    for (const struct pfs_branch_ref *b = c->branches; b < c->branches + c->n_branches; b++) {
        json_t *j = json_object();

        set_entry(j, c, b);
        json_array_append_new(branches, j);
    }
    json_object_set_new(answer, "branches", branches);
    pfs_volume_catalog_put(node->volume, c);
    return 0;
}

static int check_branch(struct pfs_node *node, const json_t *request, json_t *answer)
{
    const struct pfs_catalog *c = pfs_volume_catalog(node->volume);
    const struct pfs_branch_ref *ref;
    int err = pfs_catalog_get_branch(c, pfs_arg_text(request, "name"), &ref);

    if (!err && pfs_json_bool(request, "change"))
        err = pfs_scope_check_change(c, request, ref);
    if (!err)
        set_entry(answer, c, ref);
    pfs_volume_catalog_put(node->volume, c);
    return err;
}

/* --- create, reset ---------------------------------------------------------------------------- */

/* Add the branch's current state to the answer. */
static int describe(struct pfs_volume *vol, const char *name, json_t *answer)
{
    const struct pfs_catalog *c = pfs_volume_catalog(vol);
    const struct pfs_branch_ref *ref;
    int err = pfs_catalog_get_branch(c, name, &ref);

    if (!err) {
        pfs_json_set_text(answer, "name", name);
        pfs_json_set_uint(answer, "id", ref->id);
        pfs_json_set_branch(answer, "parent", c, ref->parent);
        pfs_json_set_lsn(answer, "fork", ref->fork);
        pfs_json_set_text(answer, "role", pfs_catalog_role_word(c, ref->id));
    }
    pfs_volume_catalog_put(vol, c);
    return err;
}

static int create(struct pfs_node *node, const json_t *request, json_t *answer)
{
    struct pfs_branch_options options = {.expires_ns = pfs_json_uint(request, "expires_ns"),
                                         .protect = pfs_json_bool(request, "protect"),
                                         .owner = pfs_arg_text(request, "owner")};
    const char *name = pfs_arg_text(request, "name");
    struct pfs_point from;
    int err;

    if ((err = pfs_arg_purpose(request, &options.purpose)) ||
        (err = pfs_arg_point(node->volume, request, "from", &from)) ||
        (err = pfs_branch_create(node->volume, name, &from, &options)))
        return err;
    pfs_json_set_rounded(answer, request, "from", &from);
    return describe(node->volume, name, answer);
}

/* NAME-20261123T100000, with a number appended if that name is taken. */
static void default_retired_name(struct pfs_volume *vol, const char *name,
                                 char out[PFS_REF_NAME_MAX + 1])
{
    const struct pfs_catalog *c = pfs_volume_catalog(vol);
    const struct pfs_text when = pfs_time_for_name(pfs_wall_ns());

    snprintf(out, PFS_REF_NAME_MAX + 1, "%.200s-%.15s", name, when.s);
    for (unsigned n = 2; pfs_catalog_find_branch(c, out) || pfs_catalog_find_snapshot(c, out); n++)
        snprintf(out, PFS_REF_NAME_MAX + 1, "%.200s-%.15s-%u", name, when.s, n);
    pfs_volume_catalog_put(vol, c);
}

/* Where a reset goes by default. A branch that wasn't made from another can only undo a restore. */
static int parents_head(struct pfs_volume *vol, const json_t *request, const char *name,
                        struct pfs_point *out)
{
    const struct pfs_catalog *c = pfs_volume_catalog(vol);
    const struct pfs_branch_ref *ref;
    int err = pfs_catalog_get_branch(c, name, &ref);

    if (!err && !ref->parent)
        err = pfs_fail(PFS_EINVAL, "branch '%s' has no parent: say which point to go to", name);
    if (!err) {
        const uint32_t upstream = pfs_catalog_upstream(c, ref);

        *out = (struct pfs_point){
            .branch = upstream ? upstream : ref->parent, .lsn = PFS_LSN_MAX, .exact = true};
        if (!pfs_scope_has_point(c, request, out))
            err = pfs_fail(PFS_EACCES,
                           "the parent of branch '%s' is outside the token's subtree: say which "
                           "point to go to",
                           name);
    }
    pfs_volume_catalog_put(vol, c);
    return err;
}

/* Was the branch once in this state? It may be the branch's own state, or belong to the
 * part of an ancestor that the branch inherits, or to a branch that it has replaced by a
 * fail-over. */
static bool is_own_past(const struct pfs_catalog *c, const struct pfs_branch_ref *ref,
                        const struct pfs_point *point)
{
    pfs_lsn seen = PFS_LSN_MAX;

    while (ref) {
        if (ref->id == point->branch)
            return point->lsn <= seen;
        seen = ref->replaced ? PFS_LSN_MAX : pfs_min64(seen, ref->fork);
        ref = pfs_catalog_branch(c, ref->replaced ? ref->replaced : ref->parent);
    }
    return false;
}

struct reset {
    const char *name, *retired_name, *user;
    char chosen[PFS_REF_NAME_MAX + 1];
    struct pfs_point point;
};

static int check_own_past(struct pfs_volume *vol, const struct reset *r, const char *to)
{
    const struct pfs_catalog *c = pfs_volume_catalog(vol);
    const struct pfs_branch_ref *ref;
    int err = pfs_catalog_get_branch(c, r->name, &ref);

    if (!err && !is_own_past(c, ref, &r->point))
        err = pfs_fail(PFS_EINVAL,
                       "'%s' is not in the past of branch '%s'; to replace the branch's content "
                       "with it: pagefs branch reset %s --to %s",
                       to, r->name, pfs_shell_word(r->name).s, pfs_shell_word(to).s);
    pfs_volume_catalog_put(vol, c);
    return err;
}

static int read_reset(struct pfs_volume *vol, const json_t *request, bool restores, struct reset *r)
{
    const char *to = pfs_arg_text(request, "to");
    const bool discard = pfs_json_bool(request, "discard");
    int err;

    *r = (struct reset){.name = pfs_arg_text(request, "name"),
                        .retired_name = pfs_arg_text(request, "keep_as"),
                        .user = pfs_arg_text(request, "user")};
    if (restores && !to)
        return pfs_fail(PFS_EINVAL, "the request has no 'to'");
    if (discard && r->retired_name)
        return pfs_fail(PFS_EINVAL, "'keep_as' and 'discard' contradict each other");
    if (!discard && !r->retired_name) {
        default_retired_name(vol, r->name, r->chosen);
        r->retired_name = r->chosen;
    }
    err = to ? pfs_arg_point(vol, request, "to", &r->point)
             : parents_head(vol, request, r->name, &r->point);
    return err || !restores ? err : check_own_past(vol, r, to);
}

static int replace(struct pfs_volume *vol, const json_t *request, bool restores, json_t *answer)
{
    struct reset r;
    int err = read_reset(vol, request, restores, &r);

    r.point.adopt = pfs_json_bool(request, "adopt");
    if (!err)
        err = pfs_branch_reset(
            vol, r.name, &r.point, r.retired_name,
            r.point.adopt ? 0 : pfs_rewind_effects(vol, r.name, &r.point, answer), r.user);
    if (err)
        return err;
    pfs_branches_open_rewound(vol, r.name);
    pfs_json_set_rounded(answer, request, "to", &r.point);
    pfs_json_set_text(answer, "kept_as", r.retired_name);
    return describe(vol, r.name, answer);
}

static int reset(struct pfs_node *node, const json_t *request, json_t *answer)
{
    return replace(node->volume, request, false, answer);
}

static int restore(struct pfs_node *node, const json_t *request, json_t *answer)
{
    return replace(node->volume, request, true, answer);
}

/* Fails as the reset or restore would, except that the branch may be in use. */
static int check_reset(struct pfs_node *node, const json_t *request, json_t *answer)
{
    struct pfs_volume *vol = node->volume;
    const struct pfs_catalog *c;
    struct reset r;
    int err;

    if ((err = read_reset(vol, request, pfs_json_bool(request, "restore"), &r)) ||
        (err = pfs_branch_check_reset(vol, r.name, &r.point, r.retired_name)))
        return err;
    c = pfs_volume_catalog(vol);
    pfs_json_set_branch(answer, "branch", c, r.point.branch);
    pfs_volume_catalog_put(vol, c);
    pfs_json_set_lsn(answer, "lsn", r.point.lsn);
    return 0;
}

static int try_promote(struct pfs_node *node, const json_t *request, json_t *answer)
{
    struct pfs_volume *vol = node->volume;
    char chosen[PFS_REF_NAME_MAX + 1], place[PFS_REF_NAME_MAX + 1] = "";
    const char *name = pfs_arg_text(request, "name");
    const char *retired_name = pfs_arg_text(request, "keep_as");
    const struct pfs_catalog *c;
    const struct pfs_branch_ref *ref, *parent;
    struct pfs_point head = {.lsn = PFS_LSN_MAX};
    uint32_t timeline;
    int err;

    c = pfs_volume_catalog(vol);
    ref = pfs_catalog_find_branch(c, name);
    parent = ref ? pfs_catalog_branch(c, ref->parent) : NULL;
    head.branch = ref ? ref->id : 0;
    if (parent)
        snprintf(place, sizeof(place), "%s", parent->name);
    pfs_volume_catalog_put(vol, c);
    if (!retired_name) {
        default_retired_name(vol, place, chosen);
        retired_name = chosen;
    }
    timeline = pfs_rewind_effects(vol, place, &head, answer);
    err = pfs_branch_promote(vol, name, retired_name,
                             &(struct pfs_promote_plan){head.branch, place, timeline});
    if (err)
        return err;
    pfs_branches_open_rewound(vol, place);
    pfs_json_set_text(answer, "kept_as", retired_name);
    return describe(vol, place, answer);
}

/* It may have to wait for a request that replaces the branch, or renames its parent. */
static int promote(struct pfs_node *node, const json_t *request, json_t *answer)
{
    int err = try_promote(node, request, answer);

    for (unsigned tries = 1; err == PFS_ECHANGED && tries < NAME_TRIES; tries++) {
        json_object_clear(answer);
        err = try_promote(node, request, answer);
    }
    return err;
}

/* Prepare a branch as a promotion does, but leave all names as they are. */
static int begin_timeline(struct pfs_node *node, const json_t *request, json_t *answer)
{
    struct pfs_volume *vol = node->volume;
    const char *name = pfs_arg_text(request, "name"), *after = pfs_arg_text(request, "after");
    struct pfs_point head;
    int err = pfs_arg_point(vol, request, "name", &head);

    if (!err)
        err = pfs_branch_rewind(vol, name, after,
                                pfs_rewind_effects(vol, after ? after : name, &head, answer));
    if (!err)
        pfs_branches_open_rewound(vol, name);
    return err;
}

/* Complete a fail-over. */
static int succeed(struct pfs_node *node, const json_t *request, json_t *answer)
{
    struct pfs_volume *vol = node->volume;
    char retired_name[PFS_REF_NAME_MAX + 1];
    const struct pfs_branch_ref *old;
    const struct pfs_catalog *c;
    const uint64_t id = pfs_json_uint(request, "id"), successor = pfs_json_uint(request, "heir");
    unsigned tries = 0;
    int err;

    if (id - 1 >= PFS_BRANCH_ID_MAX || successor - 1 >= PFS_BRANCH_ID_MAX)
        return pfs_fail(PFS_EINVAL, "'id' and 'heir' must be ids of branches");
    do { /* somebody else may take the name first */
        c = pfs_volume_catalog(vol);
        old = pfs_catalog_branch(c, (uint32_t)id);
        default_retired_name(vol, old ? old->name : "", retired_name);
        pfs_volume_catalog_put(vol, c);
        err = pfs_branch_succeed(vol, (uint32_t)id, (uint32_t)successor, retired_name);
    } while (err == PFS_EEXIST && ++tries < NAME_TRIES);
    pfs_json_set_bool(answer, "heir_gone", err > 0);
    return err > 0 ? 0 : err;
}

/* --- rename, delete and the rest -------------------------------------------------------------- */

static int rename_branch(struct pfs_node *node, const json_t *request, json_t *answer)
{
    const char *to = pfs_arg_text(request, "to");
    const int err = pfs_branch_rename(node->volume, pfs_arg_text(request, "name"), to);

    return err ? err : describe(node->volume, to, answer);
}

static int delete_branch(struct pfs_node *node, const json_t *request, json_t *answer)
{
    const char *name = pfs_arg_text(request, "name");

    (void)answer;
    return pfs_json_bool(request, "if_empty") ? pfs_branch_delete_empty(node->volume, name)
                                              : pfs_branch_delete(node->volume, name);
}

static int archive(struct pfs_node *node, const json_t *request, json_t *answer)
{
    (void)answer;
    return pfs_branch_archive(node->volume, pfs_arg_text(request, "name"));
}

static int unarchive(struct pfs_node *node, const json_t *request, json_t *answer)
{
    (void)answer;
    return pfs_branch_unarchive(node->volume, pfs_arg_text(request, "name"));
}

static int set(struct pfs_node *node, const json_t *request, json_t *answer)
{
    const int err = pfs_op_branch_set(node->volume, request);

    return err ? err : describe(node->volume, pfs_arg_text(request, "name"), answer);
}

/* clang-format off */
#define NAME {"name", PFS_FIELD_TEXT, "the branch's name", .required = true}

const struct pfs_operation pfs_branch_operations[] = {
    {"branch.list", list, .reads = true, .fields = {{"confirmed", PFS_FIELD_BOOL}},
     .role = PFS_ANY_ROLE, .grant = {PFS_GRANT_LIST}, .token = {PFS_TOKEN_LIST, "list branches"}},
    {"branch.names", list_names, .reads = true, .role = PFS_ANY_ROLE, .grant = {PFS_GRANT_LIST},
     .token = {PFS_TOKEN_LIST, "list the names and ids of branches, which is faster"}},
    {"branch.check", check_branch, .reads = true,
     .fields = {NAME, {"change", PFS_FIELD_BOOL, "fail unless the token may change it"}},
     .role = PFS_ANY_ROLE, .grant = {PFS_GRANT_LIST, "name change"},
     .token = {PFS_TOKEN_LIST, "look up one branch", .branch = "name"}},
    {"branch.lineage", pfs_op_lineage, .reads = true,
     .fields = {{"name"}, {"id", PFS_FIELD_COUNT}, {"head", PFS_FIELD_BOOL}}, .role = PFS_MAY_READ},
    {"branch.warm", pfs_op_branch_warm, .reads = true, .place = PFS_AT_DAEMON, .fields = {NAME},
     .role = PFS_MAY_READ, .grant = {PFS_GRANT_LIST, "name"}},
    {"branch.create", create,
     .fields = {NAME, {"from", PFS_FIELD_POINT}, {"expires_ns", PFS_FIELD_EXPIRY},
                {"protect", PFS_FIELD_BOOL}, {"owner"}, {"purpose"}},
     .role = PFS_MAY_MANAGE,
     .compute = {{"name from expires_ns owner purpose", PFS_ADDS, "name"}},
     .grant = {PFS_GRANT_CREATE, "name from expires_ns", "owner"},
     .token = {PFS_TOKEN_CREATE, "create a branch", "name from expires_ns", .new_name = "name"}},
    {"branch.rename", rename_branch,
     .fields = {NAME, {"to", PFS_FIELD_TEXT, "its new name", .required = true}},
     .role = PFS_MAY_MANAGE, .compute = {{"name to", PFS_ALTERS, "to"}}},
    {"branch.delete", delete_branch, .takes = PFS_TAKES_AND_DELETES,
     .fields = {NAME, {"if_empty", PFS_FIELD_BOOL}},
     .role = PFS_MAY_MANAGE, .compute = {{"name if_empty", PFS_ALTERS}},
     .grant = {PFS_GRANT_DELETE, "name"},
     .token = {PFS_TOKEN_DELETE, "delete a branch", "name", .branch = "name"}},
    {"branch.reset", reset, .takes = PFS_TAKES_BRANCH,
     .fields = {NAME, {"to", PFS_FIELD_POINT}, {"keep_as"}, {"discard", PFS_FIELD_BOOL}, {"user"},
                {"adopt", PFS_FIELD_BOOL}},
     .role = PFS_MAY_MANAGE,
     .compute = {{"name to keep_as discard user adopt", PFS_ADDS | PFS_ALTERS, "keep_as"}},
     .grant = {PFS_GRANT_RESET, "name to keep_as discard", "user"},
     .token = {PFS_TOKEN_RESET, "give a branch another state, by default its parent's",
               "name to keep_as discard", .branch = "name", .new_name = "keep_as"}},
    {"branch.restore", restore, .takes = PFS_TAKES_BRANCH,
     .fields = {NAME, {"to", PFS_FIELD_POINT}, {"keep_as"}, {"discard", PFS_FIELD_BOOL}, {"user"}},
     .role = PFS_MAY_MANAGE,
     .compute = {{"name to keep_as discard user", PFS_ADDS | PFS_ALTERS, "keep_as"}},
     .grant = {PFS_GRANT_RESET, "name to keep_as discard", "user"},
     .token = {PFS_TOKEN_RESET, "take a branch back to a point in its past",
               "name to keep_as discard", .branch = "name", .new_name = "keep_as"}},
    {"branch.check_reset", check_reset, .reads = true,
     .fields = {NAME, {"to", PFS_FIELD_POINT}, {"keep_as"}, {"discard", PFS_FIELD_BOOL},
                {"restore", PFS_FIELD_BOOL}},
     .role = PFS_MAY_READ},
    {"branch.promote", promote, .takes = PFS_TAKES_AND_PARENT, .fields = {NAME, {"keep_as"}},
     .role = PFS_MAY_MANAGE, .compute = {{"name keep_as", PFS_ALTERS | PFS_REPLACES, "keep_as"}}},
    {"branch.begin_timeline", begin_timeline, .takes = PFS_TAKES_BRANCH,
     .fields = {NAME, {"after"}}, .role = PFS_MAY_MANAGE,
     .compute = {{"name after", PFS_ALTERS}}},
    {"branch.succeed", succeed, .fields = {{"id", PFS_FIELD_COUNT}, {"heir", PFS_FIELD_COUNT}},
     .role = PFS_MAY_MANAGE, .compute = {{"id heir", PFS_SUCCEEDS}}},
    {"branch.archive", archive, .takes = PFS_TAKES_BRANCH, .fields = {NAME},
     .role = PFS_MAY_MANAGE},
    {"branch.unarchive", unarchive, .fields = {NAME}, .role = PFS_MAY_MANAGE},
    {"branch.set", set,
     .fields = {NAME, {"protect", PFS_FIELD_BOOL},
                {"expires_ns", PFS_FIELD_EXPIRY, "when it expires (2h, 3d, never)"},
                {"keep_ns", PFS_FIELD_SPAN}, {"keep_bytes", PFS_FIELD_BYTES},
                {"quota_bytes", PFS_FIELD_BYTES}, {"quota_trims", PFS_FIELD_BOOL},
                {"capacity_bytes", PFS_FIELD_BYTES}, {"rewound", PFS_FIELD_BOOL},
                {"standby", PFS_FIELD_BOOL}, {"purpose"}, {"warm_pgdata"},
                {"warm_bytes", PFS_FIELD_BYTES}, {"port", PFS_FIELD_COUNT},
                {"force", PFS_FIELD_BOOL}, {"original", PFS_FIELD_BOOL}},
     .role = PFS_MAY_MANAGE,
     .compute = {{"name rewound warm_pgdata warm_bytes port"},
                 {"name expires_ns standby purpose original", PFS_ALTERS}},
     .grant = {PFS_GRANT_DELETE, "name expires_ns"},
     .token = {PFS_TOKEN_DELETE, "set when a branch expires", "name expires_ns", .branch = "name",
               .repeats = true}},
    {0},
};
