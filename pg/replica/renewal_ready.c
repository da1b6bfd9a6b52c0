#include "pg/replica/renewal_ready.h"

#include <string.h>

#include "base/cancel.h"
#include "base/clock.h"

static const struct {
    const char *condition, *reason;
} obstacles[] = {
    {"not pg_has_role('pg_read_all_stats', 'usage')",
     "pagefs logs in to it as a role that can't see its sessions"},
    {"not pg_is_in_recovery()", "it was promoted"},
    {"current_setting('recovery_min_apply_delay') <> '0'",
     "it is delayed by recovery_min_apply_delay, and a fresh one wouldn't be"},
    {"pg_is_wal_replay_paused()",
     "its replay is paused; if a raised limit has caused that, stop and start it"},
    {"exists (select from pg_replication_slots)", "it has replication slots, which would be lost"},
    {"exists (select from pg_stat_replication)", "a standby or a backup reads its WAL"},
    {"current_setting('archive_mode') = 'always' and current_setting('archive_command') || "
     "coalesce(current_setting('archive_library', true), '') <> ''",
     "it archives WAL (archive_mode=always), and a fresh one could leave a gap"},
    {"not exists (select from pg_stat_wal_receiver where status = 'streaming')",
     "it isn't streaming from its primary"},
};

int pfs_pg_renewal_check_server(struct pfs_pg_session *replica)
{
    for (size_t i = 0; i < sizeof(obstacles) / sizeof(*obstacles); i++) {
        const struct pfs_path query = pfs_path("select %s", obstacles[i].condition);
        char holds[2];
        const int err = pfs_pg_sql(replica, query.s, NULL, holds, sizeof(holds));

        if (err)
            return err;
        if (*holds != 'f')
            return pfs_fail(PFS_EBUSY, "%s", obstacles[i].reason);
    }
    return 0;
}

int pfs_pg_renewal_check_clients(struct pfs_pg_session *replica, bool ends_idle)
{
    const int err = pfs_pg_sql(replica,
                               "select count(*) > 0, bool_or(state is distinct from 'idle') "
                               "from pg_stat_activity "
                               "where backend_type = 'client backend' and pid <> pg_backend_pid()",
                               NULL, NULL, 0);

    if (err)
        return err;
    if (*pfs_pg_sql_value(replica, 0, 1) == 't')
        return pfs_fail(PFS_EBUSY, "a query or a transaction is running on it");
    if (*pfs_pg_sql_value(replica, 0, 0) == 't' && !ends_idle)
        return pfs_fail(PFS_EBUSY,
                        "clients are connected to it; --end-idle-sessions would disconnect them");
    return 0;
}

static int count_transactions(struct pfs_pg_session *s, struct pfs_path *count)
{
    const int err = pfs_pg_sql(s, "select pg_stat_clear_snapshot()", NULL, NULL, 0);

    if (err)
        return err;
    return pfs_pg_sql(s, "select sum(xact_commit + xact_rollback) from pg_stat_database", NULL,
                      count->s, sizeof(count->s));
}

/* A session reports nothing while it is in a transaction, so ours isn't counted. */
int pfs_pg_renewal_check_unused(struct pfs_pg_session *replica, uint64_t span_ms)
{
    const uint64_t until_ms = pfs_mono_ms() + span_ms;
    struct pfs_path before = {""}, after = {""};
    int err = pfs_pg_sql(replica, "begin isolation level read committed", NULL, NULL, 0);

    if (!err)
        err = count_transactions(replica, &before);
    for (; !err && pfs_mono_ms() < until_ms; pfs_pg_pause())
        err = pfs_canceled();
    if (!err)
        err = count_transactions(replica, &after);
    if (!err)
        err = pfs_pg_sql(replica, "commit", NULL, NULL, 0);
    if (err || strcmp(before.s, after.s) == 0)
        return err;
    return pfs_fail(PFS_EBUSY, "clients keep connecting to it; with --end-idle-sessions it would "
                               "be restarted even so");
}
