/* Writes the layers of a merge, and adds them to its result in the order of their keys.
 *
 * A large merge works in *rounds*. Each round takes a piece of the plan (merge_plan.h) for each
 * thread. The job's own thread merges the first piece, and adds each layer to the result at once.
 * The other pieces are merged by *helpers*: copies of the job, each with a list of layers of its
 * own. These layers are added when the round is over, or deleted if it has failed. So the result
 * always covers the keys up to some point, where an interrupted merge continues. */
#include <assert.h>
#include <stdlib.h>
#include <string.h>

#include "base/bytes.h"
#include "base/clock.h"
#include "base/failpoint.h"
#include "base/parallel.h"
#include "fs/store/merge/liveness.h"
#include "fs/store/merge/merge_plan.h"

#define THREAD_BYTES (UINT64_C(8) << 20) /* less isn't worth another thread */
#define SHRINKS_MAX  8 /* a piece grows by at most this factor, if the merge drops much */

struct round {
    struct pfs_merge_job *job;
    bool has_low_priority;
    unsigned n;
    struct pfs_merge_piece pieces[PFS_PARALLEL_MAX];
    /* The job and the new layers of each piece but the first. */
    struct pfs_merge_job helpers[PFS_PARALLEL_MAX];
    struct pfs_manifest_run made[PFS_PARALLEL_MAX];
};

/* --- the result ------------------------------------------------------------------------------- */

void pfs_merge_job_count_time(struct pfs_merge_job *j)
{
    const uint64_t now_ns = pfs_mono_ns();

    if (!j->is_nested)
        j->s->merge_busy_ns += now_ns - j->counted_ns;
    j->counted_ns = now_ns;
}

static void report_progress(struct pfs_merge_job *j)
{
    const uint64_t done = j->stats.bytes_in + j->kept_raw_bytes;

    pfs_merge_job_count_time(j);
    if (!j->is_nested)
        j->s->merge_done = done;
    if (j->progress)
        j->progress(j->progress_ctx, done, j->s->merge_total);
}

/* Add a new layer to the manifest in memory, even if the manifest then can't be written to disk.
 * After the last layer, the manifest is written with the complete run. */
static int enter_layer(struct pfs_merge_job *j, const struct pfs_manifest_layer *layer, bool last)
{
    struct pfs_store *s = j->s;
    int err;

    pfs_merge_lock_manifest(s);
    err = pfs_manifest_run_add(j->made, layer);
    if (!err && ++j->unsaved_layers >= pfs_merge_stride(s) && !last && !j->is_nested) {
        j->unsaved_layers = 0;
        err = pfs_manifest_write(s->io, s->dir, &s->manifest);
    }
    pfs_merge_unlock_manifest(s);
    if (!err)
        err = PFS_FAILPOINT("merge-layer-entered");
    report_progress(j);
    return err;
}

static int enter_kept(struct pfs_merge_job *j, const struct pfs_run_layer *l)
{
    const struct pfs_manifest_layer layer = {.number = l->number,
                                             .first = l->first,
                                             .last = l->last,
                                             .lost = l->lost,
                                             .info = *pfs_layer_info(l->layer)};
    int err;

    assert(pfs_manifest_layer_is_kept(j->made, &layer)); /* or discarding would delete its file */
    pfs_merge_lock_manifest(j->s);
    j->made->retain = 0; /* the layer may have some garbage */
    err = pfs_manifest_run_add(j->made, &layer);
    pfs_merge_unlock_manifest(j->s);
    j->kept_raw_bytes += layer.info.raw_bytes;
    return err;
}

/* --- one layer -------------------------------------------------------------------------------- */

