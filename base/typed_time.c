/* Parses the time formats of typed_time.h. The parts of a time may come in any order, each at most
 * once. Unrecognized text is an error, except for the message that follows the timestamp in a log
 * line. */
#include "base/typed_time.h"

#include <ctype.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/bytes.h"
#include "base/clock.h"
#include "base/time_scan.h"
#include "base/time_zone.h"
#include "base/timetext.h"

#define DAY_S    86400
#define BLANKS   " \t\r\n"
#define DIGITS   "0123456789"
#define CAPITALS "ABCDEFGHIJKLMNOPQRSTUVWXYZ"
#define LETTERS  CAPITALS "abcdefghijklmnopqrstuvwxyz"
#define NONE     (-1)

static const char *const near_days[] = {"yesterday", "today", "tomorrow", NULL};
static const char *const halves[] = {"am", "pm", NULL};

enum name_kind { MONTH, WEEKDAY };

/* What a text has said. Numbers are NONE if it hasn't. */
struct parts {
    const char *text, *at; /* all of it, and what is left to read */
    time_t now;
    int year, month, day; /* months count from 0 */
    int near_day;         /* for a word such as "yesterday": its index in near_days */
    int weekday;          /* for a day's name: days since Sunday */
    int clock_s;          /* since midnight */
    uint64_t fraction_ns;
    bool has_seconds, has_month_name, has_zone;
    struct pfs_path zone;
};

static int bad(const struct parts *p, const char *why)
{
    return pfs_fail(PFS_EINVAL,
                    "'%.60s' is not a time (as in 14:05, 'yesterday 2pm local' or "
                    "2026-11-23T10:00:00Z): %s",
                    p->text, why);
}

/* --- words and numbers ------------------------------------------------------------------------ */

/* The index of the word at which `at` points, or NONE. A zone, such as Etc/UTC, is no word. */
static int word_in(const char *const *list, const char *at)
{
    const size_t len = strspn(at, LETTERS);

    for (int i = 0; list[i] && at[len] != '/'; i++)
        if (len == strlen(list[i]) && strncasecmp(at, list[i], len) == 0)
            return i;
    return NONE;
}

/* The month or weekday at which `at` points, or NONE. Three or more of its letters will do. */
static int name_at(enum name_kind kind, const char *at)
{
    const size_t len = strspn(at, LETTERS);
    struct tm tm = {0};
    char name[16];

    if (len == 0 || at[len] == '/' || !strptime(at, kind == MONTH ? "%B" : "%A", &tm))
        return NONE;
    strftime(name, sizeof(name), kind == MONTH ? "%B" : "%A", &tm);
    return strncasecmp(at, name, len) != 0 ? NONE : kind == MONTH ? tm.tm_mon : tm.tm_wday;
}

/* Whether the text begins with this shape, in which 9 stands for any digit. */
static bool has_shape(const char *at, const char *shape)
{
    for (; *shape; at++, shape++)
        if (*shape == '9' ? !isdigit((unsigned char)*at) : *at != *shape)
            return false;
    return true;
}

/* Read the few digits that the caller has seen. */
static int take_number(struct parts *p)
{
    const int value = (int)strtol(p->at, NULL, 10);

    p->at += strspn(p->at, DIGITS);
    return value;
}

static int set_once(const struct parts *p, int *part, int value)
{
    if (*part != NONE)
        return bad(p, "something follows it");
    *part = value;
    return 0;
}

/* --- the parts -------------------------------------------------------------------------------- */

static int read_date(struct parts *p)
{
    struct tm tm = {0};
    const char *why = pfs_time_scan_date(&p->at, &tm);
    int err;

    if (why)
        return bad(p, why);
    if (has_shape(p->at, "T99:") || has_shape(p->at, "t99:"))
        p->at++;
    if ((err = set_once(p, &p->year, tm.tm_year + 1900)) ||
        (err = set_once(p, &p->month, tm.tm_mon)))
        return err;
    return set_once(p, &p->day, tm.tm_mday);
}

static bool is_clock(const char *at)
{
    const size_t n = strspn(at, DIGITS);

    return (n == 1 || n == 2) &&
           (at[n] == ':' || word_in(halves, at + n + strspn(at + n, " ")) != NONE);
}

static int read_clock(struct parts *p)
{
    int hour = take_number(p), half;
    struct tm tm = {0};
    const char *why;

    p->has_seconds = has_shape(p->at, ":99:");
    if (*p->at == ':' && (why = pfs_time_scan_minutes(&p->at, &tm, &p->fraction_ns)))
        return bad(p, why);
    if (isdigit((unsigned char)*p->at))
        return bad(p, "it has too many digits");
    half = word_in(halves, p->at + strspn(p->at, " "));
    if (half == NONE ? hour > 23 : hour < 1 || hour > 12)
        return bad(p, "the hour");
    if (half != NONE) {
        p->at += strspn(p->at, " ") + strlen("am");
        hour = hour % 12 + 12 * half;
    }
    return set_once(p, &p->clock_s, hour * 3600 + tm.tm_min * 60 + tm.tm_sec);
}

