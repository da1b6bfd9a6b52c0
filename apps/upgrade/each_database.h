/* Visits the databases of a server. */
#ifndef PFS_APPS_UPGRADE_EACH_DATABASE_H
#define PFS_APPS_UPGRADE_EACH_DATABASE_H

#include "pg/sql/sql.h"

typedef int pfs_pg_database_fn(void *ctx, struct pfs_pg_session *s);

/* Call `visit` with a session in each database that allows connections, until it fails. A database
 * that refuses our role is skipped with a warning. done: the word for the skipped work in that
 * warning, such as "analyzed". */
int pfs_pg_each_database(const struct pfs_pg_cluster *c, const char *conninfo, const char *done,
                         pfs_pg_database_fn *visit, void *ctx) PFS_MUST_USE;

#endif
