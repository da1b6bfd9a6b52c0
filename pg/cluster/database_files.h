/* What the files of a cluster's databases tell without a server. Each answer errs towards "may
 * have": its purpose is to save a run of Postgres for the many databases that surely don't. */
#ifndef PFS_PG_CLUSTER_DATABASE_FILES_H
#define PFS_PG_CLUSTER_DATABASE_FILES_H

#include "pg/cluster/cluster.h"

/* A question about the database whose catalogs are in `dir`. True if that directory is missing. */
typedef bool pfs_pg_database_test(const struct pfs_pg_cluster *c, const char *dir);

/* Whether the test is true for any database, in any tablespace. */
bool pfs_pg_any_database(const struct pfs_pg_cluster *c, pfs_pg_database_test *test);

/* Whether the database may have this extension. One that was created since the last checkpoint may
 * be missed. */
bool pfs_pg_database_may_have_extension(const struct pfs_pg_cluster *c, const char *dir,
                                        const char *name);
/* Whether the database may have a foreign-data wrapper. dblink brings one, too. */
bool pfs_pg_database_may_have_wrapper(const struct pfs_pg_cluster *c, const char *dir);

#endif
