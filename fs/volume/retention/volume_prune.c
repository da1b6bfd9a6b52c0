/* Prunes deleted branches (fs/store/merge/store_prune.h), in the background and for `pagefs gc`:
 * removes the pages that no descendant can read. That header defines closed forks and stamps.
 *
 * 1. Plan: find the forks that nobody can ask for, and the descendants that read through them.
 * 2. Estimate what would be freed. If that is too little, nothing is changed.
 * 3. Commit the plan, children before their parents: close the forks, stamp the manifests, and wait
 *    until the root in object storage has each. So a machine may be lost at any step, and a branch
 *    may be fetched again at any time.
 * 4. Collect the deleted branch's layers.
 *
 * A backup (fs/backup/clone.h) needs no such ordering: it reads the manifests of parents before
 * those of their children.
 *
 * Stores are held by short references (mirror.h), parents before children, and never while waiting
 * for an upload. A deletion that is blocked by one of these references stops the pruning, which
 * begins again later. */
#include <assert.h>
#include <stdlib.h>

#include "base/array.h"
#include "base/bytes.h"
#include "base/cancel.h"
#include "base/checksum.h"
#include "base/clock.h"
#include "base/log.h"
#include "fs/store/merge/low_priority.h"
#include "fs/store/merge/store_prune.h"
#include "fs/store/merge/store_sample.h"
#include "fs/store/space/reserve.h"
#include "fs/volume/volume_impl.h"

#define WORTH_PERCENT  33 /* in the background, as for expired history */
#define SCARCE_PERCENT 7  /* while the disk is nearly full */
#define LEAST_BYTES    (UINT64_C(64) << 10)
#define UPLOAD_TRIES   4
#define GC_TRIES       3
#define RETRY_NS       (60 * PFS_NS_PER_S)

/* The pause after a round in the background is the sum of these. */
#define PAUSE_PART        20 /* times as long as its plans and samples took */
#define PAUSE_NS_PER_BYTE 10 /* of the sampled layers: 10 s for each GB */

enum purpose {
    FOR_BACKGROUND, /* opens no branch, so a closed one keeps all that it might read */
    FOR_GC,
    FOR_DRY_RUN /* as if horizons had moved and memtables were flushed */
};

/* A descendant of the branch that is pruned. */
struct step {
    uint32_t id, parent; /* parent: the branch that wrote the state at its fork */
    pfs_lsn fork;        /* in that parent */
    pfs_lsn first_fork;  /* in the branch that is pruned */
    pfs_lsn oldest;      /* as in struct pfs_descendant */
    uint64_t stamp, layout;
};

struct plan {
    struct pfs_volume *vol;
    const struct pfs_catalog *catalog;
    enum purpose purpose;
    uint32_t id;            /* the branch that is pruned, */
    struct pfs_retain rule; /* and what it keeps */
    struct step *steps;     /* children before their parents */
    unsigned n_steps;
};

/* --- holding stores --------------------------------------------------------------------------- */

/* *out is NULL if the branch is closed, and stays so. */
static int hold(const struct plan *plan, uint32_t id, struct pfs_branch_entry **out)
{
    static const struct pfs_mirrored nothing = {0};
    struct pfs_volume *vol = plan->vol;
    const int err =
        pfs_entry_borrow(vol, id, plan->purpose == FOR_BACKGROUND ? NULL : &nothing, out);

    if (*out) {
        pthread_mutex_lock(&vol->mu);
        (*out)->is_held_for_pruning = true;
        if ((*out)->deleting)
            vol->pruning.stop = true;
        pthread_mutex_unlock(&vol->mu);
    }
    return err;
}

/* The same for a branch of the plan, which was open when that was made. */
static int hold_again(const struct plan *plan, uint32_t id, struct pfs_branch_entry **out)
{
    const int err = hold(plan, id, out);

    if (err == PFS_ENOENT || (!err && !*out))
        return pfs_fail(PFS_EBUSY, "branch number %u was closed or deleted meanwhile", id);
    return err;
}

static void let_go(struct pfs_volume *vol, struct pfs_branch_entry *entry)
{
    pthread_mutex_lock(&vol->mu);
    entry->is_held_for_pruning = false;
    pthread_mutex_unlock(&vol->mu);
    pfs_entry_borrow_end(vol, entry);
}

