/* Creates, mounts and deletes the branches of one `pagefs ha` host. A host mounts either the
 * primary's branch or its own replica, the branch BRANCH-standby-NODE. A replica costs nothing to
 * create, so one that was unmounted is never used again. A delayed standby's replica is named
 * BRANCH-delayed-NODE, so that other hosts don't wait for it. BRANCH-renewal-NODE exists only
 * during a renewal: first for a trial start, and then as the old replica. */
#include <stdlib.h>
#include <string.h>

#include "apps/ha/first_cluster.h"
#include "apps/ha/ha.h"
#include "base/bytes.h"
#include "base/clock.h"
#include "base/failpoint.h"
#include "base/log.h"
#include "fs/api/api.h"
#include "fs/node/client_conf.h"
#include "fs/node/mountpoint.h"
#include "fs/node/tls_files.h"
#include "pg/cluster/owner.h"
#include "pg/instance/instance.h"
#include "pg/process/role_of_data.h"
#include "pg/replica/config_files.h"
#include "pg/replica/pg_replica.h"

#define LEFT_NS (3600 * PFS_NS_PER_S) /* by then safekeepers know that its writer is gone */

int pfs_ha_connect(struct pfs_ha *ha)
{
    struct pfs_served_volume_config config = {.url = ha->url};
    struct pfs_mount_options opt;
    int err;

    pfs_mount_options_init(&opt);
    err = pfs_mount_options_add(&opt, ha->options.s, false);
    if (!err)
        err = pfs_mount_options_check(&opt);
    if (!err && (opt.readonly || (opt.branch && strcmp(opt.branch, ha->branch) != 0)))
        err = pfs_fail(PFS_EINVAL, "the options must not say what to mount: --branch does");
    if (!err && !opt.insecure)
        err = pfs_client_conf_complete(ha->url, &opt.ca, &opt.cert, &opt.key);
    config.ca_file = opt.ca;
    config.cert_file = opt.cert;
    config.key_file = opt.key;
    if (!err && opt.ca)
        err = pfs_tls_load(opt.ca, opt.cert, opt.key, &ha->tls);
    if (!err)
        err = pfs_served_volume_connect(&config, &ha->pageservers);
    pfs_mount_options_release(&opt);
    return err;
}

void pfs_ha_release(struct pfs_ha *ha)
{
    pfs_served_volume_close(ha->pageservers);
    pfs_tls_free(ha->tls);
    pfs_catalog_release(&ha->catalog);
    pfs_pg_settings_release(&ha->settings);
}

struct pfs_report_wait pfs_ha_report_wait(const struct pfs_ha *ha)
{
    return (struct pfs_report_wait){.timeout_ms = ha->timeout_ms,
                                    .minority_ms = pfs_min64(ha->timeout_ms / 10, 1000)};
}

int pfs_ha_refresh(struct pfs_ha *ha, uint32_t *named)
{
    const struct pfs_branch_ref *ref;
    int err = pfs_served_volume_ask(ha->pageservers, &ha->catalog, NULL, NULL);

    if (!err && ha->catalog.safekeepers.n == 0)
        err = pfs_fail(PFS_EINVAL, "the volume has no safekeepers");
    if (!err)
        err = pfs_catalog_get_branch(&ha->catalog, ha->branch, &ref);
    if (!err)
        *named = ref->id;
    return err;
}

/* Takes the request. */
static int change(struct pfs_ha *ha, json_t *request)
{
    char *text = json_dumps(request, JSON_COMPACT), *said = NULL;
    int err = text ? pfs_served_volume_ask(ha->pageservers, &ha->catalog, text, &said)
                   : pfs_fail(PFS_EINVAL, "a name is not UTF-8");
    json_t *answer = err ? NULL : json_loads(said, 0, NULL);

    if (!err)
        err = pfs_api_take_error(&answer);
    json_decref(answer);
    json_decref(request);
    free(text);
    free(said);
    return err;
}

static struct pfs_path replica_name(const char *branch, bool delayed, const char *node)
{
    return pfs_path("%s-%s-%s", branch, delayed ? "delayed" : "standby", node);
}

struct pfs_path pfs_ha_standby_name(const struct pfs_ha *ha)
{
    return replica_name(ha->branch, false, ha->node.s);
}

