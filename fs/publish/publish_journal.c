/* Uploads new durable journal as objects called pieces (journal_piece.h). A new piece includes and
 * replaces the previous piece, unless the previous piece is longer. So there are few pieces,
 * however slowly a branch is written, and each byte is uploaded only a few times.
 *
 * If the branch has a tail (publish_tail.c), its new pieces come from there. Long ones stay as they
 * are. Short ones, which commits have made, are combined in the same way afterwards.
 *
 * Journal is kept locally until a root object covers it (mirror.h). The uploaded journal can still
 * have a gap, because nothing retains journal between two runs of a backup, and a disk may damage
 * it. The root then covers the branch up to the gap, until the layers that fill it are uploaded.
 *
 * If the catalog says so (keep_journal), all journal is uploaded, even if layers cover it, and
 * pieces to which the root no longer refers are retained; the pieces of a full segment are combined
 * into one. */
#include <stdlib.h>
#include <string.h>

#include "base/array.h"
#include "base/bytes.h"
#include "base/checksum.h"
#include "base/clock.h"
#include "base/log.h"
#include "fs/layout/journal_piece.h"
#include "fs/publish/publish_impl.h"
#include "fs/store/marks/marks.h"

#define JOIN_BYTES  (UINT64_C(4) << 20)   /* longer pieces aren't joined */
#define SHORT_BYTES (UINT64_C(256) << 10) /* shorter pieces of a tail are combined */

static void drop_piece(struct pfs_publisher *p, uint32_t id, const struct pfs_piece_ref *piece)
{
    char name[PFS_OBJ_NAME_SIZE];

    pfs_object_piece(name, id, piece);
    pfs_pub_drop(p, name);
}

void pfs_pub_drop_pieces(struct pfs_publisher *p, struct pub_branch *b, pfs_lsn flushed)
{
    unsigned n = 0;

    for (; n < b->n_pieces && b->pieces[n].to <= flushed; n++) {
        if (!p->keeps)
            drop_piece(p, b->id, &b->pieces[n]);
        else if (b->pieces[n].to + PFS_SEGMENT_SIZE > b->journal)
            break; /* it may still be absorbed by a longer one */
    }
    b->n_pieces -= n;
    if (n > 0 && b->n_pieces > 0)
        memmove(b->pieces, b->pieces + n, b->n_pieces * sizeof(*b->pieces));
}

/* --- reading ---------------------------------------------------------------------------------- */

/* The LSN below which nothing must be uploaded. It is covered by layers, unless the root keeps
 * referring to older ones. */
static pfs_lsn sent_to(const struct pfs_publisher *p, const struct pub_branch *b)
{
    return p->keeps || p->behind || b->tail.id ? b->journal : pfs_max64(b->flushed, b->journal);
}

/* The next piece to upload; piece.ref.to is 0 if there is none. */
struct next {
    struct pub_piece piece;
    unsigned at;    /* the number of the branch's pieces before it */
    unsigned joins; /* how many of the last of these it replaces */
    bool damaged;   /* it can't be uploaded */
    pfs_lsn target; /* upload everything up to here; set the first time */
    bool is_late;   /* there is no time for a piece */
    bool has_more;  /* but there is one */
    uint64_t lag;
};

/* Whether a piece of a tail is to be replaced. Kept pieces need a name that says where they end. */
static bool is_temporary(const struct pfs_publisher *p, const struct pfs_piece_ref *piece)
{
    return piece->tail && (p->keeps || piece->to - piece->from < SHORT_BYTES);
}

/* Join earlier pieces with this one: temporary ones, and those that aren't longer than what follows
 * them; or, if pieces are kept, all of a full segment. */
static void join(const struct pfs_publisher *p, const struct pub_branch *b,
                 const struct pfs_store *store, struct next *next)
{
    struct pfs_piece_ref *piece = &next->piece.ref;
    const pfs_lsn segment_end = pfs_pub_piece_limit(store, piece->from);
    const uint64_t max_bytes = pfs_min64(JOIN_BYTES, pfs_pub_piece_bytes(p));
    const bool full = p->keeps && piece->to == segment_end;

    while (next->joins < next->at) {
        const struct pfs_piece_ref *last = &b->pieces[next->at - 1 - next->joins];
        const bool is_short =
            is_temporary(p, last) || last->to - last->from <= piece->to - piece->from;

        if (last->to != piece->from || pfs_pub_piece_limit(store, last->from) != segment_end)
            return;
        if (!full && (!is_short || piece->to - last->from > max_bytes))
            return;
        piece->from = last->from;
        next->joins++;
    }
}

