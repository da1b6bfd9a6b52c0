/* Decides when a server that is kept warm makes a checkpoint, and which of its WAL is kept for
 * others. No I/O. LSNs are those of Postgres.
 *
 * 1. A checkpoint is due when limit_bytes of WAL were written since the last one began. So an idle
 *    server makes none.
 * 2. While a server logs whole pages, as during a base backup, each checkpoint makes it log them
 *    again. So a pause follows it, which doubles while they are more than a quarter of the WAL, and
 *    otherwise halves until it is gone.
 * 3. A checkpoint removes the WAL before it, on which standbys and backups without a slot may
 *    count. That is released in steps, as the server's own checkpoints would release it. */
#ifndef PFS_PG_SERVER_WARM_PACE_H
#define PFS_PG_SERVER_WARM_PACE_H

#include <stdbool.h>
#include <stdint.h>

#include "wal/lsn.h"

struct pfs_pg_pace {
    /* Set by the caller. The rest is zeros at first. */
    uint64_t limit_bytes, segment_bytes;
    uint64_t step_ms, step_bytes; /* between two of the server's own checkpoints */

    pfs_lsn end; /* of the WAL, as last seen */
    uint64_t pending_bytes;
    uint64_t images; /* the server's count of whole pages, at the last checkpoint */
    uint64_t pause_ms, not_before_ms;
    pfs_lsn step_lsn; /* where the WAL ended when the current step began */
    uint64_t step_began_ms;
};

/* Note where the WAL ends now. Returns whether a checkpoint is due, as the first one always is. */
bool pfs_pg_pace_is_due(struct pfs_pg_pace *p, pfs_lsn end, uint64_t now_ms);

/* Note that checkpoint. images: how many whole pages the server had logged when it began. */
void pfs_pg_pace_done(struct pfs_pg_pace *p, uint64_t images, uint64_t now_ms);

/* The LSN before which WAL may be removed from now on; 0: the same as before. */
pfs_lsn pfs_pg_pace_release(struct pfs_pg_pace *p, uint64_t now_ms);

#endif
