/* store_prune.h defines closed forks and stamps.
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
#include "fs/volume/retention/volume_prune.h"

#include <assert.h>
#include <stdlib.h>

#include "base/array.h"
#include "base/bytes.h"
#include "fs/store/merge/store_prune.h"
#include "fs/volume/volume_impl.h"

#define UPLOAD_TRIES 4

/* A descendant of the branch that is pruned. */
struct step {
    uint32_t id, parent; /* parent: the branch that wrote the state at its fork */
    pfs_lsn fork;        /* in that parent */
    pfs_lsn first_fork;  /* in the branch that is pruned */
    pfs_lsn oldest;      /* as in struct pfs_descendant */
    uint64_t stamp, layout;
};

/* A branch's place in the tree of forks, in which its parent is the branch that wrote the state at
 * its fork. Branches are named by their index in the catalog; index 0 is nobody's child. */
struct node {
    unsigned first_child, next_sibling; /* 0: there is none */
    pfs_lsn fork;                       /* in that parent */
    unsigned step;                      /* its index among the steps, if it is in the plan */
};

struct plan {
    struct pfs_volume *vol;
    const struct pfs_catalog *catalog;
    const struct pfs_pruning *how;
    uint32_t id;            /* the branch that is pruned, */
    struct pfs_retain rule; /* and what it keeps */
    struct step *steps;     /* children before their parents */
    unsigned n_steps;
    struct node *nodes; /* one for each branch of the catalog */
};

/* --- holding stores --------------------------------------------------------------------------- */

/* *out is NULL if the branch is closed, and stays so. */
static int hold(const struct plan *plan, uint32_t id, struct pfs_branch_entry **out)
{
    static const struct pfs_mirrored nothing = {0};
    struct pfs_volume *vol = plan->vol;
    int err;

    *out = NULL;
    if (!plan->how->visits && pfs_branch_is_archived(vol, id))
        return 0;
    err = pfs_entry_borrow(vol, id, plan->how->opens ? &nothing : NULL, out);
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

/* --- the tree of forks ------------------------------------------------------------------------ */

static struct node *node_of(const struct plan *plan, uint32_t id)
{
    const struct pfs_branch_ref *ref = pfs_catalog_branch(plan->catalog, id);

    return ref ? &plan->nodes[ref - plan->catalog->branches] : NULL;
}

/* Searching the catalog for each descendant's children would take quadratic time. */
static int link_nodes(struct plan *plan)
{
    const struct pfs_catalog *c = plan->catalog;

    plan->nodes = calloc(c->n_branches, sizeof(*plan->nodes));
    if (!plan->nodes)
        return pfs_fail(PFS_ENOMEM, "out of memory");
    for (unsigned i = c->n_branches; i-- > 1 && c->branches[i].id > plan->id;) {
        struct node *node = &plan->nodes[i], *parent;

        node->fork = c->branches[i].fork;
        parent = node_of(plan, pfs_catalog_origin(c, c->branches[i].parent, &node->fork));
        if (parent) {
            node->next_sibling = parent->first_child;
            parent->first_child = i;
        }
    }
    return 0;
}

/* NULL: the branch isn't in the plan. */
static const struct step *step_of(const struct plan *plan, uint32_t id)
{
    const struct node *node = node_of(plan, id);

    return node && node->step < plan->n_steps && plan->steps[node->step].id == id
               ? &plan->steps[node->step]
               : NULL;
}

/* --- planning --------------------------------------------------------------------------------- */

static bool is_dry_run(const struct plan *plan)
{
    return !plan->how->remove;
}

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
        if (is_state(c, pin->entry->id, pin->lsn, entry->id, lsn)) {
            if (plan->how->is_read)
                *plan->how->is_read = true;
            return true;
        }
    for (unsigned i = 0; i < c->n_snapshots; i++)
        if (is_state(c, c->snapshots[i].branch, c->snapshots[i].lsn, entry->id, lsn))
            return true;
    for (unsigned i = c->n_branches; i-- > 0 && c->branches[i].id >= plan->catalog->next_id;)
        if (is_forked_at(c, &c->branches[i], entry->id, lsn))
            return true;
    return false;
}

static int wanted_rule(const struct plan *plan, struct pfs_branch_entry *entry,
                       struct pfs_retain *out)
{
    struct pfs_wanted_horizon want;
    const int err = pfs_horizon_find(plan->vol, plan->catalog, entry, plan->how->shorter, &want);

    return pfs_rule_make(plan->vol, entry, err ? 0 : want.horizon, out);
}

/* Get the rule of an open branch. Unless it is for a dry run, its horizon is durable. The rule that
 * was applied last will do, since only the states that it keeps can have been pinned since. */
static int rule_of(const struct plan *plan, struct pfs_branch_entry *entry, struct pfs_retain *out)
{
    struct pfs_volume *vol = plan->vol;
    const pfs_lsn horizon = pfs_store_horizon(entry->store);
    int err;

    pthread_mutex_lock(&vol->mu);
    err = pfs_retain_copy(&entry->rule, out);
    pthread_mutex_unlock(&vol->mu);
    out->horizon = horizon;
    if (err || !is_dry_run(plan) || (keeps_only_pins(out) && out->n_pins <= 1))
        return err;
    pfs_retain_release(out);
    return wanted_rule(plan, entry, out);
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
    if (*out == PFS_LSN_MAX)
        *out = 0;
    else if (!is_dry_run(plan))
        *out = pfs_min64(*out, pfs_store_flushed(entry->store));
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
    if (*has_left && !(err = pfs_array_grow(&plan->steps, plan->n_steps, 1, sizeof(step)))) {
        node_of(plan, ref->id)->step = plan->n_steps;
        plan->steps[plan->n_steps++] = step;
    }
    return err;
}

