/* Estimates a store's garbage by running garbage collection on a few blocks without writing the
 * result.
 *
 * In object storage each block is a download, so there the sample is saved in the manifest. Each
 * sampled block yields a *probe*: one of its live versions, with the range of LSNs in which that
 * version is visible. Only a later write can end the range, so keeping probes current reads only
 * new data. Checking whether a retention rule needs a range takes no I/O, wherever its horizon and
 * pins are.
 *
 * The bytes that the needed probes stand for are live. All other bytes may be garbage, including
 * those written since the sample. A new sample is drawn only if these bytes would be worth
 * collecting. So probes decide when to sample again, but never what is removed. */
#include "fs/store/merge/store_sample.h"

#include <assert.h>

#include "base/bytes.h"
#include "base/checksum.h"
#include "base/log.h"
#include "fs/store/layer/layer_format.h"
#include "fs/store/merge/liveness.h"
#include "fs/store/merge/store_merge.h"

#define LAYER_SAMPLES 8
#define COARSE_PART   (PFS_PROBES_MAX * 3 / 4) /* no probe may stand for more of the layers */

/* One estimate for a whole store. */
struct survey {
    struct pfs_merge_job job; /* of all runs */
    struct pfs_source_set *sources;
    struct pfs_garbage_sample sample;
};

/* --- keeping probes current ------------------------------------------------------------------- */

struct probe_update {
    struct survey *x;
    struct pfs_probe *probe;
    pfs_lsn newer; /* of the previous version, for move_if_needed() */
};

static int end_at_version(void *ctx, const struct pfs_version *v)
{
    struct probe_update *u = ctx;

    u->probe->to = pfs_min64(u->probe->to, v->lsn);
    return 0;
}

/* A hidden page stays hidden, so stop at the newest version of its inode that shows it. */
static int end_if_hidden(void *ctx, const struct pfs_version *inode)
{
    static const struct pfs_retain everything = {0};
    struct probe_update *u = ctx;
    const struct pfs_merge_job *j = &u->x->job;
    const struct pfs_liveness *liveness = j->s->config.liveness;
    const struct pfs_version page = {
        .key = u->probe->key, .lsn = u->probe->from, .kind = PFS_KIND_VALUE};
    int err;

    liveness->begin(j->live, &everything);
    err = liveness->version(j->live, inode);
    if (err)
        return err;
    return liveness->hidden(j->live, &page, PFS_LSN_MAX) ? end_at_version(u, inode) : PFS_FEED_STOP;
}

/* A version may stay only because a delta is based on it. So a new probe moves up to the oldest
 * version of its key that the rule needs. */
static int move_if_needed(void *ctx, const struct pfs_version *v)
{
    struct probe_update *u = ctx;

    if (pfs_retain_needs(&u->x->job.retain, v->lsn, u->newer))
        u->probe->from = v->lsn;
    u->newer = v->lsn;
    return 0;
}

/* Update a probe from the versions of a feed. After damage, it vouches for nothing. */
static int feed_probe(struct survey *x, struct pfs_probe *p, struct pfs_version_feed feed)
{
    struct probe_update update = {x, p, PFS_LSN_MAX};
    int err;

    feed.ctx = &update;
    if (x->job.retain.ceiling)
        feed.to = pfs_min64(feed.to, x->job.retain.ceiling);
    err = pfs_store_feed_versions(x->job.s, x->sources, &feed);
    if (err == PFS_ECORRUPT)
        p->bytes = 0;
    return err == PFS_ECORRUPT ? 0 : err;
}

/* End the probes that were overwritten, truncated or deleted since the last check, up to lsn. */
static int check_probes(struct survey *x, struct pfs_garbage_sample *sample, pfs_lsn lsn)
{
    int err = 0;

    for (struct pfs_probe *p = sample->probes; p < sample->probes + sample->n && !err; p++) {
        struct pfs_version_feed feed = {.key = p->key,
                                        .from = pfs_max64(sample->checked, p->from),
                                        .to = lsn,
                                        .take = end_at_version};

        if (p->to != PFS_LSN_MAX)
            continue;
        err = feed_probe(x, p, feed);
        if (!err && p->key.type == PFS_KEY_PAGE && x->job.live) {
            feed.key = pfs_key(PFS_KEY_INODE, p->key.a, 0);
            feed.take = end_if_hidden;
            err = feed_probe(x, p, feed);
        }
    }
    sample->checked = lsn;
    return err;
}

