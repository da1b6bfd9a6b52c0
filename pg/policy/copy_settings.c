/* A copy of a cluster has everything that its original has: its paths, scheduled jobs, and WAL that
 * must be recovered. These settings make a server on the copy recover that WAL before it accepts
 * connections, and run beside its original. */
#include "pg/policy/copy_settings.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/bytes.h"
#include "base/cpu_limit.h"
#include "base/proc_files.h"
#include "pg/cluster/database_files.h"
#include "pg/config/cluster_config.h"
#include "pg/config/prerequisites.h"
#include "pg/policy/cluster_detach.h"
#include "pg/policy/recovery_targets.h"
#include "pg/policy/tuning_rules.h"

#define LIBRARIES      "shared_preload_libraries"
#define PAGE_KB        8
#define BUFFERS_MIN_KB (UINT64_C(128) * 1024) /* what initdb gives a cluster */

/* --- separation from the original ------------------------------------------------------------- */

static const struct {
    const char *setting;
    int since, until; /* first and last major version that has the setting; 0: no limit */
} apart[] = {
    /* Huge pages and System V memory are limited, and the original needs them to restart. */
    {"huge_pages=off", 0, 0},
    {"shared_memory_type=mmap", 12, 0},
    {"min_dynamic_shared_memory=0", 14, 0},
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
    {"recovery_end_command=", 12, 0},
    {"recovery_min_apply_delay=0", 12, 0},
    {"primary_conninfo=", 12, 0},
    {"primary_slot_name=", 12, 0},
    {"promote_trigger_file=", 12, 15},
    {"recovery_target=", 12, 0}, /* except the timeline, which is that of the state */
    {"recovery_target_lsn=", 12, 0},
    {"recovery_target_name=", 12, 0},
    {"recovery_target_time=", 12, 0},
    {"recovery_target_xid=", 12, 0},
};

/* Extensions that act on their own. If they aren't loaded, these settings have no effect. */
static const char *const without_jobs[] = {
    "cron.launch_active_jobs=off",
    "timescaledb.max_background_workers=0",
    "citus.recover_2pc_interval=-1",
    NULL,
};

/* The configuration may refer to the original's files. */
static int add_paths(struct pfs_pg_settings *s, const struct pfs_pg_cluster *c)
{
    const int err = pfs_pg_settings_add(s, "data_directory=%s", c->data);

    return err ? err
               : pfs_pg_settings_add(s, "external_pid_file=%s/" PFS_PG_COPY_PID_FILE, c->data);
}

/* Whether a replica sets this itself. */
static bool is_for_streaming(const char *setting)
{
    return strstr(setting, "primary_") == setting || strcmp(setting, "recovery_end_command=") == 0;
}

/* WAL with page images is replayed without reading pages. Postgres would prefetch most of them all
 * the same, for the record after each image, and a new branch isn't in the kernel's cache. */
static int add_prefetch(struct pfs_pg_settings *s, const struct pfs_pg_cluster *c)
{
    struct pfs_pg_control control;

    if (atoi(c->version) < 15 || pfs_pg_cluster_control(c, PFS_PG_CONTROL_HEAD, &control) ||
        !control.full_page_writes)
        return 0;
    return pfs_pg_settings_add(s, "recovery_prefetch=off");
}

static int add_apart(struct pfs_pg_settings *s, const struct pfs_pg_cluster *c, bool streams)
{
    const int version = atoi(c->version);
    int err = add_paths(s, c);

    for (unsigned i = 0; i < sizeof(apart) / sizeof(*apart) && !err; i++)
        if (version >= apart[i].since && (!apart[i].until || version <= apart[i].until) &&
            !(streams && is_for_streaming(apart[i].setting)))
            err = pfs_pg_settings_add(s, "%s", apart[i].setting);
    return err ? err : add_prefetch(s, c);
}

/* --- libraries -------------------------------------------------------------------------------- */

/* Whether pg_cron knows cron.launch_active_jobs, which it does since version 1.6. */
static bool cron_obeys(const struct pfs_pg_cluster *c)
{
    char dir[PATH_MAX], path[PATH_MAX + 32], line[256];
    int major = 0, minor = 0;
    FILE *f;

    if (pfs_pg_cluster_ask(c, dir, sizeof(dir), "pg_config", "--sharedir", NULL))
        return false;
    snprintf(path, sizeof(path), "%s/extension/pg_cron.control", dir);
    f = fopen(path, "re");
    while (f && fgets(line, sizeof(line), f) &&
           sscanf(line, " default_version = '%d.%d", &major, &minor) != 2) {
    }
    if (f)
        fclose(f);
    return major > 1 || (major == 1 && minor >= 6);
}

