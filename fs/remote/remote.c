#include "base/user_dir.h"
#include "fs/remote/remote_impl.h"
#include "fs/remote/writer.h"
#include "fs/volume/scratch_dir.h"

#include <limits.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/statvfs.h>
#include <unistd.h>

#include "base/bytes.h"
#include "base/cancel.h"
#include "base/clock.h"
#include "base/log.h"
#include "fs/remote/fetch.h"
#include "fs/store/reserve.h"
#include "objstore/crypt.h"
#include "objstore/objio.h"

#define GARBAGE_S 600
/* If the store doesn't answer for this long, the mount continues without it. */
#define OFFLINE_NS      (10 * PFS_NS_PER_S)
#define GIVE_BACK_NS    (10 * PFS_NS_PER_S)
#define CACHE_DIR       "/var/cache/pagefs"
#define CACHE_PART      10 /* the cache takes 1/CACHE_PART of the disk by default */
#define CACHE_BYTES_MIN (UINT64_C(64) << 20)

/* --- the store and the cache ------------------------------------------------------------------ */

/* The store has no volume: tell how to create one. */
static int holds_none(struct pfs_remote *r)
{
    const char *options = r->home.options;
    char *hint;
    int err;

    if (asprintf(&hint, "; make one with: mkfs.pagefs %s%s%s%s", options ? "-o " : "",
                 options ? options : "", options ? " " : "", r->home.url) < 0)
        return pfs_fail(PFS_ENOMEM, "out of memory");
    err = pfs_root_none(r->store, hint);
    free(hint);
    return err;
}

static int ask_for_root(struct pfs_remote *r)
{
    const struct pfs_obj_call call = {.deadline_ns =
                                          r->config.offline ? pfs_mono_ns() + OFFLINE_NS : 0,
                                      .cancel = pfs_cancel_flag()};
    char why[1024];
    int err = pfs_root_get(r->store, &call, &r->root, r->etag), plain;

    if (!err)
        return 0;
    if (err == PFS_EIO)
        return pfs_remote_go_offline(r, err);
    snprintf(why, sizeof(why), "%s", pfs_err_message());
    plain = pfs_objstore_check_plain(r->store, &call); /* an encrypted root can't be read either */
    if (plain)
        return plain;
    return err == PFS_ENOENT ? holds_none(r) : pfs_fail(err, "%s", why);
}

/* Open the store with the options stored in the directory and those given now, which take
 * precedence. */
static int open_store(struct pfs_remote *r)
{
    char *all;
    int err = pfs_home_all_options(&r->home, r->config.options, &all);

    if (err)
        return err;
    r->store = r->config.store;
    err = r->store ? 0 : pfs_objstore_open_watched(r->home.url, all, r->config.problems, &r->store);
    explicit_bzero(all, strlen(all));
    free(all);
    /* A writer's directory would remember the option, and could lose newer data to that root. */
    if (!err && r->store->is_past && !r->config.readonly)
        return pfs_fail(PFS_EROFS,
                        "%s: with as_of= it is read-only: mount it with ro, or clone it "
                        "to another location",
                        r->home.url);
    return err ? err : ask_for_root(r);
}

struct pfs_path pfs_remote_cache_place(const char *dir, uint64_t *bytes)
{
    const struct pfs_path chosen =
        dir ? pfs_path("%s", dir) : pfs_user_place(CACHE_DIR, ".cache/pagefs");
    struct statvfs disk;

    if (pfs_home_make_dir(chosen.s) == 0 && *bytes == 0 && statvfs(chosen.s, &disk) == 0)
        *bytes = pfs_max64(CACHE_BYTES_MIN, (uint64_t)disk.f_blocks * disk.f_frsize / CACHE_PART);
    if (*bytes == 0)
        *bytes = CACHE_BYTES_MIN;
    return chosen;
}

bool pfs_remote_is_encrypted(const struct pfs_remote *r)
{
    return r && r->store && pfs_obj_crypt_is(r->store);
}

/* Without the cache, blocks are fetched repeatedly, but everything works. */
static void open_cache(struct pfs_remote *r)
{
    struct pfs_path dir;

    r->cache_bytes = r->config.cache_bytes;
    dir = pfs_remote_cache_place(r->config.cache_dir, &r->cache_bytes);
    if (pfs_obj_cache_open(dir.s, r->cache_bytes, &r->cache)) {
        r->cache = NULL;
        pfs_log_warn("remote", "no cache on disk: %s", pfs_err_message());
    }
}

void pfs_remote_shared_init(struct pfs_remote_shared *shared)
{
    *shared = (struct pfs_remote_shared){.mu = PTHREAD_MUTEX_INITIALIZER};
}

void pfs_remote_shared_release(struct pfs_remote_shared *shared)
{
    pfs_obj_cache_close(shared->cache);
    pthread_mutex_destroy(&shared->mu);
}

