/* Decides from the safekeepers' status reports whether the writer of a branch is alive. A
 * safekeeper that doesn't respond counts neither way: each result needs the agreement of a
 * majority. */
#ifndef PFS_APPS_HA_WRITER_LIVENESS_H
#define PFS_APPS_HA_WRITER_LIVENESS_H

#include "consensus/client/safekeeper_reports.h"
#include "net/address.h"

enum pfs_writer_state {
    PFS_WRITER_UNKNOWN, /* too few safekeepers answer, or agree */
    PFS_WRITER_HEARD,   /* a majority has heard from the writer within the timeout */
    PFS_WRITER_MISSED,  /* a majority reports it as disconnected or silent */
    PFS_WRITER_UNSEEN, /* like MISSED, but some have had no connection from it since they started */
};

struct pfs_writer_liveness {
    enum pfs_writer_state state;
    uint64_t term;
    char host[PFS_HOST_MAX]; /* the writer's host, with PFS_WRITER_HEARD */
    uint64_t silence_ms;     /* with PFS_WRITER_HEARD: a majority heard it within this time */
};

/* Evaluate the reports for the writer of `branch`. */
void pfs_writer_judge(const struct pfs_reports *reports, const uint8_t uuid[16], uint32_t branch,
                      uint64_t timeout_ms, struct pfs_writer_liveness *out);

#endif
