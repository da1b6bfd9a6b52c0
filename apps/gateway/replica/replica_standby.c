/* The setup that a replica's standby server needs, beyond that of an ordinary database's server. */
#include <stdlib.h>

#include "apps/cli/managers.h"
#include "apps/gateway/replica/replica_feed.h"
#include "apps/gateway/replica/replica_set.h"
#include "pg/policy/cluster_detach.h"
#include "pg/replica/pg_replica.h"

/* Feedback would let any client keep production's dead rows. Instead, replay waits for a query that
 * conflicts with it. The replica is then frozen, and another takes its place. */
int pfs_db_replica_add_defaults(struct pfs_pg_settings *s)
{
    return pfs_pg_settings_add_list(s, PFS_ARGS("hot_standby_feedback=off",
                                                "max_standby_streaming_delay=6h",
                                                "max_standby_archive_delay=6h"));
}

static int add_streaming(const struct pfs_pg_cluster *c, struct pfs_pg_settings *s)
{
    static const char *const needed[] = {("primary_conninfo=" PFS_FEED_CONNINFO),
                                         "primary_slot_name=",
                                         "wal_receiver_create_temp_slot=off",
                                         "wal_retrieve_retry_interval=500ms",
                                         "restore_command=",
                                         "restart_after_crash=off", /* it could go back in time */
                                         NULL};
    const int err = pfs_pg_settings_add_list(s, needed);

    return err || atoi(c->version) < 17 ? err
                                        : pfs_pg_settings_add(s, "sync_replication_slots=off");
}

int pfs_db_replica_prepare(const struct pfs_db *db, const struct pfs_pg_cluster *c)
{
    struct pfs_pg_replica_record record = pfs_pg_replica_record(db->record.from, PFS_PG_BY_GATEWAY);

    if (db->all->config.bindir)
        record.bindir = pfs_path("%s", c->bindir);
    return pfs_pg_replica_prepare(c, &record);
}

/* The source is checked again after the login: a restored primary has the same address. */
static int connect_feed(void *replica, struct pfs_pg_session **out)
{
    struct pfs_db_replica *r = replica;
    struct pfs_db_replica_source source;
    int err = pfs_db_replica_source_of(r, &source);

    pfs_pg_sql_close(&r->wal_hold);
    if (!err)
        err = pfs_pg_sql_open(&r->cluster, source.conninfo.s, out);
    return err ? err : pfs_db_replica_source_of(r, &source);
}

int pfs_db_replica_attach(struct pfs_db_replica *r, const struct pfs_pg_cluster *c,
                          struct pfs_pg_settings *s)
{
    struct pfs_db_replica_source source;
    struct pfs_pg_control control;
    int err = add_streaming(c, s);

    r->cluster = *c;
    r->cluster.sandbox = (struct pfs_pg_sandbox){0};
    if (!err)
        err = pfs_pg_cluster_control(c, PFS_PG_CONTROL_ALL, &control);
    if (!err)
        err = pfs_pg_replica_raise_limits(&control, s);
    if (!err) /* the sandbox doesn't cover a tablespace that is made later, outside the volume */
        err = pfs_pg_cluster_lock_tablespaces(c);
    if (!err)
        err = pfs_db_replica_source_of(r, &source);
    if (!err)
        err = pfs_pg_sql_hold_wal(&r->cluster, source.conninfo.s, &r->wal_hold);
    return err ? err : pfs_db_replica_feed_start(c->sandbox.network, connect_feed, r, &r->feed);
}