struct pfs_path pfs_ha_renewal_name(const struct pfs_ha *ha)
{
    return pfs_path("%s-renewal-%s", ha->branch, ha->node.s);
}

bool pfs_ha_is_agents_branch(const char *branch, const char *name)
{
    bool is_delayed;

    return pfs_ha_node_of(branch, name, &is_delayed) ||
           strstr(name, pfs_path("%s-renewal-", branch).s) == name;
}

const char *pfs_ha_node_of(const char *branch, const char *replica, bool *is_delayed)
{
    for (int delayed = 0; delayed <= 1; delayed++) {
        const struct pfs_path prefix = replica_name(branch, delayed, "");

        *is_delayed = delayed;
        if (strncmp(replica, prefix.s, strlen(prefix.s)) == 0)
            return replica + strlen(prefix.s);
    }
    return NULL;
}

bool pfs_ha_is_replica(const struct pfs_ha *ha, const struct pfs_branch_ref *ref)
{
    bool is_delayed;

    return pfs_ha_node_of(ha->branch, ref->name, &is_delayed) && !is_delayed;
}

const struct pfs_branch_ref *pfs_ha_replica(const struct pfs_ha *ha)
{
    const struct pfs_branch_ref *ref =
        pfs_catalog_find_branch(&ha->catalog, pfs_ha_standby_name(ha).s);

    return ref ? ref
               : pfs_catalog_find_branch(&ha->catalog,
                                         replica_name(ha->branch, true, ha->node.s).s);
}

static int set_standby(struct pfs_ha *ha, const char *name, bool is_standby)
{
    return change(
        ha, json_pack("{s:s, s:s, s:b}", "op", "branch.set", "name", name, "standby", is_standby));
}

/* ref may be NULL. */
static int discard(struct pfs_ha *ha, const struct pfs_branch_ref *ref, bool keep)
{
    struct pfs_path name, aside;
    int err;

    if (!ref)
        return 0;
    name = pfs_path("%s", ref->name);
    aside = pfs_path("%s-%s-%u", ha->branch, keep ? "promoted-by-hand" : "left", ref->id);
    if (!keep && change(ha, json_pack("{s:s, s:s}", "op", "branch.delete", "name", name.s)) == 0)
        return 0;
    err = change(
        ha, json_pack("{s:s, s:s, s:s}", "op", "branch.rename", "name", name.s, "to", aside.s));
    if (!err)
        err = set_standby(ha, aside.s, false);
    if (!err && keep)
        pfs_log_error("ha",
                      "the standby was promoted by hand, and was stopped; its data is in branch %s",
                      aside.s);
    else if (!err)
        err = change(ha, json_pack("{s:s, s:s, s:I}", "op", "branch.set", "name", aside.s,
                                   "expires_ns", (json_int_t)(pfs_wall_ns() + LEFT_NS)));
    return err;
}

int pfs_ha_discard(struct pfs_ha *ha, bool keep)
{
    uint32_t named;
    int err = pfs_ha_refresh(ha, &named);

    if (!err)
        err = discard(ha, pfs_ha_replica(ha), keep);
    if (!err)
        err = discard(ha, pfs_catalog_find_branch(&ha->catalog, pfs_ha_renewal_name(ha).s), false);
    return err;
}

/* Other hosts may already run the cluster, so --original only records the role. */
static int name_original(struct pfs_ha *ha)
{
    const struct pfs_branch_ref *ref = pfs_catalog_find_branch(&ha->catalog, ha->branch);
    int err = 0;

    if (ref && !pfs_catalog_role(&ha->catalog, ref->id).is_original)
        err = change(ha, json_pack("{s:s, s:s, s:b}", "op", "branch.set", "name", ha->branch,
                                   "original", true));
    ha->role = PFS_PG_ORIGINAL;
    return err ? err : pfs_pg_role_file_set(&ha->cluster, false);
}

/* A standby's branch has the role of its primary's. */
static int find_role(struct pfs_ha *ha)
{
    const int err =
        ha->original ? name_original(ha) : pfs_pg_data_role(ha->cluster.data, &ha->role);

    if (!err && ha->role == PFS_PG_COPY)
        pfs_log_warn("ha",
                     "branch %s holds a copy, which archives nothing; if it replaces its original, "
                     "give --original",
                     ha->branch);
    return err;
}

