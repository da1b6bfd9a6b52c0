/* The stores of branches. A branch has one store, which is opened on top of its parent's when
 * somebody first needs it, and stays open for a while after the last use. */
#include <assert.h>
#include <limits.h>
#include <stdio.h>

#include "base/blocking.h"
#include "base/clock.h"
#include "base/log.h"
#include "fs/volume/volume_impl.h"

#define IDLE_MAX 16 /* unused stores that stay open */

static int close_idle(struct pfs_volume *vol, unsigned keep, bool sync);

/* --- waiting ---------------------------------------------------------------------------------- */

/* The caller holds mu, which is released while waiting. */
static void wait_settled(struct pfs_volume *vol, const struct pfs_branch_entry *entry)
{
    if (entry->state == PFS_ENTRY_BUSY)
        pfs_blocking();
    while (entry->state == PFS_ENTRY_BUSY)
        pthread_cond_wait(&vol->settled, &vol->mu);
}

void pfs_entry_settle(struct pfs_volume *vol, struct pfs_branch_entry *entry,
                      enum pfs_entry_state state)
{
    pthread_mutex_lock(&vol->mu);
    entry->state = state;
    entry->has_dir |= state == PFS_ENTRY_OPEN;
    if (state == PFS_ENTRY_OPEN && vol->fenced) /* maybe fenced while it was being opened */
        pfs_store_fence(entry->store, "another mount writes to the volume now");
    pthread_cond_broadcast(&vol->settled);
    pthread_mutex_unlock(&vol->mu);
}

/* The caller holds mu. */
static void end_borrow(struct pfs_volume *vol, struct pfs_branch_entry *entry)
{
    assert(entry->borrows > 0);
    entry->borrows--;
    pthread_cond_broadcast(&vol->settled);
}

/* Wait for a change of the entry, such as the release of a short reference. The caller holds mu. */
static void wait_for_borrow(struct pfs_volume *vol, const struct pfs_branch_entry *entry)
{
    if (entry->is_held_for_pruning)
        vol->pruning.stop = true;
    if (entry->is_held_for_reclaim)
        vol->reclaim.stop = true;
    pthread_cond_wait(&vol->settled, &vol->mu);
}

/* --- getting a store -------------------------------------------------------------------------- */

/* Whether an inspection can skip opening this closed store: `have` is NULL, or covers everything in
 * the store. */
static bool is_known(const struct pfs_branch_entry *entry, const struct pfs_mirrored *have)
{
    return !have || (entry->closed.end != 0 && entry->closed.end <= have->end &&
                     (have->layers == 0 || entry->closed.layers == have->layers));
}

/* What the caller needs an entry for. */
enum use {
    USE_INSIDE, /* to open something for others: doesn't wait while the branch is shut */
    USE_OUTSIDE,
    USE_STORE, /* like USE_OUTSIDE, and the branch can't be taken away meanwhile */
    USE_BORROW /* a short-lived reference (mirror.h): may return no entry */
};

/* Wait until the branch is available, and get its entry with one more reference. The caller holds
 * mu, which is released meanwhile. */
static int enter(struct pfs_volume *vol, uint32_t id, enum use use, struct pfs_branch_entry **out)
{
    struct pfs_branch_entry *entry;
    int err = pfs_entry_admit(vol, id, use == USE_OUTSIDE || use == USE_STORE);

    if (err)
        return err;
    entry = pfs_entry_find_or_add(vol, id);
    if (!entry)
        return pfs_fail(PFS_ENOMEM, "out of memory");
    if (use != USE_BORROW) /* its chain of stores may have to be shortened now */
        pfs_task_nudge(&vol->maintenance);
    entry->refs++;
    entry->users += use == USE_STORE;
    entry->borrows += use == USE_BORROW;
    *out = entry;
    return 0;
}

