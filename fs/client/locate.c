#include "fs/client/locate.h"

#include <errno.h>
#include <fcntl.h>
#include <fnmatch.h>
#include <limits.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <sys/sysmacros.h>
#include <sys/vfs.h>
#include <unistd.h>

#include "base/notice.h"
#include "base/start_dir.h"
#include "base/waiting.h"
#include "fs/client/local_dir.h"
#include "fs/client/mount_probe.h"
#include "fs/layout/home.h"
#include "fs/node/client_conf.h"
#include "fs/node/mountpoint.h"
#include "fs/node/tls_files.h"
#include "fs/registry/registry.h"
#include "fs/remote/remote.h"
#include "fs/serve/served_volume.h"

#define MAGIC "pagefs-volume"

static int copy(const char *text, char **out)
{
    *out = strdup(text);
    return *out ? 0 : pfs_fail(PFS_ENOMEM, "out of memory");
}

/* --- by path ---------------------------------------------------------------------------------- */

/* Whether this is a volume's own directory, which may be on a mount of another volume. */
static bool is_volume(const char *path)
{
    const int fd = open(pfs_path("%s/volume", path).s, O_RDONLY | O_CLOEXEC | O_NONBLOCK);
    char head[sizeof(MAGIC) - 1];
    bool yes;

    if (fd < 0)
        return false;
    yes = read(fd, head, sizeof(head)) == (ssize_t)sizeof(head) &&
          memcmp(head, MAGIC, sizeof(head)) == 0;
    close(fd);
    return yes;
}

struct by_place {
    char device[32];  /* of the path; "" if stat() fails */
    const char *path; /* compared with dead mounts */
    char *volume;     /* of the last matching mount, which is on top */
};

static int note_place(void *ctx, const struct pfs_mount_entry *entry)
{
    struct by_place *p = ctx;
    bool fits = p->device[0] ? strcmp(entry->device, p->device) == 0
                             : pfs_path_is_within(p->path, entry->dir);

    /* A later mount of the same device is a bind mount, which may show only a part of it. */
    if (!fits || strcmp(entry->type, PFS_MOUNT_TYPE) != 0 || (p->device[0] && p->volume))
        return 0;
    free(p->volume);
    p->volume = NULL;
    return pfs_mounts_volume(entry, &p->volume);
}

/* *out stays NULL if the path isn't on a pagefs mount. */
static int volume_of_path(const char *path, char **out)
{
    struct by_place place = {.path = path};
    struct pfs_path here, full;
    struct stat st;
    int err;

    *out = NULL;
    /* realpath() would have to ask the mount, which may be dead. */
    if (*path != '/' && !strstr(path, "..") && getcwd(here.s, sizeof(here.s))) {
        full = pfs_path("%s/%s", here.s + (here.s[1] == '\0'), path);
        place.path = full.s;
    }
    if (stat(path, &st) == 0)
        snprintf(place.device, sizeof(place.device), "%u:%u", major(st.st_dev), minor(st.st_dev));
    else if (errno != ENOTCONN)
        return 0;
    err = pfs_mounts_walk(note_place, &place);
    *out = place.volume;
    return err;
}

static int note_url(void *ctx, const struct pfs_mount_entry *entry)
{
    struct by_place *p = ctx;

    if (pfs_path_is_within(p->path, entry->dir))
        snprintf(p->volume, PATH_MAX, "%s", pfs_served_is_url(entry->source) ? entry->source : "");
    return 0;
}

struct pfs_path pfs_served_url(const char *path)
{
    struct pfs_path url = {""};
    struct by_place place = {.path = path, .volume = url.s};

    (void)!pfs_mounts_walk(note_url, &place);
    return url;
}

static int volume_at(const char *path, char **out)
{
    char *full = realpath(path, NULL);
    int err = 0;

    *out = NULL;
    if (!is_volume(path))
        err = volume_of_path(path, out);
    if (!err && !*out)
        err = copy(full ? full : path, out);
    free(full);
    return err;
}

/* --- the only mounted volume ------------------------------------------------------------------ */

struct only_one {
    char *volume;
    unsigned n;
    char names[512]; /* of all mounted volumes */
};

static int note_volume(void *ctx, const struct pfs_mount_entry *entry)
{
    struct only_one *o = ctx;
    size_t len = strlen(o->names);
    struct statfs sf;
    char *volume;
    int err;

    if (strcmp(entry->type, PFS_MOUNT_TYPE) != 0)
        return 0;
    if (statfs(entry->dir, &sf) != 0) /* what a killed daemon has left behind isn't a mount */
        return 0;
    err = pfs_mounts_volume(entry, &volume);
    if (err)
        return err == PFS_ENOENT && o->n > 0 ? 0 : err; /* a bind mount of a part */
    if (o->volume && strcmp(o->volume, volume) == 0) {
        free(volume);
        return 0;
    }
    o->n++;
    snprintf(o->names + len, sizeof(o->names) - len, "%s%s", len ? ", " : "", entry->source);
    free(o->volume);
    o->volume = volume;
    return 0;
}

