#include "fs/layout/clone_state.h"

#include <stdio.h>
#include <string.h>

#include "base/cancel.h"
#include "base/checksum.h"
#include "base/json.h"
#include "fs/layout/fetch.h"
#include "fs/layout/generations.h"
#include "fs/layout/writer.h"
#include "fs/store/sealed.h"

int pfs_unless_lost(int err)
{
    return err == PFS_ENOENT || err == PFS_ECORRUPT ? 0 : err;
}

/* An interrupted clone has changed the root's numbers and its writer, but none of this. */
uint64_t pfs_clone_state_hash(const struct pfs_root *root)
{
    uint64_t hash = pfs_checksum(root->refs, strlen(root->refs));

    for (unsigned i = 0; i < root->n_branches; i++) {
        const struct pfs_root_branch *b = &root->branches[i];

        hash = pfs_hash(b->manifest, strlen(b->manifest), hash ^ pfs_root_branch_end(b));
    }
    return hash;
}

int pfs_clone_state_read(struct pfs_objstore *store, const struct pfs_root *root,
                         struct pfs_clone_state *out)
{
    const struct pfs_obj_call call = {.cancel = pfs_cancel_flag()};
    struct pfs_catalog catalog;
    uint64_t hash;
    json_t *note;
    int err = pfs_unless_lost(pfs_generations_get_note(store, PFS_CLONE_STATE_NOTE, &note));

    *out = (struct pfs_clone_state){.root = root,
                                    .number = root->generation,
                                    .time_ns = root->written_ns,
                                    .source = pfs_writer_source(root)};
    if (note && pfs_json_get_hex64(note, "state", &hash) == 0 &&
        hash == pfs_clone_state_hash(root)) {
        out->note = json_incref(note);
        out->number = pfs_json_uint(note, "number");
        out->time_ns = pfs_json_uint(note, "time_ns");
        out->source = pfs_path("%s", pfs_json_string(note, "source"));
    }
    json_decref(note);
    if (!err)
        err = pfs_fetch_catalog(store, &call, root, &catalog);
    if (!err)
        out->catalog = catalog;
    return pfs_unless_lost(err);
}

void pfs_clone_state_release(struct pfs_clone_state *state)
{
    json_decref(state->note);
    pfs_catalog_release(&state->catalog);
}

bool pfs_clone_state_equals(const struct pfs_clone_state *state, const struct pfs_root *root)
{
    return pfs_clone_state_hash(state->root) == pfs_clone_state_hash(root);
}

/* A generation has that in its bundle. */
int pfs_clone_lacks_data(struct pfs_objstore *store, const struct pfs_root *root, bool *has_lost,
                         char outside[PFS_CLONE_TEXT_MAX])
{
    struct pfs_clone_state state = {0};
    struct pfs_bundle bundle = {0};
    struct pfs_objstore *backup;
    const uint64_t number = pfs_bundle_view_number(store, &backup);
    const int err = number ? pfs_bundle_get(backup, number, &bundle)
                           : pfs_clone_state_read(store, root, &state);
    json_t *about = pfs_generation_about(&bundle);

    *has_lost = pfs_json_bool(number ? about : state.note, "incomplete");
    snprintf(outside, PFS_CLONE_TEXT_MAX, "%s",
             pfs_json_string(number ? about : state.note, "outside"));
    json_decref(about);
    pfs_bundle_release(&bundle);
    pfs_clone_state_release(&state);
    return err;
}
