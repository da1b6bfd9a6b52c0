/* The writer's side of a branch's tail (journal_tail.h). While a branch has a tail, all its new
 * journal is appended there, by commits and by rounds alike. A round *takes* the tail's pieces into
 * the branch's list, so the next root lists them, and the tail continues after them.
 *
 *     state    means                                            next
 *     NONE     commits wait for a root                          OPEN, if that root has our offer
 *     OPEN     a piece may be appended                          SENDING; NONE, if a round ends it
 *     SENDING  one thread is storing the next piece             OPEN; BROKEN
 *     BROKEN   the next name is taken, or the journal is lost   NONE, when a round ends it
 *
 * A closer only breaks the tail. The root that would open another one tells whether this process is
 * fenced.
 *
 * Invariant: each root reaches all that a commit was told is stored. It either names the tail and
 * ends where the pieces that weren't taken begin, or the tail has ended and all were taken. */
#include <assert.h>
#include <stdlib.h>
#include <string.h>

#include "base/array.h"
#include "base/backoff.h"
#include "base/bytes.h"
#include "base/clock.h"
#include "fs/layout/journal_piece.h"
#include "fs/layout/journal_tail.h"
#include "fs/publish/publish_impl.h"

#define ROUND_PIECES (PFS_TAIL_MAX / 8) /* so many pieces start a round before its time */

void pfs_pub_tail_init(struct pub_tail *t)
{
    pthread_mutex_init(&t->mu, NULL);
    pthread_cond_init(&t->changed, NULL);
}

void pfs_pub_tail_release(struct pub_tail *t)
{
    pthread_mutex_destroy(&t->mu);
    pthread_cond_destroy(&t->changed);
    free(t->pieces);
}

/* --- appending -------------------------------------------------------------------------------- */

/* Read the durable journal from piece->ref.from on. If piece->ref.to is set, an earlier attempt has
 * chosen it. Errors: PFS_ECORRUPT the local journal can't supply the piece. */
static int cut_piece(struct pfs_publisher *p, struct pfs_store *store, struct pub_piece *piece)
{
    struct pfs_piece_ref *ref = &piece->ref;
    const pfs_lsn enough = ref->to ? ref->to : ref->from + pfs_pub_piece_bytes(p);
    int err;

    if (!ref->to)
        ref->to = pfs_min64(pfs_store_durable(store), pfs_pub_piece_limit(store, ref->from));
    if (ref->to <= ref->from || ref->from < pfs_store_journal_first(store))
        return PFS_ECORRUPT;
    err = pfs_pub_read_piece(store, piece);
    if (err)
        return err == PFS_ENOMEM ? err : PFS_ECORRUPT;
    ref->to = pfs_piece_find_end(ref, piece->raw.data, ref->from, enough, &piece->time_ns);
    return pfs_piece_is_valid(&piece->whose, ref, piece->raw.data) ? 0 : PFS_ECORRUPT;
}

/* piece->ref.to stays as it was unless a request was made. */
static int send_piece(struct pfs_publisher *p, const struct pub_branch *b, struct pub_piece *piece)
{
    const struct pfs_mirrored have = {.end = piece->ref.from};
    const pfs_lsn chosen = piece->ref.to;
    struct pfs_store *store;
    int err = pfs_mirror_borrow(p->config.volume, b->id, &have, &store);

    if (err || !store) /* a round finds out what has become of the branch */
        return PFS_ECORRUPT;
    err = cut_piece(p, store, piece);
    pfs_mirror_borrow_end(p->config.volume, store);
    if (!err)
        return pfs_pub_put_piece(p, piece);
    piece->ref.to = chosen;
    return err;
}

bool pfs_pub_tail_has_room(const struct pub_tail *t)
{
    return t->state == PUB_TAIL_OPEN && t->n_stored - t->n_listed < PFS_TAIL_MAX;
}

int pfs_pub_tail_append(struct pfs_publisher *p, struct pub_branch *b)
{
    struct pub_tail *t = &b->tail;
    struct pub_piece piece = {.ref = {.from = t->end, .to = t->unsure_end, .tail = t->id}};
    int err = pfs_array_grow(&t->pieces, t->n_pieces, 1, sizeof(*t->pieces));

    assert(pfs_pub_tail_has_room(t));
    if (err)
        return err;
    t->state = PUB_TAIL_SENDING;
    pthread_mutex_unlock(&t->mu);
    pfs_buf_init(&piece.raw, PFS_SEGMENT_SIZE);
    err = send_piece(p, b, &piece);
    pfs_buf_release(&piece.raw);
    pthread_mutex_lock(&t->mu);

    assert(t->state == PUB_TAIL_SENDING && t->end == piece.ref.from && t->id == piece.ref.tail);
    assert(!t->unsure_end || t->unsure_end == piece.ref.to || err == PFS_ECORRUPT);
    t->state = err == PFS_ECORRUPT ? PUB_TAIL_BROKEN : PUB_TAIL_OPEN;
    t->unsure_end = err ? piece.ref.to : 0;
    if (!err) {
        t->pieces[t->n_pieces++] = piece.ref;
        t->n_stored++;
        t->end = piece.ref.to;
        t->time_ns = piece.time_ns ? piece.time_ns : t->time_ns;
    }
    if (t->n_stored - t->n_listed >= ROUND_PIECES && p->runs)
        pfs_task_wake(p->tasks[PUB_JOURNAL]);
    pthread_cond_broadcast(&t->changed);
    return t->state == PUB_TAIL_BROKEN ? 0 : err;
}

