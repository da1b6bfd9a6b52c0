/* Creates or updates a volume's backup in object storage (a clone), by running the publisher
 * (fs/publish) once. */
#include <inttypes.h>
#include <stdlib.h>
#include <string.h>

#include "base/cancel.h"
#include "base/clock.h"
#include "base/human_text.h"
#include "base/json.h"
#include "fs/backup/clone.h"
#include "fs/backup/clone_heal.h"
#include "fs/backup/clone_receipt.h"
#include "fs/backup/manifest_cache.h"
#include "fs/layout/home.h"
#include "fs/layout/root_move.h"
#include "fs/layout/writer.h"
#include "fs/publish/publish.h"
#include "fs/registry/no_volume.h"
#include "fs/remote/remote.h"
#include "fs/volume/lost_data.h"
#include "fs/volume/volume_follow.h"
#include "objstore/conditions.h"

struct clone_run {
    struct pfs_clone_source source;
    struct pfs_objstore *to; /* with manifest_cache.h before it */
    const struct pfs_clone_how *how;
    struct pfs_clone_stats *stats;
    struct pfs_object_list objects; /* as they were before anything was changed */
    struct pfs_root root;           /* the one that is replaced; the claim changes its writer */
    char etag[PFS_OBJ_ETAG_MAX];    /* "": there is none */
    struct pfs_clone_state earlier; /* of that root; zeros: there is none */
    bool descends;                  /* from that state */
    bool resumes;                   /* an interrupted clone */
};

static bool is_move(const struct clone_run *x)
{
    return x->how->flags & PFS_CLONE_MOVE;
}

/* --- existing objects ------------------------------------------------------------------------- */

static int check_no_foreign(const struct clone_run *x)
{
    struct pfs_object_id id;

    for (size_t i = 0; i < x->objects.n; i++) {
        pfs_object_parse(x->objects.at[i].name, &id);
        if (strncmp(x->objects.at[i].name, ".registry/", strlen(".registry/")) == 0 &&
            pfs_no_volume_explain(x->to, NULL, ", but a cluster's records: choose another prefix"))
            return PFS_ENOTEMPTY;
        if (id.kind == PFS_OBJECT_OTHER)
            return pfs_fail(PFS_ENOTEMPTY, "%s holds something else ('%s'): choose another prefix",
                            x->to->url, x->objects.at[i].name);
    }
    return 0;
}

/* Store the volume file, which tells to which volume the objects belong even before the clone is
 * complete. */
static int put_volume(struct pfs_volume *vol, struct pfs_objstore *to,
                      const struct pfs_obj_call *call)
{
    struct pfs_io *io = pfs_volume_dir_io(pfs_volume_get_dir(vol));
    size_t len;
    void *text;
    int err = pfs_io_read_file(io, "volume", PFS_VOLUME_FILE_MAX, &text, &len);

    if (err)
        return err;
    err = pfs_obj_put(to, call, PFS_OBJECT_VOLUME, text, len, PFS_OBJ_IF_ABSENT, NULL, NULL);
    free(text);
    if (err != PFS_EEXIST)
        return err;
    /* The object isn't replaced: whoever has stored it may be uploading the rest, possibly for
     * hours. */
    return pfs_fail(PFS_EEXIST,
                    "%s has an object 'volume', but no 'root': a volume is being created there, or "
                    "its creation was interrupted, or it has lost its root. If the creation was "
                    "interrupted, remove that object; if the root was lost, run: pagefs recover %s",
                    to->url, pfs_shell_word(to->url).s);
}

/* A backup that has lost its root may still have generations. The lost state had the next
 * number. */
static int skip_used_numbers(struct clone_run *x)
{
    struct pfs_generations all;
    const int err = pfs_generations_in(&x->objects, &all);

    if (!err && all.n > 0)
        x->root.generation = all.at[all.n - 1].number + 1;
    free(all.at);
    return err;
}

/* An empty or older store is often the bare mount point of a disk that isn't mounted. A backup
 * there would seem to protect the volume, but be on the wrong disk. */
