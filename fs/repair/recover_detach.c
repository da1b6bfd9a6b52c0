/* Decides whether a recovered volume keeps its safekeepers. If it doesn't, extends the data in the
 * store with the journal that the safekeepers still have. */
#include <assert.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/bytes.h"
#include "base/path.h"
#include "base/uuid.h"
#include "fs/layout/journal_piece.h"
#include "fs/layout/writer.h"
#include "fs/repair/recover_impl.h"
#include "fs/volume/volume_log.h"
#include "wal/record.h"

#define VOLUME_LOG_MAX ((size_t)256 << 20)

int pfs_recover_ask_which(const struct pfs_objstore *store, const char *why)
{
    return pfs_fail(
        PFS_ESTALE,
        "%s. Say what it is, for this volume or for its whole prefix: `pagefs recover --copy %s` "
        "makes it a volume of its own, --move takes the place of the original and fences it, and "
        "--same-place says that it is the original, under another name",
        why, pfs_shell_word(store->url).s);
}

int pfs_recover_ask_behind(const struct pfs_objstore *store, uint64_t sequence, uint64_t newest)
{
    return pfs_fail(PFS_ESTALE,
                    "%s is behind: its root has number %" PRIu64 ", but its safekeepers know of "
                    "number %" PRIu64 ". If it is a copy, `pagefs recover --copy %s` makes it a "
                    "volume of its own. If it is the volume itself, and its bucket was rolled "
                    "back, use --move instead",
                    store->url, sequence, newest, pfs_shell_word(store->url).s);
}

/* --- the decision ----------------------------------------------------------------------------- */

/* Set r->foreign. In doubt, the user's word counts. */
static int locate(struct recovery *r)
{
    const struct pfs_binding *b = &r->old.binding;
    bool same = !r->how->is_elsewhere && !r->is_clone;
    const int err =
        same && b->n_ids ? pfs_binding_probe(b, r->store, r->how->store_options, &same) : 0;

    r->foreign = err || !same;
    if (err == PFS_ECANCELED)
        return err;
    if (!r->foreign || r->how->as != PFS_RECOVER_IN_PLACE)
        return 0;
    return pfs_recover_ask_which(
        r->store, pfs_path("%s has the objects of the volume at %s", r->store->url, b->url).s);
}

/* The safekeepers are ahead of the root that was read. That proves nothing, and *is_ahead is
 * cleared, if the root has been replaced since. */
static int confirm(struct recovery *r, bool *is_ahead)
{
    struct pfs_obj_info info;
    const int err = *is_ahead ? pfs_obj_head(r->store, NULL, PFS_OBJECT_ROOT, &info) : 0;

    *is_ahead = *is_ahead && !err && strcmp(info.etag, r->etag) == 0;
    return err;
}

/* A root that is behind is a copy even under the volume's name, so it sets r->foreign. */
static int locate_by_safekeepers(struct recovery *r)
{
    const uint64_t newest = pfs_salvage_state(r->salvage)->root;
    int err;

    if (r->foreign || !r->old.generation || r->copied)
        return 0;
    r->foreign = r->old.vouched < newest;
    err = confirm(r, &r->foreign);
    if (err || !r->foreign || r->how->as != PFS_RECOVER_IN_PLACE)
        return err;
    return pfs_recover_ask_behind(r->store, r->old.vouched, newest);
}

/* Make a silent dry run. */
static int would_lose(const struct recovery *r, bool objects_only, bool *loses)
{
    struct pfs_recover how = *r->how;
    struct pfs_recovered out;
    int err;

    how.dry_run = true;
    how.objects_only = objects_only;
    how.branch = NULL;
    how.lost = NULL;
    how.copy = NULL;
    err = pfs_recover_store(r->store, &how, &out);
    *loses = err || out.lost > 0;
    return err == PFS_ENOENT && out.lost > 0 ? 0 : err;
}

/* Whether the journals may not continue what the store has: it has lost something, or the
 * safekeepers have dropped journal that the root lacks, as after a rollback of the bucket. */
static int find_gap(struct recovery *r, bool *gap)
{
    if (!r->intact)
        return would_lose(r, true, gap);
    *gap = false;
    for (unsigned i = 0; i < r->old.n_branches; i++)
        *gap |= pfs_salvage_first(r->salvage, r->old.branches[i].id) >
                pfs_root_branch_end(&r->old.branches[i]);
    return confirm(r, gap);
}

/* Sealing is irreversible. So unless the user accepts data loss, first check whether any data would
 * be lost. */
