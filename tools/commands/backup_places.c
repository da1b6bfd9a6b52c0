#include "tools/commands/backup_places.h"

#include <stdio.h>
#include <string.h>
#include <sys/file.h>

#include "apps/cli/cmd.h"
#include "apps/cli/table.h"
#include "base/json.h"
#include "fs/store/sealed.h"
#include "fs/volume/volume_dir.h"
#include "objstore/bucket_url.h"
#include "objstore/store_place.h"

#define NAME  "clones"
#define MAGIC "pagefs-clones"

/* The list stays locked until the volume is closed. */
static int open_list(const char *path, struct pfs_volume_dir **volume_dir, json_t **doc)
{
    int err = pfs_volume_dir_open(path, PFS_VOLUME_PEEK, 0, volume_dir);

    if (err)
        return err;
    (void)flock(pfs_volume_dir_fd(*volume_dir), LOCK_EX);
    err = pfs_sealed_read(pfs_volume_dir_io(*volume_dir), NAME, MAGIC, 1, doc);
    if (err == PFS_ENOENT) {
        *doc = json_pack("{s:[]}", "clones");
        return 0;
    }
    if (err)
        pfs_volume_dir_close(*volume_dir);
    return err;
}

/* NULL for a directory. Without a named endpoint, a mount may have used its own. */
static json_t *endpoint_of(const char *store, const char *options)
{
    struct pfs_store_place place;

    if (pfs_cloud_of(store) == PFS_CLOUD_NONE || pfs_store_place_resolve(store, options, &place))
        return NULL;
    return pfs_json_text(place.is_named ? pfs_store_endpoint_name(place.endpoint).s : "default");
}

/* Older versions noted no endpoint. */
static bool is_same_store(const json_t *entry, const char *store, const json_t *endpoint)
{
    const json_t *noted = json_object_get(entry, "endpoint");

    return strcmp(pfs_json_string(entry, "store"), store) == 0 &&
           (!noted || json_equal(noted, endpoint));
}

static bool has_url_twice(const json_t *list)
{
    for (size_t i = 0; i < json_array_size(list); i++)
        for (size_t k = 0; k < i; k++)
            if (json_equal(json_object_get(json_array_get(list, i), "store"),
                           json_object_get(json_array_get(list, k), "store")))
                return true;
    return false;
}

int cmd_backup_places_note(const char *volume, const char *store, const char *options,
                           uint64_t began_ns, const json_t *reply)
{
    struct pfs_volume_dir *v;
    json_t *doc, *list, *endpoint;
    int err = open_list(volume, &v, &doc);

    if (err)
        return err;
    endpoint = endpoint_of(store, options);
    list = json_object_get(doc, "clones");
    for (size_t i = json_array_size(list); i-- > 0;)
        if (is_same_store(json_array_get(list, i), store, endpoint))
            json_array_remove(list, i);
    json_array_append_new(
        list, json_pack("{s:o, s:I, s:O, s:O, s:o*}", "store", pfs_json_text(store), "time_ns",
                        (json_int_t)began_ns, "sequence", json_object_get(reply, "sequence"),
                        "branches", json_object_get(reply, "branches"), "endpoint", endpoint));
    err = pfs_sealed_write(pfs_volume_dir_io(v), ".", NAME, MAGIC, 1, doc);
    json_decref(doc);
    pfs_volume_dir_close(v);
    return err;
}

int cmd_backup_places_print(char **argv, const char *volume, bool json)
{
    struct cmd_column columns[] = {{"STORE", cmd_table_text_of, "store"},
                                   {"STATE OF", cmd_table_when_of, "time_ns"},
                                   {">GENERATION", cmd_table_number_of, "sequence"},
                                   {">BRANCHES", cmd_table_number_of, "branches"},
                                   {0}, /* for the endpoint */
                                   {0}};
    struct pfs_volume_dir *v;
    json_t *doc;

    if (open_list(volume, &v, &doc))
        return cmd_fail(argv, CMD_FAILED);
    pfs_volume_dir_close(v);
    if (json)
        return cmd_print_json(argv, doc, false);
    if (has_url_twice(json_object_get(doc, "clones")))
        columns[4] = (struct cmd_column){"ENDPOINT", cmd_table_text_of, "endpoint"};
    cmd_table_list(json_object_get(doc, "clones"), columns, false);
    if (json_array_size(json_object_get(doc, "clones")) == 0)
        puts("no backup is known on this machine");
    json_decref(doc);
    return CMD_OK;
}
