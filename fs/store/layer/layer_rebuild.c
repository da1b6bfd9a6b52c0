/* Derives a layer's index, filter and footer from its blocks. The result counts only if its footer
 * has the checksum that the manifest expects, which proves that every byte is as it was written. */
#include <stdlib.h>
#include <string.h>
#include <zstd.h>

#include "base/buf.h"
#include "base/checksum.h"
#include "base/log.h"
#include "base/path.h"
#include "fs/store/layer/bloom.h"
#include "fs/store/layer/layer_impl.h"

struct rebuild {
    struct pfs_layer_footer footer; /* index_offset: the end of the blocks so far */
    struct pfs_buf tail;
    struct pfs_buf hashes; /* of the keys */
    struct pfs_buf frames; /* of the dictionaries */
    struct pfs_dictionaries dictionaries;
    ZSTD_DCtx *dctx;
    uint64_t entries;
    struct pfs_key last;
    unsigned char stored[PFS_LAYER_RAW_MAX], raw[PFS_LAYER_RAW_MAX];
};

static int add_key(struct rebuild *r, const struct pfs_key *key)
{
    const uint64_t hash = pfs_bloom_hash(key);
    const bool is_new = r->entries == 0 || hash != pfs_bloom_hash(&r->last);
    unsigned char bytes[8];

    r->entries++;
    r->last = *key;
    pfs_put64(bytes, hash);
    return is_new ? pfs_buf_add(&r->hashes, bytes, sizeof(bytes)) : 0;
}

/* Take in the raw block at the start of *len bytes, and set its length. Its table of offsets begins
 * with a zero, which is no type of a key. */
static int add_entries(struct rebuild *r, const unsigned char *raw, size_t *len, bool *begins_key)
{
    size_t at = 0, n = 0;
    int err = 0;

    for (; !err && at + PFS_LAYER_ENTRY_BYTES <= *len && raw[at] != 0; n++) {
        struct pfs_version v;

        pfs_layer_entry_decode(raw + at, &v);
        if (n == 0)
            *begins_key = r->entries == 0 || pfs_key_cmp(&v.key, &r->last) != 0;
        err = add_key(r, &v.key);
        at += PFS_LAYER_ENTRY_BYTES + (size_t)v.len;
    }
    at += 4 * n + 4;
    if (!err && (n == 0 || at > *len))
        return PFS_ECORRUPT;
    *len = at;
    return err;
}

/* Decompress r->stored into r->raw, and take the dictionary that it may give. */
static int unpack_sliced(struct rebuild *r, const struct pfs_slices *slices)
{
    const unsigned char *frame = r->stored + slices->slice[0].stored_at;
    const size_t len = slices->slice[0].stored_len;
    int err;

    r->footer.version = PFS_LAYER_VERSION; /* even if the header is damaged */
    if (!pfs_slices_unpack(slices, 0, slices->n, r->dctx, &r->dictionaries, r->stored, r->raw))
        return PFS_ECORRUPT;
    if (!slices->gives_dictionary)
        return 0;
    err = pfs_dictionaries_add(&r->dictionaries, frame, len);
    return err ? err : pfs_buf_add(&r->frames, frame, len);
}

/* Decompress the block at the start of the *len bytes in r->stored, and set both its lengths. */
static int unpack(struct rebuild *r, size_t *len, size_t *raw_len)
{
    struct pfs_slices slices;

    if (pfs_slices_decode(r->stored, *len, &slices)) {
        *len = slices.stored_len;
        *raw_len = slices.raw_len;
        return unpack_sliced(r, &slices);
    }
    *len = ZSTD_findFrameCompressedSize(r->stored, *len);
    if (ZSTD_isError(*len))
        return PFS_ECORRUPT;
    *raw_len = ZSTD_decompressDCtx(r->dctx, r->raw, sizeof(r->raw), r->stored, *len);
    return ZSTD_isError(*raw_len) ? PFS_ECORRUPT : 0;
}

/* r->stored has len bytes, which begin with a block. */
static int add_block(struct rebuild *r, size_t len)
{
    const bool packed = len >= 4 && (pfs_get32(r->stored) == ZSTD_MAGICNUMBER ||
                                     r->stored[0] == PFS_LAYER_SLICED_MARKER);
    const unsigned char *raw = packed ? r->raw : r->stored;
    unsigned char e[PFS_LAYER_INDEX_ENTRY_BYTES] = {0};
    size_t raw_len = len;
    bool begins_key = false;
    int err = packed ? unpack(r, &len, &raw_len) : 0;

    if (!err)
        err = add_entries(r, raw, &raw_len, &begins_key);
    if (err)
        return err;
    len = packed ? len : raw_len;
    e[0] = raw[0];
    e[1] = begins_key && r->footer.version > 1;
    memcpy(e + 8, raw + 8, 24); /* a, b, lsn */
    pfs_put32(e + PFS_LAYER_INDEX_STORED, (uint32_t)len);
    pfs_put32(e + PFS_LAYER_INDEX_STORED + 4, (uint32_t)raw_len);
    pfs_put64(e + PFS_LAYER_INDEX_CHECKSUM, pfs_checksum(r->stored, len));
    r->footer.blocks++;
    r->footer.index_offset += len;
    return pfs_buf_add(&r->tail, e, sizeof(e));
}