/* --- the saved sample ------------------------------------------------------------------------- */

static bool is_usable(const struct survey *x)
{
    /* The oldest run drops deletes, so it may no longer show what has ended a probe. */
    if (x->sample.checked < x->job.runs[x->job.n_runs - 1]->to)
        return false;
    /* If the layers have shrunk, too few probes describe what is left. */
    for (unsigned i = 0; i < x->sample.n; i++)
        if (x->sample.probes[i].bytes > x->job.bytes / COARSE_PART)
            return false;
    return true;
}

/* Bring the saved sample up to date, and find the part of the layers that it can't vouch for. */
static int bound_garbage(struct survey *x, unsigned *percent_out)
{
    struct pfs_garbage_sample now;
    uint64_t unknown_bytes = x->job.bytes;
    int err = check_probes(x, &x->sample, x->job.to);

    /* Unflushed changes count, too. They go into a copy, because a crash may take them back. */
    now = x->sample;
    if (!err)
        err = check_probes(x, &now, PFS_LSN_MAX);
    for (const struct pfs_probe *p = now.probes; p < now.probes + now.n; p++)
        if (pfs_retain_needs(&x->job.retain, p->from, p->to) &&
            !pfs_above_ceiling(x->job.retain.ceiling, p->key.type, p->from))
            unknown_bytes -= pfs_min64(unknown_bytes, p->bytes);
    *percent_out = (unsigned)(100 * unknown_bytes / pfs_max64(x->job.bytes, 1));
    return err;
}

/* A failure costs only another sample, and must not keep a full disk from being collected. */
static void save(struct pfs_store *s, const struct pfs_garbage_sample *sample)
{
    pfs_merge_lock_manifest(s);
    if (pfs_garbage_sample_hash(sample, 0) != pfs_garbage_sample_hash(&s->manifest.sample, 0)) {
        s->manifest.sample = *sample;
        if (pfs_manifest_write(s->io, s->dir, &s->manifest))
            pfs_log_debug("store", "%s: %s", s->dir, pfs_err_message());
        pfs_store_changed(s);
    }
    pfs_merge_unlock_manifest(s);
}

/* --- drawing a sample ------------------------------------------------------------------------- */

/* Blocks are evenly spread over the bytes of the layers. */
struct sampling {
    struct pfs_merge_job job;    /* must be first, because callbacks get a pointer to it */
    uint64_t step_bytes, offset; /* of the next block, from the start of the current layer */
    uint64_t n, percent_sum;
    struct pfs_merge_stats stats; /* of the current block */
    struct pfs_garbage_sample sample;
};

static struct sampling spread(uint64_t bytes, unsigned n_blocks)
{
    const uint64_t step_bytes = bytes / n_blocks + 1;

    return (struct sampling){.step_bytes = step_bytes, .offset = step_bytes / 2};
}

static unsigned mean_percent(const struct sampling *d)
{
    return (unsigned)(d->percent_sum / pfs_max64(d->n, 1));
}

/* Choose among the versions that stay, weighted by their size (reservoir sampling). */
static int draw_probe(void *ctx, const struct pfs_version *v)
{
    struct sampling *d = ctx;
    const uint64_t bytes = d->stats.bytes_out; /* including v */

    assert(d->sample.n < PFS_PROBES_MAX);
    if (pfs_hash(&bytes, sizeof(bytes), d->offset) % bytes < PFS_LAYER_ENTRY_BYTES + v->len)
        d->sample.probes[d->sample.n] =
            (struct pfs_probe){.key = v->key, .from = v->lsn, .to = PFS_LSN_MAX};
    return 0;
}

static int sample_block(struct sampling *d, const struct pfs_run_layer *l)
{
    struct pfs_merge_config config = pfs_merge_job_config(&d->job);
    struct pfs_key first = l->first, last = l->last;
    uint64_t percent;
    int err = pfs_layer_keys_at(l->layer, d->offset, &first, &last);

    config.is_lookup = true; /* no read-ahead */
    config.sink = draw_probe;
    d->stats = (struct pfs_merge_stats){0};
    if (!err)
        err = pfs_merge_collect(&config, &first, &last, &d->stats);
    if (err)
        return err == PFS_ECORRUPT ? 0 : err;
    percent = 100 * (d->stats.bytes_in - d->stats.bytes_out) / pfs_max64(d->stats.bytes_in, 1);
    d->percent_sum += percent;
    d->n++;
    if (d->stats.bytes_out > 0)
        d->sample.probes[d->sample.n++].bytes = d->step_bytes * (100 - percent) / 100;
    return 0;
}