static int check_not_gone(struct clone_run *x)
{
    const uint64_t sent = pfs_clone_receipt_number(&x->source, x->to->place);

    x->stats->went_back = sent > x->root.generation;
    if (!x->stats->went_back)
        return 0;
    return pfs_consent_require(x->how->consent, "gone",
                               "%s no longer has generation %" PRIu64
                               ", which this volume has sent there. If its disk isn't mounted, "
                               "mount it",
                               x->to->url, sent);
}

/* Read the existing root, or prepare the first one. */
static int find_root(struct clone_run *x, struct pfs_volume *vol, struct pfs_objstore *store)
{
    const struct pfs_obj_call call = {.cancel = pfs_cancel_flag()};
    int err = pfs_objstore_check_plain(store, &call);

    if (!err)
        err = pfs_obj_check_conditions(store, &call);
    if (err)
        return err;
    err = pfs_root_get(store, &call, &x->root, x->etag);
    if (!err || err == PFS_ENOENT)
        err = pfs_object_list_load(store, &x->objects);
    if (!err)
        err = pfs_manifest_cache_open(store, &x->objects, &x->to);
    x->resumes = x->root.writer_id != 0;
    if (!err && !*x->etag)
        err = check_no_foreign(x);
    if (!err && !*x->etag)
        err = skip_used_numbers(x);
    if (!err && !is_move(x))
        err = check_not_gone(x);
    return err || *x->etag ? err : put_volume(vol, x->to, &call);
}

static int find_source_store(struct pfs_remote *remote, struct pfs_clone_source *out)
{
    struct pfs_root root;
    int err;

    err = pfs_remote_copy_root(remote, &root);
    if (err)
        return err;
    out->store = pfs_remote_store(remote);
    out->endpoint = pfs_store_endpoint_name(out->store->endpoint);
    out->is_backup = pfs_writer_is_clone(&root);
    out->incarnation = out->is_backup ? 0 : root.binding.incarnation;
    if (out->is_backup)
        err = pfs_clone_source_read_note(out, &root);
    pfs_root_release(&root);
    return err;
}

static int find_source(struct pfs_volume *vol, struct pfs_clone_source *out)
{
    struct pfs_remote *remote = pfs_remote_of(pfs_volume_remote_branches(vol));
    struct pfs_volume_dir *dir = pfs_volume_get_dir(vol);
    struct pfs_home home;
    const int err = pfs_home_read(pfs_volume_dir_io(dir), &home);
    json_t *text;

    if (err && err != PFS_ENOENT)
        return err;
    /* It is compared with what JSON has made of it. */
    text = pfs_json_text(pfs_home_real_name(err ? pfs_volume_dir_path(dir) : home.url).s);
    pfs_home_release(&home);
    if (!text)
        return pfs_fail(PFS_ENOMEM, "out of memory");
    *out = (struct pfs_clone_source){.volume = vol,
                                     .io = pfs_volume_dir_io(dir),
                                     .name = pfs_path("%s", json_string_value(text))};
    json_decref(text);
    return remote ? find_source_store(remote, out) : 0;
}

/* A forgotten job would make the old place's state the backup's newest. */
static int check_in_service(const struct pfs_clone_source *source)
{
    struct pfs_remote *remote = pfs_remote_of(pfs_volume_remote_branches(source->volume));
    struct pfs_move_mark mark;
    struct pfs_root root;
    const int err =
        remote ? pfs_remote_copy_root(remote, &root) : pfs_move_mark_read(source->io, &mark);

    if (err)
        return err;
    if (remote) {
        mark = pfs_root_move_mark(&root);
        pfs_root_release(&root);
    }
    if (mark.state != PFS_MOVE_RETIRED)
        return pfs_move_mark_check(&mark, source->name.s);
    return pfs_fail(
        PFS_ESTALE,
        "%s was moved to %s, so back that up instead. To copy the old state anyway, add "
        "--force",
        source->name.s, mark.other.s);
}

/* All copies of a volume have its uuid, so only the root's last writer tells an earlier clone from
 * the volume itself. Older versions didn't record the source. */
