/* A mounted volume, as the place where servers run: its branches and their directories. */
#ifndef PFS_PG_PROCESS_PG_PLACE_H
#define PFS_PG_PROCESS_PG_PLACE_H

#include <jansson.h>

#include "base/path.h"
#include "fs/volume/catalog/purpose.h"
#include "pg/process/server.h"

struct pfs_pg_place {
    char *volume, *mount; /* the volume and its mount point, as from fs/client/locate.h */
    json_t *list;         /* the reply to branch.list */
};

/* Find the volume that the user has given, its mount and its branches. *p is zeros at first; close
 * it in any case. Errors: PFS_ENOENT it isn't mounted. */
int pfs_pg_place_open(const char *given, struct pfs_pg_place *p) PFS_MUST_USE;
void pfs_pg_place_close(struct pfs_pg_place *p);
/* Whether pfs_pg_place_open() failed because the volume is served, and has no mount on this
 * machine. */
bool pfs_pg_place_is_elsewhere(const struct pfs_pg_place *p);
/* Fetch the list of branches again. This invalidates earlier results of the functions below. */
int pfs_pg_place_refresh(struct pfs_pg_place *p) PFS_MUST_USE;

/* A branch by its name. Returns NULL and sets an error if there is none. */
const json_t *pfs_pg_place_branch(const struct pfs_pg_place *p, const char *name);
/* A branch by its id; or NULL. */
const json_t *pfs_pg_place_branch_by_id(const struct pfs_pg_place *p, uint64_t id);
/* The name of the default branch. */
const char *pfs_pg_place_default(const struct pfs_pg_place *p);
/* Check that the branch's quota allows writes. Errors: PFS_EDQUOT; PFS_ENOENT. */
int pfs_pg_place_check_quota(const struct pfs_pg_place *p, const char *name) PFS_MUST_USE;

/* Record a branch's purpose. Succeeds without recording it if the mount's certificate lacks the
 * permission. */
int pfs_pg_place_set_purpose(const struct pfs_pg_place *p, const char *name,
                             enum pfs_purpose purpose) PFS_MUST_USE;

/* The root directory of a branch. For a branch with its own mount that is the mount point, whatever
 * its name. Errors: PFS_ENOENT. */
int pfs_pg_place_root(const struct pfs_pg_place *p, const char *name,
                      struct pfs_path *root) PFS_MUST_USE;
/* Find a branch's root directory, the cluster in it that the options select, and the cluster's
 * programs. */
int pfs_pg_place_cluster(const struct pfs_pg_place *p, const char *name,
                         const struct pfs_pg_options *o, struct pfs_path *root,
                         struct pfs_pg_cluster *c) PFS_MUST_USE;

#endif
