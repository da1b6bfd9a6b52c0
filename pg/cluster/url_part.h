#ifndef PFS_PG_CLUSTER_URL_PART_H
#define PFS_PG_CLUSTER_URL_PART_H

#include "base/path.h"

/* The name of a role or a database, as a postgresql:// URL has it. */
struct pfs_path pfs_pg_url_part(const char *name);

#endif
