#include "base/user_dir.h"
#include "fs/layout/writer.h"
#include "fs/remote/remote_impl.h"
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
#include "fs/layout/fetch.h"
#include "fs/layout/root_move.h"
#include "fs/registry/no_volume.h"
#include "objstore/crypt/crypt.h"
#include "objstore/objio.h"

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

    if (r->home.generation)
        return pfs_no_volume_explain(r->store, options,
                                     pfs_path(". What this machine had of it is in %s; see "
                                              "ROLLBACKS in pagefs(7)",
                                              r->dir)
                                         .s);
    if (asprintf(&hint, "; make one with: mkfs.pagefs %s%s%s%s", options ? "-o " : "",
                 options ? options : "", options ? " " : "", r->home.url) < 0)
        return pfs_fail(PFS_ENOMEM, "out of memory");
    err = pfs_no_volume_explain(r->store, options, hint);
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
    if (err == PFS_ENOENT && pfs_remote_reads_without_root(r))
        return 0;
    return err == PFS_ENOENT ? holds_none(r) : pfs_fail(err, "%s", why);
}

static int check_move_mark(struct pfs_remote *r)
{
    const struct pfs_move_mark mark = pfs_root_move_mark(&r->root);

    if (mark.state < PFS_MOVE_LEAVING || !r->config.revived)
        return pfs_move_mark_check(&mark, r->store->url);
    *r->config.revived = mark.state == PFS_MOVE_RETIRED;
    return pfs_root_put_move_mark(r->store, &r->root, r->etag, &(struct pfs_move_mark){0});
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
                        "%s: with as_of= it is read-only: mount it with ro, or copy it "
                        "with `pagefs backup restore`",
                        r->home.url);
    if (!err)
        err = ask_for_root(r);
    return err || r->config.readonly ? err : check_move_mark(r);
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

struct pfs_objstore *pfs_remote_store(const struct pfs_remote *r)
{
    return r->store;
}

int pfs_remote_copy_root(struct pfs_remote *r, struct pfs_root *out)
{
    int err;

    pthread_mutex_lock(&r->mu);
    err = pfs_root_copy(&r->root, out);
    pthread_mutex_unlock(&r->mu);
    return err;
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

/* The keys of chunks depend on the store's place, so volumes never find each other's. */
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
    r->remote_branches.prefetches_start =
        r->config.mount && !r->config.cold && !r->offline && !r->store->is_directory;
    err = pfs_obj_io_create(r->store, r->cache, &r->remote_branches.io);
    if (!err)
        pfs_obj_io_share(r->remote_branches.io, r->config.workers, shared ? &shared->memory : NULL);
    return err;
}

/* --- opening and closing ---------------------------------------------------------------------- */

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
    pthread_mutex_init(&r->remember_mu, NULL);
    pthread_mutex_init(&r->reach_mu, NULL);
    pthread_rwlock_init(&r->publisher_lock, NULL);
    pfs_remote_init_branches(r);
    r->dir = strdup(config->dir);
    err = r->dir ? pfs_remote_find_home(r) : pfs_fail(PFS_ENOMEM, "out of memory");
    if (err == PFS_ENOENT) { /* the directory itself is the volume */
        pfs_remote_close(r);
        return 0;
    }
    if (!err)
        err = open_store(r);
    if (!err)
        err = pfs_remote_adopt_place(r);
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

bool pfs_remote_elsewhere(const struct pfs_remote *r, char *out, size_t size)
{
    const struct pfs_writer self = {.writer_id = r ? r->home.writer_id : 0};

    if (!r || pfs_root_check_free(r->store, &r->root, &self) != PFS_EBUSY)
        return false;
    pfs_writer_say(&r->root, out, size);
    return true;
}

struct pfs_path pfs_remote_say_newest(const struct pfs_remote *r, uint32_t branch)
{
    return pfs_writer_say_newest(&r->root, branch);
}

uint64_t pfs_remote_newest_ns(struct pfs_remote *r, uint32_t branch)
{
    const struct pfs_root_branch *found;
    uint64_t ns;

    pthread_mutex_lock(&r->mu);
    found = pfs_root_find(&r->root, branch);
    ns = found ? found->newest_ns : 0;
    pthread_mutex_unlock(&r->mu);
    return ns;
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

/* Taking a volume over asks for these several times, while its clients wait. */
static int fetch_members(struct pfs_remote *r)
{
    const struct pfs_obj_call call = {.cancel = pfs_cancel_flag()};
    struct pfs_catalog catalog;
    int err;

    if (strcmp(r->members.refs, r->root.refs) == 0)
        return 0;
    err = pfs_fetch_catalog(r->store, &call, &r->root, &catalog);
    if (err)
        return err;
    strcpy(r->members.refs, r->root.refs);
    r->members.safekeepers = catalog.safekeepers;
    r->members.incarnation = catalog.incarnation;
    pfs_catalog_release(&catalog);
    return 0;
}

int pfs_remote_members(struct pfs_remote *r, uint8_t uuid[16], struct pfs_members *out)
{
    int err = pfs_uuid_parse(r->root.uuid, uuid);

    if (!err)
        err = fetch_members(r);
    if (err)
        return pfs_context(err, "%s", r->store->url);
    *out = r->members.safekeepers;
    pfs_uuid_of_journals(uuid, out->n > 0 ? r->members.incarnation : r->root.binding.incarnation,
                         uuid);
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
    pfs_root_release(&r->intact);
    pfs_home_release(&r->home);
    pthread_mutex_destroy(&r->mu);
    pthread_mutex_destroy(&r->warm_mu);
    pthread_mutex_destroy(&r->remember_mu);
    pthread_mutex_destroy(&r->reach_mu);
    pthread_rwlock_destroy(&r->publisher_lock);
    free(r->writer);
    free(r->dir);
    free(r);
    (void)pfs_fail(0, "%s", why);
}
