/* The branches of a project's volume: their names, their making and their end. What changes
 * branches also refreshes p->place, so what was borrowed from that becomes invalid. */
#ifndef PFS_TOOLS_DEV_DEV_BRANCH_H
#define PFS_TOOLS_DEV_DEV_BRANCH_H

#include "tools/dev/dev_project.h"

/* While a dump is loaded, and after that has failed, this snapshot has the last complete import. */
#define DEV_LAST_IMPORT PFS_DEV_IMPORTED "~last"

/* A branch's root directory. */
struct pfs_path dev_root(const struct dev_project *p, const char *branch);

/* A copy of the list of all branches, the oldest first, which the caller releases. */
json_t *dev_branches(const struct dev_project *p) PFS_MUST_USE;
/* Whether a branch is the present state of a database. */
bool dev_is_database(const json_t *branch);
/* Whether it only remains because others were made from it. */
bool dev_is_retired(const json_t *branch);
/* A database's part of the state; NULL if the branch is no database. */
json_t *dev_record(struct dev_project *p, const json_t *branch);

/* Send a request that changes branches or snapshots. Takes it. */
int dev_change(struct dev_project *p, json_t *request) PFS_MUST_USE;

/* The point that has the last complete import. */
const char *dev_import_point(const struct dev_project *p);
/* Check that a point in history has a complete import. */
int dev_check_origin(const struct dev_project *p, const char *point) PFS_MUST_USE;
/* The point at which a database had a state, also if it was reset since. when: what a user has
 * written behind the @. Errors: PFS_ERANGE that state is no longer kept. */
int dev_past_point(struct dev_project *p, const char *branch, const char *when,
                   struct pfs_path *point) PFS_MUST_USE;

/* Create a branch, with a port of its own. */
int dev_branch_create(struct dev_project *p, const char *branch, const char *from) PFS_MUST_USE;
/* These stop the branch's server. Give it another state, and keep the old one under *kept: */
int dev_branch_replace(struct dev_project *p, const char *branch, const char *from,
                       struct pfs_path *kept) PFS_MUST_USE;
/* The same, but a newer branch takes its place. That needs no recovery, which empties unlogged
 * tables. */
int dev_branch_adopt(struct dev_project *p, const char *branch, const char *newer,
                     struct pfs_path *kept) PFS_MUST_USE;
/* Give it another name. A branch that has this name is set aside. */
int dev_branch_rename(struct dev_project *p, const char *branch, const char *to) PFS_MUST_USE;
/* Free its name, by appending ~ and a number. */
int dev_branch_set_aside(struct dev_project *p, const char *branch) PFS_MUST_USE;
/* Delete it with its snapshots. If others were made from it, it is retired, and goes with them. */
int dev_branch_remove(struct dev_project *p, const char *branch) PFS_MUST_USE;
/* Only delete its snapshots; its server may run. */
int dev_branch_drop_snapshots(struct dev_project *p, const char *branch) PFS_MUST_USE;

#endif
