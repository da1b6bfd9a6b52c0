/* The status of a volume. A running mount or pageserver is asked (fs/api/status.c lists the
 * fields). A volume that isn't mounted is opened read-only, and described with the same fields. */
#include "fs/client/client_impl.h"

#include <stdlib.h>

#include "base/program_version.h"
#include "fs/api/status.h"
#include "fs/layout/home.h"

#define STATUS_TIMEOUT_S  10
#define CLUSTER_TIMEOUT_S 4

static int add_branch(struct pfs_volume *volume, const struct pfs_branch_ref *ref, json_t *list)
{
    struct pfs_store *store;
    json_t *j = json_object();
    int err;

    json_object_set_new(j, "name", json_string(ref->name));
    pfs_json_set_uint(j, "id", ref->id);
    pfs_json_set_uint(j, "created_s", ref->created_ns / 1000000000);
    json_array_append_new(list, j);
    if (!ref->made || pfs_branch_archive_record(volume, ref)) /* it has no data here */
        return 0;
    err = pfs_volume_branch(volume, ref->id, &store);
    if (err)
        return err;
    json_object_set_new(j, "store", pfs_store_stats_json(store));
    pfs_volume_put(volume, store);
    return 0;
}

static int add_branches(struct pfs_volume *volume, json_t *list)
{
    const struct pfs_catalog *catalog = pfs_volume_catalog(volume);
    int err = 0;

    for (unsigned i = 0; i < catalog->n_branches && !err; i++)
        if (*catalog->branches[i].name)
            err = add_branch(volume, &catalog->branches[i], list);
    pfs_volume_catalog_put(volume, catalog);
    return err;
}

/* For a volume that isn't mounted. lost: what was written here last isn't part of it any more. */
static json_t *describe_home(const struct pfs_home *home, bool lost)
{
    json_t *j = json_object();

    lost |= !home->settled && home->generation == 0; /* it was fenced, and knows it */
    json_object_set_new(j, "url", pfs_json_text(home->url));
    json_object_set_new(j, "settled", json_boolean(home->settled));
    json_object_set_new(j, "lost", json_boolean(lost));
    pfs_json_set_bool(j, "unused", home->settled && home->generation == 0);
    return j;
}

static json_t *describe(const char *path, const struct pfs_volume_dir *volume_dir)
{
    const struct pfs_volume_info *info = pfs_volume_dir_info(volume_dir);
    char *full = realpath(path, NULL);
    json_t *j = json_object();

    json_object_set_new(j, "version", json_string(PFS_VERSION));
    json_object_set_new(j, "volume", json_string(full ? full : path));
    json_object_set_new(j, "uuid", json_string(info->uuid_text));
    pfs_json_set_uint(j, "page_size", info->page_size);
    pfs_json_set_uint(j, "created_s", info->created_ns / 1000000000);
    free(full);
    return j;
}

static json_t *branches_in_store(struct pfs_node *node)
{
    const struct pfs_catalog *c = pfs_volume_catalog(node->volume);
    json_t *list = json_array();

    for (unsigned i = 0; i < c->n_branches; i++)
        if (*c->branches[i].name && c->branches[i].made)
            json_array_append_new(list, pfs_status_in_store(node->remote, &c->branches[i]));
    pfs_volume_catalog_put(node->volume, c);
    return list;
}

/* Add the volume's object store, if it has one. A mount adds how the uploads are doing. */
static int add_home(const char *path, struct pfs_node *node, json_t *j)
{
    const struct pfs_remote *remote = node->remote;
    char writer[512];
    struct pfs_home home;
    json_t *to;
    int err = pfs_home_find(path, &home);

    if (err)
        return err == PFS_ENOENT ? 0 : err;
    to = describe_home(&home, pfs_remote_left_behind(remote));
    if (pfs_remote_went_back(remote)) {
        json_object_set_new(to, "went_back", json_true());
        json_object_set_new(to, "settled", json_false());
    }
    if (pfs_remote_elsewhere(remote, writer, sizeof(writer)))
        json_object_set_new(to, "writer", pfs_json_text(writer));
    json_object_set_new(to, "branches", branches_in_store(node));
    json_object_set_new(j, "home", to);
    pfs_home_release(&home);
    return 0;
}

/* The volume's store doesn't answer, or the environment names another: report what is known
 * locally. */
static int describe_local_part(const char *path, json_t **out)
{
    const struct pfs_path why = pfs_path("%s", pfs_err_message());
    struct pfs_volume_dir *volume_dir;
    struct pfs_home home;
    json_t *j, *to;
    int err = pfs_home_find(path, &home);

    if (!err) {
        err = pfs_volume_dir_open(path, PFS_VOLUME_PEEK, 0, &volume_dir);
        if (err)
            pfs_home_release(&home);
    }
    if (err)
        return pfs_fail(PFS_EIO, "%s", why.s);
    j = describe(path, volume_dir);
    to = describe_home(&home, false);
    json_object_set_new(to, "error", pfs_json_text(why.s));
    json_object_set_new(j, "branches", json_array());
    json_object_set_new(j, "home", to);
    pfs_volume_dir_close(volume_dir);
    pfs_home_release(&home);
    *out = j;
    return 0;
}

/* For a volume that isn't mounted. After an error, *out has what could be read. */
static int read_unmounted(const char *path, json_t **out)
{
    struct pfs_node *node;
    json_t *j, *list;
    int err = pfs_node_open_dir(path, NULL, "timeout=10s", false, &node), close_err;

    if (err)
        return err == PFS_EIO || err == PFS_EEXIST ? describe_local_part(path, out) : err;
    j = describe(path, node->volume_dir);
    list = json_array();
    err = add_branches(node->volume, list);
    json_object_set_new(j, "branches", list);
    if (!err)
        err = add_home(path, node, j);
    json_object_set_new(j, "unsent", pfs_status_unsent(node->volume, path));
    close_err = pfs_node_close(node);
    err = close_err ? close_err : err;
    if (err)
        json_decref(j);
    else
        *out = j;
    return err ? pfs_context(err, "%s", path) : 0;
}

/* A request of its own, since other machines have to answer it, and may not. */
static void add_cluster(struct pfs_client *c, json_t *status)
{
    json_t *cluster;
    const int err = pfs_client_call_op(c, "cluster.status", CLUSTER_TIMEOUT_S, &cluster);

    if (err == PFS_EIO || err == PFS_ECANCELED)
        pfs_fail(err, "no pageserver has answered in %d s", CLUSTER_TIMEOUT_S);
    json_object_set_new(status, "cluster",
                        err ? json_pack("{s:o}", "error", pfs_json_text(pfs_err_message()))
                            : cluster);
}

int pfs_client_status(struct pfs_client *c, json_t **out)
{
    json_t *request = json_pack("{s:s}", "op", "status");
    bool mounted = true;
    int err = c->served ? pfs_client_call(c, request, STATUS_TIMEOUT_S, out)
                        : pfs_client_ask_holder(c, request, STATUS_TIMEOUT_S, &mounted, out);

    json_decref(request);
    if (!err && !mounted)
        err = read_unmounted(c->volume, out);
    if (err)
        return err;
    if (json_object_get(*out, "pageservers") || json_object_get(*out, "followed"))
        add_cluster(c, *out);
    pfs_json_set_bool(*out, "mounted", mounted);
    return 0;
}
