/* Where a new database begins: with data that fits its code. Migration tools bring an older schema
 * forward, but refuse one that has a migration which the code lacks. The *parent* is the database
 * of the git branch that the new one came from (git_origin.h).
 *
 * 1. If the code has all of the parent's commits: the parent's present data.
 * 2. Otherwise its data from when it was last at a commit that the code has (commit_log.h). The
 *    databases that it was made from count, too.
 * 3. If that time has ended with a commit made here, only its part before that commit's migration
 *    counts (early_migration.h).
 * 4. If history has no such state: the import if the parent has added files since, of which one may
 *    be a migration; and else its present data.
 *
 * The database of a detached HEAD is the parent if it has been at a nearer commit than any
 * branch's, except in a bisect, where one step must not spoil the next. */
#ifndef PFS_APPS_DEV_GIT_DEV_ORIGIN_H
#define PFS_APPS_DEV_GIT_DEV_ORIGIN_H

#include "apps/dev/git/dev_git.h"

struct dev_origin {
    struct pfs_path point;
    struct pfs_path text; /* for people: "main as it was at commit 1a2b3c4" */
    bool is_past;         /* it lacks the parent's latest data */
};

/* The origin that is simply this point. */
struct dev_origin dev_origin_at(const struct dev_project *p, const char *point);
/* Find the origin for a database that doesn't exist yet. */
int dev_origin_find(const struct dev_project *p, const struct dev_target *t,
                    struct dev_origin *out) PFS_MUST_USE;
/* Find an existing database's earlier data that fits a commit, by rules 2 and 3.
 * Errors: PFS_ENOENT there is no such commit; PFS_ERANGE no such data. */
int dev_origin_of_commit(const struct dev_project *p, const char *branch, const char *revision,
                         struct dev_origin *out) PFS_MUST_USE;

#endif
