/* Merges alone would free expired history only when a branch has grown several times over, which a
 * branch of steady size never does. So the garbage is estimated, and removed if it is worth the
 * effort. A routine collection writes at most about two bytes for each byte that it frees. */
#include "fs/store/merge/store_reclaim.h"

#include "base/bytes.h"
#include "base/checksum.h"
#include "base/clock.h"
#include "fs/store/merge/store_merge.h"
#include "fs/store/merge/store_prune.h"
#include "fs/store/merge/store_sample.h"

#define ROUTINE_PERCENT 33
#define LEAST_BYTES     (UINT64_C(16) << 20) /* the routine leaves smaller stores to merges */

/* The pause after a routine estimate is the sum of these. */
#define PAUSE_NS          (5 * PFS_NS_PER_S)
#define PAUSE_PART        20 /* times the duration of the estimate */
#define PAUSE_NS_PER_BYTE 10 /* of layers: 10 s for each GB */

/* The table of store_reclaim.h. */
static const struct {
    unsigned store_part, layer_part;
    int samples;
    bool merges;
} efforts[] = {
    [PFS_EFFORT_ROUTINE] = {3, PFS_REWRITE_WORTH, PFS_SAMPLE_COLD, false},
    [PFS_EFFORT_QUICK] = {16, PFS_REWRITE_WORTH, PFS_SAMPLE_ALL, false},
    [PFS_EFFORT_THOROUGH] = {512, 128, PFS_SAMPLE_NONE, true},
    [PFS_EFFORT_ALL] = {UINT32_MAX, PFS_REWRITE_WORTH, PFS_SAMPLE_COLD, true},
};

uint64_t pfs_store_layer_total(struct pfs_store *s)
{
    struct pfs_source_set *sources = pfs_store_sources(s);
    uint64_t bytes = 0;

    for (unsigned i = 0; i < sources->n_runs; i++)
        bytes += sources->runs[i]->size_bytes;
    pfs_source_set_put(sources);
    return bytes;
}

uint64_t pfs_store_size(struct pfs_store *s)
{
    const uint64_t layer_bytes = pfs_store_layer_total(s);
    const pfs_lsn flushed = s->flushed; /* read first, so that the head isn't behind it */

    return layer_bytes + (s->head - flushed);
}

pfs_lsn pfs_store_flushed(const struct pfs_store *s)
{
    return s->flushed;
}

/* --- finding garbage -------------------------------------------------------------------------- */

/* A number that changes whenever an estimate may have another result; 0: everything is kept. */
static uint64_t garbage_version(struct pfs_store *s, const struct pfs_retain *pruning)
{
    const uint64_t layout = pfs_store_layout(s, s->horizon);
    uint64_t version;

    if (s->n_runs == 0 || (s->horizon <= s->config.start && !s->ceiling))
        return 0;
    pfs_merge_lock_manifest(s);
    version = pfs_hash(&layout, sizeof(layout), pfs_retain_hash(pruning ? pruning : &s->retain));
    pfs_merge_unlock_manifest(s);
    if (!pruning)
        return version;
    version = pfs_hash(&pruning->descendants->ignores_copies, sizeof(bool), version);
    for (unsigned i = 0; i < pruning->descendants->n; i++)
        version = pfs_hash(&pruning->descendants->at[i].layout, sizeof(uint64_t), version);
    return version;
}

/* A routine estimate reads few blocks, since each may be a download. */
static int estimate_roughly(struct pfs_store *s, const struct pfs_retain *pruning, uint64_t bytes,
                            struct pfs_garbage *g)
{
    const uint64_t began_ns = pfs_mono_ns();
    unsigned percent = 0;
    int err = 0;

    g->found_bytes = 0;
    if (!pruning && bytes < LEAST_BYTES)
        return 0;
    err = pfs_store_sample_garbage(s, pruning, ROUTINE_PERCENT, &percent);
    g->found_bytes = bytes * percent / 100;
    g->due_ns = pfs_mono_ns() + PAUSE_NS + PAUSE_PART * (pfs_mono_ns() - began_ns) +
                PAUSE_NS_PER_BYTE * bytes;
    return err;
}

/* Damage makes the size unknown. A collection skips the damaged layer, so it is worth a try. */
static int estimate_closely(struct pfs_store *s, const struct pfs_retain *pruning, uint64_t bytes,
                            struct pfs_garbage *g)
{
    const int err = pfs_store_gc_sample(s, pruning, PFS_GC_SAMPLES, &g->found_bytes);

