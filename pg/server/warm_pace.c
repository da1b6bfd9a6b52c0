#include "pg/server/warm_pace.h"

#include "base/bytes.h"

#define PAGE_BYTES   8192
#define PAUSE_MIN_MS 2000 /* backends report their counts a second late */

/* A switch to the next segment leaves nothing to replay. If it counted, archive_timeout and these
 * checkpoints would cause each other for ever. */
bool pfs_pg_pace_is_due(struct pfs_pg_pace *p, pfs_lsn end, uint64_t now_ms)
{
    if (p->end && end > p->end && end % p->segment_bytes != 0)
        p->pending_bytes += end - p->end;
    p->end = end;
    return !p->not_before_ms || (p->pending_bytes >= p->limit_bytes && now_ms >= p->not_before_ms);
}

void pfs_pg_pace_done(struct pfs_pg_pace *p, uint64_t images, uint64_t now_ms)
{
    const uint64_t logged = p->not_before_ms && images > p->images ? images - p->images : 0;

    if (logged > p->pending_bytes / 4 / PAGE_BYTES)
        p->pause_ms = pfs_min64(pfs_max64(2 * p->pause_ms, PAUSE_MIN_MS), p->step_ms);
    else
        p->pause_ms = p->pause_ms > PAUSE_MIN_MS ? p->pause_ms / 2 : 0;
    p->not_before_ms = now_ms + p->pause_ms;
    p->images = images;
    p->pending_bytes = 0;
}

pfs_lsn pfs_pg_pace_release(struct pfs_pg_pace *p, uint64_t now_ms)
{
    const pfs_lsn before = p->step_lsn;

    if (before && now_ms - p->step_began_ms < p->step_ms && p->end - before < p->step_bytes)
        return 0;
    p->step_lsn = p->end;
    p->step_began_ms = now_ms;
    return before;
}
