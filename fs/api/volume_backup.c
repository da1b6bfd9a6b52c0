#include "fs/api/volume_backup.h"

#include <stdlib.h>
#include <string.h>

#include "base/json_fields.h"
#include "fs/api/follower_report.h"
#include "fs/postgres/outside_parts.h"

static bool is_within(const char *path, const char *dir)
{
    struct pfs_path real;

    return realpath(dir, real.s) &&
           strncmp(pfs_path("%s/", path).s, pfs_path("%s/", real.s).s, strlen(real.s) + 1) == 0;
}

/* A backup in the volume's directory, or on its mount, would be lost together with the volume. */
static int check_apart(const struct pfs_node *node, const struct pfs_objstore *to)
{
    const char *dir = pfs_volume_dir_path(pfs_volume_get_dir(node->volume));
    const char *mountpoint = pfs_node_mountpoint(node);
    struct pfs_path real;

    if (!to->is_directory || !realpath(to->url + strlen("file://"), real.s))
        return 0;
    if (!is_within(real.s, dir) && !(*mountpoint == '/' && is_within(real.s, mountpoint)))
        return 0;
    return pfs_fail(PFS_EINVAL,
                    "%s is on the volume itself, so it would be lost together with the volume: "
                    "choose another disk, or a bucket",
                    to->url);
}

int pfs_volume_back_up(struct pfs_node *node, struct pfs_objstore *to, struct pfs_clone_how how,
                       struct pfs_clone_stats *stats)
{
    const char *dir = pfs_volume_dir_path(pfs_volume_get_dir(node->volume));
    const struct pfs_follow_report follower = pfs_follow_report_read(dir);
    struct pfs_pg_outside outside = {0};
    int err = check_apart(node, to);

    memset(stats, 0, sizeof(*stats));
    if (!err && !pfs_consent_has(how.consent, "outside"))
        err = pfs_pg_outside_find(node->volume, true, &outside);
    /* Damage must not prevent the backup of the rest, and the backup reports it. */
    if (err && err != PFS_ECORRUPT && err != PFS_EIO)
        return err;
    how.outside = outside.text.s;
    err = pfs_clone_out(node->volume, to, &how, stats);
    PFS_SET_TEXT(stats->outside, outside.text.s);
    if (!pfs_consent_has(how.consent, "stale"))
        PFS_SET_TEXT(stats->stale,
                     node->may_lack_commits
                         ? "the volume wasn't unmounted cleanly, and its safekeepers are away"
                         : pfs_follow_why_stale(&follower).s);
    return err;
}
