/* Finds the transactions that were open at a point in history, however old they are. It uses a
 * *side*: a temporary server at that point (side.h). */
#ifndef PFS_PG_HISTORY_OPEN_XACTS_H
#define PFS_PG_HISTORY_OPEN_XACTS_H

#include "fs/postgres/wal/xid_set.h"
#include "pg/history/side.h"

/* Fill an empty set with the open transactions of the side's database, with their subtransactions.
 * It may also get others that the side doesn't see as committed. The side needs a session. */
int pfs_pg_open_xacts(const struct pfs_pg_side *side, struct pfs_xid_set *out) PFS_MUST_USE;

/* Fill the empty set *out with the members of `xids` that satisfy `condition`, an SQL expression in
 * which x is the transaction id. */
int pfs_pg_xacts_where(const struct pfs_pg_side *side, const struct pfs_xid_set *xids,
                       const char *condition, struct pfs_xid_set *out) PFS_MUST_USE;

#endif
