#include "pg/process/pg_place.h"

#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>

#include "base/json.h"
#include "fs/client/client.h"
#include "fs/client/locate.h"
#include "fs/node/mountpoint.h"
#include "fs/serve/served_volume.h"

void pfs_pg_place_close(struct pfs_pg_place *p)
{
    free(p->volume);
    free(p->mount);
    json_decref(p->list);
}

bool pfs_pg_place_is_elsewhere(const struct pfs_pg_place *p)
{
    return p->volume && pfs_served_is_url(p->volume);
}

int pfs_pg_place_open(const char *given, struct pfs_pg_place *p)
{
    int err = pfs_find_volume(given, &p->volume);

    if (!err && pfs_pg_place_is_elsewhere(p))
        return pfs_fail(
            PFS_ENOENT,
            "servers can only be reached on the machine that runs them, and this one "
            "hasn't mounted the volume: `pagefs cluster status -V %s` shows the machines",
            pfs_shell_word(p->volume).s);
    if (!err)
        err = pfs_find_mount(p->volume, &p->mount);
    if (err == PFS_ENOENT && p->volume)
        pfs_context(err, "a server needs the volume to be mounted, as by `mount -t pagefs %s DIR`",
                    pfs_shell_word(p->volume).s);
    return err ? err : pfs_pg_place_refresh(p);
}

int pfs_pg_place_refresh(struct pfs_pg_place *p)
{
    json_decref(p->list);
    return pfs_client_ask_new(p->volume, json_pack("{s:s}", "op", "branch.list"), &p->list);
}

const json_t *pfs_pg_place_branch(const struct pfs_pg_place *p, const char *name)
{
    const json_t *branch = pfs_json_named(json_object_get(p->list, "branches"), name);

    if (!branch)
        pfs_fail(PFS_ENOENT, "there is no branch %s", name);
    return branch;
}

const char *pfs_pg_place_default(const struct pfs_pg_place *p)
{
    const json_t *all = json_object_get(p->list, "branches"), *branch;

    for (size_t i = 0; (branch = json_array_get(all, i)); i++)
        if (pfs_json_bool(branch, "default"))
            break;
    return pfs_json_string(branch, "name");
}

const json_t *pfs_pg_place_branch_by_id(const struct pfs_pg_place *p, uint64_t id)
{
    const json_t *all = json_object_get(p->list, "branches"), *branch;

    for (size_t i = 0; (branch = json_array_get(all, i)); i++)
        if (pfs_json_uint(branch, "id") == id)
            break;
    return branch;
}

int pfs_pg_place_check_quota(const struct pfs_pg_place *p, const char *name)
{
    const json_t *branch = pfs_pg_place_branch(p, name);

    if (!pfs_json_bool(branch, "over_quota"))
        return branch ? 0 : PFS_ENOENT;
    return pfs_fail(PFS_EDQUOT,
                    "branch %s is over its quota or the volume's, and Postgres needs to write: "
                    "reset the branch, or have the quota raised",
                    name);
}

int pfs_pg_place_set_purpose(const struct pfs_pg_place *p, const char *name,
                             enum pfs_purpose purpose)
{
    const int err = pfs_client_ask_new(p->volume,
                                       json_pack("{s:s, s:s, s:s}", "op", "branch.set", "name",
                                                 name, "purpose", pfs_purpose_rules(purpose)->name),
                                       NULL);

    return pfs_client_field_is_refused(err) ? 0 : err;
}

int pfs_pg_place_root(const struct pfs_pg_place *p, const char *name, struct pfs_path *root)
{
    const char *hidden = strstr(p->mount, "/" PFS_HIDDEN_NAME);
    const struct pfs_path point = pfs_path("%.*s", hidden ? (int)(hidden - p->mount) : 0, p->mount);
    struct stat mounted, branch;

    if (!pfs_pg_place_branch(p, name))
        return PFS_ENOENT;
    *root = pfs_path("%s/branches/%s", p->mount, name);
    if (hidden && stat(point.s, &mounted) == 0 && stat(root->s, &branch) == 0 &&
        mounted.st_dev == branch.st_dev && mounted.st_ino == branch.st_ino)
        *root = point;
    return 0;
}

int pfs_pg_place_cluster(const struct pfs_pg_place *p, const char *name,
                         const struct pfs_pg_options *o, struct pfs_path *root,
                         struct pfs_pg_cluster *c)
{
    const int err = pfs_pg_place_root(p, name, root);

    return err ? err : pfs_pg_cluster_open(root->s, o->pgdata, o->bindir, c);
}
