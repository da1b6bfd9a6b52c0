#include "fs/volume/space/reclaim_round.h"

#include <stdio.h>
#include <stdlib.h>

#include "base/array.h"
#include "base/bytes.h"
#include "base/cancel.h"
#include "base/checksum.h"
#include "base/clock.h"
#include "base/log.h"
#include "base/path.h"
#include "base/problems.h"
#include "base/waiting.h"
#include "fs/store/merge/low_priority.h"
#include "fs/store/merge/store_prune.h"
#include "fs/store/merge/store_sample.h"
#include "fs/volume/retention/volume_prune.h"
#include "fs/volume/volume_impl.h"

#define SURVEY_PERCENT 10                   /* a survey ignores less garbage than this */
#define SURVEY_BYTES   (UINT64_C(16) << 20) /* in branches from this size on */
#define PRUNED_BYTES   (UINT64_C(64) << 10) /* the routine prunes no smaller branch */
#define ROUND_SAMPLES  256                  /* a writer may wait for a dozen such rounds */
#define LEAST_SAMPLES  16
#define PRUNE_TRIES    3                  /* descendants may be merged meanwhile */
#define READ_NS        (5 * PFS_NS_PER_S) /* an estimate reads the layers for less than this */
#define POLL_NS        (PFS_NS_PER_S / 100)
#define RETRY_NS       (60 * PFS_NS_PER_S)

/* A round's work on one branch. */
struct visit {
    struct pfs_round *round;
    const struct pfs_catalog *catalog;
    const struct pfs_branch_ref *ref;
    uint64_t began_ns; /* of the round */
    /* A hash of all that decides what can be pruned: of this branch, or then of all branches. */
    uint64_t state;
    struct pfs_gc_branch *result;
    struct pfs_garbage garbage; /* for PFS_EFFORT_ALL, which remembers nothing */
    bool is_postponed;          /* pruning is left to a later round */
    bool needs_uploads;         /* the last step has stopped for their space */
};

static const char *name_of(const struct pfs_branch_ref *ref)
{
    return *ref->name ? ref->name : "(nameless)";
}

static void retry_at(struct pfs_round *round, uint64_t ns)
{
    round->retry_ns = round->retry_ns ? pfs_min64(round->retry_ns, ns) : ns;
}

/* A pfs_compact_progress. */
static void show_progress(void *ctx, uint64_t done, uint64_t total)
{
    const struct visit *v = ctx;
    const unsigned percent = (unsigned)pfs_min64(done * 100 / pfs_max64(total, 1), 100);
    const unsigned number = (unsigned)(v->ref - v->catalog->branches) + 1;

    pfs_waiting_set_work(v->began_ns,
                         pfs_path("gc of branch %s (%u of %u), %u %% done", name_of(v->ref), number,
                                  v->catalog->n_branches, percent)
                             .s);
}

/* --- holding a branch ------------------------------------------------------------------------- */

/* A command uses the branch like any other user. The task takes a short reference, and is
 * interrupted if a deletion waits for that. *out is NULL if the branch is closed, and stays so.
 * An archived branch takes no space here, so the task doesn't fetch it. */
static int hold(const struct visit *v, struct pfs_branch_entry **out)
{
    static const struct pfs_mirrored nothing = {0};
    struct pfs_volume *vol = v->round->vol;
    int err;

    if (v->round->effort == PFS_EFFORT_ALL)
        return pfs_entry_acquire(vol, v->ref->id, out);
    *out = NULL;
    if (pfs_branch_is_archived(vol, v->ref->id))
        return 0;
    err = pfs_entry_borrow(vol, v->ref->id, v->round->opens ? &nothing : NULL, out);
    if (*out) {
        pthread_mutex_lock(&vol->mu);
        (*out)->is_held_for_reclaim = true;
        if ((*out)->deleting)
            vol->reclaim.stop = true;
        pthread_mutex_unlock(&vol->mu);
    }
    return err;
}

