/* Merges replace several adjacent runs by one.
 *
 *   1. The caller chooses the runs and what to keep; manifest.merge describes the merge.
 *   2. merge.c returns the versions to keep, in order, except those of layers that are kept whole
 *      (merge_plan.h). Every layer_bytes of them become a layer (store_merge_write.c):
 *      its file is written and synced, then its name, and then it is added to manifest.merge. So
 *      after a crash, a failure or a stop, the merge continues after its last layer. A large
 *      branch writes its manifest only every few layers; a crash may lose the layers in between.
 *   3. The new layers are opened, which reads and verifies their footers, indexes and filters.
 *   4. A manifest with the merged run in place of the old ones is written. Then readers get it.
 *   5. When no source set contains an old run any more, its layers are unlinked.
 *
 * A large merge pauses for small merges of newer runs, so that these don't pile up. Such a *nested*
 * merge has at most a quarter of the large merge's size. It skips the manifest until step 4, so
 * after a crash its layers are garbage, and it begins again.
 *
 * At any time, the manifest on disk names only complete runs. If writing the manifest fails, either
 * the old or the new one may be on disk, so no file that one of them names is removed. */
#include "fs/store/merge/store_merge.h"

#include <assert.h>
#include <stdlib.h>
#include <string.h>

#include "base/bytes.h"
#include "base/checksum.h"
#include "base/clock.h"
#include "base/failpoint.h"
#include "base/log.h"
#include "fs/store/layer/layer_gaps.h"
#include "fs/store/merge/liveness.h"
#include "fs/store/merge/merge_plan.h"
#include "fs/store/space/reserve.h"

#define LAYER_BYTES ((uint64_t)128 << 20)
#define EXPECT_PART 64  /* estimate the result only if 1/64 of the runs' size is free */
#define STRIDE_PART 128 /* of a branch's layers */

unsigned pfs_merge_stride(const struct pfs_store *s)
{
    return 1 + (unsigned)(pfs_manifest_layers(&s->manifest) / STRIDE_PART);
}

void pfs_merge_lock_manifest(struct pfs_store *s)
{
    pfs_low_priority_pause();
    pthread_mutex_lock(&s->manifest_mu);
}

void pfs_merge_unlock_manifest(struct pfs_store *s)
{
    pthread_mutex_unlock(&s->manifest_mu);
    pfs_low_priority_resume();
}

int pfs_merge_write_manifest(struct pfs_store *s)
{
    int err = pfs_manifest_write(s->io, s->dir, &s->manifest);

    if (err == PFS_ENOSPC && pfs_store_drop_spares(s))
        err = pfs_manifest_write(s->io, s->dir, &s->manifest);
    if (err == PFS_ENOSPC && pfs_reserve_release(s->config.reserve, s->io, PFS_RESERVE_STEP))
        err = pfs_manifest_write(s->io, s->dir, &s->manifest);
    return err;
}

int pfs_merge_discard(struct pfs_store *s)
{
    struct pfs_manifest_run *merge;
    int err = 0;

    pfs_merge_lock_manifest(s);
    merge = s->manifest.merge;
    s->manifest.merge = NULL;
    if (merge && merge->n_layers)
        err = pfs_merge_write_manifest(s);
    if (err)
        s->manifest.merge = merge;
    pfs_merge_unlock_manifest(s);
    if (err || !merge)
        return err;
    pfs_store_remove_layers(s, merge);
    pfs_manifest_run_release(merge);
    free(merge);
    return 0;
}

/* --- installing the result -------------------------------------------------------------------- */

void pfs_store_reap(struct pfs_store *s)
{
    uint64_t layers_left = 0;
    unsigned left = 0;

    for (unsigned i = 0; i < s->n_replaced; i++) {
        struct pfs_run *run = s->replaced[i];

        if (run->refs > 1) { /* still in a source set; new ones don't contain it */
            layers_left += run->n;
            s->replaced[left++] = run;
            continue;
        }
        for (unsigned k = 0; k < run->n; k++) {
            const bool is_needed = pfs_layer_is_shared(run->layers[k].layer);
            char name[256];
            int err;

            pfs_manifest_layer_name(name, s->dir, run->layers[k].number);
            pfs_layer_close(run->layers[k].layer);
            run->layers[k].layer = NULL;
            (void)!PFS_FAILPOINT("merge-unlinks");
            err = is_needed ? 0 : s->io->ops->unlink(s->io, name);
            /* PFS_ENOENT: it was only in object storage. */
            if (err && err != PFS_ENOENT)
                pfs_log_warn("store", "cannot remove %s, which was merged: %s", name,
                             pfs_err_message());
        }
        pfs_run_put(run);
    }
    s->n_replaced = left;
    /* Set after the unlinking: other threads take 0 to mean that the files are gone. */
    s->replaced_layers = layers_left;
}

