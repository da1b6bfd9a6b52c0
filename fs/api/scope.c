#include "fs/api/scope.h"

#include <string.h>

#include "base/bytes.h"
#include "base/path.h"
#include "fs/volume/owner_only.h"

/* --- what is in reach ------------------------------------------------------------------------- */

static const json_t *scope_of(const json_t *request)
{
    return json_object_get(request, PFS_SCOPE_FIELD);
}

/* NULL: the whole volume. Anything but a list of roots leaves nothing in reach. */
static const json_t *roots_of(const json_t *request)
{
    return json_object_get(scope_of(request), "roots");
}

static const json_t *find_root(const json_t *roots, uint32_t id)
{
    for (size_t i = 0; i < json_array_size(roots); i++)
        if (pfs_json_uint(json_array_get(roots, i), "id") == id)
            return json_array_get(roots, i);
    return NULL;
}

static bool has_state(const struct pfs_catalog *c, const json_t *roots, uint32_t id, pfs_lsn lsn)
{
    for (const struct pfs_branch_ref *ref; (ref = pfs_catalog_branch(c, id)); id = ref->parent) {
        const json_t *root = find_root(roots, id);
        const uint64_t floor = pfs_json_uint(root, "floor");

        if (root && floor == PFS_SCOPE_CLOSED)
            return false;
        if (root && lsn >= ref->fork)
            return lsn >= floor;
        lsn = pfs_min64(lsn, ref->fork);
    }
    return false;
}

static bool has_branch(const struct pfs_catalog *c, const json_t *roots, uint32_t id)
{
    return find_root(roots, id) || has_state(c, roots, id, PFS_LSN_MAX);
}

/* The name is that of a branch or of a snapshot. */
static bool has_name(const struct pfs_catalog *c, const json_t *roots, const char *name)
{
    const struct pfs_branch_ref *branch = pfs_catalog_find_branch(c, name);
    const struct pfs_snapshot_ref *snapshot = pfs_catalog_find_snapshot(c, name);

    return branch ? has_branch(c, roots, branch->id)
                  : snapshot && has_state(c, roots, snapshot->branch, snapshot->lsn);
}

bool pfs_scope_has_point(const struct pfs_catalog *c, const json_t *request,
                         const struct pfs_point *point)
{
    return !roots_of(request) || has_state(c, roots_of(request), point->branch, point->lsn);
}

/* --- requests --------------------------------------------------------------------------------- */

/* A root, or a branch that has taken a root's place by a restore, a promotion or a fail-over. */
static bool stands_for_root(const struct pfs_catalog *c, const json_t *roots,
                            const struct pfs_branch_ref *ref)
{
    for (unsigned steps = 0; ref && !find_root(roots, ref->id) && steps < c->n_branches; steps++)
        ref = pfs_catalog_branch(c, ref->replaced   ? ref->replaced
                                    : ref->succeeds ? ref->parent
                                                    : 0);
    return ref != NULL;
}

int pfs_scope_check_change(const struct pfs_catalog *c, const json_t *request,
                           const struct pfs_branch_ref *ref)
{
    const json_t *roots = roots_of(request);

    if (!scope_of(request) || pfs_json_bool(scope_of(request), "protected"))
        return 0;
    if (roots && stands_for_root(c, roots, ref))
        pfs_fail(PFS_EACCES, "branch '%s' is the root of the token's subtree", ref->name);
    else if (pfs_owner_only_check_branch(c, ref) == 0)
        return 0;
    return pfs_context(PFS_EACCES, "this needs a token with the right 'protected'");
}

static int check_branch(const struct pfs_catalog *c, const json_t *request, const char *name)
{
    const json_t *roots = roots_of(request);
    const struct pfs_branch_ref *ref = pfs_catalog_find_branch(c, name);

    if (roots && (!ref || !has_branch(c, roots, ref->id)))
        return pfs_fail(PFS_ENOENT, "there is no branch '%s' in the token's subtree", name);
    if (!ref) /* now: it might exist by the time at which the operation looks */
        return pfs_catalog_no_name(c, PFS_REF_BRANCH, name);
    return pfs_request_changes(request) ? pfs_scope_check_change(c, request, ref) : 0;
}

/* Check the name with which a point begins, before anything is looked up in its history. */
static int check_point_name(const struct pfs_catalog *c, const json_t *roots, const char *text)
{
    const struct pfs_path name = pfs_path("%.*s", (int)strcspn(text, "@"), text);

    if (*text == '@' ? has_branch(c, roots, c->default_branch) : has_name(c, roots, name.s))
        return 0;
    if (*text == '@')
        return pfs_fail(PFS_ENOENT, "the default branch is not in the token's subtree: name a "
                                    "branch before the '@'");
    return pfs_fail(PFS_ENOENT, "there is no branch or snapshot '%s' in the token's subtree",
                    name.s);
}