static int read_offset(struct parts *p)
{
    long offset_s = 0;

    if (pfs_time_scan_offset(&p->at, &offset_s) || has_shape(p->at, ":9"))
        return bad(p, "the zone");
    p->zone = pfs_zone_fixed(offset_s);
    return 0;
}

static int read_zone(struct parts *p)
{
    const size_t len = strspn(p->at, LETTERS DIGITS "/_+-");
    const struct pfs_path name = pfs_path("%.*s", (int)pfs_min64(len, 100), p->at);

    if (p->has_zone)
        return bad(p, "it has two zones, or something follows it");
    p->has_zone = true;
    if (*p->at == '+' || *p->at == '-')
        return read_offset(p);
    p->at += len;
    return pfs_zone_find(strcasecmp(name.s, "Z") == 0 ? "UTC" : name.s, p->now, &p->zone);
}

static int read_word(struct parts *p)
{
    const int month = name_at(MONTH, p->at), weekday = name_at(WEEKDAY, p->at);
    const int near_day = word_in(near_days, p->at);

    if (month == NONE && weekday == NONE && near_day == NONE)
        return read_zone(p);
    p->at += strspn(p->at, LETTERS);
    p->has_month_name |= month != NONE;
    return month != NONE     ? set_once(p, &p->month, month)
           : weekday != NONE ? set_once(p, &p->weekday, weekday)
                             : set_once(p, &p->near_day, near_day);
}

static int read_part(struct parts *p)
{
    const size_t n = strspn(p->at, DIGITS);

    if (has_shape(p->at, "9999-99-99") && !isdigit((unsigned char)p->at[10]))
        return read_date(p);
    if (is_clock(p->at))
        return read_clock(p);
    if (n == 1 || n == 2 || n == 4)
        return set_once(p, n == 4 ? &p->year : &p->day, take_number(p));
    if (*p->at == '+' || *p->at == '-')
        return read_zone(p);
    return strspn(p->at, LETTERS) ? read_word(p) : bad(p, "something follows it");
}

/* --- lines of logs ---------------------------------------------------------------------------- */

/* Postgres' stamp may follow a process id, or be the first field of a line in JSON. */
static const char *find_start(const char *text)
{
    const char *start = text + strspn(text, BLANKS);

    if (*start == '[' || *start == '{')
        for (const char *at = start; *at && !has_shape(at, ": "); at++)
            if (has_shape(at, "9999-99-99 99:99:99"))
                return at;
    return start;
}

/* Whether a whole stamp has been read, and the rest of a log's line follows. */
static bool is_at_message(const struct parts *p)
{
    const char *next = p->at + strspn(p->at, BLANKS);
    const size_t word = strcspn(next, BLANKS);
    const bool is_message = strstr(next, ": ") != NULL;

    if (!p->has_seconds || p->day == NONE || p->month == NONE || !*next || *next == '+' ||
        has_shape(next, "-9"))
        return false;
    if (p->has_zone && p->year != NONE)
        return is_message || *next == '[' || has_shape(p->at, ",\"") || has_shape(p->at, ",,") ||
               *p->at == '"';
    /* In syslog a host's name follows, where others have a zone or a year. */
    return is_message && p->has_month_name && p->year == NONE && !memchr(next, '/', word) &&
           strspn(next, CAPITALS) != word && strspn(next, DIGITS) != word;
}

static int read_parts(struct parts *p)
{
    int err = 0;

    while (!err && !is_at_message(p) && *(p->at += strspn(p->at, BLANKS ",")))
        err = read_part(p);
    if (err)
        return err;
    if ((p->month == NONE) != (p->day == NONE) || (p->year != NONE && p->day == NONE) ||
        (p->weekday != NONE && p->day == NONE) || (p->near_day != NONE && p->day != NONE))
        return bad(p, "the date");
    return p->day == NONE && p->near_day == NONE && p->clock_s == NONE ? bad(p, "it is empty") : 0;
}

/* --- the moment ------------------------------------------------------------------------------- */

static time_t midnight(int year, int month, int day)
{
    struct tm tm = {.tm_year = year - 1900, .tm_mon = month, .tm_mday = day};

    return timegm(&tm);
}

