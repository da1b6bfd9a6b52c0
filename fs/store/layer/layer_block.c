/* Reads blocks of a layer from the file into memory, and checks them. */
#include <assert.h>
#include <pthread.h>
#include <stdlib.h>
#include <string.h>
#include <zstd.h>

#include "fs/store/layer/layer_impl.h"

/* What a thread needs to decompress blocks. It is kept, because creating it takes longer than
 * decompressing a block. */
struct scratch {
    ZSTD_DCtx *dctx;
    unsigned char stored[PFS_LAYER_RAW_MAX];
};

static pthread_once_t scratch_once = PTHREAD_ONCE_INIT;
static pthread_key_t scratch_key;
static int scratch_key_error;

static void scratch_free(void *p)
{
    struct scratch *s = p;

    ZSTD_freeDCtx(s->dctx);
    free(s);
}

static void scratch_init(void)
{
    scratch_key_error = pthread_key_create(&scratch_key, scratch_free);
}

/* This thread's scratch memory, or NULL. */
static struct scratch *scratch_get(void)
{
    struct scratch *s;

    pthread_once(&scratch_once, scratch_init);
    if (scratch_key_error)
        return NULL;
    s = pthread_getspecific(scratch_key);
    if (s)
        return s;
    s = malloc(sizeof(*s));
    if (!s)
        return NULL;
    s->dctx = ZSTD_createDCtx();
    if (!s->dctx || pthread_setspecific(scratch_key, s)) {
        scratch_free(s);
        return NULL;
    }
    return s;
}

static int damaged(const struct pfs_layer *layer, uint32_t block_no, const char *what)
{
    return pfs_fail(PFS_ECORRUPT, "%s: block at offset %llu: %s", layer->name,
                    (unsigned long long)pfs_layer_entry(layer, block_no)->offset, what);
}

/* Check one entry against the previous one. *at is its offset and becomes its end. Returns what is
 * wrong, or NULL. */
static const char *entry_fault(const struct pfs_layer_info *info, const unsigned char *raw,
                               uint32_t end, uint32_t *at, struct pfs_version *prev, bool first)
{
    const unsigned char *p = raw + *at;
    struct pfs_version v;

    if (end - *at < PFS_LAYER_ENTRY_BYTES)
        return "an entry extends past the end";
    pfs_layer_entry_decode(p, &v);
    if (v.len > PFS_LAYER_VALUE_MAX || v.len > end - *at - PFS_LAYER_ENTRY_BYTES)
        return "a value extends past the end";
    if (v.kind < PFS_KIND_VALUE || v.kind > PFS_KIND_LOST || p[3] != 0)
        return "an entry of an unknown kind";
    if (v.lsn <= info->lsn_from || v.lsn > info->lsn_to)
        return "an LSN outside of the layer's range";
    if (!first && pfs_version_cmp(&prev->key, prev->lsn, &v.key, v.lsn) >= 0)
        return "entries out of order";
    *at += PFS_LAYER_ENTRY_BYTES + v.len;
    *prev = v;
    return NULL;
}

/* The checksum proves that these are the bytes that were written. This proves that they were valid,
 * so that later readers of the block need no bounds checks. */
static const char *entries_fault(const struct pfs_layer *layer, const unsigned char *raw,
                                 uint32_t len)
{
    uint32_t count = pfs_layer_block_count(raw, len);
    uint32_t end, at = 0;
    struct pfs_version v = {0};

    if (count == 0 || count > (len - 4U) / (PFS_LAYER_ENTRY_BYTES + 4))
        return "wrong number of entries";
    end = pfs_layer_block_table(raw, len);
    for (uint32_t i = 0; i < count; i++) {
        const char *fault;

        if (pfs_get32(raw + end + 4 * i) != at)
            return "wrong offset of an entry";
        fault = entry_fault(&layer->footer.info, raw, end, &at, &v, i == 0);
        if (fault)
            return fault;
    }
    return at != end ? "bytes that belong to no entry" : NULL;
}

