#include "fs/store/layer/layer_gaps.h"

#include "base/array.h"
#include "base/cancel.h"
#include "fs/store/layer/layer_impl.h"

struct pfs_key pfs_key_after(struct pfs_key key)
{
    if (key.b < UINT64_MAX)
        return (struct pfs_key){key.type, key.a, key.b + 1};
    if (key.a < UINT64_MAX)
        return (struct pfs_key){key.type, key.a + 1, 0};
    return key.type < UINT8_MAX ? (struct pfs_key){(uint8_t)(key.type + 1), 0, 0} : key;
}

/* Gaps arrive in order. One that overlaps the last joins it. */
static int add(struct pfs_gaps *gaps, struct pfs_gap gap)
{
    struct pfs_gap *last = gaps->n > 0 ? &gaps->at[gaps->n - 1] : NULL;

    gaps->any_damaged |= gap.is_damaged;
    if (last && pfs_key_cmp(&gap.first, &last->end) < 0) {
        last->end = gap.end;
        last->upto = pfs_max64(last->upto, gap.upto);
        last->top = pfs_max64(last->top, gap.top);
        last->is_damaged |= gap.is_damaged;
        return 0;
    }
    if (pfs_array_grow(&gaps->at, gaps->n, 1, sizeof(*gaps->at)))
        return PFS_ENOMEM;
    gaps->at[gaps->n++] = gap;
    return 0;
}

/* whole: the last whole version that was read before it. */
static int add_lost(struct pfs_gaps *gaps, const struct pfs_version *v,
                    const struct pfs_version *whole)
{
    struct pfs_gap gap = {.first = v->key, .end = pfs_key_after(v->key)};

    gap.top = gap.upto = pfs_lost_version_lsn(v, PFS_LSN_MAX);
    if (pfs_key_cmp(&whole->key, &v->key) == 0)
        gap.top = pfs_min64(gap.upto, whole->lsn - 1);
    return add(gaps, gap);
}

static struct pfs_gap damaged_from(const struct pfs_run_layer *l, struct pfs_key first,
                                   pfs_lsn upto)
{
    return (struct pfs_gap){first, pfs_key_after(l->last), upto, upto, .is_damaged = true};
}

/* The gap has all versions of the block's first and last key, also those in its neighbours: a delta
 * fits only the version before it in the same copy. */
static int add_block(struct pfs_gaps *gaps, const struct pfs_run_layer *l, uint32_t block_no,
                     pfs_lsn upto)
{
    const struct pfs_layer_index *e = &l->layer->index[block_no];
    struct pfs_gap gap = damaged_from(l, pfs_layer_index_key(e), upto);

    if (block_no + 1 < l->layer->footer.blocks) {
        gap.end = pfs_layer_index_key(e + 1);
        if (!e[1].begins_key)
            gap.end = pfs_key_after(gap.end);
    }
    return add(gaps, gap);
}

static int seek_block(struct pfs_layer_cursor *cur, uint32_t block_no)
{
    const struct pfs_layer_index *e = &cur->layer->index[block_no];
    const struct pfs_key key = pfs_layer_index_key(e);

    return pfs_layer_cursor_seek(cur, &key, e->lsn);
}

/* Read from a block on, until the layer ends or a block fails. */
static int read_from(struct pfs_layer_cursor *cur, uint32_t block_no, struct pfs_gaps *gaps)
{
    const struct pfs_version *v = &cur->at;
    struct pfs_version whole = {0};
    int err = seek_block(cur, block_no);

    while (!err && cur->valid) {
        if (v->kind != PFS_KIND_LOST && v->kind != PFS_KIND_DELTA)
            whole = *v;
        err = v->kind == PFS_KIND_LOST ? add_lost(gaps, v, &whole) : pfs_canceled();
        if (!err)
            err = pfs_layer_cursor_next(cur);
    }
    return err;
}

int pfs_layer_find_gaps(const struct pfs_run *run, unsigned index, struct pfs_gaps *out)
{
    const struct pfs_run_layer *l = &run->layers[index];
    struct pfs_layer_cursor cur;
    int err = pfs_layer_pin(l->layer);

    *out = (struct pfs_gaps){0};
    if (err == PFS_ENOENT || err == PFS_ECORRUPT)
        return add(out, damaged_from(l, l->first, run->to));
    if (err)
        return err;
    pfs_layer_cursor_init(&cur, l->layer);
    cur.uncached = true;
    for (uint32_t next = 0; !err && next < l->layer->footer.blocks; next = cur.block_no + 1) {
        err = read_from(&cur, next, out);
        if (err == PFS_ECORRUPT)
            err = add_block(out, l, cur.block_no, run->to);
    }
    pfs_layer_cursor_release(&cur);
    pfs_layer_unpin(l->layer);
    return err;
}