/* --- rounds ----------------------------------------------------------------------------------- */

/* The caller holds t->mu. */
static int take_pieces(struct pfs_publisher *p, struct pub_branch *b)
{
    struct pub_tail *t = &b->tail;

    if (t->n_pieces == 0)
        return 0;
    assert(t->pieces[0].from == b->journal && t->pieces[t->n_pieces - 1].to == t->end);
    if (pfs_array_grow(&b->pieces, b->n_pieces, t->n_pieces, sizeof(*b->pieces)))
        return PFS_ENOMEM;
    memcpy(b->pieces + b->n_pieces, t->pieces, t->n_pieces * sizeof(*t->pieces));
    b->n_pieces += t->n_pieces;
    t->n_pieces = 0;
    b->journal = t->end;
    b->generation = p->root.generation;
    if (t->time_ns) {
        b->dated = t->end;
        b->dated_ns = t->time_ns;
    }
    return 0;
}

/* The caller holds t->mu. */
static int end_tail(struct pfs_publisher *p, struct pub_branch *b)
{
    struct pub_tail *t = &b->tail;
    int err;

    t->is_ending = true;
    while (t->state == PUB_TAIL_SENDING)
        pthread_cond_wait(&t->changed, &t->mu);
    t->is_ending = false;
    err = take_pieces(p, b);
    if (err)
        return err;
    t->state = PUB_TAIL_NONE;
    t->id = t->end = t->unsure_end = 0;
    return 0;
}

/* Layers that have overtaken the tail make the journal between the two unnecessary. */
static bool must_end(const struct pfs_publisher *p, const struct pub_branch *b)
{
    return b->tail.state == PUB_TAIL_BROKEN || b->flushed > b->tail.end || p->resends || p->leaving;
}

int pfs_pub_tail_take(struct pfs_publisher *p, struct pub_branch *b)
{
    int err;

    if (!b->tail.id)
        return 0;
    pthread_mutex_lock(&b->tail.mu);
    err = must_end(p, b) ? end_tail(p, b) : take_pieces(p, b);
    pthread_mutex_unlock(&b->tail.mu);
    return err;
}

int pfs_pub_tail_end(struct pfs_publisher *p, struct pub_branch *b)
{
    int err;

    pthread_mutex_lock(&b->tail.mu);
    err = end_tail(p, b);
    pthread_mutex_unlock(&b->tail.mu);
    return err;
}

int pfs_pub_tail_advance(struct pfs_publisher *p, struct pub_branch *b)
{
    struct pub_tail *t = &b->tail;
    int err = 0;

    pthread_mutex_lock(&t->mu);
    if (t->state == PUB_TAIL_SENDING && t->n_pieces == 0)
        pthread_cond_wait(&t->changed, &t->mu);
    if (t->state != PUB_TAIL_SENDING && t->n_pieces == 0)
        err = pfs_pub_tail_has_room(t) ? pfs_pub_tail_append(p, b) : end_tail(p, b);
    pthread_mutex_unlock(&t->mu);
    return err ? err : pfs_pub_tail_take(p, b);
}

/* --- roots ------------------------------------------------------------------------------------ */

/* A tail can only continue all that is uploaded. */
static bool may_open_at(const struct pfs_publisher *p, const struct pub_branch *b, pfs_lsn end)
{
    return !p->leaving && end >= pfs_max64(b->journal, b->flushed);
}

int pfs_pub_tail_draft(struct pfs_publisher *p, struct pub_branch *b, struct pfs_root_branch *entry)
{
    struct pub_tail *t = &b->tail;
    const pfs_lsn end = pfs_root_branch_end(entry);
    int err;

    /* Each offer has a new id, so the root of an earlier attempt opens nothing. */
    t->offered = !t->id && t->is_wanted && may_open_at(p, b, end) ? pfs_random_id() | 1 : 0;
    entry->tail = t->id ? t->id : t->offered;
    if (!t->id || end == b->journal)
        return 0;
    err = pfs_pub_tail_end(p, b);
    return err ? err : pfs_fail(PFS_EBUSY, "the root can't list all of the journal yet");
}

void pfs_pub_tail_adopt(struct pfs_publisher *p, struct pub_branch *b,
                        const struct pfs_root_branch *entry)
{
    struct pub_tail *t = &b->tail;
    const pfs_lsn end = pfs_root_branch_end(entry);

    pthread_mutex_lock(&t->mu);
    if (entry->tail && entry->tail == t->offered && may_open_at(p, b, end)) {
        assert(t->state == PUB_TAIL_NONE && t->n_pieces == 0);
        t->state = PUB_TAIL_OPEN;
        t->id = t->offered;
        t->end = b->journal = end;
        t->is_wanted = false;
    }
    t->offered = 0;
    if (end == b->journal)
        t->n_listed = t->n_stored - t->n_pieces;
    pthread_cond_broadcast(&t->changed);
    pthread_mutex_unlock(&t->mu);
}
