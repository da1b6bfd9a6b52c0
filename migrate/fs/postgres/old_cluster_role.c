#include "migrate/fs/postgres/old_cluster_role.h"

#include <stdlib.h>
#include <string.h>

#include "fs/postgres/markers.h"
#include "fs/tree/filelog.h"
#include "fs/tree/named_files.h"

int pfs_old_cluster_is_trial(struct pfs_tree *tree, uint64_t data, bool *out)
{
    char *last_start = NULL;
    int err = pfs_named_has(tree, data, PFS_PG_SOURCE_FILE, out);

    if (!err && *out && !(err = pfs_cluster_read_text(tree, data, "postmaster.opts", &last_start)))
        *out = !*last_start || strstr(last_start, "\"pagefs.instance=copy") ||
               strstr(last_start, "\"cron.launch_active_jobs=off");
    free(last_start);
    return err;
}

bool pfs_old_cluster_ran_as_claim(struct pfs_tree *tree, uint64_t data,
                                  const struct pfs_branch_role *branch)
{
    struct pfs_attr last_start;
    pfs_lsn lsn;

    return branch->is_claim && pfs_named_find(tree, data, "postmaster.opts", &last_start) == 0 &&
           last_start.ino && last_start.mtime_ns > branch->own_since_ns &&
           pfs_tree_file_lsn(tree, last_start.ino, &lsn) == 0 && lsn > branch->own_lsn;
}
