/* Lists all objects of a volume, referenced or not. */
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>

#include "base/array.h"
#include "base/bytes.h"
#include "base/parallel.h"
#include "fs/layout/journal_piece.h"
#include "fs/layout/journal_tail.h"
#include "fs/repair/recover_impl.h"

static int add_tagged(struct recovery *r, struct rec_tagged **list, unsigned *n, const char *tag,
                      const struct pfs_obj_info *info)
{
    struct rec_tagged one = {.modified_ns = info->modified_ns};
    int err = pfs_array_grow(list, *n, 1, sizeof(one));

    if (err)
        return err;
    snprintf(one.tag, sizeof(one.tag), "%s", tag);
    if (sscanf(tag, "%" SCNx64 "-", &one.sequence) == 1)
        r->sequence = pfs_max64(r->sequence, one.sequence);
    (*list)[(*n)++] = one;
    return 0;
}

/* Objects are listed by name, so those of a branch come one after the other. */
static int branch_of(struct recovery *r, uint32_t id, struct rec_branch **out)
{
    int err = 0;

    if (r->n_branches == 0 || r->branches[r->n_branches - 1].id != id) {
        err = pfs_array_grow(&r->branches, r->n_branches, 1, sizeof(*r->branches));
        if (!err)
            r->branches[r->n_branches++] = (struct rec_branch){.id = id};
    }
    *out = err ? NULL : &r->branches[r->n_branches - 1];
    return err;
}

static int note_of_branch(struct recovery *r, const struct pfs_object_id *id,
                          const struct pfs_obj_info *info)
{
    struct rec_branch *b;
    int err = branch_of(r, id->branch, &b);

    if (err)
        return err;
    if (id->kind == PFS_OBJECT_MANIFEST)
        return add_tagged(r, &b->manifests, &b->n_manifests, id->tag, info);
    if (id->kind == PFS_OBJECT_LAYER) {
        err = pfs_array_grow(&b->layers, b->n_layers, 1, sizeof(*b->layers));
        if (!err)
            b->layers[b->n_layers++] =
                (struct rec_layer){id->number, id->checksum, info->size_bytes};
        r->generation = pfs_max64(r->generation, id->number >> 32); /* see remote_branches.c */
        return err;
    }
    err = pfs_array_grow(&b->pieces, b->n_pieces, 1, sizeof(*b->pieces));
    if (!err)
        b->pieces[b->n_pieces++] = (struct rec_piece){.ref = id->piece};
    return err;
}

/* Whether an object has numbers that no writer would choose. Continuing from them might exceed the
 * valid range. */
static bool is_strange(const struct recovery *r, const struct pfs_object_id *id, uint64_t size)
{
    const struct pfs_segment_id whose = {.size = r->how->segment_bytes};
    const struct pfs_piece_ref *piece = &id->piece;
    uint64_t sequence = 0;

    if (id->branch > PFS_BRANCH_ID_MAX || pfs_id_is_view(id->branch))
        return true;
    if (id->kind == PFS_OBJECT_LAYER)
        return id->number >> 63;
    if (id->kind == PFS_OBJECT_PIECE && piece->tail)
        return size > PFS_PIECE_MAX || piece->from >> 63;
    if (id->kind == PFS_OBJECT_PIECE)
        return size > PFS_PIECE_MAX || piece->from >= piece->to ||
               pfs_segment_start(&whose, piece->from) != pfs_segment_start(&whose, piece->to - 1);
    (void)sscanf(id->tag, "%" SCNx64 "-", &sequence);
    return size > PFS_ROOT_TEXT_MAX || sequence >> 62;
}

static int note(void *ctx, const char *name, const struct pfs_obj_info *info)
{
    struct recovery *r = ctx;
    struct pfs_object_id id;
    uint64_t reader, sequence;

    pfs_object_parse(name, &id);
    if (is_strange(r, &id, info->size_bytes) || pfs_tail_is_closer(&id, info->size_bytes))
        return 0;
    if (id.kind == PFS_OBJECT_REFS)
        return add_tagged(r, &r->refs, &r->n_refs, id.tag, info);
    if (id.kind == PFS_OBJECT_COPY)
        return add_tagged(r, &r->copies, &r->n_copies, id.tag, info);
    if (id.branch)
        return note_of_branch(r, &id, info);
    if (sscanf(name, "readers/%" SCNx64 "-%" SCNx64, &reader, &sequence) == 2) /* see lease.h */
        r->sequence = pfs_max64(r->sequence, sequence);
    return 0;
}

