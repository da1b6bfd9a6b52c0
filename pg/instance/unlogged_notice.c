#include "pg/instance/unlogged_notice.h"

#include "base/beneath.h"
#include "base/human_text.h"
#include "pg/cluster/roles.h"
#include "pg/cluster/unlogged.h"
#include "pg/sql/sql.h"

#define NAMES_MAX 10

/* The sequence of an unlogged table is reset, too, but only one without a table is named. A
 * prepared transaction may hold a table's lock. */
static const char empty_sql[] =
    "set lock_timeout = '1s'; "
    "select format('%I.%s', current_database(), oid::regclass) from pg_class c "
    "where relpersistence = 'u' and (relkind = 'r' and pg_relation_size(oid) = 0 or "
    "relkind = 'S' and not exists (select from pg_depend where classid = c.tableoid and "
    "objid = c.oid and deptype in ('a', 'i'))) order by 1";

struct listing {
    const struct pfs_pg_cluster *cluster;
    const struct pfs_pg_server *server;
    struct pfs_path names;
    unsigned n;
};

bool pfs_pg_start_empties_unlogged(const struct pfs_pg_cluster *c)
{
    struct pfs_pg_control control;

    return pfs_exists(c->data, "recovery.signal") ||
           pfs_pg_cluster_control(c, PFS_PG_CONTROL_HEAD, &control) ||
           control.state != PFS_PG_SHUT_DOWN;
}

/* The role is named, since PGUSER may be meant for another server. */
static int connect_to(const struct listing *l, const char *database, struct pfs_pg_session **s)
{
    struct pfs_path more = {""};

    pfs_pg_conninfo_add(&more, "user", pfs_pg_role_choose(l->cluster, true).name);
    pfs_pg_conninfo_add(&more, "dbname", database);
    return pfs_pg_sql_open_local_with(l->cluster, l->server, more.s, s);
}

static int add_tables_of(struct listing *l, const char *database)
{
    struct pfs_pg_session *s;
    int err = connect_to(l, database, &s);

    if (!err)
        err = pfs_pg_sql_run(s, empty_sql, 0, NULL);
    for (int row = 0; !err && row < pfs_pg_sql_rows(s); row++)
        if (l->n++ < NAMES_MAX)
            l->names = pfs_path("%s%s%s", l->names.s, *l->names.s ? ", " : "",
                                pfs_shown(pfs_pg_sql_value(s, row, 0)));
    pfs_pg_sql_close(&s);
    return err;
}

static int add_tables(struct listing *l, const char *database_oids)
{
    struct pfs_pg_session *s;
    int err = connect_to(l, pfs_pg_sql_default_database(l->cluster).s, &s);

    if (!err)
        err = pfs_pg_sql_run(s,
                             "select datname from pg_database where datallowconn and "
                             "oid = any(string_to_array($1, ',')::oid[]) order by 1",
                             1, PFS_ARGS(database_oids));
    for (int row = 0; !err && row < pfs_pg_sql_rows(s); row++)
        err = add_tables_of(l, pfs_pg_sql_value(s, row, 0));
    pfs_pg_sql_close(&s);
    return err;
}

struct pfs_path pfs_pg_unlogged_notice(const struct pfs_pg_cluster *c,
                                       const struct pfs_pg_server *server)
{
    static const char warning[] =
        "warning: unlogged tables are empty in a copy, unless its original was shut down";
    struct listing l = {.cluster = c, .server = server};
    struct pfs_path oids;

    if (pfs_pg_unlogged_databases(c, &oids) == 0 && !*oids.s)
        return (struct pfs_path){""};
    if (!server || !*oids.s || add_tables(&l, oids.s))
        return pfs_path("%s", warning);
    if (l.n > NAMES_MAX)
        return pfs_path("%s: %s and %u more", warning, l.names.s, l.n - NAMES_MAX);
    return l.n ? pfs_path("%s: %s", warning, l.names.s) : (struct pfs_path){""};
}