/* --- planning --------------------------------------------------------------------------------- */

/* Whether a rule keeps nothing but its pins: the branch is deleted, and no window reaches it. */
static bool keeps_only_pins(const struct pfs_retain *rule)
{
    return rule->ceiling && rule->horizon >= rule->ceiling;
}

static bool is_state(const struct pfs_catalog *c, uint32_t of, pfs_lsn at, uint32_t id, pfs_lsn lsn)
{
    return pfs_catalog_origin(c, of, &at) == id && at == lsn;
}

static bool is_forked_at(const struct pfs_catalog *c, const struct pfs_branch_ref *ref, uint32_t id,
                         pfs_lsn lsn)
{
    return ref->id > id && ref->parent && is_state(c, ref->parent, ref->fork, id, lsn);
}

/* Whether a state is needed by more than the children that the plan knows: by a snapshot, a reader
 * or a newer branch. The caller holds mu. */
static bool is_in_use(const struct plan *plan, const struct pfs_branch_entry *entry, pfs_lsn lsn)
{
    const struct pfs_catalog *c = &plan->vol->shown->catalog;

    if (!pfs_store_is_complete(entry->store, lsn)) /* a pin there reads no pages */
        return false;
    for (const struct pfs_pin *pin = plan->vol->pins; pin; pin = pin->next)
        if (is_state(c, pin->entry->id, pin->lsn, entry->id, lsn))
            return true;
    for (unsigned i = 0; i < c->n_snapshots; i++)
        if (is_state(c, c->snapshots[i].branch, c->snapshots[i].lsn, entry->id, lsn))
            return true;
    for (unsigned i = c->n_branches; i-- > 0 && c->branches[i].id >= plan->catalog->next_id;)
        if (is_forked_at(c, &c->branches[i], entry->id, lsn))
            return true;
    return false;
}

/* Get the rule of an open branch. Unless it is for a dry run, its horizon is durable. */
static int rule_of(const struct plan *plan, struct pfs_branch_entry *entry, struct pfs_retain *out)
{
    struct pfs_volume *vol = plan->vol;
    const pfs_lsn horizon = pfs_store_horizon(entry->store);
    int err;

    if (plan->purpose == FOR_DRY_RUN)
        return pfs_rule_make(vol, entry, pfs_rule_wanted_horizon(vol, plan->catalog, entry), out);
    err = pfs_rule_apply(vol, entry, horizon);
    if (err)
        return err;
    pthread_mutex_lock(&vol->mu);
    err = pfs_retain_copy(&entry->rule, out);
    pthread_mutex_unlock(&vol->mu);
    out->horizon = horizon;
    return err;
}

/* Whether a closed branch can't be read: it is deleted, and nothing refers to its own states. Its
 * children read directly from its parent. */
static bool has_no_states(const struct pfs_catalog *c, const struct pfs_branch_ref *ref)
{
    return !*ref->name && pfs_catalog_reach(c, ref->id) == 0 && !pfs_rule_keeps_head(c, ref->id);
}

static int plan_fork(struct plan *plan, struct pfs_branch_entry *entry, pfs_lsn fork,
                     pfs_lsn first_fork, bool *is_closed);

/* Find the oldest state of a branch that must stay complete, and add the descendants at its other
 * forks to the plan. *out is 0 if there is no such state. */
static int find_oldest(struct plan *plan, struct pfs_branch_entry *entry, pfs_lsn first_fork,
                       pfs_lsn *out)
{
    struct pfs_store_stats stats;
    struct pfs_retain rule;
    int err = rule_of(plan, entry, &rule);

    if (err)
        return err;
    *out = keeps_only_pins(&rule) ? PFS_LSN_MAX : rule.horizon;
    for (size_t i = 0; i < rule.n_pins && rule.pins[i] < *out && !err; i++) {
        bool is_closed = false;

        if (keeps_only_pins(&rule) && rule.pins[i] > rule.ceiling)
            break;
        if (keeps_only_pins(&rule))
            err = plan_fork(plan, entry, rule.pins[i], first_fork, &is_closed);
        if (!is_closed)
            *out = rule.pins[i];
    }
    pfs_retain_release(&rule);
    /* A copy of the manifest has no journal, so its horizon is at most the end of its layers. */
    pfs_store_stats(entry->store, &stats);
    if (*out == PFS_LSN_MAX)
        *out = 0;
    else if (plan->purpose != FOR_DRY_RUN)
        *out = pfs_min64(*out, stats.flushed);
    return err;
}

