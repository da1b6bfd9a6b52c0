#include "apps/upgrade/statistics.h"

#include "apps/upgrade/each_database.h"
#include "base/human_text.h"
#include "base/notice.h"
#include "base/progress.h"
#include "pg/sql/sql_bulk.h"

/* A target of 3 reads at most 900 pages of a table, however large that is. */
#define SMALL_SAMPLE "set default_statistics_target = 3; set vacuum_cost_delay = 0"

/* Partitions are analyzed with their parent, which autovacuum never analyzes. */
static const char tables_sql[] =
    "select oid::regclass from pg_class where relkind in ('r', 'm', 'p') and not relispartition "
    "and relpersistence <> 't' and (oid >= 16384 or $1::bool) order by oid < 16384, relpages";

static const char extensions_sql[] =
    "select string_agg(format('ALTER EXTENSION %I UPDATE;', name), ' ' order by name) "
    "from pg_available_extensions where installed_version <> default_version";

static int report_extensions(struct pfs_pg_session *s)
{
    const int err = pfs_pg_sql(s, extensions_sql, NULL, NULL, 0);

    if (!err && *pfs_pg_sql_value(s, 0, 0))
        pfs_notice("Database %s has extensions with newer versions. When it suits you: %s",
                   pfs_shown(pfs_pg_sql_database(s)), pfs_pg_sql_value(s, 0, 0));
    return err;
}

/* A table may have been dropped, or have an index whose function fails. */
static int analyze_table(struct pfs_pg_session *s, const char *table, bool is_full)
{
    const int err = pfs_pg_sql_runf(s, "analyze %s", table);

    if (err != PFS_EIO || !*pfs_pg_sql_state(s))
        return err;
    if (is_full)
        pfs_notice("warning: ANALYZE %s fails in database %s: %s", pfs_shown(table),
                   pfs_shown(pfs_pg_sql_database(s)), pfs_pg_sql_primary_message(s));
    return 0;
}

static int analyze_database(void *ctx, struct pfs_pg_session *s)
{
    const bool is_full = *(const bool *)ctx;
    struct pfs_progress progress;
    json_t *tables;
    int err = is_full ? report_extensions(s) : pfs_pg_sql_run(s, SMALL_SAMPLE, 0, NULL);

    if (!err)
        err = pfs_pg_sql(s, tables_sql, is_full ? "t" : "f", NULL, 0);
    if (err)
        return err;
    tables = pfs_pg_sql_keep(s);
    pfs_progress_start(&progress, true);
    for (size_t i = 0; !err && i < json_array_size(tables); i++) {
        pfs_progress_count(&progress, i, json_array_size(tables), "tables analyzed");
        err = analyze_table(s, pfs_pg_kept(tables, i, 0), is_full);
    }
    pfs_progress_clear(&progress);
    json_decref(tables);
    return err;
}

int pfs_pg_analyze_all(const struct pfs_pg_cluster *c, const char *conninfo, bool is_full)
{
    return pfs_pg_each_database(c, conninfo, "analyzed", analyze_database, &is_full);
}
