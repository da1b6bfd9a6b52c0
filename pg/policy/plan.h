/* Decides what the start of a server must do, from its role, its mode and its manager's needs
 * (pg/cluster/spec.h). The function is pure: instance.h collects its facts, and carries out its
 * plan. */
#ifndef PFS_PG_POLICY_PLAN_H
#define PFS_PG_POLICY_PLAN_H

#include "base/err.h"
#include "pg/cluster/spec.h"

struct pfs_pg_plan_facts {
    bool ran_as_copy; /* the last server on these files was a copy */
    bool ran_here;  /* that copy ran on this branch, or on the branch that this one has replaced */
    unsigned keeps; /* flags of enum pfs_pg_kept */
    bool is_own_standby; /* the user has made this copy a standby of some server */
};

enum pfs_pg_listening_plan {
    PFS_PG_LISTEN_CONFIGURED,
    PFS_PG_LISTEN_LOOPBACK, /* on loopback at most */
    PFS_PG_LISTEN_PRIVATE,  /* on a socket of its manager's */
};

struct pfs_pg_plan {
    /* What to do with the cluster's files. *Links* are the data directory's symbolic links, as to
     * WAL and tablespaces. A replica's links were already redirected to its own branch when the
     * branch was created. */
    /* Continue an interrupted promotion, or an interrupted change to a new timeline. */
    bool resumes_promotion, resumes_timeline;
    bool follows; /* unless set, a start is refused on a branch that follows an outside server */
    bool sandbox;
    bool own_links; /* links must point into its own branch, or the start is refused */
    /* Like `own_links`, and also cancel standby mode and archive recovery (cluster.h). */
    bool detach;
    bool attach; /* links may lead out of the volume, unless own_links */
    bool drops_slots, installs_slots;
    /* It may change its catalogs, as for its subscriptions (disarm.h). A standby gets them from its
     * primary, and a follower from its source. */
    bool owns_catalogs;

    /* The server's settings. */
    bool apart;        /* it has no archive, runs no jobs, and waits for no standby */
    bool runs_jobs;    /* it runs scheduled jobs, even though it is apart */
    bool may_stand_by; /* it answers queries during a recovery */
    bool restores;     /* it keeps its restore_command, even though it is apart */
    bool sized;        /* memory and full_page_writes suit the machine and the mount */
    bool small;        /* it has few buffers, unless its recovery needs more */
    bool own_port;     /* unless a port is given, choose one other than the configured port */
    enum pfs_pg_listening_plan listening;
};

/* Plan the start of an instance whose role is known. */
struct pfs_pg_plan pfs_pg_plan(const struct pfs_pg_spec *spec, const struct pfs_pg_needs *needs,
                               const struct pfs_pg_plan_facts *f);

#endif
