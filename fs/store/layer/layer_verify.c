/* Verifies a whole layer. Reads it again from the file, not from memory. */
#include <stdlib.h>

#include "base/checksum.h"
#include "fs/store/layer/bloom.h"
#include "fs/store/layer/layer_impl.h"

struct verify {
    struct pfs_layer *layer;
    pfs_layer_damage_cb *cb;
    void *ctx;
    bool damaged;
    unsigned given_up; /* blocks */
    uint64_t entries, raw_bytes, keys;
    bool any; /* last_hash is set */
    uint64_t last_hash;
    struct pfs_layer_ahead ahead;
};

/* Report damage and return 0, so that the rest is still verified. Any other error ends the
 * verification. */
static int report_damage(struct verify *v, int err, uint64_t offset)
{
    if (err != PFS_ECORRUPT)
        return err;
    v->damaged = true;
    if (v->cb)
        v->cb(v->ctx, offset, pfs_err_message());
    return 0;
}

static int verify_part(struct verify *v, const char *what, uint64_t len, uint64_t offset,
                       uint64_t checksum)
{
    void *buf = malloc(len + 1);
    int err;

    if (!buf)
        return pfs_fail(PFS_ENOMEM, "%s: out of memory", v->layer->name);
    err = pfs_layer_read_part(v->layer, &v->ahead, what, buf, len, offset, checksum);
    free(buf);
    return report_damage(v, err, offset);
}

static int verify_header(struct verify *v)
{
    unsigned char bytes[PFS_LAYER_HEADER_BYTES];

    pfs_layer_header_encode(&v->layer->footer, bytes);
    return verify_part(v, "header", sizeof(bytes), 0, pfs_checksum(bytes, sizeof(bytes)));
}

/* Check that the footer is still the one that was read when the layer was opened, and ends the
 * file. */
static int verify_footer(struct verify *v)
{
    struct pfs_layer *layer = v->layer;
    struct pfs_layer_footer footer = layer->footer;
    uint64_t size = layer->info.size_bytes, offset = size - PFS_LAYER_FOOTER_BYTES, size_now = size;
    unsigned char bytes[PFS_LAYER_FOOTER_BYTES];
    int err = 0;

    if (!layer->object_file.io)
        err = pfs_layer_size(layer, &layer->here, &size_now);
    if (!err && size_now != size)
        err =
            pfs_fail(PFS_ECORRUPT, "%s: ends at offset %llu, but had %llu bytes when it was opened",
                     layer->name, (unsigned long long)size_now, (unsigned long long)size);
    if (err)
        return report_damage(v, err, offset);
    pfs_layer_footer_encode(&footer, bytes);
    return verify_part(v, "footer", sizeof(bytes), offset, pfs_checksum(bytes, sizeof(bytes)));
}

/* Count the entries of a block, and check that the filter has each key. */
static int verify_keys(struct verify *v, const unsigned char *raw, uint32_t raw_len)
{
    const struct pfs_layer_footer *f = &v->layer->footer;
    uint32_t end = pfs_layer_block_table(raw, raw_len);

    for (uint32_t at = 0; at < end;) {
        struct pfs_version ver;
        uint64_t hash;

        pfs_layer_entry_decode(raw + at, &ver);
        at += PFS_LAYER_ENTRY_BYTES + ver.len;
        v->entries++;
        hash = pfs_bloom_hash(&ver.key);
        if (v->any && hash == v->last_hash)
            continue;
        v->any = true;
        v->last_hash = hash;
        v->keys++;
        if (!pfs_bloom_may_have(v->layer->filter, f->filter_len, hash)) {
            int err = pfs_fail(PFS_ECORRUPT, "%s: filter at offset %llu: lacks a key of the layer",
                               v->layer->name, (unsigned long long)f->filter_offset);

            err = report_damage(v, err, f->filter_offset);
            if (err)
                return err;
        }
    }
    v->raw_bytes += end;
    return 0;
}

static int verify_blocks(struct verify *v)
{
    for (uint32_t i = 0; i < v->layer->footer.blocks; i++) {
        unsigned char *raw;
        uint32_t raw_len;
        int err = pfs_layer_read_block(v->layer, &v->ahead, i, &raw, &raw_len);

        if (err == PFS_ECORRUPT && pfs_layer_block_state(v->layer, i) == PFS_BLOCK_GIVEN_UP) {
            v->given_up++;
            err = 0;
        } else if (err) {
            err = report_damage(v, err, v->layer->index[i].offset);
        } else {
            err = verify_keys(v, raw, raw_len);
            free(raw);
        }
        if (err)
            return err;
    }
    return 0;
}

/* Compare the counts with the footer. Only meaningful if every block could be counted. */
static int verify_counts(struct verify *v)
{
    const struct pfs_layer_footer *f = &v->layer->footer;
    uint64_t offset = f->info.size_bytes - PFS_LAYER_FOOTER_BYTES;

    if (v->damaged || v->given_up ||
        (v->entries == f->info.entries && v->raw_bytes == f->info.raw_bytes && v->keys == f->keys))
        return 0;
    return report_damage(v,
                         pfs_fail(PFS_ECORRUPT, "%s: footer at offset %llu: its counts are wrong",
                                  v->layer->name, (unsigned long long)offset),
                         offset);
}

static int verify_all(struct verify *v)
{
    const struct pfs_layer_footer *f = &v->layer->footer;
    int err = verify_header(v);

    if (!err)
        err = verify_footer(v);
    if (!err)
        err = verify_part(v, "index", f->index_len, f->index_offset, f->index_checksum);
    if (!err)
        err = verify_part(v, "filter", f->filter_len, f->filter_offset, f->filter_checksum);
    if (!err)
        err = verify_blocks(v);
    return err ? err : verify_counts(v);
}

static int verify_layer(struct verify *v)
{
    int err = report_damage(v, pfs_layer_pin(v->layer), 0);

    if (!err && !v->damaged) {
        err = verify_all(v);
        pfs_layer_unpin(v->layer);
    }
    pfs_layer_ahead_release(&v->ahead);
    return err || !v->damaged ? err : pfs_fail(PFS_ECORRUPT, "%s: damaged", v->layer->name);
}

int pfs_layer_verify(struct pfs_layer *layer, pfs_layer_damage_cb *cb, void *ctx)
{
    return verify_layer(&(struct verify){.layer = layer, .cb = cb, .ctx = ctx});
}

int pfs_layer_examine(const struct pfs_layer_object *copy, const struct pfs_layer_info *info,
                      struct pfs_block_cache *cache, unsigned *given_up)
{
    struct verify v = {0};
    int err = pfs_layer_open(copy->io, copy->name, info, cache, &v.layer);

    if (!err)
        err = verify_layer(&v);
    pfs_layer_close(v.layer);
    *given_up = v.given_up;
    return err;
}