/* Drop the reference that enter() took. The caller holds mu. */
static void leave(struct pfs_volume *vol, struct pfs_branch_entry *entry, enum use use)
{
    entry->refs--;
    entry->users -= use == USE_STORE;
    if (use == USE_BORROW)
        end_borrow(vol, entry);
}

static int get(struct pfs_volume *vol, uint32_t id, enum use use, const struct pfs_mirrored *have,
               struct pfs_branch_entry **out)
{
    struct pfs_branch_entry *entry = NULL;
    const struct pfs_catalog *c;
    int err;

    *out = NULL;
    pthread_mutex_lock(&vol->mu);
    err = enter(vol, id, use, &entry);
    if (err) {
        pthread_mutex_unlock(&vol->mu);
        return err;
    }
    wait_settled(vol, entry);
    if (use == USE_BORROW && entry->state == PFS_ENTRY_CLOSED && is_known(entry, have)) {
        leave(vol, entry, use);
        pthread_mutex_unlock(&vol->mu);
        return 0;
    }
    if (entry->state == PFS_ENTRY_CLOSED) {
        entry->state = PFS_ENTRY_BUSY;
        pthread_mutex_unlock(&vol->mu);
        pfs_blocking();
        c = pfs_volume_catalog(vol);
        err = pfs_entry_open(vol, c, entry);
        pfs_volume_catalog_put(vol, c);
        pfs_entry_settle(vol, entry, err ? PFS_ENTRY_CLOSED : PFS_ENTRY_OPEN);
        pfs_volume_nudge(vol);
        pthread_mutex_lock(&vol->mu);
    }
    if (!err && pfs_entry_is_lost(vol, entry)) {
        entry->lets_go = true;
        err = pfs_fail(PFS_ESTALE, "another machine has taken the branch over, and its old state "
                                   "is still in use here");
    }
    if (err)
        leave(vol, entry, use);
    else
        *out = entry;
    pthread_mutex_unlock(&vol->mu);
    if (err == PFS_ESTALE)
        (void)close_idle(vol, IDLE_MAX, true); /* a failure is logged */
    return err;
}

int pfs_entry_get(struct pfs_volume *vol, uint32_t id, struct pfs_branch_entry **out)
{
    return get(vol, id, USE_INSIDE, NULL, out);
}

int pfs_entry_acquire(struct pfs_volume *vol, uint32_t id, struct pfs_branch_entry **out)
{
    return get(vol, id, USE_OUTSIDE, NULL, out);
}

int pfs_entry_borrow(struct pfs_volume *vol, uint32_t id, const struct pfs_mirrored *have,
                     struct pfs_branch_entry **out)
{
    return get(vol, id, USE_BORROW, have, out);
}

int pfs_entry_catch_up(struct pfs_volume *vol, struct pfs_branch_entry *entry,
                       enum pfs_catch_up what)
{
    return vol->role->catch_up(vol, entry, what, 0);
}

struct pfs_branch_entry *pfs_entry_peek(struct pfs_volume *vol, uint32_t id)
{
    struct pfs_branch_entry *entry;

    pthread_mutex_lock(&vol->mu);
    entry = pfs_entry_find_open(vol, id);
    if (entry)
        entry->refs++;
    pthread_mutex_unlock(&vol->mu);
    return entry;
}

/* --- closing ---------------------------------------------------------------------------------- */

bool pfs_entry_only_reads(const struct pfs_volume *vol, const struct pfs_branch_entry *entry)
{
    return vol->role->served && entry->state == PFS_ENTRY_OPEN && !entry->wrote &&
           pfs_store_head(entry->store) == entry->read_from;
}

bool pfs_entry_is_lost(const struct pfs_volume *vol, const struct pfs_branch_entry *entry)
{
    return vol->role->served && entry->state == PFS_ENTRY_OPEN && pfs_store_is_fenced(entry->store);
}

/* Drop a reference. Returns true if it was the last one. The caller holds mu. */
static bool drop_ref(struct pfs_branch_entry *entry)
{
    assert(entry->refs > 0);
    entry->idle_ns = pfs_mono_ns();
    return --entry->refs == 0;
}

