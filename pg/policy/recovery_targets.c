#include "pg/policy/recovery_targets.h"

#include <ctype.h>

#include "base/path.h"
#include "pg/config/cluster_config.h"

int pfs_pg_recovery_targets_cancel(struct pfs_pg_settings *s, const struct pfs_pg_cluster *c)
{
    char timeline[32];
    int err = pfs_pg_cluster_setting(c, "recovery_target_timeline", timeline, sizeof(timeline));

    if (!err && isdigit((unsigned char)*timeline))
        err = pfs_pg_settings_add(s, "recovery_target_timeline=current");
    if (err)
        return err;
    return pfs_pg_settings_add_list(
        s, PFS_ARGS("recovery_target=", "recovery_target_lsn=", "recovery_target_name=",
                    "recovery_target_time=", "recovery_target_xid=", "archive_cleanup_command="));
}