/* Add a child and its own descendants to the plan, if its history has left the fork behind. */
static int plan_child(struct plan *plan, const struct pfs_branch_ref *ref, struct step step,
                      bool *has_left)
{
    struct pfs_branch_entry *entry = NULL;
    int err = ref->made ? hold(plan, ref->id, &entry) : 0;

    *has_left = has_no_states(plan->catalog, ref);
    if (!entry) /* a branch that is damaged keeps all that it might read */
        return err == PFS_ENOENT || err == PFS_ECORRUPT ? 0 : err;
    err = find_oldest(plan, entry, step.first_fork, &step.oldest);
    step.layout = pfs_store_layout(entry->store, step.oldest);
    let_go(plan->vol, entry);
    *has_left = !err && (step.oldest == 0 || step.oldest > ref->start);
    if (*has_left && !(err = pfs_array_grow(&plan->steps, plan->n_steps, 1, sizeof(step))))
        plan->steps[plan->n_steps++] = step;
    return err;
}

/* Whether a branch's manifest has room for all of its children in the plan. */
static bool can_record_children(const struct plan *plan, struct pfs_branch_entry *entry)
{
    const struct pfs_closed_forks recorded = pfs_store_recorded_forks(entry->store);
    unsigned n = recorded.n;

    for (const struct step *s = plan->steps; s < plan->steps + plan->n_steps; s++)
        n += s->parent == entry->id && pfs_closed_forks_stamp(&recorded, s->id) == 0;
    return n <= PFS_CLOSED_FORKS_MAX;
}

/* Add the descendants at a pin of a deleted branch to the plan, if the pin can be closed. */
static int plan_fork(struct plan *plan, struct pfs_branch_entry *entry, pfs_lsn fork,
                     pfs_lsn first_fork, bool *is_closed)
{
    const struct pfs_catalog *c = plan->catalog;
    const unsigned n_before = plan->n_steps;
    int err = 0;

    pthread_mutex_lock(&plan->vol->mu);
    *is_closed = !is_in_use(plan, entry, fork);
    pthread_mutex_unlock(&plan->vol->mu);
    for (unsigned i = 0; i < c->n_branches && *is_closed && !err; i++) {
        const struct pfs_branch_ref *ref = &c->branches[i];
        const struct step step = {
            .id = ref->id, .parent = entry->id, .fork = fork, .first_fork = first_fork};

        if (is_forked_at(c, ref, entry->id, fork))
            err = plan_child(plan, ref, step, is_closed);
    }
    *is_closed &= plan->n_steps > n_before && can_record_children(plan, entry);
    if (!*is_closed)
        plan->n_steps = n_before;
    return err;
}

/* A plan without steps prunes nothing. */
static int make_plan(struct plan *plan)
{
    const struct pfs_retain *rule = &plan->rule;
    struct pfs_branch_entry *entry;
    bool is_closed;
    int err = hold(plan, plan->id, &entry);

    if (!entry)
        return err;
    err = rule_of(plan, entry, &plan->rule);
    if (!err && keeps_only_pins(rule)) {
        err = plan->purpose == FOR_DRY_RUN ? 0 : pfs_store_shed_journal(entry->store);
        if (err == PFS_ENOSPC) /* pruning frees space for the flush */
            err = 0;
        for (size_t i = 0; i < rule->n_pins && rule->pins[i] <= rule->ceiling && !err; i++)
            err = plan_fork(plan, entry, rule->pins[i], rule->pins[i], &is_closed);
    }
    let_go(plan->vol, entry);
    return err;
}

/* --- committing a plan ------------------------------------------------------------------------ */

