#include "fs/backup/clone_lineage.h"

#include <stdlib.h>
#include <string.h>

#include "base/bytes.h"
#include "base/cancel.h"
#include "base/json.h"
#include "fs/backup/clone_receipt.h"
#include "fs/backup/manifest_cache.h"
#include "fs/layout/fetch.h"
#include "fs/layout/generations.h"
#include "fs/layout/writer.h"
#include "fs/registry/no_volume.h"
#include "fs/store/marks/marks.h"
#include "fs/store/sealed.h"
#include "fs/volume/mirror.h"
#include "objstore/store_place.h"

#define ANCESTORS_MAX 1000

/* --- ancestors -------------------------------------------------------------------------------- */

static json_t *last_in(const json_t *array)
{
    return json_array_size(array) ? json_array_get(array, json_array_size(array) - 1) : NULL;
}

/* The ancestors of a state, followed by the state itself. */
static json_t *line_of(const struct pfs_clone_state *state)
{
    json_t *line = json_array(), *own = pfs_json_hex64(pfs_clone_state_hash(state->root));

    json_array_extend(line, json_object_get(state->note, "ancestors"));
    if (!json_equal(last_in(line), own))
        json_array_append(line, own);
    while (json_array_size(line) > ANCESTORS_MAX)
        json_array_remove(line, 0);
    json_decref(own);
    return line;
}

static bool is_in_line(const json_t *line, const json_t *state)
{
    for (size_t i = 0; i < json_array_size(line); i++)
        if (json_equal(json_array_get(line, i), state))
            return true;
    return false;
}

int pfs_clone_source_read_note(struct pfs_clone_source *source, const struct pfs_root *root)
{
    struct pfs_clone_state state;
    const int err = pfs_clone_state_read(source->store, root, &state);

    source->line = line_of(&state);
    pfs_clone_state_release(&state);
    return err;
}

/* --- marks ------------------------------------------------------------------------------------ */

/* *out is NULL if the branch has just been deleted. */
static int borrow_store(struct pfs_volume *vol, uint32_t id, struct pfs_store **out)
{
    return pfs_volume_unless_deleted(vol, id,
                                     pfs_mirror_borrow(vol, id, &(struct pfs_mirrored){0}, out));
}

/* The last mark of a state, as in the note; NULL if that can't be told. */
static json_t *mark_at(struct pfs_store *store, pfs_lsn lsn)
{
    struct pfs_time_mark mark = {0};
    const int err =
        lsn < pfs_store_horizon(store) ? PFS_ERANGE : pfs_marks_at_lsn(store, lsn, &mark);

    return err && err != PFS_ENOENT
               ? NULL
               : json_pack("[I, I]", (json_int_t)mark.lsn, (json_int_t)mark.time_ns);
}

int pfs_clone_state_note(struct pfs_objstore *store, const struct pfs_root *root,
                         const struct pfs_clone_source *source,
                         const struct pfs_clone_state *parent)
{
    json_t *note =
        json_pack("{s:o, s:{}}", "state", pfs_json_hex64(pfs_clone_state_hash(root)), "marks");
    int err = 0;

    pfs_json_set_uint(note, "number", root->generation);
    pfs_json_set_uint(note, "time_ns", root->written_ns);
    pfs_json_set_text(note, "source", source->name.s);
    if (*source->endpoint.s)
        pfs_json_set_text(note, "source_endpoint", source->endpoint.s);
    pfs_json_set_uint(note, "incarnation", source->incarnation);
    pfs_json_set_bool(note, "incomplete", source->lacks_data);
    if (source->outside && *source->outside)
        pfs_json_set_text(note, "outside", source->outside);
    if (parent)
        json_object_set_new(note, "ancestors", line_of(parent));
    if (last_in(source->line))
        json_object_set(note, "origin", last_in(source->line));
    for (unsigned i = 0; i < root->n_branches && !err; i++) {
        const struct pfs_root_branch *b = &root->branches[i];
        struct pfs_store *branch;

        err = borrow_store(source->volume, b->id, &branch);
        if (!branch)
            continue;
        json_object_set_new(json_object_get(note, "marks"), pfs_path("%u", (unsigned)b->id).s,
                            mark_at(branch, pfs_root_branch_end(b)));
        pfs_mirror_borrow_end(source->volume, branch);
    }
    if (!err && !source->is_backup &&
        pfs_clone_receipt_leave(source, store->place, pfs_clone_state_hash(root), root) == 0)
        json_object_set_new(note, "receipt", pfs_json_hex64(store->place));
    if (!err)
        err = pfs_generations_put_note(store, PFS_CLONE_STATE_NOTE, note);
    json_decref(note);
    return err;
}

