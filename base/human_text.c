#include "base/human_text.h"

#include <errno.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>

#include "base/amount.h"
#include "base/clock.h"
#include "base/quote.h"
#include "base/timetext.h"

/* --- formatting ------------------------------------------------------------------------------- */

struct pfs_text pfs_bytes(uint64_t bytes)
{
    static const char *const units[] = {"bytes", "KiB", "MiB", "GiB", "TiB", "PiB", "EiB"};
    struct pfs_text text;
    double value = (double)bytes;
    unsigned unit = 0;

    /* 1023.95 would be printed as 1024.0 */
    while (value >= 1023.95 && unit < 6) {
        value /= 1024;
        unit++;
    }
    if (unit == 0)
        snprintf(text.s, sizeof(text.s), "%" PRIu64 " byte%s", bytes, bytes == 1 ? "" : "s");
    else if ((uint64_t)(value * 10 + 0.5) % 10 == 0)
        snprintf(text.s, sizeof(text.s), "%.0f %s", value, units[unit]);
    else
        snprintf(text.s, sizeof(text.s), "%.1f %s", value, units[unit]);
    return text;
}

struct pfs_text pfs_time(uint64_t ns)
{
    const int64_t unit = (int64_t)PFS_NS_PER_S, rest = ((int64_t)ns % unit + unit) % unit;
    time_t seconds = ((int64_t)ns - rest) / unit; /* a file may be older than 1970 */
    struct pfs_text text;
    struct tm tm;
    size_t len;

    gmtime_r(&seconds, &tm);
    len = strftime(text.s, sizeof(text.s), "%Y-%m-%dT%H:%M:%S", &tm);
    snprintf(text.s + len, sizeof(text.s) - len, ".%03uZ", (unsigned)(rest / 1000000));
    return text;
}

struct pfs_text pfs_time_for_name(uint64_t ns)
{
    const time_t s = (time_t)(ns / 1000000000);
    struct pfs_text text;
    struct tm tm;

    strftime(text.s, sizeof(text.s), "%Y%m%dT%H%M%S", gmtime_r(&s, &tm));
    return text;
}

struct pfs_text pfs_rough_span(uint64_t ns)
{
    const uint64_t s = (ns + PFS_NS_PER_S / 2) / PFS_NS_PER_S;
    struct pfs_text text;

    /* Slightly less than two units still counts as two, so that a time that was just set prints as
     * "in 2 h". */
    if (s + 1800 >= 2 * 86400)
        snprintf(text.s, sizeof(text.s), "%" PRIu64 " d", (s + 43200) / 86400);
    else if (s + 60 >= 2 * 3600)
        snprintf(text.s, sizeof(text.s), "%" PRIu64 " h", (s + 1800) / 3600);
    else if (s + 1 >= 2 * 60)
        snprintf(text.s, sizeof(text.s), "%" PRIu64 " min", (s + 30) / 60);
    else
        snprintf(text.s, sizeof(text.s), "%" PRIu64 " s", s);
    return text;
}

struct pfs_text pfs_retention_span(uint64_t ns)
{
    struct pfs_text text;

    snprintf(text.s, sizeof(text.s), "%s",
             ns >= PFS_FOREVER_NS ? "for ever" : pfs_duration_print(ns).s);
    return text;
}

struct pfs_text pfs_when(uint64_t ns, uint64_t now_ns)
{
    struct pfs_text text;

    if (ns > now_ns)
        snprintf(text.s, sizeof(text.s), "in %.40s", pfs_rough_span(ns - now_ns).s);
    else
        snprintf(text.s, sizeof(text.s), "%.40s ago", pfs_rough_span(now_ns - ns).s);
    return text;
}

void pfs_quote_name(const char *text, char *out, size_t size)
{
    pfs_quote(text, true, out, size);
}

const char *pfs_shown(const char *text)
{
    static char *kept[8];
    static unsigned next;
    const size_t size = 4 * strlen(text) + 6;

    if (!pfs_has_control(text))
        return text;
    next = (next + 1) % 8;
    free(kept[next]);
    kept[next] = malloc(size);
    if (!kept[next])
        return "?";
    pfs_quote(text, false, kept[next], size);
    return kept[next];
}

size_t pfs_width(const char *text)
{
    size_t width = 0;

    for (; *text; text++) /* count all bytes except UTF-8 continuation bytes */
        width += ((unsigned char)*text & 0xc0) != 0x80;
    return width;
}

/* --- parsing ---------------------------------------------------------------------------------- */

int pfs_parse_span(const char *text, uint64_t *ns_out)
{
    if (strcmp(text, "forever") == 0 || strcmp(text, "for ever") == 0)
        *ns_out = PFS_FOREVER_NS;
    else if (strcmp(text, "0") == 0)
        *ns_out = 0;
    else if (pfs_duration_parse(text, 0, ns_out) || *ns_out > PFS_FOREVER_NS)
        return pfs_fail(
            PFS_EINVAL,
            "'%s' is not a duration: use 30s, 5min, 1h30m, 3d, a hundred years at most, "
            "or forever%s",
            text, pfs_duration_hint(text));
    return 0;
}

int pfs_parse_size(const char *text, uint64_t *bytes_out)
{
    int err = 0;

    if (strcmp(text, "none") == 0)
        *bytes_out = 0;
    else
        err = pfs_size_parse(text, 0, bytes_out);
    if (!err && *bytes_out > INT64_MAX)
        err = pfs_fail(PFS_EINVAL, "'%s' is too large a size", text);
    return err;
}

int pfs_parse_count(const char *text, uint64_t *count_out)
{
    char *end;

    errno = 0;
    *count_out = strtoull(text, &end, 10);
    if (text[0] < '0' || text[0] > '9' || *end || errno || *count_out > INT64_MAX)
        return pfs_fail(PFS_EINVAL, "'%s' is not a number", text);
    return 0;
}
