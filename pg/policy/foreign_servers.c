#include "pg/policy/foreign_servers.h"

#include <stdlib.h>

#include "base/embed.h"
#include "pg/cluster/owner.h"
#include "pg/config/config_values.h"
#include "pg/process/single_user.h"

PFS_EMBED(pfs_foreign_servers_sql, "pg/policy/foreign_servers.sql");

bool pfs_pg_foreign_servers_may_exist(const struct pfs_pg_cluster *c)
{
    return pfs_pg_any_database(c, pfs_pg_database_may_have_wrapper);
}

bool pfs_pg_foreign_servers_are_wanted(const struct pfs_pg_cluster *c,
                                       const struct pfs_pg_settings *given)
{
    json_t *values = NULL;
    const bool are_wanted =
        pfs_pg_values_read(c, given, &values) == 0 &&
        !pfs_pg_value_is_off(pfs_pg_value(values, PFS_PG_FOREIGN_SERVERS, "off"));

    json_decref(values);
    return are_wanted;
}

static int run(const struct pfs_pg_cluster *c, const struct pfs_pg_settings *s, const char *value)
{
    const struct pfs_path failure =
        pfs_path("the foreign servers and dblink could not be turned %s; Postgres said:", value);
    const struct pfs_pg_single single = {c, s, failure.s};
    const struct pfs_path sql = pfs_path("set " PFS_PG_FOREIGN_SERVERS " = %s\n%s", value,
                                         pfs_pg_single_line(pfs_foreign_servers_sql).s);
    char *output;
    const int err =
        pfs_pg_single_everywhere(&single, "", sql.s, pfs_pg_database_may_have_wrapper, &output);

    free(output);
    return err;
}

int pfs_pg_foreign_servers_turn_off(const struct pfs_pg_cluster *c, const struct pfs_pg_settings *s)
{
    int err;

    if (!pfs_pg_foreign_servers_may_exist(c))
        return 0;
    err = pfs_pg_append_as_owner(c, PFS_PG_DISCONNECTED_FOREIGN, "");
    return err ? err : run(c, s, "off");
}

int pfs_pg_foreign_servers_turn_on(const struct pfs_pg_cluster *c, const struct pfs_pg_settings *s)
{
    bool are_off;
    int err = pfs_check_exists(c->data, PFS_PG_DISCONNECTED_FOREIGN, &are_off);

    if (err || !are_off || (err = run(c, s, "on")))
        return err;
    return pfs_pg_remove_as_owner(c, PFS_PG_DISCONNECTED_FOREIGN);
}