/* --- comparing -------------------------------------------------------------------------------- */

int pfs_clone_check_endpoint(const char *backup, const json_t *note, const char *source,
                             const char *endpoint)
{
    const char *noted = pfs_json_string(note, "source_endpoint");

    if (strcmp(pfs_json_string(note, "source"), source) != 0 ||
        !pfs_store_endpoints_differ(noted, endpoint))
        return 0;
    return pfs_fail(
        PFS_EEXIST,
        "%s wasn't replaced: it is a backup of %s at %s, not at %s. Correct the endpoint "
        "or the account, or back up to another location. If the source has moved, add --force once",
        backup, source, noted, endpoint);
}

/* A copy is a clone until it is opened for writing, and has another incarnation from then on. */
static bool is_other_incarnation(const json_t *note, const struct pfs_clone_source *source)
{
    if (source->is_backup) /* only a source that isn't one gets a receipt */
        return json_object_get(note, "receipt") != NULL;
    return pfs_json_uint(note, "incarnation") != source->incarnation;
}

int pfs_clone_check_unrecorded_endpoint(const char *backup, const json_t *note,
                                        const struct pfs_clone_source *source)
{
    if (!*source->endpoint.s || json_object_get(note, "source_endpoint"))
        return 0;
    if (strcmp(pfs_json_string(note, "source"), source->name.s) != 0)
        return 0;
    if (!is_other_incarnation(note, source))
        return 0;
    return pfs_fail(PFS_EEXIST,
                    "%s wasn't replaced: %s at %s is a restored or recovered copy of its source. "
                    "Correct the endpoint or the account, or back up to another location. If that "
                    "copy has replaced the source, add --force once",
                    backup, source->name.s, source->endpoint.s);
}

struct comparison {
    const struct pfs_clone_state *state;
    struct pfs_volume *volume;
    const struct pfs_catalog *catalog; /* the volume's */
    bool lacks, in_doubt, has_newer;
};

static void compare_journal(struct comparison *c, const struct pfs_root_branch *old,
                            struct pfs_store *store)
{
    const json_t *noted = json_object_get(json_object_get(c->state->note, "marks"),
                                          pfs_path("%u", (unsigned)old->id).s);
    const uint64_t noted_ns =
        noted ? (uint64_t)json_integer_value(json_array_get(noted, 1)) : c->state->time_ns;
    const pfs_lsn end = pfs_root_branch_end(old), head = pfs_store_head(store);
    json_t *own = head < end ? NULL : mark_at(store, end);
    struct pfs_time_mark mark;

    c->has_newer |= head > end;
    c->has_newer |= pfs_marks_at_lsn(store, head, &mark) == 0 && mark.time_ns > noted_ns;
    c->in_doubt |= !own || !noted;
    c->lacks |= head < end;
    c->lacks |= own && noted && !json_equal(own, noted);
    c->lacks |= own && pfs_marks_corrected_after(store, end, &mark) == 0 && mark.before < end;
    json_decref(own);
}

static int compare_branch(struct comparison *c, const struct pfs_branch_ref *old)
{
    const struct pfs_branch_ref *now = pfs_catalog_branch(c->catalog, old->id);
    const struct pfs_root_branch *stored = pfs_root_find(c->state->root, old->id);
    struct pfs_store *store;
    int err;

    if (!now) {
        c->lacks |= old->id >= c->catalog->next_id;
        c->in_doubt = true;
        return 0;
    }
    if (now->created_ns != old->created_ns || (stored && !now->made)) {
        c->lacks = true;
        return 0;
    }
    if (!stored)
        return 0;
    err = borrow_store(c->volume, old->id, &store);
    if (store) {
        compare_journal(c, stored, store);
        pfs_mirror_borrow_end(c->volume, store);
    }
    return err;
}

