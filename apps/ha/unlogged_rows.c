#include "apps/ha/unlogged_rows.h"

#include <sys/stat.h>

#include "pg/cluster/owner.h"
#include "pg/cluster/unlogged.h"

/* An empty table or index is as large as its init fork. */
static int find_unlogged_rows(void *unused, const char *dir, const char *name)
{
    const struct pfs_path path = pfs_path("%s/%s", dir, name);
    struct stat file, init;

    (void)unused;
    return stat(path.s, &file) == 0 && stat(pfs_path("%s_init", path.s).s, &init) == 0 &&
           file.st_size > init.st_size;
}

static int find_unlogged_rows_in(void *unused, const char *data, const char *name)
{
    return pfs_pg_unlogged_each(pfs_path("%s/%s", data, name).s, find_unlogged_rows, unused);
}

int pfs_ha_check_unlogged(const struct pfs_pg_cluster *primary, const struct pfs_consent *consent)
{
    pfs_pg_owner_begin(primary);
    const int found = pfs_pg_unlogged_each_dir(primary, find_unlogged_rows_in, NULL);

    pfs_pg_owner_end();
    if (found <= 0)
        return found;
    return pfs_consent_require(consent, "unlogged",
                               "unlogged tables would be emptied, since a standby doesn't have "
                               "their rows; ALTER TABLE ... SET LOGGED on the primary keeps them");
}