void pfs_merge_swap_in(struct pfs_store *s, struct pfs_run *run, unsigned first, unsigned count)
{
    unsigned at; /* index in s->runs, newest first */

    pthread_mutex_lock(&s->sources_mu);
    at = s->n_runs - first - count;
    for (unsigned i = 0; i < count; i++)
        s->replaced[s->n_replaced++] = s->runs[at + i];
    s->runs[at] = run;
    memmove(s->runs + at + 1, s->runs + at + count,
            (s->n_runs - at - count) * sizeof(struct pfs_run *));
    s->n_runs -= count - 1;
    if (pfs_store_publish(s)) {
        pfs_log_error("store", "%s: out of memory, exiting", s->dir);
        abort();
    }
    pthread_mutex_unlock(&s->sources_mu);
    pfs_store_changed(s);
}

static int install(struct pfs_merge_job *j)
{
    struct pfs_store *s = j->s;
    struct pfs_run **replaced =
        realloc(s->replaced, (s->n_replaced + j->n_runs + 1) * sizeof(*replaced));
    struct pfs_manifest now, next;
    struct pfs_run *run;
    unsigned first, count;
    int err;

    if (!replaced)
        return pfs_fail(PFS_ENOMEM, "out of memory");
    s->replaced = replaced;
    /* No lock is needed: only this merge changes its result. */
    err = pfs_store_reopen_run(s, j->made, j->runs, j->n_runs, &run);
    if (err)
        return err;
    pfs_merge_lock_manifest(s);
    err = pfs_store_reserve_run(s);
    now = s->manifest;
    now.merge = j->made;
    if (!err)
        err = pfs_manifest_merged(&now, &next, &first, &count);
    if (!err) {
        assert(count == j->n_runs);
        next.merge = j->is_nested ? s->manifest.merge : NULL;
        err = pfs_manifest_write(s->io, s->dir, &next);
        if (err)
            free(next.runs);
    }
    if (!err) {
        (void)!PFS_FAILPOINT("merge-entered");
        s->manifest.merge = j->made;
        j->made = NULL;
        pfs_manifest_adopt(&s->manifest, &next);
        pfs_merge_swap_in(s, run, first, count);
    }
    pfs_merge_unlock_manifest(s);
    if (err)
        pfs_run_put(run);
    return err;
}

/* Record the layers that aren't in the manifest on disk yet, or the next mount would make them
 * again. */
static void save_progress(struct pfs_merge_job *j)
{
    struct pfs_store *s = j->s;

    pfs_merge_lock_manifest(s);
    if (j->unsaved_layers > 0 && pfs_manifest_write(s->io, s->dir, &s->manifest))
        pfs_log_debug("store", "%s: %s", s->dir, pfs_err_message());
    pfs_merge_unlock_manifest(s);
}

/* Remove the unfinished layer. Remove the finished ones, too, if space ran out, or if the merge
 * can't be continued. */
static void end_badly(struct pfs_merge_job *j, int err)
{
    struct pfs_store *s = j->s;

    if (err == PFS_ECORRUPT && j->n_runs && !j->is_nested)
        pfs_store_note_damage(s, j);
    pfs_merge_job_drop_layer(j);
    if (j->is_nested && j->made) {
        (void)pfs_store_drop_unnamed(s, j->made, 0, err);
        pfs_manifest_run_release(j->made);
        free(j->made);
    } else if (!j->is_nested && (err == PFS_ENOSPC || err == PFS_ECORRUPT)) {
        (void)!pfs_merge_discard(s);
    } else if (j->made && err == PFS_EBUSY) { /* the store is being closed */
        save_progress(j);
    }
}

/* --- the merge -------------------------------------------------------------------------------- */

uint64_t pfs_retain_hash(const struct pfs_retain *r)
{
    uint64_t hash = r->n_pins ? pfs_checksum(r->pins, r->n_pins * sizeof(*r->pins)) : 0;

    hash ^= r->horizon * UINT64_C(0x9e3779b97f4a7c15);
    hash ^= r->ceiling * UINT64_C(0xc2b2ae3d27d4eb4f);
    return hash ? hash : 1;
}

