/* A cluster on a branch, and all that runs it: its server, whoever has started that, Debian's
 * configuration, and its replicas. An upgrade stops it, and starts it again with other programs. */
#ifndef PFS_APPS_UPGRADE_DEPLOYMENT_H
#define PFS_APPS_UPGRADE_DEPLOYMENT_H

#include "apps/ha/standby_hosts.h"
#include "pg/policy/outage.h"

/* One that `pagefs pg replica` has made, and that runs on this mount. */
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
    bool is_debians;               /* and not just a copy of such a cluster */

    struct pfs_pg_outage server;  /* pid 0: none was running */
    struct pfs_pg_settings given; /* by its user */
    struct pfs_pg_local_replica *replicas;
    size_t n_replicas;

    bool has_agent; /* `pagefs ha` runs it; the rest is for that */
    struct pfs_ha ha;
    struct pfs_ha_standbys standbys;
    struct pfs_pg_session *suspension; /* holds off their renewals */
    int maintenance_fd;
};

/* Find all that. *d is zeros at first; release it in any case.
 * Errors: PFS_EINVAL something runs it that wouldn't leave it stopped, or it isn't a primary. */
int pfs_pg_deployment_find(struct pfs_pg_deployment *d, const char *volume, const char *branch,
                           const struct pfs_pg_options *o) PFS_MUST_USE;
void pfs_pg_deployment_release(struct pfs_pg_deployment *d);

/* Check that it can be stopped, and would then be started with these programs. */
int pfs_pg_deployment_check(const struct pfs_pg_deployment *d,
                            const struct pfs_pg_cluster *programs) PFS_MUST_USE;

/* Open a session with the server that runs on the branch now. */
int pfs_pg_deployment_connect(const struct pfs_pg_deployment *d,
                              struct pfs_pg_session **out) PFS_MUST_USE;

/* Stop the server, and start it again. Both do nothing if none was running. Replicas go on. */
int pfs_pg_deployment_stop(struct pfs_pg_deployment *d) PFS_MUST_USE;
int pfs_pg_deployment_start(struct pfs_pg_deployment *d,
                            const struct pfs_pg_cluster *programs) PFS_MUST_USE;

/* deployment_replicas.c. Find the replicas; and replace each by one of the new cluster. */
int pfs_pg_deployment_find_replicas(struct pfs_pg_deployment *d) PFS_MUST_USE;
int pfs_pg_deployment_renew_replicas(struct pfs_pg_deployment *d,
                                     const struct pfs_pg_cluster *programs) PFS_MUST_USE;
/* Whether `pagefs pg replica` has made this element of the list of branches for the cluster. */
bool pfs_pg_deployment_is_replica(const struct pfs_pg_deployment *d, const json_t *branch);
/* Whether the standby with this application_name will be replaced, or is only an agent. */
bool pfs_pg_deployment_renews(const struct pfs_pg_deployment *d, const char *name);

#endif