static void let_go(const struct visit *v, struct pfs_branch_entry *entry)
{
    struct pfs_volume *vol = v->round->vol;

    if (v->round->effort == PFS_EFFORT_ALL) {
        pfs_entry_put(vol, entry);
        return;
    }
    pthread_mutex_lock(&vol->mu);
    entry->is_held_for_reclaim = false;
    pthread_mutex_unlock(&vol->mu);
    pfs_entry_borrow_end(vol, entry);
}

/* --- the garbage in one store ----------------------------------------------------------------- */

/* In these functions, `pruning` is a rule with descendants, or NULL. */

static struct pfs_garbage *garbage_of(struct visit *v, struct pfs_branch_entry *entry,
                                      const struct pfs_retain *pruning)
{
    const enum pfs_effort effort = v->round->effort;

    return effort == PFS_EFFORT_ALL ? &v->garbage : &entry->garbage[effort][pruning != NULL];
}

static struct pfs_reclaim_order order_for(struct visit *v, const struct pfs_retain *pruning)
{
    /* An archived branch would be downloaded and uploaded as a whole, even for a few bytes. */
    const bool needs_gain =
        pfs_branch_archive_record(v->round->vol, v->ref) && !v->round->accepts_loss;

    return (struct pfs_reclaim_order){.effort = needs_gain ? PFS_EFFORT_QUICK : v->round->effort,
                                      .pruning = pruning,
                                      .accepts_loss = v->round->accepts_loss,
                                      .progress = show_progress,
                                      .ctx = v};
}

static int find_garbage(void *ctx, struct pfs_branch_entry *entry, const struct pfs_retain *pruning,
                        bool *is_worth)
{
    struct visit *v = ctx;
    struct pfs_garbage *garbage = garbage_of(v, entry, pruning);
    const struct pfs_reclaim_order order = order_for(v, pruning);
    const int err = pfs_store_find_garbage(entry->store, &order, garbage, is_worth);

    if (garbage->is_postponed)
        retry_at(v->round, garbage->due_ns);
    return err;
}

/* A replaced layer takes its space until its last reader is done. On a full disk that is often an
 * estimate of the volume's task, and the user of `gc` expects the space at once. A volume in a
 * bucket doesn't wait: an upload reads layers for long, and their objects are removed later. */
static int await_readers(struct pfs_store *store)
{
    const uint64_t until_ns = pfs_mono_ns() + READ_NS;
    int err = 0;

    while (!err && pfs_store_has_old_layers(store) && pfs_mono_ns() < until_ns) {
        err = pfs_cancel_sleep(POLL_NS);
        (void)pfs_store_drop_replaced(store);
    }
    return err;
}

static int remove_garbage(void *ctx, struct pfs_branch_entry *entry,
                          const struct pfs_retain *pruning)
{
    struct visit *v = ctx;
    const struct pfs_reclaim_order order = order_for(v, pruning);
    const pfs_lsn flushed = pfs_store_flushed(entry->store);
    uint64_t before = pfs_store_layer_total(entry->store), freed_bytes;
    int err;

    pfs_low_priority_resume(); /* the store raises it again unless this is routine */
    err = pfs_store_remove_garbage(entry->store, &order, garbage_of(v, entry, pruning));
    pfs_low_priority_pause();
    pfs_low_priority_lift(false);
    if (!err && v->round->effort == PFS_EFFORT_ALL && !v->round->vol->config.remote_branches)
        err = await_readers(entry->store);
    v->needs_uploads = err == PFS_EAGAIN && garbage_of(v, entry, pruning)->collection.has_waited;
    before += pfs_store_flushed(entry->store) - flushed; /* at most that much was added */
    freed_bytes = before - pfs_min64(before, pfs_store_layer_total(entry->store));
    v->result->reclaimed_bytes += freed_bytes;
    v->round->freed_bytes += freed_bytes;
    pfs_quota_note_size(v->round->vol, entry);
    return err;
}

