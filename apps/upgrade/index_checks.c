#include "apps/upgrade/index_checks.h"

#include <stdlib.h>

#include "base/json_fields.h"
#include "pg/sql/sql_bulk.h"
#include "pg/sql/sql_states.h"

/* Each check is a transaction that is rolled back. It fires no event triggers. */
#define BEGIN "begin; set local session_replication_role = replica; "

bool pfs_index_is_servers_fault(const struct pfs_pg_session *s, int err)
{
    return err != PFS_EIO || !*pfs_pg_sql_state(s) ||
           PFS_PG_FAILED_WITH(s, err, PFS_SQL_CONNECTION_EXCEPTION, PFS_SQL_INSUFFICIENT_RESOURCES,
                              PFS_SQL_OPERATOR_INTERVENTION, PFS_SQL_SYSTEM_ERROR);
}

static int end_check(struct pfs_pg_session *s, int err)
{
    return err && pfs_index_is_servers_fault(s, err) ? err : pfs_pg_sql_run(s, "rollback", 0, NULL);
}

/* --- the entries ------------------------------------------------------------------------------ */

/* Postgres 13 can't scan a range of tids, but only a list. A page has at most 291 rows. */
static const char *rows_of_page(const struct pfs_pg_session *s)
{
    if (pfs_pg_sql_version(s) >= 14)
        return "ctid > format('(%s,0)', pagefs_page)::tid "
               "and ctid < format('(%s,0)', pagefs_page + 1)::tid";
    return "ctid = any (array(select format('(%s,%s)', pagefs_page, n)::tid "
           "from generate_series(1, 291) n))";
}

/* The digest is a sum of the hashes of rows, so their order doesn't matter. $1 has the pages. */
static int make_query(const struct pfs_pg_session *s, const struct pfs_index_source *i, char **out)
{
    static const char each_page[] =
        "(select generate_series((r->>0)::bigint, (r->>1)::bigint) as pagefs_page "
        "from json_array_elements($1) r) pages, lateral ";

    if (asprintf(out,
                 "select coalesce(sum(part), 0) from %s"
                 "(select sum(hashtextextended(row(%s)::text collate \"C\", 0)) as part "
                 "from only %s where %s and (%s)) parts",
                 i->pages ? each_page : "", i->values, i->table,
                 i->pages ? rows_of_page(s) : "true", i->predicate) < 0) {
        *out = NULL;
        return pfs_fail(PFS_ENOMEM, "out of memory");
    }
    return 0;
}

/* The index's functions may be anybody's code, so they run as the table's owner, as they do for
 * REINDEX. Unlike SET ROLE, a security definer can't be left. Before Postgres 17, such functions
 * may rely on the session's search_path. */
static int create_function(struct pfs_pg_session *s, const struct pfs_index_source *i,
                           const char *query)
{
    int err = pfs_pg_sql_run(s, "select quote_literal($1)", 1, PFS_ARGS(query));

    if (!err)
        err = pfs_pg_sql_runf(s,
                              "set local check_function_bodies = off; "
                              "create function pg_temp.digest(json) returns numeric language sql "
                              "stable security definer set search_path = public, %s as %s; "
                              "alter function pg_temp.digest(json) owner to %s",
                              i->schema, pfs_pg_sql_value(s, 0, 0), i->owner);
    if (!err && i->forces_row_security)
        err = pfs_pg_sql_runf(s, "alter table %s no force row level security", i->table);
    return err;
}

int pfs_index_digest(struct pfs_pg_session *s, const struct pfs_index_source *source,
                     struct pfs_index_digest *out)
{
    char *query, *pages = source->pages ? json_dumps(source->pages, JSON_COMPACT) : NULL;
    int err = make_query(s, source, &query);

    if (!err && source->pages && !pages)
        err = pfs_fail(PFS_ENOMEM, "out of memory");
    if (!err)
        err = pfs_pg_sql_run(s, BEGIN, 0, NULL);
    if (!err)
        err = create_function(s, source, query);
    /* The rows must come from the table, and not from the index that is in doubt. */
    if (!err)
        err = pfs_pg_sql_runf(s,
                              "set transaction read only; set local enable_indexscan = off; "
                              "set local enable_indexonlyscan = off; "
                              "set local enable_bitmapscan = off; set local enable_tidscan = on; "
                              "set local enable_seqscan = %s",
                              source->pages ? "off" : "on");
    if (!err)
        err = pfs_pg_sql_run(s, "select pg_temp.digest($1)", 1, (const char *[]){pages});
    PFS_SET_TEXT(out->text, err ? "" : pfs_pg_sql_value(s, 0, 0));
    free(query);
    free(pages);
    return end_check(s, err);
}

/* --- the order -------------------------------------------------------------------------------- */

/* The function is declared here since the database may have an old version of the extension, or
 * none. Its arguments are heapallindexed and checkunique; before Postgres 17, it ignores both. */
int pfs_index_check_order(struct pfs_pg_session *s, const char *index, enum pfs_index_order *out)
{
    int err = pfs_pg_sql_run(s,
                             BEGIN "create function pg_temp.check_index(regclass, bool, bool) "
                                   "returns void language c strict as 'amcheck', 'bt_index_check'",
                             0, NULL);

    *out = PFS_INDEX_UNCHECKED;
    if (err == PFS_EIO) /* amcheck isn't installed */
        return end_check(s, 0);
    if (!err)
        err = pfs_pg_sql_run(s, "select pg_temp.check_index($1, false, true)", 1, PFS_ARGS(index));
    if (!err)
        *out = PFS_INDEX_SORTED;
    if (PFS_PG_FAILED_WITH(s, err, PFS_SQL_DATA_CORRUPTED, PFS_SQL_INDEX_CORRUPTED))
        *out = PFS_INDEX_UNSORTED;
    return end_check(s, err);
}