/* Close an entry's store. The caller has marked the entry as busy while nobody referenced it. The
 * entry loses its store and drops its reference to the parent at the same moment, so that anybody
 * who counts the parent's references sees both or neither. Then it is closed, unless
 * pfs_entry_run_exclusive() still needs it. */
static int close_store(struct pfs_volume *vol, struct pfs_branch_entry *entry, bool sync)
{
    struct pfs_mirrored closed;
    bool idle = false;
    int err = 0;

    closed.layers = pfs_store_layers_version(entry->store);
    closed.end = pfs_store_head(entry->store);
    closed.unsent_since_ns = pfs_store_upload_backlog(entry->store).since_ns;
    if (entry->reader)
        pfs_store_abandon(entry->reader);
    entry->reader = NULL;
    if (sync)
        err = pfs_store_close(entry->store);
    else
        pfs_store_abandon(entry->store);
    pthread_mutex_lock(&vol->mu);
    entry->closed = closed;
    entry->store = NULL;
    entry->lets_go = false;
    pfs_retain_release(&entry->rule);
    entry->rule = (struct pfs_retain){0};
    if (entry->parent)
        idle = drop_ref(entry->parent);
    entry->parent = NULL;
    entry->state = entry->alone ? PFS_ENTRY_BUSY : PFS_ENTRY_CLOSED;
    pthread_cond_broadcast(&vol->settled);
    pthread_mutex_unlock(&vol->mu);
    if (idle)
        (void)!close_idle(vol, IDLE_MAX, true); /* a failure is logged */
    return err;
}

/* The open store that has been unused for longest, or one that is to be closed at once: then
 * *n_idle is over any limit. `all`: also followers that should stay open. The caller holds mu. */
static struct pfs_branch_entry *longest_idle(struct pfs_volume *vol, bool all, unsigned *n_idle)
{
    struct pfs_branch_entry *found = NULL;

    *n_idle = 0;
    for (struct pfs_branch_entry *e = NULL; (e = pfs_entry_next(vol, e)) != NULL;) {
        if (e->state != PFS_ENTRY_OPEN || e->refs > 0)
            continue;
        if (e->lets_go) {
            *n_idle = UINT_MAX;
            return e;
        }
        if (vol->role->follows && !all && pfs_store_stays_open(e->store))
            continue;
        ++*n_idle;
        if (!found || e->idle_ns < found->idle_ns)
            found = e;
    }
    return found;
}

/* Record that a store couldn't be synced when it was closed. Closing the volume reports this
 * again, because nobody may have read the log. */
static int note_unsaved(struct pfs_volume *vol, uint32_t id, int err)
{
    const struct pfs_catalog *c = pfs_volume_catalog(vol);
    const struct pfs_branch_ref *ref = pfs_catalog_branch(c, id);

    err = pfs_context(err, "branch %s: what was written since its last good sync may be lost",
                      ref && *ref->name ? ref->name : "without a name");
    pfs_volume_catalog_put(vol, c);
    pfs_log_error("volume", "%s", pfs_err_message());
    pthread_mutex_lock(&vol->mu);
    if (!vol->unsaved[0] || vol->unsaved_err == PFS_EFENCED) { /* a takeover must hide no fault */
        snprintf(vol->unsaved, sizeof(vol->unsaved), "%s", pfs_err_message());
        vol->unsaved_err = err;
    }
    pthread_mutex_unlock(&vol->mu);
    return err;
}

