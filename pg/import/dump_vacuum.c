/* Analyzes and freezes a cluster that was just loaded. Otherwise each of its copies would do that
 * again: set hint bits at its first scan, vacuum, and so store its own version of every page. */
#include <string.h>

#include "base/cancel.h"
#include "base/notice.h"
#include "base/parallel.h"
#include "pg/import/dump.h"
#include "pg/import/dump_jobs.h"
#include "pg/sql/sql_bulk.h"

static const char list_databases[] =
    "select datname from pg_database where datallowconn and datconnlimit <> -2";

static const char end_other_sessions[] =
    "select pg_terminate_backend(pid) from pg_stat_activity "
    "where backend_type = 'client backend' and pid <> pg_backend_pid() and pid <> $1";

/* Deals the tables out by size into $1 lists. Like autovacuum, it leaves out partitioned tables.
 * Their partitions may be on other servers. */
static const char deal_tables[] =
    "select string_agg(name, ', ' order by place) from (select oid::regclass::text as name, "
    "row_number() over (order by pg_relation_size(oid) desc) as place from pg_class "
    "where relkind in ('r', 'm') and relpersistence <> 't') tables group by place % $1::int";

/* One command for all tables of a database, which several sessions share. */
struct pass {
    const struct pfs_dump *dump;
    const char *database, *command;
    struct pfs_pg_session *first; /* it runs the first list */
    json_t *lists;
};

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

/* VACUUM passes over rows whose commit isn't flushed; with this setting, ANALYZE flushes them. */
static int open_session(const struct pass *p, struct pfs_pg_session **out)
{
    const int err = pfs_dump_connect(p->dump, p->database, out);

    return err ? err : pfs_pg_sql_runf(*out, "set synchronous_commit = local");
}

/* ANALYZE evaluates the expressions of statistics, which no row had to pass before. The classes are
 * those of data exceptions and of PL/pgSQL. */
static bool is_fault_of_data(const struct pfs_pg_session *s)
{
    return !strncmp(pfs_pg_sql_state(s), "22", 2) || !strncmp(pfs_pg_sql_state(s), "P0", 2);
}

static int run_list(void *pass, unsigned i)
{
    const struct pass *p = pass;
    struct pfs_pg_session *own = NULL;
    int err = i > 0 ? open_session(p, &own) : 0;

    if (!err)
        err =
            pfs_pg_sql_runf(own ? own : p->first, "%s %s", p->command, pfs_pg_kept(p->lists, i, 0));
    if (err == PFS_EIO && is_fault_of_data(own ? own : p->first)) {
        pfs_notice("warning: some tables of database %s lack statistics; ANALYZE has failed: %s",
                   p->database, pfs_err_message());
        err = 0;
    }
    pfs_pg_sql_close(&own);
    return err;
}

/* before: a statement that comes first, or NULL. */
static int run_pass(struct pass *p, const char *kept_pid, const char *before)
{
    int err = open_session(p, &p->first);

    if (!err)
        err = await_earlier_sessions(p->first, kept_pid);
    if (!err && before)
        err = pfs_pg_sql_runf(p->first, "%s", before);
    if (!err)
        err = pfs_pg_sql(p->first, deal_tables, pfs_path("%u", pfs_dump_workers()).s, NULL, 0);
    if (!err) {
        const unsigned n = (unsigned)pfs_pg_sql_rows(p->first);

        p->lists = pfs_pg_sql_keep(p->first);
        err = pfs_parallel(n, n, run_list, p);
        json_decref(p->lists);
    }
    pfs_pg_sql_close(&p->first);
    return err;
}

/* Freezing comes after the analysis, which writes rows itself. From Postgres 14 on, VACUUM would
 * leave a few dead rows in place to spare the indexes. */
static int vacuum_database(const struct pfs_dump *d, const char *database, const char *kept_pid,
                           int version)
{
    struct pass pass = {.dump = d, .database = database, .command = "analyze"};
    int err = run_pass(&pass, kept_pid, NULL);

    pass.command = version >= 14 ? "vacuum (freeze, index_cleanup on)" : "vacuum (freeze)";
    if (!err)
        err = run_pass(&pass, kept_pid, version >= 12 ? "analyze pg_statistic_ext_data" : NULL);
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
    for (int row = 0; !err && row < pfs_pg_sql_rows(list); row++)
        err = vacuum_database(d, pfs_pg_sql_value(list, row, 0), pid, pfs_pg_sql_version(list));
    pfs_pg_sql_close(&list);
    return err;
}
