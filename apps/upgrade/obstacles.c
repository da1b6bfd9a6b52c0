#include "apps/upgrade/obstacles.h"

#include <stdlib.h>
#include <string.h>

#include "base/human_text.h"
#include "base/json.h"
#include "base/json_fields.h"
#include "pg/cluster/run_tool.h"
#include "pg/config/cluster_config.h"
#include "pg/config/config_values.h"
#include "pg/process/role_of_data.h"
#include "pg/replica/other_files.h"
#include "pg/replica/replica_record.h"

/* From this old version on, pg_upgrade keeps logical slots and the state of subscriptions. */
#define KEEPS_LOGICAL 17

static const struct {
    const char *name, *what, *advice;
} kinds[PFS_OBSTACLES] = {
    [PFS_OBSTACLE_ARCHIVE] =
        {"archive", "WAL is archived",
         "Two major versions can't share an archive, since their files may have "
         "the same names. Choose a new location, or run pgBackRest's "
         "stanza-upgrade, right afterwards, and take a new base backup"},
    [PFS_OBSTACLE_SLOTS] = {"slots", "Replication slots would be lost",
                            "Drop those that nobody needs. For the others, stop writing, let their "
                            "consumers catch up, and create them again afterwards"},
    [PFS_OBSTACLE_SUBSCRIPTIONS] = {"subscriptions",
                                    "Subscriptions would be disabled, and lose their positions",
                                    "Let them catch up while their publishers don't write. "
                                    "Afterwards, ENABLE each, and REFRESH PUBLICATION WITH "
                                    "(copy_data = false)"},
    [PFS_OBSTACLE_STANDBYS] =
        {"standbys", "Standbys would be left behind",
         "Only running replicas on this mount, and those of `pagefs ha` and of gateways, are "
         "replaced. Make the others anew afterwards"},
    [PFS_OBSTACLE_HOSTS] =
        {"hosts", "Hosts don't report a package of the new version",
         "Install it there. Their agents must be of this pagefs, and run without "
         "--pg-bindir"},
    [PFS_OBSTACLE_REPLICAS] = {"replicas", "Replicas have a configuration or files of their own",
                               "New replicas get the primary's files, and the old ones' command "
                               "lines. Make these changes again afterwards"},
    [PFS_OBSTACLE_CLUSTERS] = {"clusters", "The branch has other clusters",
                               "A rollback sets all files of the branch back, so those lose their "
                               "commits, too"},
    [PFS_OBSTACLE_COLLATIONS] =
        {"collations", "Tables were partitioned by a collation or function that has changed",
         "Queries may miss rows that now belong into another partition. "
         "Before clients return, move such rows"},
    [PFS_OBSTACLE_INDEXES] = {"indexes", "Indexes can't be rebuilt for the new version",
                              "They may miss rows and admit duplicates. Correct the rows or "
                              "functions that the warnings above name, or drop these indexes"},
    [PFS_OBSTACLE_COMMITS] = {"commits", "Commits since the upgrade would be lost",
                              "They stay in a branch that doesn't expire"},
    [PFS_OBSTACLE_FILES] = {"files", "Files beside the cluster would lose their changes",
                            "Their present state stays in a branch that doesn't expire"},
};

const char *pfs_pg_obstacle_name(enum pfs_pg_obstacle kind)
{
    return kinds[kind].name;
}

static const char *advice_on(const struct pfs_pg_obstacles *o, enum pfs_pg_obstacle kind)
{
    if (o->is_rollback && kind == PFS_OBSTACLE_SUBSCRIPTIONS)
        return PFS_PG_RESUBSCRIBE;
    if (o->is_rollback && kind == PFS_OBSTACLE_SLOTS)
        return PFS_PG_REPUBLISH;
    return kinds[kind].advice;
}

void pfs_pg_obstacles_add(struct pfs_pg_obstacles *o, enum pfs_pg_obstacle kind, const char *name)
{
    const char *before = o->found[kind];

    if (strstr(pfs_path(" %s,", before).s, pfs_path(" %s,", name).s))
        return;
    PFS_SET_TEXT(o->found[kind], pfs_path("%s%s%s", before, *before ? ", " : "", name).s);
    o->is_reported[kind] = false;
}

static int add_rows(struct pfs_pg_obstacles *o, enum pfs_pg_obstacle kind, struct pfs_pg_session *s,
                    const char *sql)
{
    const int err = pfs_pg_sql(s, sql, NULL, NULL, 0);

    for (int i = 0; !err && i < pfs_pg_sql_rows(s); i++)
        pfs_pg_obstacles_add(o, kind, pfs_pg_sql_value(s, i, 0));
    return err;
}

/* --- the deployment --------------------------------------------------------------------------- */

static int check_archive(struct pfs_pg_obstacles *o, const struct pfs_pg_deployment *d)
{
    enum pfs_pg_instance_role role;
    json_t *values;
    int err = pfs_pg_data_role(d->cluster.data, &role);

    if (err || role != PFS_PG_ORIGINAL)
        return err;
    err = pfs_pg_values_read(&d->cluster, &d->given, &values);
    if (!err && !pfs_pg_value_is_off(pfs_pg_value(values, "archive_mode", "off")))
        pfs_pg_obstacles_add(o, PFS_OBSTACLE_ARCHIVE, pfs_pg_value_source(values, "archive_mode"));
    json_decref(values);
    return err;
}

