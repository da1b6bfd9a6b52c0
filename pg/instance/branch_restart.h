/* Checks the clusters on a branch before the branch is reset or restored, and restarts their
 * servers around that change. */
#ifndef PFS_PG_INSTANCE_BRANCH_RESTART_H
#define PFS_PG_INSTANCE_BRANCH_RESTART_H

#include <jansson.h>

#include "pg/instance/branch_start.h"

/* Callbacks that report what happens to each server. */
struct pfs_pg_restart_report {
    void (*stopped)(const char *branch, const struct pfs_pg_outage *server);
    void (*started)(const struct pfs_pg_started *server);
    void (*failed)(void); /* a start has failed; pfs_err_message() says why */
};

/* Check a request to reset or restore a branch. Then stop the servers on it, call `work`, which
 * carries the request out, and start them again, even if `work` fails. A server that
 * another program manages (pg/cluster/spec.h) is left for the manager to restart. */
int pfs_pg_restart_around(const char *volume, const json_t *request, int (*work)(void *ctx),
                          void *ctx, const struct pfs_pg_restart_report *report) PFS_MUST_USE;

/* Refuse to set the default branch to a state that no longer matches the cluster's parts outside
 * the volume (external_dirs.h), or to a state from before its cut-over. request: a request to
 * reset, restore or promote. */
int pfs_pg_check_going_back(const char *volume, const json_t *request) PFS_MUST_USE;

#endif
