/* The background task of a volume: deletes what has expired, advances horizons (where readable
 * history begins), archives branches, shortens long chains of ancestor branches, watches quotas and
 * lost pages, and creates scheduled snapshots. It runs once a second while the volume changes, and
 * otherwise when one of these is due. */
#include <sys/mman.h>

#include "base/bytes.h"
#include "base/clock.h"
#include "base/log.h"
#include "base/problems.h"
#include "fs/store/space/reserve.h"
#include "fs/volume/branch/branch_impl.h"
#include "fs/volume/space/shortage.h"
#include "fs/volume/volume_impl.h"

#define TICK_NS      PFS_NS_PER_S
#define GRACE_NS     (2 * PFS_NS_PER_S) /* before a failure counts as a problem */
#define HORIZON_NS   (60 * PFS_NS_PER_S)
#define CLOCK_NS     (60 * PFS_NS_PER_S) /* the clock may be set while a time of day is awaited */
#define HOUR_NS      (3600 * PFS_NS_PER_S)
#define STORES_MAX   8                  /* a read shouldn't have to search more of them */
#define FILLING_NS   (2 * PFS_NS_PER_S) /* while the disk or a quota is nearly full */
#define ARCHIVE_PART 16 /* a branch is archived at most 1/16 later than it could be */

/* --- expiry ----------------------------------------------------------------------------------- */

/* Delete a branch or snapshot, unless this is a dry run, and report it. If somebody still needs it,
 * it stays, and is tried again later. */
static void expire(struct pfs_volume *vol, const char *what, const char *name, bool dry_run,
                   int (*delete_it)(struct pfs_volume *, const char *), pfs_expired_cb *cb,
                   void *ctx)
{
    int err = dry_run ? 0 : delete_it(vol, name);

    if (err == PFS_EBUSY || err == PFS_ENOENT || err == PFS_EAGAIN)
        pfs_log_debug("volume", "%s '%s' has expired, but stays: %s", what, name,
                      pfs_err_message());
    else if (err)
        pfs_log_warn("volume", "%s '%s' has expired, but can't be deleted: %s", what, name,
                     pfs_err_message());
    else if (!dry_run)
        pfs_log_info("volume", "%s '%s' has expired and was deleted", what, name);
    if (!err && cb)
        cb(ctx, name);
}

void pfs_volume_expire(struct pfs_volume *vol, bool dry_run, pfs_expired_cb *cb, void *ctx)
{
    const struct pfs_catalog *c;
    uint64_t now;

    if (vol->role->writes && pfs_volume_clock_follow(vol)) {
        pfs_log_warn("volume", "nothing expires, because expiry times can't be moved: %s",
                     pfs_err_message());
        return;
    }
    c = pfs_volume_catalog(vol);
    now = pfs_volume_now(vol);
    if (pfs_catalog_counts(c).expiring == 0) {
        pfs_volume_catalog_put(vol, c);
        return;
    }
    for (unsigned i = 0; i < c->n_snapshots; i++)
        if (pfs_has_expired(c->snapshots[i].expires_ns, now) && c->snapshots[i].n_holds == 0)
            expire(vol, "snapshot", c->snapshots[i].name, dry_run, pfs_snapshot_expire, cb, ctx);
    for (unsigned i = c->n_branches; i-- > 0;) /* children before their parents */
        if (pfs_has_expired(c->branches[i].expires_ns, now) && *c->branches[i].name &&
            !c->branches[i].protect)
            expire(vol, "branch", c->branches[i].name, dry_run, pfs_branch_expire, cb, ctx);
    pfs_volume_catalog_put(vol, c);
}

/* Nanoseconds from now until an expiry time; `overdue_ns` if it has passed. */
static uint64_t until_expiry(uint64_t expires_ns, uint64_t now, uint64_t overdue_ns)
{
    return expires_ns > now ? expires_ns - now : overdue_ns;
}

/* How long until the next branch or snapshot expires, or a scheduled snapshot may be due. */
static uint64_t until_timed_maintenance(struct pfs_volume *vol, uint64_t now, uint64_t overdue_ns)
{
    const struct pfs_catalog *c = pfs_volume_catalog(vol);
    const uint64_t period_ns = c->hourly ? HOUR_NS : 24 * HOUR_NS;
    const bool any = pfs_catalog_counts(c).expiring > 0;
    uint64_t ns = PFS_NEVER;

    if (c->hourly || c->daily || c->weekly)
        ns = period_ns - pfs_wall_ns() % period_ns;
    for (unsigned i = 0; any && i < c->n_snapshots; i++)
        if (c->snapshots[i].expires_ns && c->snapshots[i].n_holds == 0)
            ns = pfs_min64(ns, until_expiry(c->snapshots[i].expires_ns, now, overdue_ns));
    for (const struct pfs_branch_ref *b = c->branches; any && b < c->branches + c->n_branches; b++)
        if (b->expires_ns && *b->name && !b->protect)
            ns = pfs_min64(ns, until_expiry(b->expires_ns, now, overdue_ns));
    pfs_volume_catalog_put(vol, c);
    return ns;
}