/* Check valid entries against the index. begins: they are the block's first. */
static const char *range_fault(const struct pfs_layer *layer, uint32_t block_no,
                               const unsigned char *raw, uint32_t len, bool begins)
{
    const struct pfs_layer_index *e = pfs_layer_entry(layer, block_no);
    struct pfs_key key = pfs_layer_index_key(e);
    struct pfs_version v;

    pfs_layer_block_entry(raw, len, 0, &v);
    if (begins && pfs_version_cmp(&key, e->lsn, &v.key, v.lsn) != 0)
        return "its first entry isn't what the index says";
    if (block_no + 1 == layer->footer.blocks)
        return NULL;
    key = pfs_layer_index_key(e + 1);
    pfs_layer_block_entry(raw, len, pfs_layer_block_count(raw, len) - 1, &v);
    if (pfs_version_cmp(&v.key, v.lsn, &key, e[1].lsn) >= 0)
        return "its last entry comes after the next block";
    if (e[1].begins_key && pfs_key_cmp(&v.key, &key) == 0)
        return "the next block doesn't begin its key";
    return NULL;
}

static int check_entries(const struct pfs_layer *layer, uint32_t block_no, const unsigned char *raw,
                         uint32_t len, bool begins)
{
    const char *fault = entries_fault(layer, raw, len);

    if (!fault)
        fault = range_fault(layer, block_no, raw, len, begins);
    return fault ? damaged(layer, block_no, fault) : 0;
}

/* Whether the raw block of the slices in [from, to) has the keys that the directory says. */
static bool slices_agree(const struct pfs_layer_index *e, const struct pfs_slices *slices,
                         unsigned from, unsigned to, const unsigned char *raw, uint32_t len)
{
    uint32_t entry = 0;

    for (unsigned i = from; i < to; i++) {
        struct pfs_key key = pfs_layer_slice_key(e, &slices->slice[i]);
        struct pfs_version v;

        pfs_layer_block_entry(raw, len, entry, &v);
        if (key.b < e->b || pfs_key_cmp(&v.key, &key) != 0)
            return false;
        if (i + 1 == slices->n)
            break;
        entry += slices->slice[i].entries;
        key = pfs_layer_slice_key(e, &slices->slice[i + 1]);
        pfs_layer_block_entry(raw, len, entry - 1, &v);
        if (pfs_key_cmp(&v.key, &key) >= 0)
            return false;
    }
    return true;
}

static int no_memory(const struct pfs_layer *layer)
{
    return pfs_fail(PFS_ENOMEM, "%s: out of memory for a block", layer->name);
}

/* Hand a buffer to the caller, or free it after an error. */
static int hand_over(int err, unsigned char *data, unsigned char **data_out)
{
    if (err)
        free(data);
    else
        *data_out = data;
    return err;
}

/* Make a raw block of len bytes from the slices in [from, to). */
static int unpack_slices(struct pfs_layer *layer, uint32_t block_no, const unsigned char *stored,
                         const struct pfs_slices *slices, unsigned from, unsigned to, uint32_t len,
                         unsigned char **data_out)
{
    const struct pfs_dictionaries none = {0}, *dictionaries = &none;
    struct scratch *s = scratch_get();
    unsigned char *raw;
    int err = slices->dictionary ? pfs_layer_need_dictionaries(layer, &dictionaries) : 0;

    if (err)
        return err;
    raw = s ? malloc(len) : NULL;
    if (!raw)
        return no_memory(layer);
    atomic_fetch_add_explicit(&layer->unpacked_bytes, len, memory_order_relaxed);
    if (!pfs_slices_unpack(slices, from, to, s->dctx, dictionaries, stored, raw))
        err = damaged(layer, block_no, "cannot be unpacked");
    else if (!slices_agree(pfs_layer_entry(layer, block_no), slices, from, to, raw, len))
        err = damaged(layer, block_no, "a slice isn't what its directory says");
    else
        err = check_entries(layer, block_no, raw, len, from == 0);
    return hand_over(err, raw, data_out);
}

