/* Reads the parts of an ISO 8601 time with strptime(3), for timetext.c and typed_time.c. Each
 * function moves *at past what it has read. Those that return a text return NULL on success, and
 * otherwise name the part that is wrong. */
#ifndef PFS_BASE_TIME_SCAN_H
#define PFS_BASE_TIME_SCAN_H

#include <stdbool.h>
#include <stdint.h>
#include <time.h>

#define PFS_YEAR_MAX 2261 /* the last whole year that fits in 63 bits of nanoseconds */

/* Like strptime(), but the text must be as strftime() would write it, except for its case: no
 * blanks are skipped, and no leading zero is missing. */
bool pfs_time_scan(const char **at, const char *format, struct tm *tm);

/* "2026-11-23". The month may not have that day. */
const char *pfs_time_scan_date(const char **at, struct tm *tm);

/* What follows the hour: ":05", ":05:01", or that with up to nine decimals. */
const char *pfs_time_scan_minutes(const char **at, struct tm *tm, uint64_t *fraction_ns);

/* "+01", "+01:00" or "+0100". *offset_s is how far the zone is ahead of UTC. */
const char *pfs_time_scan_offset(const char **at, long *offset_s);

#endif
