/* Gives the planner its statistics back after a major upgrade. */
#ifndef PFS_APPS_UPGRADE_STATISTICS_H
#define PFS_APPS_UPGRADE_STATISTICS_H

#include "pg/cluster/cluster.h"

/* Analyze all tables in all databases of a server. Unless is_full, only a small sample of each is
 * read. The full pass has notices for the tables that fail, and for extensions that have a newer
 * version. Errors: those of the sessions; PFS_ECANCELED. */
int pfs_pg_analyze_all(const struct pfs_pg_cluster *c, const char *conninfo,
                       bool is_full) PFS_MUST_USE;

#endif
