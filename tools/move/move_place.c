#include "tools/move/move_place.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "base/durable.h"
#include "base/json.h"
#include "base/start_dir.h"
#include "fs/client/client.h"
#include "fs/client/local_dir.h"
#include "fs/client/locate.h"
#include "fs/layout/home.h"
#include "fs/layout/root_move.h"
#include "fs/registry/no_volume.h"

/* --- marks ------------------------------------------------------------------------------------ */

static int read_dir(struct move_place *p)
{
    struct pfs_volume_dir *dir;
    struct pfs_io *io;
    bool has_volume = false;
    int err = pfs_io_posix_create(p->name.s, &io);

    if (err)
        return err;
    err = pfs_move_mark_read(io, &p->mark);
    io->ops->destroy(io);
    if (!err)
        err = pfs_check_exists(p->name.s, "volume", &has_volume);
    if (err || !has_volume || (err = pfs_volume_dir_open(p->name.s, PFS_VOLUME_PEEK, 0, &dir)))
        return err;
    memcpy(p->uuid, pfs_volume_dir_info(dir)->uuid_text, sizeof(p->uuid));
    pfs_volume_dir_close(dir);
    return 0;
}

int move_place_read(struct move_place *p)
{
    int err;

    pfs_root_release(&p->root);
    p->root = (struct pfs_root){0};
    p->mark = (struct pfs_move_mark){PFS_MOVE_NONE};
    *p->uuid = '\0';
    if (!p->store)
        return read_dir(p);
    err = pfs_root_get(p->store, NULL, &p->root, p->etag);
    if (err)
        return err == PFS_ENOENT ? 0 : err;
    memcpy(p->uuid, p->root.uuid, sizeof(p->uuid));
    p->mark = pfs_root_move_mark(&p->root);
    return 0;
}

static int set_dir_mark(const struct move_place *p, const struct pfs_move_mark *mark)
{
    struct pfs_move_mark now;
    struct pfs_io *io;
    int lock_fd, err = pfs_volume_dir_lock(p->name.s, &io, &lock_fd);

    if (err)
        return err;
    err = pfs_move_mark_read(io, &now);
    if (!err && (!pfs_move_mark_is(&now, p->mark.state, p->mark.other.s) ||
                 now.stamp != p->mark.stamp || !pfs_exists(p->name.s, "volume")))
        err = pfs_fail(PFS_ECHANGED, "another move has changed %s", p->name.s);
    if (!err)
        err = pfs_move_mark_write(io, mark);
    close(lock_fd);
    io->ops->destroy(io);
    return err;
}

int move_place_set_mark(struct move_place *p, const struct pfs_move_mark *mark)
{
    int err;

    if (p->store && (!*p->uuid || p->root.writer_id))
        return pfs_fail(PFS_ECHANGED, "another process has changed %s", p->name.s);
    err = p->store ? pfs_root_put_move_mark(p->store, &p->root, p->etag, mark)
                   : set_dir_mark(p, mark);
    if (!err)
        p->mark = *mark;
    return err;
}

/* --- a cluster's list ------------------------------------------------------------------------- */

/* Open the registry of the prefix directly above the place, if there is one. Returns the last part
 * of the place's name in *last. */
static int open_registry(struct move_place *p, const char **last)
{
    const char *slash = strrchr(p->name.s, '/');
    const struct pfs_path prefix = pfs_path("%.*s", (int)(slash - p->name.s), p->name.s);

    *last = slash + 1;
    if (slash == p->name.s || slash[-1] == '/' || !pfs_registry_is_at(prefix.s, p->options))
        return 0;
    return pfs_registry_open(prefix.s, p->options, NULL, &p->registry);
}

int move_place_check_name(struct move_place *p)
{
    struct pfs_registry_entry other;
    const int err = p->registry ? pfs_registry_refresh(p->registry) : 0;

    if (err || !p->registry || !pfs_registry_by_name(p->registry, p->entry.name, &other) ||
        other.state > PFS_REGISTRY_LIVE || memcmp(other.uuid, p->entry.uuid, 16) == 0)
        return err;
    return pfs_fail(PFS_EEXIST,
                    "the cluster has another volume %s: choose another name, or first run `pagefs "
                    "volume delete -V pagefs://HOST %s`",
                    other.name, other.name);
}

/* A place is never given to a second volume, so a later one of that name is at NAME.UUID. */
static int is_first_place_used(const struct move_place *p, bool *is_used)
{
    struct pfs_registry_entry other;

    *is_used = pfs_registry_by_name(p->registry, p->entry.name, &other);
    return *is_used ? 0 : pfs_registry_has_tombstone(p->registry, &p->entry, is_used);
}