static int the_only_one(char **out)
{
    static const char hint[] = "name it with -V VOLUME (its directory, a path on a mount of it, "
                               "or pagefs://HOST:PORT) or in PAGEFS_VOLUME";
    struct only_one only = {0};
    int err = pfs_mounts_walk(note_volume, &only);

    if (!err && only.n == 1) {
        *out = only.volume;
        return 0;
    }
    free(only.volume);
    if (err)
        return err;
    if (only.n == 0)
        return pfs_fail(PFS_EINVAL, "which volume? None is mounted here; %s", hint);
    return pfs_fail(PFS_EINVAL,
                    "which volume? The working directory is on none, and %u are mounted (%s); %s",
                    only.n, only.names, hint);
}

struct by_home {
    const char *url;
    char *volume;
    bool changes;           /* skip mounts of a served volume that are read-only, */
    bool hasty;             /* or silent */
    struct pfs_path silent; /* the last of these; or "" */
};

/* No mount is needed to reach a pageserver. So skip one that is dead, and another command's own,
 * which may end at any moment. */
static int note_served(struct by_home *b, const struct pfs_mount_entry *entry)
{
    struct statfs sf;
    int err;

    if (fnmatch(PFS_TEMP_MOUNTS, entry->dir, FNM_PATHNAME) == 0 || (b->changes && entry->readonly))
        return 0;
    if (b->hasty && pfs_mount_is_silent(entry)) {
        b->silent = pfs_path("%s", entry->dir);
        return 0;
    }
    if (statfs(entry->dir, &sf) != 0 && errno != EACCES) /* its link may still be in the cache */
        return 0;
    err = pfs_mounts_volume(entry, &b->volume);
    if (!err && pfs_served_dir_is_deleted(b->volume)) {
        free(b->volume);
        b->volume = NULL;
    }
    return err == PFS_ENOENT ? 0 : err;
}

static int note_home(void *ctx, const struct pfs_mount_entry *entry)
{
    struct by_home *b = ctx;

    if (b->volume || strcmp(entry->type, PFS_MOUNT_TYPE) != 0)
        return 0;
    if (!pfs_served_is_url(entry->source) || !pfs_served_url_same(entry->source, b->url))
        return 0;
    return note_served(b, entry);
}

/* Production must not go on from a lagging replica without its last commits. Only the user knows
 * whether the place is a copy instead, and says so by choosing the directory. */
static int check_not_behind(const char *url, const struct pfs_local_dir *found, bool writes)
{
    if (!*found->ahead.s)
        return 0;
    pfs_fail(
        PFS_ESTALE,
        "at this endpoint, %s lacks writes that this machine has uploaded to another one. If "
        "it has gone back in time, mount it with -o local=%s,store_endpoint=URL, which uploads "
        "them again. If it is meant to be a copy, mount it once with -o local=%s",
        url, found->ahead.s, found->dir.s);
    if (!writes)
        pfs_notice("%s", pfs_err_message());
    return writes ? PFS_ESTALE : 0;
}

static int find_local_dir(const char *url, const char *options, const char *local, bool writes,
                          char **out)
{
    struct pfs_local_dir found;
    int err;

    *out = NULL;
    if (local)
        return copy(local, out);
    if ((err = pfs_local_dir_find(url, options, false, &found)) ||
        (err = check_not_behind(url, &found, writes)))
        return err;
    return copy(found.dir.s, out);
}

int pfs_find_local_dir(const char *url, const char *options, const char *local, char **out)
{
    return find_local_dir(url, options, local, false, out);
}

int pfs_make_local_dir(const char *url, const char *options, const char *local, bool writes,
                       char **out)
{
    const int err = find_local_dir(url, options, local, writes, out);

    return err ? err : pfs_home_make_dir(*out);
}

/* Find the local directory of a volume in object storage: that of its mount, which may have another
 * than usual, else the usual one, which is created if necessary. */