/* pagefs sets these on each replica. */
static bool is_for_streaming(const char *name)
{
    return strstr(
        " primary_conninfo primary_slot_name wal_receiver_create_temp_slot "
        "wal_retrieve_retry_interval recovery_end_command log_directory stats_temp_directory ",
        pfs_path(" %s ", name).s);
}

static bool has_own_rules(const struct pfs_pg_cluster *replica, const char *primary_data)
{
    char line[8];

    return pfs_exists(primary_data, "pg_hba.conf") &&
           !pfs_pg_tool_last_line(replica,
                                  PFS_ARGS("cmp", "-s", pfs_path("%s/pg_hba.conf", replica->data).s,
                                           pfs_path("%s/pg_hba.conf", primary_data).s),
                                  line, sizeof(line));
}

static int check_replica(struct pfs_pg_obstacles *o, const struct pfs_pg_deployment *d,
                         const char *branch)
{
    json_t *own = NULL, *primarys = NULL, *unused;
    struct pfs_pg_replica r;
    struct pfs_path root, file;
    const char *name;
    int err = pfs_pg_replica_find(&d->place, branch, d->pgdata.s, &r);

    PFS_SET_TEXT(r.cluster.bindir, d->cluster.bindir);
    if (!err)
        err = pfs_pg_cluster_find_config(&r.cluster, &r.record.settings, true);
    if (!err)
        err = pfs_pg_values_read(&d->cluster, NULL, &primarys);
    if (!err)
        err = pfs_pg_values_read(&r.cluster, NULL, &own);
    json_object_foreach(own, name, unused) {
        if (!is_for_streaming(name) &&
            strcmp(pfs_pg_value(own, name, ""), pfs_pg_value(primarys, name, "")) != 0)
            pfs_pg_obstacles_add(o, PFS_OBSTACLE_REPLICAS, pfs_path("%s on %s", name, branch).s);
    }
    if (!err && has_own_rules(&r.cluster, d->cluster.data))
        pfs_pg_obstacles_add(o, PFS_OBSTACLE_REPLICAS, pfs_path("pg_hba.conf on %s", branch).s);
    if (!err && !(err = pfs_pg_place_root(&d->place, branch, &root)))
        err = pfs_pg_other_files_find_changed(d->place.volume, &r.cluster, root.s, NULL, &file);
    if (!err && *file.s)
        pfs_pg_obstacles_add(o, PFS_OBSTACLE_REPLICAS, pfs_path("%s on %s", file.s, branch).s);
    pfs_pg_settings_release(&r.record.settings);
    json_decref(primarys);
    json_decref(own);
    return err;
}

/* A gateway replaces its replicas by itself, if it finds the programs for them. */
static int check_replicas(struct pfs_pg_obstacles *o, const struct pfs_pg_deployment *d,
                          const char *version)
{
    struct pfs_pg_cluster found = d->cluster;
    const char *name;
    json_t *value;
    int err = 0;

    PFS_SET_TEXT(found.version, version);
    json_object_foreach(d->gateways, name, value) {
        if (*json_string_value(value))
            pfs_pg_obstacles_add(o, PFS_OBSTACLE_STANDBYS,
                                 "those of a gateway that was started with --pg-bindir");
        else if (pfs_pg_cluster_programs(&found, NULL))
            pfs_pg_obstacles_add(
                o, PFS_OBSTACLE_STANDBYS,
                pfs_path("those of a gateway that finds no Postgres %s", version).s);
    }
    json_object_foreach(d->left_behind, name, value)
        pfs_pg_obstacles_add(o, PFS_OBSTACLE_STANDBYS, name);
    json_object_foreach(d->replicas, name, value)
        err = err ? err : check_replica(o, d, name);
    return err;
}

struct cluster_search {
    struct pfs_pg_obstacles *obstacles;
    const char *ours;
};

static int add_other_cluster(void *ctx, const char *relative)
{
    const struct cluster_search *s = ctx;

    if (strcmp(relative, s->ours + strspn(s->ours, "/")) != 0)
        pfs_pg_obstacles_add(s->obstacles, PFS_OBSTACLE_CLUSTERS, relative);
    return 0;
}

/* Origins that Postgres hasn't named belong to extensions such as pglogical. */
static int add_replication(struct pfs_pg_obstacles *o, struct pfs_pg_session *s, bool keeps_logical)
{
    int err = add_rows(o, PFS_OBSTACLE_SLOTS, s,
                       pfs_path("select slot_name from pg_replication_slots where not temporary%s",
                                keeps_logical ? " and slot_type = 'physical'" : "")
                           .s);

    if (!err && !keeps_logical)
        err = add_rows(o, PFS_OBSTACLE_SUBSCRIPTIONS, s, "select subname from pg_subscription");
    if (!err)
        err = add_rows(o, PFS_OBSTACLE_SUBSCRIPTIONS, s,
                       "select roname from pg_replication_origin where roname !~ '^(pg_|pagefs)'");
    return err;
}

