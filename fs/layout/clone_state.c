#include "fs/layout/clone_state.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/bytes.h"
#include "base/cancel.h"
#include "base/checksum.h"
#include "base/json.h"
#include "fs/layout/fetch.h"
#include "fs/layout/generations.h"
#include "fs/layout/writer.h"
#include "fs/store/sealed.h"

/* A backup's generation has the number of its root's generation, which grows with each writer. A
 * held state of a volume in use gets a multiple of this, which no root will have. */
#define HELD_STEP 1000000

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

/* --- as a generation -------------------------------------------------------------------------- */

json_t *pfs_clone_state_about(const struct pfs_clone_state *state)
{
    json_t *names = json_array();

    for (unsigned i = 0; i < state->catalog.n_branches; i++)
        if (*state->catalog.branches[i].name)
            json_array_append_new(names, pfs_json_text(state->catalog.branches[i].name));
    return json_pack("{s:I, s:I, s:s, s:o, s:b, s:O*}", "number", (json_int_t)state->number,
                     "time_ns", (json_int_t)state->time_ns, "source", state->source.s, "names",
                     names, "incomplete", pfs_json_bool(state->note, "incomplete"), "outside",
                     json_object_get(state->note, "outside"));
}

static int add_root(struct pfs_bundle *bundle, const struct pfs_clone_state *state)
{
    struct pfs_root root = *state->root;
    char *text;
    size_t len;
    int err;

    root.generation = state->number;
    root.writer_id = 0;
    err = pfs_root_text(&root, &text, &len);
    if (err)
        return err;
    err = pfs_bundle_add(bundle, PFS_OBJECT_ROOT, text, len);
    free(text);
    return err;
}

/* A part may also be missing because another clone has replaced the state, and has stored it. */
static int add_part(struct pfs_bundle *bundle, struct pfs_objstore *store, const char *name,
                    bool *is_whole)
{
    const int err = pfs_bundle_add_object(bundle, store, name);

    *is_whole &= !err;
    return pfs_unless_lost(err);
}

int pfs_clone_state_bundle(struct pfs_objstore *store, const struct pfs_clone_state *state,
                           struct pfs_bundle *bundle, bool *is_whole)
{
    const struct pfs_root *root = state->root;
    const char *const tags[] = {root->refs, root->base};
    char name[PFS_OBJ_NAME_SIZE];
    int err = add_root(bundle, state);

    *is_whole = true;
    for (unsigned i = 0; i < 2 && *tags[i] && !err; i++) {
        pfs_object_refs(name, tags[i]);
        err = add_part(bundle, store, name, is_whole);
    }
    for (unsigned i = 0; i < root->n_branches && !err; i++) {
        pfs_object_manifest(name, root->branches[i].id, root->branches[i].manifest);
        err = add_part(bundle, store, name, is_whole);
    }
    return err;
}

/* Find the generation that an earlier attempt has made of the state with this hash, or else a new
 * number above *number. */
static int choose_number(struct pfs_objstore *store, const json_t *hash, uint64_t *number,
                         bool *is_new)
{
    json_t *all = json_array(), *about;
    const int err = pfs_generations_describe(store, all);

    *is_new = true;
    for (size_t i = 0; *is_new && (about = json_array_get(all, i)) != NULL; i++) {
        *is_new = !json_equal(json_object_get(about, "state"), hash);
        *number = pfs_max64(*is_new ? *number : 0, pfs_json_uint(about, "number"));
    }
    if (*is_new)
        *number = (*number / HELD_STEP + 1) * HELD_STEP;
    json_decref(all);
    return err;
}

static int put_state(struct pfs_objstore *store, const struct pfs_root *root, json_t *hash,
                     uint64_t number)
{
    struct pfs_bundle bundle = {0};
    struct pfs_clone_state state;
    int err = pfs_clone_state_read(store, root, &state);
    json_t *about;

    state.number = number;
    about = pfs_clone_state_about(&state);
    if (!err && json_object_set(about, "state", hash))
        err = pfs_fail(PFS_ENOMEM, "out of memory");
    if (!err)
        err = pfs_clone_state_bundle(store, &state, &bundle, &(bool){true});
    if (!err)
        err = pfs_generation_put(store, number, about, &bundle);
    json_decref(about);
    pfs_bundle_release(&bundle);
    pfs_clone_state_release(&state);
    return err;
}

int pfs_clone_state_hold(struct pfs_objstore *store, const struct pfs_root *root,
                         uint64_t *number_out)
{
    json_t *hash = pfs_json_hex64(pfs_clone_state_hash(root));
    bool is_new;
    int err;

    *number_out = root->generation;
    err = choose_number(store, hash, number_out, &is_new);
    if (!err && is_new)
        err = put_state(store, root, hash, *number_out);
    json_decref(hash);
    return err ? err : pfs_generation_hold(store, *number_out, true);
}