static int begin_layer(struct pfs_merge_job *j)
{
    struct pfs_store *s = j->s;
    struct pfs_layer_info *info = &j->layer.info;
    int err;

    memset(&j->layer, 0, sizeof(j->layer));
    pfs_low_priority_pause();
    j->layer.number = pfs_store_layer_number(s);
    pfs_low_priority_resume();
    memcpy(info->uuid, s->config.uuid, sizeof(info->uuid));
    info->branch = s->config.branch_id;
    info->lsn_from = j->from;
    info->lsn_to = j->to;
    pfs_manifest_layer_name(j->name, s->dir, j->layer.number);
    err = pfs_layer_writer_create(s->io, j->name, info, pfs_store_layer_style(s), &j->writer);
    if (!err && j->writer_threads)
        pfs_layer_writer_set_threads(j->writer, j->writer_threads);
    return err;
}

int pfs_merge_job_end_layer(struct pfs_merge_job *j, bool last)
{
    struct pfs_store *s = j->s;
    int err;

    if (!j->writer)
        return 0;
    err = pfs_layer_writer_finish(j->writer, &j->layer.info);
    if (!err)
        pfs_layer_writer_keys(j->writer, &j->layer.first, &j->layer.last, &j->layer.lost);
    if (!err)
        err = s->io->ops->sync_dir(s->io, s->layers_dir);
    if (!err)
        err = PFS_FAILPOINT("merge-layer-made");
    if (err)
        return err;
    pfs_layer_writer_destroy(j->writer);
    j->writer = NULL;
    return j->is_helper ? pfs_manifest_run_add(j->made, &j->layer)
                        : enter_layer(j, &j->layer, last);
}

void pfs_merge_job_drop_layer(struct pfs_merge_job *j)
{
    if (!j->writer)
        return;
    pfs_layer_writer_destroy(j->writer);
    j->writer = NULL;
    (void)!j->s->io->ops->unlink(j->s->io, j->name);
}

int pfs_merge_job_write(void *ctx, const struct pfs_version *v)
{
    struct pfs_merge_job *j = ctx;
    /* The size of a piece is an estimate. A larger layer is better than a second, tiny one. */
    const uint64_t full_bytes = j->layer_bytes + (j->threads > 1 ? j->layer_bytes / 2 : 0);
    int err = 0;

    pfs_low_priority_lift(pfs_store_compact_is_urgent(j->s));
    if (j->s->config.reserve && j->s->config.reserve->claimed)
        return pfs_fail(PFS_ENOSPC, "%s: merging stopped, since writers need the disk space",
                        j->s->dir);
    if (j->writer && pfs_layer_writer_raw_bytes(j->writer) >= full_bytes &&
        pfs_key_cmp(&v->key, &j->last) != 0)
        err = pfs_merge_job_end_layer(j, false);
    if (!err && !j->writer)
        err = begin_layer(j);
    if (!err)
        err = pfs_layer_writer_add(j->writer, v);
    j->last = v->key;
    return err;
}

/* --- one piece -------------------------------------------------------------------------------- */

static int merge_range(struct pfs_merge_job *j, const struct pfs_merge_piece *piece)
{
    struct pfs_merge_config config = pfs_merge_job_config(j);
    int err;

    if (!piece->has_keys)
        return 0;
    config.first = &piece->first;
    config.end = &piece->end;
    config.sink = pfs_merge_job_write;
    err = pfs_merge(&config, &j->stats);
    return err ? err : pfs_merge_job_end_layer(j, piece->is_last);
}

/* A helper borrows the job's runs and rule. */
static struct pfs_merge_job helper_of(const struct pfs_merge_job *j, struct pfs_manifest_run *made)
{
    *made = (struct pfs_manifest_run){.from = j->from, .to = j->to};
    return (struct pfs_merge_job){.s = j->s,
                                  .gives_up = j->gives_up,
                                  .runs = j->runs,
                                  .n_runs = j->n_runs,
                                  .from = j->from,
                                  .to = j->to,
                                  .layer_bytes = j->layer_bytes,
                                  .retain = j->retain,
                                  .made = made,
                                  .is_for_reads = j->is_for_reads,
                                  .is_helper = true,
                                  .threads = j->threads,
                                  .writer_threads = j->writer_threads};
}

