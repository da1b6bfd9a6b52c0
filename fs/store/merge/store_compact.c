/* Chooses which layers to merge, and merges them on request. */
#include "base/bytes.h"
#include "base/cancel.h"
#include "base/log.h"
#include "fs/store/merge/compact.h"
#include "fs/store/merge/read_debt.h"
#include "fs/store/merge/store_merge.h"

/* A merge takes more disk space than the layers that it writes: its source sets keep the layers
 * that it replaces, and all journal written since they were taken. On a busy machine its thread may
 * hardly run, and then that is a lot. So for writers that claim the space (reserve.h), it begins
 * before it takes a source set, and ends when all of that is free. The caller holds compact_mu. */
static void begin_merge(struct pfs_store *s)
{
    if (s->config.reserve)
        pfs_reserve_merge_begins(s->config.reserve);
}

static void end_merge(struct pfs_store *s)
{
    pfs_store_reap(s);
    if (s->n_retired > 0) {
        pfs_low_priority_pause(); /* flushes need the same lock */
        if (pfs_store_trim(s))    /* the upkeep task tries again, and reports it */
            pfs_log_debug("store", "%s: %s", s->dir, pfs_err_message());
        (void)pfs_store_stream_trim(s);
        pfs_low_priority_resume();
    }
    if (s->config.reserve)
        pfs_reserve_merge_ends(s->config.reserve);
}

/* How a merge differs from those that are simply due; see struct pfs_merge_job. */
struct merge_order {
    bool exact, gives_up, is_for_reads;
    pfs_compact_progress *progress;
    void *ctx;
    struct pfs_run_span *stuck_out; /* as in struct pfs_merge_stats; may be NULL */
};

/* The caller holds compact_mu. Releases the source set. */
static int merge_runs(struct pfs_store *s, struct pfs_source_set *sources, unsigned first,
                      unsigned count, const struct merge_order *order)
{
    struct pfs_merge_job j;
    int err = pfs_merge_job_init(&j, s, sources, first, count);

    j.exact = order->exact;
    j.gives_up = order->gives_up;
    j.is_for_reads = order->is_for_reads;
    j.progress = order->progress;
    j.progress_ctx = order->ctx;
    if (!err)
        err = pfs_merge_job_carry_out(&j);
    if (order->stuck_out)
        *order->stuck_out = j.stats.stuck;
    pfs_merge_job_release(&j);
    return err;
}

/* --- choosing runs ---------------------------------------------------------------------------- */

/* A deleted branch gets no new runs that would lead to a merge. So when only its forks are left to
 * keep, all of it is merged once, unless little can be gained: that is if its oldest run, the
 * result of earlier merges, is most of it, and has nothing above the ceiling. */
static bool last_merge_due(struct pfs_store *s, const struct pfs_source_set *sources)
{
    const struct pfs_run *oldest;
    uint64_t all = 0;
    bool due;

    if (!s->ceiling || sources->n_runs == 0)
        return false;
    oldest = sources->runs[sources->n_runs - 1];
    for (unsigned i = 0; i < sources->n_runs; i++)
        all += sources->runs[i]->size_bytes;
    pthread_mutex_lock(&s->manifest_mu);
    due = s->retain.ceiling && s->retain.horizon >= s->retain.ceiling &&
          (sources->n_runs > 1 || s->manifest.runs[0].retain != pfs_retain_hash(&s->retain)) &&
          (oldest->to > s->retain.ceiling || oldest->size_bytes < all - all / 4);
    pthread_mutex_unlock(&s->manifest_mu);
    return due && all <= pfs_store_merge_space(s);
}

/* Let compact.c choose from the runs of a source set that begin at or after an LSN. */
static bool choose_above(const struct pfs_source_set *sources, pfs_lsn lsn, uint64_t max_bytes,
                         unsigned *first, unsigned *count)
{
    uint64_t bytes[256];
    unsigned n = 0;

    for (; n < sources->n_runs && n < 256 && sources->runs[n]->from >= lsn; n++)
        bytes[n] = sources->runs[n]->size_bytes;
    return pfs_compact_pick(bytes, n, max_bytes, first, count);
}

static bool choose(struct pfs_store *s, const struct pfs_source_set *sources, unsigned *first,
                   unsigned *count)
{
    const pfs_lsn damaged_to = s->damage.to;

    if (pfs_store_damage_retry_due(s, sources, first, count))
        return true;
    if (!damaged_to && last_merge_due(s, sources)) {
        *first = 0;
        *count = sources->n_runs;
        return true;
    }
    return choose_above(sources, damaged_to, pfs_store_merge_space(s), first, count);
}