/* Close the stores that have been unused for longest, until at most `keep` unused ones are left. */
static int close_idle(struct pfs_volume *vol, unsigned keep, bool sync)
{
    struct pfs_branch_entry *entry;
    unsigned n_idle;
    int err = 0, one;

    pthread_mutex_lock(&vol->mu);
    while ((entry = longest_idle(vol, keep == 0, &n_idle)) != NULL && n_idle > keep) {
        entry->state = PFS_ENTRY_BUSY;
        pthread_mutex_unlock(&vol->mu);
        one = close_store(vol, entry, sync);
        if (one)
            one = note_unsaved(vol, entry->id, one);
        err = err ? err : one;
        pthread_mutex_lock(&vol->mu);
    }
    pthread_mutex_unlock(&vol->mu);
    return err;
}

int pfs_entries_close_idle(struct pfs_volume *vol, bool sync)
{
    return close_idle(vol, 0, sync);
}

void pfs_entries_close_readers(struct pfs_volume *vol, uint64_t idle_ns)
{
    pthread_mutex_lock(&vol->mu);
    for (struct pfs_branch_entry *e = NULL; (e = pfs_entry_next(vol, e)) != NULL;)
        if (e->state == PFS_ENTRY_OPEN && e->refs == 0 && pfs_mono_ns() - e->idle_ns > idle_ns &&
            pfs_store_role(e->store) == PFS_STORE_READER)
            e->lets_go = true;
    pthread_mutex_unlock(&vol->mu);
    pfs_entries_close_released(vol);
}

void pfs_entries_close_released(struct pfs_volume *vol)
{
    (void)close_idle(vol, IDLE_MAX, true); /* a failure is logged */
}

void pfs_entry_put(struct pfs_volume *vol, struct pfs_branch_entry *entry)
{
    bool idle;

    pthread_mutex_lock(&vol->mu);
    idle = drop_ref(entry);
    pthread_mutex_unlock(&vol->mu);
    if (idle && vol->role->served)
        pfs_task_nudge(&vol->trees.closer);
    if (idle)
        (void)!close_idle(vol, IDLE_MAX, true); /* a failure is logged */
}

/* Count the references by children that are being deleted, too: their stores are still open. The
 * caller holds mu. */
static unsigned refs_of_deleted(const struct pfs_volume *vol, const struct pfs_branch_entry *entry)
{
    unsigned n = 0;

    for (const struct pfs_branch_entry *e = NULL; (e = pfs_entry_next(vol, e)) != NULL;)
        n += e->deleting && e->parent == entry;
    return n;
}

int pfs_entry_mark_deleted(struct pfs_volume *vol, uint32_t id)
{
    struct pfs_branch_entry *entry;
    int err = 0;

    pthread_mutex_lock(&vol->mu);
    entry = pfs_entry_find_or_add(vol, id);
    if (!entry)
        err = pfs_fail(PFS_ENOMEM, "out of memory");
    else if (entry->refs - entry->borrows > refs_of_deleted(vol, entry))
        err = pfs_fail(PFS_EBUSY, "it is in use: it has open files or is mounted");
    else
        entry->deleting = true;
    pthread_mutex_unlock(&vol->mu);
    return err;
}

int pfs_entry_run_exclusive(struct pfs_volume *vol, uint32_t id,
                            int (*call)(struct pfs_volume *vol, uint32_t id, void *ctx), void *ctx)
{
    struct pfs_branch_entry *entry;
    bool open;
    int err = 0;

    pfs_blocking();
    pthread_mutex_lock(&vol->mu);
    /* Nothing references the entry, so it may be removed while we wait. */
    while ((entry = pfs_entry_find_or_add(vol, id)) != NULL &&
           (entry->borrows > 0 || entry->alone || entry->state == PFS_ENTRY_BUSY))
        wait_for_borrow(vol, entry);
    if (!entry)
        err = pfs_fail(PFS_ENOMEM, "out of memory");
    else if (entry->refs > 0 || entry->deleting)
        err = pfs_fail(PFS_EBUSY,
                       "it is in use: it has open files, or a branch made from it is in use");
    open = !err && entry->state == PFS_ENTRY_OPEN;
    if (!err) {
        entry->state = PFS_ENTRY_BUSY;
        entry->alone = true; /* keeps the entry busy, and from being removed */
    }
    pthread_mutex_unlock(&vol->mu);
    if (err)
        return err;
    err = open ? close_store(vol, entry, true) : 0;
    if (!err)
        err = call(vol, id, ctx);
    pthread_mutex_lock(&vol->mu);
    entry->state = PFS_ENTRY_CLOSED;
    entry->alone = false;
    pthread_cond_broadcast(&vol->settled);
    pthread_mutex_unlock(&vol->mu);
    return err;
}

