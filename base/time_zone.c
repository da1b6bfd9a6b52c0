#include "base/time_zone.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#define DAY_S 86400

/* Abbreviations with only one common meaning, as values of TZ. */
static const char *const fixed_zones[] = {
    "UTC0",    "GMT0",    "WET0",    "WEST-1",  "CET-1",     "CEST-2",     "EET-2",  "EEST-3",
    "MSK-3",   "EST5",    "EDT4",    "MST7",    "MDT6",      "PST8",       "PDT7",   "AKST9",
    "AKDT8",   "HST10",   "JST-9",   "KST-9",   "HKT-8",     "PKT-5",      "WIB-7",  "AWST-8",
    "AEST-10", "AEDT-11", "NZST-12", "NZDT-13", "ACST-9:30", "ACDT-10:30", "SAST-2", NULL};

struct tm pfs_zone_clock(const char *zone, time_t moment)
{
    const char *own = getenv("TZ");
    const struct pfs_path saved = pfs_path("%s", own ? own : "");
    struct tm tm;

    if (*zone)
        setenv("TZ", zone, 1);
    tzset();
    localtime_r(&moment, &tm);
    if (*zone && own)
        setenv("TZ", saved.s, 1);
    else if (*zone)
        unsetenv("TZ");
    return tm;
}

/* As people write it: "+01:00". */
static struct pfs_path offset_text(long offset_s)
{
    return pfs_path("%c%02ld:%02ld", offset_s < 0 ? '-' : '+', labs(offset_s) / 3600,
                    labs(offset_s) / 60 % 60);
}

struct pfs_path pfs_zone_fixed(long offset_s)
{
    return pfs_path("FIX%s", offset_text(-offset_s).s); /* TZ counts westwards */
}

/* The C library takes any unknown zone for UTC. */
static bool is_zone_file(const char *path)
{
    char magic[5] = "";
    FILE *f = fopen(path, "re");

    if (f) {
        (void)!fread(magic, 1, 4, f);
        fclose(f);
    }
    return strcmp(magic, "TZif") == 0;
}

int pfs_zone_find(const char *name, time_t now, struct pfs_path *zone)
{
    const bool is_utc = strcasecmp(name, "UTC") == 0 || strcasecmp(name, "GMT") == 0;
    const size_t len = strlen(name);

    *zone = (struct pfs_path){""};
    if (strcasecmp(name, "local") == 0)
        return 0;
    for (time_t season = 0; season < 4 && !is_utc; season++) {
        const struct tm tm = pfs_zone_clock("", now - season * 91 * DAY_S);

        *zone = pfs_zone_fixed(tm.tm_gmtoff);
        if (strcasecmp(name, tm.tm_zone) == 0)
            return 0;
    }
    for (const char *const *z = fixed_zones; *z; z++) {
        *zone = pfs_path("%s", *z);
        if (strcspn(*z, "-0123456789") == len && strncasecmp(name, *z, len) == 0)
            return 0;
    }
    *zone = pfs_path(":/usr/share/zoneinfo/%s", name);
    if (*zone->s && is_zone_file(zone->s + 1))
        return 0;
    return pfs_fail(
        PFS_EINVAL,
        "'%s' is no time zone here, or several: write Europe/Berlin, +01:00, UTC or local", name);
}

int pfs_zone_moment(const char *zone, time_t shown, const char *text, time_t *out)
{
    const long before = pfs_zone_clock(zone, shown - DAY_S).tm_gmtoff;
    const long after = pfs_zone_clock(zone, shown + DAY_S).tm_gmtoff;
    const bool early = pfs_zone_clock(zone, shown - before).tm_gmtoff == before;
    const bool late = pfs_zone_clock(zone, shown - after).tm_gmtoff == after;

    *out = shown - (early ? before : after);
    if (before == after || early != late)
        return 0;
    return pfs_fail(PFS_EINVAL,
                    "clocks were changed, and %s '%.60s': give the offset as its zone, %s for "
                    "before the change or %s for after it",
                    early ? "twice showed" : "never showed", text, offset_text(before).s,
                    offset_text(after).s);
}