/* The keys of chunks depend on the store's URL, so volumes never find each other's. */
static void join_cache(struct pfs_remote *r, struct pfs_remote_shared *shared)
{
    pthread_mutex_lock(&shared->mu);
    if (shared->cache_bytes == 0) {
        open_cache(r);
        shared->cache = r->cache;
        shared->cache_bytes = r->cache_bytes;
    }
    r->cache = shared->cache;
    r->cache_bytes = shared->cache_bytes;
    pthread_mutex_unlock(&shared->mu);
}

static int open_objects(struct pfs_remote *r)
{
    struct pfs_remote_shared *shared = r->config.shared;
    int err;

    if (shared)
        join_cache(r, shared);
    else
        open_cache(r);
    err = pfs_obj_io_create(r->store, r->cache, &r->remote_branches.io);
    if (!err)
        pfs_obj_io_share(r->remote_branches.io, r->config.workers, shared ? &shared->memory : NULL);
    return err;
}

/* --- opening and closing ---------------------------------------------------------------------- */

/* Find the store, and our id as a writer. */
static int find_home(struct pfs_remote *r, const struct pfs_remote_config *config)
{
    int err = pfs_home_find(config->dir, &r->home);

    if (err && err != PFS_ENOENT)
        return err;
    if (!err && config->url && strcmp(config->url, r->home.url) != 0)
        return pfs_fail(PFS_EEXIST, "%s holds this machine's data of %s, not of %s", config->dir,
                        r->home.url, config->url);
    if (!err || !config->url)
        return err;
    r->home.url = strdup(config->url);
    r->home.options = pfs_home_plain_options(config->options);
    r->home.settled = true;
    return r->home.url ? pfs_writer_id_make(&r->home.writer_id)
                       : pfs_fail(PFS_ENOMEM, "out of memory");
}

int pfs_remote_open(const struct pfs_remote_config *config, struct pfs_remote **out)
{
    struct pfs_remote *r = calloc(1, sizeof(*r));
    int err;

    *out = NULL;
    if (!r)
        return pfs_fail(PFS_ENOMEM, "out of memory");
    r->config = *config;
    r->opened_ns = pfs_mono_ns();
    pthread_mutex_init(&r->mu, NULL);
    pthread_mutex_init(&r->warm_mu, NULL);
    pthread_mutex_init(&r->reach_mu, NULL);
    pthread_rwlock_init(&r->publisher_lock, NULL);
    pfs_remote_init_branches(r);
    r->dir = strdup(config->dir);
    err = r->dir ? find_home(r, config) : pfs_fail(PFS_ENOMEM, "out of memory");
    if (err == PFS_ENOENT) { /* the directory itself is the volume */
        pfs_remote_close(r);
        return 0;
    }
    if (!err)
        err = open_store(r);
    if (!err)
        err = open_objects(r);
    if (!err)
        err = pfs_remote_prepare_dir(r);
    if (err)
        pfs_remote_close(r);
    else
        *out = r;
    return err;
}

bool pfs_remote_elsewhere(const struct pfs_remote *r, char *out, size_t size, uint64_t *sent_ns)
{
    const struct pfs_writer self = {.writer_id = r ? r->home.writer_id : 0};

    if (!r || pfs_root_check_free(r->store, &r->root, &self) != PFS_EBUSY)
        return false;
    pfs_writer_say(&r->root, out, size);
    if (sent_ns)
        *sent_ns = r->root.written_ns;
    return true;
}

bool pfs_remote_writer_replicates(const struct pfs_remote *r)
{
    return pfs_writer_replicates(&r->root);
}

struct pfs_path pfs_remote_writer_address(struct pfs_remote *r)
{
    struct pfs_path address;

    pthread_mutex_lock(&r->mu);
    address = pfs_writer_address(&r->root);
    pthread_mutex_unlock(&r->mu);
    return address;
}

int pfs_remote_members(struct pfs_remote *r, uint8_t uuid[16], struct pfs_members *out)
{
    const struct pfs_obj_call call = {.cancel = pfs_cancel_flag()};
    struct pfs_catalog catalog;
    int err = pfs_uuid_parse(r->root.uuid, uuid);

    if (!err)
        err = pfs_fetch_catalog(r->store, &call, &r->root, &catalog);
    if (err)
        return pfs_context(err, "%s", r->store->url);
    *out = catalog.safekeepers;
    pfs_uuid_of_journals(uuid, out->n > 0 ? catalog.incarnation : r->root.binding.incarnation,
                         uuid);
    pfs_catalog_release(&catalog);
    return 0;
}

int pfs_remote_newer_members(struct pfs_remote *r, uint64_t *generation, struct pfs_members *out)
{
    const struct pfs_obj_call call = {.cancel = pfs_cancel_flag()};
    char etag[PFS_OBJ_ETAG_MAX];
    struct pfs_catalog catalog;
    struct pfs_root root;
    int err = pfs_root_get(r->store, &call, &root, etag);

    if (err)
        return err;
    if (root.catalog != *generation &&
        (err = pfs_fetch_catalog(r->store, &call, &root, &catalog)) == 0) {
        *generation = root.catalog;
        *out = catalog.safekeepers;
        pfs_catalog_release(&catalog);
    }
    pfs_root_release(&root);
    return err;
}

