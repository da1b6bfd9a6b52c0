/* The names of databases, and of their branches in the volume. */
#ifndef PFS_PG_DEV_DEV_NAMES_H
#define PFS_PG_DEV_DEV_NAMES_H

#include "base/path.h"

#define PFS_DEV_IMPORTED "imported" /* the default branch */

/* The volume's branch for a database's name, and the reverse. */
struct pfs_path pfs_dev_branch_of(const char *name);
struct pfs_path pfs_dev_name_of(const char *branch);

#endif
