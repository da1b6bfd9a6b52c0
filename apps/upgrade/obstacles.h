/* Finds *obstacles*: things that a major upgrade would break, although pg_upgrade succeeds. Each
 * kind stops the upgrade, until the user has removed it or names it with --ignore. */
#ifndef PFS_APPS_UPGRADE_OBSTACLES_H
#define PFS_APPS_UPGRADE_OBSTACLES_H

#include "apps/upgrade/deployment.h"
#include "base/consent.h"

enum pfs_pg_obstacle {
    PFS_OBSTACLE_ARCHIVE,
    PFS_OBSTACLE_SLOTS,
    PFS_OBSTACLE_SUBSCRIPTIONS,
    PFS_OBSTACLE_STANDBYS,
    PFS_OBSTACLE_HOSTS,
    PFS_OBSTACLE_REPLICAS,
    PFS_OBSTACLE_CLUSTERS,
    PFS_OBSTACLE_COLLATIONS,
    PFS_OBSTACLE_INDEXES,
    PFS_OBSTACLE_COMMITS,
    PFS_OBSTACLE_FILES,
    PFS_OBSTACLES,
};

/* For struct pfs_consent. */
#define PFS_PG_UPGRADE_OBSTACLES                                                                   \
    "archive,slots,subscriptions,standbys,hosts,replicas,clusters,collations,indexes,commits,"     \
    "files"

struct pfs_pg_obstacles {
    struct pfs_consent consent;
    char found[PFS_OBSTACLES][512]; /* the names of what is affected, with commas; "": nothing */
    bool is_reported[PFS_OBSTACLES];
    bool is_rollback;
};

/* What to do about subscriptions that a rollback has disabled. */
#define PFS_PG_RESUBSCRIBE                                                                         \
    "Their publishers won't send again what has arrived since the upgrade. Unless they have been " \
    "disabled ever since, don't enable them: drop them, empty their tables, and create them "      \
    "anew, so that the rows are copied again"
/* The same for the slots that it has dropped. */
#define PFS_PG_REPUBLISH                                                                           \
    "Their consumers have positions and rows that the old version never had, and would skip "      \
    "changes. Set each consumer up anew, so that the rows are copied again"

/* The name that --ignore takes. */
const char *pfs_pg_obstacle_name(enum pfs_pg_obstacle kind);

/* Record that an obstacle affects `name`. */
void pfs_pg_obstacles_add(struct pfs_pg_obstacles *o, enum pfs_pg_obstacle kind, const char *name);

/* Find obstacles in the configuration, the running server and the other hosts. version: the one to
 * change to, which is older for a rollback. */
int pfs_pg_obstacles_of_deployment(struct pfs_pg_obstacles *o, const struct pfs_pg_deployment *d,
                                   const char *version) PFS_MUST_USE;
/* Find obstacles inside the cluster, through a session with a copy of it.
 * Errors: PFS_EBUSY it has prepared transactions. */
int pfs_pg_obstacles_of_cluster(struct pfs_pg_obstacles *o, struct pfs_pg_session *s) PFS_MUST_USE;
/* Find what a rollback to the branch `previous` would take back beside the cluster. */
int pfs_pg_obstacles_of_files(struct pfs_pg_obstacles *o, const struct pfs_pg_deployment *d,
                              const char *previous) PFS_MUST_USE;

/* Show the obstacles that weren't shown yet. */
void pfs_pg_obstacles_report(struct pfs_pg_obstacles *o);
/* Show them, and check that the upgrade may proceed. Errors: those of pfs_consent_check(). */
int pfs_pg_obstacles_check(struct pfs_pg_obstacles *o) PFS_MUST_USE;

#endif