    if (err == PFS_ECORRUPT)
        g->found_bytes = bytes;
    return err == PFS_ECORRUPT ? 0 : err;
}

int pfs_store_find_garbage(struct pfs_store *s, const struct pfs_reclaim_order *order,
                           struct pfs_garbage *g, bool *is_worth)
{
    const uint64_t version = garbage_version(s, order->pruning), bytes = pfs_store_layer_total(s);
    const bool is_routine = order->effort == PFS_EFFORT_ROUTINE;
    int err;

    *is_worth = g->collection.to != 0 || (order->effort == PFS_EFFORT_ALL && !order->pruning);
    g->is_postponed = !*is_worth && version != g->version && pfs_mono_ns() < g->due_ns;
    if (*is_worth || g->is_postponed || version == 0 || version == g->version)
        return 0;
    err = is_routine ? estimate_roughly(s, order->pruning, bytes, g)
                     : estimate_closely(s, order->pruning, bytes, g);
    if (err)
        return err;
    g->stuck_bytes = pfs_min64(g->stuck_bytes, g->found_bytes);
    *is_worth = g->found_bytes - g->stuck_bytes > bytes / efforts[order->effort].store_part;
    if (!*is_worth)
        g->version = version;
    return 0;
}

/* --- removing it ------------------------------------------------------------------------------ */

static void begin_collection(struct pfs_store *s, enum pfs_effort effort, struct pfs_garbage *g)
{
    const uint64_t bytes = pfs_store_layer_total(s);
    /* Routine work becomes urgent if half is garbage, or if writers outpace it. */
    const bool can_wait = effort == PFS_EFFORT_ROUTINE && g->found_bytes < bytes / 2;

    g->collection = (struct pfs_collection){.to = PFS_LSN_MAX,
                                            .samples = efforts[effort].samples,
                                            .worth_part = efforts[effort].layer_part,
                                            .urgent_bytes = can_wait ? bytes + bytes / 4 : 0};
    if (g->samples_missed || (g->collection.samples == PFS_SAMPLE_COLD && !s->config.remote_io))
        g->collection.samples = PFS_SAMPLE_NONE;
}

/* Remember what a whole collection has left, so that the next one isn't made for that again. */
static void end_collection(struct pfs_garbage *g)
{
    const struct pfs_collection *c = &g->collection;
    const bool went_by_samples = c->samples != PFS_SAMPLE_NONE;

    g->samples_missed = went_by_samples && c->freed_bytes < g->found_bytes / 2;
    if (!went_by_samples && !c->lacked)
        g->stuck_bytes = g->found_bytes - pfs_min64(g->found_bytes, c->freed_bytes);
}

static int collect(struct pfs_store *s, const struct pfs_reclaim_order *order,
                   struct pfs_garbage *g)
{
    int err;

    if (!g->collection.to)
        begin_collection(s, order->effort, g);
    g->collection.rule = order->pruning;
    err = pfs_store_collect(s, &g->collection);
    if (!g->collection.to)
        end_collection(g);
    else if (err != PFS_EAGAIN && err != PFS_ECANCELED)
        g->collection.to = 0;
    return err;
}

/* Merge all layers if there is space for that. *is_merged is false if garbage may remain. */
static int merge_if_space(struct pfs_store *s, const struct pfs_reclaim_order *order,
                          struct pfs_garbage *g, bool *is_merged)
{
    const int err = pfs_store_merge_all(s, order, is_merged);

    if (*is_merged)
        g->stuck_bytes = 0;
    return err;
}

int pfs_store_remove_garbage(struct pfs_store *s, const struct pfs_reclaim_order *order,
                             struct pfs_garbage *g)
{
    /* Only a user's command tries again a merge that damage has stopped. */
    const bool merges = efforts[order->effort].merges && !order->pruning &&
                        (order->effort == PFS_EFFORT_ALL || !s->damage.to);
    struct pfs_error why;
    bool is_merged = false;
    int err, merge_err = PFS_ENOSPC;

    if (merges && !g->collection.to)
        merge_err = merge_if_space(s, order, g, &is_merged);
    if (is_merged || (merge_err && merge_err != PFS_ENOSPC && merge_err != PFS_ECORRUPT))
        return merge_err;
    why = pfs_err_save();
    err = collect(s, order, g);
    if (merge_err == PFS_ECORRUPT && err != PFS_EAGAIN)
        return pfs_err_restore(merge_err, &why);
    if (err || !merges || !merge_err)
        return err;
    err = merge_if_space(s, order, g, &is_merged); /* what is left may fit now */
    return err == PFS_ENOSPC ? 0 : err;
}