static int check_replaceable(const struct pfs_objstore *to, const struct pfs_clone_state *state,
                             const struct pfs_clone_source *source, enum pfs_lineage lineage)
{
    const bool is_other = *state->source.s && strcmp(state->source.s, source->name.s) != 0;

    if (!pfs_writer_is_clone(state->root))
        return pfs_fail(PFS_EEXIST,
                        "%s wasn't replaced: it was opened for writing, last at %s, so it may have "
                        "data that %s lacks. Are the operands swapped? To replace it, add --force",
                        to->url, pfs_time(state->root->written_ns).s, source->name.s);
    if (pfs_clone_check_endpoint(to->url, state->note, source->name.s, source->endpoint.s))
        return PFS_EEXIST;
    if (is_other && source->is_backup && lineage != PFS_LINEAGE_DESCENDS)
        return pfs_fail(PFS_EEXIST,
                        "%s wasn't replaced: it is a backup of %s, not of %s. Are the operands "
                        "swapped? To replace it, add --force",
                        to->url, state->source.s, source->name.s);
    if (!is_other && lineage == PFS_LINEAGE_BEHIND)
        return pfs_fail(
            PFS_ESTALE,
            "%s wasn't replaced: its state of %s is newer than %s. If that was rolled back, "
            "restore it from this backup. With --force, the newer state is kept as a generation",
            to->url, pfs_time(state->time_ns).s, source->name.s);
    return pfs_clone_check_unrecorded_endpoint(to->url, state->note, source);
}

/* If the earlier state lacks data, or its clone has failed, the last complete one has the rest. */
static int hold_earlier(struct clone_run *x)
{
    uint64_t complete;
    int err = pfs_expiry_last_complete(x->to, &complete);

    x->stats->held = x->earlier.number;
    if (!err && complete != x->earlier.number &&
        pfs_object_list_find(&x->objects, pfs_bundle_name(complete).s)) {
        x->stats->held_complete = complete;
        err = pfs_generation_hold(x->to, complete, true);
    }
    return err ? err : pfs_generation_hold(x->to, x->earlier.number, true);
}

/* Store the state that is about to be replaced as a generation. */
static int keep_earlier(struct clone_run *x)
{
    enum pfs_lineage lineage = PFS_LINEAGE_UNKNOWN;
    int err = pfs_clone_state_read(x->to, &x->root, &x->earlier);

    if (err)
        return err;
    err = pfs_clone_state_compare(&x->earlier, &x->source, &lineage);
    if (!err && !(x->how->flags & PFS_CLONE_FORCE))
        err = check_replaceable(x->to, &x->earlier, &x->source, lineage);
    if (!err)
        err = pfs_clone_state_keep(x->to, &x->earlier, &x->objects);
    x->descends = lineage == PFS_LINEAGE_DESCENDS;
    return err || x->descends ? err : hold_earlier(x);
}

/* A move replaces its own earlier copy, or the place that the volume was moved away from. That
 * state is of no further use, so it doesn't become a generation. */
static int continue_move(struct clone_run *x)
{
    const struct pfs_move_mark mark = pfs_root_move_mark(&x->root);
    enum pfs_lineage lineage = PFS_LINEAGE_UNKNOWN;
    int err;

    if (mark.state == PFS_MOVE_RETIRED)
        return 0;
    if (!pfs_move_mark_is(&mark, PFS_MOVE_ARRIVING, x->source.name.s))
        return pfs_fail(PFS_EEXIST,
                        "%s holds a backup or another copy of this volume, which stays as it is: "
                        "choose an empty place",
                        x->to->url);
    err = pfs_clone_state_read(x->to, &x->root, &x->earlier);
    if (!err)
        err = pfs_clone_state_compare(&x->earlier, &x->source, &lineage);
    x->descends = lineage == PFS_LINEAGE_DESCENDS;
    return err;
}

/* A clone records where its source's journals are, for `recover --move`. The clone of a clone
 * passes that on. */
static int describe_clone(struct pfs_volume *vol, const char *source, bool moves, char **out)
{
    struct pfs_remote *remote = pfs_remote_of(pfs_volume_remote_branches(vol));
    const struct pfs_catalog *c = pfs_volume_catalog(vol);
    const bool inherits = remote && c->safekeepers.n == 0;
    struct pfs_catalog inherited = {0};
    int err = 0;

    if (inherits) {
        struct pfs_root root;

        err = pfs_remote_copy_root(remote, &root);
        if (err)
            return err;
        err = pfs_writer_source_journals(&root, &inherited);
        pfs_root_release(&root);
    }
    if (!err)
        err = pfs_writer_clone_text(source, inherits ? &inherited : c, moves, out);
    pfs_volume_catalog_put(vol, c);
    return err;
}