/* A sender for physical replication has no database. */
static const char standbys_sql[] =
    "select coalesce(nullif(application_name, ''), host(client_addr), 'unnamed') "
    "from pg_stat_activity where backend_type = 'walsender' and datid is null";

/* pg_upgrade keeps a slot only if its consumer has confirmed all changes by the shutdown. */
static const char idle_slots_sql[] =
    "select slot_name from pg_replication_slots where not active and not temporary";

static int check_server(struct pfs_pg_obstacles *o, const struct pfs_pg_deployment *d,
                        bool goes_back)
{
    struct pfs_pg_session *s;
    int err = pfs_pg_deployment_connect(d, &s);

    if (err)
        return pfs_context(err,
                           "this needs a superuser's login, which PGUSER and PGPASSWORD can give");
    if (!pfs_pg_sql_is_superuser(s))
        err = pfs_fail(PFS_EACCES, "the role %s isn't a superuser: name one in PGUSER",
                       pfs_pg_sql_user(s));
    if (!err)
        err = pfs_pg_sql(s, standbys_sql, NULL, NULL, 0);
    for (int i = 0; !err && i < pfs_pg_sql_rows(s); i++)
        if (!pfs_pg_deployment_renews(d, pfs_pg_sql_value(s, i, 0)))
            pfs_pg_obstacles_add(o, PFS_OBSTACLE_STANDBYS, pfs_pg_sql_value(s, i, 0));
    if (!err)
        err = add_rows(o, PFS_OBSTACLE_SLOTS, s, idle_slots_sql);
    if (!err && goes_back)
        err = add_replication(o, s, false);
    pfs_pg_sql_close(&s);
    return err;
}

int pfs_pg_obstacles_of_deployment(struct pfs_pg_obstacles *o, const struct pfs_pg_deployment *d,
                                   const char *version)
{
    const bool goes_back = atoi(version) < atoi(d->cluster.version);
    int err = check_archive(o, d);

    o->is_rollback = goes_back;
    for (unsigned i = 0; i < d->standbys.n; i++)
        if (!pfs_ha_standby_has_version(&d->standbys.all[i], version))
            pfs_pg_obstacles_add(o, PFS_OBSTACLE_HOSTS, d->standbys.all[i].node);
    if (!err)
        err = check_replicas(o, d, version);
    if (!err)
        err = pfs_pg_cluster_each(d->root.s, NULL, add_other_cluster,
                                  &(struct cluster_search){o, d->pgdata.s});
    return err || !d->server.pid ? err : check_server(o, d, goes_back);
}

int pfs_pg_obstacles_of_files(struct pfs_pg_obstacles *o, const struct pfs_pg_deployment *d,
                              const char *previous)
{
    struct pfs_path file;
    const int err =
        pfs_pg_other_files_find_changed(d->place.volume, &d->cluster, d->root.s, previous, &file);

    if (!err && *file.s && !*o->found[PFS_OBSTACLE_FILES])
        pfs_pg_obstacles_add(o, PFS_OBSTACLE_FILES, pfs_path("such as %s", file.s).s);
    return err;
}

/* --- the cluster ------------------------------------------------------------------------------ */

/* pg_upgrade refuses them without a name. */
static int check_none_prepared(struct pfs_pg_session *s)
{
    const int err = pfs_pg_sql(s,
                               "select format('%L in database %I', gid, database) from "
                               "pg_prepared_xacts order by prepared",
                               NULL, NULL, 0);

    if (err || pfs_pg_sql_rows(s) == 0)
        return err;
    return pfs_fail(PFS_EBUSY,
                    "prepared transactions such as %s can't be upgraded: stop what makes them, and "
                    "end those in pg_prepared_xacts with COMMIT PREPARED or ROLLBACK PREPARED",
                    pfs_shown(pfs_pg_sql_value(s, 0, 0)));
}

int pfs_pg_obstacles_of_cluster(struct pfs_pg_obstacles *o, struct pfs_pg_session *s)
{
    const int err = check_none_prepared(s);

    return err ? err : add_replication(o, s, pfs_pg_sql_version(s) >= KEEPS_LOGICAL);
}

/* --- consent ---------------------------------------------------------------------------------- */

void pfs_pg_obstacles_report(struct pfs_pg_obstacles *o)
{
    for (enum pfs_pg_obstacle kind = 0; kind < PFS_OBSTACLES; kind++) {
        if (*o->found[kind] && !o->is_reported[kind])
            pfs_consent_report(&o->consent, kinds[kind].name, "%s (%s). %s.", kinds[kind].what,
                               o->found[kind], advice_on(o, kind));
        o->is_reported[kind] = true;
    }
}

int pfs_pg_obstacles_check(struct pfs_pg_obstacles *o)
{
    pfs_pg_obstacles_report(o);
    return pfs_consent_check(&o->consent);
}
