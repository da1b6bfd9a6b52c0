/* Reads what version 0.7 and older have recorded about a replica (replica_record.h). */
#ifndef PFS_MIGRATE_PG_REPLICA_OLD_REPLICA_RECORD_H
#define PFS_MIGRATE_PG_REPLICA_OLD_REPLICA_RECORD_H

#include "pg/replica/replica_record.h"

/* Fill in *out from the mark of renewals, and from the last start of the server. */
int pfs_old_replica_record_read(const struct pfs_pg_cluster *c,
                                struct pfs_pg_replica_record *out) PFS_MUST_USE;

#endif
