/* Finds out how far a branch's journal can be recovered from its pieces in object storage
 * (journal_piece.h). There may be surplus pieces: left by failed attempts, contained in longer
 * ones, or uploaded by a writer after it was fenced. Each record contains the checksum of the
 * previous one, which shows which pieces follow each other. The last root shows which pieces belong
 * to the valid writer. */
#include <stdlib.h>
#include <string.h>

#include "base/bytes.h"
#include "base/checksum.h"
#include "base/parallel.h"
#include "fs/layout/journal_piece.h"
#include "fs/repair/recover_impl.h"
#include "wal/record.h"

#define THREADS 4

/* --- one piece -------------------------------------------------------------------------------- */

struct piece_check {
    struct recovery *r;
    struct rec_branch *b;
    const struct rec_line *line;
    struct pfs_segment_id whose;
    pfs_lsn base;  /* everything below is in layers */
    uint64_t prev; /* checksum of the last record before `base`; 0: not known */
};

static bool same(uint64_t a, uint64_t b)
{
    return a == 0 || b == 0 || a == b;
}

/* Check that a piece that overlaps the known one contains it completely, with the same bytes. */
static bool agrees(const struct piece_check *l, const struct rec_piece *p, const unsigned char *raw)
{
    const struct pfs_piece_ref *known = &l->line->piece;

    if (p->ref.from >= known->to || p->ref.to <= known->from)
        return true;
    return p->ref.from <= known->from && p->ref.to >= known->to &&
           pfs_checksum(raw + (known->from - p->ref.from), (size_t)(known->to - known->from)) ==
               known->checksum;
}

/* Read the records. *fits: one ends at base and has the checksum prev. Errors: PFS_ECORRUPT. */
static int read_records(const struct piece_check *l, struct rec_piece *p, const unsigned char *raw,
                        bool *fits)
{
    const uint64_t size = pfs_segment_size(&l->whose);
    bool has_known_end = l->line->known_end <= p->ref.from || l->line->known_end > p->ref.to;
    struct pfs_record rec;
    pfs_lsn at = p->ref.from;

    p->before = p->last = p->time_ns = 0;
    *fits = false;
    while (at < p->ref.to) {
        const uint64_t left = size - pfs_segment_offset(&l->whose, at), rest = p->ref.to - at;

        if (at == l->base && p->last)
            *fits = same(p->last, l->prev);
        if (left < PFS_RECORD_HEADER) {
            *fits |= at == l->base && !p->last;
            at += left;
            continue;
        }
        if (rest < PFS_RECORD_HEADER ||
            pfs_record_decode_header(raw + (at - p->ref.from), at, &rec) || rec.len > rest ||
            (p->last && !same(rec.prev, p->last)))
            return pfs_fail(PFS_ECORRUPT, "no record at LSN %s", pfs_lsn_print(at).s);
        if (!p->last)
            p->before = rec.prev;
        if (at == l->base && !p->last)
            *fits = same(rec.prev, l->prev);
        p->last = rec.checksum;
        if (rec.op != PFS_OP_PAD)
            p->time_ns = pfs_max64(p->time_ns, rec.time_ns);
        at += rec.len;
        has_known_end |= at == l->line->known_end && same(rec.checksum, l->line->known_end_prev);
    }
    p->strange = !has_known_end || !agrees(l, p, raw);
    return 0;
}

/* Errors: PFS_ENOENT, PFS_ECORRUPT the piece is useless; those of the store. */
static int read_piece(const struct piece_check *l, struct rec_piece *p, bool *fits)
{
    char name[PFS_OBJ_NAME_SIZE];
    struct pfs_buf data, raw;
    int err;

    pfs_buf_init(&data, PFS_PIECE_MAX);
    pfs_buf_init(&raw, PFS_SEGMENT_SIZE);
    pfs_object_piece(name, l->b->id, &p->ref);
    err = pfs_obj_get(l->r->store, NULL, name, 0, UINT64_MAX, &data, NULL);
    if (!err)
        err = pfs_piece_decode(name, &l->whose, &p->ref, data.data, data.len, &raw);
    if (!err)
        err = read_records(l, p, raw.data, fits);
    pfs_buf_release(&data);
    pfs_buf_release(&raw);
    return err;
}

static int check_piece(void *ctx, unsigned i)
{
    const struct piece_check *l = ctx;
    struct rec_piece *p = &l->b->pieces[i];
    const bool first = p->ref.from <= l->base;
    bool fits = false;
    int err;

    p->reached = false;
    if (p->ref.to <= l->base || p->ref.to > l->line->limit || (p->read && !first))
        return 0;
    err = read_piece(l, p, &fits);
    if (err && err != PFS_ENOENT && err != PFS_ECORRUPT)
        return err;
    p->read = true;
    p->right = !err;
    p->reached = !err && first && fits && !p->strange;
    return 0;
}

/* --- the path through the pieces -------------------------------------------------------------- */

struct end {
    pfs_lsn to;
    int piece;
};

static int cmp_end(const void *a, const void *b)
{
    const struct end *x = a, *y = b;

    if (x->to != y->to)
        return x->to > y->to ? 1 : -1;
    return x->piece - y->piece;
}

