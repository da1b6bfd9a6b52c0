/* Removes inherited postmaster.pid files from a new branch. */
#ifndef PFS_FS_POSTGRES_PIDFILES_H
#define PFS_FS_POSTGRES_PIDFILES_H

#include "fs/tree/tree.h"

/* Remove each postmaster.pid that the branch has inherited. Its process doesn't belong to the
 * branch, but a Postgres started here would see it running and refuse to start. All are removed by
 * one record, the branch's first. After a crash before it is durable, the branch is still new, and
 * the next open repeats this. */
int pfs_pidfiles_drop(struct pfs_tree *tree) PFS_MUST_USE;
/* Whether this is the name of such a file. */
bool pfs_pidfiles_is_name(const char *name);
/* Whether any data directory in the tree has a postmaster.pid. Also true if that can't be
 * determined. */
bool pfs_pidfiles_exist(struct pfs_tree *tree);

#endif
