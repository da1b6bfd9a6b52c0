/* Finds versions in a layer, and steps through them. */
#include <assert.h>
#include <stdlib.h>
#include <string.h>

#include "fs/store/layer/layer_impl.h"

void pfs_layer_cursor_init(struct pfs_layer_cursor *cur, struct pfs_layer *layer)
{
    memset(cur, 0, sizeof(*cur));
    cur->layer = layer;
}

static const struct pfs_layer_index *entry_of(const struct pfs_layer_cursor *cur)
{
    return pfs_layer_entry(cur->layer, cur->block_no);
}

/* Whether the cursor's sweep has passed all of its block. One from an object is kept all the same,
 * since it costs much more to get again. */
static bool is_spent(const struct pfs_layer_cursor *cur)
{
    const struct pfs_key first = pfs_layer_index_key(entry_of(cur));
    struct pfs_version last;

    if (!cur->sweep || cur->layer->away || !cur->raw || cur->next_slice)
        return false;
    pfs_layer_block_entry(cur->raw, cur->raw_len, pfs_layer_block_count(cur->raw, cur->raw_len) - 1,
                          &last);
    return pfs_key_cmp(&first, &cur->sweep->from) >= 0 &&
           pfs_key_cmp(&last.key, &cur->sweep->at) <= 0;
}

static void leave_block(struct pfs_layer_cursor *cur)
{
    if (cur->block && cur->uncached) {
        free(cur->block->data);
        free(cur->block);
    } else if (cur->block && is_spent(cur)) {
        pfs_block_cache_put_spent(cur->layer->cache, cur->block);
    } else if (cur->block) {
        pfs_block_cache_put(cur->layer->cache, cur->block);
    }
    cur->block = NULL;
    cur->raw = NULL;
    cur->next_slice = 0;
    cur->valid = false;
}

void pfs_layer_cursor_release(struct pfs_layer_cursor *cur)
{
    leave_block(cur);
    pfs_layer_ahead_release(&cur->ahead);
    if (cur->pinned)
        pfs_layer_unpin(cur->layer);
    cur->pinned = false;
}

/* Load a block for this cursor only, not into the cache. */
static int load_uncached(struct pfs_layer_cursor *cur, uint32_t block_no)
{
    struct pfs_block *block = calloc(1, sizeof(*block));
    int err;

    if (!block)
        return pfs_fail(PFS_ENOMEM, "%s: out of memory for a block", cur->layer->name);
    err = pfs_layer_read_block(cur->layer, &cur->ahead, block_no, &block->data, &block->len);
    cur->in_damage = err == PFS_ECORRUPT && cur->extents &&
                     pfs_layer_block_state(cur->layer, block_no) != PFS_BLOCK_IN_DOUBT;
    if (cur->in_damage)
        err = pfs_layer_lost_block(cur, block_no, &block->data, &block->len);
    if (err)
        free(block);
    else
        cur->block = block;
    return err;
}

static _Thread_local int ignores_reads;

void pfs_layer_ignore_reads(bool ignore)
{
    ignores_reads += ignore ? 1 : -1;
}

static int load_for_cache(void *ctx, uint32_t block_no, unsigned char **data_out, uint32_t *len_out)
{
    struct pfs_layer_cursor *cur = ctx;

    cur->was_cold = true;
    if (cur->seeks_page && !ignores_reads)
        atomic_fetch_add_explicit(&cur->layer->reads, 1, memory_order_relaxed);
    return pfs_layer_load_block(cur->layer, block_no, data_out, len_out);
}

/* Pin a block, unless the cursor has it pinned already. Past the last block, pin none. */
static int enter_block(struct pfs_layer_cursor *cur, uint32_t block_no)
{
    int err;

    if (cur->block && cur->block_no == block_no)
        return 0;
    leave_block(cur);
    cur->block_no = block_no;
    if (block_no >= cur->layer->footer.blocks)
        return 0;
    if (cur->uncached)
        return load_uncached(cur, block_no);
    err = pfs_layer_need_entry(cur->layer, block_no);
    if (err)
        return err;
    return pfs_block_cache_get(cur->layer->cache, cur->layer->owner, block_no, load_for_cache, cur,
                               &cur->block);
}

/* The last slice of the cursor's block that doesn't begin after the key, or the first. */
static unsigned find_slice(const struct pfs_layer_cursor *cur, const struct pfs_slices *slices,
                           const struct pfs_key *key)
{
    const struct pfs_layer_index *e = entry_of(cur);
    unsigned i = 0;

    for (; i + 1 < slices->n; i++) {
        const struct pfs_key next = pfs_layer_slice_key(e, &slices->slice[i + 1]);

        if (pfs_key_cmp(&next, key) > 0)
            break;
    }
    return i;
}

