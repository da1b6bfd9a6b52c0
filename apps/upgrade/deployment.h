/* A *deployment* is a cluster on a branch with all that runs it: its server, the server's manager,
 * Debian's configuration, and its replicas. An upgrade stops it, and starts it again with other
 * programs. */
#ifndef PFS_APPS_UPGRADE_DEPLOYMENT_H
#define PFS_APPS_UPGRADE_DEPLOYMENT_H

#include "apps/ha/standby_hosts.h"
#include "pg/policy/outage.h"

/* A replica that `pagefs pg replica` has created, and that runs on this mount. */
struct pfs_pg_local_replica {
    struct pfs_path branch, conninfo;
    struct pfs_pg_outage server;
};

struct pfs_pg_deployment {
    struct pfs_pg_place place;
    const char *branch;
    uint32_t id;
    struct pfs_path root, pgdata;
    struct pfs_pg_cluster cluster; /* as it was found */
    bool is_debians; /* managed by Debian's tools, and not just a copy of such a cluster */

    struct pfs_pg_outage server;  /* pid 0: none was running */
    struct pfs_pg_settings given; /* the settings that the user gave the server */
    struct pfs_pg_local_replica *replicas;
    size_t n_replicas;

    bool has_agent; /* `pagefs ha` runs the server; the fields below apply only then */
    struct pfs_ha ha;
    struct pfs_ha_standbys standbys;
    struct pfs_pg_session *suspension; /* holds off the standbys' renewals */
    int maintenance_fd;
};

/* Find the deployment on a branch. *d must be zeroed; release it even after an error.
 * Errors: PFS_EINVAL the server's manager wouldn't leave it stopped, or the server isn't a
 * primary. */
int pfs_pg_deployment_find(struct pfs_pg_deployment *d, const char *volume, const char *branch,
                           const struct pfs_pg_options *o) PFS_MUST_USE;
void pfs_pg_deployment_release(struct pfs_pg_deployment *d);

/* Check that the server can be stopped, and would then be started with these programs. */
int pfs_pg_deployment_check(const struct pfs_pg_deployment *d,
                            const struct pfs_pg_cluster *programs) PFS_MUST_USE;

/* Open a session with the server that runs on the branch now. */
int pfs_pg_deployment_connect(const struct pfs_pg_deployment *d,
                              struct pfs_pg_session **out) PFS_MUST_USE;

/* Stop the server, and start it again. Both do nothing if none was running. Replicas keep
 * running. */
int pfs_pg_deployment_stop(struct pfs_pg_deployment *d) PFS_MUST_USE;
int pfs_pg_deployment_start(struct pfs_pg_deployment *d,
                            const struct pfs_pg_cluster *programs) PFS_MUST_USE;

/* deployment_replicas.c. The first function finds the cluster's replicas. The second replaces each
 * of them with a replica of the new cluster. */
int pfs_pg_deployment_find_replicas(struct pfs_pg_deployment *d) PFS_MUST_USE;
int pfs_pg_deployment_renew_replicas(struct pfs_pg_deployment *d,
                                     const struct pfs_pg_cluster *programs) PFS_MUST_USE;
/* Whether `branch`, an element of the list of branches, is a replica of the cluster that `pagefs pg
 * replica` has created. */
bool pfs_pg_deployment_is_replica(const struct pfs_pg_deployment *d, const json_t *branch);
/* Whether the replication connection with this application_name is a standby that the upgrade will
 * replace, or is no standby but only a request of `pagefs ha` (apps/ha/renewal_permit.h). */
bool pfs_pg_deployment_renews(const struct pfs_pg_deployment *d, const char *name);

#endif
