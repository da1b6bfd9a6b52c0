/* Whether a running replica can be replaced without harm to anybody (renewal_due.h). */
#ifndef PFS_PG_REPLICA_RENEWAL_READY_H
#define PFS_PG_REPLICA_RENEWAL_READY_H

#include <stdint.h>

#include "pg/cluster/sql.h"

/* Check that the replica has nothing that a fresh one would lack, such as a delay or replication
 * slots.
 * Errors: PFS_EBUSY, and the message says what it has; PFS_EIO. */
int pfs_pg_renewal_check_server(struct pfs_pg_session *replica) PFS_MUST_USE;

/* Check that no other session is connected or, if idle sessions may be terminated (`ends_idle`),
 * that all sessions are between transactions.
 * Errors: PFS_EBUSY; PFS_EIO. */
int pfs_pg_renewal_check_clients(struct pfs_pg_session *replica, bool ends_idle) PFS_MUST_USE;

/* Watch for span_ms, to notice clients that connect anew for each query.
 * Errors: PFS_EBUSY a client connected; PFS_EIO; PFS_ECANCELED. */
int pfs_pg_renewal_check_unused(struct pfs_pg_session *replica, uint64_t span_ms) PFS_MUST_USE;

#endif
