/* Tells how far a starting server has replayed its WAL. Such a server accepts no queries, so the
 * position is that of the segment which its processes have open. Nothing but messages depends on
 * it. */
#ifndef PFS_PG_PROCESS_REPLAY_PROGRESS_H
#define PFS_PG_PROCESS_REPLAY_PROGRESS_H

#include <stdbool.h>
#include <stdint.h>
#include <sys/types.h>

#include "base/path.h"
#include "wal/lsn.h"

/* The WAL that a server has to replay. All zeros: none, or it isn't known. */
struct pfs_pg_replay {
    pfs_lsn from, to;
    uint32_t segment_bytes;
};

/* Such as "replay its WAL: 112 MiB of 450 MiB, 24 %". Returns false if the server isn't replaying
 * that WAL now, or its processes can't be inspected. It reads /proc: call it a few times a
 * second at most. */
bool pfs_pg_replay_say(const struct pfs_pg_replay *replay, pid_t postmaster, struct pfs_path *out);

#endif
