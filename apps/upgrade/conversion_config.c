/* Adapts a cluster's configuration for its conversion to a newer major version (conversion.h):
 * removes obsolete settings, and configures the private servers that run meanwhile. */
#include <stdlib.h>
#include <string.h>

#include "apps/upgrade/conversion_impl.h"
#include "base/notice.h"
#include "pg/cluster/owner.h"
#include "pg/cluster/run_tool.h"
#include "pg/config/config_values.h"
#include "pg/policy/copy_settings.h"

/* --- obsolete settings ------------------------------------------------------------------------ */

/* From the release notes: those whose loss changes neither logins nor results. The new server
 * itself refuses any other that it doesn't know. */
static const struct {
    const char *name;
    int removed_in;
} obsolete[] = {
    {"operator_precedence_warning", 14}, {"vacuum_cleanup_index_scale_factor", 14},
    {"stats_temp_directory", 15},        {"force_parallel_mode", 16},
    {"promote_trigger_file", 16},        {"vacuum_defer_cleanup_age", 16},
    {"old_snapshot_threshold", 17},      {"trace_recovery_messages", 17},
};

static bool is_below(const char *dir, const char *real)
{
    struct pfs_path real_dir;

    return realpath(dir, real_dir.s) && strstr(real, pfs_path("%s/", real_dir.s).s) == real;
}

/* source: "FILE:LINE". Any other file is the running server's, too. */
static int comment_out(const struct pfs_converter *v, const char *name, const char *source)
{
    const char *colon = strrchr(source, ':');
    struct pfs_path file;

    if (!realpath(pfs_path("%.*s", (int)(colon - source), source).s, file.s) ||
        !(is_below(v->how->root, file.s) || is_below(v->how->private_dir, file.s)))
        return pfs_fail(PFS_EINVAL, "%s: Postgres %s no longer has %s: remove that line", source,
                        v->new.version, name);
    if (!v->how->is_quiet)
        pfs_notice("Postgres %s no longer has %s, so its line in %s becomes a comment.",
                   v->new.version, name, strrchr(file.s, '/') + 1);
    return pfs_pg_run_tool(
        &v->old,
        PFS_ARGS("sed", "-i",
                 pfs_path("%ss/^/# not in Postgres %s: /", colon + 1, v->new.version).s, file.s));
}

static const char *find_obsolete(const json_t *values, int version)
{
    for (size_t i = 0; i < sizeof(obsolete) / sizeof(*obsolete); i++)
        if (version >= obsolete[i].removed_in && pfs_pg_value(values, obsolete[i].name, NULL))
            return obsolete[i].name;
    return NULL;
}

/* One at a time, since a line may hide an earlier one with the same name. */
int pfs_conversion_drop_obsolete(const struct pfs_converter *v)
{
    const char *name;
    json_t *values;
    int err;

    do {
        err = pfs_pg_values_read(v->how->cluster, NULL, &values);
        name = err ? NULL : find_obsolete(values, atoi(v->new.version));
        if (name)
            err = comment_out(v, name, pfs_pg_value_source(values, name));
        json_decref(values);
    } while (name && !err);
    return err;
}

/* --- private servers -------------------------------------------------------------------------- */

static const char *const private_settings[] = {
    "listen_addresses=",
    ("port=" PFS_CONVERSION_PORT),
    "unix_socket_group=",
    "ssl=off",
    "client_min_messages=error", /* each login would repeat a warning about its collation */
    "shared_buffers=128MB",      /* a rehearsal runs beside production */
    "fsync=off",                 /* the branch is synced before it is used */
    "autovacuum=off",
    "max_logical_replication_workers=0",
    "max_worker_processes=0", /* pglogical's would consume the changes of its provider */
    "max_slot_wal_keep_size=-1",
    /* Limits for applications would make the tools fail. */
    "default_transaction_read_only=off",
    "statement_timeout=0",
    "lock_timeout=0",
    NULL,
};

static int collect(const struct pfs_converter *v, const struct pfs_pg_cluster *c,
                   struct pfs_pg_settings *s)
{
    static const struct pfs_pg_settings none;
    int err = pfs_pg_copy_settings(s, c, &none);

    if (!err) /* pg_upgrade's servers have no role block */
        err =
            pfs_pg_settings_add_list(s, PFS_ARGS("archive_mode=off", "synchronous_standby_names="));
    if (!err && atoi(c->version) >= 17)
        err = pfs_pg_settings_add(s, "synchronized_standby_slots=");
    if (!err)
        err = pfs_pg_job_settings(s, c, &none, false);
    if (!err)
        err = pfs_pg_settings_add_list(s, private_settings);
    if (!err)
        err = pfs_pg_settings_add(s, "unix_socket_directories=%s", v->how->private_dir);
    if (!err && atoi(c->version) >= 17) /* logins and REINDEX would fire them */
        err = pfs_pg_settings_add(s, "event_triggers=off");
    return err ? err : pfs_pg_settings_add(s, "hba_file=%s/hba", v->work.s);
}

static int append(const struct pfs_converter *v, const char *file, const char *name,
                  const char *value)
{
    return pfs_pg_append_as_owner(&v->old, file,
                                  pfs_path("%s = '%s'\n", name, pfs_escaped(value, '\'').s).s);
}

static int append_all(const struct pfs_converter *v, const char *file,
                      const struct pfs_pg_settings *s)
{
    json_t *values = pfs_pg_values_of_line(s), *unused;
    const char *name;
    int err = 0;

    json_object_foreach(values, name, unused) {
        if (!err && strcmp(name, "config_file") != 0)
            err = append(v, file, name, pfs_pg_value(values, name, ""));
    }
    json_decref(values);
    return err;
}

static struct pfs_path config_of(const struct pfs_pg_cluster *c)
{
    return pfs_path(PFS_PG_UPGRADE_DIR "/%s.conf", c->version);
}

int pfs_conversion_raise_locks(const struct pfs_converter *v)
{
    static const char name[] = "max_locks_per_transaction";
    const int err = append(v, config_of(&v->old).s, name, v->max_locks);

    return err ? err : append(v, config_of(&v->new).s, name, v->max_locks);
}

/* This is a file since pg_upgrade limits the length of a server's command line. What a copy needs
 * depends on the user's settings, so those are written first. */
int pfs_conversion_configure(const struct pfs_converter *v, struct pfs_pg_cluster *c)
{
    const struct pfs_path file = config_of(c);
    struct pfs_pg_settings own = {0};
    int err = append(v, file.s, "include", v->how->cluster->config);

    strcpy(c->config, pfs_path("%s/%s", v->old.data, file.s).s);
    if (!err)
        err = append(v, file.s, "include", "auto.conf");
    if (!err)
        err = append_all(v, file.s, v->how->given);
    if (!err)
        err = append(v, file.s, "data_directory", c->data);
    if (!err)
        err = collect(v, c, &own);
    if (!err)
        err = append_all(v, file.s, &own);
    pfs_pg_settings_release(&own);
    return err ? pfs_context(err, "with Postgres %s", c->version) : 0;
}