/* Older programs wrote no note, and didn't record the source. */
static bool is_trusted(const struct pfs_clone_state *state, const struct pfs_clone_source *source)
{
    uint64_t place;

    if (!pfs_writer_is_clone(state->root) || state->catalog.n_branches == 0)
        return false;
    if (*state->source.s && strcmp(state->source.s, source->name.s) != 0)
        return false;
    if (!state->note)
        return true;
    if (pfs_store_endpoints_differ(pfs_json_string(state->note, "source_endpoint"),
                                   source->endpoint.s))
        return false;
    if (source->is_backup)
        return is_in_line(source->line, json_object_get(state->note, "origin"));
    return pfs_json_uint(state->note, "incarnation") == source->incarnation &&
           pfs_json_get_hex64(state->note, "receipt", &place) == 0 &&
           pfs_clone_receipt_is_for(source, place, pfs_clone_state_hash(state->root));
}

int pfs_clone_state_compare(const struct pfs_clone_state *state,
                            const struct pfs_clone_source *source, enum pfs_lineage *out)
{
    const struct pfs_catalog *catalog = pfs_volume_catalog(source->volume);
    struct comparison c = {.state = state, .volume = source->volume, .catalog = catalog};
    int err = 0;

    c.lacks = catalog->generation < state->root->catalog;
    c.has_newer = catalog->generation > state->root->catalog;
    c.in_doubt = state->catalog.n_branches == 0;
    for (unsigned i = 0; i < state->catalog.n_branches && !err; i++)
        err = compare_branch(&c, &state->catalog.branches[i]);
    for (unsigned i = 0; i < state->catalog.n_snapshots; i++)
        c.in_doubt |= !pfs_catalog_find_snapshot(catalog, state->catalog.snapshots[i].name);
    pfs_volume_catalog_put(source->volume, catalog);
    if (c.lacks)
        *out = c.has_newer ? PFS_LINEAGE_DIVERGED : PFS_LINEAGE_BEHIND;
    else
        *out =
            c.in_doubt && !is_trusted(state, source) ? PFS_LINEAGE_UNKNOWN : PFS_LINEAGE_DESCENDS;
    return err;
}

/* --- as a generation -------------------------------------------------------------------------- */

int pfs_clone_state_keep(struct pfs_objstore *store, const struct pfs_clone_state *state,
                         const struct pfs_object_list *objects)
{
    struct pfs_bundle bundle = {0};
    struct pfs_obj_info info;
    json_t *about = pfs_clone_state_about(state);
    bool is_whole;
    int err = pfs_clone_state_bundle(store, state, &bundle, &is_whole);

    if (!err)
        err = pfs_manifest_cache_add_etags(&bundle, objects);
    if (!err)
        err = is_whole ? PFS_ENOENT
                       : pfs_obj_head(store, NULL, pfs_bundle_name(state->number).s, &info);
    if (err == PFS_ENOENT)
        err = pfs_generation_put(store, state->number, about, &bundle);
    json_decref(about);
    pfs_bundle_release(&bundle);
    return err;
}

int pfs_clone_describe(struct pfs_objstore *store, json_t **out)
{
    char etag[PFS_OBJ_ETAG_MAX];
    struct pfs_clone_state state;
    struct pfs_root root;
    int err = pfs_objstore_check_plain(store, NULL);

    *out = NULL;
    if (!err)
        err = pfs_root_get(store, NULL, &root, etag);
    if (err)
        return err == PFS_ENOENT ? pfs_no_volume_explain(store, NULL, "") : err;
    err = pfs_clone_state_read(store, &root, &state);
    if (!err) {
        *out = pfs_clone_state_about(&state);
        pfs_json_set_bool(*out, "written", !pfs_writer_is_clone(&root));
    }
    pfs_clone_state_release(&state);
    pfs_root_release(&root);
    return err;
}

/* An earlier generation can be read even if the root is lost. */
int pfs_clone_generation_url(const char *url, const char *options, uint64_t number,
                             struct pfs_path *out)
{
    struct pfs_objstore *store;
    json_t *current;
    int err = pfs_objstore_open(url, options, &store);

    if (err)
        return err;
    err = pfs_unless_lost(pfs_clone_describe(store, &current));
    *out = pfs_json_uint(current, "number") == number
               ? pfs_path("%s", url)
               : pfs_path("%s/%s", url, pfs_bundle_name(number).s);
    json_decref(current);
    pfs_objstore_close(store);
    return err;
}
