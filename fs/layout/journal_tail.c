#include "fs/layout/journal_tail.h"

#include <assert.h>
#include <inttypes.h>
#include <stdlib.h>

#include "base/array.h"
#include "base/bytes.h"
#include "base/log.h"
#include "base/parallel.h"
#include "base/path.h"
#include "base/uuid.h"
#include "fs/layout/journal_piece.h"

#define THREADS 8 /* for the pieces of one tail, and for the tails of one root */

/* --- one object ------------------------------------------------------------------------------- */

int pfs_tail_read_piece(struct pfs_objstore *store, const struct pfs_obj_call *call,
                        const struct pfs_segment_id *whose, struct pfs_piece_ref *piece,
                        uint64_t *time_ns)
{
    char name[PFS_OBJ_NAME_SIZE];
    struct pfs_buf object, raw;
    int err;

    assert(piece->tail != 0);
    pfs_object_piece(name, whose->branch, piece);
    pfs_buf_init(&object, PFS_PIECE_MAX);
    pfs_buf_init(&raw, PFS_SEGMENT_SIZE);
    err = pfs_obj_get(store, call, name, 0, UINT64_MAX, &object, NULL);
    if (!err && object.len == 0)
        err = pfs_fail(PFS_EFENCED, "%s: another process has closed the journal", store->url);
    if (!err)
        err = pfs_piece_read_header(name, object.data, object.len, piece);
    if (!err)
        err = pfs_piece_decode(name, whose, piece, object.data, object.len, &raw);
    if (!err)
        (void)pfs_piece_find_end(piece, raw.data, piece->from, piece->to, time_ns);
    pfs_buf_release(&object);
    pfs_buf_release(&raw);
    return err;
}

bool pfs_tail_is_closer(const struct pfs_object_id *id, uint64_t size_bytes)
{
    return id->kind == PFS_OBJECT_PIECE && id->piece.tail != 0 && size_bytes == 0;
}

int pfs_tail_put_closer(struct pfs_objstore *store, const struct pfs_obj_call *call,
                        const struct pfs_root_branch *branch, pfs_lsn end)
{
    const struct pfs_piece_ref closer = {.from = end, .tail = branch->tail};
    char name[PFS_OBJ_NAME_SIZE];
    struct pfs_obj_info info;
    int err, head_err;

    pfs_object_piece(name, branch->id, &closer);
    err = pfs_obj_put(store, call, name, "", 0, PFS_OBJ_IF_ABSENT, NULL, NULL);
    if (err != PFS_EEXIST && err != PFS_EUNKNOWN)
        return err;
    /* The closer of an earlier attempt has other bytes if the store is encrypted. */
    head_err = pfs_obj_head(store, call, name, &info);
    if (head_err == PFS_ENOENT)
        return pfs_fail(PFS_EUNKNOWN, "%s: %s couldn't be stored; try again", store->url, name);
    if (head_err || info.size_bytes == 0)
        return head_err;
    return pfs_fail(PFS_EEXIST, "%s: its writer is still committing", store->url);
}

/* --- following one tail ----------------------------------------------------------------------- */

struct tail_object {
    struct pfs_piece_ref piece;
    uint64_t time_ns;
    int result; /* of pfs_tail_read_piece(), unless that is an error of the store */
};

struct tail_walk {
    struct pfs_objstore *store;
    const struct pfs_obj_call *call;
    struct pfs_root_branch *branch;
    struct pfs_segment_id whose;
    struct tail_object *listed; /* heap, ascending */
    unsigned n_listed;
};

static int read_object(const struct tail_walk *w, struct tail_object *o)
{
    const int err = pfs_tail_read_piece(w->store, w->call, &w->whose, &o->piece, &o->time_ns);

    o->result = err;
    return err == PFS_ENOENT || err == PFS_EFENCED || err == PFS_ECORRUPT ? 0 : err;
}

static int read_listed(void *ctx, unsigned i)
{
    const struct tail_walk *w = ctx;

    return read_object(w, &w->listed[i]);
}

static int add_listed(void *ctx, const char *name, const struct pfs_obj_info *info)
{
    struct tail_walk *w = ctx;
    struct pfs_object_id id;

    (void)info;
    pfs_object_parse(name, &id);
    if (id.piece.tail != w->branch->tail)
        return 0;
    if (pfs_array_grow(&w->listed, w->n_listed, 1, sizeof(*w->listed)))
        return PFS_ENOMEM;
    w->listed[w->n_listed++] = (struct tail_object){.piece = id.piece};
    return 0;
}

/* The list tells the names in advance, so that the pieces can be read in parallel. */
static int list_from(struct tail_walk *w, pfs_lsn from)
{
    const struct pfs_root_branch *b = w->branch;
    const struct pfs_path prefix =
        pfs_path("branches/%" PRIu32 "/journal/%016" PRIx64 "-", b->id, b->tail);
    char after[PFS_OBJ_NAME_SIZE];
    int err;

    pfs_object_piece(after, b->id, &(struct pfs_piece_ref){.from = from - 1, .tail = b->tail});
    w->n_listed = 0;
    err = pfs_obj_list(w->store, w->call, prefix.s, after, add_listed, w);
    return err || w->n_listed == 0 ? err : pfs_parallel(THREADS, w->n_listed, read_listed, w);
}

