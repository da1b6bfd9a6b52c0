/* Builds each open store's retention *rule*, which says what garbage collection must keep:
 * everything from one LSN on (the horizon), and below that the states that the catalog names
 * (snapshots, forks) or that somebody has pinned.
 *
 * A branch's entry (branch_entry.h) holds the rule that its store was given last, or is being given
 * now. A state is available if that rule keeps it, and every later rule keeps what is pinned. Rules
 * are made one at a time (retain_mu) and under mu, so the horizon can't pass a state between the
 * check of the rule and the creation of the pin. */
#include "base/bytes.h"
#include "base/clock.h"
#include "fs/store/merge/store_prune.h"
#include "fs/volume/catalog/catalog_impl.h"
#include "fs/volume/volume_impl.h"

/* Add the states of a branch that the catalog and the pins name. The caller holds mu. */
static int collect(struct pfs_volume *vol, uint32_t id, struct pfs_retain *rule)
{
    int err = pfs_catalog_pin_states(&vol->shown->catalog, id, rule);

    for (const struct pfs_pin *pin = vol->pins; pin && !err; pin = pin->next)
        if (pin->entry->id == id)
            err = pfs_retain_pin(rule, pin->lsn);
    return err;
}

void pfs_volume_serves(struct pfs_volume *vol, uint64_t within_ns, pfs_revoke_cb *revoke, void *ctx)
{
    vol->asked_by_ns = pfs_mono_ns() + within_ns;
    pthread_mutex_lock(&vol->change_mu);
    vol->revoke = revoke;
    vol->revoke_ctx = ctx;
    pthread_mutex_unlock(&vol->change_mu);
}

bool pfs_volume_awaits_readers(const struct pfs_volume *vol)
{
    return pfs_mono_ns() < vol->asked_by_ns;
}

void pfs_rule_note_if_new(struct pfs_volume *vol, const struct pfs_branch_ref *ref,
                          struct pfs_store *store)
{
    struct pfs_branch_entry *entry;
    struct pfs_store_stats stats;

    if (pfs_store_role(store) != PFS_STORE_WRITER)
        return;
    pfs_store_stats(store, &stats);
    if (stats.flushed != ref->start || stats.recovered_records > 0)
        return;
    pthread_mutex_lock(&vol->mu);
    if ((entry = pfs_entry_find_or_add(vol, ref->id)))
        entry->began_here = true;
    pthread_mutex_unlock(&vol->mu);
}

/* Whether the catalog names a state, which therefore outlasts this process. The caller holds mu. */
static bool is_named(const struct pfs_catalog *c, uint32_t id, pfs_lsn at)
{
    bool named = false;
    pfs_lsn lsn;

    for (unsigned i = 0; !named && pfs_catalog_next_state(c, id, &i, &lsn);)
        named = lsn == at;
    return named;
}

/* How far the horizon may move, because of states that other machines read. The caller holds mu. */
static pfs_lsn before_readers(struct pfs_volume *vol, const struct pfs_branch_entry *entry,
                              pfs_lsn horizon)
{
    if (!vol->asked_by_ns || !entry->rule.horizon /* it is being opened */)
        return horizon;
    if (pfs_volume_awaits_readers(vol) && !entry->began_here)
        return entry->rule.horizon;
    for (const struct pfs_pin *pin = vol->pins; pin; pin = pin->next)
        if (pin->entry == entry && pin->lsn < horizon &&
            !is_named(&vol->shown->catalog, entry->id, pin->lsn))
            horizon = pin->lsn;
    return horizon;
}

/* If a branch began in this process, readers may still ask for its initial state. That state is
 * either a fork, which the parent keeps, or the empty state, which takes no space. The caller holds
 * mu. */
static bool awaits_empty_state(const struct pfs_volume *vol, const struct pfs_branch_entry *entry)
{
    return entry->began_here && !entry->parent && pfs_volume_awaits_readers(vol);
}

bool pfs_rule_keeps_head(const struct pfs_catalog *c, uint32_t id)
{
    for (unsigned i = 0; i < c->n_branches; i++)
        if (c->branches[i].rewound && c->branches[i].before == id)
            return true;
    return false;
}