/* Whether an item of a list names this library. It may have quotes, a path and an extension. */
static bool names(const char *item, size_t len, const char *library)
{
    char text[256];
    char *base;

    snprintf(text, sizeof(text), "%.*s", (int)len, item);
    base = strrchr(text, '/');
    base = base ? base + 1 : text + strspn(text, " \"");
    base[strcspn(base, " \".")] = '\0';
    return strcmp(base, library) == 0;
}

/* Libraries are loaded, so that their functions work. pg_partman_bgw has none, only a worker.
 * pglogical is always named here: that is how pfs_pg_subscription_kinds() learns of it.
 *
 * An old pg_cron would run its jobs here, or on the original, since each job has the port of the
 * server where it was created. Only a lack of workers stops it, so it is left out where workers are
 * wanted. given: the user's settings; NULL for a standby, which needs its primary's workers, and
 * whose subscriptions nobody has disconnected. */
static int add_libraries(struct pfs_pg_settings *s, const struct pfs_pg_cluster *c,
                         const struct pfs_pg_settings *given, bool runs_jobs)
{
    const char *cron = given ? pfs_pg_settings_find(given, "cron.launch_active_jobs") : NULL;
    const bool runs_cron = runs_jobs || (cron && strcmp(cron, "on") == 0);
    const char *workers = given ? pfs_pg_settings_find(given, "max_worker_processes") : "1";
    char all[2048], kept[2048 + 1] = "";
    size_t len = 0, n;
    bool is_named = false;
    int err;

    if (given && pfs_pg_settings_find(given, LIBRARIES))
        return 0;
    err = pfs_pg_cluster_setting(c, LIBRARIES, all, sizeof(all));
    for (const char *at = all; !err && *at; at += n + strspn(at + n, ", ")) {
        n = strcspn(at, ",");
        const bool old_cron = !runs_cron && names(at, n, "pg_cron") && !cron_obeys(c);
        const bool subscribes = names(at, n, "pglogical");
        const bool left_out = (!runs_jobs && names(at, n, "pg_partman_bgw")) ||
                              (subscribes && !given) || (old_cron && workers && atoi(workers) > 0);

        is_named |= left_out || subscribes;
        if (left_out)
            continue;
        len +=
            (size_t)snprintf(kept + len, sizeof(kept) - len, "%s%.*s", len ? "," : "", (int)n, at);
        if (old_cron)
            err = pfs_pg_settings_add(s, "max_worker_processes=0");
    }
    if (!err && given)
        err = pfs_pg_check_libraries(c, kept);
    return err || !is_named ? err : pfs_pg_settings_add(s, LIBRARIES "=%s", kept);
}

static bool may_have_workers(const struct pfs_pg_cluster *c, const char *dir)
{
    return pfs_pg_database_may_have_extension(c, dir, "pg_cron") ||
           pfs_pg_database_may_have_extension(c, dir, "pg_partman") ||
           pfs_pg_database_may_have_extension(c, dir, "pglogical");
}

int pfs_pg_job_settings(struct pfs_pg_settings *s, const struct pfs_pg_cluster *c,
                        const struct pfs_pg_settings *given, bool runs_jobs)
{
    const int err = runs_jobs ? 0 : pfs_pg_settings_add_list(s, without_jobs);

    return err ? err : add_libraries(s, c, given, runs_jobs);
}

int pfs_pg_job_settings_from_files(struct pfs_pg_settings *s, const struct pfs_pg_cluster *c)
{
    const int err = pfs_pg_settings_add_list(s, without_jobs);

    return err || !pfs_pg_any_database(c, may_have_workers)
               ? err
               : pfs_pg_settings_add(s, "max_worker_processes=0");
}

/* --- memory ----------------------------------------------------------------------------------- */

static uint64_t rest_of(uint64_t all, uint64_t used)
{
    return all > used ? all - used : 0;
}

uint64_t pfs_pg_copy_buffers_kb(uint64_t configured_kb, uint64_t total_kb, uint64_t available_kb)
{
    /* Buffers that the original hasn't touched yet still count as available. */
    const uint64_t usable_kb = pfs_min64(available_kb, rest_of(total_kb, configured_kb));

    if (configured_kb <= BUFFERS_MIN_KB || configured_kb <= usable_kb / 2)
        return configured_kb;
    return pfs_max64(usable_kb / 4, BUFFERS_MIN_KB);
}

