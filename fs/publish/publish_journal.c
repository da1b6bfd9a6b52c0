/* Uploads new durable journal as objects called pieces (journal_piece.h). A new piece includes and
 * replaces the previous piece, unless the previous piece is longer. So there are few pieces,
 * however slowly a branch is written, and each byte is uploaded only a few times.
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
#include "base/failpoint.h"
#include "base/log.h"
#include "fs/layout/journal_piece.h"
#include "fs/publish/publish_impl.h"
#include "fs/store/marks/marks.h"

#define JOIN_BYTES (UINT64_C(4) << 20) /* longer pieces aren't joined */

static int add_piece(struct pub_branch *b, const struct pfs_piece_ref *piece)
{
    if (pfs_array_grow(&b->pieces, b->n_pieces, 1, sizeof(*b->pieces)))
        return PFS_ENOMEM;
    b->pieces[b->n_pieces++] = *piece;
    return 0;
}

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
    return p->keeps || p->behind ? b->journal : pfs_max64(b->flushed, b->journal);
}

/* The next piece to upload, with its bytes in raw; piece->to is 0 if there is none. */
struct next {
    struct pfs_segment_id whose;
    struct pfs_piece_ref piece;
    unsigned joins;   /* number of earlier pieces that it replaces */
    bool damaged;     /* it can't be uploaded */
    pfs_lsn target;   /* upload everything up to here; set the first time */
    bool is_late;     /* there is no time for a piece */
    bool has_more;    /* but there is one */
    uint64_t time_ns; /* of its last record */
    uint64_t lag;
    struct pfs_buf raw;
};

/* Join earlier pieces with this one: those that aren't longer than what follows them; or, if pieces
 * are kept, all of a full segment. */
static void join(const struct pub_branch *b, bool full, uint64_t max_bytes, struct next *next)
{
    struct pfs_piece_ref *piece = &next->piece;

    while (next->joins < b->n_pieces) {
        const struct pfs_piece_ref *last = &b->pieces[b->n_pieces - 1 - next->joins];

        if (last->to != piece->from || pfs_segment_start(&next->whose, last->from) !=
                                           pfs_segment_start(&next->whose, piece->from))
            return;
        if (!full && (last->to - last->from > piece->to - piece->from ||
                      piece->to - last->from > pfs_min64(JOIN_BYTES, max_bytes)))
            return;
        piece->from = last->from;
        next->joins++;
    }
}

/* Joined pieces were read again from the local journal, which may lack them if the branch has left
 * this disk and come back. Only identical ones are uploaded again. */
static void leave_out(const struct pub_branch *b, struct next *next)
{
    struct pfs_piece_ref *piece = &next->piece;
    unsigned n = 0;
    pfs_lsn from = next->joins ? b->pieces[b->n_pieces - 1].to : piece->from;

    for (; n < next->joins; n++) {
        const struct pfs_piece_ref *old = &b->pieces[b->n_pieces - 1 - n];

        if (pfs_checksum(next->raw.data + (old->from - piece->from),
                         (size_t)(old->to - old->from)) != old->checksum)
            break;
        from = old->from;
    }
    next->joins = n;
    memmove(next->raw.data, next->raw.data + (from - piece->from), (size_t)(piece->to - from));
    piece->from = from;
}

/* Damaged journal isn't uploaded: layers contain it already, or will get it from memory. */
static int pass_over(const struct pub_branch *b, struct pfs_store *store, struct next *next)
{
    struct pfs_store_stats stats;

    next->damaged = true;
    pfs_log_warn(
        "remote",
        "branch %u: the journal here is damaged between LSN %s and %s; layers are uploaded instead",
        (unsigned)b->id, pfs_lsn_print(next->piece.from).s, pfs_lsn_print(next->piece.to).s);
    pfs_store_stats(store, &stats);
    return stats.flushed < next->piece.to ? pfs_store_flush(store) : 0;
}

/* End the piece with the record that reaches `enough`, and find its time. `from` is the start of a
 * record. Damage is left for the check that follows. */
