#include "fs/store/merge/merge_plan.h"

#include <assert.h>
#include <stdlib.h>

#include "base/array.h"
#include "base/cancel.h"
#include "fs/store/layer/layer_gaps.h"
#include "fs/store/merge/compact.h"

#define STEPS 16 /* a layer of the usual size has this many keys at which a range may end */

/* Goes through the keys of one run in steps of similar size, by the indexes of its layers. */
struct pfs_merge_walker {
    unsigned layer, step; /* the next step */
    bool has_key;         /* false: there is no current step */
    struct pfs_key key;   /* where the current step ends */
    uint64_t raw_bytes;   /* of that step */
};

static const struct pfs_key no_end = {.type = UINT8_MAX, .a = UINT64_MAX, .b = UINT64_MAX};

/* --- the layers to keep ----------------------------------------------------------------------- */

/* Whether a run other than `except` may have a key in [first, end). A damaged block may have any.
 */
static int others_have_keys(const struct pfs_merge_job *j, const struct pfs_run *except,
                            const struct pfs_key *first, const struct pfs_key *end, bool *out)
{
    int err = 0;

    *out = false;
    for (unsigned i = 0; i < j->n_runs && !err && !*out; i++)
        if (j->runs[i] != except)
            err = pfs_run_has_keys(j->runs[i], first, end, out);
    *out |= err != 0;
    return err == PFS_ECORRUPT ? 0 : err;
}

static bool is_large(const struct pfs_merge_job *j, const struct pfs_run_layer *l)
{
    return pfs_layer_info(l->layer)->raw_bytes >= j->layer_bytes / PFS_COMPACT_KEEP_PART;
}

/* Add a layer of the job's run `r` to the plan, if it can be kept. */
static int try_to_keep(struct pfs_merge_plan *plan, unsigned r, const struct pfs_run_layer *l,
                       bool *is_kept)
{
    struct pfs_merge_job *j = plan->job;
    const struct pfs_layer_info *info = pfs_layer_info(l->layer);
    const struct pfs_key end = pfs_key_after(l->last);
    bool overlaps;
    int err;

    *is_kept = false;
    if (pfs_key_cmp(&l->first, &plan->at) < 0)
        return 0;
    if (j->s->compact_stop)
        return pfs_fail(PFS_EBUSY, "merging was stopped");
    pfs_merge_job_tick(j);
    err = others_have_keys(j, j->runs[r], &l->first, &end, &overlaps);
    if (err || overlaps)
        return err;
    /* Nothing after the horizon is garbage. */
    if (info->lsn_from < j->retain.horizon && !pfs_merge_job_layer_seems_live(j, r, l))
        return pfs_canceled();
    if (pfs_array_grow(&plan->kept, plan->n_kept, 1, sizeof(const struct pfs_run_layer *)))
        return PFS_ENOMEM;
    plan->kept[plan->n_kept++] = l;
    plan->kept_bytes += info->size_bytes;
    plan->kept_raw_bytes += info->raw_bytes;
    *is_kept = true;
    return 0;
}

/* Rewriting a small layer between two kept ones would only make the same layer again. */
static int keep_from_run(struct pfs_merge_plan *plan, unsigned r)
{
    const struct pfs_run *run = plan->job->runs[r];
    const struct pfs_run_layer *last_kept = NULL;
    int err = 0;

    for (const struct pfs_run_layer *l = run->layers; l < run->layers + run->n && !err; l++) {
        bool is_kept = false;

        if (is_large(plan->job, l))
            err = try_to_keep(plan, r, l, &is_kept);
        if (!is_kept)
            continue;
        if (last_kept && l - last_kept == 2 && !is_large(plan->job, l - 1))
            err = try_to_keep(plan, r, l - 1, &is_kept);
        last_kept = l;
    }
    return err;
}

static int by_first_key(const void *a, const void *b)
{
    const struct pfs_run_layer *const *x = a, *const *y = b;

    return pfs_key_cmp(&(*x)->first, &(*y)->first);
}

static int find_kept(struct pfs_merge_plan *plan)
{
    struct pfs_merge_job *j = plan->job;
    size_t branch_layers;
    int err = 0;

    if (j->exact || j->retain.ceiling || j->n_runs < 2)
        return 0;
    if (j->s->damage.to > j->from) /* only reading all layers shows whether that is over */
        return 0;
    pfs_merge_lock_manifest(j->s);
    branch_layers = pfs_manifest_layers(&j->s->manifest);
    pfs_merge_unlock_manifest(j->s);
    for (unsigned r = 0; r < j->n_runs && !err; r++)
        if (pfs_compact_may_keep(j->runs[r]->raw_bytes, j->runs[r]->n, j->layer_bytes,
                                 branch_layers))
            err = keep_from_run(plan, r);
    if (plan->n_kept > 0)
        qsort(plan->kept, plan->n_kept, sizeof(const struct pfs_run_layer *), by_first_key);
    return err;
}