/* A volume that returns to a cluster gets the place that it had there. */
static int choose_entry(struct move_place *p, const char *name, const char *uuid)
{
    struct pfs_registry_entry own;
    int err = pfs_volume_name_check(name);

    if (err || (err = pfs_uuid_parse(uuid, p->entry.uuid)))
        return err;
    snprintf(p->entry.name, sizeof(p->entry.name), "%s", name);
    if (!pfs_registry_by_uuid(p->registry, p->entry.uuid, &own))
        err = is_first_place_used(p, &p->entry.is_later);
    else if (strcmp(own.name, name) == 0 && own.state != PFS_REGISTRY_PURGING)
        p->entry = own;
    else
        err = pfs_fail(
            PFS_EEXIST,
            "the cluster has or had this volume under the name %s. Use that name; or, "
            "if it is deleted there, first run `pagefs volume delete --purge -V pagefs://HOST %s`",
            own.name, uuid);
    if (!err)
        err = move_place_check_name(p);
    if (err)
        return err;
    p->name = pfs_registry_place(p->registry, &p->entry);
    return pfs_objstore_is_url(p->name.s) ? pfs_registry_make_place(p->registry, &p->entry) : 0;
}

int move_place_enlist(struct move_place *p)
{
    struct pfs_registry_entry listed;
    int err = p->registry ? pfs_registry_refresh(p->registry) : 0;

    if (err || !p->registry)
        return err;
    if (pfs_registry_by_uuid(p->registry, p->entry.uuid, &listed))
        return listed.state == PFS_REGISTRY_LIVE
                   ? 0
                   : pfs_registry_undelete(p->registry, p->entry.uuid, &listed);
    err = p->entry.is_later ? pfs_registry_scan(p->registry)
                            : pfs_registry_adopt(p->registry, p->entry.name);
    if (!err && !(pfs_registry_by_uuid(p->registry, p->entry.uuid, &listed) &&
                  listed.state == PFS_REGISTRY_LIVE))
        err =
            pfs_fail(PFS_EEXIST, "the cluster doesn't list it; see `pagefs volume list --deleted`");
    return err;
}

/* Its objects stay until the user purges it. */
int move_place_delist(struct move_place *p)
{
    return p->registry
               ? pfs_registry_delete(p->registry, p->entry.uuid, PFS_REGISTRY_NEVER, &p->entry)
               : 0;
}

/* --- finding the places ----------------------------------------------------------------------- */

static int set_name(struct move_place *p, const char *given)
{
    char *full = NULL;
    const int err = pfs_objstore_is_url(given) ? pfs_home_full_url(given, &full) : 0;

    if (!err)
        p->name = pfs_home_real_name(full ? full : pfs_absolute(given).s);
    free(full);
    return err;
}

static int open_store(struct move_place *p)
{
    int err;

    if (!pfs_objstore_is_url(p->name.s))
        return 0;
    err = pfs_objstore_open(p->name.s, p->options, &p->store);
    return err ? err : pfs_objstore_check_plain(p->store, NULL);
}

/* Ask pageservers, and return the text in a field of their answer. Takes the request. */
static int ask_pageservers(const char *url, json_t *request, const char *field,
                           struct pfs_path *out)
{
    const bool is_status = strcmp(pfs_json_string(request, "op"), "status") == 0;
    struct pfs_client *client;
    json_t *reply = NULL;
    int err = is_status ? pfs_client_open_served(url, &client)
                        : pfs_client_open_prefix(pfs_served_url_hosts(url).s, &client);

    if (!err) {
        err = pfs_client_call(client, request, 0, &reply);
        pfs_client_close(client);
    }
    *out = pfs_path("%s", json_object_get(reply, "home")
                              ? pfs_json_string(json_object_get(reply, "home"), "url")
                              : pfs_json_string(reply, field));
    json_decref(request);
    json_decref(reply);
    if (!err && !*out->s)
        return pfs_fail(PFS_EACCES,
                        "%s doesn't say where its volumes are: name the place in its "
                        "store instead, as s3://BUCKET/PREFIX/NAME",
                        url);
    return err;
}

/* Find the directory or store from which pageservers serve p->served. */
static int find_served_source(struct move_place *p)
{
    struct pfs_served_url url;
    struct pfs_path place;
    int err = pfs_served_url_parse(p->served.s, &url);

    if (!err && memcmp(url.uuid, (const uint8_t[16]){0}, sizeof(url.uuid)) != 0)
        pfs_uuid_print(url.uuid, url.name.s);
    if (!err && *url.name.s)
        err = ask_pageservers(p->served.s,
                              json_pack("{s:s, s:s}", "op", "volume.resolve", "name", url.name.s),
                              "place", &place);
    else if (!err)
        err = ask_pageservers(p->served.s, json_pack("{s:s}", "op", "status"), "volume", &place);
    return err ? err : set_name(p, place.s);
}