static int help(struct pfs_merge_job *helper, const struct pfs_merge_piece *piece)
{
    const struct pfs_store_config *config = &helper->s->config;
    int err = config->liveness ? config->liveness->create(config->page_size, &helper->live) : 0;

    pfs_layer_ignore_reads(true);
    if (!err)
        err = merge_range(helper, piece);
    pfs_layer_ignore_reads(false);
    pfs_merge_job_drop_layer(helper);
    if (helper->live)
        config->liveness->destroy(helper->live);
    if (helper->now)
        pfs_source_set_put(helper->now);
    return err;
}

static int merge_piece(void *ctx, unsigned i)
{
    struct round *r = ctx;

    if (r->has_low_priority)
        pfs_low_priority_begin();
    return i == 0 ? merge_range(r->job, &r->pieces[0]) : help(&r->helpers[i], &r->pieces[i]);
}

/* --- rounds ----------------------------------------------------------------------------------- */

/* Take over a helper's statistics, and its layers unless `err` is set. Deletes the other layers. */
static int take_over(struct pfs_merge_job *j, const struct pfs_merge_job *helper, bool last,
                     int err)
{
    const struct pfs_manifest_run *made = helper->made;
    struct pfs_manifest_run rest = *made;

    j->stats.bytes_in += helper->stats.bytes_in;
    j->stats.bytes_out += helper->stats.bytes_out;
    j->stats.has_lost |= helper->stats.has_lost;
    if (!j->stats.stuck.to)
        j->stats.stuck = helper->stats.stuck;
    for (; rest.n_layers > 0 && !err; rest.n_layers--)
        err = enter_layer(j, rest.layers++, last);
    pfs_store_remove_layers(j->s, &rest);
    pfs_manifest_run_release(helper->made);
    return err;
}

static int carry_out_round(struct round *r)
{
    struct pfs_merge_job *j = r->job;
    const unsigned cpus = j->s->config.threads ? j->s->config.threads : pfs_parallel_cpus();
    int err;

    j->writer_threads = (cpus + r->n - 1) / r->n;
    for (unsigned i = 1; i < r->n; i++)
        r->helpers[i] = helper_of(j, &r->made[i]);
    r->has_low_priority = pfs_low_priority_is_on();
    err = pfs_parallel(r->n, r->n, merge_piece, r);
    for (unsigned i = 0; i < r->n; i++) {
        if (i > 0)
            err = take_over(j, &r->helpers[i], r->pieces[r->n - 1].is_last, err);
        if (!err && r->pieces[i].kept)
            err = enter_kept(j, r->pieces[i].kept);
    }
    return err;
}

/* The size of a piece whose result should fill one layer, judging by the pieces so far. */
static uint64_t piece_bytes(const struct pfs_merge_job *j)
{
    const uint64_t shrinks = j->stats.bytes_in / (j->stats.bytes_out + 1);

    if (j->threads == 1)
        return UINT64_MAX;
    return j->layer_bytes * pfs_min64(pfs_max64(shrinks, 1), SHRINKS_MAX);
}

int pfs_merge_job_write_all(struct pfs_merge_job *j, struct pfs_merge_plan *plan)
{
    const uint64_t worthwhile = 1 + (j->raw_bytes - plan->kept_raw_bytes) / THREAD_BYTES;
    struct round *r = malloc(sizeof(*r));
    bool is_over = false;
    int err = r ? 0 : pfs_fail(PFS_ENOMEM, "out of memory");

    j->threads = j->s->config.threads ? j->s->config.threads
                                      : (unsigned)pfs_min64(pfs_parallel_cpus(), worthwhile);
    assert(j->threads <= PFS_PARALLEL_MAX);
    while (r && !err && !is_over) {
        r->job = j;
        for (r->n = 0; r->n < j->threads && !is_over; r->n++) {
            pfs_merge_plan_next(plan, piece_bytes(j), &r->pieces[r->n]);
            is_over = r->pieces[r->n].is_last;
        }
        err = carry_out_round(r);
    }
    free(r);
    return err;
}
