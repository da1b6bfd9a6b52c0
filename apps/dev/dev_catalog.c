#include "apps/dev/dev_catalog.h"

#include <stdlib.h>
#include <string.h>

#include "apps/dev/dev_json.h"
#include "apps/dev/dev_names.h"
#include "base/array.h"

/* --- decoding --------------------------------------------------------------------------------- */

static const struct pfs_json_field branch_fields[] = {
    PFS_JSON_FIELD(struct pfs_dev_branch, name),
    PFS_JSON_FIELD(struct pfs_dev_branch, id),
    PFS_JSON_FIELD(struct pfs_dev_branch, line_id),
    PFS_JSON_FIELD(struct pfs_dev_branch, parent),
    PFS_JSON_FIELD(struct pfs_dev_branch, parent_id),
    PFS_JSON_FIELD(struct pfs_dev_branch, fork),
    PFS_JSON_FIELD(struct pfs_dev_branch, created_ns),
    PFS_JSON_FIELD(struct pfs_dev_branch, expires_ns),
    PFS_JSON_FIELD(struct pfs_dev_branch, port),
    {"default", PFS_JSON_BOOL, offsetof(struct pfs_dev_branch, is_default), sizeof(bool)},
    {0},
};

static int add_branch(struct pfs_dev_catalog *c, const struct pfs_dev_branch *branch)
{
    const int err = pfs_array_grow(&c->branches, c->n_branches, 1, sizeof(*branch));

    if (!err)
        c->branches[c->n_branches++] = *branch;
    return err;
}

static int add_snapshot(struct pfs_dev_catalog *c, const char *name, uint64_t branch_id)
{
    const int err = pfs_array_grow(&c->snapshots, c->n_snapshots, 1, sizeof(*c->snapshots));

    if (err)
        return err;
    PFS_SET_TEXT(c->snapshots[c->n_snapshots].name, name);
    c->snapshots[c->n_snapshots++].branch_id = branch_id;
    return 0;
}

/* A branch of an unknown purpose must not pass for a user's, which is a database. */
static enum pfs_purpose decode_purpose(const char *name)
{
    const enum pfs_purpose purpose = pfs_purpose_named(name);

    return strcmp(pfs_purpose_rules(purpose)->name, name) == 0 ? purpose : PFS_PURPOSES;
}

static int decode_branch(json_t *json, struct pfs_dev_catalog *c)
{
    struct pfs_dev_branch branch;
    const char *purpose;
    json_t *snapshots;
    json_error_t why;
    int err;

    if (json_unpack_ex(json, &why, 0, "{s:s, s:o}", "purpose", &purpose, "snapshots", &snapshots))
        return pfs_fail(PFS_EINVAL, "the mount's list of branches: %s", why.text);
    branch.purpose = decode_purpose(purpose);
    branch.is_protected = json_is_true(json_object_get(json, "protect"));
    err = pfs_dev_json_read_reply(branch_fields, json, &branch);
    for (size_t i = 0; !err && i < json_array_size(snapshots); i++) {
        const char *name = json_string_value(json_array_get(snapshots, i));

        if (!name)
            return pfs_fail(PFS_EINVAL, "the mount lists a snapshot without a name");
        err = add_snapshot(c, name, branch.id);
    }
    return err ? err : add_branch(c, &branch);
}

int pfs_dev_catalog_decode(const json_t *reply, struct pfs_dev_catalog *out)
{
    const json_t *branches = json_object_get(reply, "branches");
    int err = 0;

    *out = (struct pfs_dev_catalog){0};
    if (json_array_size(branches) == 0) /* every volume has its default branch */
        return pfs_fail(PFS_EINVAL, "the mount lists no branches");
    for (size_t i = 0; !err && i < json_array_size(branches); i++)
        err = decode_branch(json_array_get(branches, i), out);
    if (err)
        pfs_dev_catalog_release(out);
    return err;
}

int pfs_dev_catalog_copy(const struct pfs_dev_catalog *c, struct pfs_dev_catalog *out)
{
    int err = 0;

    *out = (struct pfs_dev_catalog){0};
    for (size_t i = 0; !err && i < c->n_branches; i++)
        err = add_branch(out, &c->branches[i]);
    for (size_t i = 0; !err && i < c->n_snapshots; i++)
        err = add_snapshot(out, c->snapshots[i].name, c->snapshots[i].branch_id);
    if (err)
        pfs_dev_catalog_release(out);
    return err;
}