/* Wait until the root has a manifest of the branch that is at least as new as the current one. */
static int upload(const struct plan *plan, uint32_t id)
{
    struct pfs_remote_branches *remote_branches = plan->vol->config.remote_branches;
    struct pfs_mirrored now = {0};
    struct pfs_branch_entry *entry;
    int err = 0;

    for (unsigned i = 0; remote_branches && !(err = hold_again(plan, id, &entry)); i++) {
        now.layers = pfs_store_layers_version(entry->store);
        let_go(plan->vol, entry);
        if (remote_branches->has_all(remote_branches, id, &now))
            break;
        if (i == UPLOAD_TRIES)
            return pfs_fail(PFS_EBUSY, "branch number %u changes faster than it is uploaded", id);
        err = remote_branches->settle(remote_branches, id);
        if (err || remote_branches->has_all(remote_branches, id, &now))
            break;
    }
    return err;
}

/* Close the forks of the planned children of a branch, which have their stamps. */
static int close_forks(const struct plan *plan, struct pfs_branch_entry *entry)
{
    struct pfs_closed_forks forks = {0};
    int err = 0;

    for (const struct step *s = plan->steps; s < plan->steps + plan->n_steps && !err; s++) {
        if (s->parent != entry->id)
            continue;
        pthread_mutex_lock(&plan->vol->mu);
        err = is_in_use(plan, entry, s->fork)
                  ? pfs_fail(PFS_EBUSY, "the state at LSN %s is in use", pfs_lsn_print(s->fork).s)
                  : pfs_store_close_fork(entry->store, s->fork);
        pthread_mutex_unlock(&plan->vol->mu);
        assert(forks.n < PFS_CLOSED_FORKS_MAX); /* can_record_children() */
        forks.at[forks.n++] = (struct pfs_closed_fork){s->id, s->fork, s->stamp};
    }
    return err || forks.n == 0 ? err : pfs_store_record_forks(entry->store, &forks);
}

/* step is NULL for the branch that is pruned. */
static int commit_branch(const struct plan *plan, uint32_t id, struct step *step)
{
    struct pfs_branch_entry *entry;
    int err = hold_again(plan, id, &entry);

    if (err)
        return err;
    err = close_forks(plan, entry);
    if (!err && step)
        err = pfs_store_stamp(entry->store, step->oldest, &step->stamp, &step->layout);
    let_go(plan->vol, entry);
    return err || !step ? err : upload(plan, id);
}

static int commit(struct plan *plan)
{
    int err = 0;

    for (unsigned i = 0; i < plan->n_steps && !err; i++)
        err = commit_branch(plan, plan->steps[i].id, &plan->steps[i]);
    return err ? err : commit_branch(plan, plan->id, NULL);
}

/* --- using a plan ----------------------------------------------------------------------------- */

typedef int plan_work(struct plan *plan, struct pfs_branch_entry *entry, void *ctx);

static bool is_planned(const struct plan *plan, uint32_t id)
{
    for (unsigned i = 0; i < plan->n_steps; i++)
        if (plan->steps[i].id == id)
            return true;
    return false;
}

/* Whether a branch of the plan now has a child outside of it, which may have copies. */
static bool has_other_children(const struct plan *plan)
{
    const struct pfs_catalog *c = pfs_volume_catalog(plan->vol);
    bool found = false;

    for (unsigned i = 0; i < c->n_branches && !found; i++) {
        const struct pfs_branch_ref *ref = &c->branches[i];
        pfs_lsn fork = ref->fork;

        found = ref->made && ref->id > plan->id && !is_planned(plan, ref->id) &&
                is_planned(plan, pfs_catalog_origin(c, ref->parent, &fork)) &&
                !has_no_states(c, ref);
    }
    pfs_volume_catalog_put(plan->vol, c);
    return found;
}