/* Sample n layers of run number `at` of a job. */
static int sample_layers(struct sampling *d, const struct pfs_merge_job *of, unsigned at,
                         const struct pfs_run_layer *layers, unsigned n)
{
    int err = pfs_merge_job_init(&d->job, of->s, pfs_source_set_get(of->sources), 0, at + 1);

    pfs_retain_release(&d->job.retain);
    if (!err)
        err = pfs_retain_copy(&of->retain, &d->job.retain);
    for (const struct pfs_run_layer *l = layers; l < layers + n && !err; l++) {
        const uint64_t size = pfs_layer_info(l->layer)->size_bytes;

        for (; d->offset < size && !err; d->offset += d->step_bytes)
            err = sample_block(d, l);
        d->offset -= size;
    }
    pfs_merge_job_release(&d->job);
    return err;
}

bool pfs_merge_job_layer_seems_live(struct pfs_merge_job *j, unsigned run,
                                    const struct pfs_run_layer *layer)
{
    struct sampling d = spread(pfs_layer_info(layer->layer)->size_bytes, LAYER_SAMPLES);

    return sample_layers(&d, j, run, layer, 1) == 0 && mean_percent(&d) <= 100 / PFS_REWRITE_WORTH;
}

static int draw(struct survey *x, unsigned *percent_out)
{
    struct sampling d = spread(x->job.bytes, PFS_PROBES_MAX);
    int err = 0;

    for (unsigned i = 0; i < x->job.n_runs && !err; i++)
        err = sample_layers(&d, &x->job, i, x->job.runs[i]->layers, x->job.runs[i]->n);
    x->sample = d.sample;
    *percent_out = mean_percent(&d);
    return err;
}

/* Draw a sample, and find the ranges of its probes. */
static int renew(struct survey *x, unsigned *percent_out)
{
    int err = draw(x, percent_out);

    for (struct pfs_probe *p = x->sample.probes; p < x->sample.probes + x->sample.n && !err; p++) {
        const struct pfs_version_feed feed = {
            .key = p->key, .from = p->from - 1, .to = x->job.to, .take = move_if_needed};

        err = feed_probe(x, p, feed);
    }
    return err ? err : check_probes(x, &x->sample, x->job.to);
}

/* --- the estimate ----------------------------------------------------------------------------- */

static int estimate(struct survey *x, unsigned worth_percent, unsigned *percent_out)
{
    int err = 0;

    /* Local blocks are cheap to read again, and probes know nothing of descendants. */
    if (!x->job.s->config.remote_io || x->job.retain.descendants)
        return draw(x, percent_out);
    *percent_out = 100;
    if (is_usable(x))
        err = bound_garbage(x, percent_out);
    if (!err && *percent_out >= worth_percent)
        err = renew(x, percent_out);
    if (!err)
        save(x->job.s, &x->sample);
    return err;
}

int pfs_store_sample_garbage(struct pfs_store *s, const struct pfs_retain *rule,
                             unsigned worth_percent, unsigned *percent_out)
{
    struct survey x = {0};
    int err;

    *percent_out = 0;
    if (s->n_runs == 0)
        return 0;
    pfs_merge_lock_manifest(s);
    x.sample = s->manifest.sample;
    x.sources = pfs_store_sources(s);
    pfs_merge_unlock_manifest(s);
    err = pfs_merge_job_init(&x.job, s, pfs_source_set_get(x.sources), 0, x.sources->n_runs);
    if (!err && rule) {
        pfs_retain_release(&x.job.retain);
        err = pfs_retain_copy(rule, &x.job.retain);
    }
    pfs_layer_ignore_reads(true);
    if (!err)
        err = estimate(&x, worth_percent, percent_out);
    pfs_layer_ignore_reads(false);
    if (err)
        *percent_out = 0;
    pfs_merge_job_release(&x.job);
    pfs_source_set_put(x.sources);
    return err;
}
