#include "pg/policy/stale_views.h"

#include <stdlib.h>

#include "base/embed.h"
#include "fs/postgres/markers.h"
#include "pg/cluster/owner.h"
#include "pg/process/single_user.h"

PFS_EMBED(pfs_stale_views_sql, "pg/policy/stale_views.sql");

bool pfs_pg_views_are_stale(const struct pfs_pg_cluster *c)
{
    return pfs_exists(c->data, PFS_PG_STALE_VIEWS_MARK);
}

/* A follower has few databases, so it isn't worth reading their files first. */
static bool may_have_views(const struct pfs_pg_cluster *c, const char *database_dir)
{
    (void)c, (void)database_dir;
    return true;
}

int pfs_pg_views_refresh(const struct pfs_pg_cluster *c, const struct pfs_pg_settings *s)
{
    const struct pfs_pg_single single = {
        c, s, "the follower's materialized views could not be refreshed; Postgres said:"};
    char *output;

    if (!pfs_pg_views_are_stale(c))
        return 0;
    const int err = pfs_pg_single_everywhere(&single, "", pfs_pg_single_line(pfs_stale_views_sql).s,
                                             may_have_views, &output);

    free(output);
    return err ? err : pfs_pg_remove_as_owner(c, PFS_PG_STALE_VIEWS_MARK);
}
