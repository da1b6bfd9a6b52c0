/* Applies the limits on a branch's writer, on whichever machine it runs: the limits that are
 * recorded in the catalog, such as quotas, and the limit on data that isn't uploaded yet. */
#include <time.h>

#include "base/blocking.h"
#include "base/bytes.h"
#include "base/clock.h"
#include "fs/store/space/reserve.h"
#include "fs/volume/volume_dir.h"
#include "fs/volume/volume_impl.h"

/* While space is being freed at a quota, each write waits for up to a second. It can't wait to the
 * end: changes of branches wait for all requests, and the news may be queued behind one. */
#define NAP_NS 20000000
#define NAPS   50

struct limits {
    uint64_t capacity_bytes;
    bool is_over, waits;
    enum pfs_quota_class quota_class;
};

/* The branch that a standby replicates; NULL: it is no standby. */
static const struct pfs_branch_ref *primary_of(const struct pfs_catalog *c,
                                               const struct pfs_branch_ref *ref)
{
    return ref->purpose == PFS_FOR_STANDBY && !*ref->owner
               ? pfs_catalog_branch(c, pfs_catalog_upstream(c, ref))
               : NULL;
}

enum pfs_quota_class pfs_limits_class(const struct pfs_catalog *c, const struct pfs_branch_ref *ref)
{
    const enum pfs_quota_class wanted = pfs_purpose_of(ref)->quota_class;
    const struct pfs_branch_ref *primary = primary_of(c, ref);

    if (pfs_catalog_is_production(c, ref))
        return PFS_CLASS_PRODUCTION;
    if (wanted == PFS_CLASS_STANDBY && !(primary && pfs_catalog_is_production(c, primary)))
        return PFS_CLASS_COPY;
    return wanted;
}

/* A standby has to hold its primary's files, also after the primary was enlarged. */
static uint64_t capacity_of(const struct pfs_catalog *c, const struct pfs_branch_ref *ref)
{
    const struct pfs_branch_ref *primary = primary_of(c, ref);

    if (!primary || !ref->capacity_bytes)
        return ref->capacity_bytes;
    return primary->capacity_bytes ? pfs_max64(ref->capacity_bytes, primary->capacity_bytes) : 0;
}

/* What the observer writes into a rewound branch while its tree is opened must never be refused. */
static bool is_being_prepared(struct pfs_volume *vol, const struct pfs_branch_ref *ref)
{
    const struct pfs_branch_entry *entry;
    bool opening;

    if (!ref->rewound)
        return false;
    pthread_mutex_lock(&vol->mu);
    entry = pfs_entry_find(vol, ref->id);
    opening = entry && entry->tree_state == PFS_ENTRY_BUSY;
    pthread_mutex_unlock(&vol->mu);
    return opening;
}

static struct limits limits_of(struct pfs_volume *vol, uint32_t id)
{
    const struct pfs_catalog *c = pfs_volume_catalog(vol);
    const struct pfs_branch_ref *ref = pfs_catalog_branch(c, id);
    struct limits limits = {.quota_class = PFS_CLASS_PRODUCTION};

    if (ref && !is_being_prepared(vol, ref))
        limits = (struct limits){.capacity_bytes = capacity_of(c, ref),
                                 .is_over = ref->over_quota,
                                 .waits = ref->quota_waits,
                                 .quota_class = pfs_limits_class(c, ref)};
    pfs_volume_catalog_put(vol, c);
    return limits;
}

static int check_quota(struct pfs_volume *vol, uint32_t id)
{
    for (unsigned i = 0; i < NAPS && vol->any_over_quota; i++) {
        const struct limits limits = limits_of(vol, id);

        if (!limits.is_over)
            break;
        if (!limits.waits)
            return pfs_fail(PFS_EDQUOT, "the branch is over its quota");
        pfs_blocking();
        (void)nanosleep(&(struct timespec){.tv_nsec = NAP_NS}, NULL);
    }
    return 0;
}

static bool exceeds_backlog(struct pfs_volume *vol, uint32_t id)
{
    const struct pfs_catalog *c = pfs_volume_catalog(vol);
    const bool is_limited = pfs_mirror_is_production(vol, c, id);
    const bool is_replicated = c->safekeepers.n > 0;
    struct pfs_remote_branches *home = vol->config.remote_branches;
    struct pfs_backlog backlog;

    pfs_volume_catalog_put(vol, c);
    /* With safekeepers, a new branch reaches the store only with the whole catalog, which may wait
     * for a copy (fs/publish/publish_production.c). The safekeepers have its commits meanwhile. */
    if (!is_limited || (is_replicated && home && !home->has(home, id)))
        return false;
    backlog = pfs_mirror_backlog(vol, id, PFS_LSN_MAX);
    return backlog.to - backlog.from > vol->backlog_max_bytes ||
           pfs_backlog_age_ns(&backlog) > vol->backlog_max_ns;
}

/* Uploads wait for no request, so unlike the wait at a quota, this one can last to the end. */
static void await_upload(struct pfs_volume *vol, uint32_t id)
{
    while (vol->backlog_max_ns && !vol->fenced && exceeds_backlog(vol, id)) {
        pfs_blocking();
        pfs_task_wake(&vol->watchers[PFS_WATCH_JOURNAL]);
        (void)nanosleep(&(struct timespec){.tv_nsec = NAP_NS}, NULL);
    }
}

int pfs_limits_may_grow(void *volume, uint32_t id)
{
    await_upload(volume, id);
    return check_quota(volume, id);
}

/* If the volume's home is elsewhere, this disk is there for the branch that is mounted. A repair
 * gets half of what copies leave, so they can't prevent it, and it can't stop production. */
uint64_t pfs_branch_headroom(struct pfs_volume *vol, uint32_t id)
{
    const struct pfs_catalog *c = pfs_volume_catalog(vol);
    const bool is_exempt =
        (vol->role->served || vol->config.remote_branches) && pfs_mirror_is_production(vol, c, id);

    pfs_volume_catalog_put(vol, c);
    if (is_exempt)
        return 0;
    switch (limits_of(vol, id).quota_class) {
    case PFS_CLASS_COPY:
        return pfs_reserve_headroom_bytes(vol->io);
    case PFS_CLASS_REPAIR:
        return pfs_reserve_headroom_bytes(vol->io) / 2;
    default:
        return 0;
    }
}

uint64_t pfs_branch_capacity(struct pfs_volume *vol, uint32_t id)
{
    return vol->any_capacity ? limits_of(vol, id).capacity_bytes : 0;
}

uint64_t pfs_limits_headroom(void *volume, uint32_t id)
{
    return pfs_branch_headroom(volume, id);
}

uint64_t pfs_limits_capacity(void *volume, uint32_t id)
{
    return pfs_branch_capacity(volume, id);
}