static int claim(struct clone_run *x)
{
    const struct pfs_obj_call call = {.cancel = pfs_cancel_flag()};
    struct pfs_volume *vol = x->source.volume;
    struct pfs_writer who = {.uuid = pfs_volume_dir_info(pfs_volume_get_dir(vol))->uuid_text,
                             .moves = is_move(x)};
    char *writer;
    int err = pfs_writer_id_make(&who.writer_id);

    /* Another volume and a mounted one are refused by the claim, also with force. */
    if (!err && *x->etag && strcmp(x->root.uuid, who.uuid) == 0 &&
        pfs_root_check_free(x->to, &x->root, &who) == 0)
        err = who.moves ? continue_move(x) : keep_earlier(x);
    if (!err)
        err = describe_clone(vol, x->source.name.s, who.moves, &writer);
    if (err)
        return err;
    who.writer = writer;
    x->root.binding =
        pfs_binding_make(x->to, x->how->flags & PFS_CLONE_NEW ? 0 : pfs_incarnation_make());
    err = pfs_root_claim(x->to, &call, &who, &x->root, x->etag);
    free(writer);
    return err;
}

/* --- the clone -------------------------------------------------------------------------------- */

/* Whether another mount has become the volume's writer. A mount that had nothing to upload since
 * doesn't know yet, so upload something; if that isn't possible, it can't be found out. */
static bool is_put_out(struct pfs_volume *vol)
{
    struct pfs_remote_branches *remote_branches = pfs_volume_remote_branches(vol);
    const struct pfs_catalog *c;

    if (remote_branches && !pfs_mirror_is_fenced(vol)) {
        c = pfs_volume_catalog(vol);
        (void)!remote_branches->settle(remote_branches, c->default_branch);
        pfs_volume_catalog_put(vol, c);
    }
    return pfs_mirror_is_fenced(vol);
}

/* A clone has all that was acknowledged before it began, also on other machines. */
static int pass_barriers(struct pfs_volume *vol)
{
    const struct pfs_catalog *c = pfs_volume_catalog(vol);
    int err = 0;

    for (unsigned i = 0; i < c->n_branches && !err; i++) {
        const struct pfs_branch_ref *ref = &c->branches[i];

        if (*ref->name && ref->made && ref->replicated)
            err = pfs_volume_unless_deleted(vol, ref->id, pfs_branch_barrier(vol, ref->id));
    }
    pfs_volume_catalog_put(vol, c);
    return err;
}

/* Record when the earlier state was replaced, and make up for stamps that are missing. */
static int stamp_generations(struct clone_run *x, const struct pfs_root *root,
                             struct pfs_generations *all)
{
    const struct pfs_generation current = {.number = root->generation,
                                           .state_ns = root->written_ns};
    struct pfs_generation *replaced = pfs_generations_find(all, x->earlier.number);
    int err = 0;

    if (replaced) {
        replaced->state_ns = x->earlier.time_ns;
        replaced->replaced_ns = pfs_wall_ns();
        err = pfs_generation_stamp(x->to, replaced);
    }
    return err ? err : pfs_generations_date(x->to, all, &current, true);
}

/* This runs before and after the upload: meanwhile, a merge may give pages up, and writes may
 * replace lost ones. */
static int check_lost_pages(struct clone_run *x)
{
    struct pfs_lost_in lost;
    const int err = pfs_volume_find_lost(x->source.volume, &lost);

    if (!err && (*lost.branch || *lost.snapshot)) {
        x->source.lacks_data = true;
        x->stats->lost_in = lost;
    }
    return err;
}