/* Use the store that the local directory belongs to, with the options that it has recorded. */
static int use_home(struct move_place *p, const char *options)
{
    struct pfs_home home = {0};
    int err = pfs_home_find(p->local.s, &home);

    if (!err)
        err = set_name(p, home.url);
    if (!err || err == PFS_ENOENT)
        err = pfs_home_all_options(&home, options, &p->options);
    pfs_home_release(&home);
    return err;
}

static int find_source(const char *given, const char *options, struct move_place *p)
{
    struct pfs_local_dir found;
    char *volume;
    int err;

    if (pfs_objstore_is_url(given)) {
        if ((err = set_name(p, given)) ||
            (err = pfs_local_dir_find(p->name.s, options, true, &found)))
            return err;
        p->local = found.dir;
        return use_home(p, options);
    }
    err = pfs_find_volume_to_change(given, &volume);
    if (err)
        return err;
    if (pfs_served_is_url(volume)) {
        p->served = pfs_path("%s", volume);
    } else {
        p->name = p->local = pfs_home_real_name(volume);
        if (!pfs_served_dir_url(volume, p->served.s, sizeof(p->served.s)))
            *p->served.s = '\0';
    }
    free(volume);
    err = *p->served.s ? find_served_source(p) : 0;
    return err ? err : use_home(p, options);
}

int move_place_open_source(const char *given, const char *options, struct move_place *p)
{
    const char *last;
    uint8_t uuid[16];
    int err = find_source(given, options, p);

    if (err || (err = open_store(p)) || (err = move_place_read(p)))
        return err;
    if (!*p->uuid)
        return p->store ? pfs_no_volume_explain(p->store, NULL, "")
                        : pfs_fail(PFS_ENOENT, "%s holds no volume on this machine", p->name.s);
    if ((err = pfs_uuid_parse(p->uuid, uuid)) || (err = open_registry(p, &last)) || !p->registry)
        return err;
    /* Another copy of a listed volume may lie below the same prefix. */
    if (!pfs_registry_by_uuid(p->registry, uuid, &p->entry) ||
        strcmp(strrchr(pfs_registry_place(p->registry, &p->entry).s, '/') + 1, last) != 0) {
        pfs_registry_close(p->registry);
        p->registry = NULL;
    }
    return 0;
}

static int find_served_destination(const char *given, struct move_place *p)
{
    struct pfs_served_url url;
    struct pfs_path prefix;
    int err = pfs_served_url_parse(given, &url);

    if (!err && !*url.name.s)
        return pfs_fail(PFS_EINVAL, "give the volume a name in the cluster: %s/NAME", given);
    if (!err)
        err = ask_pageservers(given, json_pack("{s:s}", "op", "volume.list"), "prefix", &prefix);
    if (err)
        return err;
    if (!pfs_registry_is_at(prefix.s, p->options))
        return pfs_fail(PFS_ENOENT,
                        "the cluster keeps its volumes in %s, which can't be reached from here: "
                        "give its endpoint and keys, or run this on a pageserver's machine",
                        prefix.s);
    p->served = pfs_path("%s", given);
    return set_name(p, pfs_path("%s/%s", prefix.s, url.name.s).s);
}

static int find_destination(const char *given, struct move_place *p)
{
    if (pfs_served_is_url(given))
        return find_served_destination(given, p);
    if (strstr(given, "://") && !pfs_objstore_is_url(given))
        return pfs_fail(PFS_EINVAL,
                        "%s: a URL begins with s3://, az://, gs://, file:// or pagefs://", given);
    if (pfs_registry_is_at(given, p->options))
        return pfs_fail(PFS_EINVAL,
                        "%s is the prefix of a cluster; give the volume a name there: "
                        "%s/NAME",
                        given, given);
    return set_name(p, given);
}

/* Only a directory that exists has a name without links. */
static int make_dir(struct move_place *p)
{
    if (pfs_objstore_is_url(p->name.s))
        return 0;
    if (pfs_mkdir_durably(p->name.s, 0700) != 0 && errno != EEXIST)
        return pfs_fail_errno(errno, "cannot create directory %s", p->name.s);
    return set_name(p, pfs_path("%s", p->name.s).s);
}

int move_place_open_destination(const char *given, const char *options, const char *uuid,
                                struct move_place *p)
{
    const char *last;
    int err = pfs_home_all_options(&(struct pfs_home){0}, options, &p->options);

    if (!err)
        err = find_destination(given, p);
    if (!err)
        err = open_registry(p, &last);
    if (!err && p->registry)
        err = choose_entry(p, last, uuid);
    if (!err)
        err = make_dir(p);
    if (!err)
        err = open_store(p);
    return err ? err : move_place_read(p);
}

void move_place_release(struct move_place *p)
{
    if (p->options)
        explicit_bzero(p->options, strlen(p->options));
    free(p->options);
    if (p->store)
        pfs_objstore_close(p->store);
    pfs_registry_close(p->registry);
    pfs_root_release(&p->root);
}