/* --- pieces of tails -------------------------------------------------------------------------- */

struct tail_reading {
    const struct recovery *r;
    struct rec_branch *b;
    struct pfs_segment_id whose;
};

/* A piece that can't be read stays in the list as a damaged one, which shows a loss. */
static int find_piece_end(void *ctx, unsigned i)
{
    const struct tail_reading *x = ctx;
    struct pfs_piece_ref *ref = &x->b->pieces[i].ref;
    int err;

    if (!ref->tail)
        return 0;
    err = pfs_tail_read_piece(x->r->store, NULL, &x->whose, ref, &(uint64_t){0});
    if (err)
        ref->to = ref->from + 1;
    return err == PFS_ENOENT || err == PFS_ECORRUPT || err == PFS_EFENCED ? 0 : err;
}

static int cmp_piece(const void *a, const void *b)
{
    const struct pfs_piece_ref *x = &((const struct rec_piece *)a)->ref;
    const struct pfs_piece_ref *y = &((const struct rec_piece *)b)->ref;

    if (x->from != y->from)
        return x->from > y->from ? 1 : -1;
    if (x->to != y->to)
        return x->to > y->to ? 1 : -1;
    return (x->checksum > y->checksum) - (x->checksum < y->checksum);
}

int pfs_rec_read_tails(struct recovery *r)
{
    struct tail_reading x = {.r = r};
    int err = 0;

    memcpy(x.whose.uuid, r->volume.uuid, sizeof(x.whose.uuid));
    for (x.b = r->branches; x.b < r->branches + r->n_branches && !err; x.b++) {
        if (x.b->n_pieces == 0)
            continue;
        x.whose.branch = x.b->id;
        err = pfs_parallel(PFS_PARALLEL_MAX, x.b->n_pieces, find_piece_end, &x);
        qsort(x.b->pieces, x.b->n_pieces, sizeof(*x.b->pieces), cmp_piece);
    }
    return err;
}

/* --- sorting ---------------------------------------------------------------------------------- */

static int cmp_tagged(const void *a, const void *b)
{
    const struct rec_tagged *x = a, *y = b;

    if (x->sequence != y->sequence)
        return x->sequence > y->sequence ? -1 : 1;
    return (x->modified_ns < y->modified_ns) - (x->modified_ns > y->modified_ns);
}

static int cmp_branch(const void *a, const void *b)
{
    const struct rec_branch *x = a, *y = b;

    return (x->id > y->id) - (x->id < y->id);
}

struct rec_branch *pfs_rec_find(const struct recovery *r, uint32_t id)
{
    const struct rec_branch key = {.id = id};

    return r->n_branches ? bsearch(&key, r->branches, r->n_branches, sizeof(key), cmp_branch)
                         : NULL;
}

int pfs_rec_get(struct recovery *r, uint32_t id, struct rec_branch **out)
{
    if (!pfs_rec_find(r, id)) {
        const int err = branch_of(r, id, out);

        if (err)
            return err;
        qsort(r->branches, r->n_branches, sizeof(*r->branches), cmp_branch);
    }
    *out = pfs_rec_find(r, id);
    return 0;
}

int pfs_rec_list(struct recovery *r)
{
    int err = pfs_obj_list(r->store, NULL, "", "", note, r);

    if (err)
        return err;
    if (r->n_refs)
        qsort(r->refs, r->n_refs, sizeof(*r->refs), cmp_tagged);
    if (r->n_copies)
        qsort(r->copies, r->n_copies, sizeof(*r->copies), cmp_tagged);
    if (r->n_branches)
        qsort(r->branches, r->n_branches, sizeof(*r->branches), cmp_branch);
    for (unsigned i = 0; i < r->n_branches; i++)
        if (r->branches[i].n_manifests)
            qsort(r->branches[i].manifests, r->branches[i].n_manifests,
                  sizeof(*r->branches[i].manifests), cmp_tagged);
    return 0;
}

void pfs_rec_release_list(struct recovery *r)
{
    for (unsigned i = 0; i < r->n_branches; i++) {
        free(r->branches[i].manifests);
        free(r->branches[i].layers);
        free(r->branches[i].pieces);
        pfs_retain_release(&r->branches[i].kept);
    }
    free(r->branches);
    free(r->refs);
    free(r->copies);
    r->branches = NULL;
    r->refs = r->copies = NULL;
    r->n_branches = r->n_refs = r->n_copies = 0;
}
