/* Estimates how much space a full compaction would free, at a cost that doesn't grow with the
 * store.
 *
 * How much of a key's data survives depends on its versions in all runs, so a sample is one key,
 * which is merged on its own. Samples are evenly spread over the bytes of the layers. So a key is
 * drawn in proportion to its size, and the samples' mean surviving fraction estimates the store's
 * surviving fraction. */
#include <stdlib.h>

#include "base/bytes.h"
#include "base/checksum.h"
#include "fs/store/layer/layer_format.h"
#include "fs/store/merge/store_merge.h"

/* If a store has fewer raw bytes for each sample, reading all of it costs no more. */
#define EXACT_BYTES (UINT64_C(2) * PFS_LAYER_BLOCK_TARGET)

struct estimate {
    struct pfs_merge_job *job;
    unsigned samples;
    bool suspects_damage;  /* read everything */
    bool skips_damage;     /* a damaged sample counts as staying */
    struct pfs_run **runs; /* has capacity for all of the job's runs */
    pfs_compact_progress *progress;
    void *ctx;
    struct pfs_key key; /* of the last sample */
    double part, sum;   /* that stays of it, and of all so far */
    unsigned n;
};

/* Draw a key from the block at an offset, weighted by the bytes of its versions. */
static int draw_key(const struct pfs_run_layer *l, uint64_t offset, struct pfs_key *out)
{
    struct pfs_key next_block = l->last;
    struct pfs_layer_cursor cur;
    uint64_t bytes = 0;
    int err;

    *out = l->first;
    err = pfs_layer_keys_at(l->layer, offset, out, &next_block);
    if (err)
        return err;
    pfs_layer_cursor_init(&cur, l->layer);
    err = pfs_layer_cursor_seek(&cur, out, PFS_LSN_MAX);
    while (!err && cur.valid && pfs_key_cmp(&cur.at.key, &next_block) < 0) {
        const uint64_t len = PFS_LAYER_ENTRY_BYTES + cur.at.len;

        bytes += len;
        if (pfs_hash(&bytes, sizeof(bytes), offset) % bytes < len)
            *out = cur.at.key;
        err = pfs_layer_cursor_next(&cur);
    }
    pfs_layer_cursor_release(&cur);
    return err;
}

/* Find the part of a key's bytes that stays. */
static int merge_key(struct estimate *e, const struct pfs_key *key, double *out)
{
    struct pfs_merge_config config = pfs_merge_job_config(e->job);
    struct pfs_merge_stats stats = {0};
    struct pfs_key end = *key;
    int err;

    end.b++; /* after the highest one, nothing is merged, and the key counts as staying */
    config.first = key;
    config.end = &end;
    config.is_lookup = true;
    config.runs = e->runs;
    config.n_runs = 0;
    for (unsigned i = 0; i < e->job->n_runs; i++) {
        struct pfs_layer *layer = pfs_run_find(e->job->runs[i], key);

        if (layer && pfs_layer_may_have(layer, key))
            e->runs[config.n_runs++] = e->job->runs[i];
    }
    err = pfs_merge(&config, &stats);
    *out = stats.bytes_in ? (double)stats.bytes_out / (double)stats.bytes_in : 1;
    return err;
}

static int add_sample(struct estimate *e, const struct pfs_run_layer *l, uint64_t offset)
{
    struct pfs_key key;
    int err = draw_key(l, offset, &key);

    if (!err && pfs_key_cmp(&key, &e->key) != 0) /* a key may fill many blocks */
        err = merge_key(e, &key, &e->part);
    if (err == PFS_ECORRUPT && e->skips_damage) {
        e->part = 1;
        err = 0;
    }
    e->key = key;
    e->sum += e->part;
    e->n++;
    if (e->progress)
        e->progress(e->ctx, e->n, e->samples);
    return err;
}

static int sample(struct estimate *e, uint64_t *stays_out)
{
    const uint64_t step_bytes = e->job->bytes / e->samples + 1;
    uint64_t offset = step_bytes / 2; /* of the next sample, from the start of the current layer */
    int err = 0;

    e->runs = calloc(e->job->n_runs, sizeof(struct pfs_run *));
    if (!e->runs)
        return pfs_fail(PFS_ENOMEM, "out of memory");
    for (unsigned r = 0; r < e->job->n_runs && !err; r++) {
        const struct pfs_run *run = e->job->runs[r];

        for (const struct pfs_run_layer *l = run->layers; l < run->layers + run->n && !err; l++) {
            const uint64_t size = pfs_layer_info(l->layer)->size_bytes;

            for (; offset < size && !err; offset += step_bytes)
                err = add_sample(e, l, offset);
            offset -= size;
        }
    }
    free(e->runs);
    *stays_out = e->job->bytes;
    if (e->sum < e->n)
        *stays_out = (uint64_t)((double)e->job->bytes * e->sum / e->n);
    return err;
}

/* Only reading everything shows whether damage would cost versions that are still needed. */
static int expect(struct estimate *e, uint64_t *stays_out)
{
    if (e->job->raw_bytes > e->samples * EXACT_BYTES && !e->suspects_damage) {
        const int err = sample(e, stays_out);

        if (err != PFS_ECORRUPT)
            return err;
    }
    return pfs_merge_job_expect(e->job, stays_out);
}

int pfs_merge_job_estimate(struct pfs_merge_job *j, uint64_t *bytes_out)
{
    return expect(&(struct estimate){.job = j, .samples = PFS_GC_SAMPLES}, bytes_out);
}

static int estimate(struct pfs_store *s, const struct pfs_retain *retain, struct estimate e,
                    uint64_t *bytes_out)
{
    struct pfs_source_set *sources;
    struct pfs_merge_job job;
    uint64_t stays = 0;
    int err;

    *bytes_out = 0;
    if (s->is_view)
        return 0;
    sources = pfs_store_sources(s);
    if (sources->n_runs == 0) {
        pfs_source_set_put(sources);
        return 0;
    }
    e.job = &job;
    err = pfs_merge_job_init(&job, s, sources, 0, sources->n_runs);
    if (!err && retain) {
        pfs_retain_release(&job.retain);
        err = pfs_retain_copy(retain, &job.retain);
    }
    if (!err) {
        job.retain.horizon = pfs_max64(job.retain.horizon, s->horizon);
        pfs_layer_ignore_reads(true);
        err = expect(&e, &stays);
        pfs_layer_ignore_reads(false);
    }
    if (!err)
        *bytes_out = job.bytes - stays;
    pfs_merge_job_release(&job);
    return err;
}

int pfs_store_gc_estimate(struct pfs_store *s, const struct pfs_retain *retain,
                          bool suspects_damage, pfs_compact_progress *cb, void *ctx,
                          uint64_t *bytes_out)
{
    const struct estimate e = {.samples = PFS_GC_SAMPLES,
                               .suspects_damage = suspects_damage || s->damage.to,
                               .progress = cb,
                               .ctx = ctx};

    return estimate(s, retain, e, bytes_out);
}

int pfs_store_gc_sample(struct pfs_store *s, const struct pfs_retain *retain, unsigned samples,
                        uint64_t *bytes_out)
{
    return estimate(s, retain, (struct estimate){.samples = samples, .skips_damage = true},
                    bytes_out);
}
