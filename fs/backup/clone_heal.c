#include "fs/backup/clone_heal.h"

#include <stdlib.h>
#include <string.h>

#include "base/cancel.h"
#include "base/checksum.h"
#include "fs/layout/fetch.h"
#include "fs/layout/journal_piece.h"
#include "fs/repair/object_check.h"
#include "fs/volume/mirror.h"

struct healing {
    const struct pfs_clone_source *source;
    struct pfs_objstore *to;
    struct pfs_path first_lost; /* the name and the fault of an object of the current state */
};

/* --- making objects again --------------------------------------------------------------------- */

/* The checksum in a piece's name tells whether the source still has the same journal there. */
static int encode_piece(struct pfs_store *branch, struct pfs_piece_ref piece, struct pfs_buf *out)
{
    const size_t len = (size_t)(piece.to - piece.from);
    const pfs_lsn first = pfs_store_hold_journal(branch, PFS_HOLD_CLONE, piece.from);
    void *raw = len <= PFS_SEGMENT_SIZE ? malloc(len) : NULL;
    int err = PFS_ENOENT;

    if (raw && pfs_segment_start(pfs_store_segments(branch), first) <= piece.from &&
        piece.to <= pfs_store_durable(branch))
        err = pfs_store_read_journal(branch, piece.from, piece.to, raw);
    (void)pfs_store_hold_journal(branch, PFS_HOLD_CLONE, PFS_LSN_MAX);
    if (!err && pfs_checksum(raw, len) != piece.checksum)
        err = PFS_ENOENT;
    if (!err)
        err = pfs_piece_encode(pfs_store_segments(branch), &piece, raw, out);
    free(raw);
    return err;
}

static int make_piece(struct pfs_volume *vol, const struct pfs_object_id *id, struct pfs_buf *out)
{
    struct pfs_store *branch;
    int err = pfs_mirror_borrow(vol, id->branch, &(struct pfs_mirrored){0}, &branch);

    if (err || !branch)
        return err ? err : PFS_ENOENT;
    err = encode_piece(branch, id->piece, out);
    pfs_mirror_borrow_end(vol, branch);
    return err;
}

static int read_volume_file(struct pfs_io *io, struct pfs_buf *out)
{
    size_t len;
    void *text;
    int err = pfs_io_read_file(io, "volume", PFS_VOLUME_FILE_MAX, &text, &len);

    if (err)
        return err;
    err = pfs_buf_add(out, text, len);
    free(text);
    return err;
}

/* The clone's store has manifests and catalog in memory (manifest_cache.h). The publisher has
 * compared them with the source's. */
static int send_object_again(void *ctx, const char *name)
{
    const struct pfs_obj_call call = {.cancel = pfs_cancel_flag()};
    const struct healing *h = ctx;
    struct pfs_object_id id;
    struct pfs_buf bytes;
    int err;

    pfs_object_parse(name, &id);
    pfs_buf_init(&bytes, PFS_PIECE_MAX + PFS_ROOT_TEXT_MAX);
    if (id.kind == PFS_OBJECT_PIECE)
        err = make_piece(h->source->volume, &id, &bytes);
    else if (strcmp(name, PFS_OBJECT_VOLUME) == 0)
        err = read_volume_file(h->source->io, &bytes);
    else
        err = pfs_obj_get(h->to, &call, name, 0, UINT64_MAX, &bytes, NULL);
    if (!err)
        err = pfs_obj_put(h->to, &call, name, bytes.data, bytes.len, PFS_OBJ_ALWAYS, NULL, NULL);
    pfs_buf_release(&bytes);
    return err;
}

static void note_lost(void *ctx, const char *name, const char *text)
{
    struct healing *h = ctx;

    if (!*h->first_lost.s)
        h->first_lost = pfs_path("%s: %s", name, text);
}

int pfs_clone_heal(const struct pfs_clone_source *source, struct pfs_objstore *to,
                   struct pfs_clone_stats *stats)
{
    struct healing h = {.source = source, .to = to};
    const struct pfs_object_check how = {.purpose = PFS_CHECK_TO_HEAL,
                                         .repairs = true,
                                         .repair_from = source->io,
                                         .backup = source->store,
                                         .send_again = send_object_again,
                                         .unusable = note_lost,
                                         .ctx = &h};
    struct pfs_object_check_result found = {0};
    const int err = pfs_check_objects(to, &how, &found);

    stats->lost_blocks = found.given_up;
    stats->resent = found.repaired;
    stats->lost_earlier = found.unusable_earlier;
    if (err || found.unusable == 0)
        return err;
    return pfs_fail(
        PFS_ECORRUPT,
        "%s has lost objects of an earlier generation, which couldn't be sent again (%s): "
        "try again, or back up to an empty location",
        to->url, h.first_lost.s);
}

/* --- an expiry that is under way -------------------------------------------------------------- */

struct revival {
    const struct pfs_object_list *objects;
    json_t *replaced; /* its keys name the objects of the state before */
    bool is_found;
};

static int note_revived(void *ctx, const struct pfs_needed_object *object)
{
    struct revival *r = ctx;

    r->is_found |= pfs_object_list_find(r->objects, object->name) &&
                   !json_object_get(r->replaced, object->name);
    return 0;
}

/* The objects of the replaced state are safe only if its own clone has passed this check; or if
 * that was an older program, whose expiry leaves stamps behind. */
int pfs_clone_check_expiry(struct pfs_objstore *to, const struct pfs_root *root,
                           const struct pfs_clone_state *replaced,
                           const struct pfs_object_list *objects)
{
    const bool is_of_older = replaced->note && !json_object_get(replaced->note, "incomplete");
    struct revival r = {.objects = objects, .replaced = json_object()};
    uint64_t complete;
    int err = pfs_expiry_last_complete(to, &complete);

    if (!err && replaced->root && (complete == replaced->number || is_of_older))
        err = pfs_root_walk(to, replaced->root, &(struct pfs_needs_walk){.names = r.replaced});
    if (!err)
        err = pfs_root_walk(to, root, &(struct pfs_needs_walk){.use = note_revived, .ctx = &r});
    json_decref(r.replaced);
    if (err || !r.is_found)
        return err;
    return pfs_fail(PFS_EAGAIN,
                    "%s: an expiry is under way, and may remove objects that this backup has found "
                    "there. Back up again when it has ended. If it was interrupted, complete it "
                    "first: pagefs backup expire %s",
                    to->url, pfs_shell_word(to->url).s);
}
