/* Monitors a wait for a quorum while a node starts or shuts down: tells the user which members are
 * missing, or cancels the wait after a time limit. */
#ifndef PFS_NODE_QUORUM_NOTICE_H
#define PFS_NODE_QUORUM_NOTICE_H

#include <stdint.h>

#include "base/path.h"
#include "consensus/client/quorum.h"
#include "fs/node/wait_notice.h"

struct pfs_quorum_wait {
    struct pfs_quorum *quorum;
    pfs_tell_fn *tell; /* prints messages for the user; may be NULL */
    uint64_t limit_ns; /* monotonic */
    struct pfs_task task;
    char missing[1024];     /* the members that the user was last told about */
    struct pfs_path advice; /* "" once it was told */
};

/* Start monitoring. advice: told once if members are missing; or "". limit_ms: cancel the wait
 * after this time; 0: no limit. Errors: those of starting a thread. */
int pfs_quorum_wait_start(struct pfs_quorum_wait *w, struct pfs_quorum *quorum, pfs_tell_fn *tell,
                          const char *advice, unsigned limit_ms) PFS_MUST_USE;
/* Stop monitoring. Does nothing if `w` wasn't started. */
void pfs_quorum_wait_stop(struct pfs_quorum_wait *w);

#endif