/* Whether the journal that was read contains this piece. */
static bool has_bytes_of(const struct pub_piece *piece, const struct pfs_piece_ref *old)
{
    return pfs_checksum(piece->raw.data + (old->from - piece->ref.from),
                        (size_t)(old->to - old->from)) == old->checksum;
}

/* Joined pieces were read again from the local journal, which may lack them if the branch has left
 * this disk and come back. Only identical ones are uploaded again. */
static void leave_out(const struct pub_branch *b, struct next *next)
{
    struct pub_piece *piece = &next->piece;
    unsigned n = 0;
    pfs_lsn from = next->joins ? b->pieces[next->at - 1].to : piece->ref.from;

    for (; n < next->joins && has_bytes_of(piece, &b->pieces[next->at - 1 - n]); n++)
        from = b->pieces[next->at - 1 - n].from;
    next->joins = n;
    memmove(piece->raw.data, piece->raw.data + (from - piece->ref.from),
            (size_t)(piece->ref.to - from));
    piece->ref.from = from;
}

/* Damaged journal isn't uploaded: layers contain it already, or will get it from memory. */
static int pass_over(const struct pub_branch *b, struct pfs_store *store, struct next *next)
{
    const struct pfs_piece_ref *ref = &next->piece.ref;
    struct pfs_store_stats stats;

    next->damaged = true;
    pfs_log_warn(
        "remote",
        "branch %u: the journal here is damaged between LSN %s and %s; layers are uploaded instead",
        (unsigned)b->id, pfs_lsn_print(ref->from).s, pfs_lsn_print(ref->to).s);
    pfs_store_stats(store, &stats);
    return stats.flushed < ref->to ? pfs_store_flush(store) : 0;
}

/* Layers have overtaken the journal, so they have the newest data. */
static void date_by_layers(struct pub_branch *b, struct pfs_store *store)
{
    struct pfs_time_mark mark;

    if (b->flushed <= b->dated)
        return;
    b->dated = b->flushed;
    b->dated_ns = pfs_marks_at_lsn(store, b->flushed, &mark) ? 0 : mark.time_ns;
}

static int read_next(struct pfs_publisher *p, struct pub_branch *b, struct pfs_store *store,
                     pfs_lsn from, struct next *next)
{
    /* Journal that the root doesn't show yet would have to be uploaded again after a crash. */
    const pfs_lsn first = pfs_store_hold_journal(store, p->config.hold, pfs_min64(from, b->end));
    const uint64_t max_bytes = pfs_pub_piece_bytes(p);
    struct pub_piece *piece = &next->piece;
    int err;

    from = pfs_max64(from, first);
    next->lag = pfs_store_head(store) - pfs_min64(from, pfs_store_head(store));
    b->reach = pfs_max64(b->reach, pfs_max64(from, b->needed));
    next->has_more = from < next->target;
    if (!next->has_more || next->is_late || b->tail.id)
        return 0;
    piece->ref = (struct pfs_piece_ref){
        .from = from, .to = pfs_min64(next->target, pfs_pub_piece_limit(store, from))};
    next->at = b->n_pieces;
    if (piece->ref.to - from <= max_bytes)
        join(p, b, store, next);
    err = pfs_pub_read_piece(store, piece);
    if (err)
        return err;
    leave_out(b, next);
    piece->ref.to =
        pfs_piece_find_end(&piece->ref, piece->raw.data, from, from + max_bytes, &piece->time_ns);
    return pfs_piece_is_valid(&piece->whose, &piece->ref, piece->raw.data)
               ? 0
               : pass_over(b, store, next);
}

/* The previous clone at this place may come from another volume that was made from the same clone
 * and has diverged. Only pieces identical to the local journal count as uploaded. */
static int check_pieces(struct pfs_publisher *p, struct pub_branch *b, struct pfs_store *store,
                        struct next *next)
{
    const pfs_lsn first = pfs_store_hold_journal(store, p->config.hold, b->flushed);
    unsigned n = 0;
    int err = 0;

    for (bool same = true; n < b->n_pieces && same && !err; n += same) {
        const struct pfs_piece_ref *piece = &b->pieces[n];

        if (piece->to <= b->flushed)
            continue;
        same = piece->from >= pfs_segment_start(pfs_store_segments(store), first) &&
               piece->to <= next->target;
        next->piece.ref = *piece;
        if (same)
            err = pfs_pub_read_piece(store, &next->piece);
        same = same && !err && has_bytes_of(&next->piece, piece);
    }
    next->piece.ref.to = 0;
    b->n_pieces = n;
    b->journal = pfs_max64(b->flushed, n ? b->pieces[n - 1].to : 0);
    b->checked = !err;
    return err;
}

