/* The process that has a database's server make a checkpoint when it comes to rest, so that
 * `dev run` and new git branches copy a database with nothing to recover
 * (pg/policy/rest_checkpoint.h). It runs as the cluster's owner, and exits with the server. */
#ifndef PFS_APPS_DEV_DEV_REST_WATCH_H
#define PFS_APPS_DEV_DEV_REST_WATCH_H

#include "apps/dev/dev_project.h"
#include "pg/instance/branch_start.h"

/* Call this when the server has started. Errors: those of fork(). */
int dev_rest_watch_start(const struct dev_project *p, const struct pfs_pg_started *at) PFS_MUST_USE;

#endif