/* Find the longest reachable piece that p continues; -1: none. */
static int find_before(const struct rec_branch *b, const struct end *ends,
                       const struct rec_piece *p)
{
    unsigned lo = 0, hi = b->n_pieces;

    while (lo < hi) {
        const unsigned mid = lo + (hi - lo) / 2;

        if (ends[mid].to < p->ref.from)
            lo = mid + 1;
        else
            hi = mid;
    }
    for (; lo < b->n_pieces && ends[lo].to == p->ref.from; lo++) {
        const struct rec_piece *before = &b->pieces[ends[lo].piece];

        if (before->reached && same(before->tail, p->before))
            return ends[lo].piece;
    }
    return -1;
}

/* Whether the path to p is better than the one to `best`. The right path contains the known piece.
 * If that doesn't decide, there may be two paths, and the fenced writer wrote the older one. */
static bool is_better(const struct rec_line *line, const struct rec_piece *p,
                      const struct rec_piece *best)
{
    const pfs_lsn known = pfs_max64(line->known_end, line->piece.to);

    if (!best || (p->ref.to >= known) != (best->ref.to >= known))
        return !best || p->ref.to >= known;
    return p->when != best->when ? p->when > best->when : p->ref.to > best->ref.to;
}

/* Visit the pieces in the order in which they begin, so that each one comes after all that it may
 * continue. Returns the last piece of the best path, or -1. */
static int find_way(const struct piece_check *l, const struct end *ends)
{
    const struct rec_piece *best = NULL;

    for (unsigned i = 0; i < l->b->n_pieces; i++) {
        struct rec_piece *p = &l->b->pieces[i];
        const struct rec_piece *before = NULL;

        p->via = -1;
        if (!p->reached && p->right && !p->strange && p->ref.from > l->base &&
            p->ref.to <= l->line->limit) {
            p->via = find_before(l->b, ends, p);
            p->reached = p->via >= 0;
            before = p->reached ? &l->b->pieces[p->via] : NULL;
        }
        if (!p->reached)
            continue;
        p->tail = p->last ? p->last : before ? before->tail : l->prev;
        p->when = pfs_max64(p->time_ns, before ? before->when : 0);
        if (is_better(l->line, p, best))
            best = p;
    }
    return best ? (int)(best - l->b->pieces) : -1;
}

static int take_way(const struct rec_branch *b, int last, struct pfs_root_branch *out)
{
    unsigned n = 0;

    for (int i = last; i >= 0; i = b->pieces[i].via)
        n++;
    out->pieces = calloc(n + 1, sizeof(*out->pieces));
    if (!out->pieces)
        return pfs_fail(PFS_ENOMEM, "out of memory");
    out->n_pieces = n;
    for (int i = last; i >= 0; i = b->pieces[i].via)
        out->pieces[--n] = b->pieces[i].ref;
    if (out->n_pieces > PFS_ROOT_PIECE_MAX)
        out->n_pieces = PFS_ROOT_PIECE_MAX;
    return 0;
}

/* Whether a piece belongs after the end of the path, written at end_ns, but can't be reached. Older
 * pieces come from a fenced writer. */
static bool is_missed(const struct rec_piece *p, const struct rec_line *line, uint64_t end_ns)
{
    return !p->reached && !p->strange && p->ref.to <= line->limit &&
           (!p->right || p->time_ns > end_ns);
}

int pfs_rec_follow(struct recovery *r, struct rec_branch *b, const struct rec_line *line,
                   uint64_t prev, struct rec_way *way, pfs_lsn *seen)
{
    const pfs_lsn base = way->ref.flushed;
    struct piece_check l = {.r = r,
                            .b = b,
                            .line = line,
                            .whose = {.branch = b->id, .size = r->how->segment_bytes},
                            .base = base,
                            .prev = prev};
    struct end *ends = calloc(b->n_pieces + 1, sizeof(*ends));
    int err = ends ? 0 : pfs_fail(PFS_ENOMEM, "out of memory"), last = -1;

    memcpy(l.whose.uuid, r->volume.uuid, sizeof(l.whose.uuid));
    if (!err && b->n_pieces)
        err = pfs_parallel(THREADS, b->n_pieces, check_piece, &l);
    for (unsigned i = 0; i < b->n_pieces && !err; i++)
        ends[i] = (struct end){b->pieces[i].ref.to, (int)i};
    if (!err && b->n_pieces)
        qsort(ends, b->n_pieces, sizeof(*ends), cmp_end);
    if (!err)
        last = find_way(&l, ends);
    free(ends);
    if (!err)
        err = take_way(b, last, &way->ref);
    if (err)
        return err;
    way->tail = last >= 0 ? b->pieces[last].tail : prev;
    if (last >= 0) {
        way->when_ns = b->pieces[last].when;
        *seen = pfs_max64(*seen, b->pieces[last].ref.to); /* not all pieces may fit in a root */
    }
    for (unsigned i = 0; i < b->n_pieces; i++)
        if (b->pieces[i].ref.to > base && is_missed(&b->pieces[i], line, way->when_ns))
            *seen = pfs_max64(*seen, b->pieces[i].ref.to);
    return 0;
}