static int add_blocks(struct rebuild *r, struct pfs_layer *layer, struct pfs_pooled_file *copy)
{
    struct pfs_layer_footer *f = &r->footer;
    struct pfs_layer_ahead ahead = {0};
    int err = pfs_layer_pread(layer, copy, &ahead, r->stored, PFS_LAYER_HEADER_BYTES, 0);

    f->version = pfs_get32(r->stored + 8);
    if (f->version == 0 || f->version > PFS_LAYER_VERSION)
        f->version = PFS_LAYER_VERSION_UNSLICED;
    f->index_offset = PFS_LAYER_HEADER_BYTES;
    while (!err && r->entries < f->info.entries) {
        const size_t len = pfs_min64(sizeof(r->stored), f->info.size_bytes - f->index_offset);

        err = pfs_layer_pread(layer, copy, &ahead, r->stored, len, f->index_offset);
        if (!err)
            err = add_block(r, len);
    }
    pfs_layer_ahead_release(&ahead);
    return err;
}

static int add_filter_and_footer(struct rebuild *r)
{
    struct pfs_layer_footer *f = &r->footer;
    unsigned char *filter;

    f->keys = r->hashes.len / 8;
    f->index_len = r->tail.len;
    f->filter_offset = f->index_offset + f->index_len;
    f->filter_len = pfs_bloom_bytes(f->keys);
    filter = pfs_buf_extend(&r->tail, f->filter_len + PFS_LAYER_FOOTER_BYTES);
    if (!filter)
        return PFS_ENOMEM;
    for (uint64_t i = 0; i < f->keys; i++)
        pfs_bloom_add(filter, f->filter_len, pfs_get64(r->hashes.data + 8 * i));
    f->index_checksum = pfs_checksum(r->tail.data, f->index_len);
    f->filter_checksum = pfs_checksum(filter, f->filter_len);
    pfs_layer_footer_encode(f, filter + f->filter_len);
    return 0;
}

/* A file of another size is left to be reported. */
static int rebuild_from(struct pfs_layer *layer, struct pfs_pooled_file *copy, void *ctx)
{
    struct rebuild *r;
    uint64_t size = layer->info.size_bytes;
    int err = copy == &layer->here ? pfs_layer_size(layer, copy, &size) : 0;

    (void)ctx;
    if (err || size != layer->info.size_bytes || size < PFS_LAYER_HEADER_BYTES)
        return err ? err : PFS_ECORRUPT;
    r = calloc(1, sizeof(*r));
    if (!r)
        return PFS_ENOMEM;
    r->footer.info = layer->info;
    pfs_buf_init(&r->tail, (size_t)PFS_LAYER_INDEX_MAX + PFS_LAYER_FILTER_MAX);
    pfs_buf_init(&r->hashes, (size_t)8 * PFS_LAYER_FILTER_MAX);
    pfs_buf_init(&r->frames, PFS_LAYER_INDEX_MAX);
    r->dctx = ZSTD_createDCtx();
    err = r->dctx ? add_blocks(r, layer, copy) : PFS_ENOMEM;
    if (!err && r->frames.len > 0)
        err = pfs_buf_add(&r->tail, r->frames.data, r->frames.len);
    if (!err)
        err = add_filter_and_footer(r);
    if (!err && r->footer.info.checksum != layer->info.checksum)
        err = PFS_ECORRUPT;
    if (err) {
        pfs_buf_release(&r->tail);
    } else {
        layer->rebuilt_len = r->tail.len;
        layer->rebuilt = r->tail.data;
    }
    pfs_buf_release(&r->hashes);
    pfs_buf_release(&r->frames);
    pfs_dictionaries_release(&r->dictionaries);
    ZSTD_freeDCtx(r->dctx);
    free(r);
    return err;
}

int pfs_layer_rebuild(struct pfs_layer *layer)
{
    const struct pfs_path why = pfs_path("%s", pfs_err_message());

    if (!layer->rebuilt && layer->expected && !layer->beyond_rebuilding) {
        const int err = pfs_layer_take_any(layer, rebuild_from, NULL);

        if (err && err != PFS_ECORRUPT && err != PFS_ENOENT) /* the next attempt may succeed */
            return err;
        layer->beyond_rebuilding = err == PFS_ECORRUPT;
        if (layer->rebuilt && !atomic_exchange(&layer->logged, true))
            pfs_log_warn("store", "%s; it was rebuilt from the layer's blocks", why.s);
    }
    return layer->rebuilt ? 0 : pfs_fail(PFS_ECORRUPT, "%s", why.s);
}
