/* Decides when a server that pagefs manages for copies makes a checkpoint: when it has come to rest
 * after writing. A copy of it then has next to nothing to recover.
 *
 * The server's files tell, so nothing has to log in before a checkpoint is due. It is *at rest* if
 * its WAL has hardly grown for two seconds; a client that only reads or polls doesn't disturb that.
 * Production never gets such checkpoints; its operator can ask for keep_warm.h instead. */
#ifndef PFS_PG_POLICY_REST_CHECKPOINT_H
#define PFS_PG_POLICY_REST_CHECKPOINT_H

#include "pg/cluster/cluster.h"

#define PFS_PG_REST_MS        2000
#define PFS_PG_REST_BYTES     (UINT64_C(64) << 10) /* more WAL between two polls is work */
#define PFS_PG_REST_DUE_BYTES (UINT64_C(1) << 20)  /* less WAL is recovered in no time */

/* Begins as zeros. LSNs are those of Postgres. */
struct pfs_pg_rest {
    uint64_t polled_ms;
    pfs_lsn end;   /* of the WAL, at that poll; 0: unknown */
    pfs_lsn asked; /* the end of the WAL when a checkpoint was last due */
};

/* Look at the server's files, unless that was done within PFS_PG_REST_MS, and return whether the
 * caller should run CHECKPOINT now. If that fails, it is due again only after more WAL. False if
 * the files can't be read. */
bool pfs_pg_rest_poll(struct pfs_pg_rest *r, const struct pfs_pg_cluster *c);

/* The decision of one poll. redo: where a recovery would begin. No I/O. */
bool pfs_pg_rest_take_due(struct pfs_pg_rest *r, pfs_lsn redo, pfs_lsn end);

#endif
