#include "apps/gateway/gateway_mounts.h"

#include <errno.h>
#include <poll.h>
#include <stdatomic.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mount.h>
#include <sys/queue.h>
#include <sys/stat.h>
#include <sys/vfs.h>
#include <unistd.h>

#include "apps/gateway/token.h"
#include "base/bytes.h"
#include "base/child.h"
#include "base/clock.h"
#include "base/log.h"
#include "base/thread.h"
#include "fs/client/client.h"
#include "fs/client/compute_mount.h"
#include "fs/client/locate.h"
#include "fs/client/mount_launch.h"
#include "fs/node/mountpoint.h"
#include "fs/serve/served_volume.h"

#define MOUNT_NS (60 * PFS_NS_PER_S) /* for a mount's process to start, or to end */
#define POLL_NS  (10 * PFS_NS_PER_S)

struct pfs_gateway_mount {
    struct pfs_gateway_mounts *all;
    char name[PFS_GATEWAY_NAME_MAX + 1];

    /* Guarded by all->mu. */
    LIST_ENTRY(pfs_gateway_mount) entry;
    unsigned users;
    bool changes; /* a thread mounts or unmounts it */
    bool exists;  /* something may be mounted; otherwise the entry goes with its last user */
    uint64_t used_ns;
};

struct pfs_gateway_mounts {
    struct pfs_gateway_mounts_config config;
    pthread_t watcher;
    atomic_bool is_watched;
    pthread_mutex_t mu;     /* a leaf */
    pthread_cond_t changed; /* a change has ended, or the watcher is to end */
    LIST_HEAD(pfs_gateway_mount_list, pfs_gateway_mount) list;
};

/* --- one mount point -------------------------------------------------------------------------- */

static struct pfs_path mountpoint_of(const struct pfs_gateway_mount *m)
{
    return pfs_path("%s/%s", m->all->config.dir, m->name);
}

static bool is_mounted(const char *mountpoint)
{
    char device[32];

    return pfs_mountpoint_device(mountpoint, device, sizeof(device));
}

/* The directory of the volume that is mounted there, for the caller to free; NULL: there is none,
 * or its mount is dead. */
static char *volume_on(const char *mountpoint)
{
    struct statfs sf;
    char *dir = NULL;

    return is_mounted(mountpoint) && statfs(mountpoint, &sf) == 0 &&
                   pfs_find_volume(mountpoint, &dir) == 0
               ? dir
               : NULL;
}

static bool has_uuid(const char *dir, const char *uuid)
{
    struct pfs_volume_dir *volume_dir;
    bool has;

    if (pfs_volume_dir_open(dir, PFS_VOLUME_PEEK, 0, &volume_dir))
        return false;
    has = strcmp(pfs_volume_dir_info(volume_dir)->uuid_text, uuid) == 0;
    pfs_volume_dir_close(volume_dir);
    return has;
}

/* Ask which volume has this name now; *uuid is "" if none has. */
static int resolve(const char *url, const char *name, struct pfs_path *uuid)
{
    json_t *request = json_pack("{s:s, s:o}", "op", "volume.resolve", "name", pfs_json_text(name));
    json_t *reply = NULL;
    struct pfs_client *client;
    int err = pfs_client_open(url, &client);

    if (!err && (err = pfs_client_call(client, request, 0, &reply)) == PFS_ENOENT)
        err = 0;
    /* A uuid is resolved, too, but a volume must have only one mount here. */
    *uuid = pfs_path("%s", strcmp(pfs_json_string(reply, "name"), name) == 0
                               ? pfs_json_string(reply, "uuid")
                               : "");
    pfs_client_close(client);
    json_decref(request);
    json_decref(reply);
    return err;
}

static int run_mount(const struct pfs_gateway_mount *m, const char *mountpoint, char **dir)
{
    const struct pfs_gateway_mounts_config *c = &m->all->config;
    const struct pfs_path url = pfs_path("%s/%s", c->url, m->name);
    struct pfs_child child = {
        .out = PFS_CHILD_NULL, .err = PFS_CHILD_CAPTURE, .deadline_ns = pfs_mono_ns() + MOUNT_NS};
    int err;

    if (mkdir(mountpoint, 0755) != 0 && errno != EEXIST)
        return pfs_fail_errno(errno, "%s", mountpoint);
    if ((err = pfs_compute_clear(mountpoint)) ||
        (err = pfs_mount_launch(PFS_ARGS("-o", c->options ? c->options : "rw"), url.s, mountpoint,
                                &child)) ||
        (err = pfs_child_wait(&child)))
        return err;
    if (!(*dir = volume_on(mountpoint)))
        err = pfs_fail_lines(PFS_EIO, "mount.pagefs failed", child.err_text);
    else
        pfs_log_info("gateway", "mounted %s on %s", url.s, mountpoint);
    pfs_child_release(&child);
    return err;
}