static int prepare(struct pfs_ha *ha, bool replica)
{
    struct pfs_pg_instance i = {
        .spec = {.role = ha->role, .mode = replica ? PFS_PG_STANDBY : PFS_PG_PRIMARY},
        .needs = PFS_HA_NEEDS,
        .cluster = &ha->cluster,
        .root = ha->dir.s,
        .given = &ha->settings};
    const struct pfs_pg_replica_record record = pfs_pg_replica_record(ha->branch, PFS_PG_BY_HA);
    int err = replica ? pfs_pg_replica_prepare(&ha->cluster, &record) : 0;

    if (!err)
        err = pfs_pg_instance_prepare(&i);
    pfs_pg_instance_release(&i);
    return err;
}

static int mount_cluster(struct pfs_ha *ha, const char *branch, bool replica)
{
    struct pfs_pg_cluster *c = &ha->cluster;
    int err = pfs_compute_mount(&ha->own, ha->url, ha->options.s, branch, ha->dir.s);

    if (!err && ha->initdb && !replica)
        err = pfs_ha_first_cluster(ha);
    if (!err && (err = pfs_pg_cluster_open(ha->dir.s, ha->pgdata, ha->bindir, c)) == PFS_ENOENT &&
        replica && pfs_exists(ha->dir.s, PFS_HA_INITDB_DRAFT))
        err = pfs_fail(PFS_EAGAIN, "another host is creating the cluster");
    if (!err) /* its server was fenced, but a process here may have that pid */
        err = pfs_pg_remove_as_owner(c, "postmaster.pid");
    if (!err)
        err = find_role(ha);
    if (!err)
        err = prepare(ha, replica);
    if (err)
        pfs_compute_end(&ha->own, SIGKILL);
    return err;
}

int pfs_ha_take(struct pfs_ha *ha)
{
    return mount_cluster(ha, ha->branch, false);
}

static int make_replica(struct pfs_ha *ha, const char *name)
{
    int err = change(
        ha, json_pack("{s:s, s:s, s:s}", "op", "branch.create", "name", name, "from", ha->branch));

    if (!err) /* otherwise it would be a copy, and would archive nothing after a failover */
        err = set_standby(ha, name, true);
    return err ? err : mount_cluster(ha, name, true);
}

int pfs_ha_copy(struct pfs_ha *ha)
{
    const char *delay = pfs_pg_settings_find(&ha->settings, "recovery_min_apply_delay");
    const struct pfs_path name =
        replica_name(ha->branch, delay && strtod(delay, NULL) > 0, ha->node.s);
    const int err = pfs_ha_discard(ha, false);

    return err ? err : make_replica(ha, name.s);
}

static int inherit_configuration(struct pfs_ha *ha, const char *branch)
{
    const struct pfs_path mount = pfs_path("%s/" PFS_HIDDEN_NAME, ha->dir.s);
    const char *pgdata = ha->cluster.data + strlen(ha->dir.s);
    const struct pfs_pg_primary where = {ha->own.volume.s, mount.s, branch, pgdata, NULL};
    struct pfs_pg_cluster old = ha->cluster;
    struct pfs_pg_primary_state state;
    int err = pfs_pg_primary_inspect(&where, &state);

    if (err)
        return err;
    strcpy(old.data, pfs_path("%s%s", state.root.s, pgdata).s);
    err = pfs_pg_replica_check_primary(&old, ha->cluster.data);
    return err ? err : pfs_pg_config_hand_down(&old, &ha->cluster);
}

int pfs_ha_renew(struct pfs_ha *ha)
{
    const struct pfs_path name = pfs_ha_standby_name(ha), old = pfs_ha_renewal_name(ha);
    int err = change(
        ha, json_pack("{s:s, s:s, s:s}", "op", "branch.rename", "name", name.s, "to", old.s));

    if (!err)
        err = make_replica(ha, name.s);
    if (!err)
        err = PFS_FAILPOINT("ha-renewal-mounted");
    if (!err)
        err = inherit_configuration(ha, old.s);
    if (err)
        pfs_compute_end(&ha->own, SIGKILL);
    return err;
}
