/* The SQL session of a keep-warm process (the *keeper*, keep_warm.h). The process monitors a
 * server's WAL and requests checkpoints, so that new branches have little to recover. */
#ifndef PFS_PG_POLICY_KEEP_WARM_SESSION_H
#define PFS_PG_POLICY_KEEP_WARM_SESSION_H

#include "pg/policy/warm_pace.h"
#include "pg/sql/sql.h"

struct pfs_pg_keeper {
    struct pfs_pg_session *session;
    pid_t backend; /* the backend of `session` */
    bool has_slot;
    struct pfs_pg_wal_source wal;
    pfs_lsn end;       /* end of the WAL, as last seen */
    pfs_lsn counted;   /* start of the next WAL record to count */
    uint64_t now_ms;   /* when this step began */
    uint64_t locks_ms; /* when to check pg_locks again */
    unsigned wait_ms;  /* until the next step */
    struct pfs_pg_pace pace;
};

/* Log in, take the temporary slot, and have a checkpoint made. The caller closes out->session in
 * any case, and doesn't move *out.
 * Errors: PFS_EINVAL the server is a standby; PFS_EACCES the role is no superuser; those of
 *         sessions. */
int pfs_pg_keeper_open(const struct pfs_pg_cluster *c, const struct pfs_pg_server *server,
                       uint64_t limit_bytes, struct pfs_pg_keeper *out) PFS_MUST_USE;

/* Poll the WAL, and run a checkpoint or release old WAL if that is due. After an error the session
 * must be closed.
 * Errors: PFS_EAGAIN the server or a statement waits for this session to end; those of
 *         sessions. */
int pfs_pg_keeper_step(struct pfs_pg_keeper *k) PFS_MUST_USE;

#endif