int pfs_merge_plan_init(struct pfs_merge_plan *plan, struct pfs_merge_job *j, struct pfs_key first)
{
    *plan = (struct pfs_merge_plan){
        .job = j, .at = first, .walkers = calloc(j->n_runs + 1, sizeof(*plan->walkers))};
    return plan->walkers ? find_kept(plan) : pfs_fail(PFS_ENOMEM, "out of memory");
}

void pfs_merge_plan_release(struct pfs_merge_plan *plan)
{
    free(plan->kept);
    free(plan->walkers);
}

/* --- the ranges ------------------------------------------------------------------------------- */

/* Take the next step in a layer. If the layer's index can't be read, the step ends with the layer,
 * and the merge meets the error. */
static void take_step(struct pfs_merge_walker *w, const struct pfs_run_layer *l,
                      uint64_t layer_bytes)
{
    const struct pfs_layer_info *info = pfs_layer_info(l->layer);
    const uint64_t steps = 1 + pfs_min64(info->raw_bytes * STEPS / layer_bytes, 4 * STEPS);
    struct pfs_key unused;

    w->has_key = true;
    w->raw_bytes = info->raw_bytes / steps;
    w->key = pfs_key_after(l->last);
    if (++w->step < steps &&
        pfs_layer_keys_at(l->layer, info->size_bytes * w->step / steps, &w->key, &unused) == 0)
        return;
    w->layer++;
    w->step = 0;
}

/* Of the steps that end after plan->at, the one that ends first; or NULL. */
static struct pfs_merge_walker *first_step(struct pfs_merge_plan *plan)
{
    struct pfs_merge_walker *first = NULL;

    for (unsigned r = 0; r < plan->job->n_runs; r++) {
        const struct pfs_run *run = plan->job->runs[r];
        struct pfs_merge_walker *w = &plan->walkers[r];

        w->has_key = w->has_key && pfs_key_cmp(&w->key, &plan->at) > 0;
        while (!w->has_key && w->layer < run->n) {
            if (pfs_key_cmp(&run->layers[w->layer].last, &plan->at) < 0) {
                *w = (struct pfs_merge_walker){.layer = w->layer + 1};
                continue;
            }
            take_step(w, &run->layers[w->layer], plan->job->layer_bytes);
            w->has_key = pfs_key_cmp(&w->key, &plan->at) > 0;
        }
        if (w->has_key && (!first || pfs_key_cmp(&w->key, &first->key) < 0))
            first = w;
    }
    return first;
}

/* If the range from plan->at to *end has more than `raw_bytes`, shorten it and return true. */
static bool shorten(struct pfs_merge_plan *plan, uint64_t raw_bytes, struct pfs_key *end)
{
    struct pfs_merge_walker *w;
    uint64_t sum = 0;

    while ((w = first_step(plan)) != NULL && pfs_key_cmp(&w->key, end) < 0) {
        w->has_key = false;
        sum += w->raw_bytes;
        if (sum >= raw_bytes) {
            *end = w->key;
            return true;
        }
    }
    return false;
}

void pfs_merge_plan_next(struct pfs_merge_plan *plan, uint64_t raw_bytes,
                         struct pfs_merge_piece *out)
{
    const struct pfs_run_layer *kept =
        plan->next_kept < plan->n_kept ? plan->kept[plan->next_kept] : NULL;

    *out = (struct pfs_merge_piece){
        .first = plan->at, .end = kept ? kept->first : no_end, .has_keys = true};
    assert(pfs_key_cmp(&out->first, &out->end) <= 0);
    if (kept) /* after an error `has_keys` is true, and the merge meets the error */
        (void)!others_have_keys(plan->job, NULL, &out->first, &out->end, &out->has_keys);
    if (out->has_keys && raw_bytes != UINT64_MAX && shorten(plan, raw_bytes, &out->end)) {
        plan->at = out->end;
    } else if (kept) {
        out->kept = kept;
        plan->at = pfs_key_after(kept->last);
        plan->next_kept++;
    } else {
        out->is_last = true;
    }
}