/* Check the finished layers of an interrupted merge. Damaged ones must not replace good ones. */
static int verify_finished(struct pfs_store *s, bool *bad)
{
    int err = pfs_store_verify_merge(s, NULL, NULL);

    *bad = err == PFS_ECORRUPT;
    if (*bad)
        pfs_log_warn("store", "%s: restarting a merge: %s", s->dir, pfs_err_message());
    return *bad ? 0 : err;
}

/* Continue the merge of these runs if the manifest names it; otherwise begin one. Layers written
 * under an earlier retention rule contain everything that a later rule keeps, and perhaps more. */
static int begin(struct pfs_merge_job *j)
{
    struct pfs_store *s = j->s;
    struct pfs_manifest_run *merge = j->is_nested ? NULL : s->manifest.merge;
    uint64_t hash = pfs_retain_hash(&j->retain);
    bool bad = merge && (merge->from != j->from || merge->to != j->to ||
                         (j->exact && merge->retain != hash));
    int err = 0;

    if (merge && !bad)
        err = verify_finished(s, &bad);
    if (!err && bad) {
        err = pfs_merge_discard(s);
        merge = NULL;
    }
    if (err)
        return err;
    if (merge) {
        j->made = merge;
        pfs_merge_lock_manifest(s);
        if (merge->retain != hash)
            merge->retain = 0;
        pfs_merge_unlock_manifest(s);
        return 0;
    }
    merge = calloc(1, sizeof(*merge));
    if (!merge)
        return pfs_fail(PFS_ENOMEM, "out of memory");
    *merge = (struct pfs_manifest_run){
        .from = j->from, .to = j->to, .retain = hash, .horizon = j->retain.horizon};
    j->made = merge;
    if (j->is_nested)
        return 0;
    pfs_merge_lock_manifest(s);
    s->manifest.merge = merge;
    pfs_merge_unlock_manifest(s);
    return 0;
}

void pfs_merge_job_tick(void *ctx)
{
    struct pfs_merge_job *j = ctx;

    pfs_low_priority_lift(pfs_store_compact_is_urgent(j->s));
    if (j->made && !j->is_helper && j->seen_runs != j->s->n_runs)
        pfs_merge_newer_runs(j);
}

struct pfs_merge_config pfs_merge_job_config(struct pfs_merge_job *j)
{
    return (struct pfs_merge_config){.runs = j->runs,
                                     .n_runs = j->n_runs,
                                     .page_size = j->s->config.page_size,
                                     .retain = &j->retain,
                                     .bottom =
                                         j->from == j->s->config.start && !j->s->config.parent,
                                     .stop = &j->s->compact_stop,
                                     .extents = {pfs_merge_job_extent, j},
                                     .accepts_loss = j->gives_up,
                                     .gives_up = pfs_merge_job_gives_up,
                                     .hidden = j->retain.descendants ? pfs_merge_job_unread
                                               : j->live             ? pfs_merge_job_hidden
                                                                     : NULL,
                                     .below = pfs_merge_job_below,
                                     .tick = pfs_merge_job_tick,
                                     .ctx = j};
}

int pfs_merge_job_expect(struct pfs_merge_job *j, uint64_t *bytes_out)
{
    struct pfs_merge_config config = pfs_merge_job_config(j);
    struct pfs_merge_stats stats = {0};
    int err = pfs_merge(&config, &stats);

    j->live_any = false; /* the next pass begins at the first inode again */
    j->stats.stuck = stats.stuck;
    *bytes_out = j->bytes;
    if (!err && stats.has_lost && !config.accepts_loss)
        return pfs_merge_refuse_loss(j->s->dir);
    if (!err && stats.bytes_out < stats.bytes_in)
        *bytes_out =
            (uint64_t)((double)*bytes_out * (double)stats.bytes_out / (double)stats.bytes_in);
    return err;
}

/* Check that there is disk space for a result as large as the runs, less what is written already
 * or is kept. For a manual collection it is worth estimating the real size, with a tenth added for
 * errors. */
static int check_space(struct pfs_merge_job *j, uint64_t kept_bytes)
{
    struct pfs_store *s = j->s;
    const struct pfs_manifest_run *merge = j->made;
    const uint64_t available = pfs_store_merge_space(s);
    uint64_t need = j->bytes, made = kept_bytes, expected;
    int err;

    for (unsigned i = 0; i < merge->n_layers; i++)
        made += merge->layers[i].info.size_bytes;
    if (available >= need || made + available >= need)
        return 0;
    if (j->exact && available >= need / EXPECT_PART) {
        err = pfs_merge_job_estimate(j, &expected);
        if (err)
            return err;
        need = pfs_min64(need, expected + expected / 10);
        if (made + available >= need)
            return 0;
    }
    need -= pfs_min64(made, need);
    return pfs_fail(PFS_ENOSPC, "%s: merging layers needs %llu MiB, but may use only %llu", s->dir,
                    (unsigned long long)(need >> 20) + 1, (unsigned long long)available >> 20);
}

