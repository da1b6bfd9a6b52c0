/* Creates or updates a clone, by running the publisher once. */
#include <stdlib.h>
#include <string.h>

#include "base/cancel.h"
#include "base/human_text.h"
#include "base/json.h"
#include "base/log.h"
#include "fs/remote/clone.h"
#include "fs/remote/clone_lineage.h"
#include "fs/remote/home.h"
#include "fs/remote/object_check.h"
#include "fs/remote/publish.h"
#include "fs/remote/remote_impl.h"
#include "fs/remote/writer.h"
#include "fs/volume/volume_follow.h"
#include "objstore/conditions.h"

#define NEEDED "needed"

/* --- existing objects ------------------------------------------------------------------------- */

static int note_foreign(void *ctx, const char *name, const struct pfs_obj_info *info)
{
    const struct pfs_objstore *store = ctx;
    struct pfs_object_id id;

    (void)info;
    pfs_object_parse(name, &id);
    return id.kind == PFS_OBJECT_OTHER
               ? pfs_fail(PFS_ENOTEMPTY, "%s holds something else ('%s'): choose another prefix",
                          store->url, name)
               : 0;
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
                    to->url, to->url);
}

/* A backup that has lost its root may still have generations. The lost state had the next
 * number. */
static int skip_used_numbers(struct pfs_objstore *to, struct pfs_root *root)
{
    struct pfs_generations all;
    const int err = pfs_generations_list(to, &all);

    if (!err && all.n > 0)
        root->generation = all.at[all.n - 1].number + 1;
    free(all.at);
    return err;
}

/* Read the existing root, or prepare the first one. */
static int find_root(struct pfs_volume *vol, struct pfs_objstore *to,
                     const struct pfs_obj_call *call, struct pfs_root *root,
                     char etag[PFS_OBJ_ETAG_MAX])
{
    int err = pfs_objstore_check_plain(to, call);

    if (!err)
        err = pfs_obj_check_conditions(to, call);
    if (err)
        return err;
    err = pfs_root_get(to, call, root, etag);
    if (err != PFS_ENOENT)
        return err;
    memset(root, 0, sizeof(*root));
    etag[0] = '\0';
    err = pfs_obj_list(to, call, "", "", note_foreign, to);
    if (!err)
        err = skip_used_numbers(to, root);
    return err ? err : put_volume(vol, to, call);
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
    if (remote) {
        out->store = remote->store;
        pthread_mutex_lock(&remote->mu);
        out->is_backup = pfs_writer_is_clone(&remote->root);
        out->incarnation = out->is_backup ? 0 : remote->root.binding.incarnation;
        pthread_mutex_unlock(&remote->mu);
    }
    return 0;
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
    if (is_other && source->is_backup && lineage != PFS_LINEAGE_DESCENDS)
        return pfs_fail(PFS_EEXIST,
                        "%s wasn't replaced: it is a clone of %s, not of %s. Are the operands "
                        "swapped? To replace it, add --force",
                        to->url, state->source.s, source->name.s);
    if (!is_other && lineage == PFS_LINEAGE_BEHIND)
        return pfs_fail(
            PFS_ESTALE,
            "%s wasn't replaced: its state of %s is newer than %s. If that was rolled back, "
            "restore it from this backup. With --force, the newer state is kept as a generation",
            to->url, pfs_time(state->time_ns).s, source->name.s);
    return 0;
}

/* Store the state that is about to be replaced as a generation. */
static int keep_earlier(const struct pfs_clone_source *source, struct pfs_objstore *to,
                        const struct pfs_root *root, unsigned flags, uint64_t *held)
{
    enum pfs_lineage lineage = PFS_LINEAGE_UNKNOWN;
    struct pfs_clone_state state;
    int err = pfs_clone_state_read(to, root, &state);

    if (!err)
        err = pfs_clone_state_compare(&state, source, &lineage);
    if (!err && !(flags & PFS_CLONE_FORCE))
        err = check_replaceable(to, &state, source, lineage);
    if (!err)
        err = pfs_clone_state_keep(to, &state);
    if (!err && lineage != PFS_LINEAGE_DESCENDS) {
        err = pfs_generation_hold(to, state.number, true);
        *held = state.number;
    }
    pfs_clone_state_release(&state);
    return err;
}

