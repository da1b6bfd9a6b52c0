/* The background task that closes unused trees. It works in rounds, which are more frequent while
 * many trees are open. The task sleeps when no tree is waiting to be closed, and is woken by any
 * event that may change this. */
#include "base/bytes.h"
#include "base/cancel.h"
#include "base/clock.h"
#include "base/epoch.h"
#include "fs/volume/volume_impl.h"

#define ROUND_MAX_S      15
#define CROWDED_ROUND_NS (PFS_NS_PER_S / 10)
#define SERVED_ROUND_NS  (PFS_NS_PER_S / 2)
#define NUDGE_NS         (PFS_NS_PER_S / 2)
#define SERVED_IDLE_NS   PFS_NS_PER_S
#define READER_IDLE_NS   (5 * PFS_NS_PER_S)
#define PAUSE_NS         PFS_NS_PER_S /* a reader of many files doesn't pause so long */
#define POLL_NS          (PFS_NS_PER_S / 100)

static bool is_crowded(const struct pfs_volume *vol)
{
    return vol->trees.n_open > PFS_OPEN_USUAL;
}

bool pfs_view_is_snapshot(const struct pfs_volume *vol, const struct pfs_branch_entry *view)
{
    const struct pfs_catalog *c = &vol->shown->catalog;

    for (const struct pfs_snapshot_ref *s = c->snapshots; s < c->snapshots + c->n_snapshots; s++)
        if (s->branch == view->branch && s->lsn == view->lsn)
            return true;
    return false;
}

/* The kernel forgets a deleted snapshot's directory once no program is in it. Until then the view
 * is kept like any past state, so that such a program can finish. */
static bool is_of_deleted_snapshot(const struct pfs_volume *vol, const struct pfs_branch_entry *e)
{
    const bool is_entered = e->name.kind == PFS_VIEW_SNAPSHOT && e->lookups > 0;

    return e->of_snapshot && !is_entered && !pfs_view_is_snapshot(vol, e);
}

static uint64_t idle_ns(const struct pfs_volume *vol, const struct pfs_branch_entry *entry)
{
    const struct pfs_branch_entry *branch = pfs_entry_find(vol, entry->branch);

    if (branch && pfs_entry_is_lost(vol, branch)) /* views of it keep the store open */
        return 0;
    if (is_of_deleted_snapshot(vol, entry))
        return 0;
    if (pfs_entry_only_reads(vol, entry) || (entry->pin && !pfs_entry_is_view(entry)))
        return SERVED_IDLE_NS;
    return vol->config.trees->idle_s * PFS_NS_PER_S;
}

static uint64_t round_ns(const struct pfs_volume *vol)
{
    const uint64_t s = vol->config.trees->idle_s / 4;

    if (is_crowded(vol))
        return CROWDED_ROUND_NS;
    if (vol->role->served)
        return SERVED_ROUND_NS;
    return PFS_NS_PER_S * (s < 1 ? 1 : s > ROUND_MAX_S ? ROUND_MAX_S : s);
}

/* The order of the checks matters: a request that began before the tree was hidden may open a file
 * until it ends. */
bool pfs_entry_tree_is_free(const struct pfs_branch_entry *entry)
{
    return !entry->shown && !entry->draining_epoch && pfs_epoch_passed(entry->hidden_epoch) &&
           pfs_tree_handles(entry->tree) == 0;
}

/* When a hidden tree will have been unused for long enough; a request would show it again. The
 * caller holds mu. */
static uint64_t unused_at(const struct pfs_volume *vol, const struct pfs_branch_entry *entry)
{
    const bool soon = pfs_entry_is_view(entry) && entry->lookups == 0;

    return entry->hidden_ns + (soon ? round_ns(vol) / 2 : idle_ns(vol, entry));
}

/* Hide, close or remove an entry if it is time for that. Returns true if mu was released meanwhile,
 * or the entry was removed. The caller holds mu. */