/* When the branch is first inspected, decide how far to upload. With max_lag_ns the journal is
 * synced here, so that writers who wait for the upload don't also wait for the next sync. */
static int set_target(struct pfs_publisher *p, struct pub_branch *b, struct pfs_store *store,
                      struct next *next)
{
    const bool syncs = b->needed == PFS_LSN_MAX || p->config.max_lag_ns;
    const int err = syncs ? pfs_store_sync(store, pfs_store_head(store)) : 0;

    next->target = pfs_store_durable(store);
    b->needed = pfs_min64(b->needed, next->target);
    if (p->config.hold == PFS_HOLD_HOME) {
        pfs_store_note_uploaded(store, b->end); /* it may have been opened offline */
        date_by_layers(b, store);
    }
    return err;
}

/* Look at the branch again to find the next piece. */
static int find_next_piece(struct pfs_publisher *p, struct pub_branch *b, struct next *next)
{
    pfs_lsn from = sent_to(p, b);
    const struct pfs_mirrored have = {
        .end = p->config.hold == PFS_HOLD_CLONE && !b->checked ? 0 : from};
    struct pfs_store *store;
    int err = pfs_pub_borrow(p, b, &have, &store);

    next->piece.ref.to = 0;
    next->joins = 0;
    next->damaged = next->has_more = false;
    next->lag = 0;
    if (err || !store)
        return err;
    if (next->target == 0)
        err = set_target(p, b, store, next);
    if (!err && p->config.hold == PFS_HOLD_CLONE && !b->checked) {
        err = check_pieces(p, b, store, next);
        from = sent_to(p, b);
    }
    if (!err)
        err = read_next(p, b, store, from, next);
    pfs_mirror_borrow_end(p->config.volume, store);
    return err;
}

/* --- uploading -------------------------------------------------------------------------------- */

/* Upload the piece, and put it into the branch's list, in place of those that it has joined. */
static int send_piece(struct pfs_publisher *p, struct pub_branch *b, struct next *next)
{
    const unsigned first = next->at - next->joins;
    int err = pfs_array_grow(&b->pieces, b->n_pieces, 1, sizeof(*b->pieces));

    if (!err)
        err = pfs_pub_put_piece(p, &next->piece);
    if (err)
        return err;
    for (unsigned i = first; i < next->at; i++)
        drop_piece(p, b->id, &b->pieces[i]);
    memmove(b->pieces + first + 1, b->pieces + next->at,
            (b->n_pieces - next->at) * sizeof(*b->pieces));
    b->pieces[first] = next->piece.ref;
    b->n_pieces = b->n_pieces - next->joins + 1;
    return 0;
}

/* Upload the piece that find_next_piece() has found, or have the tail bring one. */
static int send_next(struct pfs_publisher *p, struct pub_branch *b, struct next *next)
{
    int err = 0;

    if (!next->damaged) {
        err = b->tail.id ? pfs_pub_tail_advance(p, b) : send_piece(p, b, next);
        b->turn = err ? b->turn : ++p->turns;
    }
    if (err || next->piece.ref.to == 0)
        return err;
    if (!next->damaged && next->piece.time_ns) {
        b->dated = next->piece.ref.to;
        b->dated_ns = next->piece.time_ns;
    }
    b->journal = next->piece.ref.to;
    b->generation = p->root.generation;
    return 0;
}

/* Read a replacement for the temporary piece b->pieces[i] and those that it joins. Returns false if
 * that isn't worth it, or if the local journal lacks the piece. */
static bool read_combined(struct pfs_publisher *p, const struct pub_branch *b, unsigned i,
                          struct next *next)
{
    const struct pfs_piece_ref *last = &b->pieces[i];
    struct pfs_store *store;
    bool is_read;

    if (pfs_mirror_borrow(p->config.volume, b->id, NULL, &store) || !store)
        return false;
    next->piece.ref = (struct pfs_piece_ref){.from = last->from, .to = last->to};
    next->at = i;
    next->joins = 0;
    join(p, b, store, next);
    is_read = (next->joins > 0 || p->keeps) &&
              next->piece.ref.from >= pfs_store_journal_first(store) &&
              pfs_pub_read_piece(store, &next->piece) == 0 && has_bytes_of(&next->piece, last);
    pfs_mirror_borrow_end(p->config.volume, store);
    if (!is_read)
        return false;
    leave_out(b, next);
    next->at++;
    next->joins++;
    return next->joins > 1 || p->keeps;
}