/* The namespaces of other volumes' servers have copies of the mount, which an unmount doesn't reach
 * everywhere. They go with the mount point. */
static bool unmount(const char *mountpoint, int flags, const char *why)
{
    if (umount2(mountpoint, flags | UMOUNT_NOFOLLOW) != 0)
        return false;
    (void)rmdir(mountpoint);
    pfs_log_info("gateway", "unmounted %s, since %s", mountpoint, why);
    return true;
}

/* Make the mount point show the volume that has this name now; *dir stays NULL if none has. */
static int renew(const struct pfs_gateway_mount *m, char **dir)
{
    const struct pfs_path mountpoint = mountpoint_of(m);
    struct pfs_path uuid;
    const int err = resolve(m->all->config.url, m->name, &uuid);

    if (err || ((*dir = volume_on(mountpoint.s)) && has_uuid(*dir, uuid.s)))
        return err;
    if (*dir)
        (void)unmount(mountpoint.s, MNT_DETACH, "that volume was deleted");
    free(*dir);
    *dir = NULL;
    return *uuid.s ? run_mount(m, mountpoint.s, dir) : 0;
}

/* An unmount isn't refused for a process in another namespace, such as a server of `pagefs pg
 * start`. A mount that doesn't answer may have such files, too. */
static bool has_open_files(const char *dir)
{
    json_t *status;
    bool has = pfs_client_ask_new(dir, json_pack("{s:s}", "op", "status"), &status) != 0;

    for (const char *const *key = PFS_ARGS("branches", "views"); *key; key++) {
        const json_t *list = json_object_get(status, *key);

        for (size_t i = 0; i < json_array_size(list) && !has; i++)
            has = pfs_json_uint(json_object_get(json_array_get(list, i), "tree"), "open_handles");
    }
    json_decref(status);
    return has;
}

/* The next mount can't write the branches that this one's process still has. */
static void remove_idle(const struct pfs_gateway_mount *m)
{
    const uint64_t until_ns = pfs_mono_ns() + MOUNT_NS;
    const struct pfs_path mountpoint = mountpoint_of(m);
    char holder[512], *dir = volume_on(mountpoint.s);
    bool runs = !(dir && has_open_files(dir)) && unmount(mountpoint.s, 0, "it is idle") && dir;

    while (runs && m->all->is_watched && pfs_mono_ns() < until_ns &&
           pfs_client_mounted(dir, holder, sizeof(holder), &runs) == 0)
        (void)poll(NULL, 0, PFS_CHILD_POLL_MS);
    free(dir);
}

/* --- users ------------------------------------------------------------------------------------ */

/* The caller holds mu, as for the next. Returns NULL if there is no memory. */
static struct pfs_gateway_mount *entry_of(struct pfs_gateway_mounts *all, const char *name)
{
    struct pfs_gateway_mount *m = LIST_FIRST(&all->list);

    while (m && strcmp(m->name, name) != 0)
        m = LIST_NEXT(m, entry);
    if (m || !(m = calloc(1, sizeof(*m))))
        return m;
    *m = (struct pfs_gateway_mount){.all = all, .exists = true, .used_ns = pfs_mono_ns()};
    snprintf(m->name, sizeof(m->name), "%s", name);
    LIST_INSERT_HEAD(&all->list, m, entry);
    return m;
}

static void leave(struct pfs_gateway_mount *m)
{
    m->used_ns = pfs_mono_ns();
    if (--m->users > 0 || m->exists)
        return;
    LIST_REMOVE(m, entry);
    free(m);
}

static void await_change(struct pfs_gateway_mount *m, bool begins_next)
{
    pthread_mutex_lock(&m->all->mu);
    while (m->changes)
        pthread_cond_wait(&m->all->changed, &m->all->mu);
    m->changes = begins_next;
    pthread_mutex_unlock(&m->all->mu);
}

static void end_change(struct pfs_gateway_mount *m)
{
    const bool exists = is_mounted(mountpoint_of(m).s);

    pthread_mutex_lock(&m->all->mu);
    m->changes = false;
    m->exists = exists;
    pthread_cond_broadcast(&m->all->changed);
    pthread_mutex_unlock(&m->all->mu);
}

static int find(struct pfs_gateway_mount *m, char **dir)
{
    int err;

    await_change(m, false);
    if ((*dir = volume_on(mountpoint_of(m).s)) && !pfs_served_dir_is_deleted(*dir))
        return 0;
    free(*dir);
    *dir = NULL;
    await_change(m, true);
    err = renew(m, dir);
    if (err)
        err = pfs_context(err == PFS_ECANCELED ? err : PFS_EIO, "volume '%s'", m->name);
    end_change(m);
    return err || *dir ? err : pfs_fail(PFS_ENOENT, "there is no volume '%s'", m->name);
}

