/* Makes the files of a stopped cluster agree with its role, so that the role holds whoever starts
 * the server. Every start by pagefs does this, and so do an export and the mount's start gate.
 *
 *     what                        disarmed, in a copy          rearmed, in an original
 *     archive, standbys, jobs     by the role block            the block is removed
 *     subscriptions               disconnected                 reconnected, but disabled
 *     foreign servers, dblink     turned off                   turned on
 *     replication slots           removed                      named as lost
 *
 * PFS_PG_MARK_COPY lists what a branch has dealt with. Whatever exists of that afterwards is the
 * branch's own, and is left alone. All steps may be repeated after a crash. */
#ifndef PFS_PG_INSTANCE_DISARM_H
#define PFS_PG_INSTANCE_DISARM_H

#include "pg/policy/plan.h"
#include "pg/process/server.h"

/* Find out whether a copy has run on these files before, and whether on this branch. Sets
 * ran_as_copy and ran_here. */
int pfs_pg_disarm_inspect(const struct pfs_pg_cluster *c, struct pfs_pg_plan_facts *f) PFS_MUST_USE;

/* Give a copy a block without any settings that depend on its configuration. Call this before
 * reading that configuration, which an earlier block may hide. */
int pfs_pg_disarm_begin(const struct pfs_pg_cluster *c) PFS_MUST_USE;

/* Remove the replication slots that a copy has inherited, and record their names. */
int pfs_pg_disarm_slots(const struct pfs_pg_cluster *c) PFS_MUST_USE;

struct pfs_pg_disarm {
    const struct pfs_pg_cluster *cluster;
    const struct pfs_pg_settings *lines;  /* further settings for the role block */
    const struct pfs_pg_settings *server; /* the server's command line */
    bool may_run_sql;  /* Postgres can run in single-user mode now, and change the catalogs */
    bool is_standby;   /* its catalogs are its primary's, and may change at any time */
    bool is_temporary; /* the branch has only this start, so nothing is recorded */
    /* Refuse a cluster whose foreign servers can't be turned off. Otherwise the caller sees to it
     * that no client uses them. */
    bool refuses_foreign_servers;
    bool keeps_stale_views; /* see pg/policy/stale_views.h */
    unsigned keeps;         /* flags of enum pfs_pg_kept */
};

/* Disarm a copy. If its catalogs can't be changed now, its block is held, and stops all
 * subscriptions. Errors: PFS_EPERM see refuses_foreign_servers; those of single_user.h. */
int pfs_pg_disarm(const struct pfs_pg_disarm *d) PFS_MUST_USE;

/* Whether the first pfs_pg_disarm() on a branch will run Postgres for its foreign servers. */
bool pfs_pg_disarm_changes_foreign_servers(const struct pfs_pg_cluster *c,
                                           const struct pfs_pg_settings *given, unsigned keeps);
/* A copy has received an original's foreign servers, as from a dump: let its next start turn them
 * off. */
int pfs_pg_disarm_forget_foreign_servers(const struct pfs_pg_cluster *c) PFS_MUST_USE;

/* Whether the user has set the cluster up for a recovery, which isn't ours to run. */
bool pfs_pg_has_own_recovery(const struct pfs_pg_cluster *c);

/* Whether an original has anything to be rearmed, apart from a role block. */
bool pfs_pg_rearm_is_needed(const char *data);

/* Rearm an original. Notices tell what it lacks. If it has gone back in time, its subscriptions are
 * disabled. server: its server's command line; NULL if its programs can't be run. It is held then,
 * as it is during the user's own recovery. Errors: those of single_user.h. */
int pfs_pg_rearm(const struct pfs_pg_cluster *c, const struct pfs_pg_settings *server) PFS_MUST_USE;

#endif
