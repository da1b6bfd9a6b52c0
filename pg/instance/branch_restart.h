/* Checks the clusters on a branch before the branch is reset or restored, and restarts their
 * servers around that change, or around a change of the whole mount. */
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

/* A pause of all servers on a mount, during which the caller replaces the mount. */
struct pfs_pg_pause;

/* Note how the servers were started, and check that they can be started again, and that nothing
 * else prevents an unmount. mount: the mount's process. The caller destroys *out.
 * Errors: PFS_EBUSY, and the message says what is in the way; PFS_EINVAL a server's
 * configuration. */
int pfs_pg_pause_prepare(const char *mountpoint, pid_t mount,
                         const struct pfs_pg_restart_report *report,
                         struct pfs_pg_pause **out) PFS_MUST_USE;
/* Describe the servers as a JSON array, which the caller releases. If this process is killed,
 * another can make a pause from that with pfs_pg_pause_recall(), whether or not they still run. */
json_t *pfs_pg_pause_describe(const struct pfs_pg_pause *pause);
int pfs_pg_pause_recall(json_t *servers, const struct pfs_pg_restart_report *report,
                        struct pfs_pg_pause **out) PFS_MUST_USE;
/* Stop the servers. Call pfs_pg_pause_end() also after an error. */
int pfs_pg_pause_begin(struct pfs_pg_pause *pause) PFS_MUST_USE;
/* Start the servers that were stopped, on whatever is mounted there now. Returns whether all of
 * them run. */
bool pfs_pg_pause_end(struct pfs_pg_pause *pause, const char *mountpoint);
void pfs_pg_pause_destroy(struct pfs_pg_pause *pause); /* pause may be NULL */

/* Refuse to set the default branch to a state that no longer matches the cluster's parts outside
 * the volume (external_dirs.h), or to a state from before its cut-over. request: a request to
 * reset, restore or promote. */
int pfs_pg_check_going_back(const char *volume, const json_t *request) PFS_MUST_USE;

#endif
