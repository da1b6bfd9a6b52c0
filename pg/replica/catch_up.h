/* Gives a standby the WAL that its primary has written but not sent, out of the primary's files. */
#ifndef PFS_PG_REPLICA_CATCH_UP_H
#define PFS_PG_REPLICA_CATCH_UP_H

#include <stdint.h>

#include "pg/replica/slot_handover.h"

/* Copy the primary's remaining WAL to the standby. Nothing may write to the primary's branch any
 * more. On success the running standby has replayed the primary's last record, has all that WAL on
 * disk, and will archive what the primary hasn't. The rest of *h is filled in.
 * Errors: PFS_EINVAL the server isn't a standby of this primary; PFS_EAGAIN the standby lags too
 * far, has lower limits than the primary, or isn't done within `patience_ms`; those of files. */
int pfs_pg_catch_up(struct pfs_pg_handover *h, uint64_t patience_ms) PFS_MUST_USE;

/* Call this while the primary still runs: check that pfs_pg_catch_up() is going to work, and wait
 * until the standby has replayed what it has received. is_live: `primary` refers to the primary's
 * live files, not to a recent state of them. Errors: those of pfs_pg_catch_up(). */
int pfs_pg_catch_up_check(const struct pfs_pg_cluster *standby, const char *standby_root,
                          const struct pfs_pg_cluster *primary, const char *primary_root,
                          bool is_live, uint64_t patience_ms) PFS_MUST_USE;

#endif
