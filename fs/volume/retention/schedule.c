/* Scheduled snapshots of the default branch. Each is named after its hour, day or week in UTC, so
 * nothing has to be remembered: a snapshot is created whenever that name is missing. Users can't
 * take these names while the schedule is set (owner_only.h). If a user took such a name earlier, a
 * number is appended. */
#include <stdio.h>
#include <time.h>

#include "base/bytes.h"
#include "base/clock.h"
#include "fs/volume/volume_impl.h"

#define HOUR_NS  (3600 * PFS_NS_PER_S)
#define KEEP_MAX (100 * 365 * 24 * HOUR_NS)

/* pfs_volume_do_timed_maintenance() and the volume's task may try at the same time. */
static bool is_made(struct pfs_volume *vol, const char *name)
{
    const struct pfs_catalog *c = pfs_volume_catalog(vol);
    const bool made = pfs_catalog_find_snapshot(c, name) != NULL;

    pfs_volume_catalog_put(vol, c);
    return made;
}

static int make(struct pfs_volume *vol, const struct pfs_catalog *c, const char *period,
                uint64_t period_ns, uint64_t periods)
{
    const struct pfs_point head = {.branch = c->default_branch, .lsn = PFS_LSN_MAX, .exact = true};
    const struct pfs_branch_ref *taken;
    char name[64];
    int err;

    snprintf(name, sizeof(name), "%s", period);
    for (unsigned n = 2; (taken = pfs_catalog_find_branch(c, name)) && *taken->owner; n++)
        snprintf(name, sizeof(name), "%s-%u", period, n);
    if (!periods || pfs_catalog_find_snapshot(c, name))
        return 0;
    err = pfs_snapshot_create(vol, name, &head,
                              pfs_wall_ns() + pfs_min64(periods, KEEP_MAX / period_ns) * period_ns);
    return err == PFS_EEXIST && is_made(vol, name) ? 0 : err;
}

int pfs_schedule_snapshots(struct pfs_volume *vol)
{
    const struct pfs_catalog *c = pfs_volume_catalog(vol);
    const time_t now = (time_t)(pfs_wall_ns() / PFS_NS_PER_S);
    char hour[32], day[32], week[32];
    struct tm tm;
    int errs[3];

    gmtime_r(&now, &tm);
    strftime(hour, sizeof(hour), "hourly-%Y-%m-%dT%HZ", &tm);
    strftime(day, sizeof(day), "daily-%Y-%m-%d", &tm);
    strftime(week, sizeof(week), "weekly-%G-W%V", &tm);
    errs[0] = make(vol, c, hour, HOUR_NS, c->hourly);
    errs[1] = make(vol, c, day, 24 * HOUR_NS, c->daily);
    errs[2] = make(vol, c, week, 7 * 24 * HOUR_NS, c->weekly);
    pfs_volume_catalog_put(vol, c);
    return errs[2] ? errs[2] : errs[1] ? errs[1] : errs[0];
}