static int rehearse(struct recovery *r)
{
    bool loses = false;
    const int err = r->writes && !r->how->accept_loss ? would_lose(r, false, &loses) : 0;

    r->writes &= !loses;
    return err;
}

/* A safekeeper that doesn't answer may only be out of this machine's reach. */
static int decide_by_safekeepers(struct recovery *r)
{
    const struct pfs_salvage_state *state = pfs_salvage_state(r->salvage);
    const bool in_doubt = !state->quorum && !state->lost && !r->how->safekeepers_lost;
    bool gap;
    int err;

    if (r->how->as == PFS_RECOVER_UNUSED && *state->writer)
        return pfs_recover_ask_which(
            r->store, pfs_path("%s has the objects of the volume at %s, which is in use at %s",
                               r->store->url, r->old.binding.url, state->writer)
                          .s);
    if (in_doubt && r->foreign)
        return pfs_fail(PFS_EAGAIN,
                        "%s has the objects of the volume at %s, whose last commits can't be read "
                        "from its safekeepers (%s). Start them, or continue without them: run "
                        "`pagefs recover %s` with --copy, or with --move --safekeepers-lost",
                        r->store->url, r->old.binding.url, state->missing,
                        pfs_shell_word(r->store->url).s);
    if (in_doubt) {
        snprintf(r->out->no_quorum, sizeof(r->out->no_quorum), "%s", state->missing);
        return 0;
    }
    if (r->how->leaves && !r->how->takeover && *state->writer)
        return pfs_fail(PFS_EBUSY, "%s is in use at %s; unmount it there, and stop its pageservers",
                        r->store->url, state->writer);
    err = find_gap(r, &gap);
    r->out->detached = r->how->leaves || r->foreign || !state->quorum || !state->exists ||
                       state->sealed || state->damaged || gap;
    r->seals = r->out->detached && r->how->as != PFS_RECOVER_UNUSED;
    return err || !r->seals ? err : rehearse(r);
}

static int open_salvage(struct recovery *r, const struct pfs_catalog *c)
{
    const struct pfs_config members = {.now = c->safekeepers, .next = c->next_safekeepers};
    uint8_t uuid[16];
    int err = pfs_uuid_parse(r->intact ? r->old.uuid : r->volume.uuid_text, uuid);

    assert(!r->salvage && c->safekeepers.n > 0);
    if (err)
        return err;
    pfs_uuid_of_journals(uuid, c->incarnation, uuid);
    err = pfs_salvage_open(uuid, &members, &r->how->safekeepers, r->how->tls, &r->salvage);
    return err ? err : locate_by_safekeepers(r);
}

/* For a copy, the safekeepers are only asked if its place doesn't show that it is one. */
int pfs_rec_decide(struct recovery *r, struct pfs_catalog *c)
{
    const bool is_copy = r->how->as == PFS_RECOVER_COPY;
    int err;

    if (r->how->objects_only)
        return 0;
    r->is_clone = r->how->as == PFS_RECOVER_MOVED && c->safekeepers.n == 0 && !r->copied &&
                  pfs_writer_is_clone(&r->old);
    err = r->is_clone ? pfs_writer_source_journals(&r->old, c) : 0;
    if (err || c->safekeepers.n == 0)
        return err;
    err = locate(r);
    if (!err && !(is_copy && r->foreign))
        err = open_salvage(r, c);
    if (!err && is_copy && !r->foreign)
        pfs_rec_lost(r, "nothing shows that this is a copy. If it is the volume itself, it loses "
                        "all commits that only its safekeepers have");
    r->out->detached = !err && is_copy;
    if (!err && !is_copy)
        err = decide_by_safekeepers(r);
    if (is_copy || !r->out->detached) {
        pfs_salvage_close(r->salvage);
        r->salvage = NULL;
    }
    assert(!r->seals || (r->salvage && r->how->as != PFS_RECOVER_UNUSED));
    return err;
}

/* --- the catalog ------------------------------------------------------------------------------ */

static struct pfs_segment_id journal_of(const struct recovery *r, uint32_t branch)
{
    struct pfs_segment_id id = {.branch = branch, .size = r->how->segment_bytes};

    memcpy(id.uuid, r->volume.uuid, sizeof(id.uuid));
    return id;
}

static int read_catalog(struct recovery *r, const struct pfs_salvage_range *range,
                        struct pfs_catalog *out)
{
    const struct pfs_segment_id id = journal_of(r, 0);
    struct pfs_buf bytes;
    pfs_lsn end;
    int err;

