#include "base/timetext.h"

#include <ctype.h>
#include <inttypes.h>
#include <stdio.h>
#include <string.h>
#include <time.h>

#include "base/amount.h"
#include "base/clock.h"
#include "base/time_scan.h"

#define NS_PER_MS UINT64_C(1000000)

/* --- times ------------------------------------------------------------------------------------ */

struct pfs_time_str pfs_time_print(uint64_t ns)
{
    time_t seconds = (time_t)(ns / PFS_NS_PER_S);
    uint64_t rest = ns % PFS_NS_PER_S;
    struct pfs_time_str out;
    struct tm tm;
    size_t len;

    gmtime_r(&seconds, &tm);
    len = strftime(out.s, sizeof(out.s), "%Y-%m-%dT%H:%M:%S", &tm);
    if (rest % 1000 != 0)
        snprintf(out.s + len, sizeof(out.s) - len, ".%09" PRIu64 "Z", rest);
    else if (rest % NS_PER_MS != 0)
        snprintf(out.s + len, sizeof(out.s) - len, ".%06" PRIu64 "Z", rest / 1000);
    else if (rest != 0)
        snprintf(out.s + len, sizeof(out.s) - len, ".%03" PRIu64 "Z", rest / NS_PER_MS);
    else
        snprintf(out.s + len, sizeof(out.s) - len, "Z");
    return out;
}

static int bad_time(const char *text, const char *why)
{
    return pfs_fail(PFS_EINVAL, "'%.60s' is not a time (as in 2026-11-23T10:00:00Z): %s", text,
                    why);
}

/* Read "T10:00" or " 10:00" with any smaller units, if a time of day follows. */
static const char *scan_clock(const char **at, struct tm *tm, uint64_t *fraction_ns)
{
    if (**at != 'T' && **at != 't' && !(**at == ' ' && isdigit((unsigned char)(*at)[1])))
        return NULL;
    ++*at;
    if (!pfs_time_scan(at, "%H", tm) || **at != ':')
        return "the hour";
    return pfs_time_scan_minutes(at, tm, fraction_ns);
}

/* Read "Z", "UTC", "GMT", an offset, or nothing. */
static const char *scan_zone(const char **at, long *offset_s)
{
    *at += strspn(*at, " ");
    if (**at == '+' || **at == '-')
        return pfs_time_scan_offset(at, offset_s);
    if (strncmp(*at, "UTC", 3) == 0 || strncmp(*at, "GMT", 3) == 0)
        *at += 3;
    else if (**at == 'Z' || **at == 'z')
        ++*at;
    return NULL;
}

int pfs_time_parse(const char *text, uint64_t *ns_out)
{
    const char *at = text + strspn(text, " "), *why;
    struct tm tm = {0};
    uint64_t fraction_ns = 0;
    long offset_s = 0;

    if ((why = pfs_time_scan_date(&at, &tm)) || (why = scan_clock(&at, &tm, &fraction_ns)) ||
        (why = scan_zone(&at, &offset_s)))
        return bad_time(text, why);
    if (at[strspn(at, " \r\n")])
        return bad_time(text, "something follows it");
    const int day = tm.tm_mday;
    const time_t seconds = timegm(&tm); /* turns February 30 into a day of March */

    if (tm.tm_mday != day)
        return bad_time(text, "the month has no such day");
    if (seconds < offset_s)
        return bad_time(text, "it is before 1970");
    *ns_out = (uint64_t)(seconds - offset_s) * PFS_NS_PER_S + fraction_ns;
    return 0;
}

/* --- durations -------------------------------------------------------------------------------- */

/* The first name of each unit is the one that is printed. "M" isn't accepted, since people mean
 * minutes or months by it. */
static const struct pfs_unit units[] = {
    {"w W week weeks", 7 * 86400 * PFS_NS_PER_S},
    {"d D day days", 86400 * PFS_NS_PER_S},
    {"h H hr hrs hour hours", 3600 * PFS_NS_PER_S},
    {"min m mins minute minutes", 60 * PFS_NS_PER_S},
    {"s S sec secs second seconds", PFS_NS_PER_S},
    {"ms msec", NS_PER_MS},
    {"us usec", 1000},
    {"ns nsec", 1},
    {"month months", 30 * 86400 * PFS_NS_PER_S}, /* never printed, like the next one */
    {"y year years", 365 * 86400 * PFS_NS_PER_S},
    {0},
};
#define N_PRINTED 8

const char *pfs_duration_hint(const char *text)
{
    const size_t len = strlen(text);

    return len > 0 && text[len - 1] == 'M' ? " (M: do you mean min or months?)"
                                           : pfs_amount_hint(text);
}

int pfs_duration_parse(const char *text, uint64_t alone_ns, uint64_t *ns_out)
{
    uint64_t ns;
    const int err = pfs_amount_parse(text, units, alone_ns, &ns);

    if (err == PFS_ERANGE || (!err && ns > INT64_MAX))
        return pfs_fail(PFS_EINVAL, "'%.60s' is too long a duration", text);
    if (err)
        return pfs_fail(
            PFS_EINVAL,
            "'%.60s' is not a duration: use numbers with units, as in 30s, 5min, 1h30m or 7 days%s",
            text, pfs_duration_hint(text));
    *ns_out = ns;
    return 0;
}

struct pfs_time_str pfs_duration_print(uint64_t ns)
{
    struct pfs_time_str out;
    size_t i = 0;

    while (i + 1 < N_PRINTED && (ns % units[i].value != 0 || ns == 0))
        i++;
    if (ns == 0)
        i = 4; /* seconds */
    else if (i == 0 && ns < 4 * units[0].value)
        i = 1; /* "7d" is more familiar than "1w" */
    snprintf(out.s, sizeof(out.s), "%" PRIu64 "%.*s", ns / units[i].value,
             (int)strcspn(units[i].names, " "), units[i].names);
    return out;
}