void pfs_dev_catalog_release(struct pfs_dev_catalog *c)
{
    free(c->branches);
    free(c->snapshots);
    *c = (struct pfs_dev_catalog){0};
}

/* --- the present ------------------------------------------------------------------------------ */

const struct pfs_dev_branch *pfs_dev_branch_named(const struct pfs_dev_catalog *c, const char *name)
{
    for (size_t i = 0; i < c->n_branches; i++)
        if (strcmp(c->branches[i].name, name) == 0)
            return &c->branches[i];
    return NULL;
}

const struct pfs_dev_branch *pfs_dev_branch_by_id(const struct pfs_dev_catalog *c, uint64_t id)
{
    for (size_t i = 0; i < c->n_branches; i++)
        if (c->branches[i].id == id)
            return &c->branches[i];
    return NULL;
}

bool pfs_dev_is_database(const struct pfs_dev_branch *b)
{
    return b && b->purpose == PFS_FOR_USER && !b->is_default && b->expires_ns == 0;
}

/* A branch is retired by a name such as "~17". One that has expired would be gone, too, if nothing
 * depended on it. */
bool pfs_dev_is_retired(const struct pfs_dev_branch *b, uint64_t now_ns)
{
    return b->expires_ns != 0 && (b->name[0] == '~' || b->expires_ns <= now_ns);
}

const char *pfs_dev_import_point(const struct pfs_dev_catalog *c)
{
    const struct pfs_dev_branch *import = pfs_dev_branch_named(c, PFS_DEV_IMPORTED);

    for (size_t i = 0; import && i < c->n_snapshots; i++) {
        const struct pfs_dev_snapshot *s = &c->snapshots[i];

        if (s->branch_id == import->id && strcmp(s->name, PFS_DEV_LAST_IMPORT) == 0)
            return PFS_DEV_LAST_IMPORT;
    }
    return PFS_DEV_IMPORTED;
}

/* --- the past --------------------------------------------------------------------------------- */

/* The newest of a database's remaining branches that existed at that time; or NULL. */
static const struct pfs_dev_branch *newest_at(const struct pfs_dev_catalog *c, uint64_t line_id,
                                              uint64_t time_ns)
{
    const struct pfs_dev_branch *newest = NULL;

    for (size_t i = 0; i < c->n_branches; i++) {
        const struct pfs_dev_branch *b = &c->branches[i];

        if (b->line_id != line_id || !*b->name || b->created_ns > time_ns)
            continue;
        if (!newest || b->created_ns > newest->created_ns)
            newest = b;
    }
    return newest;
}

static bool was_replaced_by(const struct pfs_dev_state *state, const struct pfs_dev_branch *b,
                            uint64_t time_ns)
{
    const struct pfs_dev_record *record = pfs_dev_record_find(state, b->line_id);
    const uint64_t reset_ns = record ? pfs_dev_record_reset_ns(record, b->id) : 0;

    return reset_ns != 0 && reset_ns <= time_ns;
}

const struct pfs_dev_branch *pfs_dev_branch_at(const struct pfs_dev_catalog *c,
                                               const struct pfs_dev_state *state, uint64_t line_id,
                                               uint64_t time_ns)
{
    for (;;) {
        const struct pfs_dev_branch *newest = newest_at(c, line_id, time_ns);
        const struct pfs_dev_branch *first = pfs_dev_branch_by_id(c, line_id), *parent;

        /* If it had been replaced by then, its successor had the data, and was deleted since. */
        if (newest)
            return was_replaced_by(state, newest, time_ns) ? NULL : newest;
        /* All remaining branches are newer. If the first one is gone, it may have had the data. */
        if (!first || !*first->name || first->line_id != line_id)
            return NULL;
        /* The database didn't exist yet, so its past is that of its parent's database. */
        parent = pfs_dev_branch_by_id(c, first->parent_id);
        if (!parent || parent->created_ns <= time_ns)
            return first;
        line_id = parent->line_id;
    }
}