static void end_at_record(struct next *next, pfs_lsn from, pfs_lsn enough)
{
    struct pfs_piece_ref *piece = &next->piece;
    struct pfs_record rec;

    for (pfs_lsn at = from; at + PFS_RECORD_HEADER <= piece->to; at += rec.len) {
        if (pfs_record_decode_header(next->raw.data + (at - piece->from), at, &rec))
            return;
        if (rec.op != PFS_OP_PAD)
            next->time_ns = rec.time_ns;
        if (at + rec.len >= enough && at + rec.len + PFS_RECORD_HEADER <= piece->to)
            piece->to = at + rec.len;
    }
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
    pfs_lsn segment_end;
    int err;

    from = pfs_max64(from, first);
    next->lag = pfs_store_head(store) - pfs_min64(from, pfs_store_head(store));
    b->reach = pfs_max64(b->reach, pfs_max64(from, b->needed));
    next->has_more = from < next->target;
    if (!next->has_more || next->is_late)
        return 0;
    segment_end = pfs_segment_start(&next->whose, from) + pfs_segment_size(&next->whose);
    next->piece = (struct pfs_piece_ref){.from = from, .to = pfs_min64(next->target, segment_end)};
    if (next->piece.to - from <= max_bytes)
        join(b, p->keeps && next->piece.to == segment_end, max_bytes, next);
    next->raw.len = 0;
    err = pfs_buf_reserve(&next->raw, next->piece.to - next->piece.from);
    if (!err)
        err = pfs_store_read_journal(store, next->piece.from, next->piece.to, next->raw.data);
    if (err)
        return err;
    leave_out(b, next);
    end_at_record(next, from, from + max_bytes);
    return pfs_piece_is_valid(&next->whose, &next->piece, next->raw.data)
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
        const size_t len = (size_t)(piece->to - piece->from);

        if (piece->to <= b->flushed)
            continue;
        same = piece->from >= pfs_segment_start(&next->whose, first) && piece->to <= next->target;
        next->raw.len = 0;
        if (same)
            err = pfs_buf_reserve(&next->raw, len);
        if (same && !err)
            err = pfs_store_read_journal(store, piece->from, piece->to, next->raw.data);
        same = same && !err && pfs_checksum(next->raw.data, len) == piece->checksum;
    }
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

    next->piece.to = 0;
    next->joins = 0;
    next->damaged = next->has_more = false;
    next->lag = 0;
    if (err || !store)
        return err;
    next->whose = *pfs_store_segments(store);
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

/* An object with this name and other bytes exists. It was left by an interrupted attempt and
 * compressed by another version of zstd, so its journal is the same. If it isn't, the object is
 * damaged, and is replaced. */
static int put_over(struct pfs_publisher *p, const struct next *next, const char *name,
                    const struct pfs_buf *object)
{
    const struct pfs_obj_call call = pfs_pub_call(p);
    struct pfs_buf there, raw;
    int err;

    pfs_buf_init(&there, PFS_PIECE_MAX);
    pfs_buf_init(&raw, PFS_SEGMENT_SIZE);
    err = pfs_obj_get(p->config.store, &call, name, 0, UINT64_MAX, &there, NULL);
    if (!err)
        err = pfs_piece_decode(name, &next->whose, &next->piece, there.data, there.len, &raw);
    if (err == PFS_ECORRUPT)
        err = pfs_obj_put(p->config.store, &call, name, object->data, object->len, PFS_OBJ_ALWAYS,
                          NULL, NULL);
    pfs_buf_release(&there);
    pfs_buf_release(&raw);
    return err;
}

static int send(struct pfs_publisher *p, struct pub_branch *b, struct next *next)
{
    char name[PFS_OBJ_NAME_SIZE];
    struct pfs_buf object;
    int err;

    pfs_buf_init(&object, PFS_PIECE_MAX);
    err = pfs_piece_encode(&next->whose, &next->piece, next->raw.data, &object);
    pfs_object_piece(name, b->id, &next->piece);
    if (!err)
        err = pfs_pub_put(p, name, object.data, object.len);
    if (err == PFS_EEXIST)
        err = put_over(p, next, name, &object);
    if (!err) {
        pthread_mutex_lock(&p->mu);
        p->stats.journal_sent += object.len;
        pthread_mutex_unlock(&p->mu);
        err = PFS_FAILPOINT("publish-piece-put");
    }
    pfs_buf_release(&object);
    return err;
}

static int send_piece(struct pfs_publisher *p, struct pub_branch *b, struct next *next)
{
    const uint64_t began_ns = pfs_mono_ns();
    int err = send(p, b, next);

    if (err) {
        pfs_pub_init_speed(p); /* a shorter piece may get through */
        return err;
    }
    p->stored_ns = pfs_mono_ns();
    pfs_pub_note_speed(p, next->piece.to - next->piece.from, p->stored_ns - began_ns);
    b->turn = ++p->turns;
    if (next->time_ns) {
        b->dated = next->piece.to;
        b->dated_ns = next->time_ns;
    }
    for (; next->joins > 0; next->joins--)
        drop_piece(p, b->id, &b->pieces[--b->n_pieces]);
    return add_piece(b, &next->piece);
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
    pfs_buf_init(&next.raw, PFS_SEGMENT_SIZE);
    while ((err = find_next_piece(p, b, &next)) == 0 && next.piece.to != 0) {
        err = next.damaged ? 0 : send_piece(p, b, &next);
        if (err)
            break;
        b->journal = next.piece.to;
        b->generation = p->root.generation;
        next.is_late = pfs_mono_ns() >= until_ns;
    }
    if (!next.has_more || pfs_max64(b->flushed, b->journal) >= b->needed)
        b->needed = 0;
    p->has_more |= next.has_more;
    b->reach = pfs_max64(b->reach, sent_to(p, b));
    if (!err)
        b->lag = next.lag;
    pfs_buf_release(&next.raw);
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

int pfs_pub_state(struct pfs_publisher *p, const struct pub_branch *b, const char *tag,
                  pfs_lsn flushed, struct pfs_root_branch *out)
{
    const struct pfs_root_branch *shown = pfs_root_find(&p->root, b->id);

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
    return 0;
}
