#include "migrate/pg/instance/old_original.h"

#include <sys/stat.h>

#include "base/clock.h"
#include "base/json.h"
#include "pg/cluster/postmaster_files.h"

bool pfs_old_original_ran_here(const struct pfs_pg_cluster *c, const json_t *branch)
{
    struct pfs_pg_spec last;
    struct stat st;

    return pfs_pg_last_spec(c->data, &last) == 0 && last.role == PFS_PG_ORIGINAL &&
           !pfs_json_bool(branch, "default") && !pfs_json_bool(branch, "named_copy") &&
           stat(pfs_path("%s/postmaster.opts", c->data).s, &st) == 0 &&
           (uint64_t)st.st_mtim.tv_sec * PFS_NS_PER_S + (uint64_t)st.st_mtim.tv_nsec >
               pfs_json_uint(branch, "created_ns");
}
