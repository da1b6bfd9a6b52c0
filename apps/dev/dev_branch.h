/* Creates, replaces, renames and removes the branches of an open `pagefs dev` project
 * (dev_project.h). dev_catalog.h describes the kinds of branches. As in dev_volume.h, each change
 * invalidates what was borrowed from p->catalog, so no argument may point into it. */
#ifndef PFS_APPS_DEV_DEV_BRANCH_H
#define PFS_APPS_DEV_DEV_BRANCH_H

#include "apps/dev/dev_volume.h"

/* A branch's root directory. */
struct pfs_path dev_root(const struct dev_project *p, const char *branch);
/* Whether the volume has a branch of this name. */
bool dev_branch_exists(const struct dev_project *p, const char *branch);
/* Copy a branch's entry out of the catalog. Errors: PFS_ENOENT; *out is zeroed. */
int dev_branch_get(const struct dev_project *p, const char *branch,
                   struct pfs_dev_branch *out) PFS_MUST_USE;

/* The point in history at which a branch was forked, as BRANCH@LSN. If its parent has been deleted,
 * that state may be gone. */
struct pfs_path dev_fork_point(const struct pfs_dev_branch *b);
/* Find the *baseline* of an existing database: its state when it was last created, reset or
 * upgraded. Errors: PFS_ERANGE it is no longer kept. */
int dev_baseline_point(const struct dev_project *p, const char *branch,
                       struct pfs_path *point) PFS_MUST_USE;
/* Whether `dev init` has ever completed an import of the project's initial data. */
bool dev_has_import(const struct dev_project *p);
/* Check that a point in history exists, and that an import was complete by then. Errors:
 * PFS_ENOENT. */
int dev_check_origin(const struct dev_project *p, const char *point) PFS_MUST_USE;
/* Find the point that has a database's data as of the time `when`, even if the database was reset
 * since. when: what the user typed after the @. Errors: PFS_ERANGE that state is no longer
 * retained. */
int dev_past_point(const struct dev_project *p, const char *branch, const char *when,
                   struct pfs_path *point) PFS_MUST_USE;
/* Like dev_past_point(), but takes a point from cmd_point_plain(), and rewrites it in place. */
int dev_point_across_resets(const struct dev_project *p, struct pfs_path *point) PFS_MUST_USE;

/* Create a database at a point, with a port of its own. */
int dev_branch_create(struct dev_project *p, const char *branch, const char *from) PFS_MUST_USE;
/* Delete a branch's snapshots, except that of its baseline; each undo leaves one. The branch's
 * server may be running. */
int dev_branch_drop_snapshots(struct dev_project *p, const char *branch) PFS_MUST_USE;

/* --- these stop the branch's server first ----------------------------------------------------- */

/* Reset a branch to the point `from`. Its previous state remains as a branch, whose name is
 * returned in *kept. */
int dev_branch_replace(struct dev_project *p, const char *branch, const char *from,
                       struct pfs_path *kept) PFS_MUST_USE;
/* Like dev_branch_replace(), but the existing branch `newer` takes the branch's place. That avoids
 * a recovery and a new timeline. With `keeps_baseline`, this is no reset to the user. */
int dev_branch_adopt(struct dev_project *p, const char *branch, const char *newer,
                     bool keeps_baseline, struct pfs_path *kept) PFS_MUST_USE;
/* Rename a branch. If another branch has the name `to`, that branch is renamed as by
 * dev_branch_set_aside(). */
int dev_branch_rename(struct dev_project *p, const char *branch, const char *to) PFS_MUST_USE;
/* Rename a branch to free its name: fix becomes fix~1, or fix~2 if that is taken. */
int dev_branch_set_aside(struct dev_project *p, const char *branch) PFS_MUST_USE;
/* Delete a branch with its snapshots. If other branches were created from it, it is retired
 * instead, and deleted once they are gone. */
int dev_branch_remove(struct dev_project *p, const char *branch) PFS_MUST_USE;

#endif
