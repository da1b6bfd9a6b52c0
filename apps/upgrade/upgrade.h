/* Upgrades the cluster on a branch to a new major version of Postgres, and rolls such an upgrade
 * back. docs/design/major-upgrade.md explains the steps. Progress goes to notices. */
#ifndef PFS_APPS_UPGRADE_UPGRADE_H
#define PFS_APPS_UPGRADE_UPGRADE_H

#include "apps/upgrade/obstacles.h"
#include "apps/upgrade/stale_indexes.h"
#include "apps/upgrade/upgrade_intent.h"

/* The caller sets the first group of fields and obstacles.consent, and leaves the rest zeros. */
struct pfs_pg_upgrade {
    const char *volume, *branch;
    struct pfs_pg_options current; /* the user's options for the existing cluster */
    const char *version, *bindir;  /* of the programs to change to; NULL: the newest installed */
    /* For a rollback: adds the obstacle `commits`. Is called once the server has stopped, unless
     * that obstacle is ignored. */
    int (*find_commits)(void *ctx);
    void *ctx;

    struct pfs_pg_deployment deployment;
    struct pfs_pg_cluster programs;
    struct pfs_pg_obstacles obstacles;
    struct pfs_path previous; /* the branch that a rollback returns to */
    pfs_lsn converted_at;     /* the last checkpoint of the new cluster, before its first start */
    struct pfs_stale_indexes indexes;
    struct pfs_path baseline; /* of the rehearsal (late_pages.h); or "" */
    int lock_fd;
    struct pfs_pg_intent earlier; /* of a run that hasn't finished */
    bool lacks_servers;           /* not all that it has stopped could be started again */

    /* Results. */
    char from[16]; /* the major version before the change */
    uint64_t expected_ns, downtime_ns;
    bool has_changed;       /* the branch has the other version now, even after an error */
    bool is_undecided;      /* after an error: it may have either version */
    struct pfs_path kept;   /* the new name of the branch that was replaced */
    uint64_t kept_until_ns; /* 0: it doesn't expire */
};

/* Find the cluster, and keep other upgrades on this volume out. Unless this is a dry run, first
 * bring back the servers that an unfinished run has stopped. Call pfs_pg_upgrade_close() in any
 * case.
 * Errors: PFS_EBUSY; those of pfs_pg_deployment_find(). */
int pfs_pg_upgrade_open(struct pfs_pg_upgrade *u, bool dry_run) PFS_MUST_USE;
void pfs_pg_upgrade_close(struct pfs_pg_upgrade *u);

/* Whether an unfinished run has already made the change of version that the user asks for. If so,
 * pfs_pg_upgrade_resume() does the rest. */
bool pfs_pg_upgrade_is_half_done(struct pfs_pg_upgrade *u, bool rollback);
int pfs_pg_upgrade_resume(struct pfs_pg_upgrade *u) PFS_MUST_USE;

/* Upgrade a copy, while the server keeps running. This sets u->programs, u->obstacles (what the
 * upgrade would break), and the expected downtime, u->expected_ns. Errors: PFS_EEXIST the cluster
 * has that version already; any error that the real upgrade would have. */
int pfs_pg_upgrade_rehearse(struct pfs_pg_upgrade *u) PFS_MUST_USE;
/* Run the real upgrade, after a rehearsal. Unless has_changed, the old server runs again after an
 * error. */
int pfs_pg_upgrade_run(struct pfs_pg_upgrade *u) PFS_MUST_USE;

/* Find the state before the last upgrade, its programs, and the obstacles. Errors: PFS_ENOENT there
 * is none. */
int pfs_pg_rollback_check(struct pfs_pg_upgrade *u) PFS_MUST_USE;
/* Return to the state that pfs_pg_rollback_check() has found. The upgraded cluster is kept as a
 * branch, which doesn't expire if the user has accepted the loss of its commits or files. */
int pfs_pg_rollback_run(struct pfs_pg_upgrade *u) PFS_MUST_USE;

#endif
