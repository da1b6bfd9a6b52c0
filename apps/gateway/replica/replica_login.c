/* Decides who may log in to a replica. A standby can't get a role of its own, and can't revoke
 * privileges as a copy does (database_role.h). So clients use a role of production, with its own
 * password, and a role that could reach the machine is refused. Rights to functions differ between
 * databases, so only one database is open. */
#include "apps/gateway/replica/replica_set.h"
#include "base/embed.h"

PFS_EMBED(role_objection, "apps/gateway/replica/replica_role.sql");

static int find_only_database(const struct pfs_db_login *l, struct pfs_path *name)
{
    struct pfs_pg_session *s = NULL;
    int err = pfs_db_open_as_admin(l, "template1", &s);

    if (!err)
        err = pfs_pg_sql(s,
                         "select datname from pg_database "
                         "where datallowconn and not datistemplate and datname <> 'postgres'",
                         NULL, name->s, sizeof(name->s));
    if (!err && pfs_pg_sql_rows(s) > 1)
        err = pfs_fail(PFS_EINVAL, "the cluster has several databases: choose one with --database");
    if (!*name->s)
        *name = pfs_path("postgres");
    pfs_pg_sql_close(&s);
    return err;
}

int pfs_db_replica_open_database(const struct pfs_db_login *l, const char *wanted,
                                 struct pfs_pg_session **out)
{
    struct pfs_path name = pfs_path("%s", wanted), scratch = {""};
    const int err = *wanted ? 0 : find_only_database(l, &name);

    if (err)
        return err;
    /* It goes into pg_hba.conf, as the names of roles do. */
    if (pfs_role_list_add(&scratch, name.s))
        return pfs_fail(PFS_EINVAL, "replicas can't serve a database whose name has commas, double "
                                    "quotes, control characters or a leading slash");
    return pfs_db_open_as_admin(l, name.s, out);
}

int pfs_db_replica_check_role(struct pfs_pg_session *s, const char *role)
{
    const int err = pfs_pg_sql(s, role_objection, role, NULL, 0);

    if (err || pfs_pg_sql_rows(s) == 0)
        return err;
    return pfs_fail(PFS_EACCES,
                    "role '%s' %s: replicas need an ordinary role of the primary, as made by "
                    "CREATE ROLE reader LOGIN PASSWORD '...'",
                    role, pfs_pg_sql_value(s, 0, 1));
}