bool pfs_remote_left_behind(const struct pfs_remote *r)
{
    return r && !r->home.settled && !pfs_remote_wrote_last(&r->home, &r->root);
}

struct pfs_remote_branches *pfs_remote_branches(struct pfs_remote *r)
{
    return r ? &r->remote_branches : NULL;
}

/* The mount failed before it had a publisher. Give up the ownership of the volume, so that others
 * can use it, unless there is data here that was never uploaded. */
static void give_back(struct pfs_remote *r)
{
    const struct pfs_obj_call call = {.deadline_ns = pfs_mono_ns() + GIVE_BACK_NS};
    int err;

    if (!r->owned || !r->home.settled)
        return;
    r->root.writer_id = 0;
    r->root.sequence++;
    err = pfs_root_put(r->store, &call, &r->root, r->etag);
    if (err && err != PFS_ECHANGED)
        pfs_log_warn("remote", "%s remains marked as in use by this machine: %s", r->store->url,
                     pfs_err_message());
}

void pfs_remote_close(struct pfs_remote *r)
{
    char why[1024];

    if (!r)
        return;
    snprintf(why, sizeof(why), "%s", pfs_err_message()); /* callers may still print this message */
    give_back(r);
    pfs_lease_end(r->lease);
    pfs_warmer_destroy(r->warmer);
    if (r->own_dir)
        pfs_scratch_dir_remove(r->dir);
    if (r->remote_branches.io)
        r->remote_branches.io->ops->destroy(r->remote_branches.io);
    if (!r->config.shared)
        pfs_obj_cache_close(r->cache);
    if (r->store && !r->config.store)
        pfs_objstore_close(r->store);
    pfs_root_release(&r->root);
    pfs_home_release(&r->home);
    pthread_mutex_destroy(&r->mu);
    pthread_mutex_destroy(&r->warm_mu);
    pthread_mutex_destroy(&r->reach_mu);
    pthread_rwlock_destroy(&r->publisher_lock);
    free(r->writer);
    free(r->dir);
    free(r);
    (void)pfs_fail(0, "%s", why);
}

/* --- the publisher ---------------------------------------------------------------------------- */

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
                                                .hold = PFS_HOLD_HOME,
                                                .vouches = r->vouches,
                                                .settled = r->home.settled,
                                                .interval_ns = r->config.interval_ns,
                                                .garbage_ns = pfs_remote_garbage_ns(),
                                                .local_bytes = r->cache_bytes,
                                                .threads = r->config.interval_ns == UINT64_MAX,
                                                .replaced = on_root,
                                                .replaced_ctx = r};
    int err;

    tell_published(r, &r->root);
    pthread_rwlock_wrlock(&r->publisher_lock);
    err = pfs_publisher_create(&config, &r->publisher);
    r->owned &= err != 0;
    pthread_rwlock_unlock(&r->publisher_lock);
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
    err = r->offline ? pfs_remote_ask_on(r) : pfs_remote_publish(r);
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

/* Report unsent data. If it is no longer part of the volume, that is an error: it will never be
 * uploaded, and the next mount here starts without it. */
static int say_unsent(struct pfs_remote *r, int err)
{
    const char *why = pfs_err_message();

    r->home.unsent = strdup(why);
    if (err == PFS_EFENCED) {
        r->home.generation = 0;
        return pfs_context(err,
                           "%s: the last writes made here weren't uploaded, and unless safekeepers "
                           "have them, they "
                           "aren't part of the volume",
                           r->store->url);
    }
    pfs_log_warn("remote",
                 "%s: some writes couldn't be uploaded. They stay in %s, and are uploaded when the "
                 "volume is mounted here again: %s",
                 r->store->url, r->dir, why);
    return 0;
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

int pfs_remote_stop(struct pfs_remote *r)
{
    char lost[1024] = "";
    int err;

    if (!r || !r->volume)
        return 0;
    r->ending = true;
    pfs_remote_stop_asking(r);
    if (r->publisher)
        err = pfs_publisher_stop(r->publisher);
    else
        err = pfs_fail(r->fenced ? PFS_EFENCED : PFS_EIO, "%s", r->unreached);
    /* Only merges and warming still read, and must not wait for a store that hangs. */
    if (r->remote_branches.io)
        pfs_obj_io_cancel(r->remote_branches.io);
    r->home.settled = !err;
    if (err)
        err = say_unsent(r, err);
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
    }
    pfs_obj_io_stats(r->remote_branches.io, &out->fetched);
    if (r->cache)
        pfs_obj_cache_stats(r->cache, &out->cache);
    return true;
}

pfs_lsn pfs_remote_published(struct pfs_remote *r, uint32_t branch)
{
    pfs_lsn lsn;

    pthread_rwlock_rdlock(&r->publisher_lock);
    lsn = r->publisher ? pfs_publisher_end(r->publisher, branch) : 0;
    pthread_rwlock_unlock(&r->publisher_lock);
    return lsn;
}
