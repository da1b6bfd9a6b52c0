#include "apps/ha/unlogged_rows.h"

#include "pg/cluster/unlogged.h"

static int is_found(void *ctx, const char *data, const char *name)
{
    (void)ctx, (void)data, (void)name;
    return true;
}

int pfs_ha_check_unlogged(const struct pfs_pg_cluster *primary, const struct pfs_consent *consent)
{
    const int found = pfs_pg_unlogged_each_with_rows(primary, is_found, NULL);

    if (found <= 0)
        return found;
    return pfs_consent_require(consent, "unlogged",
                               "unlogged tables would be emptied, since a standby doesn't have "
                               "their rows; ALTER TABLE ... SET LOGGED on the primary keeps them");
}
