#include "fs/store/layer/block_slices.h"

#include <assert.h>
#include <stdlib.h>
#include <zstd_errors.h>

#define HEAD_BYTES 4
#define ROW_BYTES  10
#define SLICE_MIN  4096 /* shorter ones compress badly, and aren't read much faster */

/* The shortest match, as zstd has it for a whole block. For small inputs it allows shorter ones.
 * A dictionary has many of those by chance, and they cost more space and time than literals. */
#define MATCH_MIN 6

_Static_assert(PFS_LAYER_BLOCK_TARGET / SLICE_MIN <= PFS_LAYER_SLICES_MAX, "all slices fit");
_Static_assert(PFS_LAYER_BLOCK_TARGET <= UINT16_MAX, "lengths of slices fit 16 bits");

struct dictionary {
    const unsigned char *bytes;
    uint32_t len;
};

/* Number 0 is the empty one. */
static struct dictionary dictionary_of(const struct pfs_dictionaries *d, unsigned number)
{
    assert(number <= d->n);
    if (number == 0)
        return (struct dictionary){0};
    return (struct dictionary){d->bytes + d->end[number - 1], d->end[number] - d->end[number - 1]};
}

/* --- writing ---------------------------------------------------------------------------------- */

/* Whether the directory can name this key. */
static bool may_begin_slice(const struct pfs_key *key, const struct pfs_key *first)
{
    return first->type == PFS_KEY_PAGE && key->type == PFS_KEY_PAGE && key->a == first->a &&
           key->b - first->b <= UINT32_MAX;
}

bool pfs_slices_cut(const unsigned char *raw, uint32_t len, struct pfs_slices *out)
{
    const uint32_t end = pfs_layer_block_table(raw, len);
    struct pfs_slice *slice = out->slice;
    struct pfs_version first, v;

    *out = (struct pfs_slices){.n = 1, .raw_len = len};
    pfs_layer_entry_decode(raw, &first);
    v = first;
    for (uint32_t at = 0; at < end; at += PFS_LAYER_ENTRY_BYTES + v.len) {
        const bool has_enough = slice->raw_len >= SLICE_MIN && end - at >= SLICE_MIN;
        const uint64_t page_before = v.key.b;

        pfs_layer_entry_decode(raw + at, &v);
        if (has_enough && v.key.b != page_before && may_begin_slice(&v.key, &first.key)) {
            assert(len <= PFS_LAYER_BLOCK_TARGET);
            slice = &out->slice[out->n++];
            slice->page = (uint32_t)(v.key.b - first.key.b);
            slice->raw_at = at;
        }
        slice->entries++;
        slice->raw_len += PFS_LAYER_ENTRY_BYTES + v.len;
    }
    return out->n > 1;
}

static void encode_directory(const struct pfs_slices *slices, unsigned char *out)
{
    out[0] = PFS_LAYER_SLICED_MARKER;
    out[1] = (unsigned char)slices->n;
    out[2] = (unsigned char)slices->dictionary;
    out[3] = slices->gives_dictionary;
    for (unsigned i = 0; i < slices->n; i++) {
        const struct pfs_slice *slice = &slices->slice[i];
        unsigned char *row = out + HEAD_BYTES + i * ROW_BYTES;

        pfs_put32(row, slice->page);
        pfs_put16(row + 4, (uint16_t)slice->entries);
        pfs_put16(row + 6, (uint16_t)slice->raw_len);
        pfs_put16(row + 8, (uint16_t)slice->stored_len);
    }
}

/* Set up the context for one frame. None of this can fail after a reset. */
static void begin_frame(ZSTD_CCtx *cctx, int level, struct dictionary dictionary)
{
    (void)ZSTD_CCtx_reset(cctx, ZSTD_reset_session_and_parameters);
    (void)ZSTD_CCtx_setParameter(cctx, ZSTD_c_compressionLevel, level);
    if (dictionary.len == 0)
        return;
    (void)ZSTD_CCtx_setParameter(cctx, ZSTD_c_minMatch, MATCH_MIN);
    (void)ZSTD_CCtx_refPrefix(cctx, dictionary.bytes, dictionary.len);
}

size_t pfs_slices_pack(struct pfs_slices *slices, ZSTD_CCtx *cctx, int level,
                       const struct pfs_dictionaries *dictionaries, const unsigned char *raw,
                       unsigned char *out, size_t cap)
{
    uint32_t at = HEAD_BYTES + slices->n * ROW_BYTES;

    assert(at < cap && cap <= UINT16_MAX);
    for (struct pfs_slice *s = slices->slice; s < slices->slice + slices->n; s++) {
        size_t len;

        begin_frame(cctx, level, dictionary_of(dictionaries, slices->dictionary));
        len = ZSTD_compress2(cctx, out + at, cap - at, raw + s->raw_at, s->raw_len);
        if (ZSTD_isError(len))
            return len;
        s->stored_at = at;
        s->stored_len = (uint32_t)len;
        at += s->stored_len;
    }
    slices->stored_len = at;
    encode_directory(slices, out);
    return at;
}

