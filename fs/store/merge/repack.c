#include "fs/store/merge/repack.h"

#include <assert.h>
#include <stdlib.h>
#include <string.h>

#include "base/bytes.h"
#include "fs/store/delta.h"
#include "fs/store/layer/layer_format.h"

#define GROUP_MAX (PFS_DELTA_DEPTH_MAX + 1) /* a whole version and the deltas based on it */

/* A version that was passed to pfs_repack_add(). */
struct given {
    struct pfs_version v; /* its data is in `raw` */
    bool keep;
};

/* A version to keep, with its complete page in `wait`. */
struct kept {
    pfs_lsn lsn;
    uint8_t kind;  /* VALUE, ZERO or DELETE */
    uint8_t depth; /* that it was given with */
};

struct pfs_repack {
    struct pfs_repack_config config;
    bool first_done; /* the newest version to keep was emitted; until then it is kept[0] */
    struct given given[GROUP_MAX];
    unsigned n_given;
    struct kept kept[PFS_REPACK_CHAIN];
    unsigned n_kept;
    struct pfs_key key;
    unsigned char *raw;    /* data of given[]: GROUP_MAX pages */
    unsigned char *pages;  /* the same as complete pages: GROUP_MAX pages */
    unsigned char *wait;   /* pages of kept[]: PFS_REPACK_CHAIN pages */
    unsigned char *deltas; /* a buffer for PFS_REPACK_CHAIN deltas of half a page */
};

static unsigned char *page_at(const struct pfs_repack *r, unsigned char *arena, unsigned i)
{
    return arena + (size_t)i * r->config.page_size;
}

int pfs_repack_create(const struct pfs_repack_config *config, struct pfs_repack **out)
{
    struct pfs_repack *r = calloc(1, sizeof(*r));

    if (!r)
        return pfs_fail(PFS_ENOMEM, "out of memory");
    r->config = *config;
    r->raw = malloc((size_t)GROUP_MAX * config->page_size);
    r->pages = malloc((size_t)GROUP_MAX * config->page_size);
    r->wait = malloc((size_t)PFS_REPACK_CHAIN * config->page_size);
    r->deltas = malloc((size_t)PFS_REPACK_CHAIN * config->page_size / 2);
    if (!r->raw || !r->pages || !r->wait || !r->deltas) {
        pfs_repack_destroy(r);
        return pfs_fail(PFS_ENOMEM, "out of memory");
    }
    *out = r;
    return 0;
}

void pfs_repack_destroy(struct pfs_repack *r)
{
    if (!r)
        return;
    free(r->raw);
    free(r->pages);
    free(r->wait);
    free(r->deltas);
    free(r);
}

/* --- output ----------------------------------------------------------------------------------- */

/* The length of a page without the zeros at its end. */
static uint32_t whole_len(const struct pfs_repack *r, const unsigned char *page)
{
    uint32_t len = r->config.page_size;

    while (len > 0 && pfs_get64(page + len - 8) == 0)
        len -= 8;
    return len;
}

static int emit_whole(struct pfs_repack *r, const struct kept *k, uint8_t depth,
                      const unsigned char *page)
{
    struct pfs_version v = {
        .key = r->key, .lsn = k->lsn, .kind = k->kind, .depth = depth, .data = page};

    if (k->kind == PFS_KIND_VALUE) {
        v.len = whole_len(r, page);
        if (v.len == 0)
            v.kind = PFS_KIND_ZERO;
    }
    return r->config.emit(r->config.ctx, &v);
}

/* len[] has the lengths of deltas, newest first, and 0 for whole versions. Make one more version
 * whole if otherwise the first chain wouldn't fit into a block. */
static void fit_in_block(size_t *len, uint32_t page_size)
{
    size_t entries = 1, data = page_size;

    for (; *len; len++) {
        data += *len;
        if (pfs_layer_block_bytes(++entries, data) > PFS_LAYER_BLOCK_TARGET) {
            *len = 0;
            return;
        }
    }
}

