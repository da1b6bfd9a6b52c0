/* Decides how merges proceed when a damaged block has versions that are still needed, and finds the
 * lost pages that they leave.
 *
 * A repair can use more kinds of copies while the damaged layer exists than after a merge has
 * replaced it (layer_repair.h). So background merges report the problem and merge only newer runs.
 * They try again every six hours, since the block may have been repaired, or its versions may have
 * expired. Only with the user's consent is the block replaced by lost versions, placeholders that
 * fail when they are read (layer_damage.h). */
#include "base/bytes.h"
#include "base/clock.h"
#include "base/log.h"
#include "base/problems.h"
#include "fs/store/merge/store_merge.h"
#include "fs/store/store_lost.h"

#define RETRY_NS (6 * 3600 * PFS_NS_PER_S)

void pfs_store_note_damage(struct pfs_store *s, const struct pfs_merge_job *j)
{
    const struct pfs_run_span runs =
        j->stats.stuck.to ? j->stats.stuck : (struct pfs_run_span){j->from, j->to};

    if (j->is_for_reads) { /* reading must not end the chance of a repair */
        s->damage.stops_read_merges = true;
        return;
    }
    s->damage.tried_ns = pfs_mono_ns();
    s->damage.from = s->damage.to ? pfs_min64(s->damage.from, runs.from) : runs.from;
    s->damage.to = pfs_max64(s->damage.to, runs.to);
    pfs_problem_set(s->io->problems, PFS_PROBLEM_MERGE, &s->damage, 0,
                    "older layers of %s can't be merged: %s", s->dir, pfs_err_message());
}

void pfs_store_note_merged(struct pfs_store *s, const struct pfs_merge_job *j)
{
    if (j->stats.has_lost)
        pfs_log_error("store",
                      "%s: the pages of a damaged block were given up; `pagefs check` names them",
                      s->dir);
    if (!s->damage.to || j->from > s->damage.from || j->to < s->damage.to)
        return;
    s->damage.to = 0;
    pfs_problem_clear(s->io->problems, PFS_PROBLEM_MERGE, &s->damage);
}

void pfs_merge_job_gives_up(void *ctx, const struct pfs_layer *layer)
{
    struct pfs_store *s = ((struct pfs_merge_job *)ctx)->s;

    pfs_merge_lock_manifest(s);
    pfs_manifest_note_given_up(&s->manifest, pfs_layer_info(layer)->checksum);
    pfs_merge_unlock_manifest(s);
}

bool pfs_store_damage_retry_due(struct pfs_store *s, const struct pfs_source_set *sources,
                                unsigned *first, unsigned *count)
{
    const pfs_lsn to = s->damage.to, from = s->damage.from;
    uint64_t bytes = 0;

    if (!to || pfs_mono_ns() - s->damage.tried_ns < RETRY_NS)
        return false;
    *first = *count = 0;
    for (unsigned i = 0; i < sources->n_runs && sources->runs[i]->to > from; i++) {
        if (sources->runs[i]->from >= to) {
            ++*first;
        } else {
            ++*count;
            bytes += sources->runs[i]->size_bytes;
        }
    }
    return *count > 0 && bytes <= pfs_store_merge_space(s);
}

/* --- lost pages ------------------------------------------------------------------------------- */

bool pfs_store_has_lost(struct pfs_store *s)
{
    struct pfs_walk walk;
    bool any = false;

    pfs_walk_begin(&walk, s, PFS_LSN_MAX);
    do {
        for (unsigned i = 0; walk.sources && i < walk.sources->n_runs; i++)
            any |= walk.sources->runs[i]->has_lost;
    } while (!any && pfs_walk_up(&walk));
    pfs_walk_end(&walk);
    return any;
}

static int each_in_layer(const struct pfs_run_layer *l, pfs_lost_page_cb *cb, void *ctx)
{
    struct pfs_layer_cursor cur;
    int err;

    pfs_layer_cursor_init(&cur, l->layer);
    cur.uncached = true;
    err = pfs_layer_cursor_seek(&cur, &l->lost.first, PFS_LSN_MAX);
    while (!err && cur.valid && pfs_key_cmp(&cur.at.key, &l->lost.last) <= 0) {
        if (cur.at.kind == PFS_KIND_LOST)
            err = cb(ctx, &cur.at.key);
        if (!err)
            err = pfs_layer_cursor_next(&cur);
    }
    pfs_layer_cursor_release(&cur);
    return err;
}

static int each_in_run(const struct pfs_run *run, pfs_lost_page_cb *cb, void *ctx)
{
    int err = 0;

    for (unsigned i = 0; i < run->n && !err; i++)
        if (run->layers[i].lost.first.type)
            err = each_in_layer(&run->layers[i], cb, ctx);
    return err;
}

int pfs_store_each_lost(struct pfs_store *s, pfs_lost_page_cb *cb, void *ctx)
{
    struct pfs_walk walk;
    int err = 0;

    pfs_walk_begin(&walk, s, PFS_LSN_MAX);
    do {
        for (unsigned i = 0; walk.sources && i < walk.sources->n_runs && !err; i++)
            err = each_in_run(walk.sources->runs[i], cb, ctx);
    } while (!err && pfs_walk_up(&walk));
    pfs_walk_end(&walk);
    return err;
}
