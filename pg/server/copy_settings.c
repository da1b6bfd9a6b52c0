/* A copy of a cluster has everything that its original has: the address of an archive, scheduled
 * jobs, and WAL that must be recovered. These settings make a server on it recover that before it
 * accepts connections, and leave other systems alone. */
#include "pg/server/copy_settings.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "pg/server/leftovers.h"

/* --- separation from the original ------------------------------------------------------------- */

static const struct {
    const char *setting;
    int since, until; /* first and last major version that has the setting; 0: no limit */
} apart[] = {
    {"archive_mode=off", 0, 0},           /* the archive belongs to the original */
    {"synchronous_standby_names=", 0, 0}, /* a copy has no standbys */
    {"synchronized_standby_slots=", 17, 0},
    /* They would use the original's replication slots on its publishers. */
    {"max_logical_replication_workers=0", 10, 0},
    /* Debian's directory is shared by all servers with the same path. */
    {"stats_temp_directory=pg_stat_tmp", 0, 14},
    {"bonjour=off", 0, 0}, /* don't announce it under the original's name */
    {"cluster_name=", 10, 0},
    {"logging_collector=off", 0, 0},
    {"log_destination=stderr", 0, 0},
    /* Recovery uses all WAL that is here, and nothing else. Connections are accepted only when it
     * is over, not during it, so clients see the requested state and can write. */
    {"hot_standby=off", 0, 0},
    /* It needn't sync each file first: no write becomes durable before an earlier one. */
    {"recovery_init_sync_method=syncfs", 14, 0},
    {"restore_command=false", 12, 0},
    {"archive_cleanup_command=", 12, 0},
    {"recovery_end_command=", 12, 0},
    {"recovery_min_apply_delay=0", 12, 0},
    {"primary_conninfo=", 12, 0},
    {"primary_slot_name=", 12, 0},
    {"recovery_target=", 12, 0}, /* except the timeline, which is that of the state */
    {"recovery_target_lsn=", 12, 0},
    {"recovery_target_name=", 12, 0},
    {"recovery_target_time=", 12, 0},
    {"recovery_target_xid=", 12, 0},
    /* Extensions that act on their own. If they aren't loaded, these settings have no effect. */
    {"cron.launch_active_jobs=off", 0, 0},
    {"timescaledb.max_background_workers=0", 0, 0},
    {"citus.recover_2pc_interval=-1", 0, 0},
};

/* The configuration may refer to the original's files. */
static int add_paths(struct pfs_pg_settings *s, const struct pfs_pg_cluster *c)
{
    const int err = pfs_pg_settings_add(s, "data_directory=%s", c->data);

    return err ? err : pfs_pg_settings_add(s, "external_pid_file=%s/pagefs-postgres.pid", c->data);
}

/* Whether a replica sets this itself. */
static bool is_for_streaming(const char *setting)
{
    return strstr(setting, "primary_") == setting || strcmp(setting, "recovery_end_command=") == 0;
}

static int add_apart(struct pfs_pg_settings *s, const struct pfs_pg_cluster *c, bool streams)
{
    const int version = atoi(c->version);
    int err = add_paths(s, c);

    for (unsigned i = 0; i < sizeof(apart) / sizeof(*apart) && !err; i++)
        if (version >= apart[i].since && (!apart[i].until || version <= apart[i].until) &&
            !(streams && is_for_streaming(apart[i].setting)))
            err = pfs_pg_settings_add(s, "%s", apart[i].setting);
    return err;
}

/* --- libraries -------------------------------------------------------------------------------- */

/* Whether pg_cron can be told to start no jobs, which it can since version 1.6. Older versions
 * would run the jobs here, or on the original, since each job has the port of the server where it
 * was created. */
