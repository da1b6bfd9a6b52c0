#include "pg/instance/role_change.h"

#include <string.h>
#include <sys/stat.h>

#include "base/clock.h"
#include "base/json.h"
#include "base/notice.h"
#include "fs/client/client.h"
#include "migrate/pg/instance/old_original.h"
#include "pg/process/role_of_data.h"
#include "pg/replica/pg_replica.h"

static bool holds_originals(const json_t *branch)
{
    return strcmp(pfs_json_string(branch, "role"), "copy") != 0;
}

static int set_role(const struct pfs_pg_place *p, const char *name, bool is_original)
{
    return pfs_client_ask_new(
        p->volume,
        json_pack("{s:s, s:s, s:b}", "op", "branch.set", "name", name, "original", is_original),
        NULL);
}

/* Set *is_former if the branch `other` holds the original of this cluster. */
static int check_former(const struct pfs_pg_place *p, const char *other,
                        const struct pfs_pg_cluster *c, bool *is_former)
{
    struct pfs_pg_control ours, theirs;
    struct pfs_pg_cluster former;
    struct pfs_pg_server server;
    struct pfs_path root, pgdata;
    int err;

    *is_former = false;
    if ((err = pfs_pg_cluster_pgdata(c, &pgdata)) || (err = pfs_pg_place_root(p, other, &root)) ||
        (err = pfs_pg_cluster_control(c, PFS_PG_CONTROL_HEAD, &ours)))
        return err;
    if ((err = pfs_pg_cluster_find(root.s, pgdata.s, &former)))
        return err == PFS_ENOENT ? 0 : err;
    /* A cluster whose control file can't be read counts as the former original, since such damage
     * is the usual reason for naming another. */
    *is_former = pfs_pg_cluster_control(&former, PFS_PG_CONTROL_HEAD, &theirs) != 0 ||
                 theirs.system_id == ours.system_id;
    if (!*is_former || (err = pfs_pg_server_inspect(former.data, &server)) || !server.pid)
        return err;
    return pfs_fail(PFS_EBUSY,
                    "the original runs on branch %s, and a cluster has only one: stop it first, "
                    "with `pagefs pg stop %s`",
                    other, pfs_shell_word(other).s);
}

/* Append the names of the branches that hold the original now to `formers`. */
static int find_formers(const struct pfs_pg_place *p, const struct pfs_pg_cluster *c,
                        json_t *formers)
{
    const json_t *all = json_object_get(p->list, "branches"), *branch;
    int err = 0;

    for (size_t i = 0; !err && (branch = json_array_get(all, i)); i++) {
        const char *name = pfs_json_string(branch, "name");
        bool is_former = false;

        if (*name && holds_originals(branch) && !pfs_json_bool(branch, "standby"))
            err = check_former(p, name, c, &is_former);
        if (is_former)
            json_array_append_new(formers, json_string(name));
    }
    return err;
}

/* Otherwise the cluster would archive WAL under names that the former original has used.
 * former: the branch of that original, or NULL. */
static int begin_timeline(const struct pfs_pg_place *p, const char *name, const char *former)
{
    const json_t *slot;
    json_t *reply;
    size_t i;
    const int err = pfs_client_ask_new(
        p->volume,
        json_pack("{s:s, s:s, s:s*}", "op", "branch.begin_timeline", "name", name, "after", former),
        &reply);

    if (!err)
        pfs_notice("Postgres begins a new timeline.");
    json_array_foreach(json_object_get(reply, "lost_slots"), i, slot) {
        pfs_notice("warning: the logical replication slot %s is invalid, since its subscriber "
                   "would miss rows: create it again",
                   json_string_value(slot));
    }
    json_decref(reply);
    return err ? pfs_context(err, "beginning a new timeline") : 0;
}

/* The volume refuses the role to a gateway's database and its descendants (purpose.h), but by then
 * the former original would have given it up. So that is found out first. */
static int check_not_of_gateway(const struct pfs_pg_place *p, const json_t *branch)
{
    for (const json_t *at = branch; at && !pfs_json_bool(at, "default");
         at = pfs_pg_place_branch_by_id(p, pfs_json_uint(at, "parent_id"))) {
        const enum pfs_purpose purpose = pfs_purpose_named(pfs_json_string(at, "purpose"));

        if (purpose == PFS_FOR_DATABASE || purpose == PFS_FOR_MASKED)
            return pfs_purpose_fail_for_production(pfs_json_string(at, "name"));
    }
    return 0;
}

/* The former original gives up its role first, so that an interruption never leaves two. */
static int take_role(const struct pfs_pg_place *p, const json_t *branch,
                     const struct pfs_pg_cluster *c)
{
    const char *name = pfs_json_string(branch, "name");
    json_t *formers = json_array();
    const json_t *former;
    int err = check_not_of_gateway(p, branch);

    if (!err)
        err = find_formers(p, c, formers);
    /* Two kinds of cluster need no new timeline here: a restored backup has begun one already, and
     * a standby begins one when it is promoted. */
    const bool has_diverged = (json_array_size(formers) > 0 || !pfs_json_bool(branch, "default")) &&
                              !pfs_exists(c->data, "standby.signal");

    if (!err && has_diverged)
        err = begin_timeline(p, name, json_string_value(json_array_get(formers, 0)));
    for (size_t i = 0; !err && (former = json_array_get(formers, i)); i++)
        if (!(err = set_role(p, json_string_value(former), false)))
            pfs_notice("Branch %s holds a copy from now on.", json_string_value(former));
    json_decref(formers);
    return err ? err : set_role(p, name, true);
}

int pfs_pg_role_change(const struct pfs_pg_place *p, const char *name,
                       const struct pfs_pg_cluster *c, enum pfs_pg_instance_role role)
{
    const json_t *branch = pfs_pg_place_branch(p, name);
    enum pfs_pg_instance_role now;
    int err = pfs_pg_data_role(c->data, &now);

    if (err || now == role)
        return err;
    if (role == PFS_PG_ORIGINAL && !holds_originals(branch))
        err = pfs_old_original_ran_here(c, branch) ? set_role(p, name, true)
                                                   : take_role(p, branch, c);
    if (!err)
        err = pfs_pg_role_file_set(c, role == PFS_PG_COPY);
    return err ? err : pfs_pg_cluster_sync(c);
}
