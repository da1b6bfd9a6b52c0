/* What the safekeepers' reports say about the writer of a branch. A safekeeper that doesn't answer
 * says nothing: each finding takes the word of a majority. */
#ifndef PFS_APPS_HA_WRITER_NEWS_H
#define PFS_APPS_HA_WRITER_NEWS_H

#include "consensus/client/safekeeper_reports.h"
#include "net/address.h"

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
    uint64_t silence_ms;     /* then, most of them have heard it within this time */
};

/* What reports say about the writer of a branch. */
void pfs_writer_judge(const struct pfs_reports *reports, const uint8_t uuid[16], uint32_t branch,
                      uint64_t timeout_ms, struct pfs_writer_news *out);

#endif
