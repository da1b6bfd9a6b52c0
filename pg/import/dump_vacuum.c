/* Analyzes and freezes a cluster that was just loaded. Otherwise each of its copies would do that
 * again: set hint bits at its first scan, vacuum, and so store its own version of every page. */
#include "base/cancel.h"
#include "pg/import/dump.h"
#include "pg/sql/sql_bulk.h"

static const char list_databases[] =
    "select datname from pg_database where datallowconn and datconnlimit <> -2";

static const char end_other_sessions[] =
    "select pg_terminate_backend(pid) from pg_stat_activity "
    "where backend_type = 'client backend' and pid <> pg_backend_pid() and pid <> $1";

/* Like autovacuum, it leaves out partitioned tables. Their partitions may be on other servers. */
static const char make_analyze[] =
    "select 'analyze ' || string_agg(oid::regclass::text, ', ') from pg_class "
    "where relkind in ('r', 'm') and relpersistence <> 't'";

/* A backend reports its last counts of changed rows while it exits, after its client has left. If
 * they came after our VACUUM or ANALYZE, autovacuum would take them for new changes. */
static int await_earlier_sessions(struct pfs_pg_session *s, const char *kept_pid)
{
    int err;

    while (!(err = pfs_pg_sql(s, end_other_sessions, kept_pid, NULL, 0)) &&
           pfs_pg_sql_rows(s) > 0 && !(err = pfs_canceled()))
        pfs_pg_pause();
    return err;
}

static int analyze(struct pfs_pg_session *s)
{
    const int err = pfs_pg_sql_runf(s, "%s", make_analyze);

    return err ? err : pfs_pg_sql_runf(s, "%s", pfs_pg_sql_value(s, 0, 0));
}

/* This comes after the analysis, which writes rows itself. From Postgres 14 on, VACUUM would
 * leave a few dead rows in place to spare the indexes. */
static int freeze(struct pfs_pg_session *s)
{
    const int version = pfs_pg_sql_version(s);
    const int err = version >= 12 ? pfs_pg_sql_runf(s, "analyze pg_statistic_ext_data") : 0;

    return err ? err
               : pfs_pg_sql_runf(s, "vacuum (freeze%s)", version >= 14 ? ", index_cleanup on" : "");
}

static int run_in_new_session(const struct pfs_dump *d, const char *database, const char *kept_pid,
                              int (*step)(struct pfs_pg_session *s))
{
    struct pfs_pg_session *s;
    int err = pfs_dump_connect(d, database, &s);

    if (!err)
        err = await_earlier_sessions(s, kept_pid);
    if (!err) /* VACUUM passes over rows whose commit isn't flushed; ANALYZE now flushes them all */
        err = pfs_pg_sql_runf(s, "set synchronous_commit = local");
    if (!err)
        err = step(s);
    pfs_pg_sql_close(&s);
    return err ? pfs_context(err, "vacuuming database %s", database) : 0;
}

int pfs_dump_vacuum(const struct pfs_dump *d)
{
    struct pfs_pg_session *list;
    char pid[16];
    int err = pfs_dump_connect(d, "postgres", &list);

    if (!err)
        err = pfs_pg_sql(list, "select pg_backend_pid()", NULL, pid, sizeof(pid));
    if (!err)
        err = pfs_pg_sql(list, list_databases, NULL, NULL, 0);
    for (int row = 0; !err && row < pfs_pg_sql_rows(list); row++) {
        const char *database = pfs_pg_sql_value(list, row, 0);

        err = run_in_new_session(d, database, pid, analyze);
        if (!err)
            err = run_in_new_session(d, database, pid, freeze);
    }
    pfs_pg_sql_close(&list);
    return err;
}