static int estimate_bytes(struct visit *v, struct pfs_store *store, const struct pfs_retain *rule,
                          uint64_t *bytes_out)
{
    const struct pfs_round *round = v->round;
    const uint64_t bytes = pfs_store_layer_total(store);
    const bool is_damaged = pfs_problem_exists(round->vol->io->problems, PFS_PROBLEM_DAMAGE, NULL);

    *bytes_out = 0;
    if (round->mode == PFS_ROUND_SAMPLE) {
        const uint64_t share = ROUND_SAMPLES * bytes / pfs_max64(round->layer_bytes, bytes + 1);

        return pfs_store_gc_sample(store, rule, (unsigned)pfs_max64(share, LEAST_SAMPLES),
                                   bytes_out);
    }
    if (round->mode == PFS_ROUND_SURVEY && round->vol->config.remote_branches &&
        bytes >= SURVEY_BYTES && !is_damaged) {
        unsigned percent;
        const int err = pfs_store_sample_garbage(store, rule, SURVEY_PERCENT, &percent);

        if (err || percent < SURVEY_PERCENT)
            return err;
    }
    return pfs_store_gc_estimate(store, rule, is_damaged, show_progress, v, bytes_out);
}

/* An estimate for pruning includes the garbage that the first estimate has found. */
static int estimate(void *ctx, struct pfs_branch_entry *entry, const struct pfs_retain *rule,
                    bool *is_worth)
{
    struct visit *v = ctx;
    uint64_t bytes;
    const int err = estimate_bytes(v, entry->store, rule, &bytes);

    *is_worth = false;
    if (!err && bytes > v->result->reclaimed_bytes) {
        v->round->freed_bytes += bytes - v->result->reclaimed_bytes;
        v->result->reclaimed_bytes = bytes;
    }
    return err;
}

/* --- one branch ------------------------------------------------------------------------------- */

/* If there is no disk space for the flush, removing garbage may free some. */
static int flush(struct visit *v, struct pfs_branch_entry *entry, bool *is_flushed)
{
    const uint64_t layer_bytes = pfs_store_layer_total(entry->store);
    const pfs_lsn flushed = pfs_store_flushed(entry->store);
    const int err = flushed < pfs_store_head(entry->store) ? pfs_store_flush(entry->store) : 0;
    const uint64_t before = layer_bytes + (pfs_store_flushed(entry->store) - flushed);

    (void)pfs_store_drop_spares(entry->store);
    v->round->freed_bytes += before - pfs_min64(before, pfs_store_layer_total(entry->store));
    pfs_quota_note_size(v->round->vol, entry);
    *is_flushed = !err;
    return err == PFS_ENOSPC ? 0 : err;
}

static int remove_if_worth(struct visit *v, struct pfs_branch_entry *entry)
{
    bool is_worth;
    const int err = find_garbage(v, entry, NULL, &is_worth);

    return err || !is_worth ? err : remove_garbage(v, entry, NULL);
}

static int free_branch(struct visit *v, struct pfs_branch_entry *entry, pfs_lsn horizon)
{
    bool is_flushed = true;
    int err = pfs_rule_apply(v->round->vol, entry, horizon);

    if (!err && v->round->flushes)
        err = flush(v, entry, &is_flushed);
    if (!v->result->reclaimed_bytes) /* otherwise this continues after an upload */
        v->result->layer_bytes = pfs_store_layer_total(entry->store);
    if (!err)
        err = remove_if_worth(v, entry);
    if (err || is_flushed)
        return err;
    err = flush(v, entry, &is_flushed);
    if (!err && !is_flushed)
        return pfs_fail(PFS_ENOSPC, "the disk has no room to turn its journal into layers");
    return err ? err : remove_if_worth(v, entry);
}

static unsigned pins_below(const struct pfs_retain *rule)
{
    unsigned n = 0;

    while (n < rule->n_pins && rule->pins[n] < rule->horizon)
        n++;
    return n;
}

static uint64_t state_of(struct pfs_store *store, const struct pfs_retain *rule)
{
    const uint64_t state[] = {pfs_store_layers_version(store), pfs_store_is_copying(store),
                              pfs_store_flushed(store), rule->horizon, rule->ceiling};

    return pfs_hash(rule->pins, rule->n_pins * sizeof(*rule->pins),
                    pfs_hash(state, sizeof(state), 0));
}

