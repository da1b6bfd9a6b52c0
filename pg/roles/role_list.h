/* A list of Postgres roles as comma-separated names, the form in which a gateway's tokens and
 * databases store it. */
#ifndef PFS_PG_ROLES_ROLE_LIST_H
#define PFS_PG_ROLES_ROLE_LIST_H

#include "base/path.h"

#define PFS_ROLE_LIST_MAX   32
#define PFS_ROLE_LIST_BYTES (PFS_ROLE_LIST_MAX * 64)

/* Take the first name from *list. Returns false at the end. */
bool pfs_role_list_next(const char **list, struct pfs_path *role);
/* Whether the list has this name. */
bool pfs_role_list_has(const char *list, const char *role);
/* Add a name, unless it is there. Errors: PFS_EINVAL the list is full, or the name can't be written
 * in it or in pg_hba.conf. */
int pfs_role_list_add(struct pfs_path *list, const char *role) PFS_MUST_USE;

#endif
