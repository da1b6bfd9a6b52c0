/* Finds out from the safekeepers whether another machine writes to a volume. Silence is no answer:
 * "no writer" always takes the word of a majority of them. */
#ifndef PFS_NODE_WRITER_WATCH_H
#define PFS_NODE_WRITER_WATCH_H

#include <stdbool.h>
#include <stdint.h>

#include "base/err.h"
#include "consensus/client/safekeeper_reports.h"
#include "consensus/members.h"
#include "net/address.h"
#include "net/tls.h"

/* Whom to ask. Use the same object for a question that is repeated after PFS_EAGAIN. */
struct pfs_writer_query {
    struct pfs_members members; /* replaced if the safekeepers name others */
    struct pfs_tls *tls;        /* borrowed, like uuid */
    const uint8_t *uuid;        /* of the volume */
    uint64_t own_term;          /* the leader of this term doesn't count; 0: all do */
    uint64_t away_ms;           /* monotonic: when no majority answered last; 0: never */
};

/* Does anybody write this branch now? patient: give the writer a few seconds to end, and the
 * safekeepers to answer. Errors: PFS_EBUSY yes; the message says from where. PFS_EAGAIN the
 * safekeepers can't tell now. */
int pfs_writer_at(struct pfs_writer_query *q, uint32_t branch, bool patient) PFS_MUST_USE;

enum pfs_writer_state {
    PFS_WRITER_UNKNOWN, /* too few safekeepers answer, or agree */
    PFS_WRITER_HEARD,   /* by most of them, within the timeout */
    PFS_WRITER_MISSED,  /* by most of them: it has disconnected, or is silent */
    PFS_WRITER_UNSEEN,  /* the same, but some have had no connection from it since they started */
};

struct pfs_writer_news {
    enum pfs_writer_state state;
    uint64_t term;
    char host[PFS_HOST_MAX]; /* if it is heard */
};

/* What reports say about the writer of a branch. */
void pfs_writer_judge(const struct pfs_reports *reports, const uint8_t uuid[16], uint32_t branch,
                      uint64_t timeout_ms, struct pfs_writer_news *out);

#endif
