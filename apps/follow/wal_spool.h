/* Receives the source's WAL into a directory, from before a base backup until its standby streams.
 * The source then needn't keep that WAL, however long the backup and its replay take. The spool's
 * slot is temporary, and keeps only a little more than what hasn't arrived. */
#ifndef PFS_APPS_FOLLOW_WAL_SPOOL_H
#define PFS_APPS_FOLLOW_WAL_SPOOL_H

#include "pg/sql/sql.h"

struct pfs_wal_spool;

/* Start the thread that receives the WAL. It connects as the owner of the cluster `owner`. Stop the
 * spool even after an error. */
int pfs_wal_spool_start(const struct pfs_pg_cluster *owner, const char *conninfo, const char *dir,
                        struct pfs_wal_spool **out) PFS_MUST_USE;
/* Stop *spool, if there is one, remove its directory, and set it to NULL. */
void pfs_wal_spool_stop(struct pfs_wal_spool **spool);

#endif