/* Add an object to the branch if it is the next piece, and note how far it shows the tail to
 * reach. */
static int take_object(struct pfs_root_branch *b, const struct tail_object *o)
{
    struct pfs_piece_ref *pieces;

    if (o->result == PFS_ENOENT)
        return 0;
    if (o->result) { /* a closer has no journal; a damaged piece had some */
        b->tail_end = pfs_max64(b->tail_end, o->piece.from + (o->result == PFS_ECORRUPT));
        return 0;
    }
    b->tail_end = pfs_max64(b->tail_end, o->piece.to);
    if (o->piece.from != pfs_root_branch_end(b))
        return 0;
    pieces = realloc(b->pieces, (b->n_pieces + 1) * sizeof(*pieces));
    if (!pieces)
        return pfs_fail(PFS_ENOMEM, "out of memory");
    b->pieces = pieces;
    b->pieces[b->n_pieces++] = o->piece;
    b->newest_ns = pfs_max64(b->newest_ns, o->time_ns);
    return 0;
}

/* A list may lack a name (objstore.h), so only a request for the object shows that it is absent. */
static int take_unlisted(const struct tail_walk *w, pfs_lsn from, bool *is_piece)
{
    struct tail_object o = {.piece = {.from = from, .tail = w->branch->tail}};
    const int err = read_object(w, &o);

    *is_piece = o.result == 0;
    return err ? err : take_object(w->branch, &o);
}

static int follow(struct tail_walk *w)
{
    struct pfs_root_branch *b = w->branch;
    bool is_unbroken = true;
    int err = list_from(w, pfs_root_branch_end(b));

    b->tail_end = pfs_max64(b->tail_end, pfs_root_branch_end(b));
    for (const struct tail_object *o = w->listed; o < w->listed + w->n_listed && !err; o++) {
        while (!err && is_unbroken && pfs_root_branch_end(b) < o->piece.from)
            err = take_unlisted(w, pfs_root_branch_end(b), &is_unbroken);
        if (!err)
            err = take_object(b, o);
    }
    return err;
}

static int follow_and_close(struct tail_walk *w)
{
    struct pfs_root_branch *b = w->branch;
    int err = follow(w);

    while (!err && (err = pfs_tail_put_closer(w->store, w->call, b, b->tail_end)) == PFS_EEXIST) {
        err = take_unlisted(w, b->tail_end, &(bool){false});
        if (!err)
            err = follow(w);
    }
    if (!err && b->tail_end > pfs_root_branch_end(b))
        pfs_log_warn("remote", "%s has lost the commits of branch number %" PRIu32 " after LSN %s",
                     w->store->url, b->id, pfs_lsn_print(pfs_root_branch_end(b)).s);
    if (!err)
        b->tail = 0;
    return err;
}

/* --- all tails of a root ---------------------------------------------------------------------- */

struct tail_visit {
    struct tail_walk common; /* without a branch */
    struct pfs_root *root;
    int (*step)(struct tail_walk *w);
};

static int visit_branch(void *ctx, unsigned i)
{
    const struct tail_visit *v = ctx;
    struct tail_walk w = v->common;
    int err;

    w.branch = &v->root->branches[i];
    w.whose.branch = w.branch->id;
    err = w.branch->tail ? v->step(&w) : 0;
    free(w.listed);
    return err;
}

static int visit_tails(struct pfs_objstore *store, const struct pfs_obj_call *call,
                       struct pfs_root *root, int (*step)(struct tail_walk *w))
{
    struct tail_visit v = {.common = {.store = store, .call = call}, .root = root, .step = step};
    unsigned n_tails = 0;
    int err;

    for (unsigned i = 0; i < root->n_branches; i++)
        n_tails += root->branches[i].tail != 0;
    if (n_tails == 0)
        return 0;
    err = pfs_uuid_parse(root->uuid, v.common.whose.uuid);
    if (err)
        return err;
    return pfs_parallel((unsigned)pfs_min64(n_tails, THREADS), root->n_branches, visit_branch, &v);
}

int pfs_tails_follow(struct pfs_objstore *store, const struct pfs_obj_call *call,
                     struct pfs_root *root)
{
    return visit_tails(store, call, root, follow);
}

int pfs_tails_close(struct pfs_objstore *store, const struct pfs_obj_call *call,
                    struct pfs_root *root)
{
    return visit_tails(store, call, root, follow_and_close);
}

const struct pfs_root_branch *pfs_tails_find_gap(const struct pfs_root *root)
{
    for (unsigned i = 0; i < root->n_branches; i++)
        if (root->branches[i].tail_end > pfs_root_branch_end(&root->branches[i]))
            return &root->branches[i];
    return NULL;
}
