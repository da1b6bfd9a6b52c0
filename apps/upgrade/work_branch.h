/* The branch on which an upgrade or a rollback prepares the next cluster, and the step in which
 * this branch replaces the branch of the *deployment*: the existing cluster with its server
 * (deployment.h).
 *
 * Invariant: the branch name refers to the whole old cluster or the whole new one, whatever is
 * killed, and it moves only if no server has run on the old one since the branch was made. The name
 * moves as in a fail-over (pg/replica/failover.h), so the old branch is kept for the retention
 * time, and earlier times are still found under the name. */
#ifndef PFS_APPS_UPGRADE_WORK_BRANCH_H
#define PFS_APPS_UPGRADE_WORK_BRANCH_H

#include "apps/upgrade/deployment.h"

struct pfs_pg_work_branch {
    struct pfs_path name; /* "": there is nothing to delete */
    uint32_t id;
    struct pfs_path root;
    struct pfs_path private_dir;
    struct pfs_path debian_draft; /* in `private_dir`; or "" */
    struct pfs_pg_cluster cluster;
    /* The last checkpoint of the deployment's cluster before this branch was created. */
    pfs_lsn checkpoint;
};

/* Create a work branch from the head of the branch `from`. Call pfs_pg_work_branch_end() even after
 * an error; it preserves the error message. */
int pfs_pg_work_branch_make(struct pfs_pg_deployment *d, const char *from,
                            struct pfs_pg_work_branch *out) PFS_MUST_USE;
void pfs_pg_work_branch_end(const struct pfs_pg_deployment *d, struct pfs_pg_work_branch *w);

/* Give the work branch the name of the deployment's branch. The deployment's server must be
 * stopped.
 * Errors: PFS_EAGAIN it isn't known which branch has the name. After any other error, the old
 * branch still has it. */
int pfs_pg_work_branch_adopt(struct pfs_pg_deployment *d,
                             struct pfs_pg_work_branch *w) PFS_MUST_USE;

#endif