static int volume_of_url(const char *given, char **out)
{
    struct pfs_remote_config config = {0};
    struct pfs_local_dir found;
    struct pfs_remote *remote;
    char *url;
    int err = pfs_home_full_url(given, &url);

    if (err)
        return err;
    config.url = url;
    config.dir = found.dir.s;
    err = pfs_local_dir_find(url, NULL, true, &found);
    if (!err)
        err = check_not_behind(url, &found, false);
    if (!err && !is_volume(found.dir.s)) {
        err = pfs_remote_open(&config, &remote);
        if (!err)
            pfs_remote_close(remote);
    }
    free(url);
    return err ? err : copy(found.dir.s, out);
}

/* Whether the pageservers answer this process, which may lack the certificate that a mount has. */
static bool can_ask_directly(const char *url)
{
    struct pfs_served_volume *served = NULL;
    struct pfs_tls_files files;
    int err = pfs_tls_files_from_environment(&files);

    if (!err)
        err = pfs_client_conf_complete(url, &files.ca, &files.cert, &files.key);
    const struct pfs_served_volume_config config = {
        .url = url, .ca_file = files.ca, .cert_file = files.cert, .key_file = files.key};

    if (!err)
        err = pfs_served_volume_connect(&config, &served);
    pfs_served_volume_close(served);
    pfs_tls_files_release(&files);
    return !err;
}

/* Wait for a silent mount only if there is no other way to the volume. */
static int mount_of_served(const char *url, bool changes, char **out)
{
    struct by_home mounted = {.url = url, .changes = changes, .hasty = true};
    int err = pfs_mounts_walk(note_home, &mounted);

    *out = mounted.volume;
    if (err || *out || !*mounted.silent.s || can_ask_directly(url))
        return err;
    pfs_waiting_for(0, 0,
                    "the mount on %s, which doesn't answer; with --ca, --cert and --key the "
                    "pageserver is asked instead",
                    mounted.silent.s);
    mounted.hasty = false;
    err = pfs_mounts_walk(note_home, &mounted);
    *out = mounted.volume;
    pfs_waiting_over();
    return err;
}

/* A volume on pageservers has a local directory only while it is mounted. */
static int volume_of_served(const char *given, bool changes, char **out)
{
    struct pfs_path url = pfs_path("%s", given);
    int err = 0;

    *out = NULL;
    for (char *comma = url.s; (comma = strchr(comma, ','));)
        *comma = '+';
    if (!getenv(PFS_DIRECT_VARIABLE))
        err = mount_of_served(url.s, changes, out);
    return err || *out ? err : copy(url.s, out);
}

/* A word that is no file here may be the name of a volume in this machine's cluster or, if it has
 * none, at the pageservers in PAGEFS_VOLUME. */
static int volume_named(const char *given, bool changes, char **out)
{
    const char *cluster = getenv("PAGEFS_VOLUME");
    struct pfs_client_conf conf;
    struct stat st;
    int err;

    if (pfs_volume_name_check(given) || lstat(given, &st) == 0 || errno != ENOENT)
        return volume_at(given, out);
    if ((err = pfs_client_conf_read(&conf)))
        return err;
    if (*conf.cluster.s)
        cluster = conf.cluster.s;
    if (!cluster || !pfs_served_is_url(cluster))
        return volume_at(given, out);
    return volume_of_served(pfs_path("%s/%s", pfs_served_url_hosts(cluster).s, given).s, changes,
                            out);
}

static pfs_found_volume_fn *observer; /* set before any thread starts */

void pfs_find_volume_observe(pfs_found_volume_fn *fn)
{
    observer = fn;
}

/* Tell the observer the result of a search. Returns err. */
static int observed(int err, const char *typed, char *const *found)
{
    if (!err && observer)
        observer(typed, *found);
    return err;
}

int pfs_find_cluster(const char *given, char **out)
{
    const char *variable = getenv("PAGEFS_VOLUME");
    struct pfs_client_conf conf;
    int err;

    if (given || (variable && *variable))
        return pfs_find_volume(given, out);
    if ((err = volume_of_path(".", out)) || *out || (err = pfs_client_conf_read(&conf)))
        return observed(err, NULL, out);
    return *conf.cluster.s ? observed(copy(conf.cluster.s, out), NULL, out)
                           : pfs_find_volume(NULL, out);
}

static pfs_preferred_volume_fn *preferred_volume; /* set before any thread starts */

void pfs_find_volume_prefer(pfs_preferred_volume_fn *fn)
{
    preferred_volume = fn;
}

static int unnamed_volume(char **out)
{
    const int err = volume_of_path(".", out);

    if (err || *out)
        return err;
    if (is_volume("."))
        return volume_at(".", out);
    const struct pfs_path preferred = preferred_volume ? preferred_volume() : pfs_path("%s", "");

    return *preferred.s ? copy(preferred.s, out) : the_only_one(out);
}

