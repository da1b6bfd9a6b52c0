#include "apps/gateway/start_settings.h"

#include <stdlib.h>
#include <string.h>

#include "apps/gateway/replica/replica_set.h"
#include "pg/config/cluster_config.h"
#include "pg/history/mask_guard.h"
#include "pg/sandbox/isolation.h"

/* A new copy isn't recorded as masked yet, and a mask of pagefs 0.5 has left no id. */
static int announce_masking(const struct pfs_db *db, const struct pfs_pg_cluster *c,
                            struct pfs_pg_settings *s)
{
    const uint64_t id = pfs_masking_read(c->data);

    if (!id && !pfs_db_is_masked(db))
        return 0;
    return pfs_pg_settings_add(s, "%s", pfs_masking_setting(id).s);
}

/* The operator's settings, and then the database's, come between those that are only wise and
 * those that are needed. The port ends a slow login before Postgres does so silently. */
int pfs_db_choose_settings(const struct pfs_db *db, enum pfs_db_purpose purpose,
                           const struct pfs_pg_cluster *c, const char *hba_file,
                           struct pfs_pg_settings *s)
{
    static const char *const small[] = {"wal_buffers=-1", "autovacuum_work_mem=64MB",
                                        "pg_prewarm.autoprewarm=off", "authentication_timeout=70s",
                                        NULL};
    static const char *const needed[] = {(PFS_PG_ISOLATED "=on"),
                                         "listen_addresses=",
                                         ("port=" PFS_DB_PORT),
                                         "unix_socket_group=",
                                         "unix_socket_permissions=0700",
                                         "ident_file=/dev/null",
                                         "ssl=off",
                                         "archive_command=", /* all may read it: it can have keys */
                                         "update_process_title=on", /* for activity.h */
                                         NULL};
    const char *const *given = db->all->config.settings;
    const struct pfs_db_settings own =
        pfs_db_settings_within(&db->record.settings, &db->all->config.limits);
    int err;

    if ((err = pfs_pg_settings_add_list(s, small)) ||
        (db->replica && (err = pfs_db_replica_add_defaults(s))) ||
        (given && (err = pfs_pg_settings_add_list(s, given))) ||
        (err = pfs_db_settings_add(&own, s)) || (err = pfs_pg_settings_add_list(s, needed)) ||
        (err = pfs_pg_settings_add(s, "unix_socket_directories=%s", pfs_db_socket_dir(db).s)) ||
        (err = pfs_pg_settings_add(s, "hba_file=%s", hba_file)) ||
        (atoi(c->version) <= 16 && (err = pfs_pg_settings_add(s, "db_user_namespace=off"))))
        return err;
    return purpose == PFS_DB_TO_MASK ? pfs_pg_settings_add(s, "autovacuum=off")
                                     : announce_masking(db, c, s);
}

/* A copy starts with the limits in its control file if those are higher than the configured ones.
 * So a limit that the database no longer has would stay, unless one start names the lower value. */
int pfs_db_restore_limits(const struct pfs_db *db, struct pfs_pg_instance *i)
{
    int err = 0;

    for (int k = 0; db->old_settings && k < PFS_DB_SETTINGS && !err; k++) {
        const char *name = pfs_db_setting_name(k);
        const bool is_limit = strncmp(name, "max_", 4) == 0;
        char configured[32];

        if (!is_limit || !db->old_settings->of[k].is_set || pfs_pg_settings_find(i->given, name))
            continue;
        if (!(err = pfs_pg_cluster_setting(i->cluster, name, configured, sizeof(configured))))
            err = pfs_pg_settings_add(&i->settings, "%s=%s", name, configured);
    }
    return err;
}