uint64_t pfs_pg_available_kb(void)
{
    static const char info[] = "/proc/meminfo";
    const uint64_t kb = pfs_proc_number(info, "MemAvailable:", 10, UINT64_MAX);

    /* Mode 2, which Postgres's manual advises, refuses more than the commit limit. */
    if (pfs_proc_number("/proc/sys/vm/overcommit_memory", "", 10, 0) != 2)
        return kb;
    return pfs_min64(kb, rest_of(pfs_proc_number(info, "CommitLimit:", 10, UINT64_MAX),
                                 pfs_proc_number(info, "Committed_AS:", 10, UINT64_MAX)));
}

int pfs_pg_copy_memory(struct pfs_pg_settings *s, const struct pfs_pg_cluster *c)
{
    const uint64_t total_kb = pfs_memory_limit_bytes("") / 1024;
    uint64_t configured_kb, kb;
    char pages[32];
    const int err = pfs_pg_cluster_setting(c, "shared_buffers", pages, sizeof(pages));

    if (err)
        return err;
    configured_kb = strtoull(pages, NULL, 10) * PAGE_KB;
    kb = pfs_pg_copy_buffers_kb(configured_kb, total_kb, pfs_pg_available_kb());
    return kb == configured_kb
               ? 0
               : pfs_pg_settings_add(s, "shared_buffers=%lluMB", (unsigned long long)kb / 1024);
}

/* --- requirements of recovery ----------------------------------------------------------------- */

/* Recovery restores prepared transactions with their locks, so the limits must be at least as high
 * as they were. The copy may have another configuration, or the original may have had higher limits
 * on its command line. With an unknown version, Postgres itself says which one is too low. */
static int add_limits(struct pfs_pg_settings *s, const struct pfs_pg_cluster *c, bool hot)
{
    struct pfs_pg_control control;
    char configured[32];
    int err = pfs_pg_cluster_control(c, PFS_PG_CONTROL_HEAD, &control);

    for (unsigned i = 0; i < PFS_PG_LIMITS && !err; i++) {
        const struct pfs_pg_limit *had = &control.limits[i];

        if (had->value <= (hot ? 0 : had->built_in)) /* a hot standby insists on each */
            continue;
        if (!hot && strcmp(had->setting, "max_worker_processes") == 0) /* see add_libraries() */
            continue;
        err = pfs_pg_cluster_setting(c, had->setting, configured, sizeof(configured));
        if (!err && strtoul(configured, NULL, 10) < had->value)
            err = pfs_pg_settings_add(s, "%s=%u", had->setting, had->value);
    }
    return err;
}

/* Postgres doesn't start with a logical slot and a lower wal_level, and the higher one may have
 * been given for one start only. */
static int add_wal_level(struct pfs_pg_settings *s, const struct pfs_pg_cluster *c)
{
    struct pfs_pg_control control;
    int err;

    if (!pfs_pg_cluster_has_slots(c))
        return 0;
    err = pfs_pg_cluster_control(c, PFS_PG_CONTROL_HEAD, &control);
    return err || control.wal_level != PFS_PG_WAL_LOGICAL
               ? err
               : pfs_pg_settings_add(s, "wal_level=logical");
}

int pfs_pg_copy_settings(struct pfs_pg_settings *s, const struct pfs_pg_cluster *c,
                         const struct pfs_pg_settings *given)
{
    int err = add_apart(s, c, false);

    if (!err)
        err = add_limits(s, c, false);
    if (!err)
        err = add_wal_level(s, c);
    return err ? err : pfs_pg_tuning_add(s, c, given);
}

int pfs_pg_standby_settings(struct pfs_pg_settings *s, const struct pfs_pg_cluster *c, bool of_copy)
{
    int err = of_copy ? add_apart(s, c, true) : add_paths(s, c);

    if (!err && of_copy)
        err = pfs_pg_tuning_add(s, c, NULL);
    if (!err)
        err = pfs_pg_settings_add(s, "hot_standby=on");
    if (!err && atoi(c->version) >= 14)
        err = pfs_pg_settings_add(s, "recovery_init_sync_method=syncfs");
    if (!err && pfs_exists(c->data, "standby.signal") &&
        (err = pfs_pg_recovery_targets_cancel(s, c)) == 0)
        err = add_limits(s, c, true);
    return err;
}

int pfs_pg_original_settings(struct pfs_pg_settings *s, const struct pfs_pg_cluster *c)
{
    return pfs_exists(c->data, "standby.signal") ? add_limits(s, c, true) : 0;
}

void pfs_pg_allow_restore(struct pfs_pg_settings *s)
{
    unsigned kept = 0;

    for (unsigned i = 0; i < s->n; i++)
        if (strcmp(s->all[i], "restore_command=false") == 0)
            free(s->all[i]);
        else
            s->all[kept++] = s->all[i];
    s->n = kept;
}