static bool age_entry(struct pfs_volume *vol, struct pfs_branch_entry *entry)
{
    if (entry->tree_state == PFS_ENTRY_OPEN && pfs_tree_handles(entry->tree) > 0) {
        /* A file was opened while the tree was being hidden. Whoever closes the last file uses the
         * tree until that is done, so the tree must be hidden again after that. */
        (void)!pfs_entry_show_tree(vol, entry); /* fails only if the branch is lost */
        if (!entry->lost_reported && pfs_entry_is_lost(vol, entry))
            vol->trees.news = entry->lost_reported = true;
    } else if (entry->tree_state == PFS_ENTRY_OPEN && !entry->held) {
        if (entry->shown) {
            pfs_entry_hide_tree(vol, entry);
        } else if (pfs_mono_ns() >= unused_at(vol, entry) && pfs_entry_tree_is_free(entry)) {
            entry->waiting++; /* keeps the entry in the table */
            pfs_entry_close_idle_tree(vol, entry);
            entry->waiting--;
            return true;
        }
    } else if (entry->tree_state == PFS_ENTRY_CLOSED && pfs_entry_is_view(entry) &&
               entry->lookups == 0 && entry->waiting == 0 && !entry->held) {
        pfs_entry_remove(vol, entry);
        return true;
    }
    return false;
}

/* Check one bucket, and start again when it may have changed. No tree is hidden and closed in the
 * same round. The caller holds mu. */
static void age_bucket(struct pfs_volume *vol, unsigned i)
{
    struct pfs_branch_entry *entry = vol->by_id[i], *next;

    while (entry) {
        next = entry->next_by_id;
        entry = age_entry(vol, entry) ? vol->by_id[i] : next;
    }
}

/* The tree that has been unused for longest, among those that were hidden in an earlier round. The
 * caller holds mu. */
static struct pfs_branch_entry *longest_unused(const struct pfs_volume *vol)
{
    const uint64_t now = pfs_mono_ns();
    struct pfs_branch_entry *found = NULL;

    for (struct pfs_branch_entry *e = NULL; (e = pfs_entry_next(vol, e)) != NULL;)
        if (e->tree_state == PFS_ENTRY_OPEN && !e->shown && !e->held &&
            now - e->hidden_ns >= CROWDED_ROUND_NS / 2 &&
            (!found || e->hidden_ns < found->hidden_ns) && pfs_entry_tree_is_free(e))
            found = e;
    return found;
}

bool pfs_idle_trees_close_one(struct pfs_volume *vol)
{
    struct pfs_branch_entry *entry = longest_unused(vol);

    if (!entry)
        return false;
    entry->waiting++; /* keeps the entry in the table */
    pfs_entry_close_tree(vol, entry);
    entry->waiting--;
    return true;
}

/* Whether pfs_idle_views_close() is for this entry. The caller holds mu. */
static bool is_unwanted(const struct pfs_volume *vol, const struct pfs_branch_entry *e, bool all)
{
    return pfs_entry_is_view(e) && e->tree_state == PFS_ENTRY_OPEN && !e->held &&
           pfs_tree_handles(e->tree) == 0 &&
           (is_of_deleted_snapshot(vol, e) || (all && !pfs_view_is_snapshot(vol, e)));
}

/* Close those that are hidden and unused. Returns whether others are still hidden. The caller holds
 * mu, which is released meanwhile. */
static bool close_hidden_views(struct pfs_volume *vol, bool all)
{
    bool any_left = false;

    for (struct pfs_branch_entry *e = NULL; (e = pfs_entry_next(vol, e)) != NULL;) {
        if (e->shown || !is_unwanted(vol, e, all))
            continue;
        if (!pfs_entry_tree_is_free(e) ||
            (!is_of_deleted_snapshot(vol, e) && pfs_mono_ns() - e->hidden_ns < PAUSE_NS)) {
            any_left = true;
            continue;
        }
        e->waiting++; /* keeps the entry in the table */
        pfs_entry_close_tree(vol, e);
        e->waiting--;
    }
    return any_left;
}

