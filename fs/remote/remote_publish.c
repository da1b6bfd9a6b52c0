/* Starts and stops the publisher of a volume in object storage. After the stop, records in the
 * local directory whether any data is left unsent. */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/cancel.h"
#include "base/clock.h"
#include "base/log.h"
#include "fs/layout/fetch.h"
#include "fs/remote/remote_impl.h"
#include "fs/store/space/reserve.h"

#define GARBAGE_S 600

/* The variable lets a test see in minutes what would take an hour. */
uint64_t pfs_remote_garbage_ns(void)
{
    const char *text = secure_getenv("PAGEFS_TEST_GARBAGE_SECONDS");
    const uint64_t s = text ? strtoull(text, NULL, 10) : 0;

    return (s > 0 && s < GARBAGE_S ? s : GARBAGE_S) * PFS_NS_PER_S;
}

static void tell_published(const struct pfs_remote *r, const struct pfs_root *root)
{
    if (!r->config.published)
        return;
    r->config.published(r->config.ctx, 0, root->vouched);
    for (unsigned i = 0; i < root->n_branches; i++)
        r->config.published(r->config.ctx, root->branches[i].id, root->branches[i].flushed);
}

static void on_root(void *ctx, const struct pfs_root *root)
{
    struct pfs_remote *r = ctx;
    struct pfs_root copy;

    pfs_remote_remember(r, root);
    tell_published(r, root);
    if (pfs_root_copy(root, &copy))
        return; /* then slightly older data is fetched */
    pthread_mutex_lock(&r->mu);
    pfs_root_release(&r->root);
    r->root = copy;
    pthread_mutex_unlock(&r->mu);
}

/* If a volume has just got safekeepers, they have everything written from now on. Older data must
 * be in the store, and so must the fact that there are safekeepers, before an fsync relies on them:
 * another machine knows only what it finds in the store. */
static int publish_safekeepers(struct pfs_remote *r, struct pfs_volume *vol)
{
    const struct pfs_obj_call call = {.cancel = pfs_cancel_flag()};
    const struct pfs_catalog *c = pfs_volume_catalog(vol);
    bool known = c->safekeepers.n == 0 || c->generation == r->root.catalog;
    struct pfs_catalog there;
    int err = 0;

    pfs_volume_catalog_put(vol, c);
    if (!known) {
        err = pfs_fetch_catalog(r->store, &call, &r->root, &there);
        known = !err && there.safekeepers.n > 0;
        if (!err)
            pfs_catalog_release(&there);
    }
    return err || known ? err : pfs_publish_all(r->publisher);
}

int pfs_remote_publish(struct pfs_remote *r)
{
    const struct pfs_publisher_config config = {.volume = r->volume,
                                                .store = r->store,
                                                .root = &r->root,
                                                .etag = r->etag,
                                                .intact = r->intact.generation ? &r->intact : NULL,
                                                .hold = PFS_HOLD_HOME,
                                                .vouches = r->vouches,
                                                .settled = r->home.settled,
                                                .interval_ns = r->config.interval_ns,
                                                .max_lag_ns = r->config.max_lag_ns,
                                                .commits_wait = r->config.commits_wait,
                                                .garbage_ns = pfs_remote_garbage_ns(),
                                                .local_bytes = r->cache_bytes,
                                                .threads = r->config.interval_ns == UINT64_MAX,
                                                .replaced = on_root,
                                                .replaced_ctx = r};
    int err;

    if (!config.intact)
        tell_published(r, &r->root);
    pthread_rwlock_wrlock(&r->publisher_lock);
    err = pfs_publisher_create(&config, &r->publisher);
    r->owned &= err != 0;
    pthread_rwlock_unlock(&r->publisher_lock);
    /* The store's root may not name this machine, so another one could mount the older state. Only
     * a mount that programs already use, or that may do without the store, doesn't wait. */
    if (!err && config.intact && !r->config.offline && !r->config.resumes)
        err = pfs_publish_sync(r->publisher, 0);
    if (!err)
        err = publish_safekeepers(r, r->volume);
    if (!err && r->config.interval_ns != UINT64_MAX)
        err = pfs_publisher_start(r->publisher);
    return err;
}

void pfs_remote_unpublish(struct pfs_remote *r)
{
    pthread_rwlock_wrlock(&r->publisher_lock);
    if (r->publisher)
        pfs_publisher_destroy(r->publisher);
    r->publisher = NULL;
    pthread_rwlock_unlock(&r->publisher_lock);
}

/* Threads that request the publisher from now on find none. */
static int start_failed(struct pfs_remote *r, int err)
{
    char why[1024];

    snprintf(why, sizeof(why), "%s", pfs_err_message());
    r->ending = true;
    if (r->publisher) /* the volume is ours already */
        pfs_remote_stop(r);
    r->volume = NULL;
    return pfs_fail(err, "%s", why);
}

int pfs_remote_start(struct pfs_remote *r, struct pfs_volume *vol)
{
    int err;

    if (!r || r->config.readonly)
        return 0;
    err = pfs_remote_note_writing(r);
    if (err)
        return err;
    r->volume = vol;
    err = r->offline ? pfs_remote_start_reconnecting(r) : pfs_remote_publish(r);
    if (err)
        return start_failed(r, err);
    if (r->new_here && r->config.mount && !r->config.cold) {
        const struct pfs_task_config config = {r->config.workers, PFS_LANE_VOLUME,
                                               pfs_remote_warm_all, r, 0};

        (void)!pfs_task_start(&r->warm_up, &config, 0); /* it only saves time later */
    }
    return 0;
}