    pfs_buf_init(&bytes, VOLUME_LOG_MAX);
    err = pfs_salvage_read(r->salvage, range->first, range->end, &bytes, &end);
    if (!err && end < range->end)
        err = pfs_fail(PFS_ECORRUPT, "it can't be read after LSN %s", pfs_lsn_print(end).s);
    if (!err)
        err = pfs_volume_log_catalog(&id, bytes.data, range->first, end, out);
    pfs_buf_release(&bytes);
    return err;
}

/* If another recovery has sealed the journals, the volume has gone on in new ones. An object tells
 * that from an earlier attempt at this place: it exists from the first seal until the new root. */
static int check_own_seal(struct recovery *r)
{
    const struct pfs_path own =
        pfs_path("%016" PRIx64 " %" PRIu64 " %" PRIu32 "\n", r->store->place, r->store->born_us,
                 r->catalog.incarnation);
    const size_t len = strlen(own.s);
    struct pfs_buf text;
    int err;

    if (!pfs_salvage_state(r->salvage)->sealed)
        return r->writes ? pfs_obj_put(r->store, NULL, PFS_OBJECT_SEALING, own.s, len,
                                       PFS_OBJ_ALWAYS, NULL, NULL)
                         : 0;
    pfs_buf_init(&text, sizeof(own.s));
    err = pfs_obj_get(r->store, NULL, PFS_OBJECT_SEALING, 0, UINT64_MAX, &text, NULL);
    if (err == PFS_ENOENT || (!err && (text.len != len || memcmp(text.data, own.s, len) != 0)))
        pfs_rec_lost(r,
                     "the volume was moved or recovered after this state. Its commits since then "
                     "are missing here, and its mounts aren't fenced: stop them");
    pfs_buf_release(&text);
    return err == PFS_ENOENT ? 0 : err;
}

/* Branch 0 is sealed first, so that no branches are added while the others are. */
int pfs_rec_salvage_catalog(struct recovery *r)
{
    const struct pfs_salvage_state *state = pfs_salvage_state(r->salvage);
    struct pfs_salvage_range range;
    struct pfs_catalog theirs;
    int err = r->seals ? check_own_seal(r) : 0;

    if (err || (err = pfs_salvage_choose(r->salvage, 0, r->seals && r->writes, &range)))
        return err;
    if (!state->quorum)
        pfs_rec_lost(r,
                     "later commits, branches and snapshots may be lost, since most safekeepers "
                     "are gone (%s)",
                     state->missing);
    else if (!range.complete || !range.end)
        pfs_rec_lost(r, "later branches and snapshots may be lost, since the safekeepers have lost "
                        "the volume's own journal");
    if (!range.end)
        return 0;
    err = read_catalog(r, &range, &theirs);
    if (err == PFS_ECORRUPT)
        pfs_rec_lost(r, "later branches and snapshots may be lost: %s", pfs_err_message());
    if (err)
        return err == PFS_ECORRUPT ? 0 : err;
    if (theirs.generation >= r->catalog.generation && theirs.safekeepers.n > 0) {
        pfs_catalog_release(&r->catalog);
        r->catalog = theirs;
    } else {
        pfs_catalog_release(&theirs);
    }
    return 0;
}

/* --- branches --------------------------------------------------------------------------------- */

/* Move the way's tail and time past the piece's records. False: they don't continue it, as with a
 * safekeeper that has missed an election. */
static bool continues(struct rec_way *way, const struct pfs_segment_id *id,
                      const struct pfs_piece_ref *piece, const unsigned char *bytes)
{
    struct pfs_record rec;

    if (!pfs_piece_is_valid(id, piece, bytes))
        return false;
    for (pfs_lsn at = piece->from; at + PFS_RECORD_HEADER <= piece->to; at += rec.len) {
        if (pfs_record_decode_header(bytes + (at - piece->from), at, &rec) ||
            (way->tail && rec.prev && rec.prev != way->tail))
            return false;
        way->tail = rec.checksum;
        if (rec.op != PFS_OP_PAD)
            way->when_ns = rec.time_ns;
    }
    return true;
}

/* An object of that name has the same journal, or is damaged. */
static int add_piece(struct recovery *r, const struct pfs_segment_id *id,
                     struct pfs_piece_ref *piece, const void *bytes, struct pfs_root_branch *b)
{
    char name[PFS_OBJ_NAME_SIZE];
    struct pfs_piece_ref *all;
    struct pfs_buf object;
    int err;

