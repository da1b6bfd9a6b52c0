#include "apps/gateway/gateway_volumes.h"

#include <fnmatch.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "fs/client/client.h"
#include "fs/client/locate.h"
#include "fs/node/mountpoint.h"
#include "fs/registry/registry.h"
#include "fs/serve/served_volume.h"

int pfs_gateway_no_volume(const char *name)
{
    return pfs_fail(PFS_ENOENT, "there is no volume '%s', or the token isn't for it", name);
}

static struct pfs_path last_part(const char *path)
{
    size_t end = strlen(path), start;

    while (end > 0 && path[end - 1] == '/')
        end--;
    for (start = end; start > 0 && path[start - 1] != '/'; start--)
        continue;
    return pfs_path("%.*s", (int)(end - start), path + start);
}

static void add_name(json_t *names, const char *name)
{
    json_t *text = json_string(name);

    for (size_t i = 0; text && i < json_array_size(names); i++)
        if (json_equal(json_array_get(names, i), text)) {
            json_decref(text);
            return;
        }
    json_array_append_new(names, text);
}

/* --- those that were named -------------------------------------------------------------------- */

/* Split "[NAME=]VOLUME". */
static struct pfs_path name_in(const char *named, const char **volume)
{
    const size_t len = strcspn(named, "=/");

    *volume = named[len] == '=' ? named + len + 1 : named;
    return named[len] == '=' ? pfs_path("%.*s", (int)len, named) : last_part(named);
}

static int find_named(const char *const *named, const char *name, char **dir)
{
    const char *volume;

    for (; *named; named++)
        if (strcmp(name_in(*named, &volume).s, name) == 0)
            return pfs_find_volume(volume, dir);
    return pfs_gateway_no_volume(name);
}

/* --- those that are mounted ------------------------------------------------------------------- */

/* "" for a mount that isn't served. Another user's mount could say anything. */
static struct pfs_path name_of_mount(const struct pfs_mount_entry *entry)
{
    if (strcmp(entry->type, PFS_MOUNT_TYPE) != 0 || entry->readonly ||
        (entry->user != 0 && entry->user != geteuid()) ||
        fnmatch(PFS_TEMP_MOUNTS, entry->dir, FNM_PATHNAME) == 0)
        return pfs_path("%s", "");
    if (pfs_served_is_url(entry->source) && !strchr(entry->source + strlen(PFS_SERVED_SCHEME), '/'))
        return last_part(entry->dir);
    return last_part(entry->source);
}

static int list_mount(void *names, const struct pfs_mount_entry *entry)
{
    const struct pfs_path name = name_of_mount(entry);

    if (*name.s)
        add_name(names, name.s);
    return 0;
}

struct search {
    const char *name;
    struct pfs_path source; /* of the first that was found */
    char **dir;
};

static int find_mount(void *ctx, const struct pfs_mount_entry *entry)
{
    struct search *s = ctx;

    if (strcmp(name_of_mount(entry).s, s->name) != 0)
        return 0;
    if (!*s->source.s)
        s->source = pfs_path("%s", entry->source);
    if (strcmp(s->source.s, entry->source) == 0) {
        if (!*s->dir) /* another mount of it may answer if this one doesn't */
            (void)!pfs_mounts_volume(entry, s->dir);
        return 0;
    }
    return pfs_fail(PFS_EEXIST,
                    "two volumes on the gateway's machine are called '%s': start it with "
                    "--volume NAME=VOLUME for each",
                    s->name);
}

/* Not by pfs_find_volume(): files on the mount could pose as a volume's directory. */
static int find_mounted(const char *name, char **dir)
{
    struct search s = {.name = name, .dir = dir};
    const int err = pfs_mounts_walk(find_mount, &s);

    if (err || *dir)
        return err;
    return *s.source.s ? pfs_fail(PFS_EIO, "the mount of volume '%s' doesn't answer", name)
                       : pfs_gateway_no_volume(name);
}

/* --- those of pageservers --------------------------------------------------------------------- */

static int find_served(const struct pfs_gateway_volumes *v, struct pfs_gateway_volume *out,
                       char **dir)
{
    const int err = pfs_volume_name_check(out->name)
                        ? PFS_ENOENT
                        : pfs_gateway_mount_get(v->mounts, out->name, &out->mount, dir);

    return err == PFS_ENOENT ? pfs_gateway_no_volume(out->name) : err;
}

static int list_served(const char *url, json_t *names)
{
    json_t *reply;
    const int err = pfs_client_ask_new(url, json_pack("{s:s}", "op", "volume.list"), &reply);
    const json_t *volumes = json_object_get(reply, "volumes");

    for (size_t i = 0; i < json_array_size(volumes); i++)
        json_array_append(names, json_object_get(json_array_get(volumes, i), "name"));
    json_decref(reply);
    return err;
}

/* --- any of them ------------------------------------------------------------------------------ */

int pfs_gateway_volumes_list(const struct pfs_gateway_volumes *v, json_t **names)
{
    const char *volume;
    int err = 0;

    *names = json_array();
    if (v->url)
        err = list_served(v->url, *names);
    else if (!v->named)
        err = pfs_mounts_walk(list_mount, *names);
    for (const char *const *named = v->named; named && *named; named++)
        add_name(*names, name_in(*named, &volume).s);
    return err;
}

/* Without a mount, fs/client would open the volume in this process, and keep others from it. */
static int describe(const char *dir, struct pfs_gateway_volume *out)
{
    struct pfs_volume_dir *volume_dir;
    char holder[512];
    int err = pfs_volume_dir_open(dir, PFS_VOLUME_PEEK, 0, &volume_dir);

    if (err)
        return pfs_context(PFS_EIO, "volume '%s'", out->name);
    out->dir = pfs_path("%s", dir);
    memcpy(out->uuid, pfs_volume_dir_info(volume_dir)->uuid_text, sizeof(out->uuid));
    err = pfs_volume_dir_holder(volume_dir, holder, sizeof(holder));
    if (err == PFS_ENOENT)
        err = pfs_fail(PFS_EIO, "volume '%s' isn't mounted on the gateway's machine", out->name);
    else if (err)
        err = pfs_context(PFS_EIO, "volume '%s'", out->name);
    pfs_volume_dir_close(volume_dir);
    return err;
}

int pfs_gateway_volumes_find(const struct pfs_gateway_volumes *v, const char *name,
                             struct pfs_gateway_volume *out)
{
    char *dir = NULL;
    int err;

    out->mount = NULL;
    if (!*name || *name == '.' || strchr(name, '/') || strlen(name) > PFS_GATEWAY_NAME_MAX)
        return pfs_gateway_no_volume(name);
    snprintf(out->name, sizeof(out->name), "%s", name);
    err = v->url     ? find_served(v, out, &dir)
          : v->named ? find_named(v->named, name, &dir)
                     : find_mounted(name, &dir);
    if (!err)
        err = describe(dir, out);
    if (err)
        pfs_gateway_volume_put(out);
    free(dir);
    return err;
}

void pfs_gateway_volume_put(struct pfs_gateway_volume *volume)
{
    pfs_gateway_mount_put(volume->mount);
    volume->mount = NULL;
}
