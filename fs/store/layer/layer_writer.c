/* Writes a layer from front to back. Entries are collected in a block, and blocks in a buffer that
 * is written to disk by the mebibyte. The index and the hashes of the keys stay in memory until the
 * end. */
#include <assert.h>
#include <stdlib.h>
#include <string.h>

#include "base/buf.h"
#include "base/checksum.h"
#include "base/failpoint.h"
#include "fs/store/layer/block_pipeline.h"
#include "fs/store/layer/block_slices.h"
#include "fs/store/layer/bloom.h"
#include "fs/store/layer/layer_format.h"

#define WRITE_BYTES (1024 * 1024)
#define OFFSETS_MAX (PFS_LAYER_BLOCK_TARGET / (PFS_LAYER_ENTRY_BYTES + 4))
#define HASHES_MAX  ((uint64_t)PFS_LAYER_FILTER_MAX * 8 / PFS_BLOOM_BITS_PER_KEY)

/* A block of nothing but deltas ends at this size. A read needs only a few bytes of it, and has to
 * decompress the block with their base as well. */
#define DELTA_BLOCK (8 * 1024)

/* Until an entry's data is read, this byte of the entry is 1, and the data begins with the pointer
 * to its source. The format has a zero there. */
#define IS_UNREAD 3

struct pfs_layer_writer {
    struct pfs_layer_footer footer; /* updated until it is written at the end */
    struct pfs_file *file;
    char *name;
    struct pfs_block_pipeline *pipeline;
    pfs_layer_source_cb *read_source; /* NULL: all versions come with their data */
    void *source_ctx;
    int failed; /* the error that made the file unusable */
    bool finished;

    struct pfs_key first_key;
    struct pfs_key last_key; /* of the previous version, if there is one */
    pfs_lsn last_lsn;
    uint64_t last_hash;
    struct pfs_lost_range lost;

    struct pfs_buf index;        /* in the file's format */
    struct pfs_buf dictionaries; /* their frames, for the end of the index */
    struct pfs_buf hashes;       /* one uint64_t per key */

    uint64_t written; /* bytes written to the file from out[] */
    uint32_t out_len;
    uint32_t raw_len;
    uint32_t count;  /* number of entries in raw[] */
    bool has_whole;  /* an entry in raw[] is no delta */
    bool begins_key; /* the first entry is the newest version of its key */
    /* If all versions of the last key so far are deltas, and in raw[]: their number. Else 0. */
    uint32_t chain;
    uint32_t offsets[OFFSETS_MAX];
    unsigned char raw[PFS_LAYER_RAW_MAX];
    unsigned char moved[PFS_LAYER_BLOCK_TARGET]; /* entries on their way to the next block */
    unsigned char out[WRITE_BYTES + PFS_LAYER_RAW_MAX];
};

/* --- the file ------------------------------------------------------------------------------ */

static int write_out(struct pfs_layer_writer *w, uint32_t len)
{
    struct iovec iov = {.iov_base = w->out, .iov_len = len};
    int err = w->file->ops->pwritev(w->file, &iov, 1, w->written);

    if (err)
        return err;
    w->file->ops->writeback(w->file, w->written, len);
    w->written += len;
    w->out_len -= len;
    memmove(w->out, w->out + len, w->out_len);
    return 0;
}

/* Account for len more bytes in out[]. */
static int out_added(struct pfs_layer_writer *w, uint32_t len)
{
    w->out_len += len;
    assert(w->out_len <= sizeof(w->out));
    return w->out_len >= WRITE_BYTES ? write_out(w, WRITE_BYTES) : 0;
}

static int out_add(struct pfs_layer_writer *w, const void *data, size_t len)
{
    const unsigned char *p = data;

    while (len > 0) {
        uint32_t n = (uint32_t)pfs_min64(len, sizeof(w->out) - w->out_len);
        int err;

        memcpy(w->out + w->out_len, p, n);
        err = out_added(w, n);
        if (err)
            return err;
        p += n;
        len -= n;
    }
    return 0;
}

/* --- blocks -------------------------------------------------------------------------------- */

static int read_sources(void *ctx, unsigned char *raw, uint32_t len)
{
    const struct pfs_layer_writer *w = ctx;
    const unsigned char *end = raw + pfs_layer_block_table(raw, len);
    int err = 0;

    if (!w->read_source)
        return 0;
    for (unsigned char *e = raw; e < end && !err; e += PFS_LAYER_ENTRY_BYTES + pfs_get32(e + 4)) {
        const void *source;

        if (!e[IS_UNREAD])
            continue;
        e[IS_UNREAD] = 0;
        memcpy(&source, e + PFS_LAYER_ENTRY_BYTES, sizeof(source));
        err = w->read_source(w->source_ctx, source, e + PFS_LAYER_ENTRY_BYTES);
    }
    return err;
}