    assert(piece->from == pfs_root_branch_end(b) && piece->to > piece->from);
    pfs_buf_init(&object, PFS_PIECE_MAX);
    err = r->writes ? pfs_piece_encode(id, piece, bytes, &object) : 0;
    pfs_object_piece(name, b->id, piece);
    if (!err && r->writes)
        err =
            pfs_obj_put(r->store, NULL, name, object.data, object.len, PFS_OBJ_ALWAYS, NULL, NULL);
    pfs_buf_release(&object);
    if (err)
        return err;
    all = realloc(b->pieces, (b->n_pieces + 1) * sizeof(*all));
    if (!all)
        return pfs_fail(PFS_ENOMEM, "out of memory");
    b->pieces = all;
    b->pieces[b->n_pieces++] = *piece;
    return 0;
}

/* Add a piece for each segment, up to `end` or to the first that doesn't fit. They come from a
 * disk, or from the safekeepers if that is NULL. */
static int extend(struct recovery *r, struct pfs_volume_dir *disk, struct rec_way *way, pfs_lsn end)
{
    const struct pfs_segment_id id = journal_of(r, way->ref.id);
    struct pfs_piece_ref piece = {.to = pfs_root_branch_end(&way->ref)};
    struct pfs_buf bytes;
    int err = 0;

    pfs_buf_init(&bytes, PFS_SEGMENT_SIZE);
    while (!err && piece.to < end && way->ref.n_pieces < PFS_ROOT_PIECE_MAX) {
        const pfs_lsn segment_end = pfs_segment_start(&id, piece.to) + pfs_segment_size(&id);

        piece.from = piece.to;
        bytes.len = 0;
        piece.to = pfs_min64(end, segment_end);
        err = disk ? pfs_piece_read(pfs_volume_dir_io(disk), &id, &piece, &bytes)
                   : pfs_salvage_read(r->salvage, piece.from, piece.to, &bytes, &piece.to);
        if (err || piece.to == piece.from || !continues(way, &id, &piece, bytes.data))
            break;
        err = add_piece(r, &id, &piece, bytes.data, &way->ref);
    }
    pfs_buf_release(&bytes);
    return err;
}

int pfs_rec_seal_branch(struct recovery *r, const struct pfs_branch_ref *ref)
{
    struct pfs_salvage_range range;

    return r->seals && r->writes && ref->made
               ? pfs_salvage_choose(r->salvage, ref->id, true, &range)
               : 0;
}

int pfs_rec_salvage_branch(struct recovery *r, const struct pfs_branch_ref *ref,
                           struct pfs_salvage_range *out)
{
    const struct pfs_segment_id id = journal_of(r, ref->id);
    const int err = pfs_salvage_choose(r->salvage, ref->id, r->seals && r->writes, out);
    struct pfs_path has = {"nothing"};

    if (err)
        return err;
    if (out->end)
        has = pfs_path("journal from LSN %s to %s", pfs_lsn_print(out->first).s,
                       pfs_lsn_print(out->end).s);
    pfs_rec_copy(r, pfs_path("branch %s: the safekeepers have %s", pfs_rec_name(ref), has.s).s);
    pfs_rec_report_disks(r, &id, ref);
    if (ref->replicated && pfs_salvage_state(r->salvage)->quorum && (!out->complete || !out->end))
        pfs_rec_lost(r,
                     "later commits of branch %s may be lost, since the safekeepers have lost "
                     "its journal",
                     pfs_rec_name(ref));
    return 0;
}

/* One disk may go on where another ends. */
static int extend_from_disks(struct recovery *r, struct rec_way *way, pfs_lsn limit)
{
    const struct pfs_segment_id id = journal_of(r, way->ref.id);
    int err = 0;

    for (unsigned i = 0; i < r->n_disks && !err; i++) {
        pfs_lsn end;
        struct pfs_volume_dir *disk = pfs_rec_disk_after(r, &id, way, limit, &end);

        if (!disk)
            break;
        err = extend(r, disk, way, end);
    }
    return err;
}

int pfs_rec_extend(struct recovery *r, const struct pfs_salvage_range *range, struct rec_way *way)
{
    int err = extend_from_disks(r, way, range->first);

    if (!err)
        err = extend(r, NULL, way, range->end);
    if (err)
        return err;
    /* What a majority lacks was never committed. */
    return extend_from_disks(r, way, range->complete && range->end ? range->end : PFS_LSN_MAX);
}