static int check_names(const struct pfs_catalog *c, const struct pfs_operation *op,
                       const json_t *request)
{
    const char *branch = op->token.branch ? pfs_arg_text(request, op->token.branch) : NULL;
    const char *new_name = op->token.new_name ? pfs_arg_text(request, op->token.new_name) : NULL;
    int err = branch ? check_branch(c, request, branch) : 0;

    for (const struct pfs_field *f = op->fields; f->name && roots_of(request) && !err; f++)
        if (f->type == PFS_FIELD_POINT && pfs_arg_given(request, f->name))
            err = check_point_name(c, roots_of(request), pfs_arg_text(request, f->name));
    if (!err && op->token.new_name)
        err = pfs_owner_only_check_capacity(c);
    if (!err && new_name && pfs_owner_only_check_name(c, new_name))
        err = pfs_fail(PFS_EACCES,
                       "names like '%s' are for standbys or scheduled snapshots: "
                       "choose another",
                       new_name);
    return err;
}

int pfs_scope_admit(struct pfs_node *node, const struct pfs_operation *op, const json_t *request,
                    struct pfs_name_lock *lock)
{
    const struct pfs_catalog *c;
    int err;

    if (!scope_of(request))
        return 0;
    if (!op->token.right || (op->token.whole && roots_of(request)))
        return pfs_fail(PFS_EACCES, "%s can't be confined to a subtree", op->name);
    if (lock && pfs_request_changes(request)) { /* the name might pass to another subtree */
        *lock =
            (struct pfs_name_lock){.kind = PFS_LOCK_NAME, .name = pfs_json_string(request, "name")};
        if ((err = pfs_name_lock_acquire(node, lock)))
            return err;
    }
    c = pfs_volume_catalog(node->volume);
    err = check_names(c, op, request);
    pfs_volume_catalog_put(node->volume, c);
    return err;
}

int pfs_scope_resolve(struct pfs_volume *vol, const json_t *request, const char *text,
                      struct pfs_point *out)
{
    const struct pfs_catalog *c;
    int err = 0;

    if (!text && roots_of(request))
        text = pfs_json_string(scope_of(request), "name");
    if (text)
        err = pfs_point_resolve(vol, text, out);
    c = pfs_volume_catalog(vol);
    if (!text)
        *out = (struct pfs_point){.branch = c->default_branch, .lsn = PFS_LSN_MAX, .exact = true};
    /* One message for both: whether a transaction or a restore point exists is hidden, too. */
    else if (roots_of(request) && (err == PFS_ERANGE || err == PFS_ENOENT ||
                                   (!err && !pfs_scope_has_point(c, request, out))))
        err = pfs_fail(PFS_ERANGE,
                       "the token's subtree has no state '%s': it predates the subtree or its "
                       "mask, or isn't kept, or the mask isn't complete",
                       text);
    pfs_volume_catalog_put(vol, c);
    return err;
}

/* --- answers ---------------------------------------------------------------------------------- */

static bool has_element(const struct pfs_catalog *c, const json_t *roots, const json_t *element)
{
    if (json_is_string(element))
        return has_name(c, roots, json_string_value(element));
    if (json_object_get(element, "id"))
        return has_branch(c, roots, (uint32_t)pfs_json_uint(element, "id"));
    return has_name(c, roots, pfs_json_string(element, "name"));
}

/* Answers name branches and snapshots only in these fields, and so do their lists' elements. */
static void hide_in(const struct pfs_catalog *c, const json_t *roots, json_t *object)
{
    static const char *const names[] = {"parent", "upstream", NULL};
    static const char *const lists[] = {"branches", "sizes", "snapshots", "children", NULL};
    const uint32_t parent = (uint32_t)pfs_json_uint(object, "parent_id");

    if (parent && !has_branch(c, roots, parent))
        pfs_json_set_uint(object, "parent_id", 0);
    for (const char *const *key = names; *key; key++)
        if (pfs_arg_text(object, *key) && !has_name(c, roots, pfs_arg_text(object, *key)))
            pfs_json_set_text(object, *key, NULL);
    for (const char *const *key = lists; *key; key++) {
        json_t *list = json_object_get(object, *key);

        for (size_t i = json_array_size(list); i-- > 0;)
            if (has_element(c, roots, json_array_get(list, i)))
                hide_in(c, roots, json_array_get(list, i));
            else
                json_array_remove(list, i);
    }
}

/* Whether this thread's error names something out of reach. A name that was cut off is, too. */
static bool gives_away(const struct pfs_catalog *c, const json_t *roots, int err)
{
    struct pfs_error error = pfs_err_save();
    char *rest = error.reason == PFS_REASON_OTHER_NAMES ? error.subject : NULL;

    while (rest)
        if (!has_name(c, roots, strsep(&rest, "/")))
            return true;
    return err == PFS_ENOENT; /* such messages suggest names */
}

int pfs_scope_hide(const struct pfs_catalog *c, const json_t *request, int err, json_t *answer)
{
    const json_t *roots = roots_of(request);

    if (roots && !err)
        hide_in(c, roots, answer);
    if (roots && err && gives_away(c, roots, err))
        return pfs_fail(err, "%s: %s", pfs_json_string(request, "op"), pfs_err_text(err));
    return err;
}
