/* Escapes names for Postgres connection URLs. */
#ifndef PFS_PG_SQL_URL_PART_H
#define PFS_PG_SQL_URL_PART_H

#include "base/path.h"

/* Encode the name of a role or a database for use in a postgresql:// URL. */
struct pfs_path pfs_pg_url_part(const char *name);

#endif