/* Emit the waiting versions: the oldest whole, the others as deltas where that is shorter. */
static int emit_kept(struct pfs_repack *r)
{
    uint32_t page_size = r->config.page_size, cap = page_size / 2;
    size_t len[PFS_REPACK_CHAIN] = {0};
    uint8_t depth[PFS_REPACK_CHAIN] = {0};
    unsigned n = r->n_kept;
    int err = 0;

    if (n == 0)
        return 0;
    for (unsigned i = 0; i + 1 < n; i++)
        if (r->kept[i].kind == PFS_KIND_VALUE && r->kept[i + 1].kind != PFS_KIND_DELETE)
            len[i] = pfs_delta_encode(page_at(r, r->wait, i + 1), page_at(r, r->wait, i), page_size,
                                      r->deltas + (size_t)i * cap, cap);
    if (!r->first_done)
        fit_in_block(len, page_size);
    for (unsigned i = n - 1; i-- > 0;)
        depth[i] = len[i] ? (uint8_t)(depth[i + 1] + 1) : 0;
    if (!r->first_done) {
        assert(depth[0] <= r->kept[0].depth);
        depth[0] = r->kept[0].depth;
    }
    r->first_done = true;
    r->n_kept = 0;
    for (unsigned i = 0; i < n && !err; i++) {
        struct pfs_version v = {.key = r->key,
                                .lsn = r->kept[i].lsn,
                                .kind = PFS_KIND_DELTA,
                                .depth = depth[i],
                                .len = (uint32_t)len[i],
                                .data = r->deltas + (size_t)i * cap};

        err = len[i] ? r->config.emit(r->config.ctx, &v)
                     : emit_whole(r, &r->kept[i], depth[i], page_at(r, r->wait, i));
    }
    return err;
}

static int keep_page(struct pfs_repack *r, const struct given *g, const unsigned char *page)
{
    memcpy(page_at(r, r->wait, r->n_kept), page, r->config.page_size);
    r->kept[r->n_kept++] =
        (struct kept){.lsn = g->v.lsn,
                      .kind = g->v.kind == PFS_KIND_DELTA ? PFS_KIND_VALUE : g->v.kind,
                      .depth = g->v.depth};
    if (r->n_kept == PFS_REPACK_CHAIN || (!r->first_done && r->n_kept > r->kept[0].depth))
        return emit_kept(r);
    return 0;
}

/* --- input ------------------------------------------------------------------------------------ */

static bool any_kept(const struct pfs_repack *r)
{
    for (unsigned i = 0; i < r->n_given; i++)
        if (r->given[i].keep)
            return true;
    return false;
}

static bool all_kept(const struct pfs_repack *r)
{
    for (unsigned i = 0; i < r->n_given; i++)
        if (!r->given[i].keep)
            return false;
    return true;
}

/* The first version after given[at] that is kept, or n. */
static unsigned next_kept(const struct pfs_repack *r, unsigned at, unsigned n)
{
    while (++at < n && !r->given[at].keep)
        continue;
    return at;
}

/* Build the complete pages of the group, whose oldest version is whole or based on `base`. */
static int build_pages(struct pfs_repack *r, const unsigned char *base)
{
    uint32_t page_size = r->config.page_size;
    unsigned n = r->n_given;
    int err = 0;

    for (unsigned i = n; i-- > 0 && !err;) {
        const struct pfs_version *v = &r->given[i].v;
        unsigned char *page = page_at(r, r->pages, i);

        if (v->kind == PFS_KIND_DELTA) {
            assert(i + 1 < n || base);
            memcpy(page, i + 1 < n ? page_at(r, r->pages, i + 1) : base, page_size);
            err = pfs_delta_apply(page, page_size, v->data, v->len);
        } else {
            if (v->len)
                memcpy(page, v->data, v->len);
            memset(page + v->len, 0, page_size - v->len);
        }
    }
    return err;
}

/* Pass on the pages of the group that are kept. */
static int unpack(struct pfs_repack *r)
{
    const unsigned n = r->n_given;
    int err = build_pages(r, NULL);

    r->n_given = 0;
    for (unsigned i = 0; i < n && !err; i++)
        if (r->given[i].keep)
            err = keep_page(r, &r->given[i], page_at(r, r->pages, i));
    return err;
}

/* Emit a version to keep, given[at], with the dropped ones that it is based on, up to `end`. Or
 * make it whole, if its page is built and that takes less space. */
static int emit_shorter(struct pfs_repack *r, unsigned at, unsigned end, bool built)
{
    const struct pfs_version *v = &r->given[at].v;
    const unsigned char *page = page_at(r, r->pages, at);
    size_t bytes = v->len;
    int err = 0;

    for (unsigned i = at + 1; i < end; i++)
        bytes += PFS_LAYER_ENTRY_BYTES + r->given[i].v.len;
    if (built && whole_len(r, page) < bytes)
        return emit_whole(r, &(struct kept){.lsn = v->lsn, .kind = PFS_KIND_VALUE}, v->depth, page);
    for (unsigned i = at; i < end && !err; i++)
        err = r->config.emit(r->config.ctx, &r->given[i].v);
    return err;
}