/* Write a block that comes back from the pipeline, and complete its entry in the index. */
static int write_block(void *ctx, const void *stored, uint32_t len, uint64_t checksum)
{
    struct pfs_layer_writer *w = ctx;
    unsigned char *e = w->index.data + (size_t)w->footer.blocks++ * PFS_LAYER_INDEX_ENTRY_BYTES;
    struct pfs_slices slices;
    int err = 0;

    pfs_put32(e + PFS_LAYER_INDEX_STORED, len);
    pfs_put64(e + PFS_LAYER_INDEX_CHECKSUM, checksum);
    if (pfs_slices_decode(stored, len, &slices) && slices.gives_dictionary)
        err = pfs_buf_add(&w->dictionaries, (const char *)stored + slices.slice[0].stored_at,
                          slices.slice[0].stored_len);
    return err ? err : out_add(w, stored, len);
}

static int end_block(struct pfs_layer_writer *w)
{
    unsigned char *e;
    int err;

    if (w->count == 0)
        return 0;
    for (uint32_t i = 0; i < w->count; i++, w->raw_len += 4)
        pfs_put32(w->raw + w->raw_len, w->offsets[i]);
    pfs_put32(w->raw + w->raw_len, w->count);
    w->raw_len += 4;
    assert(w->raw_len >= PFS_LAYER_RAW_MIN && w->raw_len <= sizeof(w->raw));

    err = pfs_buf_reserve(&w->index, PFS_LAYER_INDEX_ENTRY_BYTES);
    if (err)
        return pfs_context(err, "%s: index", w->name);
    e = w->index.data + w->index.len;
    memset(e, 0, PFS_LAYER_INDEX_ENTRY_BYTES);
    e[0] = w->raw[0];
    e[1] = w->begins_key;
    memcpy(e + 8, w->raw + 8, 24); /* a, b, lsn */
    pfs_put32(e + PFS_LAYER_INDEX_STORED + 4, w->raw_len);
    w->index.len += PFS_LAYER_INDEX_ENTRY_BYTES;
    err = pfs_block_pipeline_add(w->pipeline, w->raw, w->raw_len);
    w->count = 0;
    w->raw_len = 0;
    w->has_whole = false;
    return err;
}

/* Whether a block could hold the entries of raw[] from the one at index `first` on, and v. */
static bool fits(const struct pfs_layer_writer *w, uint32_t first, const struct pfs_version *v)
{
    const uint32_t n = w->count - first;
    const size_t data = w->raw_len - w->offsets[first] - n * PFS_LAYER_ENTRY_BYTES;

    return pfs_layer_block_bytes(n + 1, data + v->len) <= PFS_LAYER_BLOCK_TARGET;
}

/* End the block before the chain of deltas at its end, and begin the next one with them. */
static int move_chain(struct pfs_layer_writer *w)
{
    const uint32_t first = w->count - w->chain, at = w->offsets[first], len = w->raw_len - at;
    int err;

    memcpy(w->moved, w->raw + at, len);
    w->count = first;
    w->raw_len = at;
    err = end_block(w);
    if (err)
        return err;
    memcpy(w->raw, w->moved, len);
    w->raw_len = len;
    for (; w->count < w->chain; w->count++)
        w->offsets[w->count] = w->offsets[first + w->count] - at;
    w->begins_key = true;
    return 0;
}

/* Begin another block if v doesn't fit into this one. */
static int ensure_block_space(struct pfs_layer_writer *w, const struct pfs_version *v)
{
    if (w->count == 0 || fits(w, 0, v))
        return 0;
    if (w->chain > 0 && fits(w, w->count - w->chain, v))
        return move_chain(w);
    w->chain = 0;
    return end_block(w);
}

static int add_hash(struct pfs_layer_writer *w, const struct pfs_version *v)
{
    uint64_t hash;
    int err;

    if (w->footer.info.entries > 0 && pfs_key_cmp(&w->last_key, &v->key) == 0)
        return 0;
    hash = pfs_bloom_hash(&v->key);
    if (w->footer.info.entries > 0 && hash == w->last_hash)
        return 0; /* names of one group share a hash */
    err = pfs_buf_add(&w->hashes, &hash, sizeof(hash));
    if (err)
        return pfs_context(err, "%s: filter", w->name);
    w->last_hash = hash;
    w->footer.keys++;
    return 0;
}

