/* Parses times as people type them, or copy them from date(1), psql and logs:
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

/* Whether a time without a year or a day is taken to be in the past or in the future. */
enum pfs_time_side { PFS_TIME_PAST, PFS_TIME_FUTURE };

struct pfs_typed_time {
    uint64_t ns;        /* since 1970 */
    bool assumed_utc;   /* the text named no zone, and UTC was assumed */
    bool assumed_local; /* the text named no zone, and local time was assumed */
    bool clock_only;    /* the text named no day */
};

/* Whether `text` begins like a time. Of the other ways to specify a point in history, only the name
 * of a branch or snapshot can begin like that. */
bool pfs_typed_time_is_meant(const char *text);

/* Parse a time. A time of day without a date means today, and must lie before or after `now_ns`, as
 * `side` says.
 * Errors: PFS_EINVAL, also if the local time is ambiguous or doesn't exist in its zone; PFS_ERANGE
 * a time of day is on the wrong side of `now_ns`. The message says what to type. */
int pfs_typed_time_parse(const char *text, uint64_t now_ns, enum pfs_time_side side,
                         struct pfs_typed_time *out) PFS_MUST_USE;

#endif
