#include "pg/history/live_server.h"

#include <string.h>

#include "pg/cluster/pg_place.h"
#include "pg/history/side.h"

int pfs_live_server_find(const char *volume, const char *branch, const struct pfs_pg_options *o,
                         struct pfs_live_server *out)
{
    const char *name = out->branch.s;
    struct pfs_pg_place place = {0};
    struct pfs_path root;
    char standby[4];
    int err = pfs_pg_place_open(volume, &place);

    out->sql = NULL;
    if (!err) {
        out->branch = pfs_path("%s", branch ? branch : pfs_pg_place_default(&place));
        err = pfs_pg_place_cluster(&place, name, o, &root, &out->cluster);
    }
    pfs_pg_place_close(&place);
    if (err)
        return err;
    pfs_pg_server_look(out->cluster.data, &out->server);
    if (!out->server.pid)
        return pfs_fail(PFS_ENOENT,
                        "no server runs on %s on this machine; start one with `pagefs pg start %s`",
                        name, name);
    if ((err = pfs_pg_sql_open_local(&out->cluster, &out->server, &out->sql)) ||
        (err = pfs_pg_sql(out->sql, "select pg_is_in_recovery()", NULL, standby, sizeof(standby))))
        return pfs_context(err, "the server on %s", name);
    if (*standby == 't')
        return pfs_fail(PFS_EROFS, "the server on %s is a standby", name);
    if (!pfs_pg_sql_is_superuser(out->sql))
        return pfs_fail(PFS_EACCES, "%s is no superuser; PGUSER chooses another role",
                        pfs_pg_sql_user(out->sql));
    return 0;
}

int pfs_live_server_enter(const struct pfs_live_server *live, const char *database,
                          struct pfs_pg_session **out)
{
    struct pfs_path conninfo =
        pfs_path("%s hostaddr='' target_session_attrs=any", pfs_pg_conninfo_local(&live->server).s);
    int err;

    pfs_pg_conninfo_add(&conninfo, "dbname", database);
    if ((err = pfs_pg_sql_open(&live->cluster, conninfo.s, out)))
        return pfs_context(err, "the server on %s", live->branch.s);
    if (strcmp(pfs_pg_sql_database(*out), database) != 0)
        return pfs_fail(PFS_ENOENT, "database %s doesn't exist on %s, or allows no connections",
                        database, live->branch.s);
    pfs_pg_sql_on_wait(*out, pfs_pg_sides_renew, NULL);
    return 0;
}

/* Only a commit that has written WAL flushes it. A row lock does, and changes nothing. */
int pfs_live_server_flush(struct pfs_live_server *live)
{
    return pfs_pg_sql_run(live->sql,
                          "begin read write; set local synchronous_commit = local; "
                          "select from pg_am limit 1 for key share; commit",
                          0, NULL);
}