/* A clone records where its source's journals are, for `recover --move`. The clone of a clone
 * passes that on. */
static int describe_clone(struct pfs_volume *vol, const char *source, char **out)
{
    struct pfs_remote *remote = pfs_remote_of(pfs_volume_remote_branches(vol));
    const struct pfs_catalog *c = pfs_volume_catalog(vol);
    const bool inherits = remote && c->safekeepers.n == 0;
    struct pfs_catalog inherited = {0};
    int err = 0;

    if (inherits) {
        pthread_mutex_lock(&remote->mu);
        err = pfs_writer_source_journals(&remote->root, &inherited);
        pthread_mutex_unlock(&remote->mu);
    }
    if (!err)
        err = pfs_writer_clone_text(source, inherits ? &inherited : c, out);
    pfs_volume_catalog_put(vol, c);
    return err;
}

static int claim(const struct pfs_clone_source *source, struct pfs_objstore *to,
                 const struct pfs_obj_call *call, unsigned flags, struct pfs_root *root,
                 char etag[PFS_OBJ_ETAG_MAX], uint64_t *held)
{
    struct pfs_volume *vol = source->volume;
    struct pfs_writer who = {.uuid = pfs_volume_dir_info(pfs_volume_get_dir(vol))->uuid_text};
    char *writer;
    int err = pfs_writer_id_make(&who.writer_id);

    /* Another volume and a mounted one are refused by the claim, also with force. */
    if (!err && *etag && strcmp(root->uuid, who.uuid) == 0 &&
        pfs_root_check_free(to, root, &who) == 0)
        err = keep_earlier(source, to, root, flags, held);
    if (!err)
        err = describe_clone(vol, source->name.s, &writer);
    if (err)
        return err;
    who.writer = writer;
    root->binding = pfs_binding_make(to, flags & PFS_CLONE_NEW ? 0 : pfs_incarnation_make());
    err = pfs_root_claim(to, call, &who, root, etag);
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

/* What an earlier clone has sent isn't sent again, so make sure that it is still there. Its
 * incomplete layers get the blocks that the source has again. */
static int check_earlier(const struct pfs_clone_source *source, struct pfs_objstore *to,
                         uint64_t *lost_blocks)
{
    const struct pfs_object_check how = {.repairs = true,
                                         .repair_from = source->io,
                                         .backup = source->store,
                                         .only_completes = true};
    struct pfs_object_check_result found = {0};
    const int err = pfs_check_objects(to, &how, &found);

    *lost_blocks = found.given_up;
    if (err || found.missing + found.damaged == found.repaired)
        return err;
    return pfs_fail(PFS_ECORRUPT,
                    "%s has lost objects of an earlier clone, which can't be sent again: clone to "
                    "an empty location",
                    to->url);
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

/* A backup of the prefix notes which generations it needs, so that a clone of this volume alone
 * keeps them, too. The caller releases *note, which is NULL if there is none. */
static int find_needed(struct pfs_objstore *to, const json_t *earlier, uint64_t current,
                       json_t **note)
{
    int err;

    if (!earlier) {
        err = pfs_generations_get_note(to, NEEDED, note);
        return err == PFS_ENOENT ? 0 : err;
    }
    *note = json_pack("{s:o}", "numbers", json_deep_copy(earlier));
    if (json_array_append_new(json_object_get(*note, "numbers"), json_integer((json_int_t)current)))
        return pfs_fail(PFS_ENOMEM, "out of memory");
    return pfs_generations_put_note(to, NEEDED, *note);
}

/* By default, generations are kept as long as the volume keeps its history. */
static int expire(struct pfs_volume *vol, struct pfs_objstore *to, struct pfs_keep_rule keep,
                  uint64_t current)
{
    const struct pfs_catalog *c = pfs_volume_catalog(vol);
    const bool by_size = !c->retention_ns && c->retention_bytes;
    const uint64_t default_ns = by_size ? PFS_RETENTION_NS_DEFAULT : c->retention_ns;
    json_t *note;
    int err;

    pfs_volume_catalog_put(vol, c);
    err = find_needed(to, keep.also, current, &note);
    if (err == PFS_ECORRUPT && !note) {
        pfs_log_warn("remote", "%s: %s; nothing expires until its prefix is backed up again",
                     to->url, pfs_err_message());
        return 0;
    }
    keep.also = json_object_get(note, "numbers");
    if (!err)
        err = pfs_generations_expire(to, &keep, default_ns);
    json_decref(note);
    return err;
}

/* Nothing expires before the new state is known to be whole. */
static int publish(struct pfs_publisher *p, const struct pfs_clone_source *source,
                   struct pfs_objstore *to, unsigned flags, const struct pfs_keep_rule *keep,
                   bool has_earlier, uint64_t *lost_blocks)
{
    const bool is_backup = !(flags & PFS_CLONE_NEW);
    struct pfs_keep_rule rule = keep ? *keep : (struct pfs_keep_rule){0};
    struct pfs_publisher_stats published;
    const struct pfs_root *root;
    int err = pfs_publish_once(p, &root);

    if (!err && is_backup)
        err = pfs_clone_state_note(to, root, source);
    pfs_publisher_stats(p, &published);
    *lost_blocks = published.lost_blocks;
    if (!err && has_earlier)
        err = check_earlier(source, to, lost_blocks);
    rule.is_suspended = *lost_blocks > 0;
    if (err)
        return err;
    if (is_backup)
        err = expire(source->volume, to, rule, root->generation);
    if (!err)
        err = pfs_publish_sweep(p);
    return pfs_obj_is_denied(err) ? 0 : err; /* the clone is valid, and its garbage stays */
}

int pfs_clone_out(struct pfs_volume *vol, struct pfs_objstore *to, unsigned flags,
                  const struct pfs_keep_rule *keep, pfs_clone_progress *progress, void *ctx,
                  struct pfs_clone_stats *stats)
{
    const struct pfs_obj_call call = {.cancel = pfs_cancel_flag()};
    char etag[PFS_OBJ_ETAG_MAX] = "";
    struct pfs_publisher_stats published;
    struct pfs_publisher *p;
    struct pfs_root root = {0};
    struct pfs_clone_source source;
    uint64_t held = 0, lost_blocks;
    bool earlier;
    int err;

    memset(stats, 0, sizeof(*stats));
    err = pass_barriers(vol);
    if (!err)
        err = find_root(vol, to, &call, &root, etag);
    earlier = *etag != '\0';
    if (!err && earlier && is_put_out(vol))
        err = pfs_fail(PFS_EFENCED,
                       "%s already holds a clone, which may be newer: another mount writes to the "
                       "volume now. Clone from that mount, or clone to another location",
                       to->url);
    if (!err)
        err = find_source(vol, &source);
    if (!err)
        err = claim(&source, to, &call, flags, &root, etag, &held);
    if (!err) {
        const struct pfs_publisher_config config = {.volume = vol,
                                                    .store = to,
                                                    .root = &root,
                                                    .etag = etag,
                                                    .hold = PFS_HOLD_CLONE,
                                                    .alone = true,
                                                    .rewinds =
                                                        !(flags & (PFS_CLONE_MOVE | PFS_CLONE_NEW)),
                                                    .progress = progress,
                                                    .ctx = ctx};

        err = pfs_publisher_create(&config, &p);
    }
    if (!err) {
        err = publish(p, &source, to, flags, keep, earlier, &lost_blocks);
        pfs_publisher_stats(p, &published);
        pfs_publisher_destroy(p);
        *stats = (struct pfs_clone_stats){.sequence = published.generation,
                                          .held = held,
                                          .branches = published.branches,
                                          .layers = published.layers,
                                          .layers_copied = published.layers_sent,
                                          .bytes = published.bytes,
                                          .bytes_copied = published.bytes_sent,
                                          .journal_copied = published.journal_sent,
                                          .lost_blocks = lost_blocks};
    }
    pfs_root_release(&root);
    return err;
}