/* A request shows a hidden view again, and so keeps it open. */
void pfs_idle_views_close(struct pfs_volume *vol, bool all)
{
    const uint64_t until_ns = pfs_mono_ns() + 2 * PAUSE_NS;

    pthread_mutex_lock(&vol->mu);
    for (struct pfs_branch_entry *e = NULL; (e = pfs_entry_next(vol, e)) != NULL;)
        if (e->shown && is_unwanted(vol, e, all))
            pfs_entry_hide_tree(vol, e);
    while (close_hidden_views(vol, all) && pfs_mono_ns() < until_ns && !pfs_is_canceled()) {
        pthread_mutex_unlock(&vol->mu);
        (void)!pfs_cancel_sleep(POLL_NS);
        pthread_mutex_lock(&vol->mu);
    }
    pthread_mutex_unlock(&vol->mu);
}

/* When a round may have something to do with an entry; 0: the next one. The caller holds mu. */
static uint64_t due_at(const struct pfs_volume *vol, const struct pfs_branch_entry *e)
{
    if (vol->role->served && e->state == PFS_ENTRY_OPEN && e->refs == 0 &&
        pfs_store_role(e->store) == PFS_STORE_READER)
        return e->idle_ns + READER_IDLE_NS;
    if (e->tree_state == PFS_ENTRY_OPEN && pfs_tree_handles(e->tree) > 0)
        return PFS_NEVER;
    if (e->held)
        return PFS_NEVER;
    if (e->tree_state == PFS_ENTRY_CLOSED)
        return pfs_entry_is_view(e) && e->lookups == 0 ? 0 : PFS_NEVER;
    if (e->tree_state == PFS_ENTRY_BUSY || e->shown || is_crowded(vol))
        return 0;
    return unused_at(vol, e);
}

/* Have the kernel forget what it has cached of files that are open in a lost branch. The caller
 * holds mu, which is released meanwhile. */
static void report_lost(struct pfs_volume *vol)
{
    if (!vol->trees.news)
        return;
    vol->trees.news = false;
    pthread_mutex_unlock(&vol->mu);
    pfs_volume_changed(vol);
    pthread_mutex_lock(&vol->mu);
}

/* The pageserver keeps a state, and all history after it, while a store here can read it. The
 * caller holds mu, which is released meanwhile. */
static void close_readers(struct pfs_volume *vol)
{
    pthread_mutex_unlock(&vol->mu);
    pfs_entries_close_readers(vol, READER_IDLE_NS);
    pthread_mutex_lock(&vol->mu);
}

/* Returns when the next round is needed. The caller holds mu, which is released meanwhile. */
static uint64_t make_round(struct pfs_volume *vol)
{
    const atomic_bool *stop = &vol->trees.closer.stopping;
    uint64_t next_ns = PFS_NEVER;

    for (unsigned i = 0; i < PFS_ENTRY_BUCKETS && !*stop; i++)
        age_bucket(vol, i);
    report_lost(vol);
    if (vol->role->served)
        close_readers(vol);
    while (!*stop && is_crowded(vol) && pfs_idle_trees_close_one(vol))
        continue;
    for (const struct pfs_branch_entry *e = NULL; (e = pfs_entry_next(vol, e)) != NULL;)
        next_ns = pfs_min64(next_ns, due_at(vol, e));
    vol->trees.round_ended_ns = pfs_mono_ns();
    return next_ns;
}

static uint64_t run(void *arg)
{
    struct pfs_volume *vol = arg;
    uint64_t next_ns = 0;

    pthread_mutex_lock(&vol->mu);
    if (pfs_mono_ns() >= vol->trees.round_ended_ns + round_ns(vol))
        next_ns = make_round(vol);
    next_ns = pfs_max64(next_ns, vol->trees.round_ended_ns + round_ns(vol));
    pthread_mutex_unlock(&vol->mu);
    /* A served mount has no other task that could remove its journal of an archived branch. */
    return vol->role->served ? pfs_min64(next_ns, pfs_volume_end_visits(vol, false)) : next_ns;
}

int pfs_idle_trees_start(struct pfs_volume *vol)
{
    const struct pfs_task_config config = {vol->config.workers, PFS_LANE_VOLUME, run, vol,
                                           NUDGE_NS};

    vol->trees.round_ended_ns = pfs_mono_ns();
    return pfs_task_start(&vol->trees.closer, &config, PFS_NEVER);
}

void pfs_idle_trees_stop(struct pfs_volume *vol)
{
    pfs_task_stop(&vol->trees.closer);
}
