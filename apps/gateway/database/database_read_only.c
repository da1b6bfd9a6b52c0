/* A read-only database's server is a hot standby without a primary. Postgres assigns no transaction
 * ids in recovery, so no setting, function or privilege lets a session write. Only pg_promote()
 * would, which no role of the database may call (database_role.h, rule 2). */
#include <errno.h>
#include <string.h>
#include <sys/stat.h>

#include "apps/gateway/database/database_impl.h"
#include "pg/cluster/owner.h"
#include "pg/cluster/unlogged.h"
#include "pg/config/cluster_config.h"
#include "pg/process/server.h"

bool pfs_db_can_stand_by(const struct pfs_pg_cluster *c)
{
    struct pfs_pg_control control;

    return pfs_pg_cluster_control(c, PFS_PG_CONTROL_HEAD, &control) == 0 &&
           control.wal_level != PFS_PG_WAL_MINIMAL &&
           (control.state == PFS_PG_SHUT_DOWN || control.state == PFS_PG_SHUT_DOWN_IN_RECOVERY);
}

int pfs_db_allow_standby(const struct pfs_pg_cluster *c, struct pfs_pg_settings *s)
{
    const char *level = pfs_pg_settings_find(s, "wal_level");
    char configured[32];
    const int err = pfs_pg_cluster_setting(c, "wal_level", configured, sizeof(configured));

    if (err || strcasecmp(level ? level : configured, "minimal") != 0)
        return err;
    return pfs_pg_settings_add(s, "wal_level=replica");
}

int pfs_db_stand_by(const struct pfs_pg_cluster *c, struct pfs_pg_settings *s)
{
    /* No WAL will ever arrive, and each poll for WAL would leave a line in the log. */
    static const char *const standby[] = {"hot_standby=on", "recovery_target_timeline=current",
                                          "restore_command=", "wal_retrieve_retry_interval=1d",
                                          NULL};
    int err = pfs_pg_settings_add_list(s, standby);

    if (!err)
        err = pfs_pg_append_as_owner(c, "standby.signal", "");
    return err ? err : pfs_pg_remove_as_owner(c, "recovery.signal");
}

int pfs_db_check_standby(const struct pfs_pg_cluster *c)
{
    struct pfs_pg_control control;
    const int err = pfs_pg_cluster_control(c, PFS_PG_CONTROL_HEAD, &control);

    if (err || control.state == PFS_PG_IN_ARCHIVE_RECOVERY)
        return err;
    return pfs_fail(PFS_EIO, "the server has left recovery, so it wouldn't be read-only: remove "
                             "recovery targets from the gateway's --set");
}

/* --- unlogged tables -------------------------------------------------------------------------- */

/* An empty table or index is as large as its init fork. */
static int check_unlogged_file(void *ctx, const char *dir, const char *name)
{
    const struct pfs_path path = pfs_path("%s/%s", dir, name);
    struct stat file, init;

    (void)ctx;
    if (lstat(path.s, &file) != 0 || lstat(pfs_path("%s_init", path.s).s, &init) != 0)
        return errno == ENOENT ? 0 : pfs_fail_errno(errno, "%s", path.s); /* not a main fork */
    if (file.st_size <= init.st_size)
        return 0;
    return pfs_fail(PFS_EBUSY, "the database has unlogged tables, which a read-only server would "
                               "empty: use ALTER TABLE ... SET LOGGED, or truncate them");
}

static int check_unlogged_dir(void *ctx, const char *data, const char *name)
{
    return pfs_pg_unlogged_each(pfs_path("%s/%s", data, name).s, check_unlogged_file, ctx);
}

static int check_unlogged(const struct pfs_pg_cluster *c)
{
    return pfs_pg_unlogged_each_dir(c, check_unlogged_dir, NULL);
}

int pfs_db_check_no_unlogged_rows(const struct pfs_pg_cluster *c)
{
    return pfs_pg_owner_run(c, check_unlogged);
}