/* Add a child to the closed forks that a manifest records, or update its stamp. If all places are
 * taken, the child gets that of a deleted child. Returns false if there is none. */
static bool record_child(const struct pfs_catalog *c, const struct step *child,
                         struct pfs_closed_forks *forks)
{
    unsigned i = 0;

    while (i < forks->n && forks->at[i].child != child->id)
        i++;
    if (i == PFS_CLOSED_FORKS_MAX)
        for (i = 0; i < forks->n && pfs_catalog_branch(c, forks->at[i].child);)
            i++;
    if (i == PFS_CLOSED_FORKS_MAX)
        return false;
    forks->n += i == forks->n;
    forks->at[i] = (struct pfs_closed_fork){child->id, child->fork, child->stamp};
    return true;
}

/* Get the closed forks of a branch's manifest, with its children in the plan.
 * Returns false if they don't fit. */
static bool record_children(const struct plan *plan, struct pfs_branch_entry *entry,
                            struct pfs_closed_forks *out)
{
    bool fits = true;

    *out = pfs_store_recorded_forks(entry->store);
    for (unsigned i = node_of(plan, entry->id)->first_child; i && fits;
         i = plan->nodes[i].next_sibling) {
        const struct step *child = step_of(plan, plan->catalog->branches[i].id);

        fits = !child || record_child(plan->catalog, child, out);
    }
    return fits;
}

static bool can_record_children(const struct plan *plan, struct pfs_branch_entry *entry)
{
    struct pfs_closed_forks forks;

    return record_children(plan, entry, &forks);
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
    for (unsigned i = node_of(plan, entry->id)->first_child; i && *is_closed && !err;
         i = plan->nodes[i].next_sibling) {
        const struct pfs_branch_ref *ref = &c->branches[i];
        const struct step step = {
            .id = ref->id, .parent = entry->id, .fork = fork, .first_fork = first_fork};

        if (plan->nodes[i].fork == fork)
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
    if (!err && rule->ceiling) {
        err = is_dry_run(plan) ? 0 : pfs_store_shed_journal(entry->store);
        if (err == PFS_ENOSPC) /* pruning frees space for the flush */
            err = 0;
    }
    if (!err && keeps_only_pins(rule) && plan->how->may_gain(plan->how->ctx, entry)) {
        err = link_nodes(plan);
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
    struct pfs_closed_forks forks;
    const bool fits = record_children(plan, entry, &forks);
    int err = 0;

    assert(fits); /* plan_fork() has checked that */
    for (const struct step *s = plan->steps; s < plan->steps + plan->n_steps && !err; s++) {
        if (s->parent != entry->id)
            continue;
        pthread_mutex_lock(&plan->vol->mu);
        err = is_in_use(plan, entry, s->fork)
                  ? pfs_fail(PFS_EBUSY, "the state at LSN %s is in use", pfs_lsn_print(s->fork).s)
                  : pfs_store_close_fork(entry->store, s->fork, &entry->rule);
        pthread_mutex_unlock(&plan->vol->mu);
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

/* Whether a branch of the plan now has a child outside of it, which may have copies. */
static bool has_other_children(const struct plan *plan)
{
    const struct pfs_catalog *c = pfs_volume_catalog(plan->vol);
    bool found = false;

    for (unsigned i = 0; i < c->n_branches && !found; i++) {
        const struct pfs_branch_ref *ref = &c->branches[i];
        pfs_lsn fork = ref->fork;

        found = ref->made && ref->id > plan->id && !step_of(plan, ref->id) &&
                step_of(plan, pfs_catalog_origin(c, ref->parent, &fork)) && !has_no_states(c, ref);
    }
    pfs_volume_catalog_put(plan->vol, c);
    return found;
}

/* Hold the stores of a plan, and make them the descendants of its rule. Then estimate the garbage,
 * or remove it if `is_worth` is NULL. */
static int with_descendants(struct plan *plan, bool *is_worth)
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
        err = is_worth ? plan->how->estimate(plan->how->ctx, entry, &plan->rule, is_worth)
                       : plan->how->remove(plan->how->ctx, entry, &plan->rule);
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

int pfs_volume_prune(struct pfs_volume *vol, uint32_t id, const struct pfs_pruning *how)
{
    struct plan plan = {.vol = vol, .how = how, .id = id};
    bool is_worth = false;
    int err;

    /* A new pageserver doesn't know yet which states the mounts read, and a broken catalog on disk
     * may name other states than the one in memory. */
    if (pfs_volume_awaits_readers(vol) || vol->role->served || vol->broken)
        return 0;
    pthread_mutex_lock(&vol->pruning.mu);
    vol->pruning.stop = false;
    plan.catalog = pfs_volume_catalog(vol);
    /* A branch can be rebuilt from a kept journal, and then needs its ancestors as they were. */
    err = plan.catalog->keep_journal ? 0 : make_plan(&plan);
    if (!err && plan.n_steps > 0)
        err = with_descendants(&plan, &is_worth);
    if (!err && is_worth)
        err = commit(&plan);
    if (!err && is_worth)
        err = with_descendants(&plan, NULL);
    pfs_volume_catalog_put(vol, plan.catalog);
    pthread_mutex_unlock(&vol->pruning.mu);
    pfs_retain_release(&plan.rule);
    free(plan.steps);
    free(plan.nodes);
    return pfs_volume_unless_deleted(vol, id, err);
}