static int unpack_frame(struct pfs_layer *layer, uint32_t block_no, struct scratch *s,
                        unsigned char **data_out)
{
    const struct pfs_layer_index *e = pfs_layer_entry(layer, block_no);
    const uint32_t len = e->raw_len;
    unsigned char *raw = malloc(len);
    int err;

    if (!raw)
        return no_memory(layer);
    atomic_fetch_add_explicit(&layer->unpacked_bytes, len, memory_order_relaxed);
    if (ZSTD_decompressDCtx(s->dctx, raw, len, s->stored, pfs_layer_stored_len(e)) != len)
        err = damaged(layer, block_no, "cannot be unpacked");
    else
        err = check_entries(layer, block_no, raw, len, true);
    return hand_over(err, raw, data_out);
}

static int read_raw(struct pfs_layer *layer, struct pfs_layer_ahead *ahead, uint32_t block_no,
                    unsigned char **data_out)
{
    const struct pfs_layer_index *e = pfs_layer_entry(layer, block_no);
    unsigned char *raw = malloc(e->raw_len);
    int err;

    if (!raw)
        return no_memory(layer);
    err = pfs_layer_read_part(layer, ahead, "block", raw, e->raw_len, e->offset, e->checksum);
    if (!err)
        err = check_entries(layer, block_no, raw, e->raw_len, true);
    return hand_over(err, raw, data_out);
}

/* lazily: leave a sliced block as it is stored. */
static int read_block(struct pfs_layer *layer, struct pfs_layer_ahead *ahead, uint32_t block_no,
                      bool lazily, unsigned char **data_out, uint32_t *len_out)
{
    const struct pfs_layer_index *e = pfs_layer_entry(layer, block_no);
    struct pfs_slices slices;
    struct scratch *s;
    uint32_t stored_len;
    int err;

    assert(block_no < layer->footer.blocks);
    stored_len = pfs_layer_stored_len(e);
    *len_out = e->raw_len;
    if (stored_len == e->raw_len)
        return read_raw(layer, ahead, block_no, data_out);
    s = scratch_get();
    if (!s)
        return no_memory(layer);
    err = pfs_layer_read_part(layer, ahead, "block", s->stored, stored_len, e->offset, e->checksum);
    if (err)
        return err;
    if (!pfs_slices_decode(s->stored, stored_len, &slices))
        return unpack_frame(layer, block_no, s, data_out);
    if (slices.stored_len != stored_len || slices.raw_len != e->raw_len)
        return damaged(layer, block_no, "its slices don't fill it");
    if (!lazily)
        return unpack_slices(layer, block_no, s->stored, &slices, 0, slices.n, e->raw_len,
                             data_out);
    *len_out = stored_len;
    *data_out = malloc(stored_len);
    if (!*data_out)
        return no_memory(layer);
    memcpy(*data_out, s->stored, stored_len);
    return 0;
}

int pfs_layer_read_block(struct pfs_layer *layer, struct pfs_layer_ahead *ahead, uint32_t block_no,
                         unsigned char **data_out, uint32_t *len_out)
{
    return read_block(layer, ahead, block_no, false, data_out, len_out);
}

int pfs_layer_load_block(void *ctx, uint32_t block_no, unsigned char **data_out, uint32_t *len_out)
{
    return read_block(ctx, NULL, block_no, true, data_out, len_out);
}

int pfs_layer_unpack_slice(struct pfs_layer *layer, const struct pfs_block *block,
                           const struct pfs_slices *slices, unsigned i, unsigned char **data_out)
{
    return unpack_slices(layer, block->block_no, block->data, slices, i, i + 1,
                         pfs_slice_block_bytes(&slices->slice[i]), data_out);
}
