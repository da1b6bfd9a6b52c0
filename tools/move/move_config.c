#include "tools/move/move_config.h"

#include <string.h>

#include "base/json.h"
#include "base/json_fields.h"
#include "base/notice.h"
#include "pg/cluster/owner.h"
#include "pg/config/cluster_config.h"
#include "pg/import/config_carry.h"
#include "pg/policy/cluster_detach.h"
#include "pg/process/pg_place.h"

struct carrying {
    struct pfs_path root;
    json_t *created;
};

static int carry(void *ctx, const char *relative)
{
    const struct carrying *job = ctx;
    struct pfs_pg_cluster from, to;
    int err;

    if ((err = pfs_pg_cluster_find(job->root.s, pfs_path("/%s", relative).s, &from)) ||
        (err = pfs_pg_owner_run(&from, pfs_pg_cluster_make_links_relative)) ||
        pfs_exists(from.data, "postgresql.conf"))
        return err;
    if ((err = pfs_pg_cluster_programs(&from, NULL)) ||
        (err = pfs_pg_cluster_find_config(&from, &(struct pfs_pg_settings){0}, false)))
        return err;
    for (const char *const *name = PFS_ARGS("postgresql.conf", "pg_hba.conf", "pg_ident.conf");
         *name; name++)
        if (!pfs_exists(from.data, *name))
            json_array_append_new(job->created,
                                  json_pack("[o, s]", pfs_json_text(from.data), *name));
    to = from;
    PFS_SET_TEXT(to.config, pfs_path("%s/postgresql.conf", to.data).s);
    pfs_notice(
        "copying %s and its related files into the data directory, where all hosts find them",
        from.config);
    return pfs_pg_config_carry(&(struct pfs_pg_config_source){.cluster = &from}, &to);
}

int move_config_carry(const char *mountpoint, json_t *created)
{
    struct carrying job = {.created = created};
    struct pfs_pg_place place = {0};
    int err = pfs_pg_place_open(mountpoint, &place);

    if (!err)
        err = pfs_pg_place_root(&place, pfs_pg_place_default(&place), &job.root);
    pfs_pg_place_close(&place);
    return err ? err : pfs_pg_cluster_each(job.root.s, NULL, carry, &job);
}

void move_config_remove(const json_t *created)
{
    for (size_t i = 0; i < json_array_size(created); i++) {
        const json_t *file = json_array_get(created, i);
        struct pfs_pg_cluster c;

        if (pfs_pg_cluster_find(json_string_value(json_array_get(file, 0)), "/", &c) ||
            pfs_pg_remove_as_owner(&c, json_string_value(json_array_get(file, 1))))
            pfs_notice("a copy of the configuration stays in the data directory: %s",
                       pfs_err_message());
    }
}
