/* A directory with the skeleton of a cluster, for tests of the rooms of pg/. It has the control
 * file of a sample. If root runs the test, another user owns it. */
#ifndef PFS_TESTS_LIB_PG_PG_CLUSTER_H
#define PFS_TESTS_LIB_PG_PG_CLUSTER_H

#include "base/path.h"
#include "pg/cluster/cluster.h"
#include "tests/lib/pg_sample.h"

struct pg_cluster {
    char root[256];
    struct pfs_pg_cluster c; /* of Postgres 18, in root/data */
};

int pg_cluster_setup(void **state);
int pg_cluster_teardown(void **state);

/* Make another one below the root. */
void pg_cluster_add(const struct pg_cluster *x, const char *relative, unsigned version,
                    struct pfs_pg_cluster *out);
/* Write and read a text in the data directory. */
void pg_cluster_put(const struct pfs_pg_cluster *c, const char *name, const char *text);
struct pfs_path pg_cluster_get(const struct pfs_pg_cluster *c, const char *name);

#endif
