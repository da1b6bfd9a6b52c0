/* Garbage-collects history without a merge. One layer after the other is rewritten without the
 * versions that needn't be kept, and the old layer is removed. So this never needs more free space
 * than one layer, which the reserve provides (reserve.h), however much history there is and however
 * much of it stays. A large branch replaces several layers at a time if there is enough space.
 *
 * The runs stay the same. A version that a delta is based on stays, unless both are in one run and
 * a whole page takes less space. A later merge, when there is enough space, removes the rest. Runs
 * are processed from the newest to the oldest, so that a delta that was just removed no longer
 * keeps the version below it. */
#include <assert.h>
#include <stdlib.h>

#include "base/bytes.h"
#include "base/cancel.h"
#include "base/clock.h"
#include "base/log.h"
#include "fs/store/merge/store_merge.h"
#include "fs/store/merge/store_prune.h"

#define PIECE_LAYERS_MAX 16                   /* merges wait for the end of a piece */
#define YIELD_NS         (PFS_NS_PER_S / 100) /* for the compactor to take the lock */

/* The collection of one run. */
struct collection {
    /* Must be first, because callbacks get a pointer to it. Contains this run and all newer
     * ones. */
    struct pfs_merge_job job;
    struct pfs_collection *progress;
    struct pfs_layer_writer *writer;
    struct pfs_manifest_run next; /* the run that replaces the old one */
    uint64_t fresh;               /* layers from this number on are new */
    uint64_t piece_bytes;         /* raw size of the layers that are replaced together */
    bool changed;
    bool awaits_uploads; /* the piece has ended before a layer that needs their space */
};

static int write_version(void *ctx, const struct pfs_version *v)
{
    struct collection *x = ctx;

    return pfs_layer_writer_add(x->writer, v);
}

/* Write the versions of a layer that stay to a new layer. The file and its name are durable on
 * return. */
static int write_layer(struct collection *x, const struct pfs_manifest_layer *old,
                       struct pfs_manifest_layer *new)
{
    struct pfs_store *s = x->job.s;
    struct pfs_merge_config config = pfs_merge_job_config(&x->job);
    struct pfs_merge_stats stats = {0};
    char name[256];
    int err;

    *new = *old;
    new->number = pfs_store_layer_number(s);
    new->info.lsn_from = x->next.from; /* lost versions of a kept layer have the run's LSNs */
    new->info.lsn_to = x->next.to;
    pfs_manifest_layer_name(name, s->dir, new->number);
    err = pfs_layer_writer_create(s->io, name, &new->info, pfs_store_layer_style(s), &x->writer);
    if (err)
        return err;
    config.sink = write_version;
    err = pfs_merge_collect(&config, &old->first, &old->last, &stats);
    if (!err)
        err = pfs_layer_writer_finish(x->writer, &new->info);
    if (!err)
        pfs_layer_writer_keys(x->writer, &new->first, &new->last, &new->lost);
    pfs_layer_writer_destroy(x->writer);
    if (!err)
        err = s->io->ops->sync_dir(s->io, s->layers_dir);
    if (err)
        (void)!s->io->ops->unlink(s->io, name); /* no manifest names it yet */
    return err;
}

/* Check that there is disk space for what stays of a layer, plus an eighth in case the estimate is
 * low. If uploads can free space, they come before taking what writers need. */
static int check_space(struct collection *x, const struct pfs_manifest_layer *old,
                       const struct pfs_merge_stats *stats)
{
    const double part = (double)stats->bytes_out / (double)stats->bytes_in;
    const uint64_t needs = (uint64_t)((double)old->info.size_bytes * part * 9 / 8);
    struct pfs_store *s = x->job.s;
    uint64_t have, total;

    if (s->config.remote_io && !x->progress->has_waited && needs > pfs_store_merge_space(s))
        return PFS_EAGAIN;
    x->progress->has_waited = false;
    if (s->io->ops->space(s->io, &have, &total) || have >= needs ||
        pfs_reserve_release(s->config.reserve, s->io, needs))
        return 0;
    return pfs_fail(PFS_ENOSPC,
                    "%s: what is kept of a layer needs %llu MiB, but only %llu are free", s->dir,
                    (unsigned long long)(needs >> 20) + 1, (unsigned long long)have >> 20);
}

