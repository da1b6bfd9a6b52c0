#include "fs/store/version_sample.h"

#include <stdlib.h>

#include "base/array.h"
#include "base/checksum.h"
#include "base/parallel.h"
#include "fs/store/layer/layer_format.h"
#include "fs/store/merge/store_merge.h"

#define SAMPLES      1024
#define COLD_SAMPLES 128
#define COLD_BYTES   (UINT64_C(32) << 20) /* of layers without a local file */

/* Where a sample is taken: in a block of a layer, or at a version of a memtable. */
struct spot {
    const struct pfs_run_layer *layer;
    uint64_t offset;
    const struct pfs_mem_version *version;
};

struct sampler {
    pfs_lsn up_to;
    pfs_version_sample_cb *cb;
    void *ctx;
    uint64_t step_bytes, passed_bytes;
    struct spot *spots;
    unsigned n;
};

/* Pass over `bytes` of the store, which `what` takes. Each step has one spot, at a random place, so
 * that no pattern in the data can match their distance. */
static int add_spots(struct sampler *s, struct spot what, uint64_t bytes)
{
    const uint64_t start = s->passed_bytes;

    s->passed_bytes += bytes;
    for (;;) {
        const uint64_t at =
            s->n * s->step_bytes + pfs_checksum(&s->n, sizeof(s->n)) % s->step_bytes;

        if (at >= s->passed_bytes)
            return 0;
        if (pfs_array_grow(&s->spots, s->n, 1, sizeof(what)))
            return PFS_ENOMEM;
        what.offset = at - start;
        s->spots[s->n++] = what;
    }
}

static int add_memtable(struct sampler *s, const struct pfs_memtable *mt)
{
    int err = 0;

    for (const struct pfs_mem_version *v = pfs_memtable_first(mt); v && !err;
         v = pfs_memtable_next(v))
        if (v->lsn <= s->up_to)
            err = add_spots(s, (struct spot){.version = v}, PFS_LAYER_ENTRY_BYTES + v->len);
    return err;
}

/* Choose one of the versions in a spot's block, weighted by their size (reservoir sampling). */
static int draw_version(const struct spot *spot, struct pfs_key *key, pfs_lsn *lsn)
{
    struct pfs_key first = spot->layer->first, next_block = spot->layer->last;
    struct pfs_layer_cursor cur;
    uint64_t bytes = 0;
    int err = pfs_layer_keys_at(spot->layer->layer, spot->offset, &first, &next_block);

    if (err)
        return err;
    pfs_layer_cursor_init(&cur, spot->layer->layer);
    err = pfs_layer_cursor_seek(&cur, &first, PFS_LSN_MAX);
    /* One key may fill many blocks. */
    while (!err && cur.valid &&
           (pfs_key_cmp(&cur.at.key, &next_block) < 0 || pfs_key_cmp(&cur.at.key, &first) == 0)) {
        bytes += PFS_LAYER_ENTRY_BYTES + cur.at.len;
        if (pfs_hash(&bytes, sizeof(bytes), spot->offset) % bytes <
            PFS_LAYER_ENTRY_BYTES + cur.at.len) {
            *key = cur.at.key;
            *lsn = cur.at.lsn;
        }
        err = pfs_layer_cursor_next(&cur);
    }
    pfs_layer_cursor_release(&cur);
    return err;
}

static int take_sample(void *ctx, unsigned i)
{
    const struct sampler *s = ctx;
    const struct spot *spot = &s->spots[i];
    struct pfs_key key = spot->version ? spot->version->key : (struct pfs_key){0};
    pfs_lsn lsn = spot->version ? spot->version->lsn : PFS_LSN_MAX;
    int err;

    pfs_layer_ignore_reads(true);
    err = spot->version ? 0 : draw_version(spot, &key, &lsn);
    if (!err && lsn <= s->up_to)
        err = s->cb(s->ctx, &key, lsn, s->step_bytes);
    pfs_layer_ignore_reads(false);
    return err;
}

/* The bytes that may have versions up to an LSN. *is_cold: many of them are only in object
 * storage. */
static uint64_t measure(const struct pfs_source_set *sources, pfs_lsn up_to, bool *is_cold)
{
    const unsigned n = sources->n_memtables;
    const pfs_lsn flushed = n > 0 ? pfs_memtable_start(sources->memtables[n - 1]->mt) : up_to;
    uint64_t bytes = up_to - pfs_min64(flushed, up_to), cold_bytes = 0;

    for (unsigned r = 0; r < sources->n_runs; r++) {
        const struct pfs_run *run = sources->runs[r];

        for (unsigned i = 0; i < run->n && run->from < up_to; i++) {
            const uint64_t size = pfs_layer_info(run->layers[i].layer)->size_bytes;

            bytes += size;
            cold_bytes += pfs_layer_is_local(run->layers[i].layer) ? 0 : size;
        }
    }
    *is_cold = cold_bytes > COLD_BYTES;
    return bytes;
}

int pfs_store_sample_versions(struct pfs_store *store, pfs_lsn up_to, pfs_version_sample_cb *cb,
                              void *ctx)
{
    struct pfs_source_set *sources = pfs_store_sources(store);
    struct sampler s = {.up_to = up_to, .cb = cb, .ctx = ctx};
    bool is_cold;
    const uint64_t bytes = measure(sources, up_to, &is_cold);
    int err = 0;

    s.step_bytes = bytes / (is_cold ? COLD_SAMPLES : SAMPLES) + 1;
    for (unsigned r = 0; r < sources->n_runs; r++) {
        const struct pfs_run *run = sources->runs[r];

        for (unsigned i = 0; i < run->n && run->from < up_to && !err; i++)
            err = add_spots(&s, (struct spot){.layer = &run->layers[i]},
                            pfs_layer_info(run->layers[i].layer)->size_bytes);
    }
    for (unsigned i = 0; i < sources->n_memtables && !err; i++)
        if (pfs_memtable_start(sources->memtables[i]->mt) < up_to)
            err = add_memtable(&s, sources->memtables[i]->mt);
    if (!err)
        err = pfs_parallel(is_cold ? PFS_PARALLEL_MAX : 1, s.n, take_sample, &s);
    free(s.spots);
    pfs_source_set_put(sources);
    return err;
}

static int add_bytes(void *sum, const struct pfs_version *v)
{
    *(uint64_t *)sum += v->len;
    return 0;
}

int pfs_store_versions_bytes(struct pfs_store *store, const struct pfs_key *key, pfs_lsn from,
                             pfs_lsn to, uint64_t *out)
{
    const struct pfs_version_feed feed = {*key, from, to, add_bytes, out};
    struct pfs_source_set *sources = pfs_store_sources(store);
    int err;

    *out = 0;
    err = pfs_store_feed_versions(store, sources, &feed);
    pfs_source_set_put(sources);
    return err;
}