static uint64_t next_by_clock(struct pfs_volume *vol)
{
    const uint64_t ns = until_timed_maintenance(vol, pfs_volume_now(vol), 0);

    return ns == PFS_NEVER ? ns : pfs_mono_ns() + pfs_min64(ns, CLOCK_NS);
}

int pfs_volume_do_timed_maintenance(struct pfs_volume *vol, uint64_t *due_ns)
{
    const uint64_t wall_ns = pfs_wall_ns(), now = pfs_volume_now(vol);
    uint64_t ns;
    int err;

    pfs_volume_expire(vol, false, NULL, NULL);
    err = pfs_schedule_snapshots(vol);
    ns = until_timed_maintenance(vol, now, HOUR_NS); /* what has stayed is still needed */
    if (pfs_wall_ns() / HOUR_NS != wall_ns / HOUR_NS)
        ns = 0;
    *due_ns = ns < UINT64_MAX - wall_ns ? wall_ns + ns : UINT64_MAX;
    return err;
}

/* --- long chains of branches ------------------------------------------------------------------ */

/* Whether the open branch is in use, and not only as an ancestor. The caller holds mu. */
static bool is_used(const struct pfs_branch_entry *entry)
{
    return entry->refs - entry->borrows > entry->children;
}

/* Whether the open branch is in use, and its reads may search too many stores. The caller holds
 * mu. */
static bool is_long(const struct pfs_branch_entry *entry)
{
    return is_used(entry) && pfs_store_chain(entry->store) > STORES_MAX;
}

/* Count the children of each open branch, and return whether any chain is too long. */
static bool any_long(struct pfs_volume *vol)
{
    struct pfs_branch_entry *e = NULL;
    bool any = false;

    pthread_mutex_lock(&vol->mu);
    while ((e = pfs_entry_next(vol, e)) != NULL)
        e->children = 0;
    while ((e = pfs_entry_next(vol, e)) != NULL)
        if (e->state == PFS_ENTRY_OPEN && e->parent)
            e->parent->children++;
    while (!any && (e = pfs_entry_next(vol, e)) != NULL)
        any = !pfs_entry_is_view(e) && pfs_entry_find_open(vol, e->id) && is_long(e);
    pthread_mutex_unlock(&vol->mu);
    return any;
}

/* Borrow a short-lived reference to an open branch if its chain is too long; otherwise return
 * NULL. */
static struct pfs_branch_entry *get_long(struct pfs_volume *vol, uint32_t id)
{
    struct pfs_branch_entry *entry;

    pthread_mutex_lock(&vol->mu);
    entry = pfs_entry_find_open(vol, id);
    if (entry && is_long(entry)) {
        entry->refs++;
        entry->borrows++;
    } else {
        entry = NULL;
    }
    pthread_mutex_unlock(&vol->mu);
    return entry;
}

/* Children come before their parents: what shortens a child's chain often shortens the parent's,
 * too, but not the other way round. Returns whether any chain is too long. */
static bool shorten_chains(struct pfs_volume *vol)
{
    const struct pfs_catalog *c;
    bool any = false;

    if (!any_long(vol))
        return false;
    c = pfs_volume_catalog(vol);
    for (unsigned i = c->n_branches; i-- > 0;) {
        struct pfs_branch_entry *entry = get_long(vol, c->branches[i].id);

        if (!entry)
            continue;
        pfs_store_shorten_chain(entry->store, STORES_MAX);
        pfs_entry_borrow_end(vol, entry);
        any = true;
    }
    pfs_volume_catalog_put(vol, c);
    return any;
}

/* --- the task; each maintenance step returns when it is next due ------------------------------ */

/* Archive the branches that nobody uses, if the volume's home is in object storage. */
static uint64_t archive(struct pfs_volume *vol)
{
    const uint64_t for_ns = vol->config.archive_ns;

    if (!vol->config.remote_branches || !for_ns)
        return PFS_NEVER;
    pfs_volume_archive_idle(vol, for_ns);
    if (pfs_mono_ns() - vol->checked_ns >= pfs_min64(for_ns, HORIZON_NS)) {
        vol->checked_ns = pfs_mono_ns();
        pfs_volume_archive_old(vol, for_ns);
    }
    return pfs_mono_ns() + pfs_min64(for_ns / ARCHIVE_PART, HOUR_NS);
}