static int visit_open(struct visit *v, struct pfs_branch_entry *entry)
{
    struct pfs_round *round = v->round;
    struct pfs_wanted_horizon want;
    struct pfs_retain rule;
    bool is_worth;
    int err = pfs_horizon_find(round->vol, v->catalog, entry, round->shorter, &want);

    if (!err)
        err = pfs_rule_make(round->vol, entry, want.horizon, &rule);
    if (err)
        return err;
    round->awaits_readers |= rule.horizon < want.horizon;
    if (round->cb)
        pfs_horizon_explain(round->vol, v->catalog, entry->id, &rule, &want);
    snprintf(v->result->why, sizeof(v->result->why), "%s", want.why);
    v->result->horizon_after = rule.horizon;
    v->result->n_pins = pins_below(&rule);
    err = round->mode == PFS_ROUND_FREES ? free_branch(v, entry, rule.horizon)
                                         : estimate(v, entry, &rule, &is_worth);
    round->awaits_readers |= pfs_store_has_old_layers(entry->store);
    v->state = state_of(entry->store, &rule);
    pfs_retain_release(&rule);
    return err;
}

static int visit_branch(struct visit *v)
{
    struct pfs_gc_branch *result = v->result;
    struct pfs_branch_entry *entry;
    int err = hold(v, &entry);

    if (err || !entry)
        return err;
    if (!result->branch) {
        result->branch = entry->id;
        snprintf(result->name, sizeof(result->name), "%s", v->ref->name);
        result->horizon_before = pfs_store_horizon(entry->store);
        result->layer_bytes = pfs_store_layer_total(entry->store);
    }
    err = visit_open(v, entry);
    let_go(v, entry);
    return err;
}

/* A plan takes time for each descendant, so none is made that would find what the last one did. */
static bool may_gain(void *ctx, struct pfs_branch_entry *entry)
{
    struct visit *v = ctx;
    const struct pfs_round *round = v->round;
    const struct pfs_garbage *garbage = &entry->garbage[PFS_EFFORT_ROUTINE][1];

    if (round->mode == PFS_ROUND_FREES && entry->pruned_state[round->effort] == v->state)
        return false;
    if (round->effort == PFS_EFFORT_ROUTINE) {
        if (pfs_store_layer_total(entry->store) < PRUNED_BYTES)
            return false;
        v->is_postponed = !garbage->collection.to && pfs_mono_ns() < garbage->due_ns;
        if (v->is_postponed)
            retry_at(v->round, garbage->due_ns);
    }
    return !v->is_postponed && pfs_store_has_pages(entry->store);
}

static void note_pruned(const struct visit *v)
{
    struct pfs_volume *vol = v->round->vol;
    struct pfs_branch_entry *entry;

    pthread_mutex_lock(&vol->mu);
    entry = pfs_entry_find(vol, v->ref->id);
    if (entry)
        entry->pruned_state[v->round->effort] = v->state;
    pthread_mutex_unlock(&vol->mu);
}

static int prune_branch(struct visit *v)
{
    const bool frees = v->round->mode == PFS_ROUND_FREES;
    bool is_read = false;
    const struct pfs_pruning how = {.opens = v->round->opens,
                                    .visits = v->round->effort == PFS_EFFORT_ALL,
                                    .may_gain = may_gain,
                                    .estimate = frees ? find_garbage : estimate,
                                    .remove = frees ? remove_garbage : NULL,
                                    .shorter = v->round->shorter,
                                    .ctx = v,
                                    .is_read = &is_read};
    int err = PFS_EBUSY;

    if (pfs_volume_awaits_readers(v->round->vol)) { /* nobody knows yet what the mounts read */
        v->round->awaits_readers = v->is_postponed = true;
        retry_at(v->round, v->round->vol->asked_by_ns);
    }
    for (unsigned i = 0; i < PRUNE_TRIES && err == PFS_EBUSY; i++)
        err = pfs_volume_prune(v->round->vol, v->ref->id, &how);
    if (is_read && v->round->vol->asked_by_ns) /* a mount's first state is kept for a minute */
        v->round->awaits_readers = v->is_postponed = true;
    if (!err && frees && !v->is_postponed)
        note_pruned(v);
    if (err != PFS_EBUSY)
        return err;
    pfs_log(v->round->cb ? PFS_LOG_WARN : PFS_LOG_DEBUG, "volume",
            "the unread pages of deleted branch %u stay for now: %s", v->ref->id,
            pfs_err_message());
    retry_at(v->round, pfs_mono_ns() + RETRY_NS);
    return 0;
}

