/* Finds the tablespaces that Postgres will create when it next starts on a data directory and
 * replays its pg_wal. */
#ifndef PFS_FS_POSTGRES_PG_RECOVERY_H
#define PFS_FS_POSTGRES_PG_RECOVERY_H

#include "fs/postgres/pg_control.h"

/* Call cb with the location of each tablespace that recovery may create, from the last checkpoint
 * or the start of a base backup on. The configuration chooses among later timelines, so all of them
 * count, and a location may be passed twice. A nonzero result of cb ends the walk and is returned.
 * 0 is returned only if the WAL was read from the checkpoint's record to its end.
 * Errors: PFS_ENOENT pg_wal lacks the segment at which recovery begins; PFS_ECORRUPT the checkpoint
 * isn't in it; those of reading. */
typedef int pfs_pg_tablespace_cb(void *ctx, const char *location);
int pfs_pg_recovery_tablespaces(const char *data, const struct pfs_pg_control *control,
                                pfs_pg_tablespace_cb *cb, void *ctx) PFS_MUST_USE;

#endif