/* Set cur->raw to the slice that may have the key or, without a key, to the next slice. A block
 * that was decompressed whole counts as one slice. */
static int enter_slice(struct pfs_layer_cursor *cur, const struct pfs_key *key)
{
    struct pfs_layer *layer = cur->layer;
    struct pfs_block *block = cur->block;
    const bool is_raw = cur->uncached || block->len == entry_of(cur)->raw_len;
    struct pfs_slices slices;
    unsigned i;

    if (is_raw || !pfs_slices_decode(block->data, block->len, &slices)) {
        assert(is_raw); /* the directory was checked when the block was loaded */
        cur->raw = block->data;
        cur->raw_len = block->len;
        return 0;
    }
    i = key ? find_slice(cur, &slices, key) : cur->next_slice;
    if (!block->parts[i]) {
        unsigned char *raw;
        const int err = pfs_layer_unpack_slice(layer, block, &slices, i, &raw);

        if (err)
            return err;
        pfs_block_cache_add_part(layer->cache, block, i, raw,
                                 pfs_slice_block_bytes(&slices.slice[i]));
    }
    cur->raw = block->parts[i];
    cur->raw_len = pfs_slice_block_bytes(&slices.slice[i]);
    cur->next_slice = i + 1 < slices.n ? i + 1 : 0;
    return 0;
}

static void stand_at(struct pfs_layer_cursor *cur, uint32_t offset)
{
    pfs_layer_entry_decode(cur->raw + offset, &cur->at);
    cur->offset = offset + PFS_LAYER_ENTRY_BYTES + cur->at.len;
    cur->valid = true;
}

/* Move to the first version after those of cur->raw, or past the end if there is none. */
static int to_next_slice(struct pfs_layer_cursor *cur)
{
    int err = cur->next_slice ? 0 : enter_block(cur, cur->block_no + 1);

    if (err || !cur->block)
        return err;
    if (!cur->next_slice && !cur->uncached && cur->layer->away)
        pfs_layer_note_read(cur->layer, &cur->ahead.reader, entry_of(cur)->offset,
                            pfs_layer_stored_len(entry_of(cur)));
    err = enter_slice(cur, NULL);
    if (!err)
        stand_at(cur, 0);
    return err;
}

/* A missing layer must not look like a missing key. */
static int missing(int err)
{
    return err == PFS_ENOENT ? pfs_context(PFS_ECORRUPT, "a layer is missing") : err;
}

int pfs_layer_cursor_seek(struct pfs_layer_cursor *cur, const struct pfs_key *key, pfs_lsn lsn)
{
    uint32_t low = 0, high, count, table, block_no;
    const unsigned char *raw;
    int err = 0;

    cur->valid = false;
    cur->seeks_page = key->type == PFS_KEY_PAGE;
    if (!cur->pinned)
        err = cur->uncached ? pfs_layer_pin(cur->layer) : pfs_layer_hold(cur->layer);
    cur->pinned = !err;
    if (!err)
        err = pfs_layer_find_block(cur->layer, key, lsn, &block_no);
    if (!err)
        err = enter_block(cur, block_no);
    if (err || !cur->block)
        return missing(err);
    err = enter_slice(cur, key);
    if (err)
        return missing(err);
    raw = cur->raw;
    count = high = pfs_layer_block_count(raw, cur->raw_len);
    table = pfs_layer_block_table(raw, cur->raw_len);
    while (low < high) {
        uint32_t mid = low + (high - low) / 2;
        struct pfs_version v;

        pfs_layer_entry_decode(raw + pfs_get32(raw + table + 4 * mid), &v);
        if (pfs_version_cmp(&v.key, v.lsn, key, lsn) < 0)
            low = mid + 1;
        else
            high = mid;
    }
    if (low == count)
        return missing(to_next_slice(cur));
    stand_at(cur, pfs_get32(raw + table + 4 * low));
    return 0;
}

int pfs_layer_cursor_next(struct pfs_layer_cursor *cur)
{
    assert(cur->valid);
    cur->valid = false;
    if (cur->offset == pfs_layer_block_table(cur->raw, cur->raw_len))
        return missing(to_next_slice(cur));
    stand_at(cur, cur->offset);
    return 0;
}

bool pfs_layer_cursor_may_have_older(const struct pfs_layer_cursor *cur)
{
    const uint32_t next = cur->block_no + 1;

    assert(cur->valid);
    if (cur->offset < pfs_layer_block_table(cur->raw, cur->raw_len))
        return true;
    if (cur->next_slice || next == cur->layer->footer.blocks)
        return false;
    return !entry_of(cur)[1].begins_key;
}
