/* Whether a running replica can be replaced without harm to anybody (renewal_due.h). */
#ifndef PFS_PG_REPLICA_RENEWAL_READY_H
#define PFS_PG_REPLICA_RENEWAL_READY_H

#include <stdint.h>

#include "pg/sql/sql.h"

/* pagefs logs in to a replica with these parameters, so that it doesn't count as a client. */
#define PFS_PG_CHECK_DATABASE "template1"
#define PFS_PG_CHECK_NAME     "pagefs_check"
#define PFS_PG_CHECK_LOGIN    "dbname=" PFS_PG_CHECK_DATABASE " application_name=" PFS_PG_CHECK_NAME

/* Check that the replica's branch could be deleted: it isn't protected, and has no snapshots or
 * children. */
int pfs_pg_renewal_check_branch(const char *volume, const char *name,
                                const char *source) PFS_MUST_USE;

/* Check that the replica on `data` has nothing that a fresh one would lack, such as a delay or
 * replication slots. Errors: PFS_EBUSY, and the message says what it has; PFS_EIO. */
int pfs_pg_renewal_check_server(struct pfs_pg_session *replica, const char *data) PFS_MUST_USE;

/* Check that no client is connected or, if idle sessions may be terminated (`ends_idle`), that all
 * are between transactions. Errors: PFS_EBUSY; PFS_EIO. */
int pfs_pg_renewal_check_clients(struct pfs_pg_session *replica, bool ends_idle) PFS_MUST_USE;

/* Notice clients that connect anew for each query: check that nobody has logged in since the call
 * that has set *logins, and set it again. Errors: PFS_EBUSY; PFS_EIO. */
int pfs_pg_renewal_check_logins(struct pfs_pg_session *replica, uint64_t *logins) PFS_MUST_USE;

#endif