/* Emit the group's versions to keep, in no more space than the group takes now. */
static int shrink(struct pfs_repack *r)
{
    const unsigned n = r->n_given;
    const bool built = r->given[n - 1].v.kind != PFS_KIND_DELTA && any_kept(r) && !all_kept(r);
    int err = built ? build_pages(r, NULL) : 0;

    r->n_given = 0;
    for (unsigned at = 0, end; at < n && !err; at = end) {
        end = next_kept(r, at, n);
        if (r->given[at].keep)
            err = emit_shorter(r, at, end, built && end > at + 1);
    }
    return err;
}

/* The deltas of the group are based on a lost version. None can be applied, so a delta that is kept
 * needs all older ones, and the lost version, which a repair may replace. */
static int keep_for_repair(struct pfs_repack *r, const struct pfs_version *base, bool keep)
{
    bool is_needed = false;
    int err = emit_kept(r);

    for (unsigned i = 0; i < r->n_given && !err; i++) {
        is_needed |= r->given[i].keep;
        if (is_needed)
            err = r->config.emit(r->config.ctx, &r->given[i].v);
    }
    r->n_given = 0;
    if (err || (!is_needed && !keep))
        return err;
    r->first_done = true;
    return r->config.emit(r->config.ctx, base);
}

int pfs_repack_add(struct pfs_repack *r, const struct pfs_version *v, bool keep)
{
    bool whole = v->kind != PFS_KIND_DELTA;
    struct given *g;

    r->key = v->key;
    if (v->kind == PFS_KIND_LOST)
        return keep_for_repair(r, v, keep);
    if (v->len > r->config.page_size)
        return pfs_fail(PFS_ECORRUPT, "a page version is longer than a page");
    if (whole && v->depth == 0 && r->n_given == 0 && r->n_kept == 0 && !r->first_done) {
        /* The newest version has to stay whole, like those of a bulk load: emit it unchanged. */
        r->first_done = keep;
        return keep ? r->config.emit(r->config.ctx, v) : 0;
    }
    if (r->n_given == GROUP_MAX)
        return pfs_fail(PFS_ECORRUPT, "a page version depends on more than %d deltas",
                        PFS_DELTA_DEPTH_MAX);
    g = &r->given[r->n_given];
    *g = (struct given){.v = *v, .keep = keep};
    g->v.data = page_at(r, r->raw, r->n_given++);
    if (v->len)
        memcpy(page_at(r, r->raw, r->n_given - 1), v->data, v->len);
    if (!whole)
        return 0;
    if (r->config.only_shrink)
        return shrink(r);
    if (any_kept(r))
        return unpack(r);
    r->n_given = 0;
    return 0;
}

/* Emit given[at] as one delta against the page at index `base`, or whole if that is too long. */
static int emit_rebased(struct pfs_repack *r, unsigned at, unsigned base)
{
    const unsigned char *page = page_at(r, r->pages, at);
    struct pfs_version v = r->given[at].v;

    v.data = r->deltas;
    v.len = (uint32_t)pfs_delta_encode(page_at(r, r->pages, base), page, r->config.page_size,
                                       r->deltas, r->config.page_size / 2);
    return v.len
               ? r->config.emit(r->config.ctx, &v)
               : emit_whole(r, &(struct kept){.lsn = v.lsn, .kind = PFS_KIND_VALUE}, v.depth, page);
}

/* The group consists of deltas based on an older version outside of this merge. Each one that is
 * kept absorbs the dropped ones below it. */
static int end_of_deltas(struct pfs_repack *r)
{
    const unsigned n = r->n_given;
    int err;

    if (r->config.only_shrink)
        return shrink(r);
    err = emit_kept(r);
    if (!err && any_kept(r) && !all_kept(r)) {
        unsigned char *base = page_at(r, r->pages, n);

        assert(n < GROUP_MAX);
        err = r->config.below(r->config.ctx, &r->key, r->given[n - 1].v.lsn - 1, base);
        if (err == PFS_ECORRUPT) /* they stay as they are, in case the base is repaired */
            return shrink(r);
        if (!err)
            err = build_pages(r, base);
    }
    for (unsigned at = 0, end; at < n && !err; at = end) {
        end = next_kept(r, at, n);
        if (r->given[at].keep)
            err = end > at + 1 ? emit_rebased(r, at, end)
                               : r->config.emit(r->config.ctx, &r->given[at].v);
    }
    return err;
}

int pfs_repack_end(struct pfs_repack *r)
{
    int err = r->n_given > 0 ? end_of_deltas(r) : 0;

    if (!err)
        err = emit_kept(r);
    r->first_done = false;
    r->n_given = r->n_kept = 0;
    return err;
}