/* Replace the temporary pieces by few longer ones, so that roots stay short. */
static int combine(struct pfs_publisher *p, struct pub_branch *b, struct next *next)
{
    int err = 0;

    for (unsigned i = b->n_pieces; i-- > 0 && !err;) {
        if (!is_temporary(p, &b->pieces[i]) || !read_combined(p, b, i, next))
            continue;
        err = send_piece(p, b, next);
        i = next->at - next->joins;
    }
    return err;
}

/* Plan with the first manifest of a new branch. */
static int plan_new(struct pfs_publisher *p, struct pub_branch *b)
{
    int err = pfs_pub_send_first(p, b);

    pthread_mutex_lock(&p->mu);
    strcpy(b->tag, b->sent.tag);
    b->flushed = b->sent.flushed;
    b->serial = b->sent.serial;
    pthread_mutex_unlock(&p->mu);
    return err;
}

int pfs_pub_send_journal(struct pfs_publisher *p, struct pub_branch *b, uint64_t until_ns)
{
    struct next next = {.is_late = until_ns == 0};
    int err = b->tag[0] ? 0 : plan_new(p, b);

    if (err || !b->tag[0]) { /* it is damaged, or being deleted */
        b->needed = 0;
        return err;
    }
    pfs_buf_init(&next.piece.raw, PFS_SEGMENT_SIZE);
    while ((err = find_next_piece(p, b, &next)) == 0 && next.has_more && !next.is_late) {
        err = send_next(p, b, &next);
        if (err)
            break;
        next.is_late = pfs_mono_ns() >= until_ns;
    }
    if (!err && p->config.hold == PFS_HOLD_HOME)
        err = combine(p, b, &next);
    if (!next.has_more || pfs_max64(b->flushed, b->journal) >= b->needed)
        b->needed = 0;
    p->has_more |= next.has_more;
    b->reach = pfs_max64(b->reach, sent_to(p, b));
    if (!err)
        b->lag = next.lag;
    pfs_buf_release(&next.piece.raw);
    return err;
}

/* --- uploaded pieces -------------------------------------------------------------------------- */

/* The number of layers in the manifest `tag`; 0: not known. */
static uint64_t count_layers(struct pfs_publisher *p, const struct pub_branch *b,
                             const struct pfs_root_branch *shown, const char *tag)
{
    uint64_t n = shown && strcmp(shown->manifest, tag) == 0 ? shown->n_layers : 0;

    pthread_mutex_lock(&p->mu);
    if (n == 0 && strcmp(b->sent.tag, tag) == 0)
        n = b->sent.layers.n;
    pthread_mutex_unlock(&p->mu);
    return n;
}

int pfs_pub_state(struct pfs_publisher *p, struct pub_branch *b, const char *tag, pfs_lsn flushed,
                  struct pfs_root_branch *out)
{
    const struct pfs_root_branch *shown = pfs_root_find(&p->root, b->id);
    int err;

    *out = (struct pfs_root_branch){.id = b->id,
                                    .flushed = flushed,
                                    .generation = b->generation,
                                    .pieces = calloc(b->n_pieces + 1, sizeof(*out->pieces))};
    if (!out->pieces)
        return pfs_fail(PFS_ENOMEM, "out of memory");
    strcpy(out->manifest, tag);
    for (unsigned i = 0; i < b->n_pieces && out->n_pieces < PFS_ROOT_PIECE_MAX; i++) {
        const struct pfs_piece_ref *piece = &b->pieces[i];

        if (piece->to <= flushed)
            continue;
        if (out->n_pieces ? piece->from != pfs_root_branch_end(out) : piece->from > flushed)
            break; /* a gap */
        out->pieces[out->n_pieces++] = *piece;
    }
    if (p->config.hold == PFS_HOLD_CLONE) /* a backup's generation has a time of its own */
        return 0;
    out->n_layers = count_layers(p, b, shown, tag);
    if (b->dated <= pfs_root_branch_end(out))
        out->newest_ns = b->dated_ns;
    else if (shown)
        out->newest_ns = shown->newest_ns;
    err = pfs_pub_tail_draft(p, b, out);
    if (err)
        free(out->pieces);
    return err;
}
