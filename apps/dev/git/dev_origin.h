/* Chooses the data with which a new database begins, so that the data fits the checked-out code.
 * Migration tools upgrade an older schema, but refuse a schema with a migration that the code
 * lacks. The *parent* is the database of the git branch from which the new git branch was created
 * (git_origin.h).
 *
 * 1. If the code has all of the parent's commits, use the parent's present data.
 * 2. Otherwise use the parent's data from the last period in which it was at a commit that the code
 *    has (commit_log.h). The databases from which the parent was created are searched, too.
 * 3. If that period ended with a locally created commit, use only the time before that commit's
 *    migration was run (early_migration.h).
 * 4. If history has no such state, and the parent's git branch has since added files, which may be
 *    migrations, use the import. If it has added none, use the parent's present data.
 *
 * The database of a detached HEAD is the parent if it has been at a nearer commit than any branch's
 * database, except in a bisect, where one step must not affect the next. */
#ifndef PFS_APPS_DEV_GIT_DEV_ORIGIN_H
#define PFS_APPS_DEV_GIT_DEV_ORIGIN_H

#include "apps/dev/git/dev_git.h"

struct dev_origin {
    struct pfs_path point;
    struct pfs_path text; /* for people: "main as it was at commit 1a2b3c4" */
    bool is_past;         /* it lacks the parent's latest data */
};

/* Build a struct dev_origin for a given point, without applying the rules above. */
struct dev_origin dev_origin_at(const struct dev_project *p, const char *point);
/* Find the origin for a database that doesn't exist yet. */
int dev_origin_find(const struct dev_project *p, const struct dev_target *t,
                    struct dev_origin *out) PFS_MUST_USE;
/* Find an existing database's earlier data that fits a commit, by rules 2 and 3.
 * Errors: PFS_ENOENT there is no such commit; PFS_ERANGE no such data. */
int dev_origin_of_commit(const struct dev_project *p, const char *branch, const char *revision,
                         struct dev_origin *out) PFS_MUST_USE;

#endif
