/* Reads the settings that each start of a server needs straight from the configuration files.
 * Asking Postgres needs one process for each setting, which in total takes longer than the recovery
 * of a branch with a recent checkpoint. */
#ifndef PFS_PG_CONFIG_PLAIN_SETTINGS_H
#define PFS_PG_CONFIG_PLAIN_SETTINGS_H

#include "base/path.h"
#include "pg/cluster/cluster.h"

enum pfs_pg_plain {
    PFS_PG_PLAIN_UNKNOWN,  /* unsupported setting, or any doubt about the files: ask Postgres */
    PFS_PG_PLAIN_KNOWN,    /* *out is what `postgres -C` would print */
    PFS_PG_PLAIN_BUILT_IN, /* no file sets it, so it depends only on the cluster's programs */
};

/* Look a setting up in the cluster's configuration, with the owner's rights. */
enum pfs_pg_plain pfs_pg_plain_setting(const struct pfs_pg_cluster *c, const char *name,
                                       struct pfs_path *out);

#endif
