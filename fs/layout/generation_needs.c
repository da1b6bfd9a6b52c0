/* Finds the layers and pieces of journal that the states of a volume's backup need. */
#include <stdlib.h>

#include "base/cancel.h"
#include "base/json.h"
#include "base/log.h"
#include "fs/layout/fetch.h"
#include "fs/layout/generations.h"

/* Where a state's manifests are. */
struct state_parts {
    const struct pfs_bundle *bundle; /* NULL: in the store */
    struct pfs_objstore *store;
};

static int visit(struct pfs_needs_walk *walk, const struct pfs_needed_object *object)
{
    if (walk->names && json_object_set_new(walk->names, object->name, json_true()))
        return pfs_fail(PFS_ENOMEM, "out of memory");
    return walk->use ? walk->use(walk->ctx, object) : 0;
}

static int visit_layers(struct pfs_needs_walk *walk, const struct pfs_manifest *m)
{
    struct pfs_needed_object one = {.branch = m->branch_id};
    int err = 0;

    for (unsigned r = 0; r < m->n_runs; r++)
        for (unsigned i = 0; i < m->runs[r].n_layers && !err; i++) {
            one.layer = &m->runs[r].layers[i];
            pfs_manifest_object_name(one.name, m->branch_id, one.layer);
            err = visit(walk, &one);
        }
    return err;
}

static int read_manifest(struct pfs_needs_walk *walk, const struct state_parts *parts,
                         const struct pfs_root_branch *b, struct pfs_manifest *out)
{
    const struct pfs_obj_call call = {.cancel = pfs_cancel_flag()};
    struct pfs_needed_object one = {.branch = b->id};
    const struct pfs_bundle_member *text;
    int err;

    pfs_object_manifest(one.name, b->id, b->manifest);
    if (!parts->bundle) {
        err = visit(walk, &one);
        return err ? err : pfs_fetch_manifest(parts->store, &call, b, out);
    }
    text = pfs_bundle_find(parts->bundle, one.name);
    return text ? pfs_manifest_parse(text->name, text->data, text->len, out) : PFS_ENOENT;
}

/* A manifest may have been lost before the generation was stored. */
static int visit_branch(struct pfs_needs_walk *walk, const struct state_parts *parts,
                        const struct pfs_root_branch *b)
{
    struct pfs_needed_object one = {.branch = b->id};
    struct pfs_manifest m;
    int err = 0;

    for (unsigned i = 0; i < b->n_pieces && !err; i++) {
        one.piece = &b->pieces[i];
        pfs_object_piece(one.name, b->id, one.piece);
        err = visit(walk, &one);
    }
    if (!err)
        err = read_manifest(walk, parts, b, &m);
    if (err == PFS_ENOENT || err == PFS_ECORRUPT) {
        walk->is_partial = true;
        return 0;
    }
    if (err)
        return err;
    err = visit_layers(walk, &m);
    pfs_manifest_release(&m);
    return err;
}

static int visit_root(struct pfs_needs_walk *walk, const struct state_parts *parts,
                      const struct pfs_root *root)
{
    const char *const tags[] = {root->refs, root->base};
    struct pfs_needed_object one = {0};
    int err = 0;

    walk->sequence = root->sequence;
    for (unsigned i = 0; i < 2 && *tags[i] && !err; i++) {
        pfs_object_refs(one.name, tags[i]);
        if (parts->bundle)
            walk->is_partial |= !pfs_bundle_find(parts->bundle, one.name);
        else
            err = visit(walk, &one);
    }
    for (unsigned i = 0; i < root->n_branches && !err; i++)
        err = visit_branch(walk, parts, &root->branches[i]);
    return err;
}

int pfs_root_walk(struct pfs_objstore *store, const struct pfs_root *root,
                  struct pfs_needs_walk *walk)
{
    return visit_root(walk, &(struct state_parts){.store = store}, root);
}