/* Make sure that the new state can be restored, and record all that expiry must know of it. */
static int confirm(struct clone_run *x, const struct pfs_root *root, const json_t *also)
{
    struct pfs_generations all = {0};
    int err = check_lost_pages(x);

    if (!err)
        err = pfs_clone_state_note(x->to, root, &x->source, x->descends ? &x->earlier : NULL);
    if (!err)
        err = pfs_generations_list(x->to, &all);
    if (!err)
        err = stamp_generations(x, root, &all);
    if (!err && all.is_being_removed)
        err = pfs_clone_check_expiry(x->to, root, &x->earlier, &x->objects);
    free(all.at);
    if (!err) /* even a first clone: the store may have lost objects before it got the root */
        err = pfs_clone_heal(&x->source, x->to, x->stats);
    if (!err && also)
        err = pfs_expiry_note_needed(x->to, also, root->generation);
    x->stats->is_incomplete = x->source.lacks_data || x->stats->lost_blocks > 0;
    return err ? err : pfs_expiry_note_state(x->to, root->generation, !x->stats->is_incomplete);
}

static int expire(struct clone_run *x, const struct pfs_root *root)
{
    const struct pfs_expiry how = {.keep = x->how->keep,
                                   .ends_clone = true,
                                   .is_unchanged = x->descends && !x->resumes &&
                                                   pfs_clone_state_equals(&x->earlier, root),
                                   .now_ns = pfs_volume_now(x->source.volume)};
    const int err = pfs_expire(x->to, &how);

    return err ? pfs_context(err, "the backup is valid, but its expiry has failed") : 0;
}

static void take_stats(struct pfs_publisher *p, struct pfs_clone_stats *stats)
{
    struct pfs_publisher_stats published;

    pfs_publisher_stats(p, &published);
    stats->sequence = published.generation;
    stats->branches = published.branches;
    stats->layers = published.layers;
    stats->layers_copied = published.layers_sent;
    stats->bytes = published.bytes;
    stats->bytes_copied = published.bytes_sent;
    stats->journal_copied = published.journal_sent;
    stats->lost_blocks = published.lost_blocks;
}

static int publish(struct clone_run *x)
{
    const struct pfs_publisher_config config = {
        .volume = x->source.volume,
        .store = x->to,
        .root = &x->root,
        .etag = x->etag,
        .hold = PFS_HOLD_CLONE,
        .alone = true,
        .rewinds = !(x->how->flags & (PFS_CLONE_MOVE | PFS_CLONE_NEW)),
        .is_original = x->how->flags & PFS_CLONE_ORIGINAL,
        .descends = x->descends,
        .progress = x->how->progress,
        .ctx = x->how->ctx};
    const struct pfs_root *root;
    struct pfs_publisher *p;
    int err = pfs_publisher_create(&config, &p);

    if (err)
        return err;
    err = pfs_publish_once(p, &root);
    take_stats(p, x->stats);
    if (!err && !(x->how->flags & PFS_CLONE_NEW))
        err = confirm(x, root, x->how->keep.also);
    if (!err)
        err = expire(x, root);
    pfs_publisher_destroy(p);
    return err;
}

static void release_run(struct clone_run *x)
{
    pfs_clone_state_release(&x->earlier);
    pfs_root_release(&x->root);
    pfs_object_list_release(&x->objects);
    pfs_objstore_close(x->to);
    json_decref(x->source.line);
}

int pfs_clone_out(struct pfs_volume *vol, struct pfs_objstore *to, const struct pfs_clone_how *how,
                  struct pfs_clone_stats *stats)
{
    struct clone_run x = {.how = how, .stats = stats};
    int err;

    memset(stats, 0, sizeof(*stats));
    err = pass_barriers(vol);
    if (!err)
        err = find_source(vol, &x.source);
    x.source.outside = how->outside;
    if (!err && how->flags & PFS_CLONE_IN_SERVICE)
        err = check_in_service(&x.source);
    if (!err)
        err = find_root(&x, vol, to);
    if (!err && *x.etag && is_put_out(vol))
        err = pfs_fail(PFS_EFENCED,
                       "%s already holds a backup, which may be newer: another mount writes to the "
                       "volume now. Back up from that mount, or to another location",
                       to->url);
    if (!err)
        err = check_lost_pages(&x);
    if (!err)
        err = claim(&x);
    if (!err)
        err = publish(&x);
    release_run(&x);
    return err;
}