int pfs_gateway_mount_get(struct pfs_gateway_mounts *all, const char *name,
                          struct pfs_gateway_mount **out, char **dir)
{
    struct pfs_gateway_mount *m;
    int err;

    pthread_mutex_lock(&all->mu);
    if ((m = entry_of(all, name)))
        m->users++;
    pthread_mutex_unlock(&all->mu);
    err = m ? find(m, dir) : pfs_fail(PFS_ENOMEM, "out of memory");
    if (err)
        pfs_gateway_mount_put(m);
    *out = err ? NULL : m;
    return err;
}

void pfs_gateway_mount_put(struct pfs_gateway_mount *m)
{
    struct pfs_gateway_mounts *all = m ? m->all : NULL;

    if (!all)
        return;
    pthread_mutex_lock(&all->mu);
    leave(m);
    pthread_mutex_unlock(&all->mu);
}

/* --- the table -------------------------------------------------------------------------------- */

/* The caller holds mu. */
static struct pfs_gateway_mount *find_idle(const struct pfs_gateway_mounts *all)
{
    const uint64_t now_ns = pfs_mono_ns();
    struct pfs_gateway_mount *m = LIST_FIRST(&all->list);

    while (m && (m->users || now_ns - m->used_ns < all->config.idle_ns))
        m = LIST_NEXT(m, entry);
    return m;
}

static void *watch(void *arg)
{
    struct pfs_gateway_mounts *all = arg;
    const struct pfs_gateway_mounts_config *c = &all->config;

    pthread_mutex_lock(&all->mu);
    while (all->is_watched) {
        struct pfs_gateway_mount *m = find_idle(all);

        if (!m) {
            (void)pfs_cond_wait_until(&all->changed, &all->mu,
                                      pfs_mono_ns() + pfs_min64(c->idle_ns / 2, POLL_NS));
            continue;
        }
        m->users++;
        m->changes = true;
        pthread_mutex_unlock(&all->mu);
        if (!c->is_needed(c->ctx, m->name))
            remove_idle(m);
        end_change(m);
        pthread_mutex_lock(&all->mu);
        leave(m);
    }
    pthread_mutex_unlock(&all->mu);
    return NULL;
}

static int adopt(void *ctx, const struct pfs_mount_entry *entry)
{
    struct pfs_gateway_mounts *all = ctx;
    const size_t len = strlen(all->config.dir);

    if (strcmp(entry->type, PFS_MOUNT_TYPE) != 0 ||
        strncmp(entry->dir, all->config.dir, len) != 0 ||
        strrchr(entry->dir, '/') != entry->dir + len)
        return 0;
    return entry_of(all, entry->dir + len + 1) ? 0 : pfs_fail(PFS_ENOMEM, "out of memory");
}

int pfs_gateway_mounts_create(const struct pfs_gateway_mounts_config *config,
                              struct pfs_gateway_mounts **out)
{
    struct pfs_gateway_mounts *all = calloc(1, sizeof(*all));
    int err;

    if (!all)
        return pfs_fail(PFS_ENOMEM, "out of memory");
    all->config = *config;
    pthread_mutex_init(&all->mu, NULL);
    pthread_cond_init(&all->changed, NULL);
    if ((err = pfs_mounts_walk(adopt, all)))
        pfs_gateway_mounts_destroy(all);
    else
        *out = all;
    return err;
}

int pfs_gateway_mounts_watch(struct pfs_gateway_mounts *all)
{
    int err;

    all->is_watched = true;
    if ((err = pfs_thread_start(&all->watcher, "mount-watch", watch, all)))
        all->is_watched = false;
    return err;
}

void pfs_gateway_mounts_unwatch(struct pfs_gateway_mounts *all)
{
    if (!all || !all->is_watched)
        return;
    pthread_mutex_lock(&all->mu);
    all->is_watched = false;
    pthread_cond_broadcast(&all->changed);
    pthread_mutex_unlock(&all->mu);
    pthread_join(all->watcher, NULL);
}

void pfs_gateway_mounts_destroy(struct pfs_gateway_mounts *all)
{
    if (!all)
        return;
    for (struct pfs_gateway_mount *m = LIST_FIRST(&all->list), *next; m; m = next) {
        next = LIST_NEXT(m, entry);
        free(m);
    }
    pthread_cond_destroy(&all->changed);
    pthread_mutex_destroy(&all->mu);
    free(all);
}