/* That of a prefix has no root. */
int pfs_generation_walk(struct pfs_objstore *store, const struct pfs_generation *g,
                        struct pfs_needs_walk *walk)
{
    struct pfs_root root = {0};
    struct pfs_bundle bundle;
    int err = pfs_generation_get(store, g, &bundle);
    const struct pfs_bundle_member *text = pfs_bundle_find(&bundle, PFS_OBJECT_ROOT);

    if (text)
        err = pfs_root_parse(text->name, text->data, text->len, &root);
    if (text && !err)
        err = visit_root(walk, &(struct state_parts){.bundle = &bundle}, &root);
    pfs_root_release(&root);
    pfs_bundle_release(&bundle);
    return err;
}

/* --- all generations -------------------------------------------------------------------------- */

static int add_generation(json_t *names, struct pfs_objstore *store, const struct pfs_generation *g)
{
    const int err = pfs_generation_walk(store, g, &(struct pfs_needs_walk){.names = names});

    return err == PFS_ENOENT ? 0 : err; /* it has just been removed */
}

int pfs_generation_needs_load(struct pfs_objstore *store, struct pfs_generation_needs *needs)
{
    struct pfs_generations all;
    int err;

    if (needs->names)
        return 0;
    needs->names = json_object();
    err = pfs_generations_list(store, &all);
    for (size_t i = 0; i < all.n && !err; i++)
        err = add_generation(needs->names, store, &all.at[i]);
    free(all.at);
    needs->unknown = err != 0;
    if (err != PFS_ECORRUPT && err != PFS_EVERSION)
        return err;
    pfs_log_warn("remote", "%s; no space is freed until that generation expires or is removed",
                 pfs_err_message());
    return 0;
}

void pfs_generation_needs_release(struct pfs_generation_needs *needs)
{
    json_decref(needs->names);
    *needs = (struct pfs_generation_needs){0};
}

bool pfs_generation_needs_has(const struct pfs_generation_needs *needs, const char *name)
{
    return needs->unknown || json_object_get(needs->names, name);
}

/* --- for listings ----------------------------------------------------------------------------- */

struct assessment {
    const struct pfs_object_list *objects;
    bool is_cold, is_incomplete;
};

static int assess_object(void *ctx, const struct pfs_needed_object *object)
{
    struct assessment *a = ctx;
    const struct pfs_obj_info *info = pfs_object_list_find(a->objects, object->name);

    a->is_cold |= info && info->is_cold;
    a->is_incomplete |= !info || pfs_generations_is_marked(a->objects, object->name);
    return 0;
}

/* root: NULL, or that of the current state, if this is the one. */
static int assess(struct pfs_objstore *store, const struct pfs_object_list *objects,
                  const struct pfs_root *root, json_t *about)
{
    const struct pfs_generation g = {.number = pfs_json_uint(about, "number"),
                                     .is_cold = pfs_json_bool(about, "cold")};
    struct assessment a = {objects, g.is_cold, pfs_json_bool(about, "incomplete")};
    struct pfs_needs_walk walk = {.use = assess_object, .ctx = &a};
    const int err =
        root ? pfs_root_walk(store, root, &walk) : pfs_generation_walk(store, &g, &walk);

    pfs_json_set_bool(about, "cold", a.is_cold);
    pfs_json_set_bool(about, "incomplete", a.is_incomplete || walk.is_partial);
    return err == PFS_ENOENT || err == PFS_ECORRUPT || (err == PFS_EACCES && a.is_cold) ? 0 : err;
}

int pfs_generations_assess(struct pfs_objstore *store, json_t *list)
{
    struct pfs_object_list objects = {0};
    char etag[PFS_OBJ_ETAG_MAX];
    struct pfs_root root = {0};
    json_t *about;
    int err = pfs_root_get(store, NULL, &root, etag);

    if (!err || err == PFS_ENOENT || err == PFS_ECORRUPT)
        err = pfs_object_list_load(store, &objects);
    for (size_t i = 0; !err && (about = json_array_get(list, i)) != NULL; i++)
        err = assess(store, &objects, pfs_json_bool(about, "current") ? &root : NULL, about);
    pfs_object_list_release(&objects);
    pfs_root_release(&root);
    return err;
}
