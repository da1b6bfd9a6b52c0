/* Judges a rehearsal: a function from its facts and the limits to findings, the worst first. */
#ifndef PFS_PG_REHEARSE_VERDICT_H
#define PFS_PG_REHEARSE_VERDICT_H

#include "base/human_text.h"
#include "base/json.h"

#define PFS_NO_LIMIT UINT64_MAX

struct pfs_rehearsal_limits {
    uint64_t lock_ns;   /* for which one table's writers or readers are blocked */
    uint64_t time_ns;   /* of all transactions */
    uint64_t wal_bytes; /* the same */
    uint64_t rows;      /* that one transaction updates or deletes in one table */
    uint64_t destroyed; /* rows or values, by one statement in one table */
};

/* These are the command's exit codes. */
enum pfs_rehearsal_verdict {
    PFS_REHEARSAL_PASSED,
    PFS_REHEARSAL_EXCEEDED,
    PFS_REHEARSAL_FAILED,
    PFS_REHEARSAL_INCOMPLETE = 125,
};

/* Add "verdict", "findings", "caveats" and the totals to a report, which has the facts of
 * pfs_rehearsal_finish(), and the command's "exit_status" or "signal". */
enum pfs_rehearsal_verdict pfs_rehearsal_judge(json_t *report,
                                               const struct pfs_rehearsal_limits *limits);

/* A duration with three digits at most: "0.4 ms", "12 ms", "8.2 s", "140 s". */
struct pfs_text pfs_rehearsal_span(uint64_t ns);

#endif