/* How many of the newest runs to merge for the sake of reads (read_debt.h). */
static unsigned choose_for_reads(struct pfs_store *s, const struct pfs_source_set *sources)
{
    if (s->damage.to || s->damage.stops_read_merges || s->inherit_from)
        return 0;
    return pfs_read_debt_pick(sources, pfs_store_merge_space(s));
}

/* The same without the runs that a backup has. Asking for them may take requests, so that is done
 * only when a merge is due, and again only when the debts have grown back. */
static unsigned choose_beside_backups(struct pfs_store *s, const struct pfs_source_set *sources)
{
    const atomic_bool *callers_flag = pfs_cancel_flag();
    unsigned count = choose_for_reads(s, sources), unsent;

    if (count == 0 || !s->config.backed_up)
        return count;
    if (!callers_flag)
        pfs_cancel_by(&s->compact_stop);
    unsent =
        pfs_read_debt_forgive(sources, s->config.backed_up(s->config.ctx, s->config.branch_id));
    pfs_cancel_by(callers_flag);
    if (count > unsent && !s->told_of_backup)
        pfs_log_info("store", "%s: layers that a backup has aren't merged for reads", s->dir);
    s->told_of_backup |= count > unsent;
    count = choose_for_reads(s, sources);
    return count <= unsent ? count : 0; /* readers go on adding to the debts */
}

/* Returns whether runs were merged. A failure is left to a later merge of them to report. */
static bool merge_nested(struct pfs_merge_job *outer)
{
    struct pfs_store *s = outer->s;
    struct pfs_source_set *sources;
    struct pfs_merge_job j;
    unsigned first, count;
    int err;

    pfs_low_priority_pause();
    pfs_store_reap(s);
    sources = pfs_store_sources(s);
    pfs_low_priority_resume();
    outer->seen_runs = sources->n_runs;
    if (!choose_above(sources, outer->to, outer->bytes / PFS_COMPACT_RATIO, &first, &count)) {
        pfs_source_set_put(sources);
        return false;
    }
    err = pfs_merge_job_init(&j, s, sources, first, count);
    j.is_nested = true;
    if (!err)
        err = pfs_merge_job_carry_out(&j);
    if (err)
        pfs_log_debug("store", "%s: %s", s->dir, pfs_err_message());
    pfs_merge_job_release(&j);
    return !err;
}

void pfs_merge_newer_runs(struct pfs_merge_job *outer)
{
    if (outer->now) /* it would keep journal and replaced layers meanwhile */
        pfs_source_set_put(outer->now);
    outer->now = NULL;
    while (merge_nested(outer))
        continue;
}

/* The range of the unfinished merge. Returns false if there is none. */
static bool under_way(struct pfs_store *s, pfs_lsn *from, pfs_lsn *to)
{
    bool yes;

    pthread_mutex_lock(&s->manifest_mu);
    yes = s->manifest.merge != NULL;
    if (yes) {
        *from = s->manifest.merge->from;
        *to = s->manifest.merge->to;
    }
    pthread_mutex_unlock(&s->manifest_mu);
    return yes;
}

/* Choose which runs of a source set to merge next: those of the unfinished merge, or others. The
 * caller holds compact_mu, as does anybody who begins a merge, so the source set has the unfinished
 * merge's runs. */
static bool pick(struct pfs_store *s, const struct pfs_source_set *sources, unsigned *first,
                 unsigned *count)
{
    pfs_lsn from, to;

    if (!under_way(s, &from, &to))
        return choose(s, sources, first, count);
    for (*first = 0; sources->runs[*first]->to != to;)
        ++*first;
    for (*count = 1; sources->runs[*first + *count - 1]->from != from;)
        ++*count;
    return true;
}

bool pfs_store_compact_due(struct pfs_store *s)
{
    struct pfs_source_set *sources;
    unsigned first, count;
    pfs_lsn from, to;
    bool due;

    if (under_way(s, &from, &to) || s->inherit_from)
        return true;
    sources = pfs_store_sources(s);
    due = choose(s, sources, &first, &count) || choose_for_reads(s, sources) > 0;
    pfs_source_set_put(sources);
    return due;
}

int pfs_store_compact_one(struct pfs_store *s, bool *more_out)
{
    struct pfs_source_set *sources;
    unsigned first, count;
    int err = 0;

    *more_out = false;
    pthread_mutex_lock(&s->compact_mu);
    begin_merge(s);
    pfs_store_reap(s);
    sources = pfs_store_sources(s);
    if (!pfs_inherit_begun(s) && pick(s, sources, &first, &count)) {
        err = merge_runs(s, sources, first, count, &(struct merge_order){0});
        *more_out = !err;
    } else if (!pfs_inherit_begun(s) && (count = choose_beside_backups(s, sources)) > 0) {
        err = merge_runs(s, sources, 0, count, &(struct merge_order){.is_for_reads = true});
        *more_out = !err;
    } else {
        pfs_source_set_put(sources);
        err = pfs_inherit(s, more_out);
    }
    end_merge(s);
    pthread_mutex_unlock(&s->compact_mu);
    return err;
}