void pfs_entry_free_deleted(struct pfs_volume *vol, uint32_t id)
{
    struct pfs_branch_entry *entry;
    bool open;

    pthread_mutex_lock(&vol->mu);
    entry = pfs_entry_find(vol, id);
    while (entry->borrows > 0 || entry->alone) /* no new ones can begin */
        wait_for_borrow(vol, entry);
    /* Without references, an entry is busy only while it is being closed. */
    wait_settled(vol, entry);
    open = entry->state == PFS_ENTRY_OPEN;
    if (open)
        entry->state = PFS_ENTRY_BUSY;
    pthread_mutex_unlock(&vol->mu);
    if (open)
        (void)!close_store(vol, entry, false);
    pthread_mutex_lock(&vol->mu);
    entry->deleting = entry->shut = false;
    entry->closed = (struct pfs_mirrored){0};
    entry->idle_ns = 0;
    if (entry->waiting == 0) /* otherwise a waiting thread must still see that it is gone */
        pfs_entry_remove(vol, entry);
    pthread_cond_broadcast(&vol->settled);
    pthread_mutex_unlock(&vol->mu);
}

/* --- interface -------------------------------------------------------------------------------- */

void pfs_entry_borrow_end(struct pfs_volume *vol, struct pfs_branch_entry *entry)
{
    bool idle;

    pthread_mutex_lock(&vol->mu);
    end_borrow(vol, entry);
    idle = --entry->refs == 0; /* a short reference doesn't count as use, so idle_ns stays */
    if (!entry->idle_ns)
        entry->idle_ns = pfs_mono_ns();
    pthread_mutex_unlock(&vol->mu);
    if (idle)
        (void)!close_idle(vol, IDLE_MAX, true); /* a failure is logged */
}

struct pfs_branch_entry *pfs_entry_of(const struct pfs_volume *vol, const struct pfs_store *store)
{
    struct pfs_branch_entry *entry = NULL;

    while ((entry = pfs_entry_next(vol, entry)) != NULL)
        if (entry->state == PFS_ENTRY_OPEN && (entry->store == store || entry->reader == store))
            break;
    return entry;
}

int pfs_volume_branch(struct pfs_volume *vol, uint32_t id, struct pfs_store **out)
{
    struct pfs_branch_entry *entry;
    int err = get(vol, id, USE_STORE, NULL, &entry);

    if (err)
        return err;
    err = pfs_entry_catch_up(vol, entry, PFS_TO_WRITE);
    *out = entry->store;
    if (err)
        pfs_volume_put(vol, entry->store);
    return err;
}

struct pfs_store *pfs_volume_peek(struct pfs_volume *vol, uint32_t id)
{
    struct pfs_branch_entry *entry;

    pthread_mutex_lock(&vol->mu);
    entry = pfs_entry_find_open(vol, id);
    if (entry) {
        entry->refs++;
        entry->users++;
    }
    pthread_mutex_unlock(&vol->mu);
    return entry ? entry->store : NULL;
}

void pfs_volume_put(struct pfs_volume *vol, struct pfs_store *store)
{
    struct pfs_branch_entry *entry;

    pthread_mutex_lock(&vol->mu);
    entry = pfs_entry_of(vol, store);
    if (entry) {
        assert(entry->users > 0);
        entry->users--;
    }
    pthread_mutex_unlock(&vol->mu);
    if (entry)
        pfs_entry_put(vol, entry);
    else
        pfs_view_put_back(vol, store);
}