/* Do a step to its end. No branch is held while layers are uploaded. */
static int complete(struct visit *v, int (*step)(struct visit *v))
{
    struct pfs_volume *vol = v->round->vol;
    struct pfs_remote_branches *home = vol->config.remote_branches;
    int err;

    show_progress(v, 0, 1);
    do {
        v->needs_uploads = false;
        err = step(v);
    } while (v->needs_uploads && (err = home->make_room(home, v->ref->id)) == 0);
    err = pfs_volume_unless_deleted(vol, v->ref->id, err);
    if (err && err != PFS_ECANCELED)
        retry_at(v->round, pfs_mono_ns() + RETRY_NS);
    return err ? pfs_context(err, "branch %s", name_of(v->ref)) : 0;
}

/* --- all branches ----------------------------------------------------------------------------- */

static bool is_included(const struct pfs_round *round, const struct pfs_catalog *c,
                        const struct pfs_branch_ref *ref)
{
    const struct pfs_branch_ref *line = pfs_catalog_branch(c, round->branch);

    if (!ref->made || !round->branch)
        return ref->made;
    if (ref != line && *ref->name)
        return false;
    while (line && line->id > ref->id && (line->id == round->branch || !*line->name))
        line = pfs_catalog_branch(c, line->parent);
    return line == ref;
}

/* A reader keeps a fork from being closed, although the rule has a pin there anyway. */
static uint64_t state_of_readers(struct pfs_volume *vol)
{
    uint64_t state = 0;

    pthread_mutex_lock(&vol->mu);
    for (const struct pfs_pin *pin = vol->pins; pin; pin = pin->next)
        state += pfs_hash(&pin->lsn, sizeof(pin->lsn), pin->entry->id);
    pthread_mutex_unlock(&vol->mu);
    return state;
}

/* The first error of a round. */
struct outcome {
    int err;
    struct pfs_error why;
};

static void note(struct outcome *outcome, int err)
{
    if (err && (!outcome->err || err == PFS_ECANCELED))
        *outcome = (struct outcome){err, pfs_err_save()};
}

int pfs_round_run(struct pfs_round *round)
{
    const struct pfs_catalog *c = pfs_volume_catalog(round->vol);
    const struct visit blank = {.round = round, .catalog = c, .began_ns = pfs_mono_ns()};
    struct pfs_gc_branch *results = NULL;
    struct outcome outcome = {0};
    uint64_t layer_bytes = 0, state = 2 * c->generation + round->opens;
    unsigned n = 0;

    for (unsigned i = 0; i < c->n_branches && outcome.err != PFS_ECANCELED; i++) {
        struct visit v = blank;
        int err;

        v.ref = &c->branches[i];
        if (!is_included(round, c, v.ref))
            continue;
        err = pfs_array_grow(&results, n, 1, sizeof(*results));
        if (!err) {
            v.result = &results[n];
            *v.result = (struct pfs_gc_branch){0};
            err = complete(&v, visit_branch);
            layer_bytes += v.result->layer_bytes;
            state = pfs_hash(&v.state, sizeof(v.state), state);
            n += v.result->branch != 0;
        }
        note(&outcome, err ? err : pfs_canceled());
    }
    state += state_of_readers(round->vol);
    for (unsigned i = n; i-- > 0 && outcome.err != PFS_ECANCELED;) { /* children go first */
        struct visit v = blank;

        v.result = &results[i];
        v.state = state;
        v.ref = pfs_catalog_branch(c, v.result->branch);
        if (!*v.ref->name)
            note(&outcome, complete(&v, prune_branch));
    }
    for (unsigned i = 0; i < n && round->cb; i++)
        round->cb(round->ctx, &results[i]);
    round->layer_bytes = layer_bytes;
    free(results);
    pfs_waiting_set_work(0, "");
    pfs_volume_catalog_put(round->vol, c);
    return outcome.err ? pfs_err_restore(outcome.err, &outcome.why) : 0;
}