/* Hold the stores of a plan, and call `work` while the plan's rule has them as its descendants. */
static int with_descendants(struct plan *plan, plan_work *work, void *ctx)
{
    struct pfs_descendants descendants = {.at = calloc(plan->n_steps, sizeof(*descendants.at)),
                                          .stop = &plan->vol->pruning.stop};
    struct pfs_branch_entry *entry = NULL, **held = calloc(plan->n_steps, sizeof(entry));
    int err = held && descendants.at ? hold_again(plan, plan->id, &entry)
                                     : pfs_fail(PFS_ENOMEM, "out of memory");

    while (!err && descendants.n < plan->n_steps) {
        const struct step *s = &plan->steps[plan->n_steps - 1 - descendants.n];

        err = hold_again(plan, s->id, &held[descendants.n]);
        if (err)
            break;
        descendants.at[descendants.n] = (struct pfs_descendant){.store = held[descendants.n]->store,
                                                                .fork = s->first_fork,
                                                                .oldest = s->oldest,
                                                                .layout = s->layout};
        descendants.ignores_copies |= pfs_store_is_copying(held[descendants.n]->store);
        descendants.n++;
    }
    if (!err) {
        descendants.ignores_copies |= has_other_children(plan);
        plan->rule.descendants = &descendants;
        pfs_low_priority_resume();
        err = work(plan, entry, ctx);
        pfs_low_priority_pause();
        plan->rule.descendants = NULL;
    }
    pfs_descendants_release(&descendants);
    while (descendants.n > 0)
        let_go(plan->vol, held[--descendants.n]);
    if (entry)
        let_go(plan->vol, entry);
    free(descendants.at);
    free(held);
    return err;
}

static int collect(struct plan *plan, struct pfs_branch_entry *entry, void *ctx)
{
    uint64_t *freed_bytes = ctx;
    struct pfs_store_stats before, after;
    int err;

    pfs_store_stats(entry->store, &before);
    err = pfs_store_prune(entry->store, &plan->rule, plan->purpose == FOR_BACKGROUND);
    pfs_store_stats(entry->store, &after);
    *freed_bytes += before.layer_bytes - pfs_min64(before.layer_bytes, after.layer_bytes);
    return err;
}

/* Sets *bytes_out to what is worth freeing, or to 0. */
typedef plan_work plan_estimate;

/* Prune a deleted branch if `estimate` finds that worth it, and add the freed bytes to *bytes. A
 * dry run sets *bytes to the estimate. The caller has paused its low priority, if it has one. */
static int prune(struct pfs_volume *vol, uint32_t id, enum purpose purpose, plan_estimate *estimate,
                 uint64_t *bytes)
{
    struct plan plan = {.vol = vol, .purpose = purpose, .id = id};
    uint64_t worth_bytes = 0;
    int err;

    /* A new pageserver doesn't know yet which states the mounts read. */
    if (pfs_volume_awaits_readers(vol) || vol->role->served)
        return 0;
    pthread_mutex_lock(&vol->pruning.mu);
    vol->pruning.stop = false;
    plan.catalog = pfs_volume_catalog(vol);
    /* A branch can be rebuilt from a kept journal, and then needs its ancestors as they were. */
    err = plan.catalog->keep_journal ? 0 : make_plan(&plan);
    if (!err && plan.n_steps > 0)
        err = with_descendants(&plan, estimate, purpose == FOR_DRY_RUN ? bytes : &worth_bytes);
    if (!err && worth_bytes > 0)
        err = commit(&plan);
    if (!err && worth_bytes > 0)
        err = with_descendants(&plan, collect, bytes);
    pfs_volume_catalog_put(vol, plan.catalog);
    pthread_mutex_unlock(&vol->pruning.mu);
    pfs_retain_release(&plan.rule);
    free(plan.steps);
    return pfs_volume_unless_deleted(vol, id, err);
}

/* --- on request ------------------------------------------------------------------------------- */

static int estimate_closely(struct plan *plan, struct pfs_branch_entry *entry, void *ctx)
{
    return pfs_store_gc_estimate(entry->store, &plan->rule, false, NULL, NULL, ctx);
}

/* A survey downloads as little as it can. */
static int estimate_roughly(struct plan *plan, struct pfs_branch_entry *entry, void *ctx)
{
    uint64_t *bytes_out = ctx;
    struct pfs_store_stats stats;
    unsigned percent;
    const int err = pfs_store_sample_garbage(entry->store, &plan->rule, 0, &percent);

    pfs_store_stats(entry->store, &stats);
    *bytes_out = stats.layer_bytes * percent / 100;
    return err;
}

int pfs_volume_prune(struct pfs_volume *vol, uint32_t id, uint64_t *freed_bytes)
{
    int err = PFS_EBUSY;

    *freed_bytes = 0;
    for (unsigned i = 0; i < GC_TRIES && err == PFS_EBUSY; i++)
        err = prune(vol, id, FOR_GC, estimate_closely, freed_bytes);
    return err;
}

