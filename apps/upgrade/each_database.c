#include "apps/upgrade/each_database.h"

#include <string.h>

#include "base/human_text.h"
#include "base/notice.h"
#include "pg/sql/sql_bulk.h"

static int list_databases(const struct pfs_pg_cluster *c, const char *conninfo, json_t **out)
{
    struct pfs_pg_session *s;
    int err = pfs_pg_sql_open(c, conninfo, &s);

    if (!err)
        err = pfs_pg_sql(s, "select datname from pg_database where datallowconn", NULL, NULL, 0);
    *out = err ? NULL : pfs_pg_sql_keep(s);
    pfs_pg_sql_close(&s);
    return err;
}

int pfs_pg_each_database(const struct pfs_pg_cluster *c, const char *conninfo, const char *done,
                         pfs_pg_database_fn *visit, void *ctx)
{
    json_t *databases;
    int err = list_databases(c, conninfo, &databases);

    for (size_t i = 0; !err && i < json_array_size(databases); i++) {
        const char *name = pfs_pg_kept(databases, i, 0);
        struct pfs_path one = pfs_path("%s", conninfo);
        struct pfs_pg_session *s;

        pfs_pg_conninfo_add(&one, "dbname", name);
        err = pfs_pg_sql_open(c, one.s, &s); /* after a refusal, it takes any other database */
        if (!err && strcmp(pfs_pg_sql_database(s), name) == 0)
            err = visit(ctx, s);
        else if (!err)
            pfs_notice("warning: database %s refuses the role %s, so it isn't %s", pfs_shown(name),
                       pfs_pg_sql_user(s), done);
        pfs_pg_sql_close(&s);
    }
    json_decref(databases);
    return err;
}
