/* Parses and formats ISO 8601 times, and durations such as "1h30m". */
#ifndef PFS_BASE_TIMETEXT_H
#define PFS_BASE_TIMETEXT_H

#include <stdint.h>

#include "base/err.h"

#define PFS_TIME_STR_MAX 40

struct pfs_time_str {
    char s[PFS_TIME_STR_MAX];
};

/* Format a time since 1970 as "2026-11-23T10:00:00Z", with 0, 3, 6 or 9 decimals, as many as it
 * needs. Returned by value. */
struct pfs_time_str pfs_time_print(uint64_t ns);

/* Parse an ISO 8601 time: 2026-11-23, 2026-11-23T10:00, 2026-11-23 10:00:00.25 +01:00. Without a
 * zone it is UTC. Errors: PFS_EINVAL; the message says what is wrong. */
int pfs_time_parse(const char *text, uint64_t *ns_out) PFS_MUST_USE;

/* Parse a duration: "90s", "5min", "1h30m", "7 days", "1.5 h" (see base/amount.h). A month has 30
 * days, a year 365. A number without a unit is multiplied by `alone_ns`; 0 makes a unit mandatory.
 * Errors: PFS_EINVAL. */
int pfs_duration_parse(const char *text, uint64_t alone_ns, uint64_t *ns_out) PFS_MUST_USE;

/* For the message about a duration that couldn't be parsed: names the cause if it is a common one,
 * else "". */
const char *pfs_duration_hint(const char *text);

/* Format a duration in the largest unit that needs no fraction: "7d", "90min", "250ms". */
struct pfs_time_str pfs_duration_print(uint64_t ns);

#endif