/* Add what stays of a layer to the new run: the layer itself, a new one, or nothing. */
static int collect_layer(struct collection *x, const struct pfs_manifest_layer *old)
{
    struct pfs_merge_config config = pfs_merge_job_config(&x->job);
    struct pfs_merge_stats stats = {0};
    struct pfs_manifest_layer new = *old;
    const unsigned worth_part =
        x->progress->worth_part ? x->progress->worth_part : PFS_REWRITE_WORTH;
    int err = pfs_merge_collect(&config, &old->first, &old->last, &stats);

    if (err)
        return err;
    assert(stats.bytes_out <= stats.bytes_in);
    /* A small delta keeps a whole page in an older run, which is collected next. */
    if (stats.bytes_in - stats.bytes_out + stats.dead_chains * config.page_size <=
        stats.bytes_in / worth_part)
        return pfs_manifest_run_add(&x->next, old);
    if (stats.bytes_out > 0) {
        err = check_space(x, old, &stats);
        if (!err)
            err = write_layer(x, old, &new);
        if (!err)
            err = pfs_manifest_run_add(&x->next, &new);
    }
    x->changed |= !err;
    return err;
}

/* Whether a sample shows that layer i of the run isn't worth reading. After an error,
 * collect_layer() meets it again and reports it. */
static bool is_spared(struct collection *x, unsigned i)
{
    const struct pfs_run_layer *l = &x->job.runs[x->job.n_runs - 1]->layers[i];

    if (x->progress->samples == PFS_SAMPLE_NONE ||
        (x->progress->samples == PFS_SAMPLE_COLD && pfs_layer_is_local(l->layer)))
        return false;
    return pfs_merge_job_layer_seems_live(&x->job, x->job.n_runs - 1, l);
}

static struct pfs_manifest_run *run_of(struct pfs_manifest *m, pfs_lsn to)
{
    struct pfs_manifest_run *run = m->runs;

    while (run->to != to)
        run++;
    return run;
}

/* Replace the old run by the new one, in memory and on disk. */
static int install(struct collection *x)
{
    struct pfs_store *s = x->job.s;
    struct pfs_run **replaced = realloc(s->replaced, (s->n_replaced + 1) * sizeof(*replaced));
    struct pfs_manifest_run *at, old;
    struct pfs_run *run;
    int err;

    if (!replaced)
        return pfs_fail(PFS_ENOMEM, "out of memory");
    s->replaced = replaced;
    err = x->job.retain.descendants ? pfs_descendants_check(x->job.retain.descendants) : 0;
    if (!err)
        err = pfs_store_reopen_run(s, &x->next, &x->job.runs[x->job.n_runs - 1], 1, &run);
    if (err)
        return err;
    pfs_merge_lock_manifest(s);
    at = run_of(&s->manifest, x->next.to);
    old = *at;
    *at = x->next;
    err = pfs_merge_write_manifest(s);
    if (err) {
        *at = old;
    } else {
        const uint64_t old_bytes = x->job.runs[x->job.n_runs - 1]->size_bytes;

        x->progress->freed_bytes += old_bytes - pfs_min64(old_bytes, run->size_bytes);
        x->next = old; /* to be released by the caller */
        if (x->job.retain.descendants)
            pfs_prunings++;
        pfs_merge_swap_in(s, run, (unsigned)(at - s->manifest.runs), 1);
    }
    pfs_merge_unlock_manifest(s);
    if (err)
        pfs_run_put(run);
    return err;
}

/* Process the next batch of layers. If there is no space to rewrite a layer, stop if earlier layers
 * have changed, so that their space is freed first; otherwise skip that layer. */
static int collect_layers(struct collection *x, const struct pfs_manifest_run *old,
                          struct pfs_collection *p)
{
    uint64_t done_bytes = 0;
    int err = 0;

    p->more = false;
    for (unsigned i = 0; i < old->n_layers && !err; i++) {
        const struct pfs_manifest_layer *l = &old->layers[i];

        p->more |= done_bytes >= x->piece_bytes;
        if (p->more || (p->any && pfs_key_cmp(&l->last, &p->after) <= 0)) {
            err = pfs_manifest_run_add(&x->next, l);
            continue;
        }
        done_bytes += l->info.raw_bytes;
        if (is_spared(x, i))
            err = pfs_manifest_run_add(&x->next, l);
        else
            err = collect_layer(x, l);
        if (err == PFS_EAGAIN) {
            p->more = p->has_waited = x->awaits_uploads = true;
            err = pfs_manifest_run_add(&x->next, l);
        } else if (err == PFS_ENOSPC) {
            p->more = x->changed;
            p->lacked |= !x->changed;
            err = pfs_manifest_run_add(&x->next, l);
        } else if (err == PFS_ECORRUPT) { /* it waits for a repair, or for a merge */
            pfs_log_warn("store", "the expired history in a layer can't be removed yet: %s",
                         pfs_err_message());
            err = pfs_manifest_run_add(&x->next, l);
        }
        if (!p->more) {
            p->after = l->last;
            p->any = true;
        }
    }
    return err;
}

