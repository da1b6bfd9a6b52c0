/* Copies a cluster's files to or from a mount, faster than cp or rsync. A mount's time goes into
 * requests, so several files are copied at once, each in the largest pieces that a request
 * takes. */
#ifndef PFS_PG_CLUSTER_COPY_FILES_H
#define PFS_PG_CLUSTER_COPY_FILES_H

#include "pg/cluster/cluster.h"

/* Copy the entries of the directory `from` that match the pattern `only`, with all that is below
 * them, as the cluster's owner. `to` and its parent are created if need be, but it must have none
 * of those entries. Files keep their modes and times, and links their targets; sockets and the like
 * are left out. Nothing is synced. Progress is shown on a terminal.
 * Errors: those of files; PFS_ECANCELED. A part of the copy then stays. */
int pfs_pg_copy_files(const struct pfs_pg_cluster *c, const char *from, const char *to,
                      const char *only) PFS_MUST_USE;

#endif