/* Put the data of the version, or else the pointer to its source, into an entry. */
static int put_data(struct pfs_layer_writer *w, const struct pfs_version *v, const void *source,
                    unsigned char *entry)
{
    unsigned char *data = entry + PFS_LAYER_ENTRY_BYTES;

    if (v->len == 0)
        return 0;
    if (v->data) {
        memcpy(data, v->data, v->len);
    } else if (v->len >= sizeof(source)) {
        entry[IS_UNREAD] = 1;
        memcpy(data, &source, sizeof(source));
    } else {
        return w->read_source(w->source_ctx, source, data);
    }
    return 0;
}

static int add(struct pfs_layer_writer *w, const struct pfs_version *v, const void *source)
{
    const bool newest = w->footer.info.entries == 0 || pfs_key_cmp(&w->last_key, &v->key) != 0;
    uint32_t len = PFS_LAYER_ENTRY_BYTES + v->len;
    int err;

    if (newest)
        w->chain = 0;
    err = newest && !w->has_whole && w->raw_len >= DELTA_BLOCK ? end_block(w)
                                                               : ensure_block_space(w, v);
    if (!err)
        err = add_hash(w, v);
    if (err)
        return err;
    if (w->count == 0)
        w->begins_key = newest;
    w->chain = v->kind == PFS_KIND_DELTA && (newest || w->chain > 0) ? w->chain + 1 : 0;
    w->has_whole |= v->kind != PFS_KIND_DELTA;
    assert(w->count < OFFSETS_MAX);
    w->offsets[w->count++] = w->raw_len;
    pfs_layer_entry_encode(v, w->raw + w->raw_len);
    err = put_data(w, v, source, w->raw + w->raw_len);
    w->raw_len += len;
    if (w->footer.info.entries == 0)
        w->first_key = v->key;
    w->last_key = v->key;
    w->last_lsn = v->lsn;
    w->footer.info.entries++;
    w->footer.info.raw_bytes += len;
    return err;
}

/* --- the end -------------------------------------------------------------------------------- */

static int add_filter(struct pfs_layer_writer *w)
{
    struct pfs_layer_footer *f = &w->footer;
    unsigned char *bits;
    int err;

    f->filter_len = pfs_bloom_bytes(f->keys);
    if (f->filter_len > PFS_LAYER_FILTER_MAX)
        return pfs_fail(PFS_ENOMEM, "%s: too many keys for one layer", w->name);
    bits = calloc(1, f->filter_len + 1);
    if (!bits)
        return pfs_fail(PFS_ENOMEM, "%s: out of memory for the filter", w->name);
    for (size_t i = 0; i < f->keys; i++) {
        uint64_t hash;

        memcpy(&hash, w->hashes.data + i * sizeof(hash), sizeof(hash));
        pfs_bloom_add(bits, f->filter_len, hash);
    }
    f->filter_checksum = pfs_checksum(bits, f->filter_len);
    err = out_add(w, bits, f->filter_len);
    free(bits);
    return err;
}

static int finish(struct pfs_layer_writer *w)
{
    struct pfs_layer_footer *f = &w->footer;
    unsigned char bytes[PFS_LAYER_FOOTER_BYTES];
    int err = end_block(w);

    if (!err)
        err = pfs_block_pipeline_drain(w->pipeline);
    if (!err && w->dictionaries.len > 0)
        err = pfs_buf_add(&w->index, w->dictionaries.data, w->dictionaries.len);
    if (err)
        return err;
    f->index_offset = w->written + w->out_len;
    f->index_len = w->index.len;
    f->index_checksum = pfs_checksum(w->index.data, w->index.len);
    f->filter_offset = f->index_offset + f->index_len;
    err = out_add(w, w->index.data, w->index.len);
    if (!err)
        err = add_filter(w);
    if (err)
        return err;
    pfs_layer_footer_encode(f, bytes);
    err = out_add(w, bytes, sizeof(bytes));
    if (!err && w->out_len > 0)
        err = write_out(w, w->out_len);
    if (!err)
        err = PFS_FAILPOINT("layer-written");
    if (!err)
        err = w->file->ops->sync(w->file);
    if (!err)
        err = PFS_FAILPOINT("layer-synced");
    f->info.size_bytes = w->written;
    return err;
}

/* --- interface -------------------------------------------------------------------------------- */