/* --- reading ---------------------------------------------------------------------------------- */

bool pfs_slices_decode(const unsigned char *stored, size_t len, struct pfs_slices *out)
{
    uint32_t raw_at = 0, entries = 0;

    if (len < HEAD_BYTES || stored[0] != PFS_LAYER_SLICED_MARKER || stored[3] > 1)
        return false;
    out->n = stored[1];
    out->dictionary = stored[2];
    out->gives_dictionary = stored[3];
    out->stored_len = HEAD_BYTES + out->n * ROW_BYTES;
    if (out->n < 2 || out->n > PFS_LAYER_SLICES_MAX || out->stored_len > len)
        return false;
    for (unsigned i = 0; i < out->n; i++) {
        const unsigned char *row = stored + HEAD_BYTES + i * ROW_BYTES;
        struct pfs_slice *s = &out->slice[i];

        *s = (struct pfs_slice){.page = pfs_get32(row),
                                .entries = pfs_get16(row + 4),
                                .raw_at = raw_at,
                                .raw_len = pfs_get16(row + 6),
                                .stored_at = out->stored_len,
                                .stored_len = pfs_get16(row + 8)};
        if (s->entries == 0 || (i == 0 ? s->page != 0 : s->page <= s[-1].page))
            return false;
        entries += s->entries;
        raw_at += s->raw_len;
        out->stored_len += s->stored_len;
    }
    out->raw_len = raw_at + 4 * entries + 4;
    return out->stored_len <= len && out->raw_len <= PFS_LAYER_BLOCK_TARGET;
}

/* Write the offsets of a slice's entries, which begin at raw + at. Returns whether they fill it. */
static bool list_offsets(const struct pfs_slice *slice, const unsigned char *raw, uint64_t at,
                         unsigned char *table)
{
    const uint64_t end = at + slice->raw_len;

    for (uint32_t i = 0; i < slice->entries; i++) {
        struct pfs_version v;

        if (at + PFS_LAYER_ENTRY_BYTES > end)
            return false;
        pfs_put32(table + 4 * i, (uint32_t)at);
        pfs_layer_entry_decode(raw + at, &v);
        at += PFS_LAYER_ENTRY_BYTES + (uint64_t)v.len;
    }
    return at == end;
}

bool pfs_slices_unpack(const struct pfs_slices *slices, unsigned from, unsigned to, ZSTD_DCtx *dctx,
                       const struct pfs_dictionaries *dictionaries, const unsigned char *stored,
                       unsigned char *raw)
{
    const struct pfs_slice *first = &slices->slice[from], *last = &slices->slice[to - 1];
    unsigned char *table = raw + (last->raw_at + last->raw_len - first->raw_at);
    struct dictionary dictionary;
    uint32_t entries = 0;

    assert(from < to && to <= slices->n);
    if (slices->dictionary > dictionaries->n)
        return false;
    dictionary = dictionary_of(dictionaries, slices->dictionary);
    for (const struct pfs_slice *s = first; s <= last; s++) {
        const uint32_t at = s->raw_at - first->raw_at;
        const size_t len =
            ZSTD_decompress_usingDict(dctx, raw + at, s->raw_len, stored + s->stored_at,
                                      s->stored_len, dictionary.bytes, dictionary.len);

        if (len != s->raw_len || !list_offsets(s, raw, at, table + 4 * entries))
            return false;
        entries += s->entries;
    }
    pfs_put32(table + 4 * entries, entries);
    return true;
}

/* --- dictionaries ----------------------------------------------------------------------------- */

static int add_dictionary(struct pfs_dictionaries *d, const unsigned char *frame, size_t frame_len)
{
    const unsigned long long len = ZSTD_getFrameContentSize(frame, frame_len);
    const uint32_t at = d->end[d->n];
    unsigned char *bytes;
    size_t got;

    if (d->n == PFS_LAYER_DICTIONARIES_MAX || len == 0 || len > PFS_LAYER_BLOCK_TARGET)
        return PFS_ECORRUPT;
    bytes = realloc(d->bytes, at + len);
    if (!bytes)
        return PFS_ENOMEM;
    d->bytes = bytes;
    got = ZSTD_decompress(bytes + at, len, frame, frame_len);
    if (got != len)
        return ZSTD_getErrorCode(got) == ZSTD_error_memory_allocation ? PFS_ENOMEM : PFS_ECORRUPT;
    d->end[++d->n] = at + (uint32_t)len;
    return 0;
}

int pfs_dictionaries_add(struct pfs_dictionaries *d, const unsigned char *frames, size_t len)
{
    while (len > 0) {
        const size_t one = ZSTD_findFrameCompressedSize(frames, len);
        const int err = ZSTD_isError(one) ? PFS_ECORRUPT : add_dictionary(d, frames, one);

        if (err)
            return err;
        frames += one;
        len -= one;
    }
    return 0;
}

void pfs_dictionaries_release(struct pfs_dictionaries *d)
{
    free(d->bytes);
    *d = (struct pfs_dictionaries){0};
}