/* Merge everything into one run, unless that was already done under the same rule. */
static int compact_all(struct pfs_store *s, const struct merge_order *order)
{
    struct pfs_source_set *sources;
    bool done;
    int err = 0;

    begin_merge(s);
    sources = pfs_store_sources(s);
    pthread_mutex_lock(&s->manifest_mu);
    done = sources->n_runs == 0 || (sources->n_runs == 1 && s->manifest.n_runs == 1 &&
                                    s->manifest.runs[0].retain == pfs_retain_hash(&s->retain));
    pthread_mutex_unlock(&s->manifest_mu);
    if (done)
        pfs_source_set_put(sources);
    else
        err = merge_runs(s, sources, 0, sources->n_runs, order);
    end_merge(s);
    return err;
}

/* Merge the runs that lie within a span, if there are any. */
static int merge_span(struct pfs_store *s, struct pfs_run_span span,
                      const struct merge_order *order)
{
    struct pfs_source_set *sources;
    unsigned first = 0, count = 0;
    int err = 0;

    begin_merge(s);
    sources = pfs_store_sources(s);
    for (unsigned i = 0; i < sources->n_runs; i++) {
        first += sources->runs[i]->to > span.to;
        count += sources->runs[i]->to <= span.to && sources->runs[i]->from >= span.from;
    }
    if (count)
        err = merge_runs(s, sources, first, count, order);
    else
        pfs_source_set_put(sources);
    end_merge(s);
    return err;
}

/* A merge of `span` has just met a stuck run. Merge the runs on either side, if there is enough
 * disk space. */
static int merge_around(struct pfs_store *s, struct pfs_run_span span,
                        const struct merge_order *order)
{
    const struct pfs_run_span stuck = *order->stuck_out;
    const struct pfs_run_span sides[] = {{span.from, stuck.from}, {stuck.to, span.to}};
    int err = 0;

    pfs_log_warn("store", "a layer stays until it is repaired (see DAMAGE in pagefs(7)): %s",
                 pfs_err_message());
    for (unsigned i = 0; i < 2 && !err; i++) {
        err = merge_span(s, sides[i], order);
        if (err == PFS_ECORRUPT && order->stuck_out->to)
            err = merge_around(s, sides[i], order);
        if (err == PFS_ENOSPC)
            err = 0;
    }
    return err;
}

int pfs_store_merge_all(struct pfs_store *s, const struct pfs_reclaim_order *how, bool *is_merged)
{
    struct pfs_run_span stuck = {0};
    const struct merge_order order = {.exact = true,
                                      .gives_up = how->accepts_loss,
                                      .progress = how->progress,
                                      .ctx = how->ctx,
                                      .stuck_out = &stuck};
    int err;

    *is_merged = false;
    s->urgent_collections++;
    err = pfs_store_await_turn(s, NULL);
    if (!err) {
        err = compact_all(s, &order);
        *is_merged = !err;
        if (err == PFS_ECORRUPT && stuck.to)
            err = merge_around(s, (struct pfs_run_span){0, PFS_LSN_MAX}, &order);
        pfs_store_end_turn(s);
    }
    s->urgent_collections--;
    return err;
}

int pfs_store_compact(struct pfs_store *s, enum pfs_compact_mode mode, pfs_compact_progress *cb,
                      void *ctx)
{
    bool more = true;
    int err = 0;

    if (s->role == PFS_STORE_READER)
        return pfs_fail(PFS_EROFS, "the volume is open read-only");
    if (mode == PFS_COMPACT_FULL) {
        const struct pfs_reclaim_order all = {
            .effort = PFS_EFFORT_ALL, .accepts_loss = true, .progress = cb, .ctx = ctx};

        err = pfs_store_flush(s);
        if (err == PFS_ENOSPC) { /* collecting existing layers may free enough space */
            err = pfs_store_remove_garbage(s, &all, &(struct pfs_garbage){0});
            if (!err)
                err = pfs_store_flush(s);
        }
        return err ? err : pfs_store_remove_garbage(s, &all, &(struct pfs_garbage){0});
    }
    while (more && !err)
        err = pfs_store_compact_one(s, &more);
    return err;
}
