/* One attempt to meet a need for space (reclaim.h): makes rounds with more and more effort, until
 * the shortage is over. Private to fs/volume. Threads: the volume's reclaiming task. */
#ifndef PFS_FS_VOLUME_SPACE_RECLAIM_ATTEMPT_H
#define PFS_FS_VOLUME_SPACE_RECLAIM_ATTEMPT_H

#include "fs/volume/space/reclaim.h"
#include "fs/volume/space/reclaim_round.h"
#include "fs/volume/space/shortage.h"

struct pfs_attempt {
    enum pfs_need_kind kind;
    uint32_t branch;        /* whose quota it is, or whose writer waits; or 0 */
    bool is_awaited;        /* by a writer */
    struct pfs_round round; /* the caller sets `vol`, and gets the results of all rounds */
};

/* Errors are logged. Returns false if the attempt was canceled. */
bool pfs_attempt_run(struct pfs_attempt *attempt);

/* How short the space is now for which the attempt is made. */
struct pfs_shortage pfs_attempt_shortage(const struct pfs_attempt *attempt);

#endif
