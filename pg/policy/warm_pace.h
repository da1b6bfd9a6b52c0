/* Decides when a server that is kept warm makes a checkpoint, and which of its WAL is retained for
 * standbys and backups. *Warm* means that its last checkpoint is always recent, so that new
 * branches start quickly (keep_warm.h). No I/O. LSNs are those of Postgres.
 *
 * 1. A checkpoint is due when limit_bytes of records were logged since the last one. So an idle
 *    server makes none.
 * 2. With full_page_writes, and during a base backup, a server logs an image of each page that it
 *    changes after a checkpoint. Left alone it would do that once in each *cycle* of its own
 *    checkpoints; further images of a page are *extra*. A checkpoint waits until these are at most
 *    half of the WAL since the last one. So the WAL grows at most twofold.
 * 3. A checkpoint removes the WAL before it, on which standbys and backups without a slot may
 *    count. That is released in steps, as the server's own checkpoints would release it. */
#ifndef PFS_PG_POLICY_WARM_PACE_H
#define PFS_PG_POLICY_WARM_PACE_H

#include <stdbool.h>
#include <stdint.h>

#include "fs/postgres/wal/pg_record_parts.h"

struct pfs_pg_pace {
    /* Set by the caller. The rest is zeros at first. */
    uint64_t limit_bytes;
    uint64_t cycle_ms, cycle_bytes; /* a cycle ends when either limit is reached */
    uint64_t step_bytes;            /* a step ends after this much WAL, or after `cycle_ms` */

    /* WAL since the last checkpoint: without the extra images of rule 2, and those images alone. */
    uint64_t own_bytes, extra_bytes;
    uint64_t cycle_began_ms, cycle_own_bytes;
    pfs_lsn step_lsn; /* where the WAL ended when the current step began */
    uint64_t step_began_ms;
    /* The pages with an image in this cycle, by a hash. A collision counts as extra. */
    uint8_t imaged[1 << 20];
};

/* Count the next record of the WAL, which refers to n pages. */
void pfs_pg_pace_count(struct pfs_pg_pace *p, uint32_t len_bytes,
                       const struct pfs_pg_block_ref *pages, unsigned n, uint64_t now_ms);

/* Whether a checkpoint is due. If so, the checkpoint is recorded as done. */
bool pfs_pg_pace_take_due(struct pfs_pg_pace *p);

/* The LSN before which WAL may be removed from now on; 0: the same as before. end: the current end
 * of the WAL. */
pfs_lsn pfs_pg_pace_release(struct pfs_pg_pace *p, pfs_lsn end, uint64_t now_ms);

#endif
