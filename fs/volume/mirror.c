#include "fs/volume/mirror.h"

#include <stdlib.h>
#include <string.h>

#include "base/checksum.h"
#include "base/clock.h"
#include "base/epoch.h"
#include "fs/volume/volume_impl.h"

int pfs_mirror_borrow(struct pfs_volume *vol, uint32_t id, const struct pfs_mirrored *have,
                      struct pfs_store **out)
{
    struct pfs_branch_entry *entry;
    int err = pfs_entry_borrow(vol, id, have, &entry);

    *out = err || !entry ? NULL : entry->store;
    return err;
}

void pfs_mirror_borrow_end(struct pfs_volume *vol, struct pfs_store *store)
{
    struct pfs_branch_entry *entry;

    pthread_mutex_lock(&vol->mu);
    entry = pfs_entry_of(vol, store);
    pthread_mutex_unlock(&vol->mu);
    pfs_entry_borrow_end(vol, entry);
}

struct pfs_backlog pfs_mirror_backlog(struct pfs_volume *vol, uint32_t id, pfs_lsn uploaded)
{
    struct pfs_backlog backlog = {0};
    struct pfs_branch_entry *entry;

    if (pfs_entry_borrow(vol, id, NULL, &entry))
        return backlog; /* it is being deleted */
    if (entry) {
        backlog = pfs_store_upload_backlog(entry->store);
        pfs_entry_borrow_end(vol, entry);
        return backlog;
    }
    pthread_mutex_lock(&vol->mu);
    entry = pfs_entry_find(vol, id);
    if (entry && entry->closed.end > uploaded)
        backlog = (struct pfs_backlog){uploaded, entry->closed.end, entry->closed.unsent_since_ns};
    pthread_mutex_unlock(&vol->mu);
    return backlog;
}

uint64_t pfs_mirror_label(const struct pfs_branch_ref *ref)
{
    return pfs_hash(ref->name, strlen(ref->name), (uint64_t)ref->purpose << 1 | ref->protect) | 1;
}

uint64_t pfs_mirror_first_label(struct pfs_volume *vol, uint32_t id)
{
    const struct pfs_branch_entry *entry;
    uint64_t label;

    pthread_mutex_lock(&vol->mu);
    entry = pfs_entry_find(vol, id);
    label = entry ? entry->first_label : 0;
    pthread_mutex_unlock(&vol->mu);
    return label;
}

bool pfs_mirror_is_production(struct pfs_volume *vol, const struct pfs_catalog *c, uint32_t id)
{
    const struct pfs_branch_ref *ref = pfs_catalog_branch(c, id);
    const char *mounted = vol->config.mounted_branch;

    return ref && (pfs_limits_class(c, ref) == PFS_CLASS_PRODUCTION ||
                   (mounted && strcmp(ref->name, mounted) == 0));
}

void pfs_mirror_limit_age(struct pfs_volume *vol, uint64_t ns)
{
    vol->backlog_max_ns = ns;
}

void pfs_mirror_limit_bytes(struct pfs_volume *vol, uint64_t bytes)
{
    vol->backlog_max_bytes = bytes;
}

int pfs_mirror_await_upload(void *volume, struct pfs_store *store, pfs_lsn lsn)
{
    struct pfs_remote_branches *home = ((struct pfs_volume *)volume)->config.remote_branches;
    int err;

    if (!home->commit)
        return 0;
    /* Branches can be deleted meanwhile, however long this takes: the open file keeps its own. */
    pfs_epoch_pause();
    err = home->commit(home, store, lsn);
    pfs_epoch_resume();
    return err;
}

void pfs_mirror_end_waits(struct pfs_volume *vol, unsigned ms)
{
    uint64_t never = 0;

    vol->backlog_max_ns = 0;
    atomic_compare_exchange_strong(&vol->waits_end_ns, &never,
                                   pfs_mono_ns() + ms * (PFS_NS_PER_S / 1000));
}

bool pfs_mirror_ends_waits(const struct pfs_volume *vol)
{
    return vol->waits_end_ns && pfs_mono_ns() >= vol->waits_end_ns;
}

int pfs_mirror_opened(struct pfs_volume *vol, uint32_t **ids, unsigned *n)
{
    unsigned capacity = 1;

    *n = 0;
    pthread_mutex_lock(&vol->mu);
    for (const struct pfs_branch_entry *e = NULL; (e = pfs_entry_next(vol, e)) != NULL;)
        capacity++;
    *ids = malloc(capacity * sizeof(**ids));
    for (const struct pfs_branch_entry *e = NULL; *ids && (e = pfs_entry_next(vol, e)) != NULL;)
        if (e->state != PFS_ENTRY_CLOSED || e->closed.end != 0)
            (*ids)[(*n)++] = e->id;
    pthread_mutex_unlock(&vol->mu);
    return *ids ? 0 : pfs_fail(PFS_ENOMEM, "out of memory");
}

int pfs_mirror_watch(struct pfs_volume *vol, enum pfs_watcher which, uint64_t (*run)(void *arg),
                     void *arg, uint64_t period_ns, struct pfs_task **out)
{
    const enum pfs_lane lane = which == PFS_WATCH_JOURNAL  ? PFS_LANE_PUBLISH
                               : which == PFS_WATCH_LAYERS ? PFS_LANE_UPLOAD
                                                           : PFS_LANE_VOLUME;
    const struct pfs_task_config config = {vol->config.workers, lane, run, arg, period_ns};

    *out = &vol->watchers[which];
    return pfs_task_start(*out, &config, pfs_mono_ns() + period_ns);
}

void pfs_mirror_fence(struct pfs_volume *vol, const char *why)
{
    pthread_mutex_lock(&vol->mu);
    vol->fenced = true;
    for (struct pfs_branch_entry *e = NULL; (e = pfs_entry_next(vol, e)) != NULL;)
        if (e->state == PFS_ENTRY_OPEN)
            pfs_store_fence(e->store, why);
    pthread_mutex_unlock(&vol->mu);
}

bool pfs_mirror_is_fenced(const struct pfs_volume *vol)
{
    return vol->fenced;
}
