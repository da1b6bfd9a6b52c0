#include "base/time_scan.h"

#include <ctype.h>
#include <stdlib.h>
#include <string.h>

#include "base/clock.h"

#define OFFSET_LIMIT_S (16L * 3600)

bool pfs_time_scan(const char **at, const char *format, struct tm *tm)
{
    const char *end = strptime(*at, format, tm);
    char again[32];

#pragma GCC diagnostic ignored "-Wformat-nonliteral"
    if (!end || strftime(again, sizeof(again), format, tm) != (size_t)(end - *at) ||
        strncasecmp(again, *at, (size_t)(end - *at)) != 0)
        return false;
    *at = end;
    return true;
}

const char *pfs_time_scan_date(const char **at, struct tm *tm)
{
    if (!pfs_time_scan(at, "%Y-", tm) || tm->tm_year < 1970 - 1900 ||
        tm->tm_year > PFS_YEAR_MAX - 1900)
        return "the year";
    if (!pfs_time_scan(at, "%m-", tm))
        return "the month";
    return pfs_time_scan(at, "%d", tm) ? NULL : "the day";
}

const char *pfs_time_scan_minutes(const char **at, struct tm *tm, uint64_t *fraction_ns)
{
    if (!pfs_time_scan(at, ":%M", tm))
        return "the minute";
    if (**at != ':')
        return NULL;
    if (!pfs_time_scan(at, ":%S", tm) || tm->tm_sec > 59)
        return "the second";
    if ((**at != '.' && **at != ',') || !isdigit((unsigned char)(*at)[1]))
        return NULL;
    ++*at; /* strptime() has no format for decimals */
    for (uint64_t unit = PFS_NS_PER_S / 10; unit > 0 && isdigit((unsigned char)**at); unit /= 10)
        *fraction_ns += unit * (uint64_t)(*(*at)++ - '0');
    return NULL;
}

const char *pfs_time_scan_offset(const char **at, long *offset_s)
{
    struct tm tm = {0};
    const char *end = strptime(*at, "%z", &tm);

    if (!end || labs(tm.tm_gmtoff) >= OFFSET_LIMIT_S || isdigit((unsigned char)*end))
        return "the zone";
    *at = end;
    *offset_s = tm.tm_gmtoff;
    return NULL;
}