int pfs_volume_prune_estimate(struct pfs_volume *vol, uint32_t id, bool roughly,
                              uint64_t *bytes_out)
{
    *bytes_out = 0;
    return prune(vol, id, FOR_DRY_RUN, roughly ? estimate_roughly : estimate_closely, bytes_out);
}

/* --- in the background ------------------------------------------------------------------------ */

/* A number that changes whenever a sample may have another result. */
static uint64_t plan_version(const struct plan *plan, struct pfs_store *store, unsigned percent)
{
    uint64_t version = pfs_store_layout(store, 0) + percent;

    version = pfs_hash(&plan->rule.descendants->ignores_copies, sizeof(bool), version);
    version = pfs_hash(plan->rule.pins, plan->rule.n_pins * sizeof(pfs_lsn), version);
    for (unsigned i = 0; i < plan->n_steps; i++)
        version = pfs_hash(&plan->steps[i].layout, sizeof(uint64_t), version);
    return version;
}

static int estimate_if_changed(struct plan *plan, struct pfs_branch_entry *entry, void *ctx)
{
    struct pfs_volume *vol = plan->vol;
    const unsigned worth_percent =
        pfs_volume_dir_reserve(vol->config.volume_dir)->scarce ? SCARCE_PERCENT : WORTH_PERCENT;
    const uint64_t version = plan_version(plan, entry->store, worth_percent);
    uint64_t *bytes_out = ctx;
    struct pfs_store_stats stats;
    int err;

    pfs_store_stats(entry->store, &stats);
    if (version == entry->sampled_version || stats.layer_bytes < LEAST_BYTES)
        return 0;
    err = estimate_roughly(plan, entry, bytes_out);
    vol->pruning.pause_ns += PAUSE_NS_PER_BYTE * stats.layer_bytes;
    if (*bytes_out < stats.layer_bytes * worth_percent / 100)
        *bytes_out = 0;
    if (!err && *bytes_out == 0)
        entry->sampled_version = version;
    return err;
}

uint64_t pfs_volume_prune_open(struct pfs_volume *vol)
{
    const struct pfs_catalog *c = pfs_volume_catalog(vol);
    bool must_retry = false;

    vol->pruning.pause_ns = 0;
    for (unsigned i = c->n_branches; i-- > 0 && !pfs_canceled();) {
        const uint64_t began_ns = pfs_mono_ns();
        uint64_t freed_bytes = 0;
        int err;

        if (*c->branches[i].name || !c->branches[i].made)
            continue;
        err = prune(vol, c->branches[i].id, FOR_BACKGROUND, estimate_if_changed, &freed_bytes);
        if (err)
            pfs_log(err == PFS_EBUSY || err == PFS_ECANCELED ? PFS_LOG_DEBUG : PFS_LOG_WARN,
                    "volume", "the unread pages of deleted branch %u can't be removed yet: %s",
                    c->branches[i].id, pfs_err_message());
        else if (freed_bytes == 0)
            vol->pruning.pause_ns += PAUSE_PART * (pfs_mono_ns() - began_ns);
        must_retry |= err || pfs_volume_awaits_readers(vol);
    }
    pfs_volume_catalog_put(vol, c);
    vol->pruning.due_ns = pfs_mono_ns() + vol->pruning.pause_ns;
    return must_retry ? vol->pruning.due_ns + RETRY_NS : PFS_NEVER;
}

static uint64_t run(void *arg)
{
    struct pfs_volume *vol = arg;
    uint64_t next_ns;

    if (pfs_mono_ns() < vol->pruning.due_ns)
        return vol->pruning.due_ns;
    pfs_cancel_by(&vol->pruning.task.stopping);
    pfs_low_priority_begin();
    pfs_low_priority_pause(); /* it takes the volume's locks */
    next_ns = pfs_volume_prune_open(vol);
    pfs_low_priority_resume();
    pfs_cancel_by(NULL);
    return next_ns;
}

int pfs_volume_pruning_start(struct pfs_volume *vol)
{
    const struct pfs_task_config config = {vol->config.workers, PFS_LANE_MERGE, run, vol, RETRY_NS};

    return pfs_task_start(&vol->pruning.task, &config, PFS_NEVER);
}
