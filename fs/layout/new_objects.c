#include "fs/layout/new_objects.h"

#include <stdlib.h>
#include <string.h>

#include "fs/layout/fetch.h"

struct check {
    struct pfs_objstore *store;
    const struct pfs_obj_call *call;
};

static int check_object(const struct check *c, const char *name)
{
    struct pfs_obj_info info;

    return pfs_obj_head(c->store, c->call, name, &info);
}

/* Both lists of pieces ascend. */
static int check_pieces(const struct check *c, const struct pfs_root_branch *branch,
                        const struct pfs_root_branch *old, unsigned *n_found)
{
    const unsigned n_old = old ? old->n_pieces : 0;
    char name[PFS_OBJ_NAME_SIZE];
    unsigned at = 0;

    for (*n_found = 0; *n_found < branch->n_pieces; ++*n_found) {
        const struct pfs_piece_ref *piece = &branch->pieces[*n_found];
        int err;

        while (at < n_old && old->pieces[at].from < piece->from)
            at++;
        if (at < n_old && memcmp(&old->pieces[at], piece, sizeof(*piece)) == 0)
            continue;
        pfs_object_piece(name, branch->id, piece);
        err = check_object(c, name);
        if (err)
            return err;
    }
    return 0;
}

/* If the old manifest can't be used any more, the list stays empty, so all layers are checked. */
static int list_old_layers(const struct check *c, const struct pfs_root_branch *old,
                           struct pfs_layer_numbers *out)
{
    struct pfs_manifest manifest;
    int err = pfs_fetch_manifest(c->store, c->call, old, &manifest);

    if (err)
        return err == PFS_ENOENT || err == PFS_ECORRUPT ? 0 : err;
    err = pfs_layer_numbers_of(&manifest, out);
    pfs_manifest_release(&manifest);
    return err;
}

static int check_layers(const struct check *c, const struct pfs_root_branch *branch,
                        const struct pfs_root_branch *old)
{
    struct pfs_layer_numbers known = {0};
    char name[PFS_OBJ_NAME_SIZE];
    struct pfs_manifest manifest;
    int err = pfs_fetch_manifest(c->store, c->call, branch, &manifest);

    if (err) /* a damaged manifest is as good as none */
        return err == PFS_ECORRUPT ? PFS_ENOENT : err;
    if (old && manifest.n_runs > 0)
        err = list_old_layers(c, old, &known);
    for (unsigned r = 0; r < manifest.n_runs; r++)
        for (unsigned i = 0; i < manifest.runs[r].n_layers && !err; i++) {
            const struct pfs_manifest_layer *layer = &manifest.runs[r].layers[i];

            if (pfs_layer_numbers_have(&known, layer->number))
                continue;
            pfs_manifest_object_name(name, branch->id, layer);
            err = check_object(c, name);
        }
    free(known.at);
    pfs_manifest_release(&manifest);
    return err;
}

int pfs_new_objects_check_branch(struct pfs_objstore *store, const struct pfs_obj_call *call,
                                 const struct pfs_root_branch *branch,
                                 const struct pfs_root *intact, unsigned *n_pieces)
{
    const struct check c = {store, call};
    const struct pfs_root_branch *old = pfs_root_find(intact, branch->id);
    const int err = check_pieces(&c, branch, old, n_pieces);

    if (err || (old && strcmp(old->manifest, branch->manifest) == 0))
        return err;
    return check_layers(&c, branch, old);
}

int pfs_new_objects_check(struct pfs_objstore *store, const struct pfs_obj_call *call,
                          const struct pfs_root *root, const struct pfs_root *intact)
{
    const struct check c = {store, call};
    const char *const tags[] = {root->refs, root->base};
    char name[PFS_OBJ_NAME_SIZE];
    unsigned n_pieces;
    int err = 0;

    for (size_t i = 0; i < sizeof(tags) / sizeof(tags[0]) && !err; i++) {
        if (!*tags[i] || pfs_root_has_refs(intact, tags[i]))
            continue;
        pfs_object_refs(name, tags[i]);
        err = check_object(&c, name);
    }
    for (unsigned i = 0; i < root->n_branches && !err; i++)
        err = pfs_new_objects_check_branch(store, call, &root->branches[i], intact, &n_pieces);
    return err;
}
