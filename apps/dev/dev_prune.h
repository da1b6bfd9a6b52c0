/* Decides what `pagefs dev prune` deletes. Nothing here does I/O. */
#ifndef PFS_APPS_DEV_DEV_PRUNE_H
#define PFS_APPS_DEV_DEV_PRUNE_H

#include "apps/dev/dev_catalog.h"

/* For the database of a detached HEAD: the worktree in which it was created. */
enum pfs_dev_worktree {
    PFS_DEV_NOT_DETACHED,
    PFS_DEV_THIS_WORKTREE,
    PFS_DEV_OTHER_WORKTREE,
    PFS_DEV_REMOVED_WORKTREE,
};

/* A branch, and who uses it. */
struct pfs_dev_usage {
    struct pfs_dev_branch branch;
    enum pfs_dev_tie tie;
    enum pfs_dev_worktree detached_in;
    bool is_run;     /* the copy of a `dev run` */
    bool is_current; /* the database of what this worktree has checked out */
    bool is_retired;
    bool has_server;
    bool is_pinned; /* that server runs until the user stops it */
};

enum pfs_dev_kind {
    PFS_DEV_KIND_NAMED,    /* named by the user, and not known to have belonged to a git branch */
    PFS_DEV_KIND_BRANCH,   /* of a git branch */
    PFS_DEV_KIND_ORPHANED, /* of a git branch that was deleted */
    PFS_DEV_KIND_DETACHED, /* of a detached HEAD */
    PFS_DEV_KIND_LEFT,     /* of a detached HEAD that is no longer checked out */
    PFS_DEV_KIND_RUN,      /* of a `dev run` */
    PFS_DEV_KIND_KEPT,     /* a database's state before a reset */
};

/* Classify a branch in the terms that are shown to the user. */
enum pfs_dev_kind pfs_dev_kind_of(const struct pfs_dev_usage *u);
/* Whether the branch is a database that git no longer needs. */
bool pfs_dev_is_abandoned(const struct pfs_dev_usage *u);

struct pfs_dev_prune_options {
    bool history; /* also free the history of the remaining databases */
    bool dry_run;
};

enum pfs_dev_prune_action {
    PFS_DEV_PRUNE_NOTHING,
    PFS_DEV_PRUNE_REPORT,         /* only say that it would be deleted */
    PFS_DEV_PRUNE_DELETE,         /* delete it, and say so */
    PFS_DEV_PRUNE_DELETE_RETIRED, /* delete it silently: to the user it is gone already */
    PFS_DEV_PRUNE_SNAPSHOTS,      /* delete only its snapshots */
};

struct pfs_dev_prune_step {
    enum pfs_dev_prune_action action; /* never PFS_DEV_PRUNE_NOTHING */
    const char *branch;
};

struct pfs_dev_prune_plan {
    struct pfs_dev_prune_step *steps; /* in the order in which to take them */
    size_t n_steps;
    bool drops_history; /* of the whole volume, after the steps */
};

/* Plan the prune. `all` has the volume's n branches, the oldest first.
 * Ownership: the plan borrows their names. The caller frees plan->steps in any case.
 * Errors:    PFS_ENOMEM. */
int pfs_dev_prune_plan(const struct pfs_dev_usage *all, size_t n, struct pfs_dev_prune_options o,
                       struct pfs_dev_prune_plan *plan) PFS_MUST_USE;

#endif
