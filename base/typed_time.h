/* Times as people type them, or copy them from date(1), psql and logs:
 *
 *     now   -5min   5 minutes ago
 *     14:05   2pm   today 2:05pm   yesterday 14:00 local   2026-12-22 14:05:01.123456+01
 *     Tue Dec 22 14:05:01 CET 2026   Tue, 22 Dec 2026 14:05:01 +0100   Dec 22 14:05:01
 *     2026-12-22 14:05:01.123 CET [812] LOG:  statement: drop table t
 *
 * A time without a zone is UTC. The exception is a date with the month's name: syslog, journalctl
 * and ps write local time that way. Threads: see base/time_zone.h. */
#ifndef PFS_BASE_TYPED_TIME_H
#define PFS_BASE_TYPED_TIME_H

#include <stdbool.h>
#include <stdint.h>

#include "base/err.h"

/* Where a time is looked for if its year or its day is missing. */
enum pfs_time_side { PFS_TIME_PAST, PFS_TIME_FUTURE };

struct pfs_typed_time {
    uint64_t ns;        /* since 1970 */
    bool assumed_utc;   /* it has named no zone, and was taken for UTC */
    bool assumed_local; /* ... for local time */
    bool clock_only;    /* it has named no day */
};

/* Whether the text begins like a time. Other kinds of points don't, but a name may. */
bool pfs_typed_time_is_meant(const char *text);

/* Parse a time. A clock time alone is today's, and must be on `side` of now_ns.
 * Errors: PFS_EINVAL, also if the zone's clocks show it twice or never; PFS_ERANGE a clock time
 *         is on the wrong side. The message says what to type. */
int pfs_typed_time_parse(const char *text, uint64_t now_ns, enum pfs_time_side side,
                         struct pfs_typed_time *out) PFS_MUST_USE;

#endif
