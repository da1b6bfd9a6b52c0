/* Looks up time zones by name, and converts to and from their local time. A zone is a value of TZ,
 * or "" for the user's own. Threads: these functions change TZ for a moment, so no other thread may
 * use the environment meanwhile. */
#ifndef PFS_BASE_TIME_ZONE_H
#define PFS_BASE_TIME_ZONE_H

#include <time.h>

#include "base/path.h"

/* Look up a zone by a name such as "local", "Europe/Berlin" or "CEST". An abbreviation with several
 * meanings, such as IST, counts only if the user's zone has used it in the year before `now`.
 * Errors: PFS_EINVAL. */
int pfs_zone_find(const char *name, time_t now, struct pfs_path *zone) PFS_MUST_USE;

/* The zone that is always this many seconds ahead of UTC. */
struct pfs_path pfs_zone_fixed(long offset_s);

/* Convert a Unix time to the zone's local time. */
struct tm pfs_zone_clock(const char *zone, time_t moment);

/* Convert a local time in `zone` to Unix time. `shown` is the local date and time, encoded as if it
 * were UTC. `text` is used in error messages.
 * Errors: PFS_EINVAL the local time is ambiguous or doesn't exist, because the clocks were
 * changed. */
int pfs_zone_moment(const char *zone, time_t shown, const char *text, time_t *out) PFS_MUST_USE;

#endif
