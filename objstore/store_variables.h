/* The environment variables that say where a store is, and which credentials ("keys") to use. They
 * are all read through one table, so nothing outside objstore needs a list of them. Threads:
 * any. */
#ifndef PFS_OBJSTORE_STORE_VARIABLES_H
#define PFS_OBJSTORE_STORE_VARIABLES_H

#include "objstore/bucket_url.h"

/* The value of a variable, which must be in the table; NULL if it is empty or not set. */
const char *pfs_store_variable(const char *name);

/* The directory of gcloud's configuration. */
struct pfs_path pfs_gcloud_dir(void);

/* Whether the environment has keys for this cloud, or chooses an identity. */
bool pfs_store_variables_choose_keys(enum pfs_cloud cloud);

/* Report the variables that are set, and would keep working on another machine. A nonzero result
 * of cb ends the list and is returned. */
typedef int pfs_store_variable_cb(void *ctx, const char *name, const char *value);
int pfs_store_variables_portable(enum pfs_cloud cloud, pfs_store_variable_cb *cb,
                                 void *ctx) PFS_MUST_USE;

#endif
