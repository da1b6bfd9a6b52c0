#include "apps/upgrade/upgrade_record.h"

#include <stdlib.h>

#include "base/json.h"
#include "base/json_fields.h"
#include "pg/cluster/owner.h"

struct record {
    uint64_t branch;     /* its id */
    uint64_t checkpoint; /* of the old cluster's shutdown */
    char bindir[PATH_MAX];
};

static const struct pfs_json_field fields[] = {
    PFS_JSON_FIELD(struct record, branch),
    PFS_JSON_FIELD(struct record, checkpoint),
    PFS_JSON_FIELD(struct record, bindir),
    {0},
};

int pfs_pg_upgrade_record_write(const struct pfs_pg_deployment *d,
                                const struct pfs_pg_work_branch *w)
{
    struct record record = {.branch = d->id, .checkpoint = w->checkpoint};
    json_t *object;
    char *text;
    int err;

    PFS_SET_TEXT(record.bindir, d->cluster.bindir);
    object = pfs_json_fields_write(fields, &record);
    text = json_dumps(object, 0);
    err = text ? pfs_pg_replace_as_owner(&w->cluster, PFS_PG_UPGRADE_FILE, text)
               : pfs_fail(PFS_ENOMEM, "out of memory");
    free(text);
    json_decref(object);
    return err;
}

static int read_record(const struct pfs_pg_deployment *d, struct record *out)
{
    json_t *object;
    FILE *f;
    const int err = pfs_pg_read_as_owner(d->cluster.data, PFS_PG_UPGRADE_FILE, &f);

    if (err == PFS_ENOENT)
        pfs_fail(err, "%s has Postgres %s, and no upgrade to take back", d->branch,
                 d->cluster.version);
    if (err)
        return err;
    object = json_loadf(f, 0, NULL);
    fclose(f);
    pfs_json_fields_read(fields, object, out);
    json_decref(object);
    return 0;
}

/* Copies inherit the record, so the catalog must confirm that both branches have had one name. */
static int find_branch(const struct pfs_pg_deployment *d, uint64_t id, struct pfs_path *name)
{
    const json_t *now = pfs_pg_place_branch_by_id(&d->place, d->id);
    const json_t *before = pfs_pg_place_branch_by_id(&d->place, id);

    *name = pfs_path("%s", pfs_json_string(before, "name"));
    if (!*name->s)
        return pfs_fail(PFS_ENOENT,
                        "the state from before the upgrade has expired, or was deleted");
    if (pfs_json_uint(before, "line_id") != pfs_json_uint(now, "line_id"))
        return pfs_fail(PFS_ENOENT,
                        "%s is a copy of an upgraded branch, and wasn't upgraded itself",
                        d->branch);
    return 0;
}

int pfs_pg_upgrade_record_follow(const struct pfs_pg_deployment *d, const char *bindir,
                                 struct pfs_path *branch, struct pfs_pg_cluster *out)
{
    struct pfs_pg_options o = {.pgdata = d->pgdata.s, .bindir = bindir};
    struct pfs_pg_control control;
    struct record record;
    struct pfs_path root;
    int err = read_record(d, &record);

    if (err)
        return err;
    if (!bindir && pfs_exists(record.bindir, "postgres"))
        o.bindir = record.bindir;
    err = find_branch(d, record.branch, branch);
    if (!err)
        err = pfs_pg_place_cluster(&d->place, branch->s, &o, &root, out);
    if (!err)
        err = pfs_pg_cluster_control(out, PFS_PG_CONTROL_HEAD, &control);
    if (!err && control.checkpoint != record.checkpoint)
        err = pfs_fail(PFS_ECHANGED, "a server has changed branch %s since the upgrade", branch->s);
    return err;
}