static bool cron_obeys(const struct pfs_pg_cluster *c)
{
    char dir[PATH_MAX], path[PATH_MAX + 32], line[256];
    int major = 0, minor = 0;
    FILE *f;

    if (pfs_pg_cluster_ask(c, dir, sizeof(dir), "pg_config", "--sharedir", NULL))
        return false; /* then it isn't loaded at all */
    snprintf(path, sizeof(path), "%s/extension/pg_cron.control", dir);
    f = fopen(path, "re");
    while (f && fgets(line, sizeof(line), f) &&
           sscanf(line, " default_version = '%d.%d", &major, &minor) != 2) {
    }
    if (f)
        fclose(f);
    return major > 1 || (major == 1 && minor >= 6);
}

/* Whether a library must not be loaded, because it acts on its own and no setting prevents that.
 * name may have quotes, a path and an extension. */
static bool is_left_out(const struct pfs_pg_cluster *c, const char *name, size_t len)
{
    static const char *const all[] = {"pg_cron", "pg_partman_bgw", "pglogical"};
    char text[256];
    char *base;

    snprintf(text, sizeof(text), "%.*s", (int)len, name);
    base = strrchr(text, '/');
    base = base ? base + 1 : text + strspn(text, " \"");
    base[strcspn(base, " \".")] = '\0';
    for (unsigned i = 0; i < 3; i++)
        if (strcmp(base, all[i]) == 0)
            return i > 0 || !cron_obeys(c);
    return false;
}

static int add_libraries(struct pfs_pg_settings *s, const struct pfs_pg_cluster *c)
{
    char all[2048], kept[2048 + 1] = "";
    size_t len = 0, n;
    bool any = false;
    const int err = pfs_pg_cluster_setting(c, "shared_preload_libraries", all, sizeof(all));

    if (err)
        return err;
    for (const char *at = all; *at; at += n + strspn(at + n, ", ")) {
        n = strcspn(at, ",");
        if (is_left_out(c, at, n))
            any = true;
        else
            len += (size_t)snprintf(kept + len, sizeof(kept) - len, "%s%.*s", len ? "," : "",
                                    (int)n, at);
    }
    return any ? pfs_pg_settings_add(s, "shared_preload_libraries=%s", kept) : 0;
}

/* --- requirements of recovery ----------------------------------------------------------------- */

/* Recovery restores prepared transactions with their locks, so the limits must be at least as high
 * as they were. The copy may have another configuration, or the original may have had higher limits
 * on its command line. With an unknown version, Postgres itself says which one is too low. */
static int add_limits(struct pfs_pg_settings *s, const struct pfs_pg_cluster *c)
{
    struct pfs_pg_control control;
    char configured[32];
    int err = pfs_pg_cluster_control(c, PFS_PG_CONTROL_HEAD, &control);

    for (unsigned i = 0; i < PFS_PG_LIMITS && !err; i++) {
        const struct pfs_pg_limit *had = &control.limits[i];

        if (had->value <= had->built_in)
            continue;
        err = pfs_pg_cluster_setting(c, had->setting, configured, sizeof(configured));
        if (!err && strtoul(configured, NULL, 10) < had->value)
            err = pfs_pg_settings_add(s, "%s=%u", had->setting, had->value);
    }
    return err;
}

int pfs_pg_copy_settings(struct pfs_pg_settings *s, const struct pfs_pg_cluster *c)
{
    int err = add_apart(s, c, false);

    if (!err)
        err = add_libraries(s, c);
    return err ? err : add_limits(s, c);
}

int pfs_pg_standby_settings(struct pfs_pg_settings *s, const struct pfs_pg_cluster *c, bool of_copy)
{
    int err = of_copy ? add_apart(s, c, true) : add_paths(s, c);

    if (!err && of_copy)
        err = add_libraries(s, c);
    if (!err)
        err = pfs_pg_settings_add_list(
            s, PFS_ARGS("hot_standby=on", "recovery_init_sync_method=syncfs"));
    if (!err && pfs_exists(c->data, "standby.signal") && (err = pfs_pg_leftovers_cancel(s, c)) == 0)
        err = add_limits(s, c);
    return err;
}
