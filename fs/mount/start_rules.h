/* What the start gate (start_gate.h) does when a process opens a cluster's postgresql.auto.conf. */
#ifndef PFS_MOUNT_START_RULES_H
#define PFS_MOUNT_START_RULES_H

#include "fs/postgres/role_block.h"

enum pfs_opener {
    PFS_OPENER_OTHER,   /* not a Postgres program */
    PFS_OPENER_QUERY,   /* `postgres -C`, or a server whose files pagefs has prepared */
    PFS_OPENER_RUNNING, /* a process of a running server, which reloads its configuration */
    PFS_OPENER_STARTS,  /* a starting server, whose programs the mount can run, too */
    PFS_OPENER_APART,   /* a server in a container, or a process that the mount can't see */
};

struct pfs_start_facts {
    enum pfs_opener opener;
    bool is_copy;
    uint32_t branch;
    struct pfs_role_block block;
    bool is_rewound;      /* it has PFS_PG_REWOUND_MARK */
    bool has_copy_mark;   /* it has PFS_PG_MARK_COPY, of any branch */
    bool has_own_mark;    /* that mark names this branch */
    bool is_disconnected; /* it has subscriptions or foreign servers that pagefs has turned off */
};

enum pfs_start_action {
    PFS_START_PASS,
    PFS_START_WRITE_BLOCK, /* only write the role block */
    PFS_START_PREPARE,     /* write the role block, and run `pagefs pg prepare` */
};

/* Choose the start gate's action for these facts. This is a pure function. */
enum pfs_start_action pfs_start_action(const struct pfs_start_facts *f);

/* Whether a copy's block lets a server start. */
bool pfs_start_is_allowed(const struct pfs_start_facts *f);

#endif