/* The first key that the job's result doesn't cover yet. */
static struct pfs_key next_key(const struct pfs_merge_job *j)
{
    const unsigned n = j->made->n_layers;

    return n > 0 ? pfs_key_after(j->made->layers[n - 1].last) : (struct pfs_key){0};
}

static int copy_inherited(struct pfs_merge_job *j, struct pfs_key first)
{
    int err = check_space(j, 0);

    if (!err)
        err = pfs_inherit_copy(j, first);
    return err ? err : pfs_merge_job_end_layer(j, true);
}

static int merge_runs_from(struct pfs_merge_job *j, struct pfs_key first)
{
    struct pfs_merge_plan plan;
    int err = pfs_merge_plan_init(&plan, j, first);

    if (!err)
        err = check_space(j, plan.kept_bytes);
    if (!err)
        err = pfs_merge_job_write_all(j, &plan);
    pfs_merge_plan_release(&plan);
    return err;
}

static int merge(struct pfs_merge_job *j)
{
    struct pfs_store *s = j->s;
    int err = PFS_FAILPOINT("merge-begins");

    if (!err)
        err = begin(j);
    if (!err)
        err = j->n_runs ? merge_runs_from(j, next_key(j)) : copy_inherited(j, next_key(j));
    if (!err)
        err = install(j);
    if (err) {
        end_badly(j, err);
        return err;
    }
    pfs_store_note_merged(s, j);
    s->merges++;
    s->merged_bytes_in += j->stats.bytes_in;
    s->merged_bytes_out += j->stats.bytes_out;
    s->merged_bytes_kept += j->kept_raw_bytes;
    if (j->progress)
        j->progress(j->progress_ctx, s->merge_total, s->merge_total);
    return 0;
}

int pfs_merge_job_carry_out(struct pfs_merge_job *j)
{
    struct pfs_store *s = j->s;
    int err;

    if (j->is_nested)
        return merge(j);
    s->merge_total = j->raw_bytes;
    j->counted_ns = pfs_mono_ns();
    err = merge(j);
    pfs_merge_job_count_time(j);
    s->merge_total = s->merge_done = 0;
    return err;
}

/* Layers are smaller on a small disk, where a collection may have space for only one at a time. */
uint64_t pfs_store_layer_bytes(struct pfs_store *s)
{
    uint64_t have, total;

    if (s->config.layer_bytes)
        return s->config.layer_bytes;
    if (s->io->ops->space(s->io, &have, &total))
        return LAYER_BYTES;
    return pfs_min64(LAYER_BYTES, pfs_reserve_layer_bytes(total));
}

int pfs_merge_job_begin(struct pfs_merge_job *j, struct pfs_store *s, pfs_lsn from, pfs_lsn to)
{
    int err;

    *j = (struct pfs_merge_job){
        .s = s, .layer_bytes = pfs_store_layer_bytes(s), .from = from, .to = to};
    pfs_merge_lock_manifest(s);
    err = pfs_retain_copy(&s->retain, &j->retain);
    pfs_merge_unlock_manifest(s);
    if (!err && s->config.liveness)
        err = s->config.liveness->create(s->config.page_size, &j->live);
    return err;
}

int pfs_merge_job_init(struct pfs_merge_job *j, struct pfs_store *s, struct pfs_source_set *sources,
                       unsigned first, unsigned count)
{
    struct pfs_run **runs = sources->runs + first;
    int err = pfs_merge_job_begin(j, s, runs[count - 1]->from, runs[0]->to);

    j->sources = pfs_source_set_create(NULL, 0, pfs_layers_of_runs(runs, count));
    pfs_source_set_put(sources);
    if (!j->sources)
        return pfs_fail(PFS_ENOMEM, "out of memory");
    j->runs = j->sources->runs;
    j->n_runs = count;
    for (unsigned i = 0; i < count; i++) {
        j->bytes += j->runs[i]->size_bytes;
        j->raw_bytes += j->runs[i]->raw_bytes;
    }
    return err;
}

void pfs_merge_job_release(struct pfs_merge_job *j)
{
    if (j->live)
        j->s->config.liveness->destroy(j->live);
    if (j->now)
        pfs_source_set_put(j->now);
    pfs_retain_release(&j->retain);
    if (j->sources)
        pfs_source_set_put(j->sources);
}
