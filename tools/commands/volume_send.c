#include "tools/commands/volume_send.h"

#include <limits.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/json.h"
#include "fs/api/operation.h"
#include "fs/client/client.h"
#include "fs/client/local_dir.h"
#include "fs/client/locate.h"
#include "fs/layout/home.h"
#include "objstore/auth/key_loan.h"
#include "objstore/option_files.h"
#include "objstore/store_options.h"

/* The mount has another working directory, so it needs an absolute path. "": ours is gone. */
static struct pfs_path full_url(const char *to)
{
    char here[PATH_MAX];

    if (strncmp(to, "file://", 7) != 0 || to[7] == '/')
        return pfs_path("%s", to);
    return getcwd(here, sizeof(here)) ? pfs_path("file://%s/%s", here, to + 7)
                                      : (struct pfs_path){""};
}

struct mount_clone {
    const struct cmd_send *order;
    const char *volume, *to;
    json_t **reply;
};

static int send_request(void *ctx, const char *options)
{
    const struct mount_clone *c = ctx;
    const struct cmd_send *o = c->order;
    json_t *request = json_pack("{s:s, s:s, s:s*}", "op", "clone", "to", c->to, "options",
                                *options ? options : NULL);

    if (o->flags & PFS_CLONE_FORCE)
        pfs_json_set_bool(request, "force", true);
    if (o->flags & PFS_CLONE_MOVE)
        pfs_json_set_bool(request, "arriving", true);
    if (*o->consent.given)
        pfs_json_set_text(request, "ignore", o->consent.given);
    if (o->keep.is_given)
        pfs_json_set_uint(request, "keep_ns", o->keep.keep_ns);
    return pfs_client_ask_new(c->volume, request, c->reply);
}

static void wipe_options(char *options)
{
    if (options)
        explicit_bzero(options, strlen(options));
    free(options);
}

/* A variable may have named a file. */
static int send_with_full_paths(void *ctx, const char *options)
{
    char *all;
    int err = pfs_obj_options_absolute(options, &all);

    if (!err)
        err = send_request(ctx, all);
    wipe_options(all);
    return err;
}

/* Keys from this user's files and logins stay on this machine, and with this user or root. The
 * mount of a served volume would pass them on to its pageserver. */
static bool may_get_found_keys(const char *volume)
{
    struct pfs_path url;
    struct stat st;

    if (pfs_served_is_url(volume) || pfs_served_dir_url(volume, url.s, sizeof(url.s)))
        return false;
    return stat(volume, &st) == 0 && (st.st_uid == 0 || st.st_uid == geteuid());
}

static int ask_mount(const struct cmd_send *o, const char *volume, const char *to, json_t **reply)
{
    const struct pfs_path path = full_url(to);
    struct mount_clone clone = {o, volume, path.s, reply};
    char *all;
    int err = pfs_obj_options_absolute(o->options ? o->options : "", &all);

    if (!err && (!*path.s || pfs_path_check(path.s)))
        err = pfs_fail(PFS_EINVAL, "%s: the path is too long, or this directory is gone", to);
    if (!err && may_get_found_keys(volume))
        err = pfs_key_loan(to, all, send_request, &clone);
    else if (!err)
        err = pfs_key_loan_explicit(to, all, send_with_full_paths, &clone);
    wipe_options(all);
    return err;
}

int cmd_send_unmounted(struct cmd_send *o, const char *from, const char *to,
                       const struct pfs_keep_rule *keep, struct pfs_clone_stats *stats)
{
    struct pfs_objstore *store;
    struct pfs_node *node;
    char *dir = NULL;
    int err = pfs_objstore_open(to, o->options, &store), close_err;

    if (err)
        return err;
    err = pfs_objstore_is_url(from) ? pfs_find_local_dir(from, o->from_options, NULL, &dir) : 0;
    if (!err)
        err = pfs_node_open_dir(dir ? dir : from, dir ? from : NULL, dir ? o->from_options : NULL,
                                false, &node);
    free(dir);
    if (!err) {
        const struct pfs_clone_how how = {.flags = o->flags,
                                          .keep = *keep,
                                          .consent = &o->consent,
                                          .progress = pfs_progress_bytes,
                                          .ctx = &o->progress};

        err = pfs_volume_back_up(node, store, how, stats);
        pfs_progress_clear(&o->progress);
        close_err = pfs_node_close(node);
        err = close_err ? close_err : err;
    }
    pfs_objstore_close(store);
    return err;
}

/* Find the local directory of the volume in this store, if a mount on this machine writes to it:
 * nobody else can open it then. *out is NULL if there is none, or if the options ask for its
 * past. */
static int written_here(const char *url, const char *options, char **out)
{
    struct pfs_local_dir found;
    struct pfs_obj_options parsed;
    char *full = NULL, holder[512];
    bool mounted = false;
    int err = pfs_obj_options_parse(options, &parsed);
    const bool is_past = parsed.as_of_ns != 0;

    *out = NULL;
    pfs_obj_options_release(&parsed);
    if (!err)
        err = pfs_home_full_url(url, &full);
    if (!err)
        err = pfs_local_dir_find(full, options, true, &found);
    free(full);
    if (err || is_past || !*found.mountpoint.s)
        return err;
    /* If that is unknown, a clone of the objects alone might silently lack the last commits. */
    err = pfs_client_mounted(found.dir.s, holder, sizeof(holder), &mounted);
    if (err || !mounted)
        return err == PFS_ENOENT || err == PFS_EACCES ? 0 : err;
    *out = strdup(found.dir.s);
    return *out ? 0 : pfs_fail(PFS_ENOMEM, "out of memory");
}

static int clone_unmounted(struct cmd_send *o, const char *from, const char *to, json_t *reply)
{
    struct pfs_keep_rule keep = o->keep;
    struct pfs_clone_stats stats;
    int err;

    keep.report = json_object();
    err = cmd_send_unmounted(o, from, to, &keep, &stats);
    json_object_set_new(reply, "expiry", keep.report);
    if (!err)
        pfs_json_set_clone(reply, &stats);
    return err;
}

int cmd_send_volume(struct cmd_send *o, const char *from, const char *to, char **volume,
                    json_t **reply)
{
    char holder[512];
    bool mounted = true;
    int err;

    *volume = NULL;
    if (pfs_objstore_is_url(from)) {
        err = written_here(from, o->from_options, volume);
        if (!err && !*volume)
            return clone_unmounted(o, from, to, *reply);
    } else {
        err = pfs_find_volume(from, volume);
        if (!err)
            err = pfs_client_mounted(*volume, holder, sizeof(holder), &mounted);
    }
    if (err)
        return err;
    if (!mounted && !pfs_served_is_url(*volume))
        return clone_unmounted(o, *volume, to, *reply);
    json_decref(*reply);
    *reply = NULL;
    return ask_mount(o, *volume, to, reply);
}