int pfs_layer_writer_create(struct pfs_io *io, const char *name, const struct pfs_layer_info *info,
                            unsigned style, struct pfs_layer_writer **out)
{
    struct pfs_layer_writer *w = malloc(sizeof(*w));
    int err;

    assert(info->lsn_from <= info->lsn_to);
    if (!w)
        return pfs_fail(PFS_ENOMEM, "%s: out of memory", name);
    /* The large arrays needn't be cleared. */
    memset(w, 0, offsetof(struct pfs_layer_writer, offsets));
    memcpy(w->footer.info.uuid, info->uuid, sizeof(info->uuid));
    w->footer.info.branch = info->branch;
    w->footer.info.lsn_from = info->lsn_from;
    w->footer.info.lsn_to = info->lsn_to;
    w->footer.version = style & PFS_LAYER_UNSLICED ? PFS_LAYER_VERSION_UNSLICED : PFS_LAYER_VERSION;
    pfs_buf_init(&w->dictionaries, PFS_LAYER_INDEX_MAX);
    pfs_buf_init(&w->index, PFS_LAYER_INDEX_MAX);
    pfs_buf_init(&w->hashes, HASHES_MAX * sizeof(uint64_t));
    w->name = strdup(name);
    w->pipeline = pfs_block_pipeline_create(&(struct pfs_block_pipeline_config){
        .style = style, .fill = read_sources, .take = write_block, .ctx = w});
    if (!w->name || !w->pipeline)
        err = pfs_fail(PFS_ENOMEM, "%s: out of memory", name);
    else
        err = io->ops->open(io, name, PFS_IO_RDWR | PFS_IO_CREATE, &w->file);
    if (err) {
        pfs_layer_writer_destroy(w);
        return err;
    }
    pfs_layer_header_encode(&w->footer, w->out);
    w->out_len = PFS_LAYER_HEADER_BYTES;
    *out = w;
    return 0;
}

void pfs_layer_writer_set_threads(struct pfs_layer_writer *w, unsigned threads)
{
    pfs_block_pipeline_set_threads(w->pipeline, threads);
}

void pfs_layer_writer_set_sources(struct pfs_layer_writer *w, pfs_layer_source_cb *read, void *ctx)
{
    assert(w->footer.info.entries == 0);
    w->read_source = read;
    w->source_ctx = ctx;
}

int pfs_layer_writer_add(struct pfs_layer_writer *w, const struct pfs_version *v)
{
    return pfs_layer_writer_add_from(w, v, NULL);
}

int pfs_layer_writer_add_from(struct pfs_layer_writer *w, const struct pfs_version *v,
                              const void *source)
{
    const struct pfs_layer_info *info = &w->footer.info;

    assert(!w->finished);
    assert(v->kind >= PFS_KIND_VALUE && v->kind <= PFS_KIND_LOST);
    assert(v->lsn > info->lsn_from && v->lsn <= info->lsn_to);
    assert(info->entries == 0 || pfs_version_cmp(&w->last_key, w->last_lsn, &v->key, v->lsn) < 0);
    if (w->failed)
        return pfs_fail(w->failed, "%s: an earlier write to it failed", w->name);
    if (v->len > PFS_LAYER_VALUE_MAX)
        return pfs_fail(PFS_EINVAL, "%s: a value of %u bytes is too long", w->name, v->len);
    if (v->kind == PFS_KIND_LOST && v->key.type == PFS_KEY_PAGE) {
        if (!w->lost.first.type)
            w->lost.first = v->key;
        w->lost.last = v->key;
    }
    w->failed = add(w, v, source);
    return w->failed;
}

int pfs_layer_writer_finish(struct pfs_layer_writer *w, struct pfs_layer_info *info_out)
{
    assert(!w->finished);
    if (w->failed)
        return pfs_fail(w->failed, "%s: an earlier write to it failed", w->name);
    w->failed = finish(w);
    if (w->failed)
        return w->failed;
    w->finished = true;
    *info_out = w->footer.info;
    return 0;
}

void pfs_layer_writer_keys(const struct pfs_layer_writer *w, struct pfs_key *first,
                           struct pfs_key *last, struct pfs_lost_range *lost)
{
    assert(w->footer.info.entries > 0);
    *first = w->first_key;
    *last = w->last_key;
    *lost = w->lost;
}

uint64_t pfs_layer_writer_raw_bytes(const struct pfs_layer_writer *w)
{
    return w->footer.info.raw_bytes;
}

void pfs_layer_writer_destroy(struct pfs_layer_writer *w)
{
    if (!w)
        return;
    pfs_block_pipeline_destroy(w->pipeline);
    if (w->file)
        w->file->ops->close(w->file);
    pfs_buf_release(&w->index);
    pfs_buf_release(&w->dictionaries);
    pfs_buf_release(&w->hashes);
    free(w->name);
    free(w);
}
