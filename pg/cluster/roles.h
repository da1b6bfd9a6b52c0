/* Chooses the role with which to connect to a cluster. initdb names the first superuser after the
 * owner of the files, unless it is told another name, as container images do. */
#ifndef PFS_PG_CLUSTER_ROLES_H
#define PFS_PG_CLUSTER_ROLES_H

#include "pg/cluster/cluster.h"

struct pfs_pg_role {
    char name[64];
};

/* The role named like the cluster's owner if it may log in, and is a superuser if one is wanted.
 * Otherwise the oldest superuser that may log in. If none is found, the owner's name, or "".
 * This is a guess from the files as of the last checkpoint: the server decides. */
struct pfs_pg_role pfs_pg_role_choose(const struct pfs_pg_cluster *c, bool superuser);

#endif