/* The start of the day, as if the zone were UTC. */
static int find_day(const struct parts *p, enum pfs_time_side side, time_t *out)
{
    const struct tm now = pfs_zone_clock(p->zone.s, p->now);
    const time_t today = midnight(now.tm_year + 1900, now.tm_mon, now.tm_mday);
    int year = p->year;
    struct tm found;
    char why[48];

    if (p->day == NONE) {
        *out = today + (p->near_day == NONE ? 0 : (time_t)(p->near_day - 1) * DAY_S);
        return 0;
    }
    if (year == NONE) { /* one day on the wrong side comes from a wrong zone, not another year */
        const time_t ahead = midnight(now.tm_year + 1900, p->month, p->day) - today;

        year = now.tm_year + 1900 + (side == PFS_TIME_PAST ? -(ahead > DAY_S) : ahead < -DAY_S);
    }
    if (year < 1970 || year > PFS_YEAR_MAX)
        return bad(p, "the year");
    *out = midnight(year, p->month, p->day);
    gmtime_r(out, &found);
    if (found.tm_mday != p->day)
        return bad(p, "the month has no such day");
    if (p->weekday == NONE || found.tm_wday == p->weekday)
        return 0;
    strftime(why, sizeof(why), "that day of %Y is a %A", &found);
    return bad(p, why);
}

static int wrong_side(const struct parts *p, enum pfs_time_side side)
{
    const struct tm now = pfs_zone_clock(p->zone.s, p->now);
    const bool may_be_local = !p->has_zone && pfs_zone_clock("", p->now).tm_gmtoff != 0;

    return pfs_fail(
        PFS_ERANGE, "'%.60s' is in the %s, as it is %02d:%02d:%02d%s: write '%s %.60s'%s", p->text,
        side == PFS_TIME_PAST ? "future" : "past", now.tm_hour, now.tm_min, now.tm_sec,
        p->has_zone ? " there" : " UTC", side == PFS_TIME_PAST ? "yesterday" : "tomorrow", p->text,
        may_be_local ? pfs_path(", or '%.60s local' for local time", p->text).s : "");
}

/* --- spans ------------------------------------------------------------------------------------ */

/* The duration in "-5min", "5 minutes ago" or "now"; false if the text is none of them. */
static bool is_span(const char *text, struct pfs_path *span)
{
    const char *last = strrchr(text, ' ');

    if (strcasecmp(text, "now") == 0)
        *span = pfs_path("0s");
    else if (*text == '-')
        *span = pfs_path("%s", text + 1);
    else if (last && strcasecmp(last, " ago") == 0 && !strchr(text, ':'))
        *span = pfs_path("%.*s", (int)(last - text), text);
    else
        return false;
    return true;
}

bool pfs_typed_time_is_meant(const char *text)
{
    const char *at = find_start(text), *second = at + strcspn(at, " ");
    struct pfs_path span;

    second += strspn(second, " ");
    return is_span(text, &span) || has_shape(at, "9999-99-99") || is_clock(at) ||
           (word_in(near_days, at) != NONE && strspn(at, LETTERS) == strcspn(at, " ")) ||
           (*second && strchr(" ,", at[strspn(at, LETTERS)]) &&
            (name_at(WEEKDAY, at) != NONE || name_at(MONTH, at) != NONE)) ||
           (isdigit((unsigned char)*at) && name_at(MONTH, second) != NONE);
}

int pfs_typed_time_parse(const char *text, uint64_t now_ns, enum pfs_time_side side,
                         struct pfs_typed_time *out)
{
    struct parts p = {.text = text, .at = find_start(text), .now = (time_t)(now_ns / PFS_NS_PER_S)};
    struct pfs_path span;
    uint64_t ago = 0;
    time_t day = 0, t = 0;
    int err;

    *out = (struct pfs_typed_time){0};
    if (is_span(text, &span)) {
        err = pfs_duration_parse(span.s, 0, &ago);
        out->ns = now_ns - pfs_min64(ago, now_ns);
        return err;
    }
    p.year = p.month = p.day = p.near_day = p.weekday = p.clock_s = NONE;
    if ((err = read_parts(&p)))
        return err;
    out->assumed_local = !p.has_zone && p.has_month_name;
    out->assumed_utc = !p.has_zone && !p.has_month_name;
    out->clock_only = p.day == NONE && p.near_day == NONE;
    if (out->assumed_utc)
        p.zone = pfs_zone_fixed(0);
    if ((err = find_day(&p, side, &day)) ||
        (err = pfs_zone_moment(p.zone.s, day + (p.clock_s == NONE ? 0 : p.clock_s), text, &t)))
        return err;
    if (t < 0)
        return bad(&p, "it is before 1970");
    out->ns = (uint64_t)t * PFS_NS_PER_S + p.fraction_ns;
    if (out->clock_only && (out->ns > now_ns) == (side == PFS_TIME_PAST))
        return wrong_side(&p, side);
    return 0;
}
