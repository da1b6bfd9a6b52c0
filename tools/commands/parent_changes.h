/* Finds what a parent has received since a branch was made from it. A promotion of that branch
 * would take this work out of production. */
#ifndef PFS_TOOLS_COMMANDS_PARENT_CHANGES_H
#define PFS_TOOLS_COMMANDS_PARENT_CHANGES_H

#include <jansson.h>

#include "base/consent.h"

/* commits: transactions in the parent's Postgres clusters. files: all its other changes, including
 * those to a cluster's configuration. unlogged: the rows of its unlogged tables. */
#define CMD_PARENT_OBSTACLES "commits,files,unlogged"

/* Report these obstacles, unless they are accepted anyway. branch: an element of the reply to
 * branch.list. Errors: those of comparing the two states. */
int cmd_parent_changes_report(const char *volume, const json_t *branch,
                              struct pfs_consent *consent) PFS_MUST_USE;

#endif