/* Process the next piece of the run that ends at `to`. */
static int collect_part(struct pfs_store *s, pfs_lsn to, struct pfs_collection *p)
{
    struct pfs_source_set *sources = pfs_store_sources(s);
    struct pfs_manifest_run old;
    struct collection x = {.progress = p};
    unsigned at = 0;
    int err;

    while (sources->runs[at]->to != to)
        at++;
    err = pfs_merge_job_init(&x.job, s, sources, 0, at + 1);
    if (!err && p->rule) {
        pfs_retain_release(&x.job.retain);
        err = pfs_retain_copy(p->rule, &x.job.retain);
    }
    pfs_merge_lock_manifest(s);
    old = *run_of(&s->manifest, to); /* only the holder of compact_mu changes its layers */
    x.fresh = s->manifest.next_layer;
    x.piece_bytes = pfs_min64(pfs_merge_stride(s), PIECE_LAYERS_MAX) * x.job.layer_bytes;
    pfs_merge_unlock_manifest(s);
    if (x.piece_bytes > x.job.layer_bytes && x.piece_bytes > pfs_store_merge_space(s))
        x.piece_bytes = x.job.layer_bytes;
    x.next = (struct pfs_manifest_run){
        .from = old.from, .to = old.to, .retain = old.retain, .horizon = old.horizon};
    if (!err)
        err = collect_layers(&x, &old, p);
    if (!err && x.changed)
        err = install(&x);
    if (err)
        err = pfs_store_drop_unnamed(s, &x.next, x.fresh, err);
    pfs_manifest_run_release(&x.next);
    pfs_merge_job_release(&x.job);
    pfs_store_reap(s);
    if (!err && x.awaits_uploads)
        return pfs_fail(PFS_EAGAIN, "%s: layers must be uploaded to make room", s->dir);
    return err;
}

/* Find the run with the next piece. One that was merged since the last piece is skipped. */
static bool find_run(struct pfs_store *s, struct pfs_collection *p)
{
    struct pfs_source_set *sources = pfs_store_sources(s);
    const pfs_lsn limit = p->more ? p->to : p->to - 1;
    unsigned i = 0;
    pfs_lsn to;

    while (i < sources->n_runs && sources->runs[i]->to > limit)
        i++;
    to = i < sources->n_runs ? sources->runs[i]->to : 0;
    pfs_source_set_put(sources);
    p->any &= to == p->to;
    p->to = to;
    return to != 0;
}

int pfs_store_collect_piece(struct pfs_store *s, struct pfs_collection *p)
{
    assert(p->to && !s->manifest.merge);
    return find_run(s, p) ? collect_part(s, p->to, p) : 0;
}

/* Wait for the running merge, and process one piece. An unfinished merge has stopped for lack of
 * space, or has failed, so its layers are discarded. */
static int collect_in_turn(struct pfs_store *s, struct pfs_collection *p)
{
    const struct pfs_descendants *descendants = p->rule ? p->rule->descendants : NULL;
    int err = pfs_store_await_turn(s, descendants ? descendants->stop : NULL);

    if (err)
        return err;
    pfs_layer_ignore_reads(true);
    err = pfs_merge_discard(s);
    if (!err)
        err = pfs_store_collect_piece(s, p);
    pfs_layer_ignore_reads(false);
    pfs_store_end_turn(s);
    return err;
}

int pfs_store_collect(struct pfs_store *s, struct pfs_collection *p)
{
    int err = 0;

    for (unsigned i = 0; p->rule && i < p->rule->descendants->n; i++)
        assert(!pfs_store_is_complete(s, p->rule->descendants->at[i].fork));
    while (!err && p->to) {
        const bool is_urgent = pfs_store_layer_total(s) >= p->urgent_bytes;

        s->urgent_collections += is_urgent;
        err = collect_in_turn(s, p);
        s->urgent_collections -= is_urgent;
        if (!err && p->to && s->compactor.started && pfs_store_compact_due(s))
            err = pfs_cancel_sleep(YIELD_NS);
    }
    if (!err && p->lacked)
        err = pfs_fail(PFS_ENOSPC, "%s: there is no room to collect all of its history", s->dir);
    return err;
}