/* The ceiling of a rule that has its pins (retain.h). A deleted branch is needed up to the last of
 * these. What is above an earlier ceiling may be gone, so it never rises. The caller holds mu. */
static pfs_lsn find_ceiling(const struct pfs_volume *vol, const struct pfs_branch_entry *entry,
                            const struct pfs_retain *rule)
{
    const struct pfs_catalog *c = &vol->shown->catalog;
    const struct pfs_branch_ref *ref = pfs_catalog_branch(c, entry->id);
    pfs_lsn ceiling;

    if (!ref || *ref->name || vol->role->served)
        return 0;
    if (pfs_rule_keeps_head(c, entry->id))
        return entry->rule.ceiling;
    ceiling = ref->start;
    for (size_t i = 0; i < rule->n_pins; i++)
        if (!entry->rule.ceiling || rule->pins[i] <= entry->rule.ceiling)
            ceiling = pfs_max64(ceiling, rule->pins[i]);
    return ceiling;
}

/* Create the rule that is right now. The caller holds mu. */
static int make_rule(struct pfs_volume *vol, struct pfs_branch_entry *entry, pfs_lsn horizon,
                     struct pfs_retain *out)
{
    int err;

    horizon = before_readers(vol, entry, horizon);
    *out = (struct pfs_retain){.horizon = pfs_max64(horizon, entry->rule.horizon)};
    err = collect(vol, entry->id, out);
    if (!err && awaits_empty_state(vol, entry))
        err = pfs_retain_pin(out, PFS_LSN_FIRST);
    if (err)
        pfs_retain_release(out);
    else
        out->ceiling = find_ceiling(vol, entry, out);
    return err;
}

int pfs_rule_make(struct pfs_volume *vol, struct pfs_branch_entry *entry, pfs_lsn horizon,
                  struct pfs_retain *out)
{
    int err;

    pthread_mutex_lock(&vol->mu);
    err = make_rule(vol, entry, horizon, out);
    pthread_mutex_unlock(&vol->mu);
    return err;
}

/* Create the rule that is right now, and make it the entry's. *out is a copy. While it isn't
 * known which catalog is on disk, the existing rules stay, because that catalog may name a state
 * that a new rule wouldn't keep. The caller holds mu. */
static int renew(struct pfs_volume *vol, struct pfs_branch_entry *entry, pfs_lsn horizon,
                 struct pfs_retain *out)
{
    struct pfs_retain rule;
    int err;

    if (vol->broken && entry->rule.horizon)
        return pfs_fail(PFS_EIO, "it is unknown which catalog is on disk, so no history is "
                                 "removed; unmount the volume and mount it again");
    err = make_rule(vol, entry, horizon, &rule);
    if (err)
        return err;
    err = pfs_retain_copy(&rule, out);
    if (err) {
        pfs_retain_release(&rule);
        return err;
    }
    pfs_retain_release(&entry->rule);
    entry->rule = rule;
    return 0;
}

int pfs_rule_apply(struct pfs_volume *vol, struct pfs_branch_entry *entry, pfs_lsn horizon)
{
    struct pfs_retain rule;
    int err;

    pthread_mutex_lock(&vol->retain_mu);
    pthread_mutex_lock(&vol->mu);
    err = renew(vol, entry, horizon, &rule);
    pthread_mutex_unlock(&vol->mu);
    if (!err) {
        if (!vol->role->writes)
            pfs_store_set_ceiling(entry->store, rule.ceiling);
        else
            err = pfs_store_set_retain(entry->store, &rule);
        pfs_retain_release(&rule);
    }
    pthread_mutex_unlock(&vol->retain_mu);
    return err;
}

bool pfs_rule_keeps(const struct pfs_branch_entry *entry, pfs_lsn lsn)
{
    if (lsn == entry->rule.ceiling || pfs_retain_has_pin(&entry->rule, lsn))
        return true;
    /* A pruned branch has only its pins, even if a copy of its manifest has a lower horizon. */
    return lsn >= entry->rule.horizon && (!pfs_store_has_closed_forks(entry->store) ||
                                          (entry->rule.ceiling && lsn > entry->rule.ceiling));
}