static int find_volume(const char *given, bool changes, char **out)
{
    int err;

    if (!given)
        given = getenv("PAGEFS_VOLUME");
    if (given && pfs_objstore_is_url(given))
        err = volume_of_url(given, out);
    else if (given && pfs_served_is_url(given))
        err = volume_of_served(given, changes, out);
    else if (given && *given)
        err = volume_named(given, changes, out);
    else
        err = unnamed_volume(out);
    return observed(err, given, out);
}

int pfs_find_volume(const char *given, char **out)
{
    return find_volume(given, false, out);
}

int pfs_find_volume_to_change(const char *given, char **out)
{
    return find_volume(given, true, out);
}

/* --- finding a mount -------------------------------------------------------------------------- */

struct by_volume {
    const char *volume;
    struct pfs_path url; /* of its object store or its pageservers; or "" */
    bool hasty;          /* skip mounts of a served volume that are silent */
    char *dir;
};

/* Whether the table alone shows that this is a mount of another URL. Such a mount must not be asked
 * for its volume: it may hang. A user who can't read the volume knows it by its mount point. */
static bool has_other_url(const struct by_volume *v, const struct pfs_mount_entry *entry)
{
    return (pfs_objstore_is_url(entry->source) || pfs_served_is_url(entry->source)) &&
           strcmp(entry->source, v->url.s) != 0 && strcmp(entry->dir, v->volume) != 0;
}

/* Note the first mount that answers and shows snapshots. */
static int note_mount(void *ctx, const struct pfs_mount_entry *entry)
{
    static const char *const roots[] = {"/.pagefs", ""};
    struct by_volume *v = ctx;
    char dir[PATH_MAX], views[PATH_MAX + 16], *volume;
    struct stat st;
    bool fits;
    int err;

    if (v->dir || strcmp(entry->type, PFS_MOUNT_TYPE) != 0 || has_other_url(v, entry))
        return 0;
    if (v->hasty && pfs_served_is_url(entry->source) && pfs_mount_is_silent(entry))
        return 0;
    err = pfs_mounts_volume(entry, &volume);
    if (err)
        return err == PFS_ENOENT ? 0 : err;
    fits = strcmp(volume, v->volume) == 0;
    free(volume);
    if (!fits)
        return 0;
    for (unsigned i = 0; i < 2 && !v->dir; i++) {
        snprintf(dir, sizeof(dir), "%s%s", entry->dir, roots[i]);
        snprintf(views, sizeof(views), "%s/branches", dir);
        if (stat(views, &st) == 0 && copy(dir, &v->dir))
            return PFS_ENOMEM;
    }
    return 0;
}

int pfs_check_local(const char *volume)
{
    if (!pfs_served_is_url(volume))
        return 0;
    return pfs_fail(PFS_ENOENT,
                    "%s has neither a mount nor files on this machine: mount it with `mount -t "
                    "pagefs %s DIR`; its directory is where its pageserver runs",
                    volume, volume);
}

int pfs_find_mount(const char *volume, char **out)
{
    struct by_volume v = {.volume = volume, .hasty = true};
    struct pfs_home home;
    int err = pfs_check_local(volume);

    if (err)
        return err;
    if (!pfs_served_dir_url(volume, v.url.s, sizeof(v.url.s)) &&
        pfs_home_find(volume, &home) == 0) {
        v.url = pfs_path("%s", home.url);
        pfs_home_release(&home);
    }
    /* Another mount of the same URL may hang; the right one may only be slow. */
    err = pfs_mounts_walk(note_mount, &v);
    v.hasty = false;
    if (!err && !v.dir)
        err = pfs_mounts_walk(note_mount, &v);
    if (err)
        return err;
    if (!v.dir)
        return pfs_fail(PFS_ENOENT, "%s is not mounted where this process can see it", volume);
    *out = v.dir;
    return 0;
}

static int note_device(void *ctx, const struct pfs_mount_entry *entry)
{
    struct by_place *p = ctx;
    bool fits;

    if (strcmp(entry->type, PFS_MOUNT_TYPE) != 0 || entry->readonly ||
        pfs_mounts_volume(entry, &p->volume))
        return 0;
    fits = strcmp(p->volume, p->path) == 0;
    free(p->volume);
    snprintf(p->device, sizeof(p->device), "%s", entry->device);
    return fits;
}

bool pfs_client_is_delegated(const char *volume, char device[32])
{
    struct by_place place = {.path = volume};
    struct stat st;

    if (geteuid() == 0 || (stat(volume, &st) == 0 && st.st_uid == geteuid()) ||
        pfs_mounts_walk(note_device, &place) != 1)
        return false;
    if (device)
        strcpy(device, place.device);
    return true;
}