static void say_sent(struct pfs_remote *r)
{
    struct pfs_publisher_stats s;

    pfs_publisher_stats(r->publisher, &s);
    pfs_log_info("remote",
                 "%s has all that was written: %llu bytes of layers and %llu of journal "
                 "were sent",
                 r->store->url, (unsigned long long)s.bytes_sent,
                 (unsigned long long)s.journal_sent);
}

/* Record why the store lacks something, and return that as an error with advice. */
static int note_unsent(struct pfs_remote *r, int err)
{
    struct pfs_publisher_stats stats = {0};
    const struct pfs_path why = pfs_path("%s", pfs_err_message());

    r->home.unsent = strdup(why.s);
    if (err != PFS_EFENCED)
        return pfs_fail(err,
                        "some writes couldn't be uploaded to %s. They stay in %s, and are uploaded "
                        "when the volume is mounted on this machine again: %s",
                        r->store->url, r->dir, why.s);
    if (r->publisher)
        pfs_publisher_stats(r->publisher, &stats);
    /* If nobody else may have what is here, the directory mustn't look disposable. */
    if (!stats.diverged)
        r->home.generation = 0;
    if (r->hands_over && !stats.diverged) {
        pfs_log_info("remote", "%s, which uploads the rest from the safekeepers", why.s);
        return 0;
    }
    return pfs_fail(err,
                    "%s: the last writes made here weren't uploaded, and unless safekeepers have "
                    "them, they aren't part of the volume: %s. They stay in %s; %s",
                    r->store->url, why.s, r->dir,
                    stats.diverged ? "keep it, and see ROLLBACKS in pagefs(7)"
                                   : "the next mount here makes branches of them, and so does "
                                     "`pagefs branch rescue`");
}

/* A pageserver removes the directory of a volume that it has closed. */
static void forget_local_layers(struct pfs_remote *r)
{
    struct pfs_volume_dir *dir = pfs_volume_get_dir(r->volume);
    struct pfs_disk_accounts *copies = &pfs_volume_dir_reserve(dir)->copies;

    pthread_mutex_lock(&copies->mu);
    (void)!pfs_disk_accounts_set(copies, pfs_volume_dir_path(dir), (struct pfs_disk_balance){0});
    pthread_mutex_unlock(&copies->mu);
}

void pfs_remote_hand_over(struct pfs_remote *r)
{
    pfs_volume_resign(r->volume);
    r->hands_over = true;
}

int pfs_remote_stop(struct pfs_remote *r)
{
    char lost[1024] = "";
    int err;

    if (!r || !r->volume)
        return 0;
    r->ending = true;
    pfs_remote_stop_asking(r);
    if (r->publisher)
        err = pfs_publisher_stop(r->publisher, r->hands_over);
    else
        err = pfs_fail(r->fenced ? PFS_EFENCED : PFS_EIO, "%s", r->unreached);
    if (!err)
        (void)pfs_volume_end_visits(r->volume, true);
    /* Only merges and warming still read, and must not wait for a store that hangs. */
    if (r->remote_branches.io)
        pfs_obj_io_cancel(r->remote_branches.io);
    r->home.settled = !err;
    if (err)
        err = note_unsent(r, err);
    else
        say_sent(r);
    if (err)
        snprintf(lost, sizeof(lost), "%s", pfs_err_message());
    pfs_task_stop(&r->warm_up);
    if (pfs_home_write(r->io, &r->home))
        pfs_log_warn("remote", "%s/home: %s", r->dir, pfs_err_message());
    pfs_remote_unpublish(r);
    forget_local_layers(r);
    r->volume = NULL;
    return err ? pfs_fail(err, "%s", lost) : 0;
}

bool pfs_remote_stats(struct pfs_remote *r, struct pfs_remote_stats *out)
{
    if (!r)
        return false;
    *out = (struct pfs_remote_stats){.url = r->store->url};
    pthread_rwlock_rdlock(&r->publisher_lock);
    if (r->publisher)
        pfs_publisher_stats(r->publisher, &out->published);
    pthread_rwlock_unlock(&r->publisher_lock);
    if (r->offline) {
        pthread_mutex_lock(&r->mu);
        memcpy(out->published.error, r->unreached, sizeof(r->unreached));
        pthread_mutex_unlock(&r->mu);
        out->published.fenced = r->fenced;
        out->offline = !r->fenced;
        /* What the store has isn't known, except that it has nothing since the mount began. */
        out->published.lag_s = (pfs_mono_ns() - r->opened_ns) / PFS_NS_PER_S;
    }
    pfs_obj_stats(r->store, &out->requests);
    pfs_obj_io_stats(r->remote_branches.io, &out->fetched);
    if (r->cache)
        pfs_obj_cache_stats(r->cache, &out->cache);
    return true;
}

void pfs_remote_backlogs(struct pfs_remote *r, pfs_backlog_cb *cb, void *ctx)
{
    pthread_rwlock_rdlock(&r->publisher_lock);
    if (r->publisher)
        pfs_publisher_backlogs(r->publisher, cb, ctx);
    pthread_rwlock_unlock(&r->publisher_lock);
}

pfs_lsn pfs_remote_published(struct pfs_remote *r, uint32_t branch)
{
    pfs_lsn lsn;

    pthread_rwlock_rdlock(&r->publisher_lock);
    lsn = r->publisher ? pfs_publisher_end(r->publisher, branch) : 0;
    pthread_rwlock_unlock(&r->publisher_lock);
    return lsn;
}
