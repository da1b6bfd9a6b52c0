/* Changes which WAL files of a stopped cluster wait to be archived. */
#ifndef PFS_PG_POLICY_ARCHIVE_STATUS_H
#define PFS_PG_POLICY_ARCHIVE_STATUS_H

#include "pg/cluster/cluster.h"

/* Take all WAL files off the archiver's queue, since the original or the primary archives them. */
int pfs_pg_archive_leave(const struct pfs_pg_cluster *c) PFS_MUST_USE;

/* A former copy may have begun its timeline while it archived nothing. Let that timeline's history
 * wait, since no recovery from the archive finds the timeline without it. */
int pfs_pg_archive_resume(const struct pfs_pg_cluster *c) PFS_MUST_USE;

#endif
