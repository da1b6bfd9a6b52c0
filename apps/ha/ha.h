/* `pagefs ha`: the state and operations of one of the hosts that together keep a branch's Postgres
 * server running. Each host runs an *agent* process, which mounts either the branch itself, for the
 * primary, or a replica of it, for a standby. */
#ifndef PFS_APPS_HA_HA_H
#define PFS_APPS_HA_HA_H

#include "apps/cli/managers.h"
#include "base/consent.h"
#include "consensus/link/conn.h"
#include "fs/client/compute_mount.h"
#include "fs/serve/served_volume.h"
#include "fs/volume/catalog/catalog.h"
#include "pg/process/server.h"

#define PFS_HA_INITDB_OPTIONS 16

/* What an agent needs from the starts of its servers (pg/cluster/spec.h). */
#define PFS_HA_NEEDS                                                                               \
    {                                                                                              \
        .manager = PFS_PG_BY_HA, .dies_with_parent = true, .fails_over = true                      \
    }

struct pfs_ha {
    /* From the command line. */
    const char *url, *branch, *pgdata, *bindir, *primary, *health;
    struct pfs_path dir, options, node;
    struct pfs_pg_settings settings;
    uint64_t timeout_ms, renew_after_ns;
    bool cold, original, initdb, manual_access, end_idle_sessions;
    const char *initdb_options[PFS_HA_INITDB_OPTIONS + 1];

    struct pfs_served_volume *pageservers;
    struct pfs_tls *tls;
    struct pfs_catalog catalog;     /* as of the last request */
    struct pfs_compute own;         /* this host's mount, on `dir` */
    struct pfs_pg_cluster cluster;  /* the cluster in that mount */
    enum pfs_pg_instance_role role; /* the role of the cluster's server */
};

/* ha_host.c. Connect to the pageservers. Call pfs_ha_release() in any case. */
int pfs_ha_connect(struct pfs_ha *ha) PFS_MUST_USE;
void pfs_ha_release(struct pfs_ha *ha);
/* How long to wait for the safekeepers' status reports. */
struct pfs_report_wait pfs_ha_report_wait(const struct pfs_ha *ha);
/* Fetch the current catalog, and set *named to the id of the branch that is now named ha->branch.
 * Waits while no pageserver responds. */
int pfs_ha_refresh(struct pfs_ha *ha, uint32_t *named) PFS_MUST_USE;
/* pfs_ha_take() mounts the branch itself. pfs_ha_copy() creates and mounts a new replica of it.
 * After an error nothing is mounted. */
int pfs_ha_take(struct pfs_ha *ha) PFS_MUST_USE;
int pfs_ha_copy(struct pfs_ha *ha) PFS_MUST_USE;
/* As pfs_ha_copy(), but with the configuration files of the old replica, which must be synced. The
 * old replica is kept under the name pfs_ha_renewal_name(). */
int pfs_ha_renew(struct pfs_ha *ha) PFS_MUST_USE;
/* The branch names of this host: BRANCH-standby-NODE for its replica (unless the standby is
 * delayed), and BRANCH-renewal-NODE for the branch that it uses during a renewal. */
struct pfs_path pfs_ha_standby_name(const struct pfs_ha *ha);
struct pfs_path pfs_ha_renewal_name(const struct pfs_ha *ha);
/* The replica with this host's name, as of the last pfs_ha_refresh(); or NULL. */
const struct pfs_branch_ref *pfs_ha_replica(const struct pfs_ha *ha);
/* Delete this host's replica and its branch for renewals. keep: only rename the replica. */
int pfs_ha_discard(struct pfs_ha *ha, bool keep) PFS_MUST_USE;
/* Return the host's name within `replica`, the name of a host's replica of `branch`; NULL if it
 * isn't such a name. */
const char *pfs_ha_node_of(const char *branch, const char *replica, bool *is_delayed);
/* Whether this is the name of any host's replica of a branch, or of its branch for renewals. */
bool pfs_ha_is_agents_branch(const char *branch, const char *name);
/* Whether a branch is the replica of any host, and not that of a delayed standby. */
bool pfs_ha_is_replica(const struct pfs_ha *ha, const struct pfs_branch_ref *ref);

/* ha_agent.c. Run the agent. It locks the file pfs_runtime_path("ha", dir), and keeps its status
 * there as JSON. Other commands send it these signals. */
#define PFS_HA_STEP_DOWN SIGUSR1
#define PFS_HA_STEP_UP   SIGUSR2
int pfs_ha_agent(struct pfs_ha *ha) PFS_MUST_USE;

/* ha_control.c. Replace *status, which may be NULL, by the agent's current one; the caller frees
 * it. Errors: PFS_ENOENT no agent runs. */
int pfs_ha_status(const struct pfs_ha *ha, json_t **status) PFS_MUST_USE;
/* Test a status from pfs_ha_status(): whether the host has this role, and whether another host has
 * become the primary. */
bool pfs_ha_has_role(const json_t *status, const char *role);
bool pfs_ha_has_handed_over(const json_t *status);
/* Have the primary on this host step down, or, with `here`, this host take over. Waits until that
 * is done. *out: the agent's status, as for pfs_ha_status(). Errors: PFS_EAGAIN it isn't possible
 * now; PFS_EPERM the obstacle `unlogged`, which is only checked without `here`. */
int pfs_ha_switch_over(const struct pfs_ha *ha, bool here, struct pfs_consent *consent,
                       json_t **out) PFS_MUST_USE;

/* ha_restart.c. On the primary's host: restart all servers with the present configuration.
 * *out: the agent's status, as for pfs_ha_status(). Errors: PFS_EINVAL this isn't the primary, or
 * Postgres refuses the configuration; PFS_EAGAIN a server hasn't come back. */
int pfs_ha_restart(const struct pfs_ha *ha, json_t **out) PFS_MUST_USE;

/* ha_patroni.c. pfs_ha_mount() mounts a new replica on `dir`, or the branch itself if it has no
 * writer, in a process that keeps running. pfs_ha_claim() lets the replica on `dir` take the place
 * of the primary's branch (pg/replica/succession.h). */
int pfs_ha_mount(struct pfs_ha *ha) PFS_MUST_USE;
int pfs_ha_claim(struct pfs_ha *ha) PFS_MUST_USE;

#endif