static uint64_t move_horizons(struct pfs_volume *vol)
{
    const bool disk_is_filling = pfs_disk_is_filling(vol);
    const uint64_t every_ns = disk_is_filling || vol->is_filling ? FILLING_NS : HORIZON_NS;

    if (vol->maintenance.nudged)
        vol->movable_ns = 0;
    if (pfs_mono_ns() >= pfs_max64(vol->movable_ns, vol->moved_ns + every_ns)) {
        const bool complete =
            pfs_reserve_make(pfs_volume_dir_reserve(vol->config.volume_dir), vol->io);

        vol->moved_ns = pfs_mono_ns();
        pfs_volume_clock_watch(vol);
        vol->movable_ns = pfs_min64(pfs_volume_move_horizons(vol), complete ? PFS_NEVER : 0);
        pfs_reclaim_soon(vol, PFS_NEED_ROUTINE, 0);
    }
    if (disk_is_filling)
        pfs_reclaim_soon(vol, PFS_NEED_DISK, 0);
    return pfs_max64(vol->movable_ns, vol->moved_ns + every_ns);
}

/* What fails is tried again at each tick, but logged once. */
static void note(struct pfs_volume *vol, const char *what, int err, int *last)
{
    if (err && err != *last)
        pfs_log_warn("volume", "%s: %s", what, pfs_err_message());
    if (err)
        pfs_problem_set(vol->io->problems, PFS_PROBLEM_SCHEDULE, last, GRACE_NS, "%s: %s", what,
                        pfs_err_message());
    else
        pfs_problem_clear(vol->io->problems, PFS_PROBLEM_SCHEDULE, last);
    *last = err;
}

static uint64_t run(void *arg)
{
    struct pfs_volume *vol = arg;
    uint64_t next_ns;

    if (!vol->moved_ns) {
        (void)pfs_reserve_make(pfs_volume_dir_reserve(vol->config.volume_dir), vol->io);
        vol->moved_ns = vol->checked_ns = pfs_mono_ns();
        pfs_volume_resume_visits(vol);
    }
    next_ns = next_by_clock(vol); /* first, since the hour may end meanwhile */
    pfs_volume_expire(vol, false, NULL, NULL);
    note(vol, "scheduled snapshots", pfs_schedule_snapshots(vol), &vol->schedule_err);
    note(vol, "quotas", pfs_quota_watch(vol), &vol->quota_err);
    next_ns = pfs_min64(next_ns, move_horizons(vol));
    if (shorten_chains(vol) || vol->schedule_err || vol->quota_err || vol->is_freeing)
        next_ns = 0;
    next_ns = pfs_min64(next_ns, archive(vol));
    next_ns = pfs_min64(next_ns, pfs_volume_end_visits(vol, false));
    next_ns = pfs_min64(next_ns, pfs_volume_watch_lost(vol));
    next_ns = pfs_min64(next_ns, pfs_mono_ns() + pfs_volume_clock_due_in(vol));
    return pfs_max64(next_ns, pfs_mono_ns() + TICK_NS);
}

int pfs_volume_maintenance_start(struct pfs_volume *vol)
{
    const struct pfs_task_config config = {vol->config.workers, PFS_LANE_VOLUME, run, vol, TICK_NS};
    /* Hardly any of it is ever touched, but calloc() may clear all of it. */
    void *sizes =
        mmap(NULL, PFS_SIZES_BYTES, PROT_READ | PROT_WRITE, MAP_PRIVATE | MAP_ANONYMOUS, -1, 0);

    if (sizes == MAP_FAILED)
        return pfs_fail(PFS_ENOMEM, "out of memory");
    (void)madvise(sizes, PFS_SIZES_BYTES, MADV_NOHUGEPAGE);
    vol->sizes = sizes;
    return pfs_task_start(&vol->maintenance, &config, 0);
}

void pfs_volume_maintenance_stop(struct pfs_volume *vol)
{
    pfs_task_stop(&vol->maintenance);
    pfs_problem_clear(vol->io->problems, PFS_PROBLEM_SCHEDULE, &vol->schedule_err);
    pfs_problem_clear(vol->io->problems, PFS_PROBLEM_SCHEDULE, &vol->quota_err);
    pfs_problem_clear(vol->io->problems, PFS_PROBLEM_HISTORY, vol);
}

void pfs_volume_nudge(void *volume)
{
    struct pfs_volume *vol = volume;

    pfs_task_nudge(&vol->maintenance);
    for (unsigned i = 0; i < PFS_WATCHERS; i++)
        pfs_task_nudge(&vol->watchers[i]);
}
